//! The rules of log compaction: when a log is compacted, how far, and which records stay (ADR 0028).
//!
//! ```text
//!  log start      shared offset     clean offset          end offset      last stable offset
//!     ▼────────────────▼─────────────────▼────────────────────▼──────────────────▼─────────▶
//!      clean on every    clean on this     dirty: a pass         not touched
//!      replica           replica           indexes these keys
//! ```
//!
//! Each replica compacts its own log. A log has no gaps between batches: a *filler*, a batch without records, covers the offsets of
//! removed batches.

mod filter;
mod plan;
#[cfg(test)]
mod tests;

use core::ops::Range;

pub use filter::{Batch, BatchKind, Filter, Pass, Remains, Verdict};
pub use plan::{Demand, Plan, SegmentFacts, Survey};

use crate::ids::{Offset, TimestampMs};
use crate::partition::stream::BatchBounds;
use crate::rule::{Rule, upheld};

/// The most offsets that one filler, or one segment, covers.
pub const SPAN_MAX: i64 = i32::MAX as i64;

/// The compaction settings of a topic.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Policy {
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`
    pub lag_ms_min: i64,
    /// `max.compaction.lag.ms`
    pub lag_ms_max: i64,
    /// `min.cleanable.dirty.ratio`
    pub dirty_ratio_min: f64,
}

impl Default for Policy {
    fn default() -> Self {
        Policy { delete_retention_ms: 86_400_000, lag_ms_min: 0, lag_ms_max: i64::MAX, dirty_ratio_min: 0.5 }
    }
}

/// The tombstones that a pass has left in the clean part of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstones {
    /// Last offset of the first batch with a tombstone.
    pub first_offset: Offset,
    /// The latest of their delete horizons.
    pub horizon_ms: TimestampMs,
}

/// Whether `filler` may grow over the removed batch that follows it.
pub fn extends_filler(filler: BatchBounds, removed: BatchBounds) -> bool {
    (filler.epoch == removed.epoch || !upheld(Rule::FillersKeepEpochs))
        && removed.last_offset - filler.base_offset < SPAN_MAX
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
    !log.is_empty() && log.end.max(purged_offset) < leader_purged_offset
}
