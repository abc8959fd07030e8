//! A tagged field in a directory of the DescribeLogDirs response: the old copies of replicas that it has to keep.

use kafka_wire_core::TaggedFields;

use crate::add_field::{count_in, with_count};

const TAG: u32 = 10_115;

/// Returns `fields` with the number of old copies, and the path of one.
pub fn with_old_copies(fields: &TaggedFields, count: usize, example: &str) -> TaggedFields {
    with_count(fields, TAG, count, example)
}

/// Returns the number and the path, if the field is there.
pub fn old_copies(fields: &TaggedFields) -> Option<(usize, String)> {
    count_in(fields, TAG)
}
