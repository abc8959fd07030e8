//! Carries out the changes of the Raft group that `chronik_state::metadata::members` decides.

use chronik_consensus::Change;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Quorum, QuorumChange, next_quorum_change};

use crate::MetadataRaft;
use crate::order::{Order, upheld};

/// A member that lacks at most so many committed entries counts as caught up.
const LAG_ENTRIES_MAX: u64 = 16;
/// Entries that stay in memory after the snapshot of a new membership, for members that are a little behind.
const ENTRIES_KEPT: u64 = 1000;

impl MetadataRaft {
    /// Returns the Raft group, if this member leads it and no change of it is pending.
    pub fn quorum(&self) -> Option<Quorum> {
        self.decider().filter(|_| !self.member.is_change_pending())?;
        let members = self.member.membership();
        let (leader, caught_up) = (self.member.id(), self.member.caught_up(LAG_ENTRIES_MAX));
        let mut quorum = Quorum { leader, voters: members.voters, learners: members.learners, caught_up };
        // The Raft library keeps them in hash sets.
        [&mut quorum.voters, &mut quorum.learners, &mut quorum.caught_up]
            .into_iter()
            .for_each(|ids| ids.sort_unstable());
        Some(quorum)
    }

    /// Proposes the [`next_quorum_change`] and returns it. [`MetadataRaft::settle`] has to follow.
    pub fn reconcile_quorum(&mut self, voters_max: usize, gone: &[BrokerId]) -> Option<QuorumChange> {
        let quorum = self.quorum()?;
        let change = next_quorum_change(&self.applied, &quorum, voters_max, gone)?;
        // Entries that are proposed already take effect before this one.
        if next_quorum_change(self.controller.image(), &quorum, voters_max, gone) != Some(change) {
            return None;
        }
        let proposal = match change {
            QuorumChange::AddLearner(id) | QuorumChange::Demote(id) => Change::Learner(id),
            QuorumChange::Promote(id) => Change::Voter(id),
            QuorumChange::RemoveLearner(id) => Change::Remove(id),
            QuorumChange::TransferLeadership(id) => {
                self.member.transfer_leadership(id);
                return Some(change);
            }
        };
        self.member.change_membership(&[proposal]).ok().map(|_| change)
    }

    /// Takes a snapshot if the last one names other members.
    pub(crate) fn snapshot_membership(&mut self) {
        let is_due = std::mem::take(&mut self.membership_has_changed) && upheld(Order::SnapshotFollowsMembership);
        // New members get the snapshot from memory, and the log on the disk stays whole.
        if is_due && let Err(error) = self.snapshot(ENTRIES_KEPT) {
            tracing::warn!("the metadata snapshot with the new members could not be written: {error}");
        }
    }
}
