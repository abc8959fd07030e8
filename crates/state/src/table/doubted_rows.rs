//! The new rows whose key a record in another partition may have deleted.
//!
//! A new writer knows only the times and the offsets of the recent deletions, and not their keys. So it reads those offsets again,
//! and counts only the rows whose key it meets there. If it cannot, it counts all.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{DeletionSpan, KeyStamp, Progress};
use crate::ids::TimestampMs;

/// Those of one turn.
#[derive(Debug, Clone)]
pub struct DoubtedRows<Key> {
    /// By key and partition: the time of the row, and whether a later record of the key was met in another partition.
    rows: BTreeMap<(Key, i32), (TimestampMs, bool)>,
}

impl<Key> Default for DoubtedRows<Key> {
    fn default() -> Self {
        DoubtedRows { rows: BTreeMap::new() }
    }
}

impl<Key: Ord + Copy> DoubtedRows<Key> {
    /// Notes the new row of a record of unknown order, if a recent record may have deleted its key.
    pub fn note(&mut self, key: Key, stamp: KeyStamp, progress: &Progress) {
        if progress.may_be_deleted(stamp) {
            self.rows.entry((key, stamp.partition)).or_insert((stamp.timestamp_ms, false));
        }
    }

    /// Forgets the rows of a key that a later record has replaced in all partitions.
    pub fn forget(&mut self, key: Key) {
        self.rows.extract_if((key, i32::MIN)..=(key, i32::MAX), |_, _| true).for_each(drop);
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Returns the offsets of the deletions that may follow a row, with their partitions. `None` if the times of the deletions are
    /// unknown, or a log is known to have lost some.
    pub fn spans(&self, progress: &Progress) -> Option<Vec<(usize, DeletionSpan)>> {
        if progress.lacks_recent_times {
            return None;
        }
        let mut oldest = BTreeMap::<i32, TimestampMs>::new();
        for (&(_, partition), &(time_ms, _)) in &self.rows {
            oldest.entry(partition).and_modify(|oldest_ms| *oldest_ms = time_ms.min(*oldest_ms)).or_insert(time_ms);
        }
        let deleting = progress.recent_times.iter().filter(|(own, times)| {
            oldest.iter().any(|(partition, time_ms)| partition != *own && times.deletion_ms >= Some(*time_ms))
        });
        let of_partition = |index: usize| {
            let read_end = progress.positions.get(index).map_or(0, |position| position.offset);
            let spans = progress.recent_deletions.of(index as i32);
            spans.map(move |span| (span.start >= 0 && span.end <= read_end).then_some((index, span)))
        };
        deleting.flat_map(|(partition, _)| of_partition(*partition as usize)).collect()
    }

    /// Takes a record that the table has read before.
    pub fn meet(&mut self, key: Key, stamp: KeyStamp) {
        for (&(_, partition), (timestamp_ms, is_met)) in self.rows.range_mut((key, i32::MIN)..=(key, i32::MAX)) {
            *is_met |= stamp.follows(KeyStamp { partition, timestamp_ms: *timestamp_ms, ..stamp });
        }
    }

    /// Counts the stale rows. `has_met_all`: [`DoubtedRows::meet`] has got the records of all [`DoubtedRows::spans`], and each was
    /// [intact](DeletionSpan::is_intact).
    pub fn settle(self, progress: &mut Progress, has_met_all: bool) {
        progress.count_undeleted(self.rows.values().filter(|(_, is_met)| *is_met || !has_met_all).count() as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Position;

    fn at(partition: i32, timestamp_ms: TimestampMs) -> KeyStamp {
        KeyStamp { partition, timestamp_ms, has_placeholder: false }
    }

    #[test]
    fn only_the_rows_that_a_later_record_has_met_are_stale_if_all_were_read() {
        let mut progress = Progress { positions: alloc::vec![Position::first(0, 0); 3], ..Progress::default() };
        progress.note_recent(at(1, 50), true);
        progress.note_recent(at(2, 5), true);
        let mut doubted = DoubtedRows::default();
        for (key, time_ms) in [('a', 10), ('b', 20), ('c', 30), ('d', 60)] {
            doubted.note(key, at(0, time_ms), &progress);
        }
        progress.add_missing_spans();
        assert_eq!(Vec::from_iter(doubted.spans(&progress).unwrap().iter().map(|(partition, _)| *partition)), [1]);
        for (key, stamp) in [('a', at(1, 50)), ('b', at(1, 15)), ('c', at(0, 40))] {
            doubted.meet(key, stamp);
        }
        for (has_met_all, stale_rows) in [(true, 1), (false, 3)] {
            let mut progress = progress.clone();
            doubted.clone().settle(&mut progress, has_met_all);
            assert_eq!(progress.undeleted_rows, stale_rows);
        }
    }

    #[test]
    fn only_the_deletions_of_other_partitions_are_read_and_a_truncation_loses_them() {
        let mut progress = Progress { positions: alloc::vec![Position::first(9, 0); 2], ..Progress::default() };
        for partition in 0..2 {
            progress.note_recent(at(partition, 50), true);
            progress.recent_deletions.pass(partition, 7, true, true);
        }
        let mut doubted = DoubtedRows::default();
        doubted.note('a', at(0, 10), &progress);
        let span = DeletionSpan { start: 7, end: 8, tombstones: Some(1) };
        assert_eq!(doubted.spans(&progress), Some(alloc::vec![(1, span)]));
        progress.positions[1].offset = 7;
        assert_eq!(doubted.spans(&progress), None);
        doubted.forget('a');
        assert_eq!(doubted.count(), 0);
    }
}
