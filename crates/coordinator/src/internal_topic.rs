//! The topics in which coordinators store their state. Each is created when a client first looks for its coordinator.

use std::sync::Arc;

use chronik_controller::client::{ClusterClient, CreateTopicError};
use chronik_controller::metadata::Metadata;
use chronik_runtime::ids::random_id;
use chronik_runtime::reactor::Reactor;
use chronik_runtime::settings::Settings;
use chronik_state::ids::{BrokerId, LogId, PartitionIndex, TopicId};
use chronik_state::metadata::{CreatableTopic, CreateTopics, Image, topic_name};

/// A compacted topic that stores the state of one kind of coordinator.
pub struct InternalTopic {
    pub name: &'static str,
    /// Names the stored state in messages.
    pub(crate) content: &'static str,
    /// Tells whether the level of the cluster allows the topic.
    pub is_allowed: fn(&Image) -> bool,
    partitions: fn(&Settings) -> i32,
    segment_bytes: fn(&Settings) -> u64,
}

/// `__consumer_offsets`.
pub const OFFSETS: InternalTopic = InternalTopic {
    name: topic_name::CONSUMER_OFFSETS,
    content: "consumer groups",
    is_allowed: |_| true,
    partitions: |settings| settings.offsets_topic_partitions,
    segment_bytes: |settings| settings.offsets_topic_segment_bytes,
};

/// `__transaction_state`.
pub(crate) const TRANSACTIONS: InternalTopic = InternalTopic {
    name: topic_name::TRANSACTION_STATE,
    content: "transactions",
    is_allowed: Image::allows_transactions,
    partitions: |settings| settings.transaction_topic_partitions,
    segment_bytes: |settings| settings.transaction_topic_segment_bytes,
};

/// `__share_group_state`.
pub const SHARE_STATE: InternalTopic = InternalTopic {
    name: topic_name::SHARE_GROUP_STATE,
    content: "share groups",
    is_allowed: Image::is_level_4,
    partitions: |settings| settings.share_topic_partitions,
    segment_bytes: |settings| settings.share_topic_segment_bytes,
};

impl InternalTopic {
    /// In the order of the key types of FindCoordinator.
    pub const ALL: &[InternalTopic] = &[OFFSETS, TRANSACTIONS, SHARE_STATE];

    /// Returns the partition that stores `key`, if the topic exists.
    pub fn log_of(&self, image: &Image, key: &str) -> Option<LogId> {
        let topic = image.topic(self.name)?;
        Some(LogId { topic: topic.id, partition: partition_of(key, topic.partitions.len() as i32) })
    }

    /// Returns the coordinator of `key`, if its partition has a leader.
    pub fn leader_of(&self, image: &Image, key: &str) -> Option<BrokerId> {
        let index = self.log_of(image, key)?.partition;
        Some(image.topic(self.name)?.partitions.get(&index)?.leader).filter(|leader| *leader >= 0)
    }

    fn creatable(&self, settings: &Settings) -> CreatableTopic {
        let config = |name: &str, value: &str| (name.to_owned(), Some(value.to_owned()));
        let mut configs = vec![
            config("cleanup.policy", "compact"),
            config("compression.type", "producer"),
            config("segment.bytes", &(self.segment_bytes)(settings).to_string()),
        ];
        if self.name == topic_name::TRANSACTION_STATE {
            // A coordinator that lacks a commit would abort the transaction in the partitions without a marker.
            configs.push(config("unclean.leader.election.enable", "false"));
        }
        CreatableTopic {
            name: self.name.to_owned(),
            topic_id: TopicId(random_id()),
            partitions: (self.partitions)(settings),
            // The default of the cluster.
            replication_factor: -1,
            assignments: Vec::new(),
            configs,
        }
    }
}

/// The reason why an internal topic does not exist.
#[derive(Debug)]
pub enum InternalTopicError {
    /// The level of the cluster does not allow the topic.
    Unsupported,
    /// The metadata leader has not created it.
    Create(CreateTopicError),
}

/// Creates internal topics on demand, through the metadata leader.
pub struct InternalTopicManager {
    settings: Arc<Settings>,
    metadata: Arc<Metadata>,
    client: Arc<ClusterClient>,
}

impl InternalTopicManager {
    pub fn new(settings: Arc<Settings>, metadata: Arc<Metadata>, client: Arc<ClusterClient>) -> Self {
        InternalTopicManager { settings, metadata, client }
    }

    /// Creates `topic` unless it exists.
    pub async fn ensure(&self, reactor: &Reactor, topic: &InternalTopic) -> Result<(), InternalTopicError> {
        let image = self.metadata.image();
        if !(topic.is_allowed)(&image) {
            return Err(InternalTopicError::Unsupported);
        }
        if image.topic(topic.name).is_some() {
            return Ok(());
        }
        let command = CreateTopics { topics: vec![topic.creatable(&self.settings)], validate_only: false };
        let results = self.client.create_topics(reactor, &command).await.map_err(InternalTopicError::Create)?;
        let error = results.into_iter().filter_map(Result::err).find(|error| !error.already_exists());
        error.map_or(Ok(()), |error| Err(InternalTopicError::Create(error)))
    }
}

/// Returns the partition of a key in an internal topic: `abs(String.hashCode()) % partitions`, as Kafka has it.
pub(crate) fn partition_of(key: &str, partitions: i32) -> PartitionIndex {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

#[cfg(test)]
mod tests {
    use super::partition_of;

    /// Computed by `Utils.abs(groupId.hashCode()) % 50` of Apache Kafka; the last one's hash is `Integer.MIN_VALUE`.
    #[test]
    fn groups_live_where_kafka_would_put_them() {
        for (key, partition) in [
            ("", 0),
            ("a", 47),
            ("my-group", 12),
            ("console-consumer-12345", 6),
            ("grüße", 23),
            ("polygenelubricants", 0),
        ] {
            assert_eq!(partition_of(key, 50), partition, "{key}");
        }
    }
}
