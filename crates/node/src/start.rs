//! How a node comes up, serves, and goes down.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;

use chronik_controller::bootstrap::{self, Bootstrapped};
use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::{self, Metadata, MetadataHandles, directory_id};
use chronik_coordinator::group_config::GroupConfigManager;
use chronik_coordinator::groups::GroupCoordinator;
use chronik_coordinator::internal_topic::InternalTopicManager;
use chronik_coordinator::lifecycle::CoordinatorLifecycle;
use chronik_coordinator::runtime::RuntimeHandles;
use chronik_coordinator::share::{ShareCoordinator, SharePartitionHandles, SharePartitionManager};
use chronik_coordinator::transaction::TransactionCoordinator;
use chronik_kafka::authentication::{Authenticator, CredentialFiles};
use chronik_kafka::authorizer::Authorizer;
use chronik_kafka::fetch_sessions::FetchSessions;
use chronik_kafka::listeners::ClientListeners;
use chronik_kafka::net::processor::AcceptedConnection;
use chronik_kafka::net::server::{SocketServer, SocketServerHandles};
use chronik_kafka::protections::ProtectionMonitor;
use chronik_kafka::quota::QuotaManager;
use chronik_log::disk::{Disk, RealDisk, is_full};
use chronik_log::{Identity, Recovered, Storage, StorageOptions, UpkeepError, mark};
use chronik_replica::cleaner::{CleanerHandles, LogCleaner};
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::repair::{self, RepairHandles};
use chronik_replica::replication::{self, ListenError, Replication, ReplicationHandles};
use chronik_replica::roles::ReplicaManager;
use chronik_replica::tier::{TierHandles, TierManager};
use chronik_replica::upkeep::{LogMaintenance, MaintenanceHandles};
use chronik_runtime::clock::now_ms;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::{Advertise, Config, SyncPolicy};
use chronik_runtime::ids::{random_id, readable_id};
use chronik_runtime::live::Live;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::{InvalidSetting, Settings};
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::task::boxed;
use chronik_runtime::thread::event_loop;
use chronik_security::nodes::Transport;
use chronik_state::metadata::LastRun;
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::local;
use crate::node::Node;
use crate::observe::{Observer, Phase};
#[cfg(test)]
use chronik_runtime::config::ClusterConfig;

/// Why a node did not come up.
#[derive(Debug, Error)]
pub enum StartError {
    /// Settings that do not fit.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Settings(Vec<InvalidSetting>),
    /// A port that cannot be had.
    #[error("cannot listen on {address}: {source}\n\n{}", hint(.source, *.address, *.listener))]
    Listen { address: SocketAddr, listener: ListenerKind, source: io::Error },
    /// A certificate, key or key set cannot be used.
    #[error("cannot use {}\n\n{}\n\nFix: {}", .0.path.display(), .0.why, .0.fix)]
    Security(#[from] chronik_security::FileError),
    /// The data directory belongs to someone else.
    #[error("{0}")]
    Identity(#[from] chronik_log::IdentityError),
    /// The data directory cannot be read, or is not whole.
    #[error("{0}")]
    Storage(#[from] chronik_log::StorageError),
    /// How the last run ended could not be read, or its mark not be taken away.
    #[error("the file that records how the last run ended cannot be read or removed: {0}")]
    Mark(io::Error),
    /// `cluster recover` has not finished with this directory.
    #[error(
        "the recovery of this data directory was interrupted\n\n\
         Its files may belong partly to the old cluster and partly to the new one.\n\n\
         Fix: run chronik-server cluster recover again, with the same directories"
    )]
    InterruptedRecovery,
    /// The cluster could not begin.
    #[error("{0}")]
    Founding(#[from] chronik_controller::bootstrap::BootstrapError),
    /// The metadata log says what cannot be.
    #[error("{0}")]
    Metadata(#[from] chronik_controller::metadata::LoadError),
    /// The system gave no thread, or no event queue.
    #[error("the system could not create a thread or an event queue: {0}")]
    System(io::Error),
}

/// The connections that a port is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// Clients.
    Kafka,
    /// Clients of an entry of `[[listeners]]`.
    Named,
    /// Records from the other nodes of a cluster.
    Wal,
    /// The metadata's Raft group.
    Raft,
    /// The configured leader of a read-only follower.
    Receiver,
}

/// A node that is up: what its user wants to know.
#[derive(Clone, Debug)]
pub struct Ready {
    /// Where it listens, with the ports that the system gave.
    pub listening: Vec<SocketAddr>,
    /// The cluster this data directory belongs to.
    pub cluster_id: String,
    /// Its number, also where nobody has chosen one.
    pub node_id: i32,
    /// Entries that had to be replayed from the write-ahead log.
    pub recovered_entries: u64,
    /// A write was cut short by a crash; nothing of it had been acknowledged.
    pub torn_tail: bool,
}

/// Why a node ended that was up.
#[derive(Debug, Error)]
pub enum RunError {
    /// It never came up.
    #[error("{0}")]
    Start(#[from] StartError),
    /// It could no longer keep its promises.
    #[error("{0}")]
    Failed(String),
}

/// Runs a node until SIGTERM, SIGINT or a failure. `on_ready` is called once, when clients can connect; `observer` sees the node from
/// the first moment on.
///
/// # Errors
/// [`RunError`]: what happened, why, and what to do.
pub fn run(config: Config, observer: &Observer, on_ready: impl FnOnce(&Ready)) -> Result<(), RunError> {
    run_node(config, observer, Box::new(on_ready))
}

/// Has no type parameters: otherwise the calling crate compiles it, with its own copy of the gRPC server.
fn run_node(config: Config, observer: &Observer, on_ready: Box<dyn FnOnce(&Ready) + '_>) -> Result<(), RunError> {
    let runtime = event_loop().map_err(StartError::System)?;
    // Before anything is written: a signal that arrives during the start ends it in good order.
    let (mut terminate, mut interrupt) = runtime.block_on(async { signals(config.stops_on_hangup) }).map_err(StartError::System)?;
    observer.enter(Phase::Recovering);
    let prepared = Prepared::of(Arc::new(RealDisk), config)?;
    observer.enter(if prepared.config.follows() { Phase::AwaitingLeader } else { Phase::Founding });
    let founded = runtime.block_on(async {
        tokio::select! {
            founded = prepared.found() => founded.map(Some),
            _ = terminate.recv() => Ok(None),
            _ = interrupt.recv() => Ok(None),
        }
    })?;
    let Some(founded) = founded else {
        info!("stopped while waiting for other nodes");
        return Ok(());
    };
    // The metadata is read, which lies in the log too.
    observer.enter(Phase::Recovering);
    let (node, listeners, ready) = prepared.bring_up(founded)?;
    observer.watch(&node);
    let (reactors, dealt) = spawn_reactors(&node).map_err(StartError::System)?;
    let upkeep = node.log_maintenance.spawn().map_err(StartError::System)?;
    let writers = node.commit.spawn_writers().map_err(StartError::System)?;
    let replication = spawn_replication(&node).map_err(StartError::System)?;
    let tier = node.tier.spawn(node.config.reactor_count() + usize::from(node.replication.has_thread())).map_err(StartError::System)?;
    let control = crate::wiring::control::spawn(&node).map_err(StartError::System)?;
    let disk_watch = crate::wiring::control::spawn_disk_monitor(&node).map_err(StartError::System)?;
    let repair = spawn_repair(&node).map_err(StartError::System)?;
    let (authenticator, sockets, stopping) = (Arc::clone(&node.authenticator), Arc::clone(&node.sockets), node.shutdown.stopping());
    runtime.spawn_local(boxed(async move { authenticator.close_revoked_connections(&sockets, stopping).await }));
    runtime.spawn_local(boxed(local::serve(Arc::clone(&node))));
    let audit = Arc::clone(&node.audit);
    runtime.spawn_local(boxed(async move { audit.keep_reporting_left_out().await }));
    observer.enter(Phase::Joining);
    runtime.block_on(async {
        let mut stopping = node.shutdown.stopping();
        tokio::select! {
            () = joined(&node) => {}
            _ = terminate.recv() => node.shutdown.stop(),
            _ = interrupt.recv() => node.shutdown.stop(),
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
    });
    let accepting: Vec<_> = listeners
        .into_iter()
        .map(|listener| runtime.spawn_local(boxed(Arc::clone(&node.socket_server).accept(listener, dealt.clone()))))
        .collect();
    drop(dealt);
    observer.enter(Phase::Serving);
    node.protections.review();
    node.coordinators.start_loading();
    // Who has been waiting at the port is served while the rest of the world is told: one turn sees who is there, the next lets them in.
    runtime.block_on(async {
        for _ in 0..2 {
            tokio::task::yield_now().await;
        }
    });
    if !node.shutdown.is_stopping() {
        on_ready(&ready);
    }
    runtime.block_on(async {
        let mut stopping = node.shutdown.stopping();
        tokio::select! {
            signal = terminate.recv() => info!("{signal}: stopping"),
            _ = interrupt.recv() => info!("interrupted: stopping"),
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
        if let Some(cluster) = &node.cluster {
            tokio::select! {
                () = cluster.leave() => {}
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        }
        node.shutdown.stop();
        for task in accepting {
            // A task of ours that panicked has said so; the node goes down either way.
            let _ = task.await;
        }
    });
    let threads_failed = runtime.block_on(async {
        tokio::select! {
            failed = close(&node, reactors.into_iter().chain([upkeep, disk_watch, repair]).chain(tier).chain(control).chain(replication).collect(), writers) => failed,
            _ = terminate.recv() => Err(RunError::Failed(INTERRUPTED.to_owned())),
            _ = interrupt.recv() => Err(RunError::Failed(INTERRUPTED.to_owned())),
        }
    })?;
    node.audit.report_left_out();
    match node.shutdown.failure() {
        Some(why) => Err(RunError::Failed(why.to_owned())),
        None if threads_failed => Err(RunError::Failed("a thread of the node panicked; see the log above".to_owned())),
        None => Ok(()),
    }
}

/// What a second signal leaves behind is what a crash does, and the next start puts it right.
const INTERRUPTED: &str = "the node stopped immediately, because it received a second signal during its shutdown\n\n\
                           No acknowledged record is lost: the next start replays the write-ahead log.\n\n\
                           Fix: start the node again";

/// Waits for the threads of a node that stops, then puts its storage in order. True if one of them panicked.
async fn close(node: &Arc<Node>, threads: Threads, committers: [JoinHandle<()>; 3]) -> Result<bool, RunError> {
    let node = Arc::clone(node);
    let (tell, told) = oneshot::channel();
    // A thread of its own, so that signals are heard meanwhile.
    let closer = std::thread::Builder::new().name("stop".to_owned()).spawn(move || {
        let failed = threads.into_iter().map(JoinHandle::join).filter(Result::is_err).count() > 0;
        // Only now: reactors end when nobody waits for a commit any more.
        node.commit.stop_writers();
        let failed = committers.map(JoinHandle::join).iter().any(Result::is_err) || failed;
        if !failed && !node.shutdown.has_failed() {
            node.metadata.snapshot_if_due(&node.metrics.snapshots);
            // Nobody appends any more: what is left goes to segments, so that the next start replays nothing.
            let closed = node.storage.close(now_ms());
            if let Err(error @ (UpkeepError::Full | UpkeepError::NoDescriptor)) = &closed {
                warn!("{error}: the next start replays the rest of the write-ahead log");
            } else if let Err(error) = closed {
                node.shutdown.fail(&error);
            } else if let Err(error) = leave_mark(&node) {
                warn!("the next start will treat this shutdown as a crash: {error}");
            }
        }
        let _ = tell.send(failed);
    });
    closer.map_err(StartError::System)?;
    // The sender is gone without a word if closing panicked.
    Ok(told.await.unwrap_or(true))
}

/// Last of all: says that everything is on disk.
fn leave_mark(node: &Node) -> io::Result<()> {
    let Some(cluster) = &node.cluster else { return Ok(()) };
    let own = Some(node.metadata.broker_epoch()).filter(|epoch| *epoch >= 0);
    match cluster.last_run.epoch_of_stop(own) {
        Some(epoch) => mark::CLEAN.leave(node.storage.disk(), &node.config.data_dir, epoch),
        None => Ok(()),
    }
}

fn signals(stops_on_hangup: bool) -> io::Result<(Terminate, Signal)> {
    let hangup = stops_on_hangup.then(|| signal(SignalKind::hangup())).transpose()?;
    Ok((Terminate { terminate: signal(SignalKind::terminate())?, hangup }, signal(SignalKind::interrupt())?))
}

/// The signals by which a system ends a process: SIGTERM, and SIGHUP where that means the same.
struct Terminate {
    terminate: Signal,
    hangup: Option<Signal>,
}

impl Terminate {
    /// Returns the name of the next one. SIGHUP counts once: a closing terminal sends it to its shell, which sends it on.
    async fn recv(&mut self) -> &'static str {
        let Terminate { terminate, hangup } = self;
        let closed = async {
            match hangup.as_mut() {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = closed => {
                *hangup = None;
                "SIGHUP"
            }
        }
    }
}

/// Returns once the node may serve: at once where it is alone, else when the cluster knows it.
async fn joined(node: &Node) {
    let Some(cluster) = &node.cluster else { return };
    // The sender lives as long as the node.
    let _ = cluster.joined().wait_for(|joined| *joined).await;
}

#[cfg(test)]
pub(crate) fn bring_up(config: Config) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
    bring_up_on(Arc::new(RealDisk), config)
}

#[cfg(any(test, feature = "harness"))]
pub(crate) fn bring_up_on(disk: Arc<dyn Disk>, config: Config) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
    Prepared::of(disk, config)?.bring_up(None)
}

/// A node that replicates, and is told by its test what it holds: its own metadata is that of a node on its own, and not looked at.
#[cfg(test)]
pub(crate) fn bring_up_told(config: Config, cluster: &ClusterConfig) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
    let mut prepared = Prepared::of(Arc::new(RealDisk), config)?;
    prepared.replication = Replication::new(&Config { cluster: Some(cluster.clone()), ..Config::default() }).expect("the system gives a port");
    prepared.assemble(None)
}

/// The sockets for clients, each with the index of its listener.
type Listeners = Vec<(usize, TcpListener)>;

/// A node with its ports and its log, which does not know yet of which cluster it is.
struct Prepared {
    storage: Arc<Storage>,
    recovered: Recovered,
    config: Config,
    settings: Settings,
    client_listeners: Arc<ClientListeners>,
    credentials: CredentialFiles,
    transport: Arc<Transport>,
    identity: Identity,
    listeners: Listeners,
    listening: Vec<SocketAddr>,
    /// For other nodes.
    peers: Option<TcpListener>,
    replication: Replication,
}

impl Prepared {
    fn of(disk: Arc<dyn Disk>, config: Config) -> Result<Self, StartError> {
        let mut config = config;
        let settings = Settings::parse(&config.kafka).map_err(StartError::Settings)?;
        // Ports first: one that is taken must not leave a half-made data directory behind.
        let bind = |address: SocketAddr, listener| {
            chronik_runtime::socket::bind(address).map_err(|source| StartError::Listen { address, listener, source })
        };
        let client_listeners = Arc::new(ClientListeners::new(&config)?);
        let credentials = CredentialFiles::open(&config)?;
        let transport = Arc::new(config.security.nodes.as_ref().map(Transport::open).transpose()?.unwrap_or_default());
        let mut listeners = Vec::new();
        for (index, listener) in client_listeners.iter().enumerate() {
            for address in &listener.config.listen {
                listeners.push((index, bind(*address, if index == 0 { ListenerKind::Kafka } else { ListenerKind::Named })?));
            }
        }
        let listening: Vec<_> = listeners.iter().take(config.listen.len()).filter_map(|(_, socket)| socket.local_addr().ok()).collect();
        let peers = config.cluster.as_ref().map(|cluster| bind(cluster.raft_listen, ListenerKind::Raft)).transpose()?;
        let replication = Replication::new(&config).map_err(|ListenError { address, source }| {
            let listener = if config.cluster.is_some() { ListenerKind::Wal } else { ListenerKind::Receiver };
            StartError::Listen { address, listener, source }
        })?;
        if !config.node_id_is_chosen {
            let found = Identity::read_any(disk.as_ref(), &config.data_dir)?.map(|found| found.node_id);
            let drawn = config.follows().then(drawn_node_id);
            config.node_id = found.or(drawn).unwrap_or(config.node_id);
        }
        let (identity, storage, recovered) = open_directory(disk, &config)?;
        Ok(Prepared { storage, recovered, config, settings, client_listeners, credentials, transport, identity, listeners, listening, peers, replication })
    }

    /// Waits until there is a cluster to be part of. At once where this was so before, or the node is alone.
    async fn found(&self) -> Result<Option<Bootstrapped>, StartError> {
        if self.config.follows() && self.identity.cluster_id.is_empty() {
            let address = self.replication.listening().map(tracing::field::display);
            info!(address, "waiting for the leader to connect");
            let cluster_id = self.replication.first_leader(&self.transport).await.map_err(StartError::System)?;
            self.identity.join(self.storage.disk(), &self.config.data_dir, &cluster_id)?;
            return Ok(Some(Bootstrapped { cluster_id, members: BTreeMap::new() }));
        }
        let Some((cluster, listener)) = self.config.cluster.as_ref().zip(self.peers.as_ref()) else { return Ok(None) };
        let is_single = metadata::is_of_single_node(self.storage.disk(), &self.config.data_dir, &self.identity)?;
        let founded = bootstrap::bootstrap(&self.storage, &self.config, cluster, &self.identity, is_single, &self.transport, listener).await?;
        Ok(Some(founded))
    }

    fn bring_up(self, founded: Option<Bootstrapped>) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
        let (node, listeners, ready) = self.assemble(founded)?;
        node.metadata.start()?;
        Ok((node, listeners, ready))
    }

    fn assemble(self, founded: Option<Bootstrapped>) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
        let Prepared { storage, recovered, mut config, settings, client_listeners, credentials, transport, identity, listeners, listening, peers, replication } = self;
        if config.sync == SyncPolicy::Interval {
            // Tools that copy a topic copy what is no default, and other brokers do not know this name.
            config.kafka.entry("chronik.sync".to_owned()).or_insert_with(|| "interval".to_owned());
        }
        let told = told_at_start(&config, &listening);
        config.kafka.extend(told.into_iter().map(|(name, value)| (name.to_owned(), value)));
        // Before anything else is written.
        let stopped_epoch = match config.cluster {
            Some(_) => mark::CLEAN.take(storage.disk(), &config.data_dir).map_err(StartError::Mark)?,
            None => None,
        };
        let (outbox, sent) = mpsc::unbounded_channel();
        let (cluster_id, members) = match founded {
            Some(founded) => (founded.cluster_id, founded.members),
            None => (identity.cluster_id.clone(), BTreeMap::new()),
        };
        // Every thread that appends: those that serve connections, then replication and tiering, last the one that keeps the metadata.
        let threads = config.reactor_count() + usize::from(replication.has_thread()) + usize::from(config.tier.store.is_some()) + usize::from(peers.is_some());
        let (upkeep, metrics) = (Arc::<MaintenanceWaker>::default(), Arc::new(Metrics::new(threads)));
        let shutdown = Arc::new(Shutdown::new(Arc::clone(&upkeep)));
        let handles = MetadataHandles { config: &config, settings: &settings, storage: &storage, shutdown: &shutdown, metrics: &metrics, maintenance: &upkeep };
        let metadata = Metadata::load(handles, &identity, &cluster_id, outbox)?;
        let addresses = config.cluster.iter().flat_map(|cluster| &cluster.peers);
        let addresses = addresses.map(|peer| (peer.id, peer.raft.clone())).collect();
        let cluster = match peers {
            Some(listener) => {
                let first_offset = metadata.log_progress().log_end_offset;
                // Before anybody speaks to this node.
                let found_end = match mark::REGISTERS.leave_smallest(storage.disk(), &config.data_dir, first_offset) {
                    // A node starts on a full disk, too. One that is there already is not written again.
                    Err(error) if is_full(&error) => first_offset,
                    found => found.map_err(StartError::Mark)?,
                };
                let last_run = LastRun { stopped_epoch, metadata_end_offset: Some(found_end) };
                Some(Arc::new(Cluster::new(cluster_id.clone(), directory_id(&identity.directory_id), last_run, first_offset, addresses, members, sent, listener)))
            }
            None => None,
        };
        let ready = Ready {
            listening,
            cluster_id: cluster_id.clone(),
            node_id: config.node_id,
            recovered_entries: recovered.entries,
            torn_tail: recovered.torn_tail || recovered.torn_logs > 0,
        };
        let (config, settings, directory_id) = (Arc::new(config), Arc::new(settings), directory_id(&identity.directory_id));
        let (live, dynamic) = (Arc::new(Live::new(&config)), Arc::new(chronik_runtime::dynamic::Dynamic::new(&config)));
        let commit = GroupCommit::new(Arc::clone(&storage), Arc::clone(&shutdown), Arc::clone(&metrics), Arc::clone(&upkeep));
        let metadata = Arc::new(metadata.in_cluster(cluster.clone()));
        let disk = cluster.as_ref().map(|cluster| Arc::clone(&cluster.disk)).unwrap_or_default();
        let examiner = Arc::default();
        let cluster_client = Arc::new(ClusterClient::new(Arc::clone(&config), Arc::clone(&metadata), cluster.clone(), Arc::clone(&transport)));
        let (partitions, replication) = (Arc::new(PartitionRegistry::new(config.follows())), Arc::new(replication));
        let cleaner = Arc::new(LogCleaner::new(CleanerHandles {
            config: Arc::clone(&config),
            settings: Arc::clone(&settings),
            dynamic: Arc::clone(&dynamic),
            storage: Arc::clone(&storage),
            shutdown: Arc::clone(&shutdown),
            maintenance: Arc::clone(&upkeep),
            metadata: Arc::clone(&metadata),
            cluster_client: Arc::clone(&cluster_client),
            partitions: Arc::clone(&partitions),
        }));
        let log_maintenance = Arc::new(LogMaintenance::new(MaintenanceHandles {
            config: Arc::clone(&config),
            settings: Arc::clone(&settings),
            dynamic: Arc::clone(&dynamic),
            storage: Arc::clone(&storage),
            commit: Arc::clone(&commit),
            shutdown: Arc::clone(&shutdown),
            metrics: Arc::clone(&metrics),
            maintenance: Arc::clone(&upkeep),
            metadata: Arc::clone(&metadata),
            partitions: Arc::clone(&partitions),
            cleaner: Arc::clone(&cleaner),
        }));
        let tier = Arc::new(TierManager::new(TierHandles {
            config: Arc::clone(&config),
            settings: Arc::clone(&settings),
            live: Arc::clone(&live),
            dynamic: Arc::clone(&dynamic),
            commit: Arc::clone(&commit),
            shutdown: Arc::clone(&shutdown),
            maintenance: Arc::clone(&upkeep),
            blocking: Arc::clone(&examiner),
            metadata: Arc::clone(&metadata),
            cluster: cluster.clone(),
            cluster_client: Arc::clone(&cluster_client),
            partitions: Arc::clone(&partitions),
            cluster_id: cluster_id.clone(),
        }));
        let replicas = Arc::new(ReplicaManager::new(Arc::clone(&config), Arc::clone(&live), Arc::clone(&storage), Arc::clone(&partitions), Arc::clone(&replication), tier.cache()));
        let internal_topics = Arc::new(InternalTopicManager::new(Arc::clone(&settings), Arc::clone(&metadata), Arc::clone(&cluster_client)));
        let group_configs = Arc::new(GroupConfigManager::new(Arc::clone(&config), Arc::clone(&live), Arc::clone(&metadata)));
        let runtime = RuntimeHandles { config: Arc::clone(&config), metadata: Arc::clone(&metadata), partitions: Arc::clone(&partitions), shutdown: Arc::clone(&shutdown) };
        let transaction_coordinator = Arc::new(TransactionCoordinator::new(runtime.clone(), Arc::clone(&settings), Arc::clone(&cluster_client)));
        let group_coordinator = Arc::new(GroupCoordinator::new(runtime.clone(), Arc::clone(&settings), Arc::clone(&storage), Arc::clone(&dynamic), Arc::clone(&group_configs), Arc::clone(&transaction_coordinator)));
        let share_coordinator = Arc::new(ShareCoordinator::new(runtime, Arc::clone(&internal_topics), Arc::clone(&cluster_client)));
        let share_partitions = Arc::new(SharePartitionManager::new(SharePartitionHandles {
            settings: Arc::clone(&settings),
            shutdown: Arc::clone(&shutdown),
            metadata: Arc::clone(&metadata),
            client: Arc::clone(&cluster_client),
            partitions: Arc::clone(&partitions),
            tier: Arc::clone(&tier),
            configs: Arc::clone(&group_configs),
            coordinator: Arc::clone(&share_coordinator),
        }));
        let coordinators = Arc::new(CoordinatorLifecycle::new(Arc::clone(&group_coordinator), Arc::clone(&transaction_coordinator), Arc::clone(&share_coordinator), Arc::clone(&shutdown)));
        let (audit, log_limiter, sockets) = (Arc::default(), Arc::default(), Arc::default());
        let authenticator = Arc::new(Authenticator::new(&config, credentials, directory_id, &metadata, &client_listeners, &audit, &log_limiter));
        let authorizer = Arc::new(Authorizer::new(&config, &live, &metadata, &audit));
        let protections = Arc::new(ProtectionMonitor::new(&config, &live, &storage, &metadata, &audit));
        let quotas = Arc::new(QuotaManager::new(&config, &live, &dynamic, &log_limiter));
        let socket_server = Arc::new(SocketServer::new(&SocketServerHandles {
            config: &config,
            live: &live,
            dynamic: &dynamic,
            settings: &settings,
            shutdown: &shutdown,
            commit: &commit,
            metadata: &metadata,
            disk: &disk,
            authenticator: &authenticator,
            quotas: &quotas,
            log_limiter: &log_limiter,
            sockets: &sockets,
            cluster: cluster.as_ref(),
            listeners: &client_listeners,
        }));
        let node = Arc::new(Node {
            cluster_client,
            partitions,
            replicas,
            replication,
            versions: Arc::default(),
            internal_topics,
            group_configs,
            group_coordinator,
            transaction_coordinator,
            share_coordinator,
            share_partitions,
            coordinators,
            fetch_sessions: Arc::new(FetchSessions::new(settings.fetch_session_slots)),
            log_maintenance,
            examiner,
            shutdown,
            cleaner,
            tier,
            metrics,
            config,
            settings,
            live,
            dynamic,
            commit,
            metadata,
            disk,
            audit,
            log_limiter,
            authenticator,
            authorizer,
            protections,
            quotas,
            sockets,
            socket_server,
            listeners: client_listeners,
            transport,
            storage,
            directory_id,
            cluster_id,
            cluster,
        });
        node.metadata.set_publisher(Arc::<Node>::downgrade(&node));
        node.authorizer.follow_stored_acls(&node.metadata.image());
        Ok((node, listeners, ready))
    }
}

/// Whose directory it is, and its log. In a new one the log comes first: where it says whose it is, there must be a log.
fn open_directory(disk: Arc<dyn Disk>, config: &Config) -> Result<(Identity, Arc<Storage>, Recovered), StartError> {
    let found = Identity::read(disk.as_ref(), &config.data_dir, config.node_id)?;
    let options = StorageOptions { must_exist: found.is_some(), ..storage_options(config) };
    let (storage, recovered) = Storage::open(disk, options, now_ms())?;
    if found.is_some() && mark::RECOVERS.peek(storage.disk(), &config.data_dir).map_err(StartError::Mark)?.is_some() {
        return Err(StartError::InterruptedRecovery);
    }
    storage.load_damaged_segments();
    // A cluster of several gets its id when it is founded, a follower from its leader.
    let is_alone = config.cluster.is_none() && !config.follows();
    let identity = match found {
        Some(found) if is_alone && found.cluster_id.is_empty() => {
            // A follower that never heard of a leader, and is to be one.
            let cluster_id = readable_id();
            found.join(storage.disk(), &config.data_dir, &cluster_id)?;
            Identity { cluster_id, ..found }
        }
        Some(found) => found,
        None => {
            let cluster_id = if is_alone { readable_id() } else { String::new() };
            let fresh = Identity { cluster_id, node_id: config.node_id, directory_id: readable_id(), founded_alone: config.cluster.is_none() };
            let is_empty = storage.log_ids().is_empty() && metadata::is_untouched(storage.disk(), &config.data_dir)?;
            fresh.format(storage.disk(), &config.data_dir, is_empty)?;
            fresh
        }
    };
    Ok((identity, storage, recovered))
}

/// The number of a follower that was not given one, above those that people give: no two nodes of one leader may have the same. It stays
/// with the data directory.
fn drawn_node_id() -> i32 {
    const FIRST: u32 = 1001;
    const COUNT: u32 = 1_000_000;
    let chance = u32::from_le_bytes(*random_id().first_chunk().expect("an id has 16 bytes"));
    (FIRST + chance % COUNT) as i32
}

/// By Kafka's names, what the node was told by our own: who asks for its configs finds it there.
fn told_at_start(config: &Config, listening: &[SocketAddr]) -> Vec<(&'static str, String)> {
    let named = config.security.listeners.iter().flat_map(|named| named.listen.iter().map(|address| format!("{}://{address}", named.name)));
    let listeners: Vec<_> = listening.iter().map(|address| format!("PLAINTEXT://{address}")).chain(named).collect();
    let mut told = vec![
        ("broker.id", config.node_id.to_string()),
        ("chronik.program", config.program.clone()),
        ("listeners", listeners.join(",")),
        ("log.dirs", config.absolute_data_dir().to_string_lossy().into_owned()),
        ("max.connections", config.connections_max.to_string()),
        ("node.id", config.node_id.to_string()),
        ("process.roles", "broker,controller".to_owned()),
    ];
    told.extend(config.security.session_max_ms.map(|ms| ("connections.max.reauth.ms", ms.to_string())));
    told.extend(config.tier.store.as_ref().map(|_| (chronik_state::tier::STORE_CONFIG, "true".to_owned())));
    if let Some(factor) = config.kafka.get("default.replication.factor") {
        told.push(("offsets.topic.replication.factor", factor.clone()));
    }
    if let Some(cluster) = &config.cluster {
        told.push(("replica.lag.time.max.ms", cluster.replica_lag_max_ms.to_string()));
        told.push(("request.timeout.ms", cluster.rpc_timeout_ms.to_string()));
        told.extend(cluster.rack.clone().map(|rack| ("broker.rack", rack)));
    }
    if let Some(one_leader) = &config.one_leader {
        told.push(("replica.lag.time.max.ms", one_leader.replica_lag_max_ms.to_string()));
    }
    let advertised = config.listeners().into_iter().filter_map(|listener| match listener.advertise {
        Advertise::Fixed { host, port } => Some(format!("{}://{host}:{port}", listener.name)),
        Advertise::FollowConnection => None,
    });
    let advertised = advertised.collect::<Vec<_>>().join(",");
    told.extend((!advertised.is_empty()).then_some(("advertised.listeners", advertised)));
    told
}

pub(crate) fn storage_options(config: &Config) -> StorageOptions {
    let defaults = StorageOptions::new(&config.data_dir);
    StorageOptions {
        // Appends must not wait for a checkpoint that is not due yet.
        wal_bytes_max: defaults.wal_bytes_max.max(config.checkpoint_distance_bytes.saturating_mul(2)),
        wal_file_bytes: config.wal_file_bytes,
        checkpoint_distance_bytes: config.checkpoint_distance_bytes,
        disk_reserve_bytes: config.disk_reserve_bytes,
        open_files_max: config.segment_descriptors_max,
        seed: u64::from_le_bytes(*random_id().first_chunk().expect("an id has 16 bytes")),
        ..defaults
    }
}

pub(crate) type Threads = Vec<JoinHandle<()>>;

/// Starts the threads that serve connections, and the ways to deal connections to them.
pub(crate) fn spawn_reactors(node: &Arc<Node>) -> io::Result<(Threads, Vec<UnboundedSender<AcceptedConnection>>)> {
    let mut threads = Vec::new();
    let mut dealt = Vec::new();
    for index in 0..node.config.reactor_count() {
        let (sender, receiver) = mpsc::unbounded_channel();
        let node = Arc::clone(node);
        let thread = std::thread::Builder::new().name(format!("reactor-{index}")).spawn(move || {
            let ended = catch_unwind(AssertUnwindSafe(|| match event_loop() {
                Ok(runtime) => runtime.block_on(crate::wiring::reactors::run(Arc::clone(&node), index, receiver)),
                Err(error) => node.shutdown.fail(&format_args!("a thread could not create its event queue: {error}")),
            }));
            if ended.is_err() {
                node.shutdown.fail(&"a thread that serves connections panicked; this is a bug, and the lines above show where");
            }
        })?;
        threads.push(thread);
        dealt.push(sender);
    }
    Ok((threads, dealt))
}

/// Starts the replication thread, whose reactor follows those that serve connections.
pub(crate) fn spawn_replication(node: &Arc<Node>) -> io::Result<Option<JoinHandle<()>>> {
    let handles = ReplicationHandles {
        config: Arc::clone(&node.config),
        settings: Arc::clone(&node.settings),
        storage: Arc::clone(&node.storage),
        commit: Arc::clone(&node.commit),
        shutdown: Arc::clone(&node.shutdown),
        transport: Arc::clone(&node.transport),
        metadata: Arc::clone(&node.metadata),
        versions: Arc::clone(&node.versions),
        partitions: Arc::clone(&node.partitions),
        replication: Arc::clone(&node.replication),
        cleaner: Arc::clone(&node.cleaner),
        cluster_id: node.cluster_id.clone(),
        directory_id: node.directory_id,
    };
    replication::spawn(handles, node.config.reactor_count(), crate::wiring::replica_requests::handler(node))
}

/// Starts the thread that repairs damaged records.
pub(crate) fn spawn_repair(node: &Node) -> io::Result<JoinHandle<()>> {
    repair::spawn(RepairHandles {
        config: Arc::clone(&node.config),
        storage: Arc::clone(&node.storage),
        shutdown: Arc::clone(&node.shutdown),
        transport: Arc::clone(&node.transport),
        metadata: Arc::clone(&node.metadata),
        cluster: node.cluster.clone(),
        cluster_client: Arc::clone(&node.cluster_client),
        partitions: Arc::clone(&node.partitions),
        replication: Arc::clone(&node.replication),
    })
}

fn hint(error: &io::Error, address: SocketAddr, listener: ListenerKind) -> String {
    let setting = setting(address, listener);
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!("Another process uses this port.\n\nFix: stop it, or choose another port: {setting}")
        }
        io::ErrorKind::PermissionDenied => {
            format!("Ports below 1024 need privileges.\n\nFix: choose a port above 1023: {setting}")
        }
        io::ErrorKind::AddrNotAvailable => {
            "No interface of this machine has this address.\n\nFix: bind to 0.0.0.0, or to an address of this machine"
                .to_owned()
        }
        _ => format!("Fix: choose another address: {setting}"),
    }
}

/// The setting that chooses another port.
fn setting(address: SocketAddr, listener: ListenerKind) -> String {
    let in_peers = |key| format!("`{key}` of this node in [[peers]], in the configuration of all nodes");
    match (listener, address.ip()) {
        (ListenerKind::Named, _) => "`address` in [[listeners]]".to_owned(),
        (ListenerKind::Kafka, IpAddr::V4(ip)) => format!("--bind {ip}:PORT"),
        // Some shells take brackets for a pattern.
        (ListenerKind::Kafka, IpAddr::V6(ip)) => format!("--bind '[{ip}]:PORT'"),
        (ListenerKind::Wal, _) => in_peers("wal"),
        (ListenerKind::Raft, _) => in_peers("raft"),
        (ListenerKind::Receiver, _) => {
            "`receiver` in [replication], and `followers` in the configuration of the leader".to_owned()
        }
    }
}

#[cfg(test)]
mod directory_tests;
