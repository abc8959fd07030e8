//! A process asks for admission, reconciles, and stops when it learns that its directory is no member.

use chronik_metadata_raft::MetadataRaft;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::LevelRange;
use chronik_state::metadata::members::{Applicant, QuorumChange};

use super::machines::State;
use crate::cluster::member_counts::Counted;
use crate::cluster::requests::{Asker, Request};
use crate::cluster::seat::directory_id;
use crate::cluster::world::{Event, TICK_MS, World};

impl World {
    /// Returns whether the process opens its storage now. If not, it tries again unless its machine is off.
    pub(in crate::cluster::world) fn bootstrap(&mut self, id: BrokerId) -> bool {
        let (node, life) = (&self.nodes[&id], self.nodes[&id].life);
        if node.running.is_some() || node.machine.is_off() {
            return false;
        }
        if node.machine.down_until_ms > self.now_ms || (node.machine.state == State::Applying && !self.apply(id)) {
            self.after(TICK_MS, Event::Start { node: id, life });
            return false;
        }
        if !self.is_member(id) {
            self.statistics.members.count(Counted::RetiredStart);
        }
        self.machine(id).state = State::InService;
        true
    }

    /// Introduces an empty directory to another node. Returns whether that node knows it as a member.
    fn apply(&mut self, id: BrokerId) -> bool {
        let ids = self.ids();
        let (peer, directory_id) = (*self.random.pick(&ids), directory_id(id, self.nodes[&id].directory));
        let Some(raft) = self.reachable_raft(id, peer) else { return false };
        if raft.applied().is_member(id, directory_id) {
            return true;
        }
        let applicant = Applicant { id, directory_id, endpoints: Vec::new(), levels: LevelRange::OURS };
        self.ask(Asker::Client, peer, Request::Admit(applicant));
        false
    }

    pub(in crate::cluster::world) fn reconcile(&mut self, id: BrokerId, life: u32) -> Result<(), String> {
        self.after(TICK_MS, Event::Reconcile { node: id, life });
        if self.random.chance(20) && self.learns_of_removal(id) {
            self.stop_as_removed(id);
            return Ok(());
        }
        let step_percent = self.members().step_percent;
        let Some(running) = &self.nodes[&id].running else { return Ok(()) };
        // The server waits for the commit of a step before it takes the next one.
        if running.seat.waits_for_step() || !(self.trouble_is_over || self.random.chance(step_percent)) {
            return Ok(());
        }
        let (has_joined, now_ms, mut change) = (running.broker_epoch.is_some(), self.clock_ms(id), None);
        self.attend(id, |seat| change = seat.reconcile(has_joined, now_ms))?;
        let Some(change) = change else { return Ok(()) };
        self.note(|| format!("--- node {id} proposes {change:x?}"));
        match change {
            QuorumChange::Promote(_) => self.statistics.members.count(Counted::Promoted),
            QuorumChange::Demote(_) => self.statistics.members.count(Counted::Demoted),
            _ => {}
        }
        // Members differ most in the moments after such a proposal.
        if !self.peaceful && !self.history.acked.is_empty() && self.random.chance(15) {
            let ids = self.ids();
            let victim = *self.random.pick(&ids);
            match self.random.chance(70) {
                true => self.cut_power_during_a_write(victim),
                false => self.cut_off_metadata_leader(),
            }
        }
        Ok(())
    }

    pub(in crate::cluster::world) fn stop_as_removed(&mut self, id: BrokerId) {
        if self.is_member(id) {
            self.history.broken(|| format!("only former members stop: node {id} is a member"));
        }
        self.statistics.members.count(Counted::RemovedStop);
        self.switch_off(id);
    }

    /// Looks at the node's own metadata. A node without a metadata leader also asks another node.
    fn learns_of_removal(&self, id: BrokerId) -> bool {
        let (node, now_ms) = (&self.nodes[&id], self.clock_ms(id));
        let Some(seat) = node.running.as_ref().map(|running| &running.seat) else { return false };
        let (image, directory) = (seat.raft.applied(), directory_id(id, node.directory));
        if image.cluster_id().is_none() {
            return false;
        }
        if !image.is_member(id, directory) {
            return true;
        }
        if seat.raft.standing().leader.is_some_and(|leader| seat.has_heard(leader, now_ms)) {
            return false;
        }
        let mut peers = image.brokers().filter_map(|peer| self.reachable_raft(id, peer.id));
        peers.any(|peer| peer.applied_index() > seat.raft.applied_index() && !peer.applied().is_member(id, directory))
    }

    /// Returns whether the process knows none of the present members. An operator has to stop it then.
    pub(super) fn cannot_learn_of_removal(&self, id: BrokerId) -> bool {
        let mut known = self.nodes[&id].running.iter().flat_map(|running| running.seat.raft.applied().brokers());
        !known.any(|peer| self.is_member(peer.id))
    }

    fn reachable_raft(&self, from: BrokerId, to: BrokerId) -> Option<&MetadataRaft> {
        let node = self.nodes.get(&to).filter(|node| node.paused_until_ms <= self.now_ms)?;
        let running = node.running.as_ref().filter(|_| !self.is_blocked(from, to) && !self.is_blocked(to, from))?;
        Some(&running.seat.raft)
    }
}
