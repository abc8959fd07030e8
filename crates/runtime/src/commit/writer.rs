//! Threads that write for the reactors, so that these can read on meanwhile: one commits large groups of the write-ahead log, one
//! writes large batches to their segments (ADR 0026), and one syncs records early that do not wait for a sync.
//!
//! A reactor commits inline: a hand-off costs more than what a small write makes others wait for. A group of half a megabyte is the
//! other way round. Its write takes several times as long as the hand-off, and the peer that sends so fast fills the socket meanwhile and has to stop.
//!
//! Each of the first two is to a reactor what another reactor is that holds the commit lock: it wakes all who wait when it is done (see
//! `signal.rs`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::{Commit, Fatal, UpkeepError};
use parking_lot::{Condvar, Mutex};

use super::GroupCommit;
use crate::clock::now_ms;

/// Groups of at least so many bytes are handed over.
pub(crate) const LARGE_GROUP_BYTES: u64 = 512 << 10;

/// How long the segment writer waits for a file descriptor before it tries again.
const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(50);

/// The way to one of the threads.
#[derive(Default)]
pub(crate) struct WriterThread {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The thread is there and listens.
    runs: bool,
    /// Somebody waits for a commit.
    asked: bool,
    /// Somebody waits for a sync of what was written before.
    sync_asked: bool,
    stops: bool,
}

impl WriterThread {
    /// Asks the thread for a commit, with `sync` for a durable one. False if it does not run.
    pub(crate) fn ask(&self, sync: bool) -> bool {
        let mut state = self.state.lock();
        if !state.runs {
            return false;
        }
        state.asked = true;
        state.sync_asked |= sync;
        self.changed.notify_one();
        true
    }

    /// Ends the thread, once it has done what it was asked for. Nobody may wait for a commit any more.
    pub(crate) fn stop(&self) {
        self.state.lock().stops = true;
        self.changed.notify_one();
    }

    /// Waits until somebody asks, and says whether for a sync as well; none if it is to end.
    fn asked(&self) -> Option<bool> {
        let mut state = self.state.lock();
        while !state.asked && !state.stops {
            self.changed.wait(&mut state);
        }
        let sync = std::mem::take(&mut state.sync_asked);
        std::mem::take(&mut state.asked).then_some(sync)
    }
}

/// Starts the threads for large groups, for large batches and for early syncs.
pub(super) fn spawn_all(commit: &Arc<GroupCommit>) -> std::io::Result<[JoinHandle<()>; 3]> {
    Ok([
        spawn_thread(commit, "commit", |commit| &commit.committer, commit_groups)?,
        spawn_thread(commit, "segments", |commit| &commit.segment_writer, write_segments)?,
        spawn_thread(commit, "flush", |commit| &commit.flusher, flush)?,
    ])
}

/// Wakes the background threads for which a commit has left work.
pub(crate) fn after_commit(commit: &GroupCommit) {
    if commit.storage.wants_flush() {
        commit.flusher.ask(true);
    }
    commit.maintenance.wake_if_needed(&commit.storage);
}

/// One round of large batches. The storage wakes the reactors that wait for it.
pub(crate) fn commit_segments(commit: &GroupCommit, sync: bool) -> Result<(), Fatal> {
    let began = Instant::now();
    match commit.storage.commit_segments(sync, now_ms()) {
        Ok(Commit::Done { .. }) => commit.metrics.wal_sync.observe(began.elapsed()),
        Ok(Commit::Idle | Commit::Busy) => {}
        Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
        Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {
            std::thread::sleep(DESCRIPTOR_PAUSE);
            // A reactor that has tried this round would wait for ever.
            commit.segment_writer.ask(sync);
        }
    }
    commit.room.notify_waiters();
    after_commit(commit);
    Ok(())
}

fn spawn_thread(
    commit: &Arc<GroupCommit>,
    name: &'static str,
    of: fn(&GroupCommit) -> &WriterThread,
    run: fn(&GroupCommit) -> Result<(), Fatal>,
) -> std::io::Result<JoinHandle<()>> {
    of(commit).state.lock().runs = true;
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
        of(&commit).state.lock().runs = false;
    });
    if spawned.is_err() {
        of(commit).state.lock().runs = false;
    }
    spawned
}

fn write_segments(commit: &GroupCommit) -> Result<(), Fatal> {
    while let Some(sync) = commit.segment_writer.asked() {
        commit_segments(commit, sync)?;
        if commit.storage.has_segment_work() && !commit.shutdown.has_failed() {
            commit.segment_writer.ask(false);
        }
    }
    Ok(())
}

fn flush(commit: &GroupCommit) -> Result<(), Fatal> {
    while commit.flusher.asked().is_some() {
        commit.storage.flush()?;
    }
    Ok(())
}

fn commit_groups(commit: &GroupCommit) -> Result<(), Fatal> {
    while let Some(sync) = commit.committer.asked() {
        // A reactor that commits at this moment wakes those that wait itself, and they ask again.
        let began = Instant::now();
        let committed = commit.storage.commit()?;
        if matches!(committed, Commit::Done { .. }) {
            commit.metrics.wal_sync.observe(began.elapsed());
        }
        if committed != Commit::Busy {
            if sync {
                commit.storage.sync_entries()?;
            }
            commit.wake_reactors(None);
        }
        after_commit(commit);
    }
    Ok(())
}
