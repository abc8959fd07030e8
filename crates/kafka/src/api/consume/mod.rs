//! The APIs with which consumers read records and look up offsets.

mod activity;
pub(crate) mod fetch;
pub(crate) mod list_offsets;
pub(crate) mod offset_for_leader_epoch;

use std::sync::Arc;

use chronik_controller::metadata::Metadata;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::tier::TierManager;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;

use crate::fetch_sessions::FetchSessions;
use crate::listeners::ClientListeners;

/// The parts that the handlers of Fetch, ListOffsets and OffsetForLeaderEpoch use.
pub struct ConsumeApis {
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// The Kafka settings that a running node does not change.
    pub settings: Arc<Settings>,
    /// The broker configs that are stored in the metadata.
    pub dynamic: Arc<DynamicBrokerConfig>,
    /// Ends the requests that wait.
    pub shutdown: Arc<Shutdown>,
    /// The metadata of the cluster.
    pub metadata: Arc<Metadata>,
    /// The replicas on this node.
    pub partitions: Arc<PartitionRegistry>,
    /// The connections to the leaders and followers of the replicas on this node.
    pub replication: Arc<Replication>,
    /// Looks up offsets in the object store.
    pub tier: Arc<TierManager>,
    /// The incremental fetch sessions.
    pub fetch_sessions: Arc<FetchSessions>,
    /// The advertised addresses and SASL mechanisms.
    pub listeners: Arc<ClientListeners>,
}
