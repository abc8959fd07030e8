//! The parts of a node that the handlers of the Kafka APIs use.

use std::sync::Arc;

use chronik_log::Storage;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::Dynamic;
use chronik_runtime::live::Live;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;

use crate::controller::client::ClusterClient;
use crate::controller::cluster::Cluster;
use crate::controller::metadata::Metadata;
use crate::controller::versions::Versions;
use crate::coordinator::group_config::GroupConfigManager;
use crate::coordinator::groups::GroupCoordinator;
use crate::coordinator::internal_topic::InternalTopicManager;
use crate::coordinator::share::{ShareCoordinator, SharePartitionManager};
use crate::coordinator::thread::ThreadContext;
use crate::coordinator::transaction::TransactionCoordinator;
use crate::kafka::audit::Audit;
use crate::kafka::authentication::Authenticator;
use crate::kafka::authorizer::Authorizer;
use crate::kafka::fetch_sessions::FetchSessions;
use crate::kafka::listeners::ClientListeners;
use crate::kafka::log_limiter::LogLimiter;
use crate::kafka::protections::ProtectionMonitor;
use crate::kafka::quota::QuotaManager;
use crate::replica::partition::registry::PartitionRegistry;
use crate::replica::replication::Replication;
use crate::replica::tier::TierManager;

/// The context in which one thread serves Kafka requests. Each thread that serves any has its own.
///
/// It has no state and no socket. Only the dispatcher and the handlers read its fields; no part receives it.
pub(crate) struct KafkaApis {
    /// Appends and waits for commits on this thread. Its local request handler must be this context.
    pub(crate) thread: ThreadContext,
    /// The id of the data directory (KIP-858).
    pub(crate) directory_id: [u8; 16],
    /// The configuration at the start.
    pub(crate) config: Arc<Config>,
    /// The Kafka settings that a running node does not change.
    pub(crate) settings: Arc<Settings>,
    /// The settings that a reload of the configuration changes.
    pub(crate) live: Arc<Live>,
    /// The broker configs that are stored in the metadata.
    pub(crate) dynamic: Arc<Dynamic>,
    /// Tells whether the log has room, and how full the disk is.
    pub(crate) storage: Arc<Storage>,
    /// Ends the requests that wait.
    pub(crate) shutdown: Arc<Shutdown>,
    /// Validates large compressed batches.
    pub(crate) blocking: Arc<BlockingPool>,
    /// Reads and changes the metadata.
    pub(crate) metadata: Arc<Metadata>,
    /// The state of the quorum. None on a single node.
    pub(crate) cluster: Option<Arc<Cluster>>,
    /// Sends requests to the metadata leader and to other nodes.
    pub(crate) cluster_client: Arc<ClusterClient>,
    /// The feature levels that the other nodes support.
    pub(crate) versions: Arc<Versions>,
    /// The replicas on this node.
    pub(crate) partitions: Arc<PartitionRegistry>,
    /// The connections to the leaders and followers of these replicas.
    pub(crate) replication: Arc<Replication>,
    /// Looks up offsets in the object store.
    pub(crate) tier: Arc<TierManager>,
    /// Creates the coordinators' topics.
    pub(crate) internal_topics: Arc<InternalTopicManager>,
    /// Resolves the configs of a group.
    pub(crate) group_configs: Arc<GroupConfigManager>,
    /// Keeps the members and offsets of groups.
    pub(crate) group_coordinator: Arc<GroupCoordinator>,
    /// Keeps the transactions.
    pub(crate) transaction_coordinator: Arc<TransactionCoordinator>,
    /// Stores the state of share groups.
    pub(crate) share_coordinator: Arc<ShareCoordinator>,
    /// Hands records out to the members of share groups.
    pub(crate) share_partitions: Arc<SharePartitionManager>,
    /// The incremental fetch sessions.
    pub(crate) fetch_sessions: Arc<FetchSessions>,
    /// The advertised addresses and SASL mechanisms.
    pub(crate) listeners: Arc<ClientListeners>,
    /// Runs the SASL exchanges.
    pub(crate) authenticator: Arc<Authenticator>,
    /// Checks the ACLs.
    pub(crate) authorizer: Arc<Authorizer>,
    /// Charges bytes and mutations to the quotas.
    pub(crate) quotas: Arc<QuotaManager>,
    /// Records the changes that clients make.
    pub(crate) audit: Arc<Audit>,
    /// Has the security warnings for DescribeConfigs.
    pub(crate) protections: Arc<ProtectionMonitor>,
    /// Limits the warnings about misconfigured clients.
    pub(crate) log_limiter: Arc<LogLimiter>,
}
