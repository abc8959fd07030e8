//! Partitions whose followers have no space for the next record. They stay in sync until a producer writes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, nodes_text, some_partitions};
use super::{Examination, PartitionFacts, Problem, Severity, Shortage};
use crate::ids::BrokerId;

#[derive(Debug, Default)]
pub(super) struct FullFollowers {
    /// By topic, the partitions and nodes of the replicas in directories with scarce space.
    replicas: BTreeMap<String, BTreeSet<(i32, BrokerId)>>,
    count: usize,
    examples: Vec<String>,
    nodes: BTreeSet<BrokerId>,
}

impl Shortage {
    /// Returns whether half of the reserve is used. Until then, followers take records and the metadata takes new topics.
    pub fn is_scarce(self) -> bool {
        self.free_bytes < (self.reserve_bytes / 2).max(1)
    }
}

impl Examination {
    /// A node with several disks has a replica on one whose space [is scarce](Shortage::is_scarce). Call it before
    /// [`Examination::partition`].
    pub fn replica_lacks_space(&mut self, topic: &str, partition: i32, node: BrokerId) {
        self.full_followers.replicas.entry(topic.into()).or_default().insert((partition, node));
    }

    /// Counts a partition with enough in-sync replicas if too few of them have space, and returns whether it did.
    pub(super) fn count_full_followers(&mut self, partition: &PartitionFacts<'_>) -> bool {
        let replicas = self.full_followers.replicas.get(partition.topic);
        let lacks_space = |id: &BrokerId| {
            self.nodes.get(id).and_then(|node| node.shortage).is_some_and(Shortage::is_scarce)
                || replicas.is_some_and(|replicas| replicas.contains(&(partition.partition, *id)))
        };
        let in_sync = partition.in_sync.iter().copied().filter(|id| self.serves(*id));
        let full = Vec::from_iter(in_sync.clone().filter(lacks_space));
        // The problem of a leader's disk counts its partitions.
        if full.is_empty()
            || partition.leader.is_some_and(|id| full.contains(&id))
            || partition.required_in_sync().is_none_or(|minimum| in_sync.count() - full.len() >= minimum)
        {
            return false;
        }
        let found = &mut self.full_followers;
        found.count += 1;
        found.nodes.extend(full);
        if found.examples.len() < EXAMPLES_MAX {
            found.examples.push(format!("{}-{}", partition.topic, partition.partition));
        }
        true
    }
}

impl FullFollowers {
    pub(super) fn problem(&self) -> Option<Problem> {
        let (partitions, first) = (some_partitions(self.count)?, self.examples.first()?);
        let more = if self.count > 1 { ", …" } else { "" };
        Some(Problem {
            severity: Severity::Unavailable,
            code: "DISK_FULL",
            title: format!(
                "{partitions} ({first}{more}): too few in-sync replicas have disk space; writes with acks=all fail"
            ),
            fix: format!("free space on the full disks of {}", nodes_text(&self.nodes)),
            count: self.count,
            examples: self.examples.clone(),
        })
    }
}
