//! The keys of the objects. A name that cannot be parsed is never deleted.

use chronik_state::ids::{LogId, Offset, TopicId};
use chronik_state::tier::{Catalog, SegmentId};

/// Returns the directory of a cluster, once it has used tiering.
pub fn root(catalog: &Catalog) -> Option<String> {
    Some(format!("tiered/{}", catalog.root()?.directory))
}

/// The object that names the store and its owner.
pub fn owner(catalog: &Catalog) -> Option<String> {
    Some(format!("{}/owner", root(catalog)?))
}

/// Returns the directory of one generation of a topic.
pub fn topic(root: &str, topic: TopicId, generation: u64) -> String {
    format!("{root}/{topic}-{generation}")
}

/// Returns the directory of a partition, once its topic has a generation.
pub fn partition(catalog: &Catalog, log: LogId) -> Option<String> {
    Some(format!("{}/{}", topic(&root(catalog)?, log.topic, catalog.generation(log.topic)?), log.partition))
}

/// Returns the directory of an upload.
pub fn segment(partition: &str, id: SegmentId) -> String {
    format!("{partition}/{:020}-{}-{:016x}", id.base_offset, id.leader_epoch, id.attempt)
}

/// Parses the last component of [`topic`].
pub fn parse_topic(name: &str) -> Option<(TopicId, u64)> {
    let (id, generation) = name.split_once('-')?;
    Some((TopicId(u128::from_str_radix(id, 16).ok()?.to_be_bytes()), generation.parse().ok()?))
}

/// Parses the last component of [`segment`].
pub fn parse_segment(name: &str) -> Option<SegmentId> {
    let mut fields = name.splitn(3, '-');
    Some(SegmentId {
        base_offset: fields.next()?.parse().ok()?,
        leader_epoch: fields.next()?.parse().ok()?,
        attempt: u64::from_str_radix(fields.next()?, 16).ok()?,
    })
}

/// Returns the directory in which nodes note the records that the store has lost.
pub fn losses(root: &str) -> String {
    format!("{root}/lost")
}

/// Returns the key of the empty object that notes a lost record.
pub fn loss(catalog: &Catalog, log: LogId, offset: Offset) -> Option<String> {
    let topic = topic(&losses(&root(catalog)?), log.topic, catalog.generation(log.topic)?);
    Some(format!("{topic}.{}.{offset}", log.partition))
}

/// Parses the last component of [`loss`]. The number in the middle is the generation.
pub fn parse_loss(name: &str) -> Option<(LogId, u64, Offset)> {
    let mut fields = name.splitn(3, '.');
    let (topic, generation) = parse_topic(fields.next()?)?;
    Some((LogId { topic, partition: fields.next()?.parse().ok()? }, generation, fields.next()?.parse().ok()?))
}

pub(super) fn part(segment: &str, number: u32) -> String {
    format!("{segment}/{number:05}.part")
}

/// Returns the key of the index in the directory of an upload.
pub fn index(segment: &str) -> String {
    format!("{segment}/index")
}

pub(super) fn producers(segment: &str) -> String {
    format!("{segment}/producers")
}
