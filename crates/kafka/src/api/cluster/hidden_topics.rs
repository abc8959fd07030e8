//! Counts the topics that a client may not describe, so that its `cluster status` does not overlook them.

use chronik_state::metadata::Image;
use chronik_state::metadata::record::NO_LEADER;
use chronik_wire::members::HiddenTopics;

/// Returns none if the client sees all topics.
pub(crate) fn count(image: &Image, sees_topic: impl Fn(&str) -> bool) -> Option<HiddenTopics> {
    let mut hidden = HiddenTopics::default();
    for topic in image.topics().filter(|topic| !sees_topic(&topic.name)) {
        hidden.topics += 1;
        for (_, partition) in topic.partitions.iter() {
            if partition.leader == NO_LEADER || partition.in_sync.len() < partition.required_in_sync() {
                hidden.unavailable_partitions += 1;
            } else if partition.original().any(|id| !partition.in_sync.contains(&id)) {
                hidden.under_replicated_partitions += 1;
            }
        }
    }
    (hidden.topics > 0).then_some(hidden)
}
