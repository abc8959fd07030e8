//! The lag of a consumer group in a partition.

use chronik_controller::messages::OffsetLag;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::Offset;

use super::Partition;

impl Partition {
    /// The lag of a group that has committed `offset`, by what this replica has.
    pub fn group_lag(&self, offset: Offset) -> OffsetLag {
        // Records that were deleted meanwhile cannot be read any more.
        let next = offset.max(self.start_offset());
        let records = self.high_watermark().saturating_sub(next).max(0).unsigned_abs();
        let rest = if records > 0 { self.behind(next) } else { Default::default() };
        let age_ms = rest.since_ms.map_or(0, |since_ms| (now_ms() - since_ms).max(0).unsigned_abs());
        OffsetLag { is_known: true, records, bytes: rest.bytes, age_ms }
    }

    /// The same, and unknown where this node does not lead the partition, or does not know its high watermark yet.
    pub fn group_lag_as_leader(&self, offset: Offset) -> OffsetLag {
        let knows = self.epoch_as_leader().is_some() && self.high_watermark_is_known();
        if knows { self.group_lag(offset) } else { OffsetLag::default() }
    }
}
