//! The order of a key's records in different partitions, as after partitions were added (ADR 0087).
//!
//! Once a writer has read all that the partitions had at some time, each unread record is later than the rows of that time. Only
//! the records since then, the *recent* ones, have to be ordered by their timestamps. The table stores the
//! highest of these, so that a new writer knows which records it can still order (ADR 0091).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{KeyScope, Position, Progress, RecentDeletions, TableSettings};
use crate::ids::{Offset, TimestampMs, TopicId};
use crate::metadata::Image;
use crate::rule::{Rule, upheld};

/// Producers learn of added partitions within `metadata.max.age.ms`: by default 5 minutes in Java, and 15 in librdkafka.
const KEYS_MOVE_MS: i64 = 15 * 60_000;

/// The place and the time of a record of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyStamp {
    pub partition: i32,
    pub timestamp_ms: TimestampMs,
    /// Its row has taken values from an earlier one.
    pub has_placeholder: bool,
}

impl KeyStamp {
    /// Returns whether this record is later than one that is read after it. At equal times, the higher partition counts as
    /// later: added partitions have the higher numbers.
    pub fn follows(self, read_later: KeyStamp) -> bool {
        self.partition != read_later.partition
            && (self.timestamp_ms, self.partition) > (read_later.timestamp_ms, read_later.partition)
    }
}

/// The order of a record and the records of its key that the table has from other partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyOrder {
    /// The record replaces their rows.
    Later,
    /// One of them has replaced the record, which gets no row.
    Earlier,
    /// The same, but that row has taken values that this record may have changed.
    Overtaken,
    /// The rows stay, and are reported.
    Unknown,
}

/// The highest timestamps among the recent records of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecentTimes {
    pub record_ms: TimestampMs,
    /// Among those that have deleted a key.
    pub deletion_ms: Option<TimestampMs>,
}

/// The last recent record of each key.
#[derive(Debug, Clone)]
pub struct RecentKeys<Key> {
    newer: Stamps<Key>,
    /// They stay until the table has reached these offsets.
    older: Option<(Vec<Offset>, Stamps<Key>)>,
}

/// `None` if some are lost.
type Stamps<Key> = Option<BTreeMap<Key, KeyStamp>>;

impl<Key: Ord> RecentKeys<Key> {
    /// Begins without records. `has_lost`: the table has rows of recent records.
    pub fn new(has_lost: bool) -> Self {
        RecentKeys { newer: (!has_lost).then(BTreeMap::new), older: None }
    }

    /// Returns the number of records.
    pub fn count(&self) -> usize {
        self.generations().flatten().map(BTreeMap::len).sum()
    }

    /// Returns the recent record of a key.
    pub fn last(&self, key: &Key) -> Option<KeyStamp> {
        self.generations().flatten().find_map(|stamps| stamps.get(key)).copied()
    }

    /// Compares a record with the recent one of its key.
    pub fn order(&self, key: &Key, stamp: KeyStamp) -> KeyOrder {
        if self.generations().any(|stamps| stamps.is_none()) && upheld(Rule::MovedKeysNeedTheirTimes) {
            return KeyOrder::Unknown;
        }
        let is_later = |other: &KeyStamp| other.follows(stamp) && upheld(Rule::MovedKeysFollowTheirTime);
        match self.last(key).filter(is_later) {
            Some(other) if other.has_placeholder && upheld(Rule::OvertakenRecordsLendValues) => KeyOrder::Overtaken,
            Some(_) => KeyOrder::Earlier,
            None => KeyOrder::Later,
        }
    }

    /// Notes a record that has changed the table, unless its key has a later one: a record of unknown order may be the earlier.
    pub fn note(&mut self, key: Key, stamp: KeyStamp) {
        if self.last(&key).is_some_and(|last| last.follows(stamp)) {
            return;
        }
        if let Some(stamps) = &mut self.newer {
            stamps.insert(key, stamp);
        }
    }

    /// Forgets the records that no unread one precedes. `written` are the offsets that the partitions had once the turn knew its ends,
    /// with those of open transactions, and in a mirror those of its source.
    pub fn end_turn(&mut self, positions: &[Position], written: &[Offset]) {
        self.older.take_if(|(offsets, _)| have_reached(positions, offsets));
        if have_reached(positions, written) || !upheld(Rule::MovedKeysAwaitHeldRecords) {
            *self = RecentKeys::new(false);
        } else if self.older.is_none() {
            self.older = Some((written.to_vec(), self.newer.replace(BTreeMap::new())));
        }
    }

    /// The newer one comes first.
    fn generations(&self) -> impl Iterator<Item = Option<&BTreeMap<Key, KeyStamp>>> {
        [&self.newer].into_iter().chain(self.older.iter().map(|(_, stamps)| stamps)).map(Option::as_ref)
    }
}

/// Returns whether a table has all records before these offsets.
pub fn have_reached(positions: &[Position], offsets: &[Offset]) -> bool {
    offsets.iter().enumerate().all(|(index, offset)| positions.get(index).map_or(0, |at| at.offset) >= *offset)
}

impl Image {
    /// Returns whether compaction keeps the tombstones of a topic. They may have ended records in other partitions, which no
    /// compaction removes, and which a rebuild of the table would bring back.
    pub fn table_keeps_tombstones(&self, topic_id: TopicId) -> bool {
        let Some(topic) = self.topic_by_id(topic_id).filter(|topic| topic.partitions.len() > 1) else { return false };
        let recorded = self.tables().table(&topic.name).filter(|table| table.head.topic_id == topic_id);
        let mode = TableSettings::of(&topic.configs).map(|settings| settings.mode);
        let scope = KeyScope::of(&topic.configs);
        // A rebuild would keep such rows, and no longer count them.
        let has_stale_rows = mode.is_some() && recorded.is_some_and(|table| table.open_flaws(scope).stale_rows > 0);
        let mode = mode.or(recorded.map(|table| table.head.mode));
        // A mirror has the scope of its source, and may get its table after a promotion.
        (scope == KeyScope::Topic || has_stale_rows)
            && mode.map_or(topic.mirror_link().is_some(), |mode| mode.is_upsert())
    }
}

impl Progress {
    /// Notes the added ones among `count` partitions, before they get their positions.
    pub fn note_growth(&mut self, count: usize, now_ms: TimestampMs) {
        if self.mode.is_upsert() && (1..count).contains(&self.positions.len()) {
            self.growth = Some((self.first_added_partition().unwrap_or(self.positions.len() as i32), now_ms));
        }
    }

    /// Returns the first added partition, while keys may be moving into it.
    pub(super) fn first_added_partition(&self) -> Option<i32> {
        let (partition, noted_ms) = self.growth?;
        (self.complete_ms.saturating_sub(noted_ms) < KEYS_MOVE_MS).then_some(partition)
    }

    /// Returns whether the timestamps of two records move their key from an added partition to a lower one, as a slow clock would.
    pub fn moves_against_growth(&self, earlier: KeyStamp, later: KeyStamp) -> bool {
        later.partition < earlier.partition
            && self.first_added_partition().is_some_and(|added| earlier.partition >= added)
    }

    /// Notes the time of a record that has changed an upsert table with several partitions.
    pub fn note_recent(&mut self, stamp: KeyStamp, is_deletion: bool) {
        let first = RecentTimes { record_ms: stamp.timestamp_ms, deletion_ms: None };
        let times = self.recent_times.entry(stamp.partition).or_insert(first);
        times.record_ms = times.record_ms.max(stamp.timestamp_ms);
        times.deletion_ms = times.deletion_ms.max(is_deletion.then_some(stamp.timestamp_ms));
    }

    /// Returns whether the table has recent records, whose keys a new writer does not know.
    pub fn has_recent_records(&self) -> bool {
        self.is_partial && (self.lacks_recent_times || !self.recent_times.is_empty())
    }

    /// The same for those that have deleted a key.
    pub fn has_recent_deletions(&self) -> bool {
        let has_deletion = self.recent_times.values().any(|times| times.deletion_ms.is_some());
        self.is_partial && (self.lacks_recent_times || has_deletion)
    }

    /// Improves an unknown `order`: a record that is later than all recent ones needs none of their keys.
    pub fn settle_order(&self, order: KeyOrder, stamp: KeyStamp) -> KeyOrder {
        let may_be_earlier = || self.has_later(stamp, |times| Some(times.record_ms));
        match order {
            KeyOrder::Unknown if !may_be_earlier() || !upheld(Rule::StoredTimesOrderKeys) => KeyOrder::Later,
            order => order,
        }
    }

    /// Returns whether a recent record may have deleted the key of a record of unknown order.
    pub(super) fn may_be_deleted(&self, stamp: KeyStamp) -> bool {
        let has_others = self.positions.len() > 1;
        has_others && self.has_later(stamp, |times| times.deletion_ms) && upheld(Rule::LostDeletionsAreCounted)
    }

    /// Counts rows that stay although their key may be deleted.
    pub fn count_undeleted(&mut self, rows: u64) {
        if rows > 0 {
            self.undeleted_rows = self.undeleted_rows.saturating_add(rows);
            self.note_stale_row();
        }
    }

    /// Notes whether a turn has read all that the partitions had. See [`RecentKeys::end_turn`] for `written`.
    pub fn end_turn(&mut self, written: Option<&[Offset]>) {
        self.is_partial = !written.is_some_and(|written| have_reached(&self.positions, written));
        if !self.is_partial {
            (self.recent_times, self.lacks_recent_times) = (BTreeMap::new(), false);
            self.recent_deletions = RecentDeletions::default();
            self.reached_key_schemas.clear();
        } else if let Some(written) = written {
            self.forget_deletions(written);
        }
        self.forget_replaced();
    }

    fn has_later(&self, stamp: KeyStamp, time_ms: impl Fn(&RecentTimes) -> Option<TimestampMs>) -> bool {
        let follows = |(&partition, times): (&i32, &RecentTimes)| {
            time_ms(times).is_some_and(|timestamp_ms| KeyStamp { partition, timestamp_ms, ..stamp }.follows(stamp))
        };
        self.lacks_recent_times || self.recent_times.iter().any(follows)
    }
}
