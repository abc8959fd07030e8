//! Wakes the thread that writes segments and checkpoints, only when it has work or needs a new deadline.

use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::time::Instant;

use chronik_log::Storage;
use parking_lot::{Condvar, Mutex};

/// Wakes the maintenance thread, which moves records from the write-ahead log to segments and takes checkpoints.
#[derive(Default)]
pub struct MaintenanceWaker {
    is_woken: Mutex<bool>,
    woken: Condvar,
    /// The thread has no deadline for a checkpoint, so the next commit has to wake it.
    thinks_clean: AtomicBool,
    /// Wakes the thread that syncs on a timer.
    pub sync_timer: SyncTimerWaker,
    /// The thread writes in small steps already; more of that work need not wake it.
    is_stepping: AtomicBool,
    /// A request waits for more room than the thread makes by itself.
    room_wanted: AtomicBool,
}

impl MaintenanceWaker {
    /// Wakes the thread, or keeps it from its next sleep.
    pub fn wake(&self) {
        *self.is_woken.lock() = true;
        self.woken.notify_one();
    }

    /// Wakes the thread for a request that waits for room in the write-ahead log.
    pub fn ask_for_room(&self) {
        self.room_wanted.store(true, Ordering::SeqCst);
        self.wake();
    }

    /// After a commit: wakes the thread if it has work, or needs a new deadline.
    pub fn wake_if_needed(&self, storage: &Storage) {
        self.sync_timer.wake_if_needed(storage);
        let news = take(&self.thinks_clean);
        let pressure = storage.pressure();
        if news || pressure.urgent || pressure.wants_memory || pressure.due && !self.is_stepping.load(Ordering::SeqCst)
        {
            self.wake();
        }
    }

    /// Notes what the thread has seen of the storage. It has to look once more before it sleeps: an append before this call woke nothing.
    pub fn announce_sleep(&self, is_dirty: bool) {
        self.thinks_clean.store(!is_dirty, Ordering::SeqCst);
    }

    /// Notes whether the thread writes in small steps.
    pub fn set_stepping(&self, is_stepping: bool) {
        self.is_stepping.store(is_stepping, Ordering::SeqCst);
    }

    /// Returns whether a request has asked for room since the last call.
    pub fn take_room_wanted(&self) -> bool {
        take(&self.room_wanted)
    }

    /// Blocks the maintenance thread until it is woken, or until `deadline`.
    pub fn wait(&self, deadline: Instant) {
        let mut is_woken = self.is_woken.lock();
        while !*is_woken && !self.woken.wait_until(&mut is_woken, deadline).timed_out() {}
        *is_woken = false;
    }
}

/// Wakes the thread that syncs the records of `sync = "interval"`. It sleeps without a deadline while all are synced.
#[derive(Default)]
pub struct SyncTimerWaker {
    is_stopped: Mutex<bool>,
    woken: Condvar,
    /// The next unsynced write has to wake the thread.
    is_idle: AtomicBool,
}

impl SyncTimerWaker {
    /// After a write: wakes the thread if it has no deadline and needs one.
    pub fn wake_if_needed(&self, storage: &Storage) {
        if is_unsynced(storage) && take(&self.is_idle) {
            // The thread holds the lock from its last look until it sleeps.
            let _asleep = self.is_stopped.lock();
            self.woken.notify_one();
        }
    }

    /// Blocks until `due` has passed and the thread `has_work`. Returns false if the thread is to end.
    pub fn wait(&self, due: Instant, has_work: impl Fn() -> bool) -> bool {
        let mut is_stopped = self.is_stopped.lock();
        self.woken.wait_while_until(&mut is_stopped, |is_stopped| !*is_stopped, due);
        self.woken.wait_while(&mut is_stopped, |is_stopped| {
            self.is_idle.store(true, Ordering::SeqCst);
            fence(Ordering::SeqCst);
            !*is_stopped && !has_work()
        });
        self.is_idle.store(false, Ordering::SeqCst);
        !*is_stopped
    }

    /// Ends the thread.
    pub fn stop(&self) {
        *self.is_stopped.lock() = true;
        self.woken.notify_one();
    }
}

/// Returns whether the write-ahead log has entries that are written and not synced.
pub fn is_unsynced(storage: &Storage) -> bool {
    storage.written_lsn() > storage.durable_lsn()
}

/// Clears a flag, and returns whether it was set.
fn take(flag: &AtomicBool) -> bool {
    flag.load(Ordering::SeqCst) && flag.swap(false, Ordering::SeqCst)
}
