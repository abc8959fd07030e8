//! A tagged field of the DescribeLogDirs response: the path of the file that notes lost records.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_116;

/// Returns the fields of a node that has lost records.
pub fn of_lost_records(path: String) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes::Bytes::from(path))]).unwrap_or_default()
}

/// Returns the path, if the field is there.
pub fn lost_records(fields: &TaggedFields) -> Option<String> {
    fields.iter().find(|field| field.tag() == TAG).map(|field| String::from_utf8_lossy(field.data()).into_owned())
}
