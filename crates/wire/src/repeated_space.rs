//! A tagged field in a directory of the DescribeLogDirs response: a sum of the space for replicas leaves it out.
//!
//! It takes no replicas, or an earlier directory reports the same file system.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_105;

/// Returns the fields of such a directory.
pub fn of_repeated_space() -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes::Bytes::new())]).unwrap_or_default()
}

/// Returns whether the field is there.
pub fn repeats_space(fields: &TaggedFields) -> bool {
    fields.iter().any(|field| field.tag() == TAG)
}
