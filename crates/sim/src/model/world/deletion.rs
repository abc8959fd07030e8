//! DeleteRecords of the first record. The logs keep it: a node only notes that its log starts later.

use chronik_state::ids::BrokerId;
use chronik_state::partition::leader::Proof;

use super::{Action, NODES, World};
use crate::model::node::{Node, Role};

impl World {
    /// Adds the steps of a deletion that this node can take as a leader.
    pub(super) fn deletion_actions(&self, node: &Node, actions: &mut Vec<Action>) {
        let Role::Leader(machine) = &node.role else { return };
        if self.deletion.is_none() {
            // The model cannot reset a log that ends before the leader's start.
            let all_have_it = self.nodes.iter().all(|other| other.log.first() == node.log.first());
            actions.extend((machine.high_watermark() > 0 && all_have_it).then_some(Action::Delete(node.id)));
            return;
        }
        let is_probed = |other: &BrokerId| {
            let Role::Follower(_, follower) = &self.nodes[*other as usize].role else { return false };
            follower.session().is_some_and(|session| machine.clone().next_probe(session).is_some())
        };
        actions.extend((0..NODES).filter(is_probed).map(|other| Action::Echo(node.id, other)));
    }

    pub(super) fn delete(&mut self, id: BrokerId) -> Option<()> {
        let now_ms = self.now_ms;
        let node = self.node(id);
        let Role::Leader(machine) = &mut node.role else { return None };
        node.has_deleted = true;
        machine.on_log_start(1);
        self.deletion = Some((machine.leader_epoch(), machine.probe(Proof::LogStart, now_ms)));
        Some(())
    }

    pub(super) fn echo(&mut self, leader: BrokerId, follower: BrokerId) -> Option<()> {
        let now_ms = self.now_ms;
        self.node(follower).has_deleted = true;
        let Role::Leader(machine) = &mut self.node(leader).role else { return None };
        let session = machine.session_of(follower)?;
        let probe = machine.next_probe(session)?;
        let effects = machine.on_echo(session, probe.number, now_ms);
        self.carry_out(leader, effects);
        Some(())
    }

    /// Returns whether no election can bring the record back once the leader answers its deletion.
    pub(super) fn electable_have_the_deletion(&self) -> bool {
        let Some((epoch, probe)) = self.deletion else { return true };
        let Some(Role::Leader(machine)) = self.leading().map(|leader| &leader.role) else { return true };
        let partition = &self.latest().partition;
        let is_electable = |id| partition.in_sync.contains(&id) || partition.is_candidate(id) || partition.is_voter(id);
        let is_answered = machine.leader_epoch() == epoch && machine.is_proven(Proof::LogStart, probe);
        !is_answered || self.nodes.iter().all(|node| node.has_deleted || !is_electable(node.id))
    }
}
