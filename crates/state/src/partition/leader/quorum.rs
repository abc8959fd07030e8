//! A leader's part in quorum commit (see [`crate::metadata::quorum`]): the high watermark while there are voters, and
//! the proposals that change them.
//!
//! The voters are the in-sync replicas, if these are more than the minimum. With just the minimum in sync, a quorum is
//! the whole in-sync set, and the leader gives up the voters: an election then needs no reports.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Effects, Leader, Replica};
use crate::ids::{BrokerId, Offset, TimestampMs};
use crate::metadata::quorum::{Quorum, VoterChange, Voters};
use crate::metadata::{Move, Partition};
use crate::rule::{Rule, upheld};

/// The fields of a partition's record that its leader uses for quorum commit. The default is the in-sync commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct AgreedQuorum {
    quorum: Quorum,
    moving: Option<Arc<Move>>,
}

/// Exists while the topic asks for quorum commit, or the record still has voters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct QuorumState {
    agreed: AgreedQuorum,
    /// The change that makes the voters fit the agreed in-sync set.
    due: VoterChange,
}

impl AgreedQuorum {
    /// Takes it from the partition's record.
    pub fn of(partition: &Partition) -> Self {
        AgreedQuorum { quorum: partition.quorum.clone(), moving: partition.moving.clone() }
    }
}

impl Partition {
    /// Returns the in-sync replicas that count towards the minimum. During a move with quorum commit, these are the
    /// replicas from before it or those after it: a replica and its successor may be in the same site.
    pub fn counted_in_sync(&self) -> usize {
        let without = |others: &[BrokerId]| {
            let [count, side] =
                [&self.in_sync[..], &self.replicas[..]].map(|ids| ids.iter().filter(|id| !others.contains(id)).count());
            count_of_side(count, side / 2 + 1, self.required_in_sync())
        };
        match self.moving.as_deref().filter(|_| self.quorum.is_wanted) {
            Some(moving) => without(&moving.adding).max(without(&moving.removing)),
            None => self.in_sync.len(),
        }
    }
}

/// A side of a move meets the minimum only with a majority of its own replicas, because the minimum is that of the smaller side.
fn count_of_side(in_sync: usize, majority: usize, required: usize) -> usize {
    if in_sync >= majority { in_sync } else { in_sync.min(required - 1) }
}

impl Leader {
    /// Takes over a new record, after its replicas and its minimum.
    pub(super) fn take_quorum(&mut self, agreed: AgreedQuorum) {
        let is_used = agreed.quorum.is_wanted || agreed.quorum.voters.is_some();
        self.quorum = is_used.then(|| Box::new(QuorumState { agreed, due: VoterChange::Keep }));
        if is_used {
            let due = self.fitting_change(&self.in_sync().collect());
            self.quorum.iter_mut().for_each(|state| state.due = due.clone());
        }
    }

    /// Returns how far the records are confirmed in a partition with a [`QuorumState`].
    pub(super) fn confirmed_by_quorum(&self, state: &QuorumState, now_ms: TimestampMs) -> Option<Offset> {
        let proposed = self.pending.as_deref().filter(|pending| pending.proposal.voters != VoterChange::Keep);
        let agreed = match self.voters() {
            _ if proposed.is_some() && !upheld(Rule::AgreedVotersCount) => Offset::MAX,
            Some(voters) => self.confirmed_by_voters(voters)?,
            // A follower that joins as a voter is not waited for.
            None if proposed.is_some() => self.confirmed_by_each(self.in_sync())?,
            None => return self.confirmed_by_all(now_ms),
        };
        let next = match proposed {
            Some(_) if !upheld(Rule::ProposedVotersCount) => Offset::MAX,
            Some(pending) => self.confirmed_after(&pending.proposal.voters, pending.in_sync.iter().copied())?,
            // Under load the next voters would never catch up with the high watermark.
            None => self.confirmed_after(&state.due, self.in_sync())?,
        };
        let joining = self.followers.iter().filter(|replica| self.is_about_to_join(replica, now_ms));
        Some(joining.filter_map(|replica| self.position(replica)).fold(agreed.min(next), Offset::min))
    }

    /// See [`Partition::counted_in_sync`].
    pub(super) fn counted_in_sync(&self) -> usize {
        let agreed = self.quorum.as_deref().map(|state| &state.agreed).filter(|agreed| agreed.quorum.is_wanted);
        let without = |others: &[BrokerId]| {
            let count = self.in_sync().filter(|id| !others.contains(id)).count();
            count_of_side(count, self.majority_without(others), self.required_in_sync())
        };
        match agreed.and_then(|agreed| agreed.moving.as_deref()) {
            Some(moving) => without(&moving.adding).max(without(&moving.removing)),
            None => self.in_sync().count(),
        }
    }

    /// Proposes the voters that fit the in-sync set, as soon as that is safe.
    pub(super) fn consider_voters(&mut self, effects: &mut Effects) {
        if self.pending.is_none() && self.may_change_voters() {
            self.propose(self.in_sync().collect(), effects);
        }
    }

    /// Returns whether a change of the voters is due and safe.
    pub(super) fn may_change_voters(&self) -> bool {
        self.quorum.as_ref().is_some_and(|state| state.due != VoterChange::Keep)
            && self.safe_change(&self.in_sync().collect()) != VoterChange::Keep
    }

    /// Returns the change of the voters to propose with this in-sync set now.
    pub(super) fn safe_change(&self, in_sync: &BTreeSet<BrokerId>) -> VoterChange {
        let change = self.fitting_change(in_sync);
        let are_matched = match &change {
            VoterChange::Keep => return change,
            VoterChange::Set { members, .. } => members.iter().all(|id| self.is_matched(*id)),
            VoterChange::Clear => in_sync.iter().all(|id| self.is_matched(*id)),
        };
        // Until the start of the epoch is committed, an earlier leader may have committed more than the high watermark.
        let earlier = if upheld(Rule::NewVotersHaveTheEpochStart) { self.epoch_start_offset } else { 0 };
        let committed = if upheld(Rule::NewVotersHaveTheCommitted) { self.high_watermark } else { 0 };
        let confirmed = self.confirmed_after(&change, in_sync.iter().copied());
        let is_safe = are_matched && confirmed.is_some_and(|confirmed| confirmed >= committed.max(earlier));
        if is_safe { change } else { VoterChange::Keep }
    }

    /// Returns whether a follower would join the in-sync set as a voter. It then needs not all committed records, and
    /// producers do not wait for it.
    pub(super) fn would_join_as_voter(&self, replica: &Replica) -> bool {
        self.quorum.is_some() && makes_voter(&self.fitting_change(&self.in_sync_with(replica)), replica)
    }

    /// Returns whether such a follower may join now: it keeps up, and the voters can change with it.
    pub(super) fn may_join_as_voter(&self, replica: &Replica, now_ms: TimestampMs) -> bool {
        self.quorum.is_some()
            && self.has_everything(replica, now_ms)
            && !self.lacks_too_many_records(replica)
            && makes_voter(&self.safe_change(&self.in_sync_with(replica)), replica)
    }

    /// Counts the ticks in a row at which each follower lacks more committed records than `lag_max_records`.
    pub(super) fn count_lagging_ticks(&mut self) {
        for index in 0..self.followers.len() {
            let lags = self.voters().is_some() && self.lacks_too_many_records(&self.followers[index]);
            let ticks = &mut self.followers[index].lagging_ticks;
            *ticks = if lags { ticks.saturating_add(1) } else { 0 };
        }
    }

    /// Returns whether so many voters have echoed a probe that the others cannot have elected a leader; `None` without
    /// voters.
    pub(super) fn voters_follow(&self, has_echoed: impl Fn(BrokerId) -> bool) -> Option<bool> {
        let voters = self.voters().filter(|_| upheld(Rule::VotersEcho))?;
        let is_silent = |id: &&BrokerId| **id != self.broker_id && !has_echoed(**id);
        let proposed = self.pending.as_deref().is_none_or(|pending| match &pending.proposal.voters {
            VoterChange::Keep => true,
            VoterChange::Set { members, reports_needed } => members.iter().filter(is_silent).count() < *reports_needed,
            VoterChange::Clear => !pending.in_sync.iter().any(|id| is_silent(&id)),
        });
        Some(proposed && voters.members.iter().filter(is_silent).count() < voters.reports_needed)
    }

    /// Returns whether an election could choose this follower although it is not in sync.
    pub(super) fn is_voter(&self, replica: &Replica) -> bool {
        self.voters().is_some_and(|voters| voters.includes(replica.broker_id)) && upheld(Rule::VotersEcho)
    }

    fn voters(&self) -> Option<&Voters> {
        self.quorum.as_ref()?.agreed.quorum.voters.as_deref()
    }

    /// Returns the size of a majority of the replicas other than these.
    fn majority_without(&self, others: &[BrokerId]) -> usize {
        self.followers().chain([self.broker_id]).filter(|id| !others.contains(id)).count() / 2 + 1
    }

    /// Returns the change after which the voters fit this in-sync set.
    fn fitting_change(&self, in_sync: &BTreeSet<BrokerId>) -> VoterChange {
        let Some(QuorumState { agreed, .. }) = self.quorum.as_deref() else { return VoterChange::Keep };
        let (voters, moving, minimum) = (self.voters(), agreed.moving.as_deref(), self.required_in_sync());
        // A move that is cancelled removes the replicas that it has added.
        let is_added = |id: &BrokerId| moving.is_some_and(|moving| moving.adding.contains(id));
        let members: Vec<BrokerId> = in_sync.iter().copied().filter(|id| !is_added(id)).collect();
        let move_ends = moving
            .is_some_and(|moving| self.followers().all(|id| in_sync.contains(&id) || moving.removing.contains(&id)));
        let hands_over = voters.is_some_and(|voters| voters.successor.is_some());
        let may_have_voters = agreed.quorum.is_wanted && !move_ends && !hands_over && !is_added(&self.broker_id);
        // A move to fewer copies lowers the minimum, but the voters are replicas from before it.
        let confirmations = minimum.max(moving.map_or(0, |moving| self.majority_without(&moving.adding)));
        if !may_have_voters || members.len() <= confirmations {
            return if voters.is_some() && in_sync.len() >= minimum { VoterChange::Clear } else { VoterChange::Keep };
        }
        let reports_needed = members.len() + 1 - confirmations.max(members.len() / 2 + 1);
        let fits = |voters: &Voters| {
            (&voters.members, voters.reports_needed, voters.leader_epoch)
                == (&members, reports_needed, self.leader_epoch)
                && voters.crashed.is_empty()
        };
        if voters.is_some_and(fits) { VoterChange::Keep } else { VoterChange::Set { members, reports_needed } }
    }

    /// Nothing is committed with the voters of an earlier leader: their logs were compared with another one.
    fn confirmed_by_voters(&self, voters: &Voters) -> Option<Offset> {
        if voters.leader_epoch != self.leader_epoch && upheld(Rule::LeadersCommitWithOwnVoters) {
            return None;
        }
        self.confirmed_by_enough(&voters.members, voters.reports_needed)
    }

    /// Returns how far the records would be confirmed after a change.
    fn confirmed_after(&self, change: &VoterChange, in_sync: impl Iterator<Item = BrokerId>) -> Option<Offset> {
        match change {
            VoterChange::Keep => Some(Offset::MAX),
            VoterChange::Set { members, reports_needed } => self.confirmed_by_enough(members, *reports_needed),
            VoterChange::Clear => self.confirmed_by_each(in_sync),
        }
    }

    /// Returns the highest offset that the leader and so many other members have confirmed that they are the minimum,
    /// and that any `reports_needed` members include one of them.
    fn confirmed_by_enough(&self, members: &[BrokerId], reports_needed: usize) -> Option<Offset> {
        let overlap = (members.len() + 1).saturating_sub(reports_needed);
        let needed = self.required_in_sync().max(if upheld(Rule::CommitsOverlapElections) { overlap } else { 0 });
        let followers_needed = needed.saturating_sub(1 + usize::from(!upheld(Rule::QuorumConfirms)));
        if followers_needed == 0 {
            return Some(self.own_position());
        }
        let voters = self.followers.iter().filter(|replica| members.contains(&replica.broker_id));
        let positions = voters.filter_map(|replica| self.position(replica));
        let is_reached =
            |offset: &Offset| positions.clone().filter(|other| other >= offset).count() >= followers_needed;
        positions.clone().filter(is_reached).max().map(|offset| offset.min(self.own_position()))
    }

    fn confirmed_by_each(&self, replicas: impl Iterator<Item = BrokerId>) -> Option<Offset> {
        let mut followers = replicas.filter(|id| *id != self.broker_id);
        followers.try_fold(self.own_position(), |lowest, id| Some(lowest.min(self.position(self.follower(id)?)?)))
    }

    /// Returns whether the registered process of a replica has had its log compared with this leader's.
    fn is_matched(&self, id: BrokerId) -> bool {
        let Some(replica) = self.follower(id).filter(|_| upheld(Rule::NewVotersAreMatched)) else { return true };
        replica.standing.eligible
            && replica.session.is_some_and(|session| session.broker_epoch == replica.standing.broker_epoch)
    }

    fn lacks_too_many_records(&self, replica: &Replica) -> bool {
        let lacking = self.position(replica).map_or(0, |position| self.high_watermark - position);
        self.rules.lag_max_records.is_some_and(|limit| lacking > limit.get().into())
    }

    fn in_sync_with(&self, replica: &Replica) -> BTreeSet<BrokerId> {
        self.in_sync().chain([replica.broker_id]).collect()
    }
}

fn makes_voter(change: &VoterChange, replica: &Replica) -> bool {
    matches!(change, VoterChange::Set { members, .. } if members.contains(&replica.broker_id))
}

#[cfg(test)]
mod tests;
