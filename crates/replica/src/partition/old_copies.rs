//! The logs of tiered partitions that are no replica any more, and stay until the store has shown their records (ADR 0127).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use chronik_runtime::stores::StoreIndex;
use chronik_state::ids::LogId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The log of a partition in one data directory.
pub(crate) type OldCopy = (StoreIndex, LogId);

/// See the module.
#[derive(Default)]
pub(crate) struct OldCopies {
    /// Each with whether it is checked.
    copies: Mutex<BTreeMap<OldCopy, bool>>,
    pub(crate) has_unchecked: Notify,
    pub(crate) has_checked: Notify,
}

impl OldCopies {
    /// Asks for the check of a copy.
    pub(crate) fn add(&self, copy: OldCopy) {
        if let Entry::Vacant(entry) = self.copies.lock().entry(copy) {
            entry.insert(false);
            self.has_unchecked.notify_one();
        }
    }

    pub(crate) fn contains(&self, copy: OldCopy) -> bool {
        self.copies.lock().contains_key(&copy)
    }

    /// Forgets a copy that is a replica again.
    pub(crate) fn remove(&self, copy: OldCopy) {
        self.copies.lock().remove(&copy);
    }

    pub(crate) fn unchecked(&self) -> Vec<OldCopy> {
        self.copies.lock().iter().filter(|(_, is_checked)| !**is_checked).map(|(copy, _)| *copy).collect()
    }

    /// Allows the deletion of a copy.
    pub(crate) fn note_checked(&self, copy: OldCopy) {
        self.copies.lock().entry(copy).and_modify(|is_checked| *is_checked = true);
        self.has_checked.notify_one();
    }

    pub(crate) fn take_checked(&self) -> Vec<OldCopy> {
        self.copies.lock().extract_if(.., |_, is_checked| *is_checked).map(|(copy, _)| copy).collect()
    }
}
