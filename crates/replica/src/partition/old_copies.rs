//! The logs of tiered partitions that are no replica any more, and stay until the store has shown their records (ADR 0127).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use chronik_runtime::stores::{Store, StoreIndex};
use chronik_state::ids::LogId;
use chronik_state::metadata::Partition;
use chronik_state::stores::HeldCopy;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The log of a partition in one data directory.
pub(crate) type OldCopy = (StoreIndex, LogId);

/// The result of the last check of an old copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checked {
    /// The store has not shown all its records, or has not been asked yet.
    Kept,
    /// The same because the whole store fails. The node has yet to cut off the records that are not tiered.
    InOutage,
    /// The store has all its records, so the node deletes it.
    Found,
}

/// See the module.
#[derive(Default)]
pub(crate) struct OldCopies {
    copies: Mutex<BTreeMap<OldCopy, Checked>>,
    pub(crate) has_unchecked: Notify,
    pub(crate) has_checked: Notify,
}

impl OldCopies {
    /// Asks for the check of a copy.
    pub(crate) fn add(&self, copy: OldCopy) {
        if let Entry::Vacant(entry) = self.copies.lock().entry(copy) {
            entry.insert(Checked::Kept);
            self.has_unchecked.notify_one();
        }
    }

    pub(crate) fn contains(&self, copy: OldCopy) -> bool {
        self.copies.lock().contains_key(&copy)
    }

    /// Forgets a copy that is a replica again.
    pub(crate) fn remove(&self, copy: OldCopy) {
        if self.copies.lock().remove(&copy).is_some() {
            // The next round of checks ends its report.
            self.has_unchecked.notify_one();
        }
    }

    pub(crate) fn unchecked(&self) -> Vec<OldCopy> {
        self.copies.lock().iter().filter(|(_, checked)| **checked != Checked::Found).map(|(copy, _)| *copy).collect()
    }

    pub(crate) fn note(&self, copy: OldCopy, checked: Checked) {
        self.copies.lock().entry(copy).and_modify(|known| *known = checked);
        self.has_checked.notify_one();
    }

    /// Repeats the signal for the results that have waited for a replica which was behind.
    pub(crate) fn remind(&self) {
        if !self.copies.lock().is_empty() {
            self.has_checked.notify_one();
        }
    }

    /// Returns the copies to delete or to cut, each once.
    pub(crate) fn take_due(&self, is_busy: impl Fn(LogId) -> bool) -> Vec<(OldCopy, Checked)> {
        let mut due = Vec::new();
        self.copies.lock().retain(|copy, checked| {
            if *checked == Checked::Kept || is_busy(copy.1) {
                return true;
            }
            due.push((*copy, *checked));
            std::mem::replace(checked, Checked::Kept) != Checked::Found
        });
        due
    }
}

/// A store without the log has an empty copy.
pub(crate) fn held_copy(store: &Store, id: LogId, partition: &Partition) -> HeldCopy {
    let Some(log) = store.storage.log(id) else { return HeldCopy::default() };
    let (end_offset, segments) = (log.log_end_offset(), store.storage.damaged_segments());
    let damaged = segments.iter().filter(|segment| segment.log == id).map(|segment| segment.base).collect();
    // The stored high watermark may be old.
    let committed_offset = if partition.replicas.len() == 1 { end_offset } else { log.high_watermark() };
    let (epochs, start_offset) = (Arc::unwrap_or_clone(log.epochs()), log.log_start_offset());
    let given_up = store
        .storage
        .given_up_offsets()
        .into_iter()
        .filter(|(log, _)| *log == id)
        .map(|(_, offsets)| offsets)
        .collect();
    HeldCopy { epochs, start_offset, end_offset, committed_offset, damaged, given_up }
}
