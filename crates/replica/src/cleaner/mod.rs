//! The log cleaner: it compacts the replicas of topics with `cleanup.policy=compact` (ADR 0028).
//!
//! The upkeep thread starts one *round* at a time, on a thread that ends with the round. A node without compacted topics has no
//! thread, timer or memory for it.

mod pace;
mod replicas;
mod reports;
mod round;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_log::Storage;
use chronik_log::disk::{IoClass, as_class};
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Store;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tracing::warn;

use crate::partition::Partition;
use crate::partition::registry::PartitionRegistry;
use reports::Reports;

pub use replicas::{ANY_REPLICA, CLEAN_OFFSET};
pub(crate) use reports::is_report;

/// A shorter `log.cleaner.backoff.ms` would keep a core busy.
const BACKOFF_MIN: Duration = Duration::from_millis(10);

/// Compacts this node's replicas of compacted topics, as Kafka's `LogCleaner` does.
///
/// Each store has one. That of the first store stands for all of them.
pub struct LogCleaner {
    config: Arc<Config>,
    settings: Arc<Settings>,
    dynamic: Arc<DynamicBrokerConfig>,
    storage: Arc<Storage>,
    shutdown: Arc<Shutdown>,
    maintenance: Arc<MaintenanceWaker>,
    metadata: Arc<Metadata>,
    cluster_client: Arc<ClusterClient>,
    partitions: Arc<PartitionRegistry>,
    status: Mutex<CleanerStatus>,
    reports: Arc<Reports>,
    others: Vec<Arc<LogCleaner>>,
    /// `compact` commands that wait for the next round.
    commands: Mutex<Vec<oneshot::Sender<TopicsCompacted>>>,
    is_running: AtomicBool,
    /// The partitions of the node or their settings have changed.
    has_changed: AtomicBool,
}

/// The parts that a [`LogCleaner`] uses.
#[derive(Clone)]
pub struct CleanerHandles {
    pub config: Arc<Config>,
    pub settings: Arc<Settings>,
    pub dynamic: Arc<DynamicBrokerConfig>,
    pub storage: Arc<Storage>,
    pub shutdown: Arc<Shutdown>,
    pub maintenance: Arc<MaintenanceWaker>,
    pub metadata: Arc<Metadata>,
    pub cluster_client: Arc<ClusterClient>,
    pub partitions: Arc<PartitionRegistry>,
}

/// The replicas of compacted topics on a node, after their compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicsCompacted {
    /// Their number.
    pub partitions: u64,
    /// The number of partitions that could not be compacted.
    pub failed_partitions: u64,
    /// The bytes that were removed.
    pub removed_bytes: u64,
    /// Their size now.
    pub bytes: u64,
    /// The part of it that is too new, or belongs to an open transaction.
    pub dirty_bytes: u64,
}

impl std::ops::AddAssign for TopicsCompacted {
    fn add_assign(&mut self, other: TopicsCompacted) {
        self.partitions += other.partitions;
        self.failed_partitions += other.failed_partitions;
        self.removed_bytes += other.removed_bytes;
        self.bytes += other.bytes;
        self.dirty_bytes += other.dirty_bytes;
    }
}

/// The totals since the start, and the result of the last round.
#[derive(Default)]
pub struct CleanerStatus {
    pub passes: u64,
    pub removed_bytes: u64,
    pub busy: Duration,
    pub partitions: BTreeMap<LogId, PartitionStatus>,
}

/// The sizes of a compacted replica at its last survey.
#[derive(Clone, Copy, Default)]
pub struct PartitionStatus {
    pub dirty_bytes: u64,
    pub clean_bytes: u64,
    /// The time at which its last pass failed, if it did.
    pub failed_at: Option<Instant>,
}

impl LogCleaner {
    /// Creates the cleaner. The maintenance thread starts its rounds.
    pub fn new(handles: CleanerHandles) -> Self {
        let CleanerHandles {
            config,
            settings,
            dynamic,
            storage,
            shutdown,
            maintenance,
            metadata,
            cluster_client,
            partitions,
        } = handles;
        LogCleaner {
            config,
            settings,
            dynamic,
            storage,
            shutdown,
            maintenance,
            metadata,
            cluster_client,
            partitions,
            status: Mutex::default(),
            reports: Arc::default(),
            others: Vec::new(),
            commands: Mutex::default(),
            is_running: AtomicBool::new(false),
            has_changed: AtomicBool::new(false),
        }
    }

    /// Creates the cleaner of the first store, and one for each of the `others`.
    pub fn with_others(handles: CleanerHandles, others: &[Arc<Store>]) -> Self {
        let reports = Arc::default();
        let other = |store: &Arc<Store>| {
            let handles = CleanerHandles {
                storage: Arc::clone(&store.storage),
                shutdown: Arc::clone(&store.shutdown),
                maintenance: Arc::clone(&store.maintenance),
                ..handles.clone()
            };
            Arc::new(LogCleaner { reports: Arc::clone(&reports), ..LogCleaner::new(handles) })
        };
        let others = others.iter().map(other).collect();
        LogCleaner { reports, others, ..LogCleaner::new(handles) }
    }

    /// Returns the cleaners of all stores, by the index of the store.
    pub fn all(self: &Arc<Self>) -> impl Iterator<Item = &Arc<Self>> {
        [self].into_iter().chain(&self.others)
    }

    /// Returns the status, for the metrics. A round waits while the caller holds it.
    pub fn status(&self) -> MutexGuard<'_, CleanerStatus> {
        self.status.lock()
    }

    /// Wakes upkeep after partitions or their settings have changed.
    pub fn on_metadata_change(&self) {
        self.others.iter().for_each(|other| other.on_metadata_change());
        self.has_changed.store(true, Ordering::Release);
        self.maintenance.wake();
    }

    /// Compacts all partitions of its store now. The receiver gets the result, unless the node stops first.
    pub fn compact_now(&self) -> oneshot::Receiver<TopicsCompacted> {
        let (sender, receiver) = oneshot::channel();
        self.commands.lock().push(sender);
        self.maintenance.wake();
        receiver
    }
}

/// Starts the rounds. Dropping it waits for the current one, which ends early when the node stops.
#[derive(Default)]
pub(crate) struct Rounds {
    thread: Option<JoinHandle<()>>,
    next_at: Option<Instant>,
    /// The partitions of the last round, until the metadata change. A round then does not visit all others.
    compacted: Option<Vec<LogId>>,
}

impl Rounds {
    /// Starts a round if one is due. Returns when to call again, apart from after commands and changes of the metadata.
    pub(crate) fn poll(&mut self, cleaner: &Arc<LogCleaner>) -> Option<Instant> {
        if cleaner.is_running.load(Ordering::Acquire) {
            return None;
        }
        let now = Instant::now();
        let has_ended = self.thread.take().map(JoinHandle::join).is_some();
        let has_changed = cleaner.has_changed.swap(false, Ordering::AcqRel);
        let backoff = Duration::from_millis(cleaner.dynamic.load().cleaner_backoff_ms);
        let after_backoff = now.checked_add(backoff.max(BACKOFF_MIN));
        let after_backoff = after_backoff.filter(|_| cleaner.settings.cleaner_enabled);
        if has_ended || has_changed {
            // The backoff may have been shortened.
            self.next_at = self.next_at.into_iter().chain(after_backoff).min();
        }
        let commands = std::mem::take(&mut *cleaner.commands.lock());
        self.compacted.take_if(|_| has_changed || !commands.is_empty());
        if commands.is_empty() && self.next_at.is_none_or(|next_at| now < next_at) {
            return self.next_at;
        }
        let partitions = compacted_partitions(cleaner, &cleaner.metadata.image(), self.compacted.take());
        self.compacted = Some(partitions.iter().map(|partition| partition.id).collect());
        self.next_at = None;
        if partitions.is_empty() && commands.is_empty() {
            cleaner.status.lock().partitions.clear();
        } else if let Err(error) = self.start(Arc::clone(cleaner), partitions, commands) {
            warn!("compaction is delayed, because its thread cannot be started: {error}");
            cleaner.is_running.store(false, Ordering::Release);
            self.next_at = after_backoff;
        }
        self.next_at
    }

    fn start(
        &mut self,
        cleaner: Arc<LogCleaner>,
        partitions: Vec<Arc<Partition>>,
        commands: Vec<oneshot::Sender<TopicsCompacted>>,
    ) -> std::io::Result<()> {
        cleaner.is_running.store(true, Ordering::Release);
        self.thread = Some(std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || {
            match catch_unwind(AssertUnwindSafe(|| {
                as_class(IoClass::Compaction, || round::run(&cleaner, partitions, !commands.is_empty()))
            })) {
                Ok(done) => commands.into_iter().for_each(|command| _ = command.send(done)),
                // It may have been in the middle of a swap, which the next start completes.
                Err(_) => {
                    cleaner.shutdown.fail(&"the log cleaner panicked; this is a bug, and the lines above show where")
                }
            }
            cleaner.is_running.store(false, Ordering::Release);
            cleaner.maintenance.wake();
        })?);
        Ok(())
    }
}

impl Drop for Rounds {
    fn drop(&mut self) {
        self.thread.take().filter(|_| !std::thread::panicking()).map(JoinHandle::join);
    }
}

fn compacted_partitions(cleaner: &LogCleaner, image: &Image, among: Option<Vec<LogId>>) -> Vec<Arc<Partition>> {
    let ids = if image.allows_compaction() { among.unwrap_or_else(|| cleaner.partitions.ids()) } else { Vec::new() };
    ids.into_iter()
        .filter_map(|id| cleaner.partitions.partition(id))
        .filter(|partition| partition.settings().compact && cleaner.storage.holds(&partition.log))
        .collect()
}
