//! Threads that write for the reactors, so that these can read on meanwhile: one commits large groups of the write-ahead log, one
//! writes large batches to their segments (ADR 0026), and one syncs records early that do not wait for a sync.
//!
//! A reactor commits inline: a hand-off costs more than what a small write makes others wait for. A group of half a megabyte is the
//! other way round. Its write takes several times as long as the hand-off, and the peer that sends so fast fills the socket meanwhile and has to stop.
//!
//! Each of the first two is to a reactor what another reactor is that holds the commit lock: it wakes all who wait when it is done (see
//! `Signal` in `reactor.rs`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::{Commit, Fatal, UpkeepError};
use parking_lot::{Condvar, Mutex};

use crate::node::{Node, now_ms};

/// Groups of at least so many bytes are handed over.
pub(super) const LARGE_GROUP_BYTES: u64 = 512 << 10;

/// How long the segment writer waits for a file descriptor before it tries again.
const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(50);

/// The way to one of the threads.
#[derive(Default)]
pub(crate) struct Committer {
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

impl Committer {
    /// Hands the group that waits now to the committer's thread, if it is large and there is one. With `sync` all that is written then
    /// is synced too, whatever the group itself asks for.
    ///
    /// The caller has said before that it waits (`Signal`), and is woken after the commit.
    pub(crate) fn takes_over(&self, node: &Node, sync: bool) -> bool {
        node.storage.unwritten_bytes() >= LARGE_GROUP_BYTES && self.ask(sync)
    }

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

/// Starts the thread for large groups. It ends with [`Committer::stop`].
pub(crate) fn spawn(node: &Arc<Node>) -> std::io::Result<JoinHandle<()>> {
    spawn_thread(node, "commit", |node| &node.committer, commit_groups)
}

/// Starts the thread for large batches. It ends with [`Committer::stop`].
pub(crate) fn spawn_segment_writer(node: &Arc<Node>) -> std::io::Result<JoinHandle<()>> {
    spawn_thread(node, "segments", |node| &node.segment_writer, write_segments)
}

/// Starts the thread for early syncs. It ends with [`Committer::stop`].
pub(crate) fn spawn_flusher(node: &Arc<Node>) -> std::io::Result<JoinHandle<()>> {
    spawn_thread(node, "flush", |node| &node.flusher, flush)
}

/// Wakes the background threads for which a commit has left work.
pub(super) fn after_commit(node: &Node) {
    if node.storage.wants_flush() {
        node.flusher.ask(true);
    }
    node.upkeep.ring_if_needed(&node.storage);
}

/// One round of large batches. The storage wakes the reactors that wait for it.
pub(super) fn commit_segments(node: &Node, sync: bool) -> Result<(), Fatal> {
    let began = Instant::now();
    match node.storage.commit_segments(sync, now_ms()) {
        Ok(Commit::Done { .. }) => node.metrics.wal_sync.observe(began.elapsed()),
        Ok(Commit::Idle | Commit::Busy) => {}
        Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
        Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {
            std::thread::sleep(DESCRIPTOR_PAUSE);
            // A reactor that has tried this round would wait for ever.
            node.segment_writer.ask(sync);
        }
    }
    node.room.notify_waiters();
    after_commit(node);
    Ok(())
}

fn spawn_thread(
    node: &Arc<Node>,
    name: &'static str,
    of: fn(&Node) -> &Committer,
    run: fn(&Node) -> Result<(), Fatal>,
) -> std::io::Result<JoinHandle<()>> {
    of(node).state.lock().runs = true;
    let thread_node = Arc::clone(node);
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let node = thread_node;
        match catch_unwind(AssertUnwindSafe(|| run(&node))) {
            Ok(Ok(())) => {}
            Ok(Err(fatal)) => node.fail(&fatal),
            Err(_) => {
                node.fail(&format_args!("the thread `{name}` panicked; this is a bug, and the lines above show where"))
            }
        }
        of(&node).state.lock().runs = false;
    });
    if spawned.is_err() {
        of(node).state.lock().runs = false;
    }
    spawned
}

fn write_segments(node: &Node) -> Result<(), Fatal> {
    while let Some(sync) = node.segment_writer.asked() {
        commit_segments(node, sync)?;
        if node.storage.has_segment_work() && !node.has_failed() {
            node.segment_writer.ask(false);
        }
    }
    Ok(())
}

fn flush(node: &Node) -> Result<(), Fatal> {
    while node.flusher.asked().is_some() {
        node.storage.flush()?;
    }
    Ok(())
}

fn commit_groups(node: &Node) -> Result<(), Fatal> {
    while let Some(sync) = node.committer.asked() {
        // A reactor that commits at this moment wakes those that wait itself, and they ask again.
        let began = Instant::now();
        let committed = node.storage.commit()?;
        if matches!(committed, Commit::Done { .. }) {
            node.metrics.wal_sync.observe(began.elapsed());
        }
        if committed != Commit::Busy {
            if sync {
                node.storage.sync_entries()?;
            }
            node.wake_reactors(None);
        }
        after_commit(node);
    }
    Ok(())
}
