//! Opens, configures and removes this node's replicas as the metadata says, and gives each its role.

use std::sync::Arc;

use chronik_runtime::turn::Turns;
use chronik_state::ids::{LeaderEpoch, LogId, PartitionIndex, TopicId};
use chronik_state::metadata::configs::{ConfigMap, TopicSettings};
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind, NO_LEADER, Record};
use chronik_state::metadata::{self as state, Image, Topic, topic_name};
use chronik_state::partition::leader::AgreedPartition;
use chronik_state::tier::TierRecord;
use tracing::{error, info};

use crate::controller::metadata::LoadError;
use crate::coordinator::groups;
use crate::node::Node;
use crate::replica::partition::append::log_config;
use crate::replica::partition::{Assignment, Partition};
use crate::replica::tier::Tiered;

#[cfg(test)]
mod tests;

/// Opens every replica that `image` assigns to this node, each in its role, and deletes all others.
pub(crate) fn load(node: &Node, image: &Image) -> Result<(), LoadError> {
    let is_held = |id: &LogId| {
        image
            .partition(id.topic, id.partition)
            .is_some_and(|partition| partition.replicas.contains(&node.config.node_id))
    };
    node.partitions
        .ids()
        .iter()
        .filter(|id| !is_held(id))
        .for_each(|id| remove_partition(node, id.topic, id.partition));
    // Only now: what has a role here would meet a log that is gone. Also of partitions that were moved away while this node was down.
    node.storage.retain(|id| id == LogId::METADATA || is_held(&id))?;
    for topic in image.topics() {
        let settings = Arc::new(topic_settings(node, image, &topic.configs));
        for (index, partition) in topic.partitions.iter() {
            if partition.replicas.contains(&node.config.node_id) {
                let id = LogId { topic: topic.id, partition: *index };
                // Held already, where a snapshot took the place of what was known: its settings may be others now.
                node.partitions.partition(id).into_iter().for_each(|held| held.configure(Arc::clone(&settings)));
                assign(node, image, id, partition, &settings)?;
                if topic_name::is_internal(&topic.name) {
                    groups::on_role(node, id);
                }
            }
        }
    }
    Ok(())
}

/// Applies `records`, which lead to `image`, to the replicas.
pub(crate) async fn apply(node: &Node, image: &Image, records: &[Record], turns: &mut Turns) -> Result<(), LoadError> {
    let mut settings = LastSettings::default();
    for record in records {
        replica_changed(node, image, record, &mut settings)?;
        turns.step().await;
    }
    Ok(())
}

/// Gives every replica the current settings of its topic.
pub(crate) fn configure_all(node: &Node, image: &Image) {
    image.topics().for_each(|topic| configure_topic(node, image, &topic.name));
}

/// The settings of the topic that was asked for last: all partitions of a new topic share them.
#[derive(Default)]
struct LastSettings(Option<(TopicId, Arc<TopicSettings>)>);

impl LastSettings {
    fn of(&mut self, topic: &Topic, resolve: impl FnOnce() -> TopicSettings) -> &Arc<TopicSettings> {
        if self.0.as_ref().is_none_or(|(id, _)| *id != topic.id) {
            self.0 = Some((topic.id, Arc::new(resolve())));
        }
        &self.0.as_ref().expect("just set").1
    }
}

fn replica_changed(node: &Node, image: &Image, record: &Record, last: &mut LastSettings) -> Result<(), LoadError> {
    let (topic_id, index) = match record {
        Record::Partition(record) => (record.topic_id, record.partition),
        Record::PartitionChange(record) => (record.topic_id, record.partition),
        Record::Config(record) => {
            configure(node, image, &record.resource);
            return Ok(());
        }
        Record::Tier(record) => {
            tier_changed(node, image, record);
            return Ok(());
        }
        Record::Rebalance(_) => {
            node.replication.on_configs(&node.config, image);
            return Ok(());
        }
        Record::Broker(_) | Record::UnregisterBroker(_) | Record::Succession(_) => {
            node.replication.on_configs(&node.config, image);
            node.replication.on_brokers(node.config.node_id, image);
            return Ok(());
        }
        _ => return Ok(()),
    };
    let Some((topic, partition)) = image.topic_by_id(topic_id).zip(image.partition(topic_id, index)) else {
        // Created and removed in one decision.
        return Ok(());
    };
    if partition.replicas.contains(&node.config.node_id) {
        let settings = last.of(topic, || topic_settings(node, image, &topic.configs));
        let id = LogId { topic: topic_id, partition: index };
        assign(node, image, id, partition, settings)?;
        if topic_name::is_internal(&topic.name) {
            groups::on_role(node, id);
        }
    } else if node.partitions.partition(LogId { topic: topic_id, partition: index }).is_some() {
        info!(topic = %topic.name, partition = index, "replica removed from this node: the partition was reassigned");
        remove_partition(node, topic_id, index);
    }
    Ok(())
}

fn tier_changed(node: &Node, image: &Image, record: &TierRecord) {
    let update =
        |id| node.partitions.partition(id).into_iter().for_each(|held| held.set_tiered(Tiered::of(node, image, id)));
    match *record {
        TierRecord::Segment { log, .. } | TierRecord::Start { log, .. } => update(log),
        TierRecord::Topic { topic, .. } => {
            let partitions = image.topic_by_id(topic).into_iter().flat_map(|topic| topic.partitions.iter());
            partitions.for_each(|(index, _)| update(LogId { topic, partition: *index }));
        }
        TierRecord::Root(_) => {}
    }
}

/// Takes the role that the metadata says, or goes on in it by what is agreed now.
fn assign(
    node: &Node,
    image: &Image,
    id: LogId,
    partition: &state::Partition,
    settings: &Arc<TopicSettings>,
) -> Result<(), LoadError> {
    let held = match node.partitions.partition(id) {
        Some(held) => held,
        None => {
            let log = node.storage.create(id, log_config(settings))?;
            let held = Partition::open(id, log, Arc::clone(settings));
            node.partitions.insert(Arc::clone(&held));
            held
        }
    };
    if partition.replicas.len() > 1 {
        node.replication.add(&held);
    }
    let broker_id = node.config.node_id;
    // What it led itself before it began to follow: nobody leads it until the new leader is heard of.
    let leader = if node.config.follows() && partition.leader == broker_id { NO_LEADER } else { partition.leader };
    // Before the role, which depends on it.
    held.set_tiered(Tiered::of(node, image, id));
    let was_replicated = held.is_replicated();
    // A configured leader is chosen by an operator, who gives up the records that it lacks.
    let notes_losses = image.is_level_6() && node.cluster.is_some();
    held.assign(Assignment {
        broker_id,
        broker_epoch: image.broker(broker_id).map_or(-1, |broker| broker.epoch),
        leader,
        agreed: AgreedPartition::of(partition, image),
        unclean_epoch: if notes_losses { partition.unclean_epoch } else { LeaderEpoch::MAX },
        shared: &node.replication.shared,
    });
    // Below the minimum, producers wait for the new replica.
    let is_throttled = || image.move_origin(id).is_some() && partition.in_sync.len() >= partition.required_in_sync();
    held.set_throttled_move(partition.moving.clone().filter(|_| is_throttled()));
    if held.is_replicated() && !was_replicated {
        // How long a follower may lag is known only now.
        held.configure(Arc::clone(settings));
    }
    Ok(())
}

/// What a broker's configs say holds for every topic that does not say otherwise.
fn configure(node: &Node, image: &Image, resource: &ConfigResource) {
    match resource.kind {
        ConfigResourceKind::Topic => configure_topic(node, image, &resource.name),
        ConfigResourceKind::Broker => {
            node.replication.on_configs(&node.config, image);
            image.topics().for_each(|topic| configure_topic(node, image, &topic.name));
        }
        // Read from the image with each request.
        ConfigResourceKind::ClientMetrics | ConfigResourceKind::Group => {}
    }
}

fn configure_topic(node: &Node, image: &Image, name: &str) {
    let Some(topic) = image.topic(name) else { return };
    let settings = Arc::new(topic_settings(node, image, &topic.configs));
    for index in topic.partitions.iter().map(|(index, _)| *index) {
        if let Some(partition) = node.partitions.partition(LogId { topic: topic.id, partition: index }) {
            partition.configure(Arc::clone(&settings));
        }
    }
}

/// Removes this node's replicas of a deleted topic.
pub(crate) async fn remove_topic(node: &Node, topic: &Topic, turns: &mut Turns) {
    for (index, _) in topic.partitions.iter() {
        remove_partition(node, topic.id, *index);
        turns.step().await;
    }
}

/// This node holds no replica of the partition any more.
fn remove_partition(node: &Node, topic: TopicId, partition: PartitionIndex) {
    let Some(partition) = node.partitions.remove(LogId { topic, partition }) else { return };
    node.replication.remove(partition.id);
    partition.retire();
    groups::on_role(node, partition.id);
    if let Err(error) = node.storage.delete(partition.id) {
        error!(partition = %partition.id, "the files of a removed replica could not be deleted: {error}");
    }
}

/// What holds for a topic: its own configs, then the brokers' dynamic ones, then the node's, then the defaults.
fn topic_settings(node: &Node, image: &Image, configs: &ConfigMap) -> TopicSettings {
    TopicSettings::resolve(configs, node.live.load().layers(image, &node.config.node_id.to_string()))
}
