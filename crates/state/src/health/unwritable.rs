//! The reason why a partition takes no write with `acks=all`.

use core::fmt;

use super::{Condition, Examination, PartitionFacts};

/// Its text continues "partition N".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteObstacle {
    NoLeader,
    FewInSync,
    /// The disk of the leader is below its reserve.
    FullLeader,
    /// Too few in-sync replicas have a disk that takes records.
    FullFollowers,
    /// A disk or a thread of the leader hangs, or no metadata leader can take a dead replica out of the in-sync set.
    Stalled,
}

impl Examination {
    /// Keeps the first obstacle of each topic.
    pub(super) fn note_write_obstacle(&mut self, partition: &PartitionFacts<'_>, has_full_followers: bool) {
        let obstacle = match self.condition(partition) {
            Some(Condition::Offline) => WriteObstacle::NoLeader,
            Some(Condition::UnderMinInSync) => WriteObstacle::FewInSync,
            _ if partition.leader.is_some_and(|id| self.shortage_of(partition, id).is_some()) => {
                WriteObstacle::FullLeader
            }
            _ if has_full_followers => WriteObstacle::FullFollowers,
            _ if self.is_stalled(partition) => WriteObstacle::Stalled,
            _ => return,
        };
        if !self.unwritable.contains_key(partition.topic) {
            self.unwritable.insert(partition.topic.into(), (partition.partition, obstacle));
        }
    }
}

impl fmt::Display for WriteObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            WriteObstacle::NoLeader => "has no leader",
            WriteObstacle::FewInSync => "has too few in-sync replicas",
            WriteObstacle::FullLeader => "has a leader with a full disk",
            WriteObstacle::FullFollowers => "has too few in-sync replicas with a disk that takes records",
            WriteObstacle::Stalled => "waits for a disk or a node that does not answer",
        })
    }
}
