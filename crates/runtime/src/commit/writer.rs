//! Threads that wait for the disk in the place of the reactors, so that these can serve their connections meanwhile.
//!
//! | thread | work |
//! |---|---|
//! | `commit`, as many as commits may overlap | commits of the write-ahead log that are large, or slow (ADR 0007) |
//! | `segments` | rounds of batches that are written once (ADR 0026) |
//! | `reserve` | space in segments for such batches |
//! | `wal-file` | the next file of the write-ahead log, if upkeep has not prepared one in time (ADR 0095) |
//! | `flush` | early syncs of records that do not wait for one, and syncs of such records for tasks that need them (ADR 0117) |
//! | `standby` | room for appends while a background call has stalled (`standby.rs`) |
//!
//! The storage wakes the reactors whenever a position has advanced (see `signal.rs`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::{Commit, Fatal, UpkeepError};
use chronik_state::disk::commits::OVERLAPPING_COMMITS_MAX;
use parking_lot::{Condvar, Mutex};

use super::{GroupCommit, standby};
use crate::clock::now_ms;

/// Groups of at least so many bytes are handed over, however fast the disk is: the client that sends them would fill its
/// socket meanwhile.
pub(crate) const LARGE_GROUP_BYTES: u64 = 512 << 10;

/// How long the segment writer waits for a file descriptor before it tries again.
const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(50);

/// The way to the threads of one kind.
#[derive(Default)]
pub(crate) struct WriterThread {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The threads that are there and listen.
    threads: usize,
    /// Somebody waits for a commit.
    asked: bool,
    /// Somebody waits for a sync of what was written before.
    sync_asked: bool,
    stops: bool,
}

impl WriterThread {
    /// Asks a thread for a commit, with `sync` for a durable one. False if none runs.
    pub(crate) fn ask(&self, sync: bool) -> bool {
        let mut state = self.state.lock();
        if state.threads == 0 {
            return false;
        }
        state.sync_asked |= sync;
        if !std::mem::replace(&mut state.asked, true) {
            drop(state);
            self.changed.notify_one();
        }
        true
    }

    /// Ends the threads, once they have done what they were asked for. Nobody may wait for a commit any more.
    pub(crate) fn stop(&self) {
        self.state.lock().stops = true;
        self.changed.notify_all();
    }

    /// Sleeps for `time`, whoever asks meanwhile. Returns false at once if the thread is to end.
    pub(super) fn pause(&self, time: Duration) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| !state.stops, time);
        !state.stops
    }

    /// Waits until somebody asks, and says whether for a sync as well; none if it is to end.
    pub(super) fn asked(&self) -> Option<bool> {
        let mut state = self.state.lock();
        while !state.asked && !state.stops {
            self.changed.wait(&mut state);
        }
        let sync = std::mem::take(&mut state.sync_asked);
        std::mem::take(&mut state.asked).then_some(sync)
    }
}

/// Starts the threads of all kinds.
pub(super) fn spawn_all(commit: &Arc<GroupCommit>, disk_timeout: Duration) -> std::io::Result<Vec<JoinHandle<()>>> {
    let mut threads = vec![
        spawn_thread(commit, "segments", |commit| &commit.segment_writer, write_segments)?,
        spawn_thread(commit, "reserve", |commit| &commit.reserver, reserve_space)?,
        spawn_thread(commit, "wal-file", |commit| &commit.allocator, allocate_wal_files)?,
        spawn_thread(commit, "flush", |commit| &commit.flusher, flush)?,
        spawn_thread(commit, "standby", |commit| &commit.standby, move |commit| standby::run(commit, disk_timeout))?,
    ];
    for _ in 0..OVERLAPPING_COMMITS_MAX {
        threads.push(spawn_thread(commit, "commit", |commit| &commit.committer, commit_groups)?);
    }
    Ok(threads)
}

/// Wakes the background threads for which a commit has left work.
pub(crate) fn after_commit(commit: &GroupCommit) -> Result<(), Fatal> {
    if commit.storage.wants_space() && !commit.reserver.ask(false) {
        commit.storage.reserve_space(now_ms())?;
    }
    if commit.storage.wants_wal_file() {
        ask_for_wal_file(commit)?;
    }
    if commit.storage.wants_flush() {
        commit.flusher.ask(false);
    }
    if standby::is_wanted(commit) {
        commit.standby.ask(false);
        if commit.storage.wants_flush_beside_stall() {
            commit.storage.ask_for_sync(commit.storage.appended_lsn());
            commit.committer.ask(false);
        }
    }
    commit.maintenance.wake_if_needed(&commit.storage);
    Ok(())
}

/// Has the next file of the write-ahead log allocated: by its thread, or here if none runs.
pub(super) fn ask_for_wal_file(commit: &GroupCommit) -> Result<(), Fatal> {
    commit.standby.ask(false);
    if commit.allocator.ask(false) { Ok(()) } else { allocate_wal_file(commit) }
}

pub(super) fn allocate_wal_file(commit: &GroupCommit) -> Result<(), Fatal> {
    let allocated = commit.storage.allocate_wal_file();
    commit.announce_room();
    allocated
}

/// One commit of the write-ahead log. The storage wakes the reactors that wait for it.
pub(crate) fn commit_entries(commit: &GroupCommit) -> Result<Commit, Fatal> {
    let began = Instant::now();
    let committed = commit.storage.commit()?;
    if matches!(committed, Commit::Done { .. }) {
        commit.metrics.wal_sync.observe(began.elapsed());
    }
    Ok(committed)
}

/// One round of large batches. The storage wakes the reactors that wait for it.
pub(crate) fn commit_segments(commit: &GroupCommit, sync: bool) -> Result<(), Fatal> {
    let began = Instant::now();
    match commit.storage.write_round(sync, now_ms()) {
        Ok(Commit::Done { .. }) => commit.metrics.wal_sync.observe(began.elapsed()),
        Ok(Commit::Busy) if !commit.committer.ask(false) => _ = commit_entries(commit)?,
        Ok(Commit::Idle | Commit::Busy) => {}
        Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
        Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {
            commit.retried_rounds.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(DESCRIPTOR_PAUSE);
            // A reactor that has tried this round would wait for ever.
            commit.segment_writer.ask(sync);
        }
    }
    commit.room.notify_waiters();
    after_commit(commit)
}

fn spawn_thread(
    commit: &Arc<GroupCommit>,
    name: &'static str,
    of: fn(&GroupCommit) -> &WriterThread,
    run: impl FnOnce(&GroupCommit) -> Result<(), Fatal> + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    of(commit).state.lock().threads += 1;
    let shared = Arc::clone(commit);
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let commit = shared;
        match catch_unwind(AssertUnwindSafe(|| run(&commit))) {
            Ok(Ok(())) => {}
            Ok(Err(fatal)) => commit.shutdown.fail(&fatal),
            Err(_) => commit
                .shutdown
                .fail(&format_args!("the thread `{name}` panicked; this is a bug, and the lines above show where")),
        }
        of(&commit).state.lock().threads -= 1;
    });
    if spawned.is_err() {
        of(commit).state.lock().threads -= 1;
    }
    spawned
}

fn write_segments(commit: &GroupCommit) -> Result<(), Fatal> {
    while commit.segment_writer.asked().is_some() {
        // Synced references ask for their sync themselves. A round that synced for others could wait for a background sync.
        commit_segments(commit, false)?;
        let has_more = commit.storage.has_unwritten_batches() || commit.storage.needs_synced_round();
        if has_more && !commit.shutdown.has_failed() {
            commit.segment_writer.ask(false);
        }
    }
    Ok(())
}

fn reserve_space(commit: &GroupCommit) -> Result<(), Fatal> {
    while commit.reserver.asked().is_some() {
        commit.storage.reserve_space(now_ms())?;
    }
    Ok(())
}

fn allocate_wal_files(commit: &GroupCommit) -> Result<(), Fatal> {
    while commit.allocator.asked().is_some() {
        allocate_wal_file(commit)?;
        commit.allocator_passes.fetch_add(1, Ordering::SeqCst);
    }
    Ok(())
}

fn flush(commit: &GroupCommit) -> Result<(), Fatal> {
    while let Some(syncs_all) = commit.flusher.asked() {
        if syncs_all {
            sync_appended(commit)?;
        } else {
            commit.storage.flush()?;
        }
        commit.room.notify_waiters();
        if commit.storage.wants_flush() && !commit.shutdown.has_failed() {
            commit.flusher.ask(false);
        }
    }
    Ok(())
}

fn sync_appended(commit: &GroupCommit) -> Result<(), Fatal> {
    match commit.storage.sync_appended() {
        Ok(()) => {}
        Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
        // The waiting tasks and reactors ask again.
        Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {
            std::thread::sleep(DESCRIPTOR_PAUSE);
            commit.wake_reactors();
        }
    }
    commit.synced.notify_waiters();
    commit.maintenance.wake_if_needed(&commit.storage);
    Ok(())
}

fn commit_groups(commit: &GroupCommit) -> Result<(), Fatal> {
    while commit.committer.asked().is_some() {
        while matches!(commit_entries(commit)?, Commit::Done { .. }) {
            after_commit(commit)?;
            // Entries that came meanwhile do not wait until their reactor has been woken and has asked again.
            if !commit.storage.has_awaited_entries() {
                break;
            }
        }
    }
    Ok(())
}
