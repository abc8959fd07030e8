//! Topic metadata for the groups whose assignment the coordinator computes.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::ids::{PartitionIndex, TopicId};
use crate::metadata::Image;

/// Partitions by topic. No topic has an empty set.
pub type Assignment = BTreeMap<TopicId, BTreeSet<PartitionIndex>>;

/// Returns a number that changes when one of the topics is created, is deleted or gets more partitions (KIP-1101).
/// The order of the names does not matter. It is 0 if none of the topics exists.
pub fn metadata_hash<'a>(image: &Image, names: impl IntoIterator<Item = &'a str>) -> i64 {
    let hashes = names
        .into_iter()
        .filter_map(|name| image.topic(name))
        .map(|topic| mix(id_hash(topic.id) ^ topic.partitions.len() as u64));
    hashes.fold(0, u64::wrapping_add) as i64
}

/// Returns a hash of a topic ID that can be summed with others.
pub(crate) fn id_hash(id: TopicId) -> u64 {
    let id = u128::from_be_bytes(id.0);
    mix(mix((id >> 64) as u64) ^ id as u64)
}

/// One step of SplitMix64.
pub(crate) fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
