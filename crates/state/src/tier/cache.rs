//! Admission and eviction for the data that a node has read from the store.
//!
//! A load reserves its room before it starts, so the bound holds for any number of readers. A loaded entry stays until
//! its reader has had time to come back for it; otherwise many readers would evict each other's entries unread.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::TimestampMs;

/// How long an entry is kept for a reader.
const RESERVED_MS: i64 = 3_000;
/// After this time without a reader an entry is dropped.
const IDLE_MS: i64 = 30_000;
/// How long a failed load is not repeated.
const FAILED_MS: i64 = 500;
/// Bounds the work of an eviction.
const ENTRIES_MAX: usize = 512;

/// The state of an entry.
#[derive(Debug, PartialEq, Eq)]
pub enum Slot<V> {
    Loading,
    Ready(Arc<V>),
    Failed,
}

/// How much of an entry has been served, in the order of eviction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Served {
    All,
    Part,
    Nothing,
}

/// The reason for a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// A reader waits.
    Now,
    /// Read-ahead, which leaves a quarter of the room to waiting readers.
    Ahead,
}

/// See the module.
pub struct Cache<K, V> {
    capacity_bytes: usize,
    entries: BTreeMap<K, Entry<V>>,
}

struct Entry<V> {
    slot: Slot<V>,
    bytes: usize,
    served: Served,
    used_ms: TimestampMs,
}

impl<K: Ord + Copy, V> Cache<K, V> {
    /// Returns an empty cache.
    pub fn new(capacity_bytes: usize) -> Self {
        Cache { capacity_bytes, entries: BTreeMap::new() }
    }

    /// Returns the room that is used or reserved.
    pub fn bytes(&self) -> usize {
        self.entries.values().map(|entry| entry.bytes).sum()
    }

    /// Returns the state of an entry.
    pub fn slot(&self, key: &K) -> Option<&Slot<V>> {
        self.entries.get(key).map(|entry| &entry.slot)
    }

    /// Notes that a reader has got data of an entry.
    pub fn note_served(&mut self, key: &K, served: Served, now_ms: TimestampMs) {
        if let Some(entry) = self.entries.get_mut(key) {
            (entry.served, entry.used_ms) = (served, now_ms);
        }
    }

    /// Reserves room for an absent entry. Returns true if the caller is to load it.
    pub fn admit(&mut self, key: K, bytes: usize, need: Need, now_ms: TimestampMs) -> bool {
        let capacity = self.capacity_bytes;
        let ahead_max = capacity / 4 * 3;
        // A batch that is larger than the cache must still be readable, one at a time.
        let bytes = bytes.clamp(capacity / ENTRIES_MAX, ahead_max);
        let kept: usize =
            self.entries.values().filter(|entry| !entry.yields(need, now_ms)).map(|entry| entry.bytes).sum();
        if kept + bytes > if need == Need::Now { capacity } else { ahead_max } {
            return false;
        }
        let yielding = self.entries.iter().filter(|(_, entry)| entry.yields(need, now_ms));
        let mut victims: Vec<_> =
            yielding.map(|(key, entry)| (entry.served != Served::All, entry.used_ms, *key)).collect();
        victims.sort_unstable();
        let mut total = self.bytes() + bytes;
        for (_, _, victim) in victims {
            if total > capacity {
                total -= self.entries.remove(&victim).map_or(0, |entry| entry.bytes);
            }
        }
        self.entries.insert(key, Entry { slot: Slot::Loading, bytes, served: Served::Nothing, used_ms: now_ms });
        true
    }

    /// Ends a load; `None` if it has failed.
    pub fn finish(&mut self, key: &K, value: Option<V>, now_ms: TimestampMs) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        entry.used_ms = now_ms;
        match value {
            Some(value) => entry.slot = Slot::Ready(Arc::new(value)),
            None => (entry.slot, entry.bytes) = (Slot::Failed, self.capacity_bytes / ENTRIES_MAX),
        }
    }

    /// Drops old failures and idle entries.
    pub fn expire(&mut self, now_ms: TimestampMs) {
        self.entries.retain(|_, entry| match entry.slot {
            Slot::Failed => now_ms - entry.used_ms < FAILED_MS,
            _ => now_ms - entry.used_ms < IDLE_MS || !entry.yields(Need::Now, now_ms),
        });
    }
}

impl<V> Entry<V> {
    fn yields(&self, need: Need, now_ms: TimestampMs) -> bool {
        // Evicting an entry that a response still holds would free no memory.
        let is_free = matches!(&self.slot, Slot::Ready(value) if Arc::strong_count(value) == 1);
        let served_enough = if need == Need::Now { Served::Part } else { Served::All };
        is_free && (self.served <= served_enough || now_ms - self.used_ms >= RESERVED_MS)
    }
}
