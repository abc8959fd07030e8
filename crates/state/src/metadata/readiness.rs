//! Decides whether a node's replicas allow it to be ready. An orchestrator stops the next node when this one is (ADR 0064).

use alloc::collections::BTreeSet;

use crate::ids::BrokerId;
use crate::metadata::Image;
use crate::metadata::record::NO_LEADER;

/// The replicas of a node that are outside their in-sync sets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUp {
    pub replicas: usize,
    /// No active node has all its replicas in sync.
    is_everywhere: bool,
}

impl CatchUp {
    /// Returns whether the node is not ready. `was_in_sync`: this process has had all its replicas in sync. Such nodes stay
    /// ready when an overload puts all nodes behind, or clients would find no node.
    pub fn prevents_readiness(&self, was_in_sync: bool) -> bool {
        !(was_in_sync && self.is_everywhere)
    }
}

impl Image {
    /// Returns the replicas that a node has to catch up; none if there are none. A partition without a leader has nothing to
    /// copy, and a replica that a move adds is not yet one of the partition's copies.
    pub fn catch_up(&self, node: BrokerId) -> Option<CatchUp> {
        let (mut replicas, mut behind) = (0, BTreeSet::new());
        for (_, partition) in self.partitions().filter(|(_, partition)| partition.leader != NO_LEADER) {
            for id in partition.original().filter(|id| !partition.in_sync.contains(id)) {
                behind.insert(id);
                replicas += usize::from(id == node);
            }
        }
        let is_everywhere = self.active_brokers().all(|broker| behind.contains(&broker.id));
        (replicas > 0).then_some(CatchUp { replicas, is_everywhere })
    }
}
