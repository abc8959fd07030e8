//! The counters of a node.
//!
//! The path of a record never waits for them: each thread that serves requests has counters that only it changes, and those of a
//! partition are created with its first record. A value that can be read from the node's state is not counted here.

pub mod disk;
pub mod histogram;

use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use chronik_wire::ApiKey;
use parking_lot::Mutex;

pub use disk::DiskTrend;
use histogram::{Snapshot, add_alone};
pub use histogram::Histogram;

/// Numbers of APIs are below this.
const APIS: usize = 128;
/// gRPC's codes.
const RPC_CODES: usize = 17;

/// All counters and histograms of a node.
pub struct Metrics {
    pub began: Instant,
    /// One for each thread that serves requests.
    threads: Box<[ThreadMetrics]>,
    /// Group commits of the write-ahead log.
    pub wal_sync: Histogram,
    /// Proposals of metadata by this node.
    pub metadata_commit: Histogram,
    pub isr_shrinks: Counter,
    pub isr_expands: Counter,
    pub leader_changes: Counter,
    pub snapshots: SnapshotMetrics,
    pub wal_disk: DiskTrend,
    pub rpcs: [OnceLock<Box<RpcMetrics>>; Rpc::ALL.len()],
}

/// A number that only grows.
#[derive(Default)]
pub struct Counter(AtomicU64);

/// The counters of one thread. Only that thread changes them.
#[derive(Default)]
#[repr(align(128))]
pub struct ThreadMetrics {
    /// By the API's number; made when the first request comes.
    apis: Table,
    pub bytes_in: AtomicU64,
    pub bytes_out: AtomicU64,
    pub records_in: AtomicU64,
}

struct Table([OnceLock<Box<ByResult>>; APIS]);

type ByResult = [Histogram; Outcome::ALL.len()];

/// The result of a request, as a label of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// Produce or Fetch returned an error for a partition.
    Error,
    /// The request closed its connection.
    Closed,
}

/// The bytes and records into and out of a partition.
#[derive(Default)]
pub struct Traffic {
    pub bytes_in: Counter,
    pub bytes_out: Counter,
    pub records_in: Counter,
}

/// The counters of metadata snapshots.
#[derive(Default)]
pub struct SnapshotMetrics {
    pub taken: Counter,
    pub installed: Counter,
    pub last_bytes: AtomicU64,
    pub apply: Histogram,
}

/// The kinds of requests between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rpc {
    Register,
    Heartbeat,
    AlterPartitions,
    AllocateProducerIds,
    Forward,
    GroupLags,
    PeerRequest,
    ShareState,
    AlterTier,
    Search,
}

/// The requests of one [`Rpc`]: times of the answered, and counts of the failed by gRPC status code.
#[derive(Default)]
pub struct RpcMetrics {
    pub answered: Histogram,
    pub failed: [Counter; RPC_CODES],
}

/// The changes of the metadata leader that this node has seen, and the times without one.
#[derive(Default)]
pub struct Elections {
    pub leaders: Counter,
    pub without: Histogram,
    /// Since when nobody leads.
    since: Mutex<Option<Instant>>,
}

impl Metrics {
    /// Creates the counters for this number of threads.
    pub fn new(threads: usize) -> Self {
        Metrics {
            began: Instant::now(),
            threads: (0..threads).map(|_| ThreadMetrics::default()).collect(),
            wal_sync: Histogram::default(),
            metadata_commit: Histogram::default(),
            isr_shrinks: Counter::default(),
            isr_expands: Counter::default(),
            leader_changes: Counter::default(),
            snapshots: SnapshotMetrics::default(),
            wal_disk: DiskTrend::default(),
            rpcs: Default::default(),
        }
    }

    /// Returns the number of threads that have counters.
    pub fn thread_count(&self) -> usize {
        self.threads.len()
    }

    /// Returns the counters of a thread. Only that thread may change them.
    pub fn thread(&self, index: usize) -> &ThreadMetrics {
        &self.threads[index]
    }

    /// Counts a request to another node: the time until its answer, or its gRPC status code.
    pub fn rpc(&self, rpc: Rpc, answer: Result<Duration, usize>) {
        let counted = self.rpcs[rpc as usize].get_or_init(Box::default);
        match answer {
            Ok(took) => counted.answered.observe(took),
            Err(code) => counted.failed[code.min(RPC_CODES - 1)].add(1),
        }
    }

    /// Returns the sum of one counter over all threads.
    pub fn sum(&self, number: impl Fn(&ThreadMetrics) -> &AtomicU64) -> u64 {
        self.threads.iter().map(|thread| number(thread).load(Relaxed)).sum()
    }

    /// Returns the durations of an API's requests with this outcome, over all threads; none if there were none.
    pub fn requests(&self, api: ApiKey, outcome: Outcome) -> Option<Snapshot> {
        let mut snapshot = Snapshot::default();
        let of_api = self.threads.iter().filter_map(|thread| thread.apis.0[slot(api)].get());
        of_api.for_each(|by_result| by_result[outcome as usize].add_to(&mut snapshot));
        (snapshot.count() > 0).then_some(snapshot)
    }
}

impl ThreadMetrics {
    /// Counts a served request and its duration.
    pub fn count_request(&self, api: ApiKey, outcome: Outcome, took: Duration) {
        self.apis.0[slot(api)].get_or_init(Box::default)[outcome as usize].observe_alone(took);
    }

    /// Counts a batch from a producer.
    pub fn count_produced(&self, bytes: u64, records: u64) {
        add_alone(&self.bytes_in, bytes);
        add_alone(&self.records_in, records);
    }

    /// Counts bytes that were sent to a consumer.
    pub fn count_fetched(&self, bytes: u64) {
        add_alone(&self.bytes_out, bytes);
    }
}

fn slot(api: ApiKey) -> usize {
    usize::try_from(api.code()).unwrap_or(0) % APIS
}

impl Default for Table {
    fn default() -> Self {
        Table(std::array::from_fn(|_| OnceLock::new()))
    }
}

impl Counter {
    /// Adds to the counter, from any thread.
    pub fn add(&self, more: u64) {
        self.0.fetch_add(more, Relaxed);
    }

    /// Returns the current value.
    pub fn value(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

impl Outcome {
    /// All outcomes.
    pub const ALL: [Outcome; 3] = [Outcome::Ok, Outcome::Error, Outcome::Closed];

    /// Returns the value of the label.
    pub fn as_str(self) -> &'static str {
        match self {
            Outcome::Ok => "ok",
            Outcome::Error => "error",
            Outcome::Closed => "closed",
        }
    }
}

impl Rpc {
    /// All kinds.
    pub const ALL: [Rpc; 10] =
        [Rpc::Register, Rpc::Heartbeat, Rpc::AlterPartitions, Rpc::AllocateProducerIds, Rpc::Forward, Rpc::GroupLags, Rpc::PeerRequest, Rpc::ShareState, Rpc::AlterTier, Rpc::Search];

    /// Returns the value of the label.
    pub fn as_str(self) -> &'static str {
        match self {
            Rpc::Register => "register",
            Rpc::Heartbeat => "heartbeat",
            Rpc::AlterPartitions => "alter_partitions",
            Rpc::AllocateProducerIds => "allocate_producer_ids",
            Rpc::Forward => "forward",
            Rpc::GroupLags => "group_lags",
            Rpc::PeerRequest => "peer_request",
            Rpc::ShareState => "share_state",
            Rpc::AlterTier => "alter_tier",
            Rpc::Search => "search",
        }
    }
}

impl Elections {
    /// Counts a change of the metadata leader: to a new one if `has_leader`, else to none.
    pub fn count_change(&self, has_leader: bool) {
        let mut since = self.since.lock();
        if !has_leader {
            since.get_or_insert_with(Instant::now);
            return;
        }
        self.leaders.add(1);
        if let Some(since) = since.take() {
            self.without.observe(since.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_api_has_a_place_of_its_own() {
        let mut places: Vec<usize> = ApiKey::ALL.iter().map(|api| slot(*api)).collect();
        places.sort_unstable();
        places.dedup();
        assert_eq!(places.len(), ApiKey::ALL.len());
    }

    #[test]
    fn what_threads_count_is_told_together() {
        let metrics = Metrics::new(2);
        for index in 0..2 {
            metrics.thread(index).count_request(ApiKey::Fetch, Outcome::Ok, Duration::from_millis(1));
            metrics.thread(index).count_produced(100, 10);
        }
        metrics.thread(1).count_request(ApiKey::Fetch, Outcome::Error, Duration::from_millis(1));
        assert_eq!(metrics.requests(ApiKey::Fetch, Outcome::Ok).map(|counted| counted.count()), Some(2));
        assert_eq!(metrics.requests(ApiKey::Fetch, Outcome::Error).map(|counted| counted.count()), Some(1));
        assert!(metrics.requests(ApiKey::Produce, Outcome::Ok).is_none());
        assert_eq!(metrics.sum(|thread| &thread.records_in), 20);
    }

    #[test]
    fn the_time_without_a_leader_is_counted_once_one_is_known() {
        let elections = Elections::default();
        elections.count_change(true);
        assert_eq!((elections.leaders.value(), elections.without.snapshot().count()), (1, 0));
        elections.count_change(false);
        elections.count_change(true);
        elections.count_change(true);
        assert_eq!((elections.leaders.value(), elections.without.snapshot().count()), (3, 1));
    }
}
