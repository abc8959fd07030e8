//! The new rows whose key a record in another partition may have deleted.
//!
//! A new writer knows only the times of the recent deletions, and not their keys. So it reads the records of those times again,
//! and counts only the rows whose key it meets there. If it cannot, it counts all.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{KeyStamp, Progress};
use crate::ids::{Offset, TimestampMs};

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

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Returns the time from which the records have to be read again, and their partitions. `None` if the logs may lack one of
    /// them unnoticed: tombstones from before `expired_ms` may be gone.
    pub fn to_read(&self, progress: &Progress, expired_ms: TimestampMs) -> Option<(TimestampMs, Vec<usize>)> {
        let since_ms = self.rows.values().map(|(time_ms, _)| *time_ms).min()?;
        let deleting = progress.recent_times.iter().filter(|(_, times)| times.deletion_ms >= Some(since_ms));
        (!progress.lacks_recent_times && since_ms > expired_ms.max(0))
            .then(|| (since_ms, deleting.map(|(partition, _)| *partition as usize).collect()))
    }

    /// Takes a record that the table has read before.
    pub fn meet(&mut self, key: Key, stamp: KeyStamp) {
        for (&(_, partition), (timestamp_ms, is_met)) in self.rows.range_mut((key, i32::MIN)..=(key, i32::MAX)) {
            *is_met |= stamp.follows(KeyStamp { partition, timestamp_ms: *timestamp_ms, ..stamp });
        }
    }

    /// Counts the stale rows. `has_met_all`: [`DoubtedRows::meet`] has got all records of [`DoubtedRows::to_read`].
    pub fn settle(self, progress: &mut Progress, has_met_all: bool) {
        progress.count_undeleted(self.rows.values().filter(|(_, is_met)| *is_met || !has_met_all).count() as u64);
    }
}

/// Returns whether a log that starts at `start` has all records of a time. `first` is the first of them that it has, or negative.
pub fn has_all_since(start: Offset, first: Offset) -> bool {
    first > start || (start == 0 && first == 0)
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
        assert_eq!(doubted.to_read(&progress, 9), Some((10, alloc::vec![1])));
        assert_eq!(doubted.to_read(&progress, 10), None);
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
    fn a_log_may_lack_the_records_before_its_first_one() {
        let found = [(0, 0), (3, 4), (3, 3), (0, -1)].map(|(start, first)| has_all_since(start, first));
        assert_eq!(found, [true, true, false, false]);
    }
}
