//! A tagged field in a directory of the DescribeLogDirs response: it is full, although it has the free bytes of its reserve.

use bytes::Bytes;
use kafka_wire_core::TaggedFields;

use crate::add_field::with_field;

const TAG: u32 = 10_117;

/// Returns `fields` with this one.
pub fn with_no_space(fields: &TaggedFields) -> TaggedFields {
    with_field(fields, TAG, Bytes::new())
}

/// Returns whether the field is there.
pub fn has_no_space(fields: &TaggedFields) -> bool {
    fields.iter().any(|field| field.tag() == TAG)
}
