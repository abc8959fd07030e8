//! Liveness, readiness, metrics and cluster state of a node, from before its start until its end.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_kafka::audit::Audit;
use chronik_kafka::authentication::Authenticator;
use chronik_kafka::authentication::http::{HttpClient, HttpIdentity, HttpRefusal};
use chronik_kafka::authorizer::Authorizer;
use chronik_kafka::loggers::LogLevels;
use chronik_kafka::net::server::SocketServer;
use chronik_kafka::protections::ProtectionMonitor;
use chronik_kafka::quota::QuotaManager;
use chronik_replica::replication::Replication;
use chronik_runtime::config::Config;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::progress::ServingThreads;
use chronik_runtime::shutdown::Shutdown;
use chronik_schema_store::SchemaStore;
use chronik_search::Search;
use chronik_security::nodes::Transport;
use chronik_state::metadata::readiness::CatchUp;
use chronik_state::metadata::record::Room;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::metrics::{self, Exporter, Logging, ProcessUsage};
use crate::report::{self, ClusterReport, ClusterReporter};
use crate::wiring::publisher::Publisher;

/// How often it is looked whether threads have answered.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// A handle for health checks, metrics and reloads of a node. Cheap to clone.
#[derive(Clone, Default)]
pub struct Observer {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    phase: Mutex<Phase>,
    /// The node hands over its leaderships, and still serves.
    is_leaving: AtomicBool,
    /// A probe has found all replicas of this process in sync.
    was_in_sync: AtomicBool,
    node: OnceLock<Weak<Observed>>,
    config_changed: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    process_usage: OnceLock<fn() -> Option<ProcessUsage>>,
    log_levels: OnceLock<Arc<dyn LogLevels>>,
    logging: OnceLock<fn() -> Logging>,
}

/// The parts of a running node that an [`Observer`] reaches.
pub(crate) struct Observed {
    pub(crate) config: Arc<Config>,
    pub(crate) live: Arc<LiveConfig>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) protections: Arc<ProtectionMonitor>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) reporter: Arc<ClusterReporter>,
    pub(crate) exporter: Exporter,
    pub(crate) search: Arc<Search>,
    pub(crate) schemas: SchemaStore,
    pub(crate) tables: Arc<chronik_table::Tables>,
    pub(crate) cluster_id: String,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) quotas: Arc<QuotaManager>,
    pub(crate) socket_server: Arc<SocketServer>,
    pub(crate) threads: Arc<ServingThreads>,
}

/// How far a node has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    #[default]
    Beginning,
    /// It looks for the nodes with which its cluster begins, or goes on.
    Founding,
    /// It is to follow a leader that has not come yet.
    AwaitingLeader,
    /// It opens its log.
    Recovering,
    /// It wants to be registered.
    Joining,
    /// `backup.restore_if_empty` looks at the store, or restores the cluster.
    Restoring,
    Serving,
}

/// A reason why a node is not ready, or a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A stable code for programs.
    pub code: &'static str,
    /// A description for the operator.
    pub detail: String,
}

impl Observer {
    pub(crate) fn enter(&self, phase: Phase) {
        *self.shared.phase.lock() = phase;
    }

    pub(crate) fn begin_leaving(&self) {
        self.shared.is_leaving.store(true, Ordering::Relaxed);
    }

    pub(crate) fn watch(&self, node: &Arc<Observed>) {
        // One node for each observer.
        let _ = self.shared.node.set(Arc::downgrade(node));
        if let Some(state) = self.shared.logging.get() {
            let _ = node.exporter.logging.set(*state);
        }
    }

    fn node(&self) -> Option<Arc<Observed>> {
        self.shared.node.get()?.upgrade()
    }

    /// Returns the node while it serves clients and its ACLs are not out of date.
    pub(crate) fn serving_node(&self) -> Option<Arc<Observed>> {
        let node =
            self.node().filter(|node| *self.shared.phase.lock() == Phase::Serving && !node.shutdown.is_stopping())?;
        // A follower that restarts without its leader serves its readers, unless it has rights to check.
        let has_no_rights = || !node.authorizer.is_enforced() && node.metadata.image().cluster_id().is_some();
        (node.metadata.is_current() || has_no_rights()).then_some(node)
    }

    /// Checks that the sender of an HTTP request may read the state of the cluster. `session` stands in for a missing login.
    ///
    /// # Errors
    /// [`HttpRefusal`].
    pub async fn admit(&self, client: &HttpClient, session: Option<HttpIdentity>) -> Result<(), HttpRefusal> {
        let node = self.node().ok_or(HttpRefusal::Starting)?;
        node.authenticator.admit_http(&node.authorizer, client, session).await
    }

    /// Returns the reasons why the node is not ready for clients; empty if it is ready.
    pub fn unready(&self) -> Vec<Reason> {
        let phase = *self.shared.phase.lock();
        match (self.node(), phase) {
            (Some(node), Phase::Joining | Phase::Serving) => unready(&node, phase, &self.shared),
            (None, Phase::Serving) => vec![reason("STOPPED", "the node has stopped")],
            (_, phase) => vec![phase.reason()],
        }
    }

    /// Returns whether this node is a read-only follower.
    pub fn is_read_only(&self) -> bool {
        self.node().is_some_and(|node| node.config.follows())
    }

    /// Returns problems that leave the node ready, because clients still need it.
    pub fn warnings(&self) -> Vec<Reason> {
        let Some(node) = self.node() else { return Vec::new() };
        let silence = node.config.follows().then(|| node.replication.leader_silence()).flatten();
        let behind = node.config.cluster.as_ref().and_then(|_| node.metadata.image().catch_up(node.config.node_id));
        let stores = &node.reporter.stores;
        let lacks_disk = stores.iter().any(|store| store.is_offline()) || !stores.directories.unavailable().is_empty();
        let offline =
            lacks_disk.then(|| reason("DISK_OFFLINE", "a directory of data_dirs is offline: the others work"));
        let hanging = stores.online().find(|store| store.hangs());
        let hanging =
            hanging.map(|_| reason("DISK_HANGS", "a directory of data_dirs does not answer: the others work"));
        let shortage = stores.online().find(|store| store.storage.is_full());
        let full = shortage.map(|_| reason("DISK_FULL", "the disk is too full for records: reads and deletions work"));
        let warning = |silence: Duration| Reason {
            code: "LEADER_UNREACHABLE",
            detail: format!(
                "no contact with the leader for {} s: reads work, writes and consumer groups fail",
                silence.as_secs()
            ),
        };
        let logging = node.exporter.logging();
        let blocked = (logging.is_stderr_blocked || logging.is_audit_file_blocked)
            .then(|| reason("LOG_BLOCKED", "standard error or the audit file takes no lines: they may be dropped"));
        silence
            .map(warning)
            .into_iter()
            .chain(behind.map(catching_up))
            .chain(full)
            .chain(offline)
            .chain(hanging)
            .chain(blocked)
            .collect()
    }

    /// Probes every serving thread, and returns the names of those that do not answer within `patience`. Empty if no
    /// thread runs yet.
    pub async fn silent_threads(&self, patience: Duration) -> Vec<String> {
        let phase = *self.shared.phase.lock();
        let Some(node) = self.node().filter(|node| phase >= Phase::Joining && !node.shutdown.is_stopping()) else {
            return Vec::new();
        };
        let deadline = Instant::now() + patience;
        let mut open = Vec::from_iter(node.threads.signals().map(|(name, signal)| (name, signal, signal.send_probe())));
        loop {
            open.retain(|(_, signal, probe)| !signal.has_answered_probe(*probe));
            if open.is_empty() || Instant::now() >= deadline {
                break;
            }
            sleep(LOOK_EVERY).await;
        }
        // The threads that write the logs answer no probes.
        let mut silent = node.reporter.disk.hanging_threads();
        silent.retain(|name| node.threads.signals().all(|(probed, _)| probed != name));
        silent.extend(open.iter().map(|(name, ..)| (*name).to_owned()));
        silent
    }

    /// Returns whether a service manager should leave the process running: its threads answer within `patience`, or
    /// wait for a disk, which no restart would mend. False once the node stops, so that a stop that hangs is ended, unless it
    /// saves files.
    pub async fn is_alive(&self, patience: Duration) -> bool {
        let answers = self.silent_threads(patience).await.is_empty();
        match self.node() {
            Some(node) if node.shutdown.is_stopping() => node.reporter.stores.is_saving_files(),
            Some(node) => answers || node.reporter.disk.waits_for_disk(),
            None => *self.shared.phase.lock() != Phase::Serving,
        }
    }

    /// Stops the node because of a fault that it cannot see itself. Returns false if no node runs.
    pub fn fail(&self, why: &str) -> bool {
        self.node().inspect(|node| node.shutdown.fail(&why)).is_some()
    }

    /// Returns this node's view of its cluster, if it has one yet.
    pub fn cluster(&self) -> Option<ClusterReport> {
        self.node().map(|node| report::report(&node.reporter))
    }

    /// Returns the handle for searches; none before the node has its parts.
    pub fn search(&self) -> Option<Arc<Search>> {
        self.node().map(|node| Arc::clone(&node.search))
    }

    /// Returns all metrics in the Prometheus text format; none before the node has any.
    pub async fn metrics(&self) -> Option<String> {
        let restart_required = self.shared.config_changed.get().is_some_and(|changed| changed());
        let usage = self.shared.process_usage.get().and_then(|usage| usage());
        let node = self.node()?;
        Some(metrics::scrape(&node.exporter, restart_required, usage.as_ref()).await)
    }

    /// Records a TLS handshake that has failed on an HTTP port, for example because of the client's certificate.
    pub fn audit_failed_handshake(&self, peer: std::net::SocketAddr, why: &dyn std::fmt::Display) {
        if let Some(node) = self.node() {
            node.audit.failed_login(
                &chronik_kafka::audit::Login { peer, listener: "HTTP", mechanism: None },
                None,
                why,
            );
        }
    }

    /// Sets the function that each scrape calls for the resource usage of the process. Call it once.
    pub fn watch_process(&self, usage: fn() -> Option<ProcessUsage>) {
        let _ = self.shared.process_usage.set(usage);
    }

    /// Sets the function that tells the state of the outputs for log lines. Call it once, before the node starts.
    pub fn watch_logging(&self, state: fn() -> Logging) {
        let _ = self.shared.logging.set(state);
    }

    /// Sets the log filter that clients change through broker-logger configs. Call it once, before the node starts.
    pub fn share_log_levels(&self, levels: Arc<dyn LogLevels>) {
        let _ = self.shared.log_levels.set(levels);
    }

    pub(crate) fn log_levels(&self) -> Option<Arc<dyn LogLevels>> {
        self.shared.log_levels.get().cloned()
    }

    /// Applies the reloadable settings of `config`: `metrics`, `connections_max`, and the Kafka settings for which
    /// [`is_reloadable`] is true. Returns false if no node runs yet.
    ///
    /// [`is_reloadable`]: crate::is_reloadable
    pub async fn reconfigure(&self, config: &Config) -> bool {
        let Some(node) = self.node() else { return false };
        node.authenticator.reconfigure(config);
        node.publisher.reconfigure(config).await;
        node.reporter.journal.iter().for_each(|journal| journal.note_reload());
        // Before that, the node may not have its ACLs, and its start is about to review the protections.
        if *self.shared.phase.lock() == Phase::Serving {
            node.protections.review();
        }
        true
    }

    /// Sets the function that each scrape calls to learn whether the configuration has changed. Call it once.
    pub fn watch_config(&self, changed: impl Fn() -> bool + Send + Sync + 'static) {
        let _ = self.shared.config_changed.set(Box::new(changed));
    }
}

fn unready(node: &Observed, phase: Phase, shared: &Shared) -> Vec<Reason> {
    let mut reasons = Vec::new();
    if node.shutdown.is_stopping() || shared.is_leaving.load(Ordering::Relaxed) {
        reasons.push(reason("STOPPING", "the node is stopping"));
    }
    if phase == Phase::Joining {
        let known = report::metadata_leader(&node.reporter);
        reasons.push(match known {
            None => reason("NO_METADATA_LEADER", "waiting for a majority of the voters to elect a metadata leader"),
            Some(_) => reason("NOT_REGISTERED", "waiting for the metadata leader to register this node"),
        });
    } else if node.config.follows() {
        // It may be read also while its leader is away.
        let has_copied = !node.metadata.image().succession().is_empty();
        reasons.extend((!has_copied).then(|| reason("WAITING_FOR_LEADER", AWAITS_LEADER)));
    } else if node.metadata.image().broker(node.config.node_id).is_none_or(|broker| broker.fenced) {
        reasons.push(reason(
            "FENCED",
            "the node is fenced: the metadata leader has not unfenced it yet, or did not receive its heartbeats",
        ));
    } else if let Some(cluster) = node.reporter.cluster.as_ref().filter(|_| reasons.is_empty()) {
        if cluster.is_isolated.load(Ordering::Relaxed) {
            let detail = "no metadata leader answers this node: it cannot tell whether it is fenced or in sync";
            reasons.push(reason("NO_METADATA_LEADER", detail));
        }
        match node.metadata.image().catch_up(node.config.node_id) {
            None => shared.was_in_sync.store(true, Ordering::Relaxed),
            Some(behind) if behind.prevents_readiness(shared.was_in_sync.load(Ordering::Relaxed)) => {
                reasons.push(catching_up(behind));
            }
            Some(_) => {}
        }
    }
    if node.reporter.disk.waits_for_disk() {
        reasons.push(reason("DISK_HANGS", "a disk of the node does not answer"));
    }
    let threads = node.reporter.disk.hanging_threads();
    if !threads.is_empty() {
        reasons.push(reason("THREAD_HANGS", &format!("threads that make no progress: {}", threads.join(", "))));
    }
    if node.reporter.stores.room() == Room::NoDisk {
        reasons.push(reason("NO_DISK", "all directories of data_dirs are offline: the node can store no record"));
    }
    reasons
}

/// Names no topic: the probes need no login.
fn catching_up(behind: CatchUp) -> Reason {
    let detail = format!("replicas of this node that are not in sync: {}. Stop no other node now", behind.replicas);
    Reason { code: "CATCHING_UP", detail }
}

const AWAITS_LEADER: &str = "waiting for a leader that lists this node among its followers";

fn reason(code: &'static str, detail: &str) -> Reason {
    Reason { code, detail: detail.to_owned() }
}

impl Phase {
    fn reason(self) -> Reason {
        match self {
            Phase::Beginning => reason("BEGINNING", "the node is starting"),
            Phase::Founding => reason("WAITING_FOR_NODES", "waiting for the other nodes of the cluster"),
            Phase::AwaitingLeader => reason("WAITING_FOR_LEADER", AWAITS_LEADER),
            Phase::Recovering => reason("RECOVERING", "replaying the write-ahead log of the last run"),
            Phase::Joining => reason("NOT_REGISTERED", "waiting for the metadata leader to register this node"),
            Phase::Restoring => {
                reason("RESTORING", "restoring the empty cluster from its backup, or waiting for the object store")
            }
            Phase::Serving => reason("STOPPED", "the node has stopped"),
        }
    }
}
