//! A file of rows or of deletes, with the statistics by which readers skip it.

use std::collections::BTreeMap;

/// The meaning of the rows in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Content {
    #[default]
    Data = 0,
    PositionDeletes = 1,
    EqualityDeletes = 2,
}

/// A file as a manifest describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataFile {
    pub content: Content,
    /// The whole URL.
    pub path: String,
    /// In upper case: `PARQUET`, or from another writer `AVRO` or `ORC`.
    pub format: String,
    pub record_count: i64,
    pub size_bytes: i64,
    /// By field ID.
    pub columns: BTreeMap<i32, ColumnStatistics>,
    /// The positions of the row groups, ascending.
    pub split_offsets: Vec<i64>,
    pub equality_ids: Vec<i32>,
    pub sort_order_id: Option<i32>,
    pub key_metadata: Option<Vec<u8>>,
    /// The one file that all position deletes refer to.
    pub referenced_data_file: Option<String>,
}

/// The statistics of one column in one file. A missing value is safe; a wrong one hides rows from filtered scans.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnStatistics {
    pub size_bytes: Option<i64>,
    /// Including nulls and NaNs.
    pub value_count: Option<i64>,
    pub null_count: Option<i64>,
    pub nan_count: Option<i64>,
    /// In the single-value serialization of the spec's appendix D. Bounds ignore nulls and NaNs.
    pub lower_bound: Option<Vec<u8>>,
    pub upper_bound: Option<Vec<u8>>,
}

impl Default for DataFile {
    fn default() -> DataFile {
        DataFile {
            content: Content::Data,
            path: String::new(),
            format: "PARQUET".to_owned(),
            record_count: 0,
            size_bytes: 0,
            columns: BTreeMap::new(),
            split_offsets: Vec::new(),
            equality_ids: Vec::new(),
            sort_order_id: None,
            key_metadata: None,
            referenced_data_file: None,
        }
    }
}

impl DataFile {
    /// Estimates the memory that this description takes.
    pub fn memory_bytes(&self) -> usize {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        // The nodes of a B-tree may be half empty.
        let column = |it: &ColumnStatistics| 2 * size_of_val(it) + length(&it.lower_bound) + length(&it.upper_bound);
        let lists = size_of_val(&*self.split_offsets) + size_of_val(&*self.equality_ids);
        size_of::<DataFile>() + self.path.len() + lists + self.columns.values().map(column).sum::<usize>()
    }
}
