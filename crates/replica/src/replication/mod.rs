//! Replicates records between nodes: leaders push, followers confirm ([`docs/replication.md`]).
//!
//! Each replication thread owns at most one lane to and from each other node; a single node has none. The first thread also
//! accepts all connections, and serves those that carry no records. Other threads list the partitions that have a message
//! ([`ReplicationQueue`]), and publish the addresses of the other nodes.
//!
//! ```text
//!   leader     partition ─▶ dispatch ─▶ feeds ─▶ output ─▶ connection ──────────────────┐ bundles
//!                  ▲                                                                    ▼
//!                  └─ leader_end ◀─ connection ◀──────── acks ──── follower_end ◀─▶ partition     follower
//! ```
//!
//! [`docs/replication.md`]: ../../../../docs/replication.md

mod backlog;
mod connect;
mod connection;
mod delay;
mod dispatch;
mod echo;
mod feeds;
mod follower_end;
mod followers;
mod frame;
mod guide;
mod hand_off;
mod held;
mod lanes;
mod leader_end;
mod observations;
mod output;
mod peers;
mod read_ahead;
mod receiver;
mod reports;
pub mod requests;
mod retries;
mod round_trip;
mod stripes;
#[cfg(test)]
mod tests;
mod thread;
mod throttle;
mod times;
mod window;

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_runtime::config::{Config, OneLeader, Part};
use chronik_runtime::ids::random_id;
use chronik_runtime::metrics::Histogram;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::thread::spawn_event_loop;
use chronik_security::nodes::{Incoming, Transport};
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::partition::lanes::{Lane, thread_count};
use chronik_state::partition::leader::{Outcome, Proposal, Standing};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;
use thiserror::Error;
use tokio::sync::mpsc;

use crate::cleaner::LogCleaner;
use crate::partition::queue::{Proposals, ReplicationQueue};
use crate::partition::registry::PartitionRegistry;
use crate::partition::{LAG_MAX_MS, Partition};
use backlog::BacklogMemory;
pub(crate) use observations::Observations;
use peers::Peers;
use requests::CreateRequestHandler;
use thread::Start;
use throttle::Throttle;
use times::Times;

/// Proposals that are decided upon together.
const PROPOSALS_TOGETHER: usize = 1000;
/// A follower that has heard nothing for so long has lost its configured leader, which sends something every second.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(5);
const CATCH_UP_RATE: &str = "leader.replication.throttled.rate";

/// The state of replication that other threads read and change. [`spawn`] starts the threads that move the records.
pub struct Replication {
    queue: Arc<ReplicationQueue>,
    threads: Box<[ThreadState]>,
    times: Option<Times>,
    followers_are_read: bool,
    proposals: Mutex<Option<Proposals>>,
    listener: Mutex<Option<TcpListener>>,
    listening: Option<SocketAddr>,
    /// The id of this process, which a follower sends to its configured leader.
    incarnation_id: [u8; 16],
    /// Bytes a second for followers that are not in sync, of the partitions that are to be throttled (KIP-73).
    catch_up_rate: AtomicU64,
    throttle: Mutex<Throttle>,
    observations: Observations,
    /// Counts the replicas that were closed or replaced. A connection looks its partitions up again when this changes.
    closed_count: AtomicU64,
    peers: Mutex<Peers>,
    /// Counts the changes of `peers`.
    peers_version: AtomicU64,
    /// The brokers as the leaders were last given them.
    standings: Mutex<Vec<(BrokerId, Standing)>>,
    /// The configured leader whose metadata this node copies, and its latest address.
    guided_by: Mutex<Option<(BrokerId, IpAddr)>>,
    /// The open connections on which configured leaders serve requests, the newest last.
    leader_links: Mutex<Vec<Arc<requests::LeaderLink>>>,
    /// When the configured leader that this node follows last sent something.
    leader_heard_at: Mutex<Instant>,
}

/// The shared state of one replication thread, in cache lines of its own.
#[derive(Default)]
#[repr(align(128))]
struct ThreadState {
    /// The partitions with several replicas that it carries to nodes with as many threads.
    partitions: RwLock<FxHashMap<LogId, Arc<Partition>>>,
    /// The nodes that have a lane to it, and whether they are heard there.
    heard: Mutex<Vec<(BrokerId, bool)>>,
    /// The records that it has sent and received, as a [`Load`](chronik_state::partition::lanes::Load).
    bytes: AtomicU64,
    entries: AtomicU64,
}

/// The parts that the replication threads use.
#[derive(Clone)]
pub struct ReplicationHandles {
    pub config: Arc<Config>,
    pub settings: Arc<Settings>,
    pub stores: Arc<Stores>,
    pub shutdown: Arc<Shutdown>,
    pub transport: Arc<Transport>,
    pub metadata: Arc<Metadata>,
    pub versions: Arc<Versions>,
    pub partitions: Arc<PartitionRegistry>,
    pub replication: Arc<Replication>,
    pub cleaner: Arc<LogCleaner>,
    pub cluster_id: String,
    /// The id of the data directory (KIP-858).
    pub directory_id: [u8; 16],
}

/// The port on which this node receives records from leaders cannot be bound.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {source}")]
pub struct ListenError {
    pub address: SocketAddr,
    pub source: io::Error,
}

impl Replication {
    /// Binds the port for records, if the node has one. Everything else waits for [`spawn`].
    pub fn new(config: &Config) -> Result<Self, ListenError> {
        let (times, address) = match (&config.cluster, &config.one_leader) {
            (Some(cluster), _) => (Some(Times::of(cluster)), Some(cluster.wal_listen)),
            (None, Some(OneLeader { part: Part::Follows { listen }, replica_lag_max_ms })) => {
                (Some(Times::by_lag(*replica_lag_max_ms)), Some(*listen))
            }
            (None, Some(OneLeader { replica_lag_max_ms, .. })) => (Some(Times::by_lag(*replica_lag_max_ms)), None),
            (None, None) => (None, None),
        };
        let bind = |address| chronik_runtime::socket::bind(address).map_err(|source| ListenError { address, source });
        let listener = address.map(bind).transpose()?;
        let lag_max_ms = config.cluster.as_ref().map(|cluster| cluster.replica_lag_max_ms);
        let lag_max_ms = lag_max_ms
            .or(config.one_leader.as_ref().map(|one| one.replica_lag_max_ms))
            .map_or(LAG_MAX_MS, |ms| ms as i64);
        let lag_max_records = config.cluster.as_ref().and_then(|cluster| cluster.replica_lag_max_entries);
        let threads = thread_count(config.reactor_count());
        let (queue, receiver) =
            ReplicationQueue::new(lag_max_ms, lag_max_records, threads, config.one_leader.is_some());
        Ok(Replication {
            queue,
            catch_up_rate: AtomicU64::new(u64::MAX),
            observations: Observations::default(),
            closed_count: AtomicU64::new(0),
            peers: Mutex::default(),
            guided_by: Mutex::default(),
            leader_links: Mutex::default(),
            peers_version: AtomicU64::new(0),
            standings: Mutex::default(),
            throttle: Mutex::new(Throttle::new(tokio::time::Instant::now())),
            leader_heard_at: Mutex::new(Instant::now()),
            threads: (0..threads).map(|_| ThreadState::default()).collect(),
            times,
            followers_are_read: config.cluster.as_ref().is_none_or(|cluster| cluster.fetch_from_followers),
            proposals: Mutex::new(Some(receiver)),
            listening: listener.as_ref().and_then(|listener| listener.local_addr().ok()),
            listener: Mutex::new(listener),
            incarnation_id: random_id(),
        })
    }

    /// Returns the number of threads that [`spawn`] starts.
    pub fn thread_count(&self) -> u8 {
        self.times.map_or(0, |_| self.threads.len() as u8)
    }

    /// Waits until a configured leader connects to this new follower, and returns the id of its cluster.
    pub async fn first_leader(&self, transport: &Arc<Transport>) -> io::Result<String> {
        let listener = self.listener.lock().as_ref().map(TcpListener::try_clone).transpose()?;
        receiver::first_leader(Incoming::new(transport, listener.ok_or(io::ErrorKind::NotConnected)?)?).await
    }

    /// Returns the address on which this node receives records from leaders.
    pub fn listening(&self) -> Option<SocketAddr> {
        self.listening
    }

    /// Returns the receiver of the proposals for in-sync sets, at the first call.
    pub fn take_proposals(&self) -> Option<Proposals> {
        self.proposals.lock().take()
    }

    /// Registers a replica of a partition that has several.
    pub fn add(&self, partition: &Arc<Partition>) {
        let earlier = self.shard(partition.id).write().insert(partition.id, Arc::clone(partition));
        if earlier.is_some_and(|earlier| !Arc::ptr_eq(&earlier, partition)) {
            self.closed_count.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Ends the sessions of a replica that this node has closed.
    pub fn remove(&self, id: LogId) {
        if self.shard(id).write().remove(&id).is_some() {
            self.closed_count.fetch_add(1, Ordering::SeqCst);
            self.queue.note_closed(id);
        }
    }

    /// The leader throttles followers at the rate in this broker's config, else at the cluster default. While members change, it
    /// uses the move throttle if that is lower.
    pub(crate) fn on_configs(&self, config: &Config, image: &Image) {
        let layers = [image.broker_configs(&config.node_id.to_string()), image.broker_configs("")];
        let rate = layers.into_iter().find_map(|configs| configs.get(CATCH_UP_RATE)?.trim().parse().ok());
        let cluster = config.cluster.as_ref().filter(|_| image.has_member_changes());
        // The `--throttle` of the cluster's own moves comes first, because an earlier move may have left its rate behind.
        let given = cluster.and_then(|_| image.rebalance().throttle_bytes_per_second);
        let configured = rate.into_iter().chain(cluster.map(|cluster| cluster.move_bytes_per_second)).min();
        self.catch_up_rate.store(given.or(configured).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Takes over the brokers of `image`: their addresses, epochs and fencing.
    pub fn on_brokers(&self, own_id: BrokerId, image: &Image) {
        self.update_peers(own_id, image);
        *self.standings.lock() = standings(image);
        for partition in self.carried_by(Lane::ONLY) {
            partition.on_brokers(|id| Some(Standing::of(id, image)));
        }
    }

    /// As [`Replication::on_brokers`], for the periodic check. It visits the replicas only if a change was missed.
    pub fn check_brokers(&self, own_id: BrokerId, image: &Image) {
        let is_known = *self.standings.lock() == standings(image);
        if is_known { self.update_peers(own_id, image) } else { self.on_brokers(own_id, image) }
    }

    fn carried_by(&self, lane: Lane) -> Vec<Arc<Partition>> {
        let mut carried = Vec::new();
        for thread in &self.threads {
            carried.extend(
                thread
                    .partitions
                    .read()
                    .iter()
                    .filter(|(id, _)| lane.carries(**id))
                    .map(|(_, partition)| Arc::clone(partition)),
            );
        }
        carried
    }

    fn shard(&self, id: LogId) -> &RwLock<FxHashMap<LogId, Arc<Partition>>> {
        &self.threads[usize::from(Lane::of(id, self.threads.len() as u8).index)].partitions
    }

    /// Returns the queue that a partition gets with its role.
    pub fn queue(&self) -> &Arc<ReplicationQueue> {
        &self.queue
    }

    /// Returns whether leaders send consumers to followers (KIP-392). A follower serves the consumers that come in any case: its
    /// leader may be configured otherwise.
    pub fn allows_fetch_from_followers(&self) -> bool {
        self.followers_are_read
    }

    /// Returns the state of the connections to other nodes, for the status of the cluster.
    pub fn observations(&self) -> &Observations {
        &self.observations
    }

    /// Returns the times from an election until an in-sync follower replicates from the new leader.
    pub fn leader_discovery_times(&self) -> &Histogram {
        &self.queue.discovery
    }

    /// Returns which nodes are silent on the connections for records.
    pub fn hearing(&self) -> Hearing {
        Hearing::of_lanes(self.threads.iter().flat_map(|thread| thread.heard.lock().clone()))
    }

    /// Returns the id and the address of the configured leader that this node follows; `None` before it has connected.
    pub fn configured_leader(&self) -> Option<(BrokerId, IpAddr)> {
        *self.guided_by.lock()
    }

    /// Returns the id of the configured leader that this node follows, whether it is reachable or not.
    pub fn configured_leader_id(&self, image: &Image) -> Option<BrokerId> {
        let last = image.succession().last().copied();
        let copied =
            last.and_then(|last| image.brokers().find(|broker| broker.directory_id == last).map(|broker| broker.id));
        // Before its metadata has been copied, the leader is known by its connection.
        copied.or_else(|| self.configured_leader().map(|(id, _)| id))
    }

    /// The configured leader has sent something.
    fn hear_leader(&self) {
        *self.leader_heard_at.lock() = Instant::now();
    }

    /// Returns for how long this node has heard nothing from its configured leader, if that is too long for a leader that runs.
    pub fn leader_silence(&self) -> Option<Duration> {
        Some(self.leader_heard_at.lock().elapsed()).filter(|silence| *silence >= LEADER_SILENCE_MAX)
    }

    /// Bytes a second for throttled followers that are not in sync.
    fn catch_up_rate(&self) -> u64 {
        self.catch_up_rate.load(Ordering::Relaxed)
    }

    /// Passes the proposals of this node's leaders for their in-sync sets to `decide`, and its outcomes, in the same order, back to
    /// the partitions. A partition without an outcome proposes again. Returns at once if another task does this already.
    pub async fn settle_proposals(
        &self,
        partitions: &PartitionRegistry,
        decide: impl AsyncFn(&[(LogId, Proposal)]) -> Vec<Option<Outcome>>,
    ) {
        let Some(mut proposals) = self.take_proposals() else { return };
        let mut together = Vec::new();
        while proposals.recv_many(&mut together, PROPOSALS_TOGETHER).await > 0 {
            let mut outcomes = decide(&together).await.into_iter();
            for (id, proposal) in together.drain(..) {
                let outcome = outcomes.next().flatten();
                if let Some(partition) = partitions.partition(id) {
                    partition.on_outcome(proposal.partition_epoch, outcome);
                }
            }
        }
    }
}

fn standings(image: &Image) -> Vec<(BrokerId, Standing)> {
    image.brokers().map(|broker| (broker.id, Standing::of(broker.id, image))).collect()
}

/// Returns the name of one of `count` replication threads.
pub fn thread_name(index: usize, count: usize) -> String {
    if count == 1 { "replication".to_owned() } else { format!("replication-{index}") }
}

/// Starts the replication threads, unless the node is alone. They end when the node stops.
///
/// Their reactors have the indexes from `first_reactor` on. `requests` runs on the first thread, and creates the handler of the
/// Kafka requests that other nodes send to it.
pub fn spawn(
    handles: ReplicationHandles,
    first_reactor: usize,
    requests: CreateRequestHandler,
) -> io::Result<Vec<JoinHandle<()>>> {
    let (mut listener, mut requests) = (handles.replication.listener.lock().take(), Some(requests));
    let Some(times) = handles.replication.times else { return Ok(Vec::new()) };
    if let Some(address) = handles.replication.listening() {
        tracing::info!(%address, "listening for records from other nodes");
    }
    let count = handles.replication.thread_count();
    let (inboxes, receivers): (Vec<_>, Vec<_>) = (0..count).map(|_| mpsc::channel(connect::UNKNOWN_MAX)).unzip();
    let backlog_memory = BacklogMemory::new(handles.config.memory.shares().backlog_bytes);
    let mut threads = Vec::new();
    for (index, inbox) in (0..count).zip(receivers) {
        let reactor_index = first_reactor + usize::from(index);
        let start = Start {
            index,
            reactor_index,
            times,
            inbox,
            inboxes: inboxes.clone(),
            backlog_memory: backlog_memory.clone(),
            listener: listener.take(),
            requests: requests.take(),
        };
        let own = handles.clone();
        let run = async move || thread::run(own, start).await;
        threads.push(spawn_event_loop(
            thread_name(index.into(), count.into()),
            "a replication thread",
            &handles.shutdown,
            run,
        )?);
    }
    Ok(threads)
}
