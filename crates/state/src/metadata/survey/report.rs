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
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogReport {
    /// The leader epoch of that record.
    pub leader_epoch: LeaderEpoch,
    /// The offsets that the replica could confirm.
    pub offsets: Range<Offset>,
    /// The last epochs that have records in the log, ascending. An empty log has the epoch at its start, if any.
    pub epochs: Vec<EpochStart>,
    /// Some batches wait for a repair.
    pub is_damaged: bool,
}

impl LogReport {
    /// Describes the `offsets` of a log with these `epochs`.
    pub fn of(leader_epoch: LeaderEpoch, offsets: Range<Offset>, epochs: &LeaderEpochs, is_damaged: bool) -> Self {
        let end = offsets.end + Offset::from(offsets.is_empty());
        let with_records = epochs.entries().partition_point(|entry| entry.start_offset < end);
        let epochs = epochs.entries()[with_records.saturating_sub(EPOCHS_MAX)..with_records].to_vec();
        LogReport { leader_epoch, offsets, epochs, is_damaged }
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

    fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epoch_at(self.offsets.end - 1)
    }

    fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|entry| entry.start_offset <= offset);
        entry.filter(|_| self.offsets.contains(&offset)).map(|entry| entry.epoch)
    }
}

/// Returns the log with the highest last epoch and then the highest end; of equal ones, the first undamaged one.
pub(super) fn longest<'a>(
    reports: impl Iterator<Item = (BrokerId, &'a LogReport)> + Clone,
) -> Option<(BrokerId, &'a LogReport)> {
    // An empty log has no epoch. All records before its end were deleted, so only its end counts.
    let newest = reports.clone().filter_map(|(_, report)| report.last_epoch()).max();
    reports.min_by_key(|(_, report)| {
        let rank = (report.last_epoch().or(newest), report.offsets.end, !report.is_damaged);
        Reverse(upheld(Rule::LongestLogLeads).then_some(rank))
    })
}
