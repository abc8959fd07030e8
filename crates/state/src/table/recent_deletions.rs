//! The offsets of the [recent](super::RecentKeys) records that have deleted a key, so that a new writer can read them again.
//!
//! Timestamps come in any order, so only offsets and counts prove that a log still has these records (ADR 0091).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Progress, have_reached};
use crate::ids::Offset;

/// The spans by partition, in two generations. A table under load never reads all that its partitions have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentDeletions {
    pub newer: BTreeMap<i32, DeletionSpan>,
    /// They stay until the table has reached the `awaited` offsets.
    pub older: BTreeMap<i32, DeletionSpan>,
    pub awaited: Vec<Offset>,
}

/// The offsets of a partition from one deletion to the end of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeletionSpan {
    /// −1 once the log has had other records at these offsets.
    pub start: Offset,
    pub end: Offset,
    /// The committed records with a key and without a value. `None` if an earlier version has read them.
    pub tombstones: Option<u64>,
}

/// The records that a log still has in a [`DeletionSpan`].
#[derive(Debug, Clone, Copy, Default)]
pub struct SpanRecords {
    /// With markers and aborted records.
    pub offsets: u64,
    pub tombstones: u64,
}

impl DeletionSpan {
    /// Returns whether the log has each deletion of the span. Compaction removes a deletion with a value, such as a change
    /// event, only for a later record of its key.
    pub fn is_intact(self, found: SpanRecords, is_compacted: bool) -> bool {
        let has_all_offsets = found.offsets == self.end.abs_diff(self.start);
        self.tombstones.map_or(has_all_offsets, |count| count == found.tombstones && (has_all_offsets || is_compacted))
    }
}

impl RecentDeletions {
    /// Takes each record with a key. `is_deletion`: it has deleted its key, with or without a value.
    pub fn pass(&mut self, partition: i32, offset: Offset, is_tombstone: bool, is_deletion: bool) {
        let spans = [&mut self.older, &mut self.newer].into_iter().filter_map(|spans| spans.get_mut(&partition));
        // The table reads an offset twice only after a truncation, or in a new topic.
        spans.filter(|span| offset < span.end).for_each(|span| span.start = -1);
        if is_tombstone || is_deletion {
            let first = DeletionSpan { start: offset, end: offset, tombstones: Some(0) };
            let span = self.newer.entry(partition).or_insert(first);
            span.end = offset.saturating_add(1);
            span.tombstones = span.tombstones.map(|count| count.saturating_add(is_tombstone.into()));
        }
    }

    pub(super) fn of(&self, partition: i32) -> impl Iterator<Item = DeletionSpan> {
        [self.older.get(&partition).copied(), self.newer.get(&partition).copied()].into_iter().flatten()
    }
}

impl Progress {
    /// Gives a span to the deletions of which an earlier version has stored only the time. They may lie at any offset.
    pub fn add_missing_spans(&mut self) {
        for (&partition, _) in self.recent_times.iter().filter(|(_, times)| times.deletion_ms.is_some()) {
            if self.recent_deletions.of(partition).next().is_none() {
                let end = self.positions.get(partition as usize).map_or(Offset::MAX, |position| position.offset);
                self.recent_deletions.newer.insert(partition, DeletionSpan { start: 0, end, tombstones: None });
            }
        }
    }

    /// Forgets the deletions that no unread record precedes, as [`RecentKeys::end_turn`](super::RecentKeys::end_turn) does.
    pub(super) fn forget_deletions(&mut self, written: &[Offset]) {
        let RecentDeletions { newer, older, awaited } = &mut self.recent_deletions;
        if !have_reached(&self.positions, awaited) {
            return;
        }
        for partition in older.keys().filter(|partition| !newer.contains_key(*partition)) {
            self.recent_times.entry(*partition).and_modify(|times| times.deletion_ms = None);
        }
        *older = core::mem::take(newer);
        *awaited = if older.is_empty() { Vec::new() } else { written.to_vec() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{KeyStamp, Position};

    fn span(start: Offset, end: Offset, tombstones: Option<u64>) -> DeletionSpan {
        DeletionSpan { start, end, tombstones }
    }

    #[test]
    fn a_span_may_lack_only_compacted_records_with_a_value() {
        let is_intact = |counted, offsets, tombstones, is_compacted| {
            span(3, 8, counted).is_intact(SpanRecords { offsets, tombstones }, is_compacted)
        };
        assert!(is_intact(Some(2), 5, 2, false) && is_intact(Some(2), 3, 2, true) && is_intact(None, 5, 2, false));
        assert!(!is_intact(Some(2), 4, 2, false) && !is_intact(Some(2), 4, 1, true) && !is_intact(None, 4, 2, true));
    }

    #[test]
    fn a_span_is_lost_when_its_offsets_get_other_records() {
        let mut deletions = RecentDeletions::default();
        for (offset, is_tombstone, is_deletion) in
            [(2, false, false), (3, false, true), (4, true, true), (5, false, false)]
        {
            deletions.pass(1, offset, is_tombstone, is_deletion);
        }
        assert_eq!(Vec::from_iter(deletions.of(1)), [span(3, 5, Some(1))]);
        deletions.pass(1, 4, false, false);
        assert_eq!(Vec::from_iter(deletions.of(1)), [span(-1, 5, Some(1))]);
    }

    #[test]
    fn a_table_that_never_catches_up_forgets_a_deletion_once_it_has_the_records_of_that_time() {
        let mut progress = Progress { positions: alloc::vec![Position::first(5, 0); 2], ..Progress::default() };
        progress.note_recent(KeyStamp { partition: 1, timestamp_ms: 50, has_placeholder: false }, true);
        progress.add_missing_spans();
        for (offset, written, is_recent) in [(5, 7, true), (6, 8, true), (7, 9, false)] {
            progress.positions[0].offset = offset;
            progress.end_turn(Some(&[written, 5]));
            assert_eq!(progress.recent_deletions.of(1).next(), is_recent.then_some(span(0, 5, None)));
            assert_eq!(progress.recent_times[&1].deletion_ms.is_some(), is_recent);
        }
    }
}
