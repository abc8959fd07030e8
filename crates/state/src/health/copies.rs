//! Partitions that survive no failure, although the cluster has nodes for more copies.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, some_partitions};
use super::{Examination, PartitionFacts, Problem, Severity, Stage};

/// The default replication factor of a cluster.
const USUAL_COPIES: usize = 3;

#[derive(Debug, Default)]
pub(super) struct FewCopies {
    /// Nodes that a rebalance can give replicas to.
    members: usize,
    partitions: usize,
    most_copies: usize,
    examples: Vec<String>,
}

impl FewCopies {
    pub(super) fn count_members(examination: &mut Examination) {
        let nodes = examination.nodes.values();
        examination.few_copies.members =
            nodes.filter(|node| node.stage == Stage::Member && node.raft_role.is_some()).count();
    }

    pub(super) fn examine(&mut self, partition: &PartitionFacts<'_>) {
        let copies = partition.replicas.len();
        let is_moving = !partition.adding.is_empty() || !partition.removing.is_empty();
        if is_moving || copies >= self.members || copies > partition.required_in_sync().unwrap_or(1) {
            return;
        }
        self.partitions += 1;
        self.most_copies = self.most_copies.max(copies);
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(format!("{}-{}", partition.topic, partition.partition));
        }
    }

    pub(super) fn note(&self) -> Option<Problem> {
        let (partitions, first) = (some_partitions(self.partitions)?, self.examples.first()?);
        let more = if self.partitions > 1 { ", …" } else { "" };
        let copies = USUAL_COPIES.max(self.most_copies + 1).min(self.members);
        Some(Problem {
            severity: Severity::Note,
            code: "TOO_FEW_COPIES",
            title: format!(
                "{partitions} ({first}{more}): no more replicas than min.insync.replicas, so one failed node stops writes \
                 with acks=all"
            ),
            fix: format!(
                "unless that is intended, give all partitions at least {copies} replicas: chronik-server cluster rebalance \
                 --copies {copies}"
            ),
            count: self.partitions,
            examples: self.examples.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{NodeFacts, NodeState, RaftRole};

    fn fix(nodes: i32, replicas: &[i32], min_in_sync: Option<i32>) -> Option<String> {
        let node = |id| NodeFacts { raft_role: Some(RaftRole::Voter), ..NodeFacts::new(id, NodeState::Up) };
        let mut examination = Examination::new(Some(1), (1..=nodes).map(node));
        let (topic, leader, in_sync) = ("orders", Some(1), replicas);
        examination.partition(&PartitionFacts {
            topic,
            partition: 0,
            leader,
            replicas,
            in_sync,
            adding: &[],
            removing: &[],
            min_in_sync,
            commits_by_quorum: false,
        });
        examination.finish().problems.pop().map(|problem| problem.fix)
    }

    #[test]
    fn more_copies_are_advised_where_nodes_can_take_them() {
        assert!(fix(3, &[1, 2], Some(2)).unwrap().ends_with("rebalance --copies 3"));
        assert!(fix(2, &[1], None).unwrap().ends_with("--copies 2"));
        assert!(fix(5, &[1, 2, 3], Some(3)).unwrap().ends_with("--copies 4"));
        assert_eq!(
            [fix(2, &[1, 2], Some(2)), fix(3, &[1, 2], Some(1)), fix(5, &[1, 2, 3], Some(2))],
            [None, None, None]
        );
    }
}
