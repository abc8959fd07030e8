//! A running node: what its threads share, how they are told things, and how it ends.

use std::sync::Arc;

use chronik_log::Storage;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::Config;
use chronik_runtime::live::Live;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_security::nodes::Transport;
use chronik_state::metadata::configs::{
    BrokerLayers, ConfigMap, ConsumerGroupSettings, ShareGroupSettings, StreamsGroupSettings,
};

use crate::controller::client::ClusterClient;
use crate::controller::cluster::Cluster;
use crate::controller::cluster::disk::DiskState;
use crate::controller::metadata::Metadata;
use crate::controller::versions::Versions;
use crate::coordinator::groups::Coordinator;
use crate::coordinator::runtime::Runtime;
use crate::coordinator::share::Shares;
use crate::coordinator::transaction::TransactionMachine;
use crate::kafka::audit::Audit;
use crate::kafka::authentication::Authenticator;
use crate::kafka::authorizer::Authorizer;
use crate::kafka::fetch_sessions::FetchSessions;
use crate::kafka::listeners::ClientListeners;
use crate::kafka::log_limiter::LogLimiter;
use crate::kafka::net::server::SocketServer;
use crate::kafka::protections::ProtectionMonitor;
use crate::kafka::quota::QuotaManager;
use crate::kafka::sockets::Sockets;
use crate::replica::cleaner::LogCleaner;
use crate::replica::partition::registry::PartitionRegistry;
use crate::replica::replication::Replication;
use crate::replica::roles::ReplicaManager;
use crate::replica::tier::TierManager;
use crate::replica::upkeep::LogMaintenance;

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
    pub(crate) coordinator: Coordinator,
    pub(crate) transactions: Runtime<TransactionMachine>,
    pub(crate) fetch_sessions: Arc<FetchSessions>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) log_limiter: Arc<LogLimiter>,
    pub(crate) listeners: Arc<ClientListeners>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) protections: Arc<ProtectionMonitor>,
    pub(crate) quotas: Arc<QuotaManager>,
    pub(crate) sockets: Arc<Sockets>,
    pub(crate) socket_server: Arc<SocketServer>,
    pub(crate) shares: Shares,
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

impl Node {
    pub(crate) fn consumer_group_settings(&self, group_id: &str) -> ConsumerGroupSettings {
        self.with_group_configs(group_id, ConsumerGroupSettings::resolve)
    }

    pub(crate) fn share_group_settings(&self, group_id: &str) -> ShareGroupSettings {
        self.with_group_configs(group_id, ShareGroupSettings::resolve)
    }

    pub(crate) fn streams_group_settings(&self, group_id: &str) -> StreamsGroupSettings {
        self.with_group_configs(group_id, StreamsGroupSettings::resolve)
    }

    /// Calls `read` with the current configs of a group and the layers below them.
    pub(crate) fn with_group_configs<T>(&self, group_id: &str, read: fn(&ConfigMap, BrokerLayers<'_>) -> T) -> T {
        let image = self.metadata.image();
        read(image.group_configs(group_id), self.live.load().layers(&image, &self.config.node_id.to_string()))
    }
}
