//! The logs of tiered partitions that are no replica any more, and stay until the store has shown their records (ADR 0127).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use chronik_runtime::stores::StoreIndex;
use chronik_state::ids::LogId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The log of a partition in one data directory.
pub(crate) type OldCopy = (StoreIndex, LogId);

/// The event after which the node deletes an old copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeptUntil {
    /// The store has shown all its records.
    Found,
    /// The same, or the store has failed. A move has just removed the replica, perhaps because an outage fills the disk.
    FoundOrOutage,
    /// It is due.
    Now,
}

/// See the module.
#[derive(Default)]
pub(crate) struct OldCopies {
    copies: Mutex<BTreeMap<OldCopy, KeptUntil>>,
    pub(crate) has_unchecked: Notify,
    pub(crate) has_checked: Notify,
}

impl OldCopies {
    /// Asks for the check of a copy.
    pub(crate) fn add(&self, copy: OldCopy, until: KeptUntil) {
        if let Entry::Vacant(entry) = self.copies.lock().entry(copy) {
            entry.insert(until);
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

    pub(crate) fn unchecked(&self) -> Vec<(OldCopy, KeptUntil)> {
        let copies = self.copies.lock();
        copies.iter().filter(|(_, until)| **until != KeptUntil::Now).map(|(copy, until)| (*copy, *until)).collect()
    }

    /// Notes the result of a check.
    pub(crate) fn keep(&self, copy: OldCopy, until: KeptUntil) {
        self.copies.lock().entry(copy).and_modify(|known| *known = until);
        self.has_checked.notify_one();
    }

    pub(crate) fn take_due(&self) -> Vec<OldCopy> {
        self.copies.lock().extract_if(.., |_, until| *until == KeptUntil::Now).map(|(copy, _)| copy).collect()
    }
}
