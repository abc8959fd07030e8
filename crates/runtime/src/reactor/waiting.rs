//! Queues of things that wait for a position of the write-ahead log.

use std::cell::RefCell;
use std::collections::VecDeque;

use chronik_log::Lsn;

use super::Position;
use crate::commit::GroupCommit;

/// The work that a position waits for. Each has its own queues, so that a slow one delays no other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// A commit of the write-ahead log.
    Commit,
    /// A round of large batches too.
    Round,
    /// A sync of large batches of `interval`. It may wait for a background sync, so the flusher does it (ADR 0117).
    Flush,
}

impl Awaited {
    #[inline]
    pub(super) fn of(position: Position, commit: &GroupCommit) -> Self {
        if !position.needs_segments {
            Awaited::Commit
        } else if position.durable && !commit.storage.rounds_sync_up_to(position.reference_lsn) {
            Awaited::Flush
        } else {
            Awaited::Round
        }
    }
}

/// The highest `lsn` and `reference_lsn` with which a [`Position`] of one kind is reached.
#[derive(Clone, Copy)]
pub(super) struct Reached {
    lsn: Lsn,
    reference_lsn: Lsn,
}

impl Reached {
    #[inline]
    pub(super) fn of(commit: &GroupCommit, durable: bool, needs_segments: bool) -> Self {
        if durable && needs_segments {
            let storage = &commit.storage;
            Reached { lsn: storage.entries_lsn(true).min(storage.written_lsn()), reference_lsn: storage.durable_lsn() }
        } else {
            Reached { lsn: commit.reached(durable, needs_segments), reference_lsn: Lsn::MAX }
        }
    }

    #[inline]
    pub(super) fn covers(self, lsn: Lsn, reference_lsn: Lsn) -> bool {
        lsn <= self.lsn && reference_lsn <= self.reference_lsn
    }
}

/// One queue for each kind of [`Position`], in the order of arrival.
pub(super) struct Waiting<T>([[Queue<T>; 2]; 3]);

/// Items with the `lsn` and the `reference_lsn` of their positions.
type Queue<T> = RefCell<VecDeque<(Lsn, Lsn, T)>>;

impl<T> Default for Waiting<T> {
    fn default() -> Self {
        Waiting(Default::default())
    }
}

impl<T> Waiting<T> {
    pub(super) fn push(&self, awaited: Awaited, position: Position, item: T) {
        self.queue(position.durable, awaited).borrow_mut().push_back((position.lsn, position.reference_lsn, item));
    }

    /// Returns the position that the first item of a queue waits for.
    pub(super) fn first(&self, durable: bool, awaited: Awaited) -> Option<Lsn> {
        self.queue(durable, awaited).borrow().front().map(|(lsn, ..)| *lsn)
    }

    pub(super) fn is_empty(&self, awaited: Awaited) -> bool {
        self.0[awaited as usize].iter().all(|queue| queue.borrow().is_empty())
    }

    /// Releases the items up to `reached` from a queue. Returns whether some are left.
    pub(super) fn release(
        &self,
        durable: bool,
        awaited: Awaited,
        reached: Reached,
        mut release: impl FnMut(Lsn, T),
    ) -> bool {
        let mut queue = self.queue(durable, awaited).borrow_mut();
        while let Some((lsn, _, item)) = queue.pop_front_if(|(lsn, reference, _)| reached.covers(*lsn, *reference)) {
            release(lsn, item);
        }
        !queue.is_empty()
    }

    /// Removes all items, whatever they wait for.
    pub(super) fn clear(&self, release: impl FnMut(T)) {
        self.0.iter().flatten().flat_map(RefCell::take).map(|(.., item)| item).for_each(release);
    }

    fn queue(&self, durable: bool, awaited: Awaited) -> &Queue<T> {
        &self.0[awaited as usize][usize::from(durable)]
    }
}
