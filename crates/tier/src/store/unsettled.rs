//! Counts the changes that may still take effect after their caller has gone on, such as a deletion without an answer whose retry
//! has succeeded.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Clones share their count.
#[derive(Clone, Debug, Default)]
pub(super) struct Unsettled(Arc<AtomicU64>);

/// A change on its way. It counts as unsettled if it is dropped.
pub(crate) struct Change<'a>(Option<&'a AtomicU64>);

impl Unsettled {
    pub(super) fn count(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub(super) fn begin(&self) -> Change<'_> {
        Change(Some(&self.0))
    }
}

impl Change<'_> {
    /// The store has carried it out, has refused it, or has never got it.
    pub(crate) fn settle(mut self) {
        self.0 = None;
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        if let Some(count) = self.0 {
            count.fetch_add(1, Relaxed);
        }
    }
}
