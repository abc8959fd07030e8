//! Planned handovers while followers lag: stops, preferred elections and moves. No node fails.
//!
//! The waits for a drain are in the same three places as in the server (ADR 0064), but have no timeout.

use std::collections::BTreeSet;

use chronik_state::ids::{BrokerId, LeaderEpoch};
use chronik_state::metadata::Image;
use chronik_state::metadata::handover::Handover;
use chronik_state::metadata::record::Record;
use chronik_state::partition::leader::Proposal;

use super::{HEALING_MS, LAG_MAX_MS, TROUBLE_MS, World, running_mut};
use crate::cluster::places::{Place, log_id, place_of};

/// The time between two looks at a drain.
pub(super) const POLL_MS: i64 = 20;

/// The handovers that have begun.
#[derive(Debug, Default)]
pub(super) struct Handovers {
    /// This node drains for its stop.
    pub(super) stopping: Option<BrokerId>,
    /// This node has drained, and reports its stop.
    pub(super) leaving: Option<BrokerId>,
    /// The leaderships that the metadata leader knows to be drained.
    drained: BTreeSet<Handover>,
    /// The proposals that may have been agreed, by partition epoch and in-sync set.
    sent: BTreeSet<(Place, i32, Vec<BrokerId>)>,
}

impl World {
    /// Lets one handover follow another, under producers with acks=1. Moves overlap with the later ones.
    pub(super) fn run_handovers(&mut self) -> Result<(), String> {
        self.run_until_in_sync()?;
        for place in Vec::from_iter(self.positions.keys().copied()) {
            self.use_partition(place, &[(false, false)]);
        }
        let (end_ms, changes_minimums) = (self.now_ms + TROUBLE_MS, self.random.chance(30));
        let lag_ms_max = *self.random.pick(&[LAG_MAX_MS / 10, LAG_MAX_MS / 2, 2 * LAG_MAX_MS]);
        // With this minimum, one slow follower stops the commits while another one is still in sync.
        if lag_ms_max > LAG_MAX_MS {
            for place in Vec::from_iter(self.positions.keys().copied()) {
                self.ask_for_minimum(place, "3");
            }
        }
        while self.now_ms < end_ms {
            let ids = self.ids();
            let id = *self.random.pick(&ids);
            self.delay_records(id, lag_ms_max);
            let pause_ms = self.soon(400);
            self.run_until(self.now_ms + pause_ms)?;
            match self.random.below(10) {
                // As in a rolling restart that waits for readiness.
                0..2 if self.everybody_is_in_sync() => self.hand_over_and_stop(id)?,
                2..6 => self.want_election(),
                6..9 => self.want_move(),
                9 if changes_minimums => self.want_minimum(),
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns whether the metadata leader `id` may propose `records`. Otherwise their leaders drain, and it decides again.
    pub(super) fn may_replace_leaders(&mut self, id: BrokerId, records: &[Record]) -> bool {
        let Some(controller) = running_mut(&mut self.nodes, id).seat.raft.decider() else { return false };
        let mut waiting = Vec::from_iter(controller.image().handovers(records));
        waiting.retain(|handover| !self.handovers.drained.contains(handover));
        for handover in &waiting {
            let place = place_of(handover.log.topic, handover.log.partition);
            if self.drain(handover.leader, place, handover.leader_epoch, None) {
                self.handovers.drained.insert(*handover);
            }
        }
        waiting.is_empty()
    }

    /// Returns whether the leader `id` may send its proposal. One that ends its leadership waits for the drain.
    pub(super) fn may_propose(&mut self, id: BrokerId, place: Place, proposal: &Proposal) -> bool {
        let agreed = running_mut(&mut self.nodes, id).image.partition(log_id(place).topic, log_id(place).partition);
        if !agreed.is_some_and(|partition| partition.is_handed_over_by(proposal)) {
            return true;
        }
        let in_sync = Vec::from_iter(proposal.in_sync.iter().map(|(member, _)| *member));
        let is_drained = self.drain(id, place, proposal.leader_epoch, Some(&in_sync));
        let key = (place, proposal.partition_epoch, in_sync);
        let may_send = is_drained || self.handovers.sent.contains(&key);
        self.handovers.sent.extend(may_send.then_some(key));
        may_send
    }

    /// Begins or continues a drain, and returns whether it is over. False until the node knows of `leader_epoch`.
    pub(super) fn drain(
        &mut self,
        id: BrokerId,
        place: Place,
        leader_epoch: LeaderEpoch,
        next_in_sync: Option<&[BrokerId]>,
    ) -> bool {
        let now_ms = self.clock_ms(id);
        let Some(running) = self.nodes.get_mut(&id).and_then(|node| node.running.as_mut()) else { return false };
        let known = running.image.partition(log_id(place).topic, log_id(place).partition);
        known.is_some_and(|partition| partition.leader_epoch >= leader_epoch)
            && running.replicas.get_mut(&place).is_none_or(|replica| replica.drain(next_in_sync, now_ms))
    }

    /// Holds back the replication messages of a node. The metadata are not delayed, so an election can overtake records.
    fn delay_records(&mut self, from: BrokerId, ms_max: i64) {
        for to in self.ids().into_iter().filter(|to| *to != from) {
            let for_ms = self.soon(ms_max as u64);
            self.note(|| format!("--- records from {from} to {to} are held for {for_ms} ms"));
            let until_ms = self.now_ms + for_ms;
            let arrival_ms = &mut self.connection(from, to, 0).last_arrival_ms[usize::from(from > to)];
            *arrival_ms = until_ms.max(*arrival_ms);
        }
    }

    fn hand_over_and_stop(&mut self, id: BrokerId) -> Result<(), String> {
        self.note(|| format!("--- node {id} drains for its stop"));
        self.handovers.stopping = Some(id);
        let (mut waiting, deadline_ms) = (self.places(id), self.now_ms + HEALING_MS);
        while !self.may_stop(id) {
            if self.now_ms >= deadline_ms {
                return Err(format!("a handover ends: node {id} drains {waiting:?}, {}", self.what_has_not_healed()));
            }
            waiting.retain(|place| !self.drain(id, *place, 0, None));
            self.handovers.leaving = waiting.is_empty().then_some(id);
            self.run_until(self.now_ms + POLL_MS)?;
        }
        self.note(|| format!("--- node {id} stops"));
        (self.handovers.stopping, self.handovers.leaving) = (None, None);
        self.stop(id);
        Ok(())
    }

    fn may_stop(&self, id: BrokerId) -> bool {
        let has_left = |image: &Image| image.broker(id).is_some_and(|broker| broker.shutting_down);
        let controller =
            self.raft_leader().and_then(|leader| self.nodes[&leader].running.as_ref()?.seat.raft.decider());
        self.nodes[&id].running.as_ref().is_some_and(|running| has_left(&running.image))
            && controller.is_some_and(|controller| controller.may_stop(id))
    }
}
