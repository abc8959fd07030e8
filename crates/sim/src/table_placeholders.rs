//! An upsert table with the key scope `topic` whose records leave values out, while keys move and offsets are lost (ADR 0087).
//!
//! A row never has another value than its record stands for. Its value is unknown only after offsets that the table never read.

use std::collections::BTreeMap;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::table::{Borrowed, Doubt, KeyOrder, KeyStamp, Mode, Position, Progress, RecentKeys, Unread};

use crate::bank::Statistics;
use crate::random::Random;

const RUN_MS: TimestampMs = 300;
const KEYS: u64 = 5;
const PARTITIONS: usize = 3;

/// A value is the time of the record that has set it.
type Value = TimestampMs;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Set,
    Keep,
    Delete,
}

#[derive(Clone, Copy)]
struct Record {
    key: u64,
    timestamp_ms: TimestampMs,
    change: Change,
}

/// Compaction leaves `None` at an offset.
#[derive(Default)]
struct Log {
    start: Offset,
    records: Vec<Option<Record>>,
}

/// A row as the source of a value.
#[derive(Clone, Copy)]
struct Place {
    partition: i32,
    offset: Offset,
    value: Option<Value>,
}

#[derive(Clone, Copy)]
struct Row {
    place: Place,
    timestamp_ms: TimestampMs,
    /// Of a placeholder whose record is recent.
    search: Option<Borrowed>,
    /// The next commit takes the value from `source`.
    is_incomplete: bool,
    source: Option<Place>,
}

struct Table {
    rows: BTreeMap<u64, Row>,
    progress: Progress,
    recent: RecentKeys<u64>,
}

/// Runs one seed, and returns the counts of its events or the check that has failed.
pub fn run(seed: u64) -> Result<Statistics, String> {
    let (mut random, mut statistics) = (Random::new(seed), Statistics::default());
    let positions = vec![Position::first(0, 0); PARTITIONS];
    let progress = Progress { mode: Mode::Upsert, positions, ..Progress::default() };
    let mut table = Table { rows: BTreeMap::new(), progress, recent: RecentKeys::new(false) };
    let mut logs: [Log; PARTITIONS] = Default::default();
    // The value of each key, and the one that each record stands for.
    let (mut current, mut meant) = (BTreeMap::<u64, Value>::new(), BTreeMap::new());
    let (has_deletions, has_compaction) = (random.chance(30), random.chance(30));
    for now_ms in 1..RUN_MS {
        let log = &mut logs[random.below(PARTITIONS as u64) as usize];
        match random.below(100) {
            // The table stops at such a loss, which reports the rows that it had committed ahead of these records.
            0..2 if has_deletions && !table.progress.is_partial => log.start = log.records.len() as Offset,
            2..8 if has_compaction => log.compact(),
            8..20 => {
                table.turn(&logs, &mut random);
                for row in table.rows.values().filter(|_| !table.progress.is_partial) {
                    let wanted = meant[&row.timestamp_ms];
                    let event = match row.place.value {
                        Some(value) if value == wanted && value != row.timestamp_ms => "borrowed values",
                        Some(value) if value == wanted => "own values",
                        None if has_deletions || has_compaction => "unknown values",
                        found => return Err(format!("the record of {} has {found:?} for {wanted}", row.timestamp_ms)),
                    };
                    *statistics.0.entry(event).or_default() += 1;
                }
            }
            _ => {
                let key = random.below(KEYS);
                let change = match random.below(100) {
                    0..60 if current.contains_key(&key) => Change::Keep,
                    60..65 => Change::Delete,
                    _ => Change::Set,
                };
                match change {
                    Change::Set => _ = current.insert(key, now_ms),
                    Change::Delete => _ = current.remove(&key),
                    Change::Keep => {}
                }
                meant.extend(current.get(&key).map(|value| (now_ms, *value)));
                log.records.push(Some(Record { key, timestamp_ms: now_ms, change }));
            }
        }
    }
    Ok(statistics)
}

impl Log {
    fn compact(&mut self) {
        let mut seen = Vec::new();
        for slot in self.records.iter_mut().rev() {
            slot.take_if(|record| seen.contains(&record.key));
            seen.extend(slot.map(|record| record.key));
        }
    }
}

impl Table {
    fn turn(&mut self, logs: &[Log], random: &mut Random) {
        let written = Vec::from_iter(logs.iter().map(|log| log.records.len() as Offset));
        for (index, log) in logs.iter().enumerate() {
            if self.progress.positions[index].offset < log.start {
                self.progress.note_unread(index, Unread { end: log.start, replaced_before: Offset::MAX });
                self.progress.doubt_other_partitions(index, &written);
                self.progress.positions[index].offset = log.start;
            }
        }
        let first = random.below(logs.len() as u64) as usize;
        for index in (first..logs.len()).chain(0..first) {
            // An open transaction holds the last records back.
            let held = if random.chance(25) { random.below(6) as Offset } else { 0 };
            for offset in self.progress.positions[index].offset..written[index] - held {
                match logs[index].records[offset as usize] {
                    Some(record) => self.convert(record, index as i32, offset),
                    None => {
                        self.progress.note_unread(index, Unread { end: offset + 1, replaced_before: written[index] })
                    }
                }
                self.progress.positions[index].offset = offset + 1;
            }
        }
        self.recent.end_turn(&self.progress.positions, &written);
        self.progress.end_turn(Some(&written));
        self.commit();
    }

    fn convert(&mut self, Record { key, timestamp_ms, change }: Record, partition: i32, offset: Offset) {
        let stamp = KeyStamp { partition, timestamp_ms, has_placeholder: change == Change::Keep };
        let place = Place { partition, offset, value: (change == Change::Set).then_some(timestamp_ms) };
        let doubt = self.progress.doubt(stamp, offset);
        match self.recent.order(&key, stamp) {
            KeyOrder::Earlier | KeyOrder::Unknown => {}
            KeyOrder::Overtaken => {
                if let Some(row) = self.rows.get_mut(&key) {
                    row.borrow_from(stamp, place, doubt);
                }
            }
            KeyOrder::Later => {
                let (replaced, last) = (self.rows.remove(&key), self.recent.last(&key));
                self.recent.note(key, stamp);
                let mut row = Row { place, timestamp_ms, search: None, is_incomplete: false, source: None };
                if change == Change::Keep {
                    let mut search =
                        replaced.and_then(|it| it.search).unwrap_or(Borrowed { from: last, ..Borrowed::default() });
                    let (source, is_possible) = (replaced.and_then(Row::best_source), search.pass(doubt));
                    (row.search, row.is_incomplete, row.source) = (Some(search), true, source.filter(|_| is_possible));
                }
                self.rows.extend((change != Change::Delete).then_some((key, row)));
            }
        }
    }

    fn commit(&mut self) {
        for (key, row) in &mut self.rows {
            if let Some(search) = row.search.filter(|_| row.is_incomplete) {
                let proof = row.source.filter(|it| search.is_proven_by(it.partition, it.offset, &self.progress));
                (row.place.value, row.is_incomplete) = (proof.and_then(|source| source.value), false);
            }
            row.search = row.search.filter(|_| self.recent.last(key).is_some());
        }
    }
}

impl Row {
    fn best_source(self) -> Option<Place> {
        if self.is_incomplete { self.source } else { Some(self.place) }
    }

    /// Takes an earlier record of the key, which is read after the one of this row.
    fn borrow_from(&mut self, stamp: KeyStamp, place: Place, doubt: Option<Doubt>) {
        let (Some(mut search), mut source) = (self.search, self.best_source()) else { return };
        if stamp.has_placeholder {
            let is_possible = search.pass(doubt);
            source = source.filter(|_| is_possible);
        } else if let Some(has_value) = search.offer(stamp) {
            source = has_value.then_some(place);
        }
        if self.is_incomplete || self.search != Some(search) {
            (self.search, self.is_incomplete, self.source) = (Some(search), true, source);
        }
    }
}
