//! A running node: what its threads share, how they are told things, and how it ends.

use std::sync::Arc;

use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::cluster::disk::DiskState;
use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_coordinator::group_config::GroupConfigManager;
use chronik_coordinator::groups::GroupCoordinator;
use chronik_coordinator::internal_topic::InternalTopicManager;
use chronik_coordinator::lifecycle::CoordinatorLifecycle;
use chronik_coordinator::share::{ShareCoordinator, SharePartitionManager};
use chronik_coordinator::transaction::TransactionCoordinator;
use chronik_kafka::audit::Audit;
use chronik_kafka::authentication::Authenticator;
use chronik_kafka::authorizer::Authorizer;
use chronik_kafka::fetch_sessions::FetchSessions;
use chronik_kafka::listeners::ClientListeners;
use chronik_kafka::log_limiter::LogLimiter;
use chronik_kafka::net::server::SocketServer;
use chronik_kafka::protections::ProtectionMonitor;
use chronik_kafka::quota::QuotaManager;
use chronik_kafka::sockets::OpenSockets;
use chronik_log::Storage;
use chronik_replica::cleaner::LogCleaner;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::roles::ReplicaManager;
use chronik_replica::tier::TierManager;
use chronik_replica::upkeep::LogMaintenance;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::Config;
use chronik_runtime::live::Live;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_security::nodes::Transport;

/// What all threads of a node share.
pub(crate) struct Node {
    /// What it was started with; what can have changed since then is in `live`.
    pub(crate) config: Arc<Config>,
    pub(crate) live: Arc<Live>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) metadata: Arc<Metadata>,
    /// What its data directory is called (KIP-858).
    pub(crate) directory_id: [u8; 16],
    /// The cluster it belongs to, as clients see it.
    pub(crate) cluster_id: String,
    /// What it is as one of several nodes.
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) replication: Arc<Replication>,
    /// Makes and admits the connections to other nodes.
    pub(crate) transport: Arc<Transport>,
    /// Which programs the other nodes run.
    pub(crate) versions: Arc<Versions>,
    pub(crate) internal_topics: Arc<InternalTopicManager>,
    pub(crate) group_configs: Arc<GroupConfigManager>,
    pub(crate) group_coordinator: Arc<GroupCoordinator>,
    pub(crate) transaction_coordinator: Arc<TransactionCoordinator>,
    pub(crate) share_coordinator: Arc<ShareCoordinator>,
    pub(crate) share_partitions: Arc<SharePartitionManager>,
    pub(crate) coordinators: Arc<CoordinatorLifecycle>,
    pub(crate) fetch_sessions: Arc<FetchSessions>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) log_limiter: Arc<LogLimiter>,
    pub(crate) listeners: Arc<ClientListeners>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) protections: Arc<ProtectionMonitor>,
    pub(crate) quotas: Arc<QuotaManager>,
    pub(crate) sockets: Arc<OpenSockets>,
    pub(crate) socket_server: Arc<SocketServer>,
    pub(crate) dynamic: Arc<chronik_runtime::dynamic::Dynamic>,
    pub(crate) commit: Arc<GroupCommit>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) log_maintenance: Arc<LogMaintenance>,
    pub(crate) examiner: Arc<BlockingPool>,
    pub(crate) cleaner: Arc<LogCleaner>,
    pub(crate) tier: Arc<TierManager>,
    pub(crate) metrics: Arc<Metrics>,
    /// Whether its disk answers.
    pub(crate) disk: Arc<DiskState>,
}
