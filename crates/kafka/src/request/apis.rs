//! The parts of a node that the handlers of the Kafka APIs use.

use std::sync::Arc;

use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_coordinator::group_config::GroupConfigManager;
use chronik_coordinator::groups::GroupCoordinator;
use chronik_coordinator::internal_topic::InternalTopicManager;
use chronik_coordinator::share::{ShareCoordinator, SharePartitionManager};
use chronik_coordinator::thread::ThreadContext;
use chronik_coordinator::transaction::TransactionCoordinator;
use chronik_log::Storage;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::tier::TierManager;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::Dynamic;
use chronik_runtime::live::Live;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;

use crate::audit::Audit;
use crate::authentication::Authenticator;
use crate::authorizer::Authorizer;
use crate::fetch_sessions::FetchSessions;
use crate::listeners::ClientListeners;
use crate::log_limiter::LogLimiter;
use crate::protections::ProtectionMonitor;
use crate::quota::QuotaManager;

/// The context in which one thread serves Kafka requests. Each thread that serves any has its own.
///
/// It has no state and no socket. Only the dispatcher and the handlers read its fields; no part receives it.
pub struct KafkaApis {
    /// Appends and waits for commits on this thread. Its local request handler must be this context.
    pub thread: ThreadContext,
    /// The id of the data directory (KIP-858).
    pub directory_id: [u8; 16],
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// The Kafka settings that a running node does not change.
    pub settings: Arc<Settings>,
    /// The settings that a reload of the configuration changes.
    pub live: Arc<Live>,
    /// The broker configs that are stored in the metadata.
    pub dynamic: Arc<Dynamic>,
    /// Tells whether the log has room, and how full the disk is.
    pub storage: Arc<Storage>,
    /// Ends the requests that wait.
    pub shutdown: Arc<Shutdown>,
    /// Validates large compressed batches.
    pub blocking: Arc<BlockingPool>,
    /// Reads and changes the metadata.
    pub metadata: Arc<Metadata>,
    /// The state of the quorum. None on a single node.
    pub cluster: Option<Arc<Cluster>>,
    /// Sends requests to the metadata leader and to other nodes.
    pub cluster_client: Arc<ClusterClient>,
    /// The feature levels that the other nodes support.
    pub versions: Arc<Versions>,
    /// The replicas on this node.
    pub partitions: Arc<PartitionRegistry>,
    /// The connections to the leaders and followers of these replicas.
    pub replication: Arc<Replication>,
    /// Looks up offsets in the object store.
    pub tier: Arc<TierManager>,
    /// Creates the coordinators' topics.
    pub internal_topics: Arc<InternalTopicManager>,
    /// Resolves the configs of a group.
    pub group_configs: Arc<GroupConfigManager>,
    /// Keeps the members and offsets of groups.
    pub group_coordinator: Arc<GroupCoordinator>,
    /// Keeps the transactions.
    pub transaction_coordinator: Arc<TransactionCoordinator>,
    /// Stores the state of share groups.
    pub share_coordinator: Arc<ShareCoordinator>,
    /// Hands records out to the members of share groups.
    pub share_partitions: Arc<SharePartitionManager>,
    /// The incremental fetch sessions.
    pub fetch_sessions: Arc<FetchSessions>,
    /// The advertised addresses and SASL mechanisms.
    pub listeners: Arc<ClientListeners>,
    /// Runs the SASL exchanges.
    pub authenticator: Arc<Authenticator>,
    /// Checks the ACLs.
    pub authorizer: Arc<Authorizer>,
    /// Charges bytes and mutations to the quotas.
    pub quotas: Arc<QuotaManager>,
    /// Records the changes that clients make.
    pub audit: Arc<Audit>,
    /// Has the security warnings for DescribeConfigs.
    pub protections: Arc<ProtectionMonitor>,
    /// Limits the warnings about misconfigured clients.
    pub log_limiter: Arc<LogLimiter>,
}
