//! Records on their way between nodes: leaders push, followers confirm ([`docs/replication.md`]).
//!
//! One thread owns all connections of a node, in both directions; a node on its own has none. Other threads tell it two things:
//! that a partition has something to say or to send ([`Shared::note_ready`]), and where the other nodes are.
//!
//! ```text
//!   partition ── ready ──▶ thread ──▶ channel to each of its peers ──▶ socket
//!       ▲                                                                │
//!       └────────────── answers, frames, confirmations ◀─────────────────┘
//! ```
//! Nothing waits in a queue but the names of partitions: what is sent is asked for when the socket takes it.
//!
//! [`docs/replication.md`]: ../../../../docs/replication.md

mod channel;
mod connect;
mod delay;
mod echo;
mod followers;
mod frame;
mod guide;
mod observations;
mod receiver;
pub(crate) mod requests;
#[cfg(test)]
mod tests;
mod thread;
mod throttle;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_runtime::config::{Config, HostPort, OneLeader, Part};
use chronik_runtime::ids::random_id;
use chronik_runtime::metrics::Histogram;
use chronik_security::nodes::{Incoming, Transport};
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::record::BrokerRecord;
use chronik_state::partition::leader::{Outcome, Proposal, Standing};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;
use tokio::sync::Notify;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use crate::controller::endpoints::wal_address;
use crate::node::Node;
use crate::replica::partition::{LAG_MAX_MS, Partition};
use crate::start::{ListenerKind, StartError};
use thread::Times;

/// Proposals that are decided upon together.
const PROPOSALS_TOGETHER: usize = 1000;
/// A follower that has heard nothing for so long has lost its configured leader, which sends something every second.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(5);
const CATCH_UP_RATE: &str = "leader.replication.throttled.rate";

/// The node's part in replication.
pub(crate) struct Replication {
    pub(crate) shared: Arc<Shared>,
    /// Those with several replicas.
    partitions: RwLock<FxHashMap<LogId, Arc<Partition>>>,
    times: Option<Times>,
    /// Whether leaders send consumers to followers. A follower answers those who come in any case: its leader may think otherwise.
    pub(crate) followers_are_read: bool,
    proposals: Mutex<Option<UnboundedReceiver<(LogId, Proposal)>>>,
    listener: Mutex<Option<TcpListener>>,
    listening: Option<SocketAddr>,
    /// Of this process, as a follower says it to a leader of everything.
    incarnation_id: [u8; 16],
}

/// What other threads may touch.
pub(crate) struct Shared {
    /// `replica_lag_max_ms`
    pub(crate) lag_max_ms: i64,
    /// Bytes a second for followers that are not in sync, of the partitions that are to be throttled (KIP-73).
    catch_up_rate: AtomicU64,
    /// How long it takes until a leader feeds those who follow it.
    pub(crate) discovery: Histogram,
    pub(crate) observations: observations::Observations,
    ready: Mutex<Vec<Arc<Partition>>>,
    peers: Mutex<Peers>,
    /// Something above has changed.
    wake: Notify,
    proposals: UnboundedSender<(LogId, Proposal)>,
    /// Whose metadata this node copies, and from where that one came last.
    guided_by: Mutex<Option<(BrokerId, IpAddr)>>,
    /// The open connections on which configured leaders serve requests, the newest last.
    leader_links: Mutex<Vec<Arc<requests::LeaderLink>>>,
    /// From whom this node gets records, or would.
    hearing: Mutex<Hearing>,
    /// When the configured leader that this node follows last sent something.
    leader_heard_at: Mutex<Instant>,
}

/// The cluster as the metadata has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Peers {
    cluster_id: String,
    /// This node's incarnation; none before it is registered.
    own_epoch: Option<i64>,
    /// All other brokers, with their incarnations.
    others: BTreeMap<BrokerId, Peer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Peer {
    broker_epoch: i64,
    address: Option<HostPort>,
    /// A node that leads everything brings records only to followers that have let it in since its start: one may hold records of other epochs.
    is_let_in: bool,
}

impl Replication {
    /// Takes the port, if the node has one for this; everything else waits for [`spawn`].
    pub(crate) fn new(config: &Config) -> Result<Self, StartError> {
        let (proposals, receiver) = mpsc::unbounded_channel();
        let (times, address) = match (&config.cluster, &config.one_leader) {
            (Some(cluster), _) => (Some(Times::of(cluster)), Some((cluster.wal_listen, ListenerKind::Wal))),
            (None, Some(OneLeader { part: Part::Follows { listen }, replica_lag_max_ms })) => {
                (Some(Times::by_lag(*replica_lag_max_ms)), Some((*listen, ListenerKind::Receiver)))
            }
            (None, Some(OneLeader { replica_lag_max_ms, .. })) => (Some(Times::by_lag(*replica_lag_max_ms)), None),
            (None, None) => (None, None),
        };
        let bind = |(address, listener)| {
            chronik_runtime::socket::bind(address).map_err(|source| StartError::Listen { address, listener, source })
        };
        let listener = address.map(bind).transpose()?;
        let lag_max_ms = config.cluster.as_ref().map(|cluster| cluster.replica_lag_max_ms);
        let lag_max_ms = lag_max_ms.or(config.one_leader.as_ref().map(|one| one.replica_lag_max_ms)).map_or(LAG_MAX_MS, |ms| ms as i64);
        Ok(Replication {
            shared: Arc::new(Shared {
                lag_max_ms,
                catch_up_rate: AtomicU64::new(u64::MAX),
                discovery: Histogram::default(),
                observations: Default::default(),
                ready: Mutex::default(),
                peers: Mutex::default(),
                wake: Notify::new(),
                proposals,
                guided_by: Mutex::default(),
                leader_links: Mutex::default(),
                hearing: Mutex::default(),
                leader_heard_at: Mutex::new(Instant::now()),
            }),
            partitions: RwLock::default(),
            times,
            followers_are_read: config.cluster.as_ref().is_none_or(|cluster| cluster.fetch_from_followers),
            proposals: Mutex::new(Some(receiver)),
            listening: listener.as_ref().and_then(|listener| listener.local_addr().ok()),
            listener: Mutex::new(listener),
            incarnation_id: random_id(),
        })
    }

    /// Whether the node has a thread for this.
    pub(crate) fn has_thread(&self) -> bool {
        self.times.is_some()
    }

    /// Waits for the first word of a leader, on a node that has none yet: the cluster that it is of.
    pub(crate) async fn first_leader(&self, transport: &Arc<Transport>) -> io::Result<String> {
        let listener = self.listener.lock().as_ref().map(TcpListener::try_clone).transpose()?;
        receiver::first_leader(Incoming::new(transport, listener.ok_or(io::ErrorKind::NotConnected)?)?).await
    }

    /// Where the node listens for leaders.
    pub(crate) fn listening(&self) -> Option<SocketAddr> {
        self.listening
    }

    /// What leaders on this node ask of the controller. Once: there is one who sends them.
    fn proposals(&self) -> Option<UnboundedReceiver<(LogId, Proposal)>> {
        self.proposals.lock().take()
    }

    /// A partition with several replicas has got one here.
    pub(crate) fn add(&self, partition: &Arc<Partition>) {
        self.partitions.write().insert(partition.id, Arc::clone(partition));
    }

    /// It is gone.
    pub(crate) fn remove(&self, id: LogId) {
        self.partitions.write().remove(&id);
    }

    /// The leader throttles followers at the rate in this broker's config, else at the cluster default. While members change, it
    /// uses the move throttle if that is lower.
    pub(crate) fn on_configs(&self, config: &Config, image: &Image) {
        let layers = [image.broker_configs(&config.node_id.to_string()), image.broker_configs("")];
        let rate = layers.into_iter().find_map(|configs| configs.get(CATCH_UP_RATE)?.trim().parse().ok());
        let cluster = config.cluster.as_ref().filter(|_| image.has_member_changes());
        let of_moves = cluster.map(|cluster| image.rebalance().throttle_bytes_per_second.unwrap_or(cluster.move_bytes_per_second));
        self.shared.catch_up_rate.store(rate.into_iter().chain(of_moves).min().unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Brokers came, went, moved, or were fenced.
    pub(crate) fn on_brokers(&self, own_id: BrokerId, image: &Image) {
        let peers = Peers::of(own_id, image);
        {
            let mut known = self.shared.peers.lock();
            if *known != peers {
                *known = peers;
                self.shared.wake.notify_one();
            }
        }
        for partition in self.all() {
            partition.on_brokers(|id| Some(Standing::of(id, image)));
        }
    }

    fn all(&self) -> Vec<Arc<Partition>> {
        self.partitions.read().values().map(Arc::clone).collect()
    }
}

impl Shared {
    /// The partition has something to send.
    pub(crate) fn note_ready(&self, partition: Arc<Partition>) {
        self.ready.lock().push(partition);
        self.wake.notify_one();
    }

    /// From whom this node hears something on the connections for records.
    pub(crate) fn hearing(&self) -> Hearing {
        self.hearing.lock().clone()
    }

    /// Whose metadata this node copies, and from where that one came last; none before it has come.
    pub(crate) fn guided_by(&self) -> Option<(BrokerId, IpAddr)> {
        *self.guided_by.lock()
    }

    /// The configured leader has sent something.
    fn hear_leader(&self) {
        *self.leader_heard_at.lock() = Instant::now();
    }

    /// Returns for how long this node has heard nothing from its configured leader, if that is too long for a leader that runs.
    pub(crate) fn leader_silence(&self) -> Option<Duration> {
        Some(self.leader_heard_at.lock().elapsed()).filter(|silence| *silence >= LEADER_SILENCE_MAX)
    }

    /// Bytes a second for throttled followers that are not in sync.
    fn catch_up_rate(&self) -> u64 {
        self.catch_up_rate.load(Ordering::Relaxed)
    }

    /// A leader's proposal leaves for the controller.
    pub(crate) fn propose(&self, id: LogId, proposal: Proposal) {
        // Nobody listens any more: the node stops.
        let _ = self.proposals.send((id, proposal));
    }
}

/// Takes what this node's partitions want their in-sync sets to be to whoever decides, and the outcomes back to them, in the same order; a
/// partition for which there is none asks again.
pub(crate) async fn settle_proposals(node: &Node, decide: impl AsyncFn(&[(LogId, Proposal)]) -> Vec<Option<Outcome>>) {
    let Some(mut proposals) = node.replication.proposals() else { return };
    let mut together = Vec::new();
    while proposals.recv_many(&mut together, PROPOSALS_TOGETHER).await > 0 {
        let mut outcomes = decide(&together).await.into_iter();
        for (id, proposal) in together.drain(..) {
            let outcome = outcomes.next().flatten();
            if let Some(partition) = node.partitions.partition(id) {
                partition.on_outcome(proposal.partition_epoch, outcome);
            }
        }
    }
}

impl Peers {
    fn of(own_id: BrokerId, image: &Image) -> Self {
        let others = image.brokers().filter(|broker| broker.id != own_id);
        let peer = |broker: &BrokerRecord| Peer {
            broker_epoch: broker.epoch,
            address: wal_address(broker),
            is_let_in: image.succession().is_empty() || !broker.fenced,
        };
        let others = others.map(|broker| (broker.id, peer(broker)));
        Peers {
            cluster_id: image.cluster_id().unwrap_or_default().to_owned(),
            own_epoch: image.broker(own_id).map(|broker| broker.epoch),
            others: others.collect(),
        }
    }
}

/// Starts the thread that replicates, if the node does. It ends when the node stops.
pub(crate) fn spawn(node: &Arc<Node>) -> io::Result<Option<JoinHandle<()>>> {
    let listener = node.replication.listener.lock().take();
    let Some(times) = node.replication.times else { return Ok(None) };
    if let Some(address) = node.replication.listening() {
        tracing::info!(%address, "listening for records from other nodes");
    }
    let node = Arc::clone(node);
    let thread = std::thread::Builder::new().name("replication".to_owned()).spawn(move || {
        let ended = catch_unwind(AssertUnwindSafe(|| match chronik_runtime::thread::event_loop() {
            Ok(runtime) => runtime.block_on(thread::run(Arc::clone(&node), listener, times)),
            Err(error) => node.shutdown.fail(&format_args!("the replication thread could not create its event queue: {error}")),
        }));
        if ended.is_err() {
            node.shutdown.fail(&"the replication thread panicked; this is a bug, and the lines above show where");
        }
    });
    thread.map(Some)
}
