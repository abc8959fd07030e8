//! What happens when nobody asks: young records move to segments, checkpoints are taken, old data goes.
//!
//! One thread that sleeps while nothing is to be done. A commit wakes it when the storage is under
//! pressure, or when the thread sleeps without a deadline and should know that there is work again.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_log::UpkeepError;
use chronik_runtime::clock::now_ms;
use chronik_runtime::maintenance::{MaintenanceWaker, is_unsynced};
use chronik_state::health::Shortage;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::node::Node;
use crate::replica::cleaner::Rounds;
use crate::replica::compact::{self, Compaction};

/// After this long without a checkpoint, what is new since the last is checkpointed, however little it is.
const CHECKPOINT_AGE: Duration = Duration::from_secs(10);
/// How long the disk is left to the write-ahead log between two steps of work that has time.
const STEP_PAUSE: Duration = Duration::from_millis(5);
/// So many deleted partitions with files to be removed are worth a line in the log.
const LEAVING_TOLD: usize = 1_000;
/// How long upkeep rests after the disk refused something.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The result of a compaction of the write-ahead log.
type Compacted = Result<Compaction, UpkeepError>;

/// Requests to empty the write-ahead log at once, which the upkeep thread serves.
pub(crate) struct WalCompactions {
    waiting: Mutex<Vec<oneshot::Sender<Compacted>>>,
    waker: Arc<MaintenanceWaker>,
}

impl WalCompactions {
    pub(crate) fn new(waker: Arc<MaintenanceWaker>) -> Self {
        WalCompactions { waiting: Mutex::default(), waker }
    }

    /// Asks for a compaction. The receiver gets the result, unless the node stops before.
    pub(crate) fn request(&self) -> oneshot::Receiver<Compacted> {
        let (tell, told) = oneshot::channel();
        self.waiting.lock().push(tell);
        self.waker.wake();
        told
    }
}

/// Starts the upkeep thread. It ends when the node stops.
pub(crate) fn spawn(node: &Arc<Node>) -> std::io::Result<std::thread::JoinHandle<()>> {
    let node = Arc::clone(node);
    std::thread::Builder::new().name("upkeep".to_owned()).spawn(move || {
        // Without upkeep the log fills up and producers wait for ever: better to go down and say why.
        if catch_unwind(AssertUnwindSafe(|| run(&node))).is_err() {
            node.shutdown.fail(&"the maintenance thread panicked; this is a bug, and the lines above show where");
        }
    })
}

fn run(node: &Arc<Node>) {
    let mut cleaner = Rounds::default();
    let mut schedule = Schedule::new(node);
    while !node.shutdown.is_stopping() {
        let pressure = node.storage.pressure();
        let unsynced = is_unsynced(&node.storage);
        let deadline = schedule.next(pressure.dirty, unsynced);
        let deadline = cleaner.poll(node).map_or(deadline, |round_at| round_at.min(deadline));
        let is_pressed = pressure.urgent || pressure.wants_memory || pressure.due && schedule.step.is_none();
        if !is_pressed || schedule.retry.is_some() {
            node.upkeep.announce_sleep(pressure.dirty, unsynced);
            // Looked at once more after the flags are up: an append in between rang nobody.
            let dirtied = !pressure.dirty && node.storage.pressure().dirty;
            if !dirtied && (unsynced || !is_unsynced(&node.storage)) {
                node.upkeep.wait(deadline);
            }
        }
        schedule.work(node);
    }
}

/// When what is due next.
struct Schedule {
    retention: Instant,
    producers: Instant,
    checkpoint: Instant,
    sync: Instant,
    /// The next step of work that has time.
    step: Option<Instant>,
    retry: Option<Instant>,
    /// What is tried again found no file descriptor.
    lacks_descriptors: bool,
    /// The log says that files of deleted partitions are being removed.
    told_leaving: bool,
}

impl Schedule {
    fn new(node: &Node) -> Self {
        let now = Instant::now();
        Schedule {
            retention: now + node.settings.retention_check_interval,
            producers: now + node.settings.producer_id_expiration_check_interval,
            checkpoint: now + CHECKPOINT_AGE,
            sync: now,
            step: None,
            retry: None,
            lacks_descriptors: false,
            told_leaving: false,
        }
    }

    fn next(&mut self, dirty: bool, unsynced: bool) -> Instant {
        let mut next = self.retention.min(self.producers);
        if self.step.is_some() || self.retry.is_some() {
            // On the way to one, maybe, or it has to wait for space.
        } else if dirty {
            next = next.min(self.checkpoint);
        } else {
            // Nothing new: the age of what comes counts from when it comes.
            self.checkpoint = Instant::now() + CHECKPOINT_AGE;
        }
        if unsynced {
            next = next.min(self.sync);
        }
        [self.step, self.retry].into_iter().flatten().fold(next, Instant::min)
    }

    fn work(&mut self, node: &Node) {
        let now = Instant::now();
        if now >= self.sync && is_unsynced(&node.storage) {
            self.sync = now + Duration::from_millis(node.config.sync_interval_ms);
            if let Err(fatal) = node.storage.sync_written() {
                return node.shutdown.fail(&fatal);
            }
        }
        self.keep_house(node, now);
        let waiting = std::mem::take(&mut *node.wal_compactions.waiting.lock());
        if !waiting.is_empty() {
            self.compact(node, now, waiting);
        }
        if now >= self.retention {
            self.retention = now + node.settings.retention_check_interval;
            // Compaction waits for a rebuild too, also where no consumer starts one.
            let partitions = node.partitions.ids().into_iter().filter_map(|id| node.partitions.partition(id));
            partitions.for_each(|partition| _ = partition.rebuilds_transactions());
            let deleted = node.retain_records(now_ms());
            if let Err(error) = deleted {
                warn!("retention: {error}");
            }
        }
        if now >= self.producers {
            self.producers = now + node.settings.producer_id_expiration_check_interval;
            node.storage.expire_producers(now_ms(), node.dynamic.load().producer_id_expiration_ms);
        }
        node.metadata.snapshot_if_due(&node.metrics.snapshots);
        node.commit.announce_room();
    }

    /// Moves what is new to segments and takes checkpoints: at once where somebody waits, and else in steps that the disk
    /// hardly notices.
    fn keep_house(&mut self, node: &Node, now: Instant) {
        self.tell_leaving(node.storage.leaving_logs());
        node.storage.prepare_memory();
        if self.retry.is_some_and(|retry| now < retry) {
            return;
        }
        let pressure = node.storage.pressure();
        let room_wanted = node.upkeep.take_room_wanted();
        let is_old = now >= self.checkpoint;
        if pressure.urgent || room_wanted || self.retry.is_some() {
            // What little there is may be in the way of a very large request.
            self.store(node, now, is_old || room_wanted && !pressure.urgent);
        } else if pressure.due || is_old || self.step.is_some() {
            self.step(node, now, is_old);
        }
        node.upkeep.set_stepping(self.step.is_some());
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

    fn step(&mut self, node: &Node, now: Instant, is_old: bool) {
        if self.step.is_some_and(|step| now < step) {
            return;
        }
        let checkpoint = is_old || node.storage.wants_checkpoint();
        match node.storage.ease(now_ms(), checkpoint) {
            Ok(true) => self.step = Some(Instant::now() + STEP_PAUSE),
            Ok(false) if checkpoint => self.store(node, now, is_old),
            Ok(false) => self.step = None,
            Err(error) => self.failed(node, now, &error),
        }
    }

    fn compact(&mut self, node: &Node, now: Instant, waiting: Vec<oneshot::Sender<Compacted>>) {
        let done = compact::compact(node);
        match &done {
            Ok(_) => self.checkpoint = now + CHECKPOINT_AGE,
            Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {}
            Err(UpkeepError::Fatal(fatal)) => node.shutdown.fail(fatal),
        }
        for tell in waiting {
            // Who has hung up does not want to know.
            let _ = tell.send(done.clone());
        }
    }

    fn store(&mut self, node: &Node, now: Instant, force: bool) {
        self.step = None;
        match node.storage.upkeep(now_ms(), force) {
            Ok(()) => {
                match self.retry.take() {
                    Some(_) if std::mem::take(&mut self.lacks_descriptors) => info!("records are written to segments again"),
                    Some(_) => info!("there is enough free disk space again: the node accepts produce requests"),
                    None => {}
                }
                if force {
                    self.checkpoint = now + CHECKPOINT_AGE;
                }
            }
            Err(error) => self.failed(node, now, &error),
        }
    }

    fn failed(&mut self, node: &Node, now: Instant, error: &UpkeepError) {
        self.step = None;
        match error {
            UpkeepError::Full => {
                // Once for as long as it lasts, not at every look.
                if self.retry.replace(now + RETRY_PAUSE).is_none() {
                    warn!("{}: produce requests are rejected until there is more free space", reason(node));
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
            UpkeepError::Fatal(fatal) => node.shutdown.fail(fatal),
        }
    }
}

/// Why records are not taken: a disk of which much is free may have less than is to be kept.
fn reason(node: &Node) -> String {
    match chronik_runtime::commit::disk_shortage(&node.storage, node.config.disk_reserve_bytes) {
        Some(Shortage { free_bytes, reserve_bytes }) if free_bytes < reserve_bytes => format!(
            "the disk of the data directory has {} MiB of free space, less than `disk_reserve` ({} MiB)",
            free_bytes >> 20,
            reserve_bytes >> 20
        ),
        _ => "the disk is full".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_left_alone_until_it_is_looked_at_again() {
        let now = Instant::now();
        let (later, retry) = (now + Duration::from_secs(60), now + RETRY_PAUSE);
        // The checkpoint that failed is still due.
        let mut schedule = Schedule {
            retention: later,
            producers: later,
            checkpoint: now,
            sync: now,
            step: None,
            retry: Some(retry),
            lacks_descriptors: false,
            told_leaving: false,
        };
        assert_eq!(schedule.next(true, false), retry);
    }
}
