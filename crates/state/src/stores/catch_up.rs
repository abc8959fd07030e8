//! The space for replicas that catch up (ADR 0125).
//!
//! A node does not know the size of a replica that moves to it, or that it rebuilds. So such a replica *pauses* before it
//! fills its disk, which would stop the other partitions there. With several disks, it then moves to one with more space.

use crate::ids::{BrokerId, LogId};
use crate::metadata::Partition;
use crate::metadata::record::NO_LEADER;

/// Returns the space that a replica leaves free when it catches up or moves. The write-ahead log may need two further files for it.
pub fn reserve_for_catch_up_bytes(disk_reserve_bytes: u64, wal_file_bytes: u64) -> u64 {
    disk_reserve_bytes.saturating_add(wal_file_bytes.saturating_mul(2))
}

/// The space that a replica leaves free on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatchUp {
    /// Its partition commits without it, so it pauses at [`reserve_for_catch_up_bytes`].
    Spare,
    /// The same with the last records that it lacks. They may take most of that margin, so that a node that returns gets in sync.
    Ending,
    /// Producers wait for it, so it pauses only at half of `disk_reserve`.
    Needed,
}

impl CatchUp {
    /// Returns `None` for a replica that is in sync, or has no leader to copy from.
    pub fn of(partition: &Partition, own: BrokerId) -> Option<CatchUp> {
        let is_behind = partition.replicas.contains(&own) && !partition.in_sync.contains(&own);
        let commits = partition.counted_in_sync() >= partition.required_in_sync();
        (is_behind && partition.leader != NO_LEADER).then_some(if commits { CatchUp::Spare } else { CatchUp::Needed })
    }

    /// Returns the state for a frame that brings the replica up to the high watermark.
    pub fn ending(self) -> CatchUp {
        if self == CatchUp::Spare { CatchUp::Ending } else { self }
    }

    /// Returns the free space at which the replica pauses. An append of `oversized_bytes`, which no file of the write-ahead log
    /// holds, takes them there and in its segment.
    pub fn floor_bytes(self, disk_reserve_bytes: u64, wal_file_bytes: u64, oversized_bytes: u64) -> u64 {
        let kept_bytes = disk_reserve_bytes.saturating_add(2 * oversized_bytes);
        match self {
            CatchUp::Spare => reserve_for_catch_up_bytes(kept_bytes, wal_file_bytes),
            // The last frame, and one file for it. Many small partitions consist of last frames.
            CatchUp::Ending => kept_bytes.saturating_add(wal_file_bytes / 4 * 5),
            CatchUp::Needed => disk_reserve_bytes / 2,
        }
    }
}

/// Chooses the largest of `replicas` that can grow by `growth_bytes_min` in one of `targets`, and the target with the most space.
/// Both lists have bytes. Each move is followed by growth, so no replica goes back and forth.
pub fn next_relocation(replicas: &[(LogId, u64)], targets: &[(u8, u64)], growth_bytes_min: u64) -> Option<(LogId, u8)> {
    let (target, free_bytes) = targets.iter().max_by_key(|(_, bytes)| *bytes)?;
    let fitting = replicas.iter().filter(|(_, bytes)| bytes.saturating_add(growth_bytes_min) <= *free_bytes);
    fitting.max_by_key(|(_, bytes)| *bytes).map(|(log, _)| (*log, *target))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::TopicId;

    #[test]
    fn the_largest_replica_that_can_grow_goes_to_the_emptiest_disk() {
        let log = |partition| LogId { topic: TopicId([1; 16]), partition };
        let replicas = [(log(0), 10), (log(1), 95), (log(2), 40)];
        assert_eq!(next_relocation(&replicas, &[(1, 60), (2, 100)], 10), Some((log(2), 2)));
        assert_eq!(next_relocation(&replicas, &[(1, 105), (2, 100)], 10), Some((log(1), 1)));
        assert_eq!(next_relocation(&replicas, &[(1, 19)], 10), None);
        assert_eq!(next_relocation(&replicas, &[], 10), None);
    }
}
