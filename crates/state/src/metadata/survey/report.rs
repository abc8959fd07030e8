//! The end of a replica's log, and which of two logs is the longer one.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;

use crate::ids::{BrokerId, LeaderEpoch, Offset};
use crate::partition::epochs::{EpochStart, LeaderEpochs};
use crate::rule::{Rule, upheld};

/// A report has the starts of this many epochs. A log that is further ahead does not count as a continuation.
const EPOCHS_MAX: usize = 16;

/// Describes the log of a replica that has applied a record without a leader. The log cannot change in that epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LogReport {
    /// The leader epoch of that record.
    pub leader_epoch: LeaderEpoch,
    /// The offsets that the replica could confirm.
    pub offsets: Range<Offset>,
    /// The last epochs that have records in the log, ascending. An empty log has the epoch at its start, if any.
    pub epochs: Vec<EpochStart>,
    /// Some batches wait for a repair.
    pub is_damaged: bool,
    /// The log has more records than `offsets`, which are not on the disk yet.
    pub awaits_sync: bool,
}

impl LogReport {
    /// Describes the `offsets` of a log with these `epochs`.
    pub fn of(leader_epoch: LeaderEpoch, offsets: Range<Offset>, epochs: &LeaderEpochs, is_damaged: bool) -> Self {
        let end = offsets.end + Offset::from(offsets.is_empty());
        let with_records = epochs.entries().partition_point(|entry| entry.start_offset < end);
        let epochs = epochs.entries()[with_records.saturating_sub(EPOCHS_MAX)..with_records].to_vec();
        LogReport { leader_epoch, offsets, epochs, is_damaged, awaits_sync: false }
    }

    /// Returns whether this log has every record of `other` that was not deleted, and more. A log that has missed a
    /// deletion is older than `other`, except in a tiered topic, where each replica deletes its own segments.
    pub(super) fn continues(&self, other: &LogReport, is_tiered: bool) -> bool {
        let end = other.offsets.end;
        let joins = match other.last_epoch() {
            Some(last) if self.offsets.start < end => self.epoch_at(end - 1) == Some(last),
            Some(last) => self.last_epoch() >= Some(last),
            None => self.offsets.start >= end || self.epoch_at(end) >= other.epochs.last().map(|entry| entry.epoch),
        };
        self.offsets.end > end && joins && (is_tiered || self.offsets.start >= other.offsets.start)
    }

    /// Returns whether this log ends with the same record as `other`, and has a deletion that `other` lacks.
    pub(super) fn has_deleted_more(&self, other: &LogReport) -> bool {
        let epoch = self.epochs.last().map(|entry| entry.epoch);
        let ends_alike = self.offsets.end == other.offsets.end && epoch.is_some() && epoch == other.last_epoch();
        ends_alike
            && self.offsets.start > other.offsets.start
            && !self.is_damaged
            && upheld(Rule::HighestLogStartBreaksTies)
    }

    /// Returns whether this log has all records and deletions that `other` has from the epochs up to `epoch`.
    pub(super) fn covers(&self, other: &LogReport, epoch: LeaderEpoch) -> bool {
        let later = other.epochs.iter().find(|entry| entry.epoch > epoch);
        let end = later.map_or(other.offsets.end, |entry| entry.start_offset);
        let ends_alike = match other.epoch_at(end - 1) {
            Some(last) => self.epoch_at(end - 1) == Some(last),
            None => end <= other.offsets.start && self.offsets.end == other.offsets.start,
        };
        ends_alike && self.offsets.start >= other.offsets.start && !self.is_damaged
    }

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epoch_at(self.offsets.end - 1)
    }

    fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|entry| entry.start_offset <= offset);
        entry.filter(|_| self.offsets.contains(&offset)).map(|entry| entry.epoch)
    }
}

/// Returns the log with the highest last epoch and then the highest end; of equal ones, the first undamaged one with the
/// highest start, since a disk may have lost a deletion and no record.
pub(super) fn longest<'a>(
    reports: impl Iterator<Item = (BrokerId, &'a LogReport)> + Clone,
) -> Option<(BrokerId, &'a LogReport)> {
    // An empty log has no epoch. All records before its end were deleted, so only its end counts.
    let newest = reports.clone().filter_map(|(_, report)| report.last_epoch()).max();
    reports.min_by_key(|(_, report)| {
        let start = upheld(Rule::HighestLogStartBreaksTies).then_some(report.offsets.start);
        let rank = (report.last_epoch().or(newest), report.offsets.end, !report.is_damaged, start);
        Reverse(upheld(Rule::LongestLogLeads).then_some(rank))
    })
}

/// Returns the longest of the `logs` that continue the `candidate`'s, else one that has deleted more, else the candidate.
pub(super) fn continuation<'a>(
    candidate: (BrokerId, &'a LogReport),
    logs: impl Iterator<Item = (BrokerId, &'a LogReport)> + Clone,
    is_tiered: bool,
) -> (BrokerId, &'a LogReport) {
    // A damaged log may have lost the very records by which it is longer, and would lead again after it has resigned.
    let wins =
        |log: &LogReport| log.continues(candidate.1, is_tiered) && !log.is_damaged && upheld(Rule::ContinuationsWin);
    let continuations = logs.clone().filter(|(_, log)| wins(log));
    // The metadata holds the start of a tiered partition.
    let deleted_more = logs.filter(|(_, log)| !is_tiered && log.has_deleted_more(candidate.1));
    longest(continuations).or_else(|| longest(deleted_more)).unwrap_or(candidate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::without;

    #[test]
    fn a_disk_that_has_lost_a_deletion_does_not_lead() {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(0, 0);
        let leader = |offsets: [Range<Offset>; 2]| {
            let reports = offsets.map(|offsets| LogReport::of(1, offsets, &epochs, false));
            longest([1, 2].into_iter().zip(&reports)).map(|(id, _)| id)
        };
        assert_eq!([leader([0..20, 15..20]), leader([0..20, 20..20])], [Some(2); 2]);
        assert_eq!(leader([0..21, 15..20]), Some(1), "records count more than a deletion");
        assert_eq!(without(Rule::HighestLogStartBreaksTies, || leader([0..20, 15..20])), Some(1));
    }

    #[test]
    fn only_the_same_history_has_deleted_more() {
        let log = |epoch, offsets| {
            let mut epochs = LeaderEpochs::default();
            epochs.assign(epoch, 0);
            LogReport::of(3, offsets, &epochs, false)
        };
        let has_deleted_more = |report: LogReport| report.has_deleted_more(&log(1, 0..20));
        assert_eq!([log(1, 15..20), log(1, 20..20)].map(has_deleted_more), [true; 2]);
        assert_eq!([log(1, 0..20), log(1, 15..19), log(0, 20..20), log(2, 15..20)].map(has_deleted_more), [false; 4]);
    }
}
