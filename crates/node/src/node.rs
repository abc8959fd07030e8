//! A running node: what its threads share, how they are told things, and how it ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_log::Storage;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::{Advertise, Config};
use chronik_runtime::live::Live;
use chronik_runtime::maintenance::MaintenanceWaker;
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
use crate::kafka::authentication::Security;
use crate::kafka::context::Connection;
use crate::kafka::fetch_sessions::FetchSessions;
use crate::kafka::log_limiter::Tallies;
use crate::kafka::net::advertised_check::Guests;
use crate::kafka::net::memory::RequestMemory;
use crate::kafka::quota::QuotaManager;
use crate::kafka::sockets::Sockets;
use crate::replica::cleaner::Cleaner;
use crate::replica::partition::registry::PartitionRegistry;
use crate::replica::replication::Replication;
use crate::replica::tier::Tier;

/// What all threads of a node share.
pub(crate) struct Node {
    /// What it was started with; what can have changed since then is in `live`.
    pub(crate) config: Arc<Config>,
    pub(crate) live: Arc<Live>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) security: Security,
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
    pub(crate) replication: Arc<Replication>,
    /// Makes and admits the connections to other nodes.
    pub(crate) transport: Arc<Transport>,
    /// Which programs the other nodes run.
    pub(crate) versions: Arc<Versions>,
    pub(crate) coordinator: Coordinator,
    pub(crate) transactions: Runtime<TransactionMachine>,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) shares: Shares,
    pub(crate) request_memory: RequestMemory,
    pub(crate) denials: crate::kafka::authorizer::Denials,
    pub(crate) audit: Arc<crate::kafka::audit::Audit>,
    pub(crate) quotas: QuotaManager,
    pub(crate) dynamic: Arc<chronik_runtime::dynamic::Dynamic>,
    pub(crate) tallies: Tallies,
    pub(crate) commit: Arc<GroupCommit>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) wal_compactions: Arc<crate::replica::upkeep::WalCompactions>,
    pub(crate) examiner: Arc<BlockingPool>,
    /// Rung when upkeep should look at the storage.
    pub(crate) upkeep: Arc<MaintenanceWaker>,
    pub(crate) cleaner: Cleaner,
    /// `None` without an object store.
    pub(crate) tier: Option<Arc<Tier>>,
    pub(crate) connections: AtomicUsize,
    pub(crate) metrics: Arc<Metrics>,
    /// Clients, by whether they come where they are told.
    pub(crate) guests: Guests,
    pub(crate) sockets: Sockets,
    /// Whether its disk answers.
    pub(crate) disk: Arc<DiskState>,
}

impl Node {
    /// Which of the signals belongs to the thread that replicates: the one behind those of the threads that serve connections.
    pub(crate) fn replication_index(&self) -> usize {
        self.config.reactor_count()
    }

    /// Returns the index of the tiering thread's signal, which follows that of the replication thread.
    pub(crate) fn tier_index(&self) -> usize {
        self.commit.signals().len() - 1 - usize::from(self.cluster.is_some())
    }

    /// The host and port that the client on `connection` is told to come to.
    pub(crate) fn advertised(&self, connection: &Connection) -> (String, u16) {
        match &self.security.listener_of(connection).config.advertise {
            Advertise::Fixed { host, port } => (host.clone(), *port),
            Advertise::FollowConnection => {
                let name = connection.server_name.as_deref().map(str::to_owned);
                (name.unwrap_or_else(|| connection.local.ip().to_canonical().to_string()), connection.local.port())
            }
        }
    }

    /// How often clients were sent away: who came before the last time is to go (ADR 0024).
    pub(crate) fn dismissals(&self) -> u32 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.dismissals.load(Ordering::Relaxed))
    }

    /// Deletes what the topics' configurations no longer keep, of the partitions that this node leads: its followers do the same.
    pub(crate) fn retain_records(&self, now_ms: i64) -> Result<(), chronik_log::UpkeepError> {
        let leads = |id| self.partitions.partition(id).is_some_and(|partition| partition.leads_in().is_some());
        self.storage.retention(now_ms, leads)
    }

    /// Returns the limit of connections that applies now.
    pub(crate) fn connections_max(&self) -> usize {
        self.dynamic.connections_max(self.live.load().connections_max)
    }

    /// Counts a connection in, unless there are too many.
    pub(crate) fn connection_begins(&self) -> bool {
        let allowed = self.connections.fetch_add(1, Ordering::Relaxed) < self.connections_max();
        if !allowed {
            self.connection_ended();
        }
        allowed
    }

    /// Counts it out.
    pub(crate) fn connection_ended(&self) {
        self.connections.fetch_sub(1, Ordering::Relaxed);
    }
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
