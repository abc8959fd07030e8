//! Decides when a replica drops its compacted log and copies it again.

use core::ops::Range;

use crate::ids::{LeaderEpoch, OFFSET_MAX, Offset};
use crate::partition::epochs::EpochEnd;
use crate::partition::stream::Replicate;
use crate::rule::{Rule, upheld};

/// The log from which a replica has copied compacted batches. Its later records have replaced the values that these batches lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CopySource {
    /// Its high watermark: all replacing records lie before this offset.
    pub end_offset: Offset,
    /// The leader epoch at the time of the copy.
    pub leader_epoch: LeaderEpoch,
}

/// A truncation that a leader asks of a follower with a compacted log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Truncation {
    /// The new end of the log.
    pub offset: Offset,
    /// Its present end.
    pub log_end_offset: Offset,
    /// The follower's; after a crash, that of its last checkpoint.
    pub high_watermark: Offset,
    /// `None` if the follower has copied no compacted batch, or did so with an earlier version.
    pub source: Option<CopySource>,
    /// `unclean.leader.election.enable`
    pub allows_unclean_elections: bool,
}

impl CopySource {
    /// Returns the source of a log that has copied from both.
    pub fn and(self, other: Option<CopySource>) -> CopySource {
        other.map_or(self, |other| CopySource {
            end_offset: self.end_offset.max(other.end_offset),
            leader_epoch: self.leader_epoch.max(other.leader_epoch),
        })
    }

    /// Whether the copy still lacks replacing records. These were committed, so such a replica is not an eligible leader.
    pub fn is_ahead_of(self, log_end_offset: Offset) -> bool {
        log_end_offset < self.end_offset && upheld(Rule::CopiesNeedTheirReplacements)
    }

    /// Whether a follower has to ask the leader of `leader_epoch` for the replacing records before it copies on.
    pub fn needs_check(self, log_end_offset: Offset, leader_epoch: LeaderEpoch) -> bool {
        self.is_ahead_of(log_end_offset) && leader_epoch > self.leader_epoch
    }

    /// Turns a request for records into one that every leader refuses with the end of the source's epoch in its own log.
    pub fn check(self, asked: Replicate) -> Replicate {
        Replicate { log_end_offset: OFFSET_MAX - 1, last_epoch: Some(self.leader_epoch), ..asked }
    }

    /// Whether a leader that gives this answer may lack replacing records.
    pub fn is_lost(self, leader: EpochEnd) -> bool {
        match leader.epoch == self.leader_epoch {
            true => leader.end_offset < self.end_offset,
            // No record was written in that epoch, or the leader has other records instead.
            false => leader.end_offset != self.end_offset,
        }
    }
}

impl Truncation {
    /// Whether the follower drops its log instead. `has_compacted_batches` reads the log, so it is called only if its answer matters.
    pub fn drops_log(self, has_compacted_batches: impl FnOnce(Range<Offset>) -> bool) -> bool {
        let Truncation { offset, log_end_offset, high_watermark, source, allows_unclean_elections } = self;
        let copied_end_offset = source.map(|source| source.end_offset).filter(|end| *end <= log_end_offset);
        if truncation_drops_log(offset, high_watermark.max(copied_end_offset.unwrap_or(0))) {
            return true;
        }
        // A compacted batch above the high watermark shows that this is too low. Without unclean elections that is harmless, and the
        // replica may be an eligible leader, which must keep its log.
        allows_unclean_elections
            && truncation_drops_log(offset, log_end_offset)
            && has_compacted_batches(high_watermark..offset)
    }
}

/// Whether a replica that has to truncate to `offset` must drop its log and copy it again. Records before `compacted_end_offset`
/// may have replaced older ones, which the leader still has. Only an unclean election truncates that far.
pub fn truncation_drops_log(offset: Offset, compacted_end_offset: Offset) -> bool {
    offset < compacted_end_offset && upheld(Rule::TruncatedCompactionIsCopiedAgain)
}

/// Whether a follower must drop its log, which has the offsets `log`, before it copies on from its leader.
///
/// A log may lack tombstones and markers before its *purged offset*. Assigned replicas have all passed that offset, or have copied
/// their records from a log with the same purged offset. A node that was no replica for a while may have a deleted value instead.
pub fn has_missed_tombstones(log: Range<Offset>, purged_offset: Offset, leader_purged_offset: Offset) -> bool {
    !log.is_empty() && log.end.max(purged_offset) < leader_purged_offset && upheld(Rule::MissedTombstonesDropTheLog)
}
