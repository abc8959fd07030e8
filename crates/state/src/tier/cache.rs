//! Admission and eviction for the data that a node has read from the store.
//!
//! A load reserves its room before it starts, so the bound holds for any number of readers. A loaded entry stays until
//! its reader has had time to come back for it; otherwise many readers would evict each other's entries unread.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::ids::TimestampMs;

/// How long an entry is kept for a reader.
const RESERVED_MS: i64 = 3_000;
/// How long an entry is kept after a first read of a part of it. Its reader may have wanted only that part.
const SAMPLED_MS: i64 = 250;
/// Read-ahead resumes when readers have found room for this long.
const CALM_MS: i64 = 250;
/// After this time without a reader an entry is dropped.
const IDLE_MS: i64 = 30_000;
/// How long a failed load is not repeated.
const FAILED_MS: i64 = 500;

/// The state of an entry.
#[derive(Debug, PartialEq, Eq)]
pub enum Slot<V> {
    Loading,
    Ready(Arc<V>),
    Failed,
}

/// How much of an entry a reader has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Served {
    /// All that it needs.
    All,
    /// A part that does not continue an earlier one.
    Sample,
    /// The next part, and more remains.
    Part,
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
    /// The least size with which an entry counts. It bounds their number, and so the work of an eviction.
    entry_bytes_min: usize,
    bytes: usize,
    entries: BTreeMap<K, Entry<V>>,
    pressure: Pressure,
}

struct Entry<V> {
    slot: Slot<V>,
    bytes: usize,
    is_finished: bool,
    used_ms: TimestampMs,
    reserved_until_ms: TimestampMs,
}

/// While readers wait for room, read-ahead would take it from them, or evict what they are about to read.
#[derive(Clone, Copy)]
enum Pressure {
    None,
    ReaderRefused,
    CalmSince(TimestampMs),
}

impl<K: Ord + Copy, V> Cache<K, V> {
    /// Returns an empty cache.
    pub fn new(capacity_bytes: usize, entries_max: usize) -> Self {
        let entry_bytes_min = capacity_bytes / entries_max;
        Cache { capacity_bytes, entry_bytes_min, bytes: 0, entries: BTreeMap::new(), pressure: Pressure::None }
    }

    /// Returns the room that is used or reserved.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the state of an entry.
    pub fn slot(&self, key: &K) -> Option<&Slot<V>> {
        self.entries.get(key).map(|entry| &entry.slot)
    }

    /// Notes the use of an entry without extending its reservation.
    pub fn touch(&mut self, key: &K, now_ms: TimestampMs) {
        self.entries.get_mut(key).into_iter().for_each(|entry| entry.used_ms = now_ms);
    }

    /// Notes that a reader has got data of an entry.
    pub fn note_served(&mut self, key: &K, served: Served, now_ms: TimestampMs) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        let reserved_ms = match served {
            Served::All => 0,
            Served::Sample => SAMPLED_MS,
            Served::Part => RESERVED_MS,
        };
        (entry.is_finished, entry.used_ms, entry.reserved_until_ms) =
            (served == Served::All, now_ms, now_ms + reserved_ms);
    }

    /// Reserves room for an absent entry. Returns true if the caller is to load it.
    pub fn admit(&mut self, key: K, bytes: usize, need: Need, now_ms: TimestampMs) -> bool {
        if need == Need::Ahead && !self.allows_read_ahead(now_ms) {
            return false;
        }
        let ahead_max = self.capacity_bytes / 4 * 3;
        // A batch that is larger than the cache must still be readable, one at a time.
        let bytes = bytes.clamp(self.entry_bytes_min, ahead_max);
        let limit = if need == Need::Now { self.capacity_bytes } else { ahead_max };
        if self.bytes + bytes > limit {
            let kept = self.entries.values().filter(|entry| !entry.yields(need, now_ms));
            if kept.map(|entry| entry.bytes).sum::<usize>() + bytes > limit {
                if need == Need::Now {
                    self.pressure = Pressure::ReaderRefused;
                }
                return false;
            }
            self.evict_for(bytes, need, now_ms);
        }
        self.bytes += bytes;
        let entry =
            Entry { slot: Slot::Loading, bytes, is_finished: false, used_ms: now_ms, reserved_until_ms: now_ms };
        self.entries.insert(key, entry);
        true
    }

    /// Ends a load; `None` if it has failed.
    pub fn finish(&mut self, key: &K, value: Option<V>, now_ms: TimestampMs) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        (entry.used_ms, entry.reserved_until_ms) = (now_ms, now_ms + RESERVED_MS);
        match value {
            Some(value) => entry.slot = Slot::Ready(Arc::new(value)),
            None => {
                self.bytes -= entry.bytes - self.entry_bytes_min;
                (entry.slot, entry.bytes) = (Slot::Failed, self.entry_bytes_min);
            }
        }
    }

    /// Drops the loaded entries among `keys`, which may be outdated.
    pub fn forget(&mut self, keys: RangeInclusive<K>) {
        let dropped = self.entries.extract_if(keys, |_, entry| matches!(entry.slot, Slot::Ready(_)));
        self.bytes -= dropped.map(|(_, entry)| entry.bytes).sum::<usize>();
    }

    /// Drops old failures and idle entries.
    pub fn expire(&mut self, now_ms: TimestampMs) {
        self.entries.retain(|_, entry| match entry.slot {
            Slot::Failed => now_ms - entry.used_ms < FAILED_MS,
            _ => now_ms - entry.used_ms < IDLE_MS || !entry.yields(Need::Now, now_ms),
        });
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
        if self.entries.is_empty() {
            self.pressure = Pressure::None;
        }
    }

    /// Returns false while readers wait for room, and shortly afterwards.
    pub fn allows_read_ahead(&mut self, now_ms: TimestampMs) -> bool {
        self.pressure = match self.pressure {
            // The calm counts from here, since a consumer may have paused between two fetches.
            Pressure::ReaderRefused => Pressure::CalmSince(now_ms),
            Pressure::CalmSince(since_ms) if now_ms - since_ms < CALM_MS => self.pressure,
            _ => Pressure::None,
        };
        matches!(self.pressure, Pressure::None)
    }

    fn evict_for(&mut self, bytes: usize, need: Need, now_ms: TimestampMs) {
        let yielding = self.entries.iter().filter(|(_, entry)| entry.yields(need, now_ms));
        let mut victims: Vec<_> = yielding.map(|(key, entry)| (!entry.is_finished, entry.used_ms, *key)).collect();
        victims.sort_unstable();
        for (_, _, victim) in victims {
            if self.bytes + bytes > self.capacity_bytes {
                self.bytes -= self.entries.remove(&victim).map_or(0, |entry| entry.bytes);
            }
        }
    }
}

impl<V> Entry<V> {
    fn yields(&self, need: Need, now_ms: TimestampMs) -> bool {
        // Evicting an entry that a response still holds would free no memory.
        let is_free = matches!(&self.slot, Slot::Ready(value) if Arc::strong_count(value) == 1);
        is_free
            && match need {
                Need::Now => now_ms >= self.reserved_until_ms,
                Need::Ahead => self.is_finished || now_ms - self.used_ms >= RESERVED_MS,
            }
    }
}
