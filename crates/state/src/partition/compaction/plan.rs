//! Decides whether a log is due for compaction, and how far a pass goes.

use alloc::vec::Vec;

use super::{Policy, Tombstones};
use crate::ids::{Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// From this size on, [`Demand::Eager`] counts the active segment as dirty.
const EAGER_BYTES: u64 = 1 << 20;

/// One segment that contains batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentFacts {
    /// One past its last offset.
    pub end_offset: Offset,
    /// Its size.
    pub bytes: u64,
    /// Timestamp of its first batch.
    pub first_ms: TimestampMs,
    /// Its largest timestamp.
    pub newest_ms: TimestampMs,
    /// The log still appends to it. A pass that includes it closes it first.
    pub is_active: bool,
}

/// The state of a log, as far as compaction depends on it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Survey {
    /// Oldest first.
    pub segments: Vec<SegmentFacts>,
    /// Each key occurs at most once before this offset. At least the log start offset.
    pub clean_offset: Offset,
    /// See [`Pass::settled_offset`](super::Pass::settled_offset).
    pub settled_offset: Offset,
    /// The tombstones before the clean offset.
    pub tombstones: Option<Tombstones>,
}

/// How soon a log is compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    /// By dirty ratio and maximum lag.
    Normal,
    /// The same, without waiting for a full segment: a coordinator reads this log whenever it takes over.
    Eager,
    /// At once, on an operator's command. The minimum lag still holds.
    Now,
}

/// A pass that is due.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Plan {
    /// The pass does not touch records from this offset on.
    pub end_offset: Offset,
    /// Logs with a higher value go first: the dirty ratio, plus 1 beyond the maximum lag.
    pub priority: f64,
}

impl Survey {
    /// Returns the pass that is due because of dirty records. `stable_offset` is the last stable offset of this replica.
    pub fn plan(&self, policy: &Policy, demand: Demand, stable_offset: Offset, now_ms: TimestampMs) -> Option<Plan> {
        let stable_offset = if upheld(Rule::CompactsOnlyStableRecords) { stable_offset } else { Offset::MAX };
        let is_overdue = |segment: &SegmentFacts| now_ms.saturating_sub(segment.first_ms) > policy.lag_ms_max;
        let is_cleanable = |segment: &&SegmentFacts| {
            let is_old = policy.lag_ms_min == 0 || now_ms.saturating_sub(segment.newest_ms) >= policy.lag_ms_min;
            let may_close = demand == Demand::Now || (demand == Demand::Eager && segment.bytes >= EAGER_BYTES);
            is_old && (!segment.is_active || may_close || is_overdue(segment))
        };
        let (mut end_offset, mut dirty_bytes, mut has_overdue) = (self.clean_offset, 0.0, false);
        for segment in self.dirty().take_while(is_cleanable) {
            let stable_end = segment.end_offset.min(stable_offset);
            if stable_end <= end_offset {
                break;
            }
            let stable_share = (stable_end - end_offset) as f64 / (segment.end_offset - end_offset) as f64;
            dirty_bytes += segment.bytes as f64 * stable_share;
            has_overdue |= is_overdue(segment);
            end_offset = stable_end;
        }
        let ratio = dirty_bytes / (dirty_bytes + self.clean_bytes() as f64).max(1.0);
        let is_due =
            ratio > policy.dirty_ratio_min || has_overdue || (demand == Demand::Now && !self.segments.is_empty());
        is_due.then_some(Plan { end_offset, priority: ratio + f64::from(u8::from(has_overdue)) })
    }

    /// Returns the pass that only removes expired tombstones, for a log without enough new records. An idle log also gets one
    /// that makes their horizons final, as soon as the other replicas have caught up.
    pub fn plan_expiry(&self, shared_offset: Offset, now_ms: TimestampMs) -> Option<Plan> {
        let Tombstones { first_offset, horizon_ms } = self.tombstones?;
        let settles = self.settled_offset < self.clean_offset && self.clean_offset <= shared_offset;
        let is_due =
            (now_ms >= horizon_ms || (settles && self.dirty().next().is_none())) && first_offset < shared_offset;
        is_due.then_some(Plan { end_offset: self.clean_offset, priority: 0.0 })
    }

    /// Whether the active segment is beyond the maximum lag. Closing it lets it reach the minimum lag.
    pub fn must_roll(&self, policy: &Policy, now_ms: TimestampMs) -> bool {
        self.dirty().any(|segment| segment.is_active && now_ms.saturating_sub(segment.first_ms) > policy.lag_ms_max)
    }

    /// Returns the size of the segments with records that no pass has indexed, the active one included.
    pub fn dirty_bytes(&self) -> u64 {
        self.dirty().map(|segment| segment.bytes).sum()
    }

    /// Returns the size of the other segments.
    pub fn clean_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum::<u64>() - self.dirty_bytes()
    }

    fn dirty(&self) -> impl Iterator<Item = &SegmentFacts> {
        self.segments.iter().filter(|segment| segment.end_offset > self.clean_offset)
    }
}
