//! Partitions whose followers have no space for the next record, or a disk that hangs. They stay in sync until a producer writes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, nodes_text, some_partitions};
use super::{Examination, PartitionFacts, Problem, Severity, Shortage};
use crate::ids::BrokerId;

#[derive(Debug, Default)]
pub(super) struct FullFollowers {
    /// By topic, the partitions and nodes of the replicas in full directories.
    replicas: BTreeMap<String, BTreeMap<(i32, BrokerId), Shortage>>,
    /// The same for directories that hang.
    hanging: BTreeMap<String, BTreeSet<(i32, BrokerId)>>,
    has_hang: bool,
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
    /// A node with several disks has a replica on a full one. Call it before [`Examination::partition`].
    pub fn replica_lacks_space(&mut self, topic: &str, partition: i32, node: BrokerId, shortage: Shortage) {
        self.full_followers.replicas.entry(topic.into()).or_default().insert((partition, node), shortage);
    }

    /// The same for a disk that hangs.
    pub fn replica_hangs(&mut self, topic: &str, partition: i32, node: BrokerId) {
        self.full_followers.hanging.entry(topic.into()).or_default().insert((partition, node));
    }

    pub(super) fn hangs(&self, partition: &PartitionFacts<'_>, node: BrokerId) -> bool {
        self.full_followers
            .hanging
            .get(partition.topic)
            .is_some_and(|replicas| replicas.contains(&(partition.partition, node)))
    }

    /// Returns the shortage of the disk that has a node's replica.
    pub(super) fn shortage_of(&self, partition: &PartitionFacts<'_>, node: BrokerId) -> Option<Shortage> {
        let replicas = self.full_followers.replicas.get(partition.topic);
        let of_directory = replicas.and_then(|replicas| replicas.get(&(partition.partition, node)));
        of_directory.copied().or_else(|| self.nodes.get(&node)?.shortage)
    }

    /// Counts a partition with enough in-sync replicas if too few of them have space, and returns whether it did.
    pub(super) fn count_full_followers(&mut self, partition: &PartitionFacts<'_>) -> bool {
        let lacks_space = |id: &BrokerId| self.shortage_of(partition, *id).is_some_and(Shortage::is_scarce);
        let in_sync = partition.in_sync.iter().copied().filter(|id| self.serves(*id));
        let full = Vec::from_iter(in_sync.clone().filter(|id| lacks_space(id) || self.hangs(partition, *id)));
        // The problem of a leader's disk counts its partitions.
        if full.is_empty()
            || partition.leader.is_some_and(|id| full.contains(&id))
            || partition.required_in_sync().is_none_or(|minimum| in_sync.count() - full.len() >= minimum)
        {
            return false;
        }
        self.full_followers.has_hang |= full.iter().any(|id| self.hangs(partition, *id));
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
        let (code, need, step) = match self.has_hang {
            true => ("DISK_HANGS", "a disk that takes records", "see the problems of the disks"),
            false => ("DISK_FULL", "disk space", "free space on the full disks"),
        };
        Some(Problem {
            severity: Severity::Unavailable,
            code,
            title: format!(
                "{partitions} ({first}{more}): too few in-sync replicas have {need}; writes with acks=all fail"
            ),
            fix: format!("{step} of {}", nodes_text(&self.nodes)),
            count: self.count,
            examples: self.examples.clone(),
        })
    }
}
