//! The limits that bound the memory of a writer.

/// The columns of a table, counted as in Parquet: each primitive field within a struct, list or map is one.
pub(crate) const COLUMNS_MAX: usize = 1000;

/// The nesting of a column, with its primitive. Readers parse the schema recursively.
pub(crate) const DEPTH_MAX: usize = 24;

/// The text of the mapping. Every commit repeats it.
pub(crate) const MAPPING_BYTES_MAX: usize = 512 << 10;

/// The value of one record, both as it is encoded and as values and nulls in the columns.
pub(crate) const ROW_BYTES_MAX: usize = 8 << 20;

/// The headers of one record. One of two bytes takes over a hundred on its way into a file.
pub const HEADERS_MAX: usize = 10_000;

/// The size before compression at which a row group is encoded.
pub(crate) const ROW_GROUP_BYTES: usize = 8 << 20;

/// The columns times the row groups of a new file. Their metadata stays in memory until the file ends.
pub(crate) const CHUNKS_MAX: usize = 16_000;

pub(crate) fn row_group_bytes(file_bytes: usize) -> usize {
    ROW_GROUP_BYTES.min(file_bytes / 4)
}
