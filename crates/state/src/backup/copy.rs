//! Decides whether the journal's copy of a partition still continues its log.

use core::ops::Range;

use crate::clock::SKEW_MS_MAX;
use crate::ids::{LeaderEpoch, Offset};
use crate::rule::{Rule, upheld};

/// The leader epoch and the checksum of a batch.
pub type Fingerprint = (LeaderEpoch, u32);

/// The consequence of a batch that compaction has changed before it was copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overtaken {
    /// A record of the point may have given way to one after it. Every later point has that one.
    pub is_inexact: bool,
    /// A tombstone or a marker may have come and gone, which ends records that the journal has.
    pub needs_base: bool,
}

/// Returns whether a confirmed leader with this high watermark has lost copied records.
pub fn is_truncated(copied_end_offset: Offset, high_watermark: Offset) -> bool {
    high_watermark < copied_end_offset && upheld(Rule::TruncationsEndTheHistory)
}

/// Returns whether the log has another batch in the place of the last copied one. Compaction keeps only the epoch.
pub fn is_replaced(copied: Fingerprint, found: Fingerprint, is_rewritten: bool) -> bool {
    (copied.0 != found.0 || (copied.1 != found.1 && !is_rewritten)) && upheld(Rule::TruncationsEndTheHistory)
}

/// `behind_ms` is the age of the last point that was copied in full; none if the journal has no record of the partition.
pub fn overtaken(behind_ms: Option<i64>, delete_retention_ms: i64) -> Overtaken {
    let may_miss_tombstones = behind_ms.is_some_and(|behind_ms| !(0..delete_retention_ms).contains(&behind_ms));
    Overtaken {
        is_inexact: upheld(Rule::OvertakenPointsAreInexact),
        needs_base: may_miss_tombstones && upheld(Rule::MissedTombstonesEndTheHistory),
    }
}

/// Corrects `suspected` for a mirror, whose log has fillers in the place of markers and aborted records. `copied` are the offsets
/// that were fetched. The leader has said afterwards that only records before `compacted_end_offset` have replaced older ones.
pub fn overtaken_in_mirror(suspected: Overtaken, copied: Range<Offset>, compacted_end_offset: Offset) -> Overtaken {
    Overtaken {
        is_inexact: suspected.is_inexact && compacted_end_offset > copied.end,
        needs_base: suspected.needs_base && compacted_end_offset > copied.start,
    }
}

/// The limits by which a topic without compaction deletes records. `None` is no limit.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub time_ms: Option<i64>,
    pub size_bytes: Option<i64>,
}

impl Retention {
    /// Returns whether these limits cannot have deleted some records, one of which has `age_ms`. Then a client has deleted them,
    /// or has lowered a limit.
    pub fn keeps(self, age_ms: Option<i64>) -> bool {
        let is_young = |time_ms| age_ms.is_some_and(|age_ms| age_ms.saturating_add(SKEW_MS_MAX) < time_ms);
        self.size_bytes.is_none() && self.time_ms.is_none_or(is_young)
    }
}

/// A partition whose log start may have moved between the point of a backup and its copy.
#[derive(Clone, Debug)]
pub struct Shortening {
    pub at_point: Range<Offset>,
    pub start_offset: Offset,
    /// The highest offset of a DeleteRecords that its leader remembers.
    pub deleted_end_offset: Option<Offset>,
    /// The offset and the present age of a record of the point.
    pub witness: Option<(Offset, i64)>,
}

impl Shortening {
    pub fn has_lost_records(&self) -> bool {
        self.at_point.start < self.start_offset.min(self.at_point.end)
    }

    /// Returns whether a client has deleted records of the point. `retention` is none if it is unknown, or compaction deletes too.
    pub fn is_purge(&self, retention: Option<Retention>) -> bool {
        let is_remembered = self.deleted_end_offset.is_some_and(|offset| offset > self.at_point.start);
        let age_ms = self.witness.filter(|(offset, _)| *offset < self.start_offset).map(|(_, age_ms)| age_ms);
        self.has_lost_records() && (is_remembered || retention.is_some_and(|retention| retention.keeps(age_ms)))
    }
}

/// Returns whether Kafka Streams has named a topic as one that it purges after processing: for a new key, or for a foreign-key join.
pub fn is_repartition_topic(name: &str) -> bool {
    let is_subscription = name.contains("-subscription-") || name.contains("-SUBSCRIPTION-");
    name.ends_with("-repartition") || (is_subscription && name.ends_with("-topic"))
}

/// Returns whether a base with this end of a partition serves a point.
pub fn base_serves(base_end_offset: Offset, point_end_offset: Offset) -> bool {
    base_end_offset <= point_end_offset || !upheld(Rule::BasesServeLaterPoints)
}

/// Returns whether a base may have records that a new leader lacks. The journal ended at `checked_end_offset` when it met that
/// leader during the base, and has compared only the records before it.
pub fn base_is_doubtful(base_end_offset: Offset, checked_end_offset: Offset) -> bool {
    base_end_offset > checked_end_offset && upheld(Rule::BasesAheadOfANewLeaderAreDropped)
}
