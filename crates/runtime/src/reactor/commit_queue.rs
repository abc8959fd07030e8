//! The commit task of a reactor, and the appends that wait for it.

use std::cell::Cell;
use std::convert::Infallible;
use std::ops::Deref;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use chronik_log::{Commit, Fatal, Lsn};
use tokio::task::JoinHandle;

use super::waiting::Waiting;
use super::{Position, Reactor};
use crate::commit::GroupCommit;
use crate::commit::writer::{self, LARGE_GROUP_BYTES};
use crate::task::{catch_panic, spawn_local};

/// A partition, as far as the commit task needs it. It is a type parameter, so that the path of a record has no virtual call.
pub trait Confirm: 'static {
    /// Confirms that the log has the partition's records below `end_offset`, up to `lsn`: synced if `durable`, else
    /// written.
    fn confirm(self: &Arc<Self>, lsn: Lsn, end_offset: i64, durable: bool);
}

/// For a thread that appends to no partition.
impl Confirm for Infallible {
    fn confirm(self: &Arc<Self>, _: Lsn, _: i64, _: bool) {
        match **self {}
    }
}

/// A [`Reactor`], and the partitions that wait for its commits to confirm their appends.
pub struct CommitQueue<P> {
    reactor: Rc<Reactor>,
    partitions: Waiting<(Arc<P>, i64)>,
}

impl<P> Deref for CommitQueue<P> {
    type Target = Reactor;

    fn deref(&self) -> &Reactor {
        &self.reactor
    }
}

impl<P: Confirm> CommitQueue<P> {
    /// Creates the reactor with this index on the current thread. No commit happens before [`CommitQueue::spawn_commit_task`].
    pub fn new(commit: Arc<GroupCommit>, index: usize) -> Rc<Self> {
        let reactor = Reactor { commit, index, waiters: Waiting::default(), rests: Cell::new(false) };
        Rc::new(CommitQueue { reactor: Rc::new(reactor), partitions: Waiting::default() })
    }

    /// Starts the commit task. It runs until it is aborted or the thread's event loop ends.
    pub fn spawn_commit_task(self: &Rc<Self>) -> JoinHandle<()> {
        let queue = Rc::clone(self);
        spawn_local(async move {
            if let Err(reason) = catch_panic(pin!(Rc::clone(&queue).commit_loop())).await {
                // No other task writes the appends of this thread.
                queue.commit.shutdown.fail(&format_args!("the commit task panicked; this is a bug: {reason}"));
            }
        })
    }

    /// Returns the reactor, for a part that appends to no partition.
    pub fn reactor(&self) -> &Rc<Reactor> {
        &self.reactor
    }

    /// Confirms the records of `partition` below `end_offset` ([`Confirm`]) once the log has reached `position`.
    pub fn confirm_at(&self, position: Position, partition: &Arc<P>, end_offset: i64) {
        self.appends().confirm_at(position, partition, end_offset);
    }

    /// Begins appends that share a commit, however often the thread serves other connections between them.
    pub fn appends(&self) -> Appends<'_, P> {
        Appends { queue: self, need_commit: false }
    }

    async fn commit_loop(self: Rc<Self>) {
        loop {
            let signal = self.signal();
            signal.wake.notified().await;
            signal.answer();
            match self.commit() {
                Ok(()) => {}
                Err(fatal) => return self.commit.shutdown.fail(&fatal),
            }
            writer::after_commit(&self.commit);
        }
    }

    /// Commits once, and releases the appends that the log covers then. The commit task calls this.
    pub fn commit(&self) -> Result<(), Fatal> {
        // Before the hand-over: what it leaves is still said to wait, and so is woken.
        self.release();
        let needs_round = self.waits(true) || self.commit.storage.has_segment_work();
        if needs_round {
            self.commit_segments()?;
        }
        // A round commits the write-ahead log too.
        if !needs_round || self.waits(false) {
            self.commit_entries()?;
        }
        self.rests.set(!self.waits(false) && self.waits(true));
        Ok(())
    }

    /// A short round is cheaper here than a hand-off. Either way, its end wakes this thread.
    fn commit_segments(&self) -> Result<(), Fatal> {
        let sync = self.first_durable(true).is_some();
        let is_short = !sync && self.commit.storage.is_round_short(LARGE_GROUP_BYTES);
        if !is_short && self.commit.segment_writer.ask(sync) {
            return Ok(());
        }
        self.at_disk(|| writer::commit_segments(&self.commit, sync))
    }

    fn at_disk<T>(&self, call: impl FnOnce() -> T) -> T {
        let signal = self.signal();
        signal.at_disk.store(true, Ordering::Relaxed);
        let done = call();
        signal.at_disk.store(false, Ordering::Relaxed);
        done
    }

    fn commit_entries(&self) -> Result<(), Fatal> {
        if self.commit.storage.unwritten_bytes() >= LARGE_GROUP_BYTES
            && self.commit.committer.ask(self.waits_for_sync())
        {
            return Ok(());
        }
        let began = Instant::now();
        match self.at_disk(|| self.commit.storage.commit())? {
            Commit::Busy => {
                self.release();
                return Ok(());
            }
            Commit::Done { .. } => self.commit.metrics.wal_sync.observe(began.elapsed()),
            Commit::Idle => {}
        }
        self.release();
        if self.waits(false) {
            // All of it is written, so what is left waits for a sync that nobody else may ever ask for: it was appended
            // when its topic did not, and is a retry's original, or shares a request with records that do.
            self.commit.storage.sync_entries()?;
            self.release();
        }
        // Also after a commit that found nothing: whoever came meanwhile found the log taken.
        self.commit.wake_reactors(Some(self.index));
        Ok(())
    }

    /// True if something that is written already has to be synced. While large groups keep coming, this thread does not come to
    /// ask for it itself.
    fn waits_for_sync(&self) -> bool {
        self.first_durable(false).is_some_and(|first| first <= self.commit.storage.entries_lsn(false))
    }

    fn waits(&self, needs_segments: bool) -> bool {
        !self.partitions.is_empty(needs_segments) || !self.waiters.is_empty(needs_segments)
    }

    /// Returns the first position that has to be synced.
    fn first_durable(&self, needs_segments: bool) -> Option<Lsn> {
        let (partition, waiter) =
            (self.partitions.first(true, needs_segments), self.waiters.first(true, needs_segments));
        partition.into_iter().chain(waiter).min()
    }

    /// Releases all that the log has covered. The rest waits for the thread that is committing now, which wakes this one.
    fn release(&self) {
        let mut left = false;
        for needs_segments in [true, false] {
            if self.waits(needs_segments) {
                left |= self.release_queue(true, needs_segments);
                left |= self.release_queue(false, needs_segments);
            }
        }
        if !left {
            self.signal().waiting.store(false, Ordering::SeqCst);
        }
    }

    /// Returns whether something is left in the queue.
    fn release_queue(&self, durable: bool, needs_segments: bool) -> bool {
        let reached = Position { lsn: self.commit.reached(durable, needs_segments), durable, needs_segments };
        // Partitions first: a producer that gets its acknowledgement may fetch the record at once.
        let confirm = |lsn, (partition, end_offset): (Arc<P>, i64)| partition.confirm(lsn, end_offset, durable);
        self.partitions.release(reached, confirm) | self.waiters.release(reached, |_, waiter| waiter.notify_one())
    }
}

/// The appends of one request. Dropping this requests their commit, also after a panic.
pub struct Appends<'a, P> {
    queue: &'a CommitQueue<P>,
    need_commit: bool,
}

impl<P> Appends<'_, P> {
    /// Confirms the records of `partition` below `end_offset` ([`Confirm`]) once the log has reached `position`.
    pub fn confirm_at(&mut self, position: Position, partition: &Arc<P>, end_offset: i64) {
        self.queue.partitions.push(position, (Arc::clone(partition), end_offset));
        self.need_commit = true;
    }
}

impl<P> Drop for Appends<'_, P> {
    fn drop(&mut self) {
        if self.need_commit {
            self.queue.ask_for_commit();
        }
    }
}
