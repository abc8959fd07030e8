//! The committed records of a partition, never compacted: the reference for all checks.

use std::collections::BTreeMap;

use chronik_log::batch::BatchView;
use chronik_log::records::{self, BatchBuilder, marker_of};
use chronik_state::ids::{LeaderEpoch, Offset, ProducerId};

/// A key and its value; `None` is a tombstone.
pub(super) type Record = (String, Option<i64>);
/// The newest value of each key.
pub(super) type Table = BTreeMap<String, i64>;

#[derive(Default)]
pub(super) struct History {
    /// The leader epoch of each offset.
    pub(super) epochs: Vec<LeaderEpoch>,
    /// Plain records and those of committed transactions.
    pub(super) visible: BTreeMap<Offset, Record>,
    /// The last visible offset of each key.
    pub(super) newest: BTreeMap<String, Offset>,
    open: BTreeMap<ProducerId, Vec<(Offset, Record)>>,
}

impl History {
    /// Adds the next batch below the high watermark.
    pub(super) fn push(&mut self, batch: &BatchView<'_>) {
        self.epochs.resize(batch.last_offset() as usize + 1, batch.leader_epoch());
        let visible = match marker_of(batch) {
            Some(marker) => self.open.remove(&marker.producer_id).filter(|_| marker.commit).unwrap_or_default(),
            None if batch.is_transactional() => {
                return self.open.entry(batch.producer_id()).or_default().extend(decode(batch));
            }
            None => decode(batch),
        };
        for (offset, record) in visible {
            let newest = self.newest.entry(record.0.clone()).or_default();
            *newest = offset.max(*newest);
            self.visible.insert(offset, record);
        }
    }

    pub(super) fn end_offset(&self) -> Offset {
        self.epochs.len() as Offset
    }

    pub(super) fn stable_offset(&self) -> Offset {
        self.open.values().flatten().map(|(offset, _)| *offset).min().unwrap_or(self.end_offset())
    }

    pub(super) fn stable_table(&self) -> Table {
        let mut table = Table::new();
        self.visible.range(..self.stable_offset()).for_each(|(_, record)| apply(&mut table, record));
        table
    }
}

pub(super) fn apply(table: &mut Table, (key, value): &Record) {
    match value {
        Some(value) => table.insert(key.clone(), *value),
        None => table.remove(key),
    };
}

pub(super) fn encode(records: &[Record], now_ms: i64) -> BatchBuilder {
    let mut builder = BatchBuilder::new();
    for (key, value) in records {
        builder.record(now_ms, Some(key.as_bytes()), value.map(i64::to_be_bytes).as_ref().map(|value| &value[..]), &[]);
    }
    builder
}

/// Returns the records of a data batch with their offsets; none for a marker.
pub(super) fn decode(batch: &BatchView<'_>) -> Vec<(Offset, Record)> {
    let records = records::read(batch).filter(|_| !batch.is_control()).map(|record| {
        let record = record.expect("a well-formed record");
        let value = record.value.map(|value| i64::from_be_bytes(value.try_into().expect("a number")));
        (record.offset, (String::from_utf8_lossy(record.key.expect("a key")).into_owned(), value))
    });
    records.collect()
}
