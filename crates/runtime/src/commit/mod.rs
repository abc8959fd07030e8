//! Group commit: the threads of a node share the writes and syncs of one write-ahead log.

pub(crate) mod signal;
mod standby;
pub(crate) mod writer;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering, fence};
use std::thread::JoinHandle;
use std::time::Duration;

use chronik_log::disk::IoClass;
use chronik_log::{Lsn, Storage};
use chronik_state::health::Shortage;
use chronik_state::ids::LogId;
use tokio::sync::Notify;

use self::writer::WriterThread;
use crate::maintenance::MaintenanceWaker;
use crate::metrics::Metrics;
use crate::shutdown::Shutdown;

pub use self::signal::Signal;

/// Coordinates the commits of all reactors of a node: wakes them after a commit, and has threads that wait for the disk in their place.
pub struct GroupCommit {
    pub(crate) storage: Arc<Storage>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) maintenance: Arc<MaintenanceWaker>,
    /// One for each reactor, by its index.
    signals: Box<[Signal]>,
    /// Commit in a reactor's place.
    pub(crate) committer: WriterThread,
    /// Writes large batches to their segments.
    pub(crate) segment_writer: WriterThread,
    /// Reserves space in segments for them.
    reserver: WriterThread,
    /// Allocates the next file of the write-ahead log if none is ready.
    allocator: WriterThread,
    /// Syncs the records that have asked for no sync: early, or for a task that needs them durable.
    pub(crate) flusher: WriterThread,
    /// Makes room while a background call has stalled.
    standby: WriterThread,
    /// Notified whenever the storage may have room again.
    room: Notify,
    /// Notified after each attempt of the flusher to sync all appends.
    synced: Notify,
    /// The bytes that a task has found no room for; 0 once a task has got room.
    wanted_bytes: AtomicUsize,
    /// Counts the waits for room that have ended with room.
    granted_waits: AtomicU64,
    /// Counts the passes of the maintenance thread, also those that found no space or no descriptor.
    upkeep_passes: AtomicU64,
    /// Counts the rounds that are tried again for these reasons.
    pub(crate) retried_rounds: AtomicU64,
    /// Counts the passes of the allocator, also those that found a file ready.
    allocator_passes: AtomicU64,
}

impl GroupCommit {
    /// Creates the group commit for as many reactors as `metrics` has threads.
    pub fn new(
        storage: Arc<Storage>,
        shutdown: Arc<Shutdown>,
        metrics: Arc<Metrics>,
        maintenance: Arc<MaintenanceWaker>,
    ) -> Arc<Self> {
        let commit = Arc::new(GroupCommit {
            signals: (0..metrics.thread_count()).map(|_| Signal::default()).collect(),
            storage,
            shutdown,
            metrics,
            maintenance,
            committer: WriterThread::default(),
            segment_writer: WriterThread::default(),
            reserver: WriterThread::default(),
            allocator: WriterThread::default(),
            flusher: WriterThread::default(),
            standby: WriterThread::default(),
            room: Notify::new(),
            synced: Notify::new(),
            wanted_bytes: AtomicUsize::new(0),
            granted_waits: AtomicU64::new(0),
            upkeep_passes: AtomicU64::new(0),
            retried_rounds: AtomicU64::new(0),
            allocator_passes: AtomicU64::new(0),
        });
        let weak = Arc::downgrade(&commit);
        commit.storage.wake_committers_with(move || {
            if let Some(commit) = weak.upgrade() {
                commit.wake_reactors();
            }
        });
        let weak = Arc::downgrade(&commit);
        commit.storage.announce_room_with(move || {
            if let Some(commit) = weak.upgrade() {
                commit.announce_room();
            }
        });
        commit
    }

    /// Starts the writer threads. Without them, the reactors write everything themselves.
    pub fn spawn_writers(self: &Arc<Self>, disk_timeout_ms: u64) -> io::Result<Vec<JoinHandle<()>>> {
        writer::spawn_all(self, Duration::from_millis(disk_timeout_ms))
    }

    /// Lets the writer threads end. Call it only when no reactor waits for a commit.
    pub fn stop_writers(&self) {
        let writers =
            [&self.committer, &self.segment_writer, &self.reserver, &self.allocator, &self.flusher, &self.standby];
        writers.into_iter().for_each(WriterThread::stop);
    }

    /// Returns the signals of the reactors, by their indexes.
    pub fn signals(&self) -> &[Signal] {
        &self.signals
    }

    /// Returns the synced position of the log if `durable`, else the written one. With `with_segments`, the batches
    /// that the log refers to must have come as far.
    #[inline]
    pub fn reached(&self, durable: bool, with_segments: bool) -> Lsn {
        match (with_segments, durable) {
            (false, _) => self.storage.entries_lsn(durable),
            (true, true) => self.storage.durable_lsn(),
            (true, false) => self.storage.written_lsn(),
        }
    }

    /// Returns when `log` can take `bytes` more.
    pub async fn wait_for_room(&self, log: LogId, bytes: usize) {
        while !self.storage.has_room_in(log, bytes) {
            let room = self.room.notified();
            // Room that was made before this task began to listen is not announced again.
            if self.storage.has_room_in(log, bytes) {
                break;
            }
            self.wanted_bytes.store(bytes, Ordering::Relaxed);
            self.ask_for_room(bytes);
            room.await;
        }
        // A log whose call has stalled may wait on.
        if self.storage.has_room(bytes) {
            self.note_room();
        }
    }

    /// Returns when batches of `log` wait for a stalled call.
    pub(crate) async fn until_stalled(&self, log: LogId) {
        loop {
            let room = self.room.notified();
            if self.storage.has_stalled(log) {
                return;
            }
            room.await;
        }
    }

    /// Returns a number that stays the same while appends find no room and no thread works on that; none if they find room.
    /// It asks for the room again, because the tasks that waited for it may have ended with their connections.
    pub fn open_wait_for_room(&self) -> Option<u64> {
        let bytes = Some(self.wanted_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)?;
        if self.storage.has_room(bytes) {
            self.note_room();
            return None;
        }
        self.ask_for_room(bytes);
        let passes = self.upkeep_passes.load(Ordering::Relaxed);
        Some(self.granted_waits.load(Ordering::Relaxed) + passes + self.background_steps())
    }

    /// Returns a number that stays the same while appends wait for a commit and the log does not advance; none if no
    /// append waits.
    pub fn open_wait_for_commit(&self) -> Option<u64> {
        let positions = [(false, false), (false, true), (true, false), (true, true)];
        let sum = positions
            .into_iter()
            .map(|(durable, segments)| self.reached(durable, segments))
            .fold(self.background_steps(), u64::wrapping_add);
        let is_behind = self.storage.durable_lsn() < self.storage.appended_lsn();
        (is_behind && self.signals.iter().any(|signal| signal.waiting.load(Ordering::Relaxed))).then_some(sum)
    }

    /// Returns whether all appends are durable, and otherwise asks the writer threads for that.
    pub fn ask_for_full_sync(&self) -> bool {
        let appended = self.storage.appended_lsn();
        if self.storage.durable_lsn() >= appended {
            return true;
        }
        self.storage.ask_for_sync(appended);
        self.flusher.ask(true);
        self.committer.ask(false);
        false
    }

    /// Has the flusher make everything before `lsn` durable, and waits for that. Returns at once if that thread does not run.
    pub(crate) async fn wait_for_sync(&self, lsn: Lsn) {
        loop {
            let synced = self.synced.notified();
            if self.storage.durable_lsn() >= lsn || !self.flusher.ask(true) {
                return;
            }
            synced.await;
        }
    }

    /// Ends a pass of the maintenance thread, which may have made room.
    pub fn end_upkeep_pass(&self) {
        self.upkeep_passes.fetch_add(1, Ordering::Relaxed);
        self.announce_room();
    }

    /// Counts the writes, syncs and retries that appends may wait for. A checkpoint on a busy disk has many, and takes long.
    fn background_steps(&self) -> u64 {
        let usage = self.storage.disk().scheduler().map(|scheduler| scheduler.usage().classes).unwrap_or_default();
        let requests = usage[IoClass::SegmentWrite as usize].requests + usage[IoClass::Checkpoint as usize].requests;
        requests + self.retried_rounds.load(Ordering::Relaxed)
    }

    fn ask_for_room(&self, bytes: usize) {
        if self.storage.needs_wal_file_for(bytes) {
            // The tasks that wait ask again when the file is there, if they still lack room.
            if let Err(fatal) = writer::ask_for_wal_file(self) {
                self.shutdown.fail(&fatal);
            }
            return;
        }
        let writer = if self.storage.needs_flush() { &self.flusher } else { &self.segment_writer };
        if self.storage.needs_upkeep_for(bytes) || !writer.ask(false) {
            // The thread may be at work already, and wait for its turns at the disk.
            self.storage.disk().scheduler().inspect(|scheduler| scheduler.hurry());
            self.maintenance.ask_for_room();
            self.standby.ask(false);
        }
    }

    fn note_room(&self) {
        // A load is cheaper than a swap where no task has waited.
        if self.wanted_bytes.load(Ordering::Relaxed) > 0 {
            self.wanted_bytes.store(0, Ordering::Relaxed);
            self.granted_waits.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Wakes the tasks in [`GroupCommit::wait_for_room`], so that they check again.
    pub fn announce_room(&self) {
        self.room.notify_waiters();
    }

    /// Wakes the reactors that wait for a commit.
    fn wake_reactors(&self) {
        // Between giving up the commit lock and reading their flags (see `Signal`).
        fence(Ordering::SeqCst);
        self.signals.iter().for_each(Signal::wake_if_waiting);
    }
}

/// Returns the free space of the fuller disk, if it is too little to take records.
pub fn disk_shortage(storage: &Storage, reserve_bytes: u64) -> Option<Shortage> {
    // A file system that does not report its space is full because a write failed.
    let free_bytes = || storage.disk_space().map_or(0, |space| space.usable_bytes);
    let wal_free_bytes = || storage.wal_disk_space().map(|space| space.usable_bytes);
    storage.is_full().then(|| Shortage::of_fuller_disk(free_bytes(), wal_free_bytes(), reserve_bytes))
}

#[cfg(test)]
mod tests {
    use chronik_log::StorageOptions;
    use chronik_log::disk::{RealDisk, ScheduledDisk, as_class};

    use super::*;

    #[test]
    fn each_sync_of_a_checkpoint_is_progress_and_a_scrub_is_none() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::new(ScheduledDisk::new(Arc::new(RealDisk)));
        let (storage, _) = Storage::open(disk, StorageOptions::new(directory.path()), 0).unwrap();
        let shutdown = Arc::new(Shutdown::new(Arc::default()));
        let commit = GroupCommit::new(Arc::clone(&storage), shutdown, Arc::new(Metrics::new(1)), Arc::default());
        let steps_after = |class| {
            as_class(class, || storage.disk().sync_directory(directory.path())).unwrap();
            commit.background_steps()
        };
        let before = commit.background_steps();
        assert_eq!([IoClass::Scrub, IoClass::Checkpoint].map(steps_after), [before, before + 1]);
    }
}
