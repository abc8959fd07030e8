//! The commit task of a reactor, and the appends that wait for it.

use std::cell::{Cell, LazyCell};
use std::convert::Infallible;
use std::ops::Deref;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use chronik_log::{Begun, Fatal, Lsn, UpkeepError};
use tokio::task::JoinHandle;

use super::waiting::{Awaited, Reached, Waiting};
use super::{Position, Reactor};
use crate::clock::{now_ms, steady_ms};
use crate::commit::writer::{self, LARGE_GROUP_BYTES};
use crate::stores::{FIRST_STORE, Store, StoreIndex, Stores};
use crate::task::{catch_panic, spawn_local};

/// A partition, as far as the commit task needs it. It is a type parameter, so that the path of a record has no virtual call.
pub trait Confirm: 'static {
    /// Confirms that the log has the partition's records below `end_offset`, up to `lsn`: synced if `durable`, else
    /// written. All partitions of a commit share one reading of [`steady_ms`].
    fn confirm(self: &Arc<Self>, lsn: Lsn, end_offset: i64, durable: bool, now_ms: &LazyCell<i64>);
}

/// For a thread that appends to no partition.
impl Confirm for Infallible {
    fn confirm(self: &Arc<Self>, _: Lsn, _: i64, _: bool, _: &LazyCell<i64>) {
        match **self {}
    }
}

/// A [`Reactor`], and the partitions that wait for its commits to confirm their appends.
pub struct CommitQueue<P> {
    reactor: Rc<Reactor>,
    partitions: Waiting<(Arc<P>, i64)>,
    /// Those of [`Stores::others`], in the queue of the first store.
    others: Vec<Rc<Self>>,
}

impl<P> Deref for CommitQueue<P> {
    type Target = Reactor;

    fn deref(&self) -> &Reactor {
        &self.reactor
    }
}

impl<P: Confirm> CommitQueue<P> {
    /// Creates the reactor with this index on the current thread. No commit happens before [`CommitQueue::spawn_commit_task`].
    pub fn new(stores: &Arc<Stores>, index: usize) -> Rc<Self> {
        let create = |store: &Store, others: Vec<Rc<Self>>| {
            let reactor = Reactor {
                stores: Arc::clone(stores),
                store: store.index,
                others: others.iter().map(|other| Rc::clone(&other.reactor)).collect(),
                commit: Arc::clone(&store.commit),
                index,
                waiters: Waiting::default(),
                has_looked: Cell::new(false),
            };
            Rc::new(CommitQueue { reactor: Rc::new(reactor), partitions: Waiting::default(), others })
        };
        create(stores.first(), stores.others().iter().map(|store| create(store, Vec::new())).collect())
    }

    /// Starts the commit task. It runs until it is aborted or the thread's event loop ends.
    pub fn spawn_commit_task(self: &Rc<Self>) -> JoinHandle<()> {
        self.others.iter().for_each(|other| drop(other.spawn_commit_task()));
        let queue = Rc::clone(self);
        spawn_local(async move {
            if let Err(reason) = catch_panic(pin!(Rc::clone(&queue).commit_loop())).await {
                // No other task writes the appends of this thread.
                queue.stores.first().shutdown.fail(&format_args!("the commit task panicked; this is a bug: {reason}"));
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
        Appends { queue: self, stores: 0 }
    }

    /// The commit task of a further store. It never calls the disk: one that hangs would stop the clients of all stores.
    async fn hand_over_loop(&self) {
        let store = self.stores.at(self.store);
        loop {
            let mut offline = pin!(store.until_offline());
            loop {
                tokio::select! {
                    biased;
                    () = &mut offline => break,
                    () = self.signal().wake.notified() => self.hand_over(),
                }
            }
            crate::readers::renew_limits();
            while store.is_offline() {
                self.partitions.clear(drop);
                self.waiters.clear(|waiter| waiter.notify_one());
                self.has_looked.set(true);
                self.signal().waiting.store(false, Ordering::SeqCst);
                self.signal().wake.notified().await;
            }
            // The first append after a stall has woken this task.
            self.hand_over();
        }
    }

    /// As [`CommitQueue::commit`], with the writer threads only.
    fn hand_over(&self) {
        self.release();
        let (storage, sync) = (&self.commit.storage, self.ask_for_syncs());
        let has_round = (sync || storage.has_unwritten_batches()) && self.commit.segment_writer.ask(sync);
        if self.waits(Awaited::Commit) || !has_round && storage.unwritten_bytes() > 0 {
            self.commit.committer.ask(false);
        }
        self.has_looked.set(true);
    }

    async fn commit_loop(self: Rc<Self>) {
        if self.store != FIRST_STORE {
            return self.hand_over_loop().await;
        }
        self.signal().attach();
        loop {
            let signal = self.signal();
            signal.wake.notified().await;
            // A probe must not send an idle thread to a disk that may hang.
            if signal.answer() && !signal.waiting.load(Ordering::SeqCst) {
                continue;
            }
            if let Err(fatal) = self.commit() {
                return self.commit.shutdown.fail(&fatal);
            }
        }
    }

    /// Commits once, or hands that over, and releases the appends that the log covers then. The commit task calls this.
    pub fn commit(&self) -> Result<(), Fatal> {
        // Before the hand-over: what it leaves is still said to wait, and so is woken.
        self.release();
        let (storage, sync) = (&self.commit.storage, self.ask_for_syncs());
        // A round commits the write-ahead log too.
        let has_round = self.commit_segments(sync)?;
        if self.waits(Awaited::Commit) || !has_round && storage.unwritten_bytes() > 0 {
            self.commit_entries()?;
        }
        self.release();
        self.has_looked.set(true);
        writer::after_commit(&self.commit)
    }

    /// Requests the syncs that waiting appends need. Returns whether they need a round with a sync.
    ///
    /// An append may not have asked for a sync itself: its topic has changed, it is a retry's original, or it shares a request with
    /// records that are synced.
    fn ask_for_syncs(&self) -> bool {
        let after_round = self.first_durable(Awaited::Round);
        if let Some(lsn) = self.first_durable(Awaited::Commit).max(after_round) {
            self.commit.storage.ask_for_sync(lsn);
        }
        let lacks_flusher = self.waits(Awaited::Flush) && !self.commit.flusher.ask(true);
        after_round.is_some() || lacks_flusher
    }

    /// Writes the batches of references, or hands them over. Returns whether a round has done or will do that.
    fn commit_segments(&self, sync: bool) -> Result<bool, Fatal> {
        let storage = &self.commit.storage;
        if !sync && !storage.has_unwritten_batches() {
            return Ok(false);
        }
        if !sync {
            match self.at_disk(|| storage.write_short_round(now_ms())) {
                Ok(true) => {
                    self.commit.announce_room();
                    return Ok(false);
                }
                Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
                Ok(false) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {}
            }
        }
        if !self.commit.segment_writer.ask(sync) {
            self.at_disk(|| writer::commit_segments(&self.commit, sync))?;
        }
        Ok(true)
    }

    fn at_disk<T>(&self, call: impl FnOnce() -> T) -> T {
        let signal = self.signal();
        signal.at_disk.store(true, Ordering::Relaxed);
        let done = call();
        signal.at_disk.store(false, Ordering::Relaxed);
        done
    }

    /// Writes to the page cache here. It waits for the disk only if that is measured to be shorter than a hand-off is worth.
    fn commit_entries(&self) -> Result<(), Fatal> {
        let (storage, began) = (&self.commit.storage, Instant::now());
        match self.at_disk(|| storage.begin_commit(false))? {
            Begun::NeedsDisk => {}
            Begun::Written => {
                self.commit.metrics.wal_sync.observe(began.elapsed());
                return Ok(());
            }
            Begun::Open(open) => return open.finish(),
            Begun::Idle | Begun::Busy => return Ok(()),
        }
        let is_short = storage.unwritten_bytes() < LARGE_GROUP_BYTES && storage.is_commit_short();
        if is_short || !self.commit.committer.ask(false) {
            self.at_disk(|| writer::commit_entries(&self.commit))?;
        }
        Ok(())
    }

    fn waits(&self, awaited: Awaited) -> bool {
        !self.partitions.is_empty(awaited) || !self.waiters.is_empty(awaited)
    }

    /// Returns the first position that has to be synced.
    fn first_durable(&self, awaited: Awaited) -> Option<Lsn> {
        let (partition, waiter) = (self.partitions.first(true, awaited), self.waiters.first(true, awaited));
        partition.into_iter().chain(waiter).min()
    }

    /// Releases all that the log has covered. The rest waits for the thread that is committing now, which wakes this one.
    fn release(&self) {
        let mut left = false;
        for awaited in [Awaited::Flush, Awaited::Round, Awaited::Commit] {
            if self.waits(awaited) {
                left |= self.release_queue(true, awaited);
                left |= self.release_queue(false, awaited);
            }
        }
        if !left {
            self.signal().waiting.store(false, Ordering::SeqCst);
        }
    }

    /// Returns whether something is left in the queue.
    fn release_queue(&self, durable: bool, awaited: Awaited) -> bool {
        let reached = Reached::of(&self.commit, durable, awaited != Awaited::Commit);
        // Partitions first: a producer that gets its acknowledgement may fetch the record at once.
        let clock: LazyCell<i64> = LazyCell::new(steady_ms);
        let confirm = |lsn, (partition, end_offset): (Arc<P>, i64)| partition.confirm(lsn, end_offset, durable, &clock);
        self.partitions.release(durable, awaited, reached, confirm)
            | self.waiters.release(durable, awaited, reached, |_, waiter| waiter.notify_one())
    }
}

/// The appends of one request. Dropping this requests their commit, also after a panic.
pub struct Appends<'a, P> {
    queue: &'a CommitQueue<P>,
    /// A bit for each store that needs a commit.
    stores: u128,
}

impl<P> Appends<'_, P> {
    /// Confirms the records of `partition` below `end_offset` ([`Confirm`]) once the log has reached `position`.
    pub fn confirm_at(&mut self, position: Position, partition: &Arc<P>, end_offset: i64) {
        let queue = position.store.checked_sub(1).map_or(self.queue, |other| &*self.queue.others[usize::from(other)]);
        queue.partitions.push(Awaited::of(position, &queue.commit), position, (Arc::clone(partition), end_offset));
        self.stores |= 1 << position.store;
    }
}

impl<P> Drop for Appends<'_, P> {
    fn drop(&mut self) {
        while self.stores != 0 {
            self.queue.of(self.stores.trailing_zeros() as StoreIndex).ask_for_commit();
            self.stores &= self.stores - 1;
        }
    }
}
