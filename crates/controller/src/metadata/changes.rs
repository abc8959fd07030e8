//! Log lines about topics that are created, changed or deleted. Their ids are written as Kafka's tools write them.

use std::collections::BTreeMap;

use chronik_runtime::ids::format_id;
use chronik_state::ids::TopicId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::{ConfigResourceKind, Record};
use tracing::info;

/// Tells of topics that were created or changed by `records`; `before` and `after` are what was known around them.
pub(super) fn tell(before: &Image, after: &Image, records: &[Record]) {
    let mut grown: BTreeMap<TopicId, usize> = BTreeMap::new();
    for record in records {
        match record {
            Record::Topic(created) => {
                let Some(topic) = after.topic_by_id(created.topic_id) else { continue };
                let replicas = topic.partitions.values().next().map_or(0, |partition| partition.replicas.len());
                info!(name = %topic.name, id = format_id(topic.id.0), partitions = topic.partitions.len(), replicas, "topic created");
            }
            Record::Partition(added) if before.topic_by_id(added.topic_id).is_some() => {
                *grown.entry(added.topic_id).or_default() += 1;
            }
            Record::Config(change) if change.resource.kind == ConfigResourceKind::Topic => {
                let Some(topic) = before.topic(&change.resource.name) else { continue };
                let (id, config) = (format_id(topic.id.0), &change.name);
                match &change.value {
                    Some(value) => info!(name = %topic.name, id, config, value, "topic configuration changed"),
                    None => info!(name = %topic.name, id, config, "topic configuration reset to the default"),
                }
            }
            _ => {}
        }
    }
    for (id, added) in grown {
        let Some(topic) = after.topic_by_id(id) else { continue };
        info!(name = %topic.name, id = format_id(id.0), partitions = topic.partitions.len(), added, "partitions added to topic");
    }
}
