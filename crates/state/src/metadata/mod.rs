//! The cluster's metadata: a log-backed machine. Commands are decided upon an image and become records; only records
//! change the image.
//!
//! ```text
//!   command ──decide──▶ records + reply ──append──▶ metadata log ──committed──▶ apply ──▶ image (published)
//! ```
//! A decision reads the image that holds everything decided so far. Its records are one batch of the log, and the reply
//! is given when that batch is committed and applied.

mod alter_configs;
pub mod alter_partition;
mod brokers;
mod commit_config;
mod commit_default;
pub mod configs;
pub mod connectivity;
pub mod elect;
mod features;
pub mod fitness;
mod give_way;
pub mod handover;
pub mod hearing;
mod image;
pub mod internal_copies;
pub mod members;
mod minimum_default;
pub mod offline;
mod placement;
mod producer_ids;
pub mod quorum;
pub mod readiness;
mod reassign;
pub mod record;
mod replicas;
mod room;
mod schema_ids;
pub mod schemas;
mod search;
mod shared_map;
pub mod sites;
pub mod succession;
pub mod survey;
pub mod topic_name;
mod topic_sizes;
mod topics;
pub mod verify;
mod version;

use alloc::string::String;
use alloc::vec::Vec;

pub use alter_configs::{
    AlterConfigs, ConfigChange, ConfigOperation, IncrementalAlterConfigs, ResourceChanges, ResourceConfigs,
};
pub use brokers::{BrokerRegistration, ClusterStart, LastRun, Restart};
pub use commit_config::COMMIT_CONFIG;
pub use commit_default::QUORUM_DEFAULT;
pub use features::{GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION, FeatureDirection, FeatureUpdate, SUPPORTED_FEATURES, SupportedFeature, UpdateFeatures};
pub use image::{Image, Move, Partition, Topic};
pub use producer_ids::{PRODUCER_IDS_PER_BLOCK, ProducerIdBlock, is_counted_from_zero};
pub use reassign::Reassignment;
pub use replicas::ElectionType;
pub use search::SEARCH_CONFIG;
pub use shared_map::SharedMap;
pub use topics::{
    CreatableTopic, CreatePartitions, CreateTopics, CreatedTopic, PartitionAssignment, TopicCreation, TopicKey,
    TopicPartitions,
};
pub use version::{CHRONIK_VERSION, LevelRange};

use crate::ids::BrokerId;
use configs::{BrokerLayers, ConfigMap, TopicSettings};
use record::Record;

/// What a command comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision<R> {
    /// To be appended as one batch; none where nothing changes.
    pub records: Vec<Record>,
    /// What the asker hears once the records are committed.
    pub reply: R,
}

/// Why a command, or one item of it, is refused. The text is for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// INVALID_TOPIC_EXCEPTION
    #[error("{0}")]
    InvalidTopic(String),
    /// TOPIC_ALREADY_EXISTS
    #[error("{0}")]
    TopicAlreadyExists(String),
    /// UNKNOWN_TOPIC_OR_PARTITION
    #[error("{0}")]
    UnknownTopicOrPartition(String),
    /// UNKNOWN_TOPIC_ID
    #[error("{0}")]
    UnknownTopicId(String),
    /// INVALID_PARTITIONS
    #[error("{0}")]
    InvalidPartitions(String),
    /// INVALID_REPLICATION_FACTOR
    #[error("{0}")]
    InvalidReplicationFactor(String),
    /// INVALID_REPLICA_ASSIGNMENT
    #[error("{0}")]
    InvalidReplicaAssignment(String),
    /// INVALID_CONFIG
    #[error("{0}")]
    InvalidConfig(String),
    /// INVALID_REQUEST
    #[error("{0}")]
    InvalidRequest(String),
    /// POLICY_VIOLATION
    #[error("{0}")]
    PolicyViolation(String),
    /// INVALID_UPDATE_VERSION: a feature cannot go where it shall.
    #[error("{0}")]
    InvalidUpdateVersion(String),
    /// UNSUPPORTED_VERSION: a broker does not understand what the cluster has finalized.
    #[error("{0}")]
    UnsupportedVersion(String),
    /// BROKER_ID_NOT_REGISTERED
    #[error("{0}")]
    BrokerIdNotRegistered(String),
    /// STALE_BROKER_EPOCH: an earlier incarnation of the broker asks.
    #[error("{0}")]
    StaleBrokerEpoch(String),
    /// INCONSISTENT_CLUSTER_ID: the data belongs to another cluster.
    #[error("{0}")]
    InconsistentClusterId(String),
    /// A broker's disk is older than what the cluster knows of it. No client hears this.
    #[error("{0}")]
    StaleDirectory(String),
    /// THROTTLING_QUOTA_EXCEEDED
    #[error("The client has exceeded its controller_mutation_rate. Retry after the throttle time.")]
    ThrottlingQuotaExceeded,
    /// ELECTION_NOT_NEEDED: who should lead does.
    #[error("Leader election not needed for topic partition.")]
    ElectionNotNeeded,
    /// PREFERRED_LEADER_NOT_AVAILABLE
    #[error("The preferred leader was not available.")]
    PreferredLeaderNotAvailable,
    /// ELIGIBLE_LEADERS_NOT_AVAILABLE
    #[error("Eligible topic partition leaders are not available.")]
    EligibleLeadersNotAvailable,
    /// NO_REASSIGNMENT_IN_PROGRESS
    #[error("No partition reassignment is in progress.")]
    NoReassignmentInProgress,
}

impl MetadataError {
    /// In Kafka's words, which name neither.
    pub fn unknown_topic() -> Self {
        MetadataError::UnknownTopicOrPartition("This server does not host this topic-partition.".into())
    }
}

/// What the node that decides was started with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerSettings {
    /// Partitions of a topic that is created without saying how many: `num.partitions`.
    pub default_partitions: i32,
    /// Replicas of a topic that is created without saying how many: `default.replication.factor`.
    pub default_replication_factor: i16,
    /// Kafka's configs from its file and environment: the layer below what the cluster agrees on.
    pub configs: ConfigMap,
    /// The node that leads everything, where leaders are not elected: all other brokers are its followers, and hold everything.
    pub leads_all: Option<BrokerId>,
}

impl Default for ControllerSettings {
    fn default() -> Self {
        ControllerSettings { default_partitions: 1, default_replication_factor: 1, configs: ConfigMap::new(), leads_all: None }
    }
}

/// Decides upon the metadata.
#[derive(Debug, Clone, Default)]
pub struct Controller {
    settings: ControllerSettings,
    image: Image,
}

impl Controller {
    /// A controller that goes on from `image`.
    pub fn new(settings: ControllerSettings, image: Image) -> Self {
        Controller { settings, image }
    }

    /// Everything decided so far; a clone of it is cheap and never changes.
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// What holds for a topic with these configs, on any broker: nothing that one broker is given for itself counts here.
    pub(crate) fn topic_settings(&self, configs: &ConfigMap) -> TopicSettings {
        resolve(&self.settings, &self.image, configs)
    }

    /// Whether a replica may lead the topic's partitions that may lack acknowledged records, where no other is left. Never where one node leads
    /// everything by hand.
    pub(crate) fn allows_unclean_elections(&self, topic: &Topic) -> bool {
        let layers = layers(&self.settings, &self.image);
        self.settings.leads_all.is_none() && configs::allows_unclean_elections(&topic.configs, layers)
    }

    /// Returns the value of a config for a topic that does not set it.
    pub(crate) fn default_topic_config(&self, name: &str) -> String {
        configs::effective(name, &ConfigMap::new(), layers(&self.settings, &self.image))
    }

    /// Returns the layers of the defaults that hold on all brokers.
    pub(crate) fn layers(&self) -> BrokerLayers<'_> {
        layers(&self.settings, &self.image)
    }

    /// Returns the `min.insync.replicas` of a topic with these configs.
    pub(crate) fn min_in_sync_replicas(&self, configs: &ConfigMap) -> i32 {
        min_in_sync_replicas(&self.settings, &self.image, configs)
    }

    /// Returns whether the deciding node has an object store.
    pub(crate) fn has_store(&self) -> bool {
        configs::is_true(&self.settings.configs, crate::tier::STORE_CONFIG)
    }

    /// Carries out a record of a decision or of the log.
    pub fn apply(&mut self, record: &Record) {
        self.image.apply(record);
    }
}

fn resolve(settings: &ControllerSettings, image: &Image, configs: &ConfigMap) -> TopicSettings {
    TopicSettings::resolve(configs, layers(settings, image))
}

fn layers<'a>(settings: &'a ControllerSettings, image: &'a Image) -> BrokerLayers<'a> {
    BrokerLayers { cluster: image.broker_configs(""), ..BrokerLayers::of_node(&settings.configs) }
}

const MIN_IN_SYNC: &str = "min.insync.replicas";
const UNCLEAN_ELECTIONS: &str = "unclean.leader.election.enable";

/// `min.insync.replicas` as a partition's record holds it.
///
/// Where neither the topic nor the cluster says it, the nodes' files do, and they may differ, as while they are changed one after the other:
/// then the highest counts. Else who leads the metadata would decide by its own file how many copies an acknowledged record has.
fn min_in_sync_replicas(settings: &ControllerSettings, image: &Image, configs: &ConfigMap) -> i32 {
    let resolved = configs::min_in_sync_replicas(configs, layers(settings, image));
    let resolved = i32::try_from(resolved).unwrap_or(i32::MAX);
    if configs.contains_key(MIN_IN_SYNC) || image.broker_configs("").contains_key(MIN_IN_SYNC) {
        return resolved;
    }
    image.highest_minimum_of_nodes().unwrap_or(resolved)
}

#[cfg(test)]
mod tests;
