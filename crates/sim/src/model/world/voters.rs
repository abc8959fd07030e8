//! Elections of a partition that has voters: nodes report their logs, and the controller counts the reports.

use chronik_state::ids::{BrokerId, Offset};
use chronik_state::metadata::fitness::Fitness;
use chronik_state::metadata::survey::{Count, LogReport, ReplicaReport};
use chronik_state::partition::leader::Confirmation;

use super::{NODES, World};
use crate::model::node::{Node, Role};

impl World {
    /// Returns the report that a node would send now, if the controller does not have it.
    pub(super) fn new_report(&self, node: &Node) -> Option<(i64, LogReport)> {
        let known = &self.version(node.known).partition;
        if node.role != Role::None || (node.known as i64) < node.broker_epoch || known.leader >= 0 {
            return None;
        }
        known.voters()?;
        let end = if node.confirmation == Confirmation::Durable { node.durable as Offset } else { node.end() };
        let log = LogReport::of(known.leader_epoch, 0..end, &node.epochs, false);
        let report = (node.broker_epoch, LogReport { awaits_sync: end < node.end(), ..log });
        Some(report).filter(|report| self.reports[node.id as usize].as_ref() != Some(report))
    }

    /// Returns the leader that the reports elect.
    pub(super) fn elected(&self) -> Option<BrokerId> {
        let version = self.latest();
        let partition = Some(&version.partition).filter(|partition| partition.leader < 0)?;
        let replica = |id: BrokerId| {
            let standing = version.standings[id as usize];
            let epochs = (standing.broker_epoch, partition.leader_epoch);
            let report = self.reports[id as usize].as_ref().filter(|(epoch, log)| (*epoch, log.leader_epoch) == epochs);
            ReplicaReport { id, may_lead: standing.eligible, fitness: Fitness::Fit, log: report.map(|(_, log)| log) }
        };
        match partition.voters()?.count(partition, &Vec::from_iter((0..NODES).map(replica)), false) {
            // A short disk loses no record only if the other nodes return within the wait.
            Count::ElectsAfterWait { .. } if self.short_disk.is_some() => None,
            Count::Elects(leader) | Count::ElectsAfterWait { leader, .. } => Some(leader),
            Count::AwaitsReport | Count::TooFew => None,
        }
    }

    /// Returns whether this voter's disk can lose an acknowledged record, which another disk has too.
    pub(super) fn may_shorten(&self, node: &Node) -> bool {
        let has_record = !self.acked.is_empty() && World::holds(node, &self.acked);
        self.short_disk.is_none() && has_record && self.latest().partition.is_voter(node.id)
    }

    pub(super) fn crash_short(&mut self, id: BrokerId) {
        self.short_disk = Some(id);
        self.node(id).durable = self.acked.last().map_or(0, |(offset, _)| *offset as usize);
        self.crash(id, true);
    }

    /// Returns whether the node has the short disk, and leads only after the logs were compared.
    pub(super) fn is_known_to_be_crashed(&self, node: &Node) -> bool {
        let partition = &self.latest().partition;
        let is_crashed_voter = partition.voters().is_some_and(|voters| voters.crashed.contains(&node.id));
        self.short_disk == Some(node.id) && (!node.up || is_crashed_voter || partition.crashed.contains(&node.id))
    }

    pub(super) fn turn_durable(&mut self, id: BrokerId) {
        let now_ms = self.now_ms;
        let node = self.node(id);
        node.confirmation = Confirmation::Durable;
        let rules = node.rules();
        if let Role::Leader(machine) = &mut node.role {
            let effects = machine.on_rules(rules, now_ms);
            self.carry_out(id, effects);
        }
    }

    /// Returns whether any voters that are enough for an election include one with all acknowledged records, and no
    /// voter has other records in their place. `is_trusted`: the node has not lost records without saying so yet.
    pub(super) fn voters_cover_the_commit(&self, is_trusted: impl Fn(&Node) -> bool) -> bool {
        let Some(voters) = self.latest().partition.voters() else { return true };
        let members = voters.members.iter().map(|id| &*self.nodes[*id as usize]).filter(|node| is_trusted(node));
        let committed_end = self.acked.last().map_or(0, |(offset, _)| offset + 1);
        let lacking: Vec<&Node> = members.filter(|node| !World::holds(node, &self.acked)).collect();
        lacking.len() < voters.reports_needed && lacking.iter().all(|node| node.end() < committed_end)
    }
}
