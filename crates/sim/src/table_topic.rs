//! A table whose topic gets partitions, loses records, comes back from an older copy, or is deleted (ADR 0087).
//!
//! An append table has a row for each record, counts it as missed, or stops. An upsert table with the key scope `topic` never
//! replaces the newest record of a key, and counts each other row. It has none unless its writer has lost the times of
//! recent records.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::table::{
    Accepted, DoubtedRows, Gap, KeyOrder, KeyStamp, Position, Progress, Reading, RecentKeys, Table,
};

use crate::bank::Statistics;
use crate::random::Random;

const RUN_MS: TimestampMs = 300;
const KEYS: u64 = 12;

/// Runs one seed, and returns the counts of its events or the check that has failed.
pub fn run(seed: u64) -> Result<Statistics, String> {
    let (mut random, mut statistics) = (Random::new(seed), Statistics::default());
    let mut count = |event: &'static str| *statistics.0.entry(event).or_default() += 1;
    append(&mut random, &mut count)?;
    upsert(&mut random, &mut count)?;
    Ok(statistics)
}

/// The part of a cluster that a copy of its data has. A record is its time, and a batch of its own.
#[derive(Clone)]
struct Cluster {
    /// Each with its start offset.
    logs: Vec<(Offset, Vec<TimestampMs>)>,
    record: Table,
}

fn append(random: &mut Random, count: &mut dyn FnMut(&'static str)) -> Result<(), String> {
    let mut cluster = Cluster { logs: vec![(0, Vec::new())], record: Table::default() };
    cluster.record.head.offsets = vec![0];
    let (mut progress, mut rows, mut copy) = (Progress::default(), BTreeSet::new(), cluster.clone());
    let (has_copies, mut has_gone_back, mut is_recorded) = (random.chance(50), false, true);
    for now_ms in 1..RUN_MS {
        let partition = random.below(cluster.logs.len() as u64) as usize;
        match random.below(100) {
            0 if has_copies => (cluster, has_gone_back) = (copy.clone(), true),
            1..6 if has_copies && !has_gone_back => copy = cluster.clone(),
            0..3 if !has_copies => cluster.logs.push((0, Vec::new())),
            3..8 if !has_copies => cluster.logs[partition].0 = cluster.logs[partition].1.len() as Offset,
            8..12 => {
                if !turn(&cluster, &mut progress, &mut rows) {
                    count("stops");
                    return if has_gone_back {
                        Ok(())
                    } else {
                        Err("the table has stopped without a cause".to_owned())
                    };
                }
                is_recorded = random.chance(80);
                if is_recorded {
                    let head = &mut cluster.record.head;
                    head.offsets = progress.positions.iter().map(|position| position.offset).collect();
                    (head.sequence, head.totals.missed_offsets) = (now_ms, progress.missed_offsets);
                }
            }
            _ => cluster.logs[partition].1.push(now_ms),
        }
    }
    let ends = Vec::from_iter(cluster.logs.iter().map(|(_, log)| Some(log.len() as Offset)));
    let table = cluster.record.after_deletion(progress.topic_id, &ends).unwrap_or(cluster.record);
    let missed = table.head.totals.missed_offsets;
    let lacked = cluster.logs.iter().flat_map(|(_, log)| log).filter(|record| !rows.contains(*record)).count() as u64;
    count("deletions");
    if missed < lacked || (missed > lacked && is_recorded && !has_gone_back) {
        return Err(format!("the table lacks {lacked} records, and reports {missed}"));
    }
    Ok(())
}

/// Reads all partitions to their ends. Returns false if the table stops.
fn turn(cluster: &Cluster, progress: &mut Progress, rows: &mut BTreeSet<TimestampMs>) -> bool {
    let differs = |(partition, _): (usize, Offset)| {
        let (position, (start, log)) = (progress.positions[partition], &cluster.logs[partition]);
        position.offset > *start && log.get(position.offset as usize - 1) != Some(&position.batch_ms)
    };
    if progress.unrecorded(&cluster.record.head).any(differs) {
        return false;
    }
    progress.add_partitions(cluster.logs.len(), &cluster.record.head);
    for (partition, (start, log)) in cluster.logs.iter().enumerate() {
        let end = log.len() as Offset;
        let position = match progress.positions[partition] {
            Position::UNKNOWN => Position::first(*start, end),
            known => known.with_end(end),
        };
        let (gap, reading) =
            (Gap::Deleted((start - position.offset).max(0) as u64), Reading { accepted: Accepted::NONE, now_ms: 0 });
        let Some(records) = log.get(position.offset.max(*start) as usize..) else { return false };
        progress.pass_gap(partition, gap, reading).expect("an append table goes on");
        rows.extend(records);
        progress.positions[partition] = match records.last() {
            Some(last) => Position { batch_ms: *last, ..position.moved_to(end, 0) },
            None if position.offset < end => position.moved_to(end, -1),
            None => position,
        };
    }
    true
}

#[derive(Clone, Copy)]
struct Record {
    key: u64,
    timestamp_ms: TimestampMs,
    is_tombstone: bool,
}

struct Upserts {
    /// The time of each row, by key and partition.
    rows: BTreeMap<(u64, i32), TimestampMs>,
    progress: Progress,
    recent: RecentKeys<u64>,
    doubted: DoubtedRows<u64>,
}

fn upsert(random: &mut Random, count: &mut dyn FnMut(&'static str)) -> Result<(), String> {
    let mut table = Upserts {
        rows: BTreeMap::new(),
        progress: Progress::default(),
        recent: RecentKeys::new(false),
        doubted: DoubtedRows::default(),
    };
    let (mut logs, mut newest) = (vec![Vec::<Record>::new()], BTreeMap::new());
    let (has_restarts, mut has_ever_lost) = (random.chance(50), false);
    for now_ms in 1..RUN_MS {
        match random.below(100) {
            0..2 => logs.push(Vec::new()),
            2..8 if has_restarts => {
                let has_lost = table.progress.has_recent_records();
                (table.recent, has_ever_lost) = (RecentKeys::new(has_lost), has_ever_lost || has_lost)
            }
            8..25 => {
                let first = random.below(logs.len() as u64) as usize;
                table.progress.positions.resize(logs.len(), Position::first(0, 0));
                for partition in (first..logs.len()).chain(0..first) {
                    // An open transaction holds the last records back.
                    let held = if random.chance(25) { random.below(8) as usize } else { 0 };
                    table.read(partition, &logs[partition][..logs[partition].len().saturating_sub(held)]);
                }
                table.settle_doubts(&logs, random.chance(80));
                let written = Vec::from_iter(logs.iter().map(|log| log.len() as Offset));
                table.recent.end_turn(&table.progress.positions, &written);
                table.progress.end_turn(Some(&written));
                if !table.progress.is_partial {
                    table.check(&newest, has_ever_lost)?;
                    count(if has_ever_lost { "turns after a loss" } else { "exact turns" });
                }
            }
            _ => {
                let record = Record { key: random.below(KEYS), timestamp_ms: now_ms, is_tombstone: random.chance(20) };
                // A producer learns of a new partition late.
                let known = (logs.len() as u64 - u64::from(random.chance(20))).max(1);
                logs[(record.key % known) as usize].push(record);
                newest.insert(record.key, record);
            }
        }
    }
    Ok(())
}

impl Upserts {
    fn read(&mut self, index: usize, log: &[Record]) {
        let (from, partition) = (self.progress.positions[index].offset as usize, index as i32);
        self.progress.positions[index].offset = from.max(log.len()) as Offset;
        for (offset, &Record { key, timestamp_ms, is_tombstone }) in (0..).zip(log).skip(from) {
            let stamp = KeyStamp { partition, timestamp_ms, has_placeholder: false };
            self.progress.recent_deletions.pass(partition, offset, is_tombstone, is_tombstone);
            match self.progress.settle_order(self.recent.order(&key, stamp), stamp) {
                KeyOrder::Earlier | KeyOrder::Overtaken => continue,
                KeyOrder::Later => {
                    self.rows.retain(|(other, _), _| *other != key);
                    self.doubted.forget(key);
                }
                KeyOrder::Unknown => {
                    let is_new = self.rows.remove(&(key, partition)).is_none();
                    match self.rows.range((key, i32::MIN)..=(key, i32::MAX)).count() as u64 {
                        others if is_tombstone => self.progress.count_undeleted(others),
                        0 if is_new => self.doubted.note(key, stamp, &self.progress),
                        _ => {}
                    }
                }
            }
            self.progress.note_recent(stamp, is_tombstone);
            self.recent.note(key, stamp);
            self.rows.extend((!is_tombstone).then_some(((key, partition), timestamp_ms)));
        }
    }

    fn settle_doubts(&mut self, logs: &[Vec<Record>], are_readable: bool) {
        let mut doubted = std::mem::take(&mut self.doubted);
        let wanted = doubted.spans(&self.progress).filter(|_| are_readable);
        for &(index, span) in wanted.iter().flatten() {
            for &Record { key, timestamp_ms, .. } in &logs[index][span.start as usize..span.end as usize] {
                doubted.meet(key, KeyStamp { partition: index as i32, timestamp_ms, has_placeholder: false });
            }
        }
        doubted.settle(&mut self.progress, wanted.is_some());
    }

    fn check(&self, newest: &BTreeMap<u64, Record>, may_have_stale_rows: bool) -> Result<(), String> {
        let wanted = BTreeSet::from_iter(newest.values().filter(|it| !it.is_tombstone).map(|it| it.timestamp_ms));
        let found = BTreeSet::from_iter(self.rows.values().copied());
        let doubled = self.rows.len() - BTreeSet::from_iter(self.rows.keys().map(|(key, _)| key)).len();
        let reported = doubled + self.progress.undeleted_rows as usize;
        if found == wanted
            || (may_have_stale_rows && found.is_superset(&wanted) && found.len() - wanted.len() <= reported)
        {
            return Ok(());
        }
        Err(format!("the table has the records {found:?}, {reported} of them reported, and the newest are {wanted:?}"))
    }
}
