//! Quorum commit beside the in-sync commit: the kinds of new topics, switches under load, and faults of leaders.

use chronik_state::ids::BrokerId;
use chronik_state::metadata::Partition;

use super::World;
use crate::cluster::coordinator::offsets_place;
use crate::cluster::requests::{Asker, Request};

impl World {
    /// Returns `chronik.commit` for a topic; `None` for the cluster's default, which is in-sync in runs with only that.
    pub(super) fn draw_commit(&mut self) -> Option<&'static str> {
        let kinds = [Some("quorum"), Some("quorum"), Some("quorum"), Some("in-sync"), None];
        if self.mixes_commits { *self.random.pick(&kinds) } else { None }
    }

    /// Returns the number of replicas of a partition that would else have `usual`.
    pub(super) fn draw_copies(&mut self, usual: usize) -> usize {
        if self.mixes_commits && self.random.chance(50) { *self.random.pick(&[3, 4, 5]) } else { usual }
    }

    /// Causes, now and then, what matters only with voters. Returns whether it has.
    pub(super) fn trouble_voters(&mut self) -> bool {
        if !self.mixes_commits || !self.random.chance(20) {
            return false;
        }
        let places: Vec<_> = self.positions.keys().copied().chain([offsets_place()]).collect();
        let (place, ids) = (*self.random.pick(&places), self.ids());
        let by = *self.random.pick(&ids);
        match self.draw_commit().filter(|_| self.random.chance(50)) {
            Some(value) => {
                self.note(|| format!("--- {place} is to commit by {value}"));
                self.ask(Asker::Client, by, Request::Configure { place, name: "chronik.commit", value });
            }
            None => self.leave_a_follower_behind(by),
        }
        true
    }

    /// A node gets nothing from another one for less time than it may lag, so that it stays a voter without the
    /// newest records.
    fn leave_a_follower_behind(&mut self, leader: BrokerId) {
        let ids = self.ids();
        let (follower, for_ms) = (*self.random.pick(&ids), self.soon(self.rules.lag_max_ms as u64));
        if follower != leader {
            self.note(|| format!("--- nothing from {leader} to {follower} for {for_ms} ms"));
            self.block_link(leader, follower, for_ms);
        }
    }
}

/// Returns whether a replica other than `id` is known to have each committed record that `id` has.
pub(super) fn has_second_copy(partition: &Partition, id: BrokerId) -> bool {
    match partition.voters() {
        Some(voters) => voters.members.len() > voters.reports_needed,
        None => partition.in_sync.iter().chain(&*partition.eligible_leaders).any(|other| *other != id),
    }
}
