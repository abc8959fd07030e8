//! Counts the deletions that have got no answer. The store may still carry them out, also after a retry has succeeded.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Clones share their count.
#[derive(Clone, Debug, Default)]
pub(super) struct UnansweredDeletions(Arc<AtomicU64>);

/// A deletion on its way. It counts as unanswered if it is dropped.
pub(super) struct Sent<'a>(Option<&'a AtomicU64>);

impl UnansweredDeletions {
    pub(super) fn count(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub(super) fn send(&self) -> Sent<'_> {
        Sent(Some(&self.0))
    }
}

impl Sent<'_> {
    /// The store has carried it out, has refused it, or has never got it.
    pub(super) fn settle(mut self) {
        self.0 = None;
    }
}

impl Drop for Sent<'_> {
    fn drop(&mut self) {
        if let Some(count) = self.0 {
            count.fetch_add(1, Relaxed);
        }
    }
}
