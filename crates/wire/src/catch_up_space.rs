//! Tagged fields of DescribeLogDirs: the space for replicas that move to a node, and the replicas that wait for space.

use kafka_wire_core::TaggedFields;

use crate::add_field::{count_in, with_count, with_field};

/// In a directory of the response.
const PAUSED_TAG: u32 = 10_118;
/// Empty in the request, and with eight bytes for each disk in the response.
const SPACE_TAG: u32 = 10_119;

/// Returns `fields` with the number of paused replicas, and the name of one.
pub fn with_paused_replicas(fields: &TaggedFields, count: usize, example: &str) -> TaggedFields {
    with_count(fields, PAUSED_TAG, count, example)
}

/// Returns the number and the name, if the field is there.
pub fn paused_replicas(fields: &TaggedFields) -> Option<(usize, String)> {
    count_in(fields, PAUSED_TAG)
}

/// Returns `fields` with the bytes that replicas may take on each disk. A request asks for them with an empty list.
pub fn with_bytes_for_moves(fields: &TaggedFields, of_disks: &[u64]) -> TaggedFields {
    with_field(fields, SPACE_TAG, of_disks.iter().flat_map(|bytes| bytes.to_be_bytes()).collect())
}

/// Returns that list, if the field is there.
pub fn bytes_for_moves(fields: &TaggedFields) -> Option<Vec<u64>> {
    let (of_disks, _) = fields.iter().find(|field| field.tag() == SPACE_TAG)?.data().as_chunks();
    Some(of_disks.iter().copied().map(u64::from_be_bytes).collect())
}
