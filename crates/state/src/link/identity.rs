//! The identity of a source topic without an id, as in Kafka before 2.8 (ADR 0070).

use super::mirror::Source;
use crate::ids::{LogId, TopicId};
use crate::metadata::Image;

/// Returns the id that mirrors and backups store for a topic without one. A topic that is created again gets the same.
///
/// It is the 128-bit FNV-1a hash of `CLUSTER/TOPIC`, and part of the stored formats.
pub fn derived_id(cluster_id: &str, topic: &str) -> TopicId {
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = (1 << 88) + 0x13b;
    let bytes = cluster_id.bytes().chain(*b"/").chain(topic.bytes());
    TopicId(bytes.fold(BASIS, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(PRIME)).to_be_bytes())
}

/// Returns the id that a cluster lists for a topic, or else the [`derived_id`].
pub fn id_or_derived(listed: [u8; 16], cluster_id: &str, topic: &str) -> TopicId {
    if TopicId(listed).is_zero() { derived_id(cluster_id, topic) } else { TopicId(listed) }
}

impl Source {
    /// Returns whether the topic had no id when the mirror was created. Only its records tell it from a later topic.
    pub fn has_derived_id(&self) -> bool {
        self.topic_id == derived_id(&self.cluster_id, &self.topic)
    }

    /// Returns whether the topic that the source lists under this name may be the copied one. An upgrade gives ids to old topics.
    pub fn accepts_id(&self, listed: [u8; 16]) -> bool {
        self.topic_id.0 == listed || self.has_derived_id()
    }
}

impl Image {
    /// Returns whether a partition of a mirror has diverged.
    pub fn has_diverged(&self, topic: TopicId) -> bool {
        let count = self.topic_by_id(topic).map_or(0, |found| found.partitions.len() as i32);
        (0..count).any(|partition| self.links().partition(LogId { topic, partition }).diverged_at.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_derived_id_never_changes_and_outlasts_an_upgrade_of_the_source() {
        let topic_id = id_or_derived([0; 16], "east", "orders");
        assert_eq!(alloc::format!("{topic_id}"), "ff8ac962405a52a26903843bf1305c80");
        let source = Source { link: "l".into(), cluster_id: "east".into(), topic: "orders".into(), topic_id };
        assert!(source.accepts_id([0; 16]) && source.accepts_id([1; 16]));
        let source = Source { topic_id: id_or_derived([1; 16], "east", "orders"), ..source };
        assert!(source.accepts_id([1; 16]) && !source.accepts_id([0; 16]) && !source.accepts_id([2; 16]));
    }
}
