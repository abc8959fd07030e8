//! Which objects may be deleted.
//!
//! An object is garbage if the image does not refer to it and proves that no later image will. Each proof rests on a
//! number that only grows, so any committed image serves, however old it is. No clock is involved.

use super::SegmentId;
use crate::ids::{LogId, TopicId};
use crate::metadata::Image;
use crate::rule::{Rule, upheld};

/// Returns whether the directory of a topic is garbage: the topic is deleted, or tiering was switched off.
pub fn is_dead_topic(image: &Image, topic: TopicId, generation: u64) -> bool {
    let is_known = image.tier().root().is_some_and(|root| generation <= root.last_generation);
    (is_known || !upheld(Rule::CollectorSparesNewTopics)) && image.tier().generation(topic) != Some(generation)
}

/// Returns whether an upload in the directory of the topic's generation in `image` is garbage.
pub fn is_dead_segment(image: &Image, log: LogId, id: SegmentId) -> bool {
    let Some(partition) = image.partition(log.topic, log.partition) else { return false };
    let tiered = image.tier().log(log);
    let is_passed = tiered.is_some_and(|tiered| id.base_offset < tiered.end_offset());
    // A later epoch may be that of a recovered cluster, whose offsets this image says nothing about.
    let is_refused =
        id.leader_epoch < partition.leader_epoch || (id.leader_epoch == partition.leader_epoch && is_passed);
    (is_refused || !upheld(Rule::CollectorSparesPendingUploads)) && !tiered.is_some_and(|tiered| tiered.contains(id))
}
