//! The limits that keep the memory, the stack and the time of one schema or record small.

/// The length of a schema's text, as it is sent and as it is printed.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// The length of a schema together with all schemas that it reaches through references.
pub const TOTAL_BYTES_MAX: usize = 8 << 20;

/// The types that may be nested in a schema.
pub const DEPTH_MAX: usize = 64;

/// The work of all comparisons for one new schema. A step compares two types, fields or values.
pub const STEPS_MAX: u64 = 2_000_000;

/// The length of a record's JSON. An Avro array of nulls can have any length in a few bytes.
pub const DECODED_BYTES_MAX: usize = 64 << 20;

/// A record's JSON is also limited to this length plus [`DECODED_BYTES_PER_BYTE`] for each byte of its payload, so that
/// the work of a scan depends on the bytes that it reads.
pub(crate) const DECODED_BYTES_BASE: usize = 1 << 20;
pub(crate) const DECODED_BYTES_PER_BYTE: usize = 256;

/// The length of a part of a record that a visitor gets as JSON.
pub(crate) const PART_BYTES_MAX: usize = 8 << 20;

/// The memory for the fields of a Protobuf message and of those around it, while a visitor gets them.
pub(crate) const VISITED_FIELDS_BYTES_MAX: usize = 24 << 20;
/// The same while a whole record becomes JSON.
pub(crate) const DECODED_FIELDS_BYTES_MAX: usize = 4 * DECODED_BYTES_MAX;

/// The length of a full name, a property name or a URI. Each is copied or compared many times.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

/// The nesting of JSON, of a record, and of a comparison that follows named types. An optional Avro record takes four
/// levels of JSON.
pub(crate) const RECURSION_MAX: usize = 4 * DEPTH_MAX;

/// The reasons that one comparison reports.
pub(crate) const REASONS_MAX: usize = 50;

/// The types and names in the tree of one record's type.
pub(crate) const TREE_STEPS_MAX: usize = 50_000;
