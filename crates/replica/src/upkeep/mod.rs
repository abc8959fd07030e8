//! Background maintenance: moves recent records to segments, takes checkpoints and applies retention.
//!
//! The thread `upkeep` sleeps while nothing is to be done. A commit wakes it when the storage is under
//! pressure, or when the thread sleeps without a deadline and should know that there is work again.

pub mod compact;
mod retention;
mod sync_timer;

use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_controller::metadata::Metadata;
use chronik_log::disk::{IoClass, as_class};
use chronik_log::{Lsn, Storage, UpkeepError};
use chronik_runtime::clock::now_ms;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::health::Shortage;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::cleaner::{LogCleaner, Rounds};
use crate::partition::registry::PartitionRegistry;
use compact::Compaction;
use retention::Retention;
use sync_timer::SyncTimer;

/// After this long without a checkpoint, what is new since the last is checkpointed, however little it is. A load
/// or many changed partitions lengthen it, as long as records keep coming.
const CHECKPOINT_AGE: Duration = Duration::from_secs(10);
/// The longest sleep of a thread that has nothing to do.
const IDLE_SLEEP: Duration = Duration::from_secs(3_600);
/// Zeros for the write-ahead log wait for the end of a load, which no commit reports. The thread looks for it so often.
const LOAD_POLL: Duration = Duration::from_millis(500);
/// So many deleted partitions with files to be removed are worth a line in the log.
const LEAVING_TOLD: usize = 1_000;
/// How long upkeep rests after the disk refused something.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The result of a compaction of the write-ahead log.
type Compacted = Result<Compaction, UpkeepError>;

/// Keeps the storage in order in the background, as Kafka's `LogManager` does: checkpoints, retention, the expiry of
/// producers, metadata snapshots, and the start of the cleaner's rounds.
pub struct LogMaintenance {
    config: Arc<Config>,
    settings: Arc<Settings>,
    dynamic: Arc<DynamicBrokerConfig>,
    storage: Arc<Storage>,
    commit: Arc<GroupCommit>,
    shutdown: Arc<Shutdown>,
    metrics: Arc<Metrics>,
    maintenance: Arc<MaintenanceWaker>,
    metadata: Arc<Metadata>,
    partitions: Arc<PartitionRegistry>,
    cleaner: Arc<LogCleaner>,
    /// Requests to empty the write-ahead log at once.
    wal_compactions: Mutex<Vec<oneshot::Sender<Compacted>>>,
}

/// The parts that [`LogMaintenance`] uses.
pub struct MaintenanceHandles {
    pub config: Arc<Config>,
    pub settings: Arc<Settings>,
    pub dynamic: Arc<DynamicBrokerConfig>,
    pub storage: Arc<Storage>,
    pub commit: Arc<GroupCommit>,
    pub shutdown: Arc<Shutdown>,
    pub metrics: Arc<Metrics>,
    pub maintenance: Arc<MaintenanceWaker>,
    pub metadata: Arc<Metadata>,
    pub partitions: Arc<PartitionRegistry>,
    pub cleaner: Arc<LogCleaner>,
}

impl LogMaintenance {
    /// Creates the part. Nothing is done before [`LogMaintenance::spawn`].
    pub fn new(handles: MaintenanceHandles) -> Self {
        let MaintenanceHandles { config, settings, dynamic, storage, commit, shutdown, metrics, maintenance, metadata, partitions, cleaner } = handles;
        LogMaintenance { config, settings, dynamic, storage, commit, shutdown, metrics, maintenance, metadata, partitions, cleaner, wal_compactions: Mutex::default() }
    }

    /// Starts the threads `upkeep`, `retention` and `sync-timer`, which end when the node stops. A panic stops the node: the write-ahead log would fill up, and
    /// producers would wait for ever.
    pub fn spawn(self: &Arc<Self>) -> std::io::Result<std::thread::JoinHandle<()>> {
        let (upkeep, timer) = (Arc::clone(self), SyncTimer::spawn(self)?);
        let retention = Retention::spawn(self)?;
        let work = move || {
            as_class(IoClass::SegmentWrite, || run(&upkeep, &retention));
            retention.join();
            // Only now: the last checkpoint may have been a long one.
            drop(timer);
        };
        chronik_runtime::thread::spawn("upkeep".to_owned(), "the maintenance thread", &self.shutdown, Box::new(work))
    }

    /// Asks the thread to empty the write-ahead log. The receiver gets the result, unless the node stops before.
    pub fn compact_wal(&self) -> oneshot::Receiver<Compacted> {
        let (tell, told) = oneshot::channel();
        self.wal_compactions.lock().push(tell);
        self.maintenance.wake();
        told
    }

    /// Applies retention to the partitions that this node leads. Their followers adopt the new log start offset.
    pub fn apply_retention(&self, now_ms: i64) -> Result<(), UpkeepError> {
        let leads = |id| self.partitions.partition(id).is_some_and(|partition| partition.epoch_as_leader().is_some());
        let held_from = |id| {
            let (partition, image) = (self.partitions.partition(id)?, self.metadata.image());
            let waits = self.settings.cleaner_enabled && partition.awaits_compaction(&image, now_ms);
            (!waits).then(|| partition.held_from(&image, now_ms))
        };
        let applied = self.storage.retention_before(now_ms, |id| if leads(id) { held_from(id) } else { None });
        let partitions = self.storage.log_ids().into_iter().filter_map(|id| self.partitions.partition(id));
        for partition in partitions {
            partition.note_log_start();
            // A fetch session reads an idle partition only after a wake.
            partition.wake_readers();
        }
        applied
    }
}

fn run(upkeep: &LogMaintenance, retention: &Retention) {
    let mut cleaner = Rounds::default();
    let mut schedule = Schedule::new();
    while !upkeep.shutdown.is_stopping() {
        let pressure = upkeep.storage.pressure();
        upkeep.maintenance.sync_timer.wake_if_needed(&upkeep.storage);
        let mut deadline = schedule.next(pressure.dirty);
        if upkeep.storage.wants_prewritten_wal_file() {
            deadline = deadline.min(Instant::now() + LOAD_POLL);
        }
        let deadline = cleaner.poll(&upkeep.cleaner).map_or(deadline, |round_at| round_at.min(deadline));
        let is_pressed = pressure.urgent || pressure.wants_memory || pressure.due && schedule.step.is_none();
        if !is_pressed || schedule.retry.is_some() {
            upkeep.maintenance.announce_sleep(pressure.dirty);
            // Looked at once more after the flags are up: an append in between rang nobody.
            let dirtied = !pressure.dirty && upkeep.storage.pressure().dirty;
            if !dirtied {
                upkeep.maintenance.wait(deadline);
            }
        }
        schedule.work(upkeep);
        if upkeep.storage.producer_memory().is_short() {
            retention.wake();
        }
    }
}

/// When what is due next.
struct Schedule {
    /// The age of the next checkpoint counts from here.
    checkpointed: Instant,
    /// The time at which that age was last judged too short, and the end of the write-ahead log then.
    postponed: (Instant, Lsn),
    /// The next step of work that has time.
    step: Option<Instant>,
    retry: Option<Instant>,
    /// What is tried again found no file descriptor.
    lacks_descriptors: bool,
    /// The log says that files of deleted partitions are being removed.
    told_leaving: bool,
}

impl Schedule {
    fn new() -> Self {
        let now = Instant::now();
        Schedule {
            checkpointed: now,
            postponed: (now, 0),
            step: None,
            retry: None,
            lacks_descriptors: false,
            told_leaving: false,
        }
    }

    fn next(&mut self, dirty: bool) -> Instant {
        let mut next = Instant::now() + IDLE_SLEEP;
        if self.step.is_some() || self.retry.is_some() {
            // On the way to one, maybe, or it has to wait for space.
        } else if dirty {
            next = next.min(self.next_look());
        } else {
            // Nothing new: the age of what comes counts from when it comes.
            self.checkpointed = Instant::now();
        }
        [self.step, self.retry].into_iter().flatten().fold(next, Instant::min)
    }

    fn next_look(&self) -> Instant {
        self.checkpointed.max(self.postponed.0) + CHECKPOINT_AGE
    }

    /// Returns whether the checkpoint has reached `age`, or the node has become idle: a longer wait would then save no sync.
    fn is_old(&mut self, now: Instant, age: Duration, appended_lsn: Lsn) -> bool {
        if now >= self.next_look() && now < self.checkpointed + age && appended_lsn != self.postponed.1 {
            self.postponed = (now, appended_lsn);
        }
        now >= self.next_look()
    }

    fn work(&mut self, upkeep: &LogMaintenance) {
        let now = Instant::now();
        self.keep_house(upkeep, now);
        let waiting = std::mem::take(&mut *upkeep.wal_compactions.lock());
        if !waiting.is_empty() {
            self.compact(upkeep, now, waiting);
        }
        upkeep.metadata.snapshot_if_due(&upkeep.metrics.snapshots);
        upkeep.commit.end_upkeep_pass();
    }

    /// Moves what is new to segments and takes checkpoints: at once where somebody waits, and else in steps that the disk
    /// hardly notices.
    fn keep_house(&mut self, upkeep: &LogMaintenance, now: Instant) {
        self.tell_leaving(upkeep.storage.leaving_logs());
        upkeep.storage.prepare_memory();
        if self.retry.is_some_and(|retry| now < retry) {
            return;
        }
        let pressure = upkeep.storage.pressure();
        let room_wanted = upkeep.maintenance.take_room_wanted();
        let is_old = self.is_old(now, upkeep.storage.checkpoint_age(CHECKPOINT_AGE), upkeep.storage.appended_lsn());
        if pressure.urgent || room_wanted || self.retry.is_some() {
            let class = upkeep.storage.hurry();
            // What little there is may be in the way of a very large request.
            as_class(class, || self.store(upkeep, now, is_old || room_wanted && !pressure.urgent));
        } else if pressure.due || is_old || self.step.is_some() {
            self.step(upkeep, now, is_old);
        }
        if self.postponed.0 == now
            && let Err(error) = upkeep.storage.upkeep_between_checkpoints(now_ms())
        {
            self.failed(upkeep, now, &error);
        }
        upkeep.maintenance.set_stepping(self.step.is_some());
    }

    fn tell_leaving(&mut self, partitions: usize) {
        if !self.told_leaving && partitions >= LEAVING_TOLD {
            self.told_leaving = true;
            info!(partitions, "deleting the files of removed partitions in the background");
        } else if self.told_leaving && partitions == 0 {
            self.told_leaving = false;
            info!("the files of removed partitions are deleted");
        }
    }

    fn step(&mut self, upkeep: &LogMaintenance, now: Instant, is_old: bool) {
        let checkpoint = is_old || upkeep.storage.wants_checkpoint();
        match upkeep.storage.flush_step(now_ms(), checkpoint) {
            Ok(true) => self.step = Some(now),
            Ok(false) if checkpoint => self.store(upkeep, now, is_old),
            Ok(false) => self.step = None,
            Err(error) => self.failed(upkeep, now, &error),
        }
    }

    fn compact(&mut self, upkeep: &LogMaintenance, now: Instant, waiting: Vec<oneshot::Sender<Compacted>>) {
        let done = compact::compact(&upkeep.storage, &upkeep.config);
        match &done {
            Ok(_) => self.checkpointed = now,
            Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {}
            Err(UpkeepError::Fatal(fatal)) => upkeep.shutdown.fail(fatal),
        }
        for tell in waiting {
            // Who has hung up does not want to know.
            let _ = tell.send(done.clone());
        }
    }

    fn store(&mut self, upkeep: &LogMaintenance, now: Instant, force: bool) {
        self.step = None;
        let stored = upkeep.storage.upkeep(now_ms(), force);
        // A request that still lacks room asks again. One that has it by now must not force another checkpoint.
        upkeep.maintenance.take_room_wanted();
        match stored {
            Ok(()) => {
                match self.retry.take() {
                    Some(_) if std::mem::take(&mut self.lacks_descriptors) => info!("records are written to segments again"),
                    Some(_) => info!("there is enough free disk space again: the node accepts produce requests"),
                    None => {}
                }
                if force {
                    self.checkpointed = now;
                }
            }
            Err(error) => self.failed(upkeep, now, &error),
        }
    }

    fn failed(&mut self, upkeep: &LogMaintenance, now: Instant, error: &UpkeepError) {
        self.step = None;
        match error {
            UpkeepError::Full => {
                // Once for as long as it lasts, not at every look.
                if self.retry.replace(now + RETRY_PAUSE).is_none() {
                    warn!("{}: produce requests are rejected until there is more free space, and free inodes", reason(upkeep));
                }
            }
            UpkeepError::NoDescriptor => {
                self.lacks_descriptors = true;
                if self.retry.replace(now + RETRY_PAUSE).is_none() {
                    warn!(
                        "the process has no free file descriptor: new records stay in the write-ahead log until one \
                         is available. Raise the limit (ulimit -n, LimitNOFILE=) or lower max_connections"
                    );
                }
            }
            UpkeepError::Fatal(fatal) => upkeep.shutdown.fail(fatal),
        }
    }
}

/// Why records are not taken: a disk of which much is free may have less than is to be kept.
fn reason(upkeep: &LogMaintenance) -> String {
    let wal_dir = upkeep.storage.wal_directory();
    let has_several = !upkeep.config.data_dirs.is_empty();
    let directory = |is_wal_disk| match wal_dir {
        Some(path) if is_wal_disk => format!("wal_dir {}", path.display()),
        _ if has_several => upkeep.storage.directory().display().to_string(),
        _ => "the data directory".to_owned(),
    };
    match chronik_runtime::commit::disk_shortage(&upkeep.storage, upkeep.config.disk_reserve_bytes) {
        Some(Shortage { free_bytes, reserve_bytes, is_wal_disk }) if free_bytes < reserve_bytes => format!(
            "the disk of {} has {} MiB of free space, less than `disk_reserve` ({} MiB)",
            directory(is_wal_disk),
            free_bytes >> 20,
            reserve_bytes >> 20
        ),
        Some(Shortage { is_wal_disk, .. }) if wal_dir.is_some() || has_several => format!("the disk of {} is full", directory(is_wal_disk)),
        _ => "the disk is full".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_of_many_partitions_waits_only_while_records_come() {
        let due_s = |age_s, idle_from_s: u64| {
            let mut schedule = Schedule::new();
            let (began, age) = (schedule.checkpointed, Duration::from_secs(age_s));
            (1..100).find(|second| schedule.is_old(began + Duration::from_secs(*second), age, idle_from_s.min(*second)))
        };
        assert_eq!([due_s(10, 100), due_s(60, 100), due_s(60, 15)], [Some(10), Some(60), Some(30)]);
    }

    #[test]
    fn a_full_disk_is_left_alone_until_it_is_looked_at_again() {
        let now = Instant::now();
        let retry = now + RETRY_PAUSE;
        // The checkpoint that failed is still due.
        let mut schedule = Schedule {
            checkpointed: now,
            postponed: (now, 0),
            step: None,
            retry: Some(retry),
            lacks_descriptors: false,
            told_leaving: false,
        };
        assert_eq!(schedule.next(true), retry);
    }
}

#[cfg(test)]
mod commit_tests;
