//! Decides which record of a key has the value for which a later one has only Debezium's placeholder (ADR 0087).
//!
//! It is the last record before the placeholder that has a value, in any partition. A row is no proof of that value if an offset
//! that the table has never read may have changed it.

use super::{KeyStamp, Progress};
use crate::ids::Offset;
use crate::rule::{Rule, upheld};

/// The offsets of a partition that the table has passed without their records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unread {
    /// All of them lie before this offset.
    pub end: Offset,
    /// Compaction has kept a later record of each of their keys before this offset. `Offset::MAX` if they were deleted.
    pub replaced_before: Offset,
}

/// A record with a placeholder that may follow an unread record of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Doubt {
    stamp: KeyStamp,
    /// Only a row of its partition from this offset on has the value. `Offset::MAX` if two partitions are in doubt.
    unread_end: Offset,
}

/// The search for the value of one placeholder. Partitions are read in any order, so a better source can come later.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Borrowed {
    /// The record that has the value, or the deletion before which none counts. `None` if all unread records are later.
    pub from: Option<KeyStamp>,
    pub doubt: Option<Doubt>,
    /// The partition of the record with the placeholder, and its [`Progress::run_start`].
    pub run: (i32, Offset),
}

impl Borrowed {
    /// Takes a record without this placeholder that precedes the row, and is read after it. Returns `None` if it changes
    /// nothing, and otherwise whether it has the value.
    pub fn offer(&mut self, stamp: KeyStamp) -> Option<bool> {
        if self.from.is_some_and(|from| from.follows(stamp)) && upheld(Rule::PlaceholdersTakeTheLatestValue) {
            return None;
        }
        self.from = Some(stamp);
        self.doubt.take_if(|doubt| !doubt.stamp.follows(stamp));
        Some(self.doubt.is_none())
    }

    /// Takes a record with this placeholder. Returns whether the source may still have the value.
    pub fn pass(&mut self, doubt: Option<Doubt>) -> bool {
        let Some(doubt) = doubt.filter(|doubt| !self.from.is_some_and(|from| from.follows(doubt.stamp))) else {
            return true;
        };
        let is_possible = self.doubt.is_none_or(|other| other.stamp.partition == doubt.stamp.partition);
        let latest = self.doubt.filter(|other| other.stamp.follows(doubt.stamp)).unwrap_or(doubt);
        // A committed row is completed again only if its search changes.
        self.doubt = Some(if is_possible { latest } else { Doubt { unread_end: Offset::MAX, ..latest } });
        is_possible
    }

    /// Returns whether the row of this partition and offset proves the value.
    pub fn is_proven_by(&self, partition: i32, offset: Offset, progress: &Progress) -> bool {
        let (unread, doubted_end) = (progress.unread.get(&partition), progress.doubted_ends.get(&partition));
        let (own_partition, run_start) = self.run;
        let start = if partition == own_partition { run_start } else { progress.lending_start(partition) };
        offset >= start
            && self.doubt.is_none_or(|doubt| doubt.stamp.partition == partition && offset >= doubt.unread_end)
            && unread.is_none_or(|gap| gap.replaced_before < Offset::MAX || offset >= gap.end)
            && (doubted_end.is_none_or(|end| offset >= *end) || !upheld(Rule::MissedOffsetsDoubtAllPartitions))
    }
}

impl Progress {
    /// Notes offsets that an upsert table passes without their records.
    pub fn note_unread(&mut self, partition: usize, gap: Unread) {
        if self.mode.is_upsert() {
            let known = self.unread.entry(partition as i32).or_default();
            *known = Unread { end: gap.end, replaced_before: known.replaced_before.max(gap.replaced_before) };
        }
    }

    /// Notes that `partition` has lost records that a table with the key scope `topic` never read. Any key may have passed
    /// through it, so no row of another partition from before its present end in `ends` proves a value.
    pub fn doubt_other_partitions(&mut self, partition: usize, ends: &[Offset]) {
        for (other, end) in ends.iter().enumerate().filter(|(other, _)| *other != partition && self.mode.is_upsert()) {
            let known = self.doubted_ends.entry(other as i32).or_default();
            *known = (*known).max(*end);
        }
    }

    /// Forgets the compacted offsets of which the table has read all later records that have replaced them.
    pub(super) fn forget_replaced(&mut self) {
        let offset = |partition: i32| self.positions.get(partition as usize).map_or(0, |position| position.offset);
        self.unread.retain(|partition, gap| offset(*partition) < gap.replaced_before);
    }

    /// Returns the doubt about the placeholders of the record at `offset`.
    pub fn doubt(&self, stamp: KeyStamp, offset: Offset) -> Option<Doubt> {
        let gap = self.unread.get(&stamp.partition).filter(|gap| offset < gap.replaced_before)?;
        upheld(Rule::UnreadOffsetsDoubtPlaceholders).then_some(Doubt { stamp, unread_end: gap.end })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Mode;

    fn stamp(partition: i32, timestamp_ms: i64) -> KeyStamp {
        KeyStamp { partition, timestamp_ms, has_placeholder: false }
    }

    #[test]
    fn the_latest_earlier_record_has_the_value_in_any_order_of_reading() {
        let mut value = Borrowed::default();
        let offers = [stamp(1, 20), stamp(0, 10), stamp(1, 5), stamp(0, 30)].map(|stamp| value.offer(stamp));
        assert_eq!(offers, [Some(true), None, Some(true), Some(true)]);
    }

    #[test]
    fn an_earlier_doubt_in_another_partition_ends_the_proof() {
        let mut progress = Progress { mode: Mode::Upsert, ..Progress::default() };
        progress.note_unread(0, Unread { end: 5, replaced_before: 9 });
        progress.note_unread(1, Unread { end: 5, replaced_before: 9 });
        let mut value = Borrowed::default();
        assert!(value.pass(progress.doubt(stamp(1, 20), 8)) && value.is_proven_by(1, 7, &progress));
        assert!(!value.pass(progress.doubt(stamp(0, 19), 5)) && !value.is_proven_by(1, 7, &progress));
    }

    #[test]
    fn a_row_from_before_unread_offsets_proves_no_value() {
        let mut progress = Progress { mode: Mode::Upsert, ..Progress::default() };
        progress.note_unread(1, Unread { end: 5, replaced_before: 9 });
        assert_eq!([progress.doubt(stamp(1, 20), 9), progress.doubt(stamp(0, 20), 8)], [None, None]);
        let mut value = Borrowed::default();
        assert!(value.pass(progress.doubt(stamp(1, 20), 8)));
        let proofs = [(1, 4), (1, 5), (0, 7)].map(|(partition, at)| value.is_proven_by(partition, at, &progress));
        assert_eq!(proofs, [false, true, false]);
        assert_eq!([value.offer(stamp(0, 10)), value.offer(stamp(0, 30))], [Some(false), Some(true)]);
        progress.note_unread(0, Unread { end: 8, replaced_before: Offset::MAX });
        assert_eq!([7, 8].map(|offset| value.is_proven_by(0, offset, &progress)), [false, true]);
        progress.doubt_other_partitions(2, &[10, 0, 99]);
        assert_eq!(
            [(0, 9), (0, 10), (2, 0)].map(|(index, at)| value.is_proven_by(index, at, &progress)),
            [false, true, true]
        );
    }
}
