//! Applies retention and expires producers. Both visit all partitions, so segment writes must not wait for them.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::disk::{IoClass, as_class};
use chronik_runtime::clock::now_ms;
use chronik_runtime::maintenance::MaintenanceWaker;
use tracing::{info, warn};

use super::LogMaintenance;

/// The time between two searches for idle producers while their memory is short.
const SHORT_OF_MEMORY_INTERVAL: Duration = Duration::from_secs(10);

/// The thread `retention`, which ends when the node stops.
pub(super) struct Retention {
    waker: Arc<MaintenanceWaker>,
    thread: JoinHandle<()>,
}

impl Retention {
    pub(super) fn spawn(upkeep: &Arc<LogMaintenance>) -> io::Result<Self> {
        let waker = Arc::<MaintenanceWaker>::default();
        let (shared, woken) = (Arc::clone(upkeep), Arc::clone(&waker));
        let work = Box::new(move || as_class(IoClass::SegmentWrite, || run(&shared, &woken)));
        let thread =
            chronik_runtime::thread::spawn("retention".to_owned(), "the retention thread", &upkeep.shutdown, work)?;
        Ok(Retention { waker, thread })
    }

    /// Lets the thread compute its deadline again.
    pub(super) fn wake(&self) {
        self.waker.wake();
    }

    /// Waits for the end of the thread. The node must be stopping.
    pub(super) fn join(self) {
        self.wake();
        // Its panic has been reported already.
        let _ = self.thread.join();
    }
}

fn run(upkeep: &LogMaintenance, waker: &MaintenanceWaker) {
    let (mut retained, mut expired, mut was_short) = (Instant::now(), Instant::now(), false);
    while !upkeep.shutdown.is_stopping() {
        let mut expiry_interval = upkeep.settings.producer_id_expiration_check_interval;
        if upkeep.storage.producer_memory().is_short() {
            expiry_interval = expiry_interval.min(SHORT_OF_MEMORY_INTERVAL);
        }
        let (retention, expiry) = (retained + upkeep.settings.retention_check_interval, expired + expiry_interval);
        let (now, next) = (Instant::now(), retention.min(expiry));
        if now < next {
            waker.wait(next);
        } else if next == retention {
            retained = now;
            retain(upkeep);
        } else {
            expired = now;
            was_short = expire_producers(upkeep, was_short);
        }
    }
}

fn retain(upkeep: &LogMaintenance) {
    // Compaction waits for a rebuild too, also where no consumer starts one.
    let partitions = upkeep.partitions.ids().into_iter().filter_map(|id| upkeep.partitions.partition(id));
    let partitions = partitions.filter(|partition| upkeep.storage.holds(&partition.log));
    partitions.for_each(|partition| _ = partition.rebuilds_transactions());
    if let Err(error) = upkeep.apply_retention(now_ms()) {
        warn!("retention: {error}");
    }
    // That thread releases the space, and takes the checkpoint.
    upkeep.maintenance.wake();
}

/// Returns whether memory was too short for the configured expiration.
fn expire_producers(upkeep: &LogMaintenance, was_short: bool) -> bool {
    let expiration_ms = upkeep.dynamic.load().producer_id_expiration_ms;
    let applied_ms = upkeep.storage.expire_producers(now_ms(), expiration_ms);
    let memory = upkeep.storage.producer_memory();
    let is_short = applied_ms < expiration_ms || memory.is_short();
    if is_short && !was_short {
        warn!(
            producers = memory.producers,
            idle_minutes = applied_ms / 60_000,
            "the memory for idempotent producers is short: idle ones expire early, and at the limit new ones have to wait. \
             Let applications reuse their producers, or raise `limits.memory`"
        );
    } else if was_short && !is_short {
        info!("there is enough memory for idempotent producers again");
    }
    is_short
}
