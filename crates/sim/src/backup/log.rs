//! A compacted partition with one record in each batch.

use std::collections::BTreeMap;

use chronik_state::backup::copy::Fingerprint;

pub(super) const DELETE_RETENTION_MS: i64 = 20_000;

/// The value of each key, as a consumer finds it.
pub(super) type Table = BTreeMap<u64, u32>;

#[derive(Clone, Copy)]
pub(super) struct Record {
    pub(super) key: u64,
    /// Unique. It also serves as the checksum.
    pub(super) value: u32,
    pub(super) is_tombstone: bool,
    pub(super) epoch: i32,
    pub(super) time_ms: i64,
    /// Compaction has left a filler in its place.
    pub(super) is_removed: bool,
}

#[derive(Clone, Default)]
pub(super) struct Log {
    pub(super) records: Vec<Record>,
    pub(super) epoch: i32,
    compacted_end: usize,
}

impl Record {
    pub(super) fn fingerprint(&self) -> Fingerprint {
        (self.epoch, if self.is_removed { 0 } else { self.value })
    }
}

impl Log {
    pub(super) fn restored(records: Vec<Record>) -> Log {
        Log { compacted_end: records.len(), records, epoch: 0 }
    }

    pub(super) fn compact(&mut self, now_ms: i64) {
        let newest: BTreeMap<_, _> =
            self.records.iter().filter(|record| !record.is_removed).map(|record| (record.key, record.value)).collect();
        for record in &mut self.records {
            let has_expired = record.is_tombstone && now_ms - record.time_ms >= DELETE_RETENTION_MS;
            record.is_removed |= newest.get(&record.key) != Some(&record.value) || has_expired;
        }
        self.compacted_end = self.records.len();
    }

    /// An election, after which up to so many records are gone.
    pub(super) fn elect(&mut self, lost: usize) {
        self.records.truncate(self.records.len().saturating_sub(lost).max(self.compacted_end));
        self.epoch += 1;
    }
}

pub(super) fn table(records: &[Record]) -> Table {
    let newest: BTreeMap<_, _> =
        records.iter().filter(|record| !record.is_removed).map(|record| (record.key, record)).collect();
    newest.into_values().filter(|record| !record.is_tombstone).map(|record| (record.key, record.value)).collect()
}
