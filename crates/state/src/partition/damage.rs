//! A replica whose disk has damaged some of its records.
//!
//! It leaves the in-sync set while the others are enough (`Partition::can_spare`), by its own word to the metadata leader, and is
//! not fed before it is mended: so its leader cannot take it in again. Where the others are not enough it stays, leads on if it leads, and serves all
//! that is not damaged. In either case its log is never cut for that: damaged batches are overwritten, one by one, with what another replica has.
//!
//! A missing or short file is such damage: the log keeps its end offset, and the records in between are repaired (ADR 0041).

use core::ops::Range;

use crate::ids::{BrokerId, Offset};
use crate::metadata::Partition;
use crate::partition::epochs::{EpochEnd, LeaderEpochs};
use crate::rule::{Rule, upheld};

/// How long a follower waits for the metadata leader to take it out of the in-sync set. One of an earlier version does not.
const PATIENCE_MS: i64 = 1000;

/// Whether a follower stays away from its leader. `known_ms`: since its damage was found.
///
/// While it is in sync its leader waits for its confirmations, so it stays away only if it is about to leave.
pub fn waits_for_mending(partition: &Partition, broker: BrokerId, is_damaged: bool, known_ms: i64) -> bool {
    let is_in_sync = partition.in_sync.contains(&broker);
    is_damaged && (!is_in_sync || (partition.can_spare(broker) && known_ms < PATIENCE_MS))
}

/// Whether a leader whose damaged records were never replicated gives way to a candidate, which has all committed records,
/// or to an election among the other voters.
pub fn resigns(partition: &Partition, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) -> bool {
    partition.leader == broker
        && *partition.in_sync == [broker]
        && (partition.replicas.iter().any(|other| partition.is_candidate(*other) && may_lead(*other))
            || partition.has_enough_voters(|other| other != broker && may_lead(other)))
        && upheld(Rule::UnreplicatedDamageResigns)
}

/// Whether recovery takes a large batch for damaged instead of torn. A crash leaves the `durable_bytes` before the batch, and its file.
pub fn is_file_lost(file_bytes: Option<u64>, durable_bytes: u64) -> bool {
    file_bytes.is_none_or(|bytes| bytes < durable_bytes.max(1)) && upheld(Rule::LostFilesKeepTheLogEnd)
}

/// Returns the offset from which a log that ends at `end_offset` differs from its leader's, at the latest. `leader` is where the epoch
/// of the last record ends there. The replica will truncate the records from that offset on, so it does not repair them.
pub fn shared_end_offset(epochs: &LeaderEpochs, end_offset: Offset, leader: EpochEnd) -> Offset {
    if !upheld(Rule::RepairsEndAtDivergence) {
        return end_offset;
    }
    let own = epochs.end_offset_for(leader.epoch, end_offset);
    own.map_or(0, |own| own.end_offset.min(leader.end_offset)).min(end_offset)
}

/// Returns whether a replica may give up its `damaged` offsets. `lost` are those that it has asked all other replicas for, in vain.
///
/// It never fetches them again, so its consumers would skip records that the others have.
pub fn may_give_up(damaged: &[Range<Offset>], lost: &[Range<Offset>]) -> bool {
    damaged.iter().all(|damaged| lost.iter().any(|lost| lost.start <= damaged.start && damaged.end <= lost.end))
}

/// Returns whether a replica that lacks only given-up records follows again, because writes wait for it. No repair will mend it.
pub fn is_needed_despite_loss(partition: &Partition, broker: BrokerId) -> bool {
    !partition.in_sync.contains(&broker) && partition.in_sync.len() < partition.required_in_sync()
}

/// How a damaged segment takes the batches of another replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairMethod {
    /// They are written over the damaged ones.
    Overwrite,
    /// The same if they fit. They do not if this replica copied a compacted log before the policy was changed.
    OverwriteElseCopy,
    /// The segment is written anew, with them from the damage on.
    Copy,
}

/// The reason why damaged batches were not overwritten.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverwriteFailure {
    /// The other replica's batches do not fit.
    Unlike,
    /// A write reads a block that it covers only in part, such as the last one of the file, and that read failed.
    BadSector,
}

/// The source of the batches that follow the damage in the copy of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopySource {
    /// The replicas may differ there.
    OtherReplica,
    /// The replicas have the same bytes, so the segment keeps its intact batches.
    OwnWhereIntact,
}

impl RepairMethod {
    /// Returns the copy that replaces a failed overwrite, if this method allows one.
    pub fn copy_after(self, failure: OverwriteFailure) -> Option<CopySource> {
        (self == RepairMethod::OverwriteElseCopy).then_some(match failure {
            OverwriteFailure::Unlike => CopySource::OtherReplica,
            OverwriteFailure::BadSector => CopySource::OwnWhereIntact,
        })
    }
}

/// The facts about a damaged batch and its replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repair {
    /// The first damaged offset.
    pub offset: Offset,
    /// The first offset of the other replica's batches.
    pub source_offset: Offset,
    /// One of these batches has lost records to compaction.
    pub is_source_compacted: bool,
    /// The start of this log.
    pub log_start_offset: Offset,
    /// The highest end of this replica's own passes; 0 without any.
    pub compacted_end_offset: Offset,
    /// `cleanup.policy` contains `compact`.
    pub is_topic_compacted: bool,
    /// `chronik.version` allows compaction.
    pub allows_compaction: bool,
}

impl Repair {
    /// Replicas have the same bytes only where none of them has compacted or deleted records.
    pub fn method(self) -> RepairMethod {
        let may_differ = (self.allows_compaction && self.is_topic_compacted)
            || self.compacted_end_offset > 0
            || self.is_source_compacted;
        if self.source_offset != self.offset && self.offset <= self.log_start_offset {
            RepairMethod::Copy
        } else if !upheld(Rule::CompactedSegmentsAreCopied) || !(may_differ || self.allows_compaction) {
            RepairMethod::Overwrite
        } else if may_differ {
            RepairMethod::Copy
        } else {
            RepairMethod::OverwriteElseCopy
        }
    }

    /// Whether the damaged batches alone may be overwritten when a copy cannot be completed: neither replica has compacted them.
    pub fn may_overwrite(self) -> bool {
        !self.is_source_compacted && self.compacted_end_offset <= self.offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_offsets_that_all_replicas_lack_are_given_up() {
        let lost = [10..20, 30..40];
        assert!(may_give_up(&lost, &lost) && may_give_up(&[12..20, 30..31], &lost));
        for damaged in [9..20, 10..21, 10..40, 50..51] {
            assert!(!may_give_up(&[30..40, damaged], &lost));
        }
        assert!(!may_give_up(&lost, &[]));
    }
}
