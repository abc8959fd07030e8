//! Queues of things that wait for a position of the write-ahead log.

use std::cell::RefCell;
use std::collections::VecDeque;

use chronik_log::Lsn;

use super::Position;

/// One queue for each kind of [`Position`], in the order of arrival.
pub(super) struct Waiting<T>([[RefCell<VecDeque<(Lsn, T)>>; 2]; 2]);

impl<T> Default for Waiting<T> {
    fn default() -> Self {
        Waiting(Default::default())
    }
}

impl<T> Waiting<T> {
    pub(super) fn push(&self, position: Position, item: T) {
        self.queue(position.durable, position.needs_segments).borrow_mut().push_back((position.lsn, item));
    }

    /// Returns the position that the first item of a queue waits for.
    pub(super) fn first(&self, durable: bool, needs_segments: bool) -> Option<Lsn> {
        self.queue(durable, needs_segments).borrow().front().map(|(lsn, _)| *lsn)
    }

    pub(super) fn is_empty(&self, needs_segments: bool) -> bool {
        self.0[usize::from(needs_segments)].iter().all(|queue| queue.borrow().is_empty())
    }

    /// Releases the items up to `reached` from its queue. Returns whether some are left.
    pub(super) fn release(&self, reached: Position, mut release: impl FnMut(Lsn, T)) -> bool {
        let mut queue = self.queue(reached.durable, reached.needs_segments).borrow_mut();
        while let Some((lsn, item)) = queue.pop_front_if(|(lsn, _)| *lsn <= reached.lsn) {
            release(lsn, item);
        }
        !queue.is_empty()
    }

    /// Removes all items, whatever they wait for.
    pub(super) fn clear(&self, release: impl FnMut(T)) {
        self.0.iter().flatten().flat_map(RefCell::take).map(|(_, item)| item).for_each(release);
    }

    fn queue(&self, durable: bool, needs_segments: bool) -> &RefCell<VecDeque<(Lsn, T)>> {
        &self.0[usize::from(needs_segments)][usize::from(durable)]
    }
}
