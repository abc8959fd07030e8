//! A tagged field in a directory of the DescribeLogDirs response: the old copies of replicas that it has to keep.

use bytes::Bytes;
use kafka_wire_core::TaggedFields;

use crate::add_field::with_field;

const TAG: u32 = 10_115;

/// Returns `fields` with the number of old copies, and the path of one.
pub fn with_old_copies(fields: &TaggedFields, count: usize, example: &str) -> TaggedFields {
    with_field(fields, TAG, Bytes::from(format!("{count} {example}")))
}

/// Returns the number and the path, if the field is there.
pub fn old_copies(fields: &TaggedFields) -> Option<(usize, String)> {
    let text = String::from_utf8_lossy(fields.iter().find(|field| field.tag() == TAG)?.data());
    let (count, example) = text.split_once(' ')?;
    Some((count.parse().ok()?, example.to_owned()))
}
