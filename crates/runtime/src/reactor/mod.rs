//! A thread that appends, syncs and answers without handing a request on.
//!
//! Appends of one turn share one sync. A task that has appended waits here by log position. The commit task, which queues behind
//! all that the same turn made ready, writes and syncs inline on a fast disk, or hands that to a writer thread, and releases exactly what the
//! sync covers. When another thread is committing, this one is woken as soon as that ends and looks again. Appends that need their segment wait apart, for the
//! segment writer or the flusher, and hold up no others.
//!
//! Each store has its own queues and commit task. Those of the first store pass the positions of other stores on.

mod commit_queue;
mod waiting;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_log::{Appended, Lsn};
use tokio::sync::Notify;

use self::waiting::{Awaited, Reached, Waiting};
use crate::commit::{GroupCommit, Signal};
use crate::metrics::ThreadMetrics;
use crate::stores::{FIRST_STORE, Store, StoreIndex, Stores};

pub use self::commit_queue::{Appends, CommitQueue, Confirm};

/// The position that the write-ahead log must reach before an append is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The store of that log.
    pub store: StoreIndex,
    /// The log position behind the append.
    pub lsn: Lsn,
    /// The log must be synced up to there. Otherwise written is enough.
    pub durable: bool,
    /// The large batches before `lsn` must be written to their segments, and if `durable`, those before `reference_lsn` synced.
    pub needs_segments: bool,
    /// The end of the last reference that has to be synced, or any later position up to `lsn`.
    pub reference_lsn: Lsn,
}

impl Position {
    /// Returns the position that covers `appended`.
    pub fn of(store: StoreIndex, appended: &Appended, durable: bool) -> Self {
        let Appended { lsn, needs_segments, reference_lsn, .. } = *appended;
        Position { store, lsn, durable, needs_segments, reference_lsn }
    }

    /// Returns the position at which the entries before `lsn` are synced, and with `needs_segments` all large batches before it.
    pub fn synced(store: StoreIndex, lsn: Lsn, needs_segments: bool) -> Self {
        Position { store, lsn, durable: true, needs_segments, reference_lsn: lsn }
    }

    /// Joins the positions of two appends to one log. If one of them is `durable`, the result waits for the sync of both.
    pub fn and(self, other: Position) -> Self {
        assert_eq!(self.store, other.store, "positions of two stores have no order");
        Position {
            store: self.store,
            lsn: self.lsn.max(other.lsn),
            durable: self.durable || other.durable,
            needs_segments: self.needs_segments || other.needs_segments,
            reference_lsn: self.reference_lsn.max(other.reference_lsn),
        }
    }

    /// Returns a position that is reached only when both are, for the response to a request. They must be of one store. A large
    /// batch of `interval` is only written by then, so the result must not confirm a partition.
    #[inline]
    pub fn and_separately(self, other: Position) -> Self {
        let synced_lsn = |part: Position| if part.durable && part.needs_segments { part.reference_lsn } else { 0 };
        Position { reference_lsn: synced_lsn(self).max(synced_lsn(other)), ..self.and(other) }
    }

    /// Returns whether the log has reached the position. `commit` is that of its store.
    #[inline]
    pub fn is_reached(self, commit: &GroupCommit) -> bool {
        Reached::of(commit, self.durable, self.needs_segments).covers(self.lsn, self.reference_lsn)
    }
}

/// The error of a wait on a node that has failed, or on a store that is offline.
#[derive(Debug)]
pub struct NodeFailed;

/// Lets the tasks of one thread wait for the write-ahead log. It is never shared, so never locked. A [`CommitQueue`] creates it.
pub struct Reactor {
    stores: Arc<Stores>,
    /// The store of `commit` and `waiters`.
    store: StoreIndex,
    /// Those of [`Stores::others`], in the reactor of the first store.
    others: Vec<Rc<Reactor>>,
    commit: Arc<GroupCommit>,
    index: usize,
    waiters: Waiting<Rc<Notify>>,
    /// The commit task has run since the last append, so the next one has to wake it, also if earlier ones still wait.
    has_looked: Cell<bool>,
}

impl Reactor {
    /// Returns the index of this thread among the node's reactors.
    pub fn index(&self) -> usize {
        self.index
    }

    /// Returns the stores of the node.
    #[inline]
    pub fn stores(&self) -> &Stores {
        &self.stores
    }

    /// Returns the store of a partition or a position.
    #[inline]
    pub fn store(&self, index: StoreIndex) -> &Arc<Store> {
        self.stores.at(index)
    }

    /// Returns the counters of this thread.
    #[inline]
    pub fn metrics(&self) -> &ThreadMetrics {
        self.commit.metrics.thread(self.index)
    }

    /// Wakes `waiter` once the log has reached `position`, or its store is offline.
    pub fn wake_at(&self, position: Position, waiter: &Rc<Notify>) {
        let reactor = self.of(position.store);
        reactor.waiters.push(Awaited::of(position, &reactor.commit), position, Rc::clone(waiter));
        reactor.ask_for_commit();
    }

    /// Returns whether the log has reached `position`.
    #[inline]
    pub fn reached(&self, position: Position) -> bool {
        position.is_reached(&self.of(position.store).commit)
    }

    /// Waits until the log has reached `position`.
    ///
    /// # Errors
    /// If the node or the store failed: it never will.
    pub async fn until(&self, position: Position) -> Result<(), NodeFailed> {
        let waiter = Rc::new(Notify::new());
        let mut stopping = self.commit.shutdown.stopping();
        while !self.reached(position) {
            // Before waiting for a change: the failure may be older than the receiver of changes.
            if self.commit.shutdown.has_failed() || self.store(position.store).is_offline() {
                return Err(NodeFailed);
            }
            self.wake_at(position, &waiter);
            tokio::select! {
                () = waiter.notified() => {}
                _ = stopping.changed() => {}
            }
        }
        Ok(())
    }

    /// As [`Reactor::until`], for a durable position behind batches that may have asked for no sync. The flusher syncs
    /// everything before it.
    ///
    /// # Errors
    /// As those of [`Reactor::until`].
    pub async fn until_synced(&self, position: Position) -> Result<(), NodeFailed> {
        if position.needs_segments {
            self.store(position.store).wait_for_sync(position.lsn).await;
        }
        self.until(position).await
    }

    #[inline]
    fn of(&self, store: StoreIndex) -> &Reactor {
        if store == FIRST_STORE { self } else { &self.others[usize::from(store) - 1] }
    }

    #[inline]
    fn signal(&self) -> &Signal {
        &self.commit.signals()[self.index]
    }

    #[inline]
    fn ask_for_commit(&self) {
        let signal = self.signal();
        // Set before the commit task tries the lock: the thread that holds it looks here after letting go.
        if !signal.waiting.swap(true, Ordering::SeqCst) | self.has_looked.take() {
            signal.wake.notify_one();
        }
    }
}
