//! Tagged fields in a directory of the DescribeLogDirs response: the old copies of replicas that it has to keep.

use bytes::Bytes;
use kafka_wire_core::TaggedFields;

use crate::add_field::{count_in, with_count, with_field};

const TAG: u32 = 10_115;
const UNCHECKED_TAG: u32 = 10_120;

/// Returns `fields` with the number of old copies, and the path of one.
pub fn with_old_copies(fields: &TaggedFields, count: usize, example: &str) -> TaggedFields {
    with_count(fields, TAG, count, example)
}

/// Returns the number and the path, if the field is there.
pub fn old_copies(fields: &TaggedFields) -> Option<(usize, String)> {
    count_in(fields, TAG)
}

/// Returns `fields` with the mark of an old copy that waits for a rebuild or for its first check.
pub fn with_unchecked_copy(fields: &TaggedFields) -> TaggedFields {
    with_field(fields, UNCHECKED_TAG, Bytes::new())
}

/// Returns whether that mark is there.
pub fn has_unchecked_copy(fields: &TaggedFields) -> bool {
    fields.iter().any(|field| field.tag() == UNCHECKED_TAG)
}
