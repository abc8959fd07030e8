//! Syncs the records of `sync = "interval"` in time. It has a thread of its own, because a checkpoint can take seconds.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::disk::{IoClass, as_class};
use chronik_runtime::maintenance::is_unsynced;

use super::LogMaintenance;

/// The thread `sync-timer`. Dropping this ends it.
pub(super) struct SyncTimer {
    upkeep: Arc<LogMaintenance>,
    thread: Option<JoinHandle<()>>,
}

impl SyncTimer {
    pub(super) fn spawn(upkeep: &Arc<LogMaintenance>) -> io::Result<Self> {
        let shared = Arc::clone(upkeep);
        let work = Box::new(move || as_class(IoClass::SegmentWrite, || run(&shared)));
        let thread = chronik_runtime::thread::spawn("sync-timer".to_owned(), "the sync timer", &upkeep.shutdown, work)?;
        Ok(SyncTimer { upkeep: Arc::clone(upkeep), thread: Some(thread) })
    }
}

impl Drop for SyncTimer {
    fn drop(&mut self) {
        self.upkeep.maintenance.sync_timer.stop();
        // Its panic has stopped the node already.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn run(upkeep: &LogMaintenance) {
    let interval = Duration::from_millis(upkeep.config.sync_interval_ms);
    let mut due = Instant::now();
    while upkeep.maintenance.sync_timer.wait(due, || is_unsynced(&upkeep.storage)) {
        let began = Instant::now();
        if let Err(fatal) = upkeep.storage.sync_written() {
            return upkeep.shutdown.fail(&fatal);
        }
        // A record that has just missed this sync is on the disk when the next one ends.
        due = began + interval.saturating_sub(began.elapsed()).max(interval / 2);
        upkeep.commit.announce_room();
        upkeep.maintenance.wake_if_needed(&upkeep.storage);
    }
}
