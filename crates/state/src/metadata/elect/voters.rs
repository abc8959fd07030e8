//! The changes of a partition's record that concern its voters (see [`quorum`](crate::metadata::quorum)).

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Edit;
use crate::ids::BrokerId;
use crate::metadata::quorum::{Quorum, VoterChange, Voters};
use crate::metadata::record::NO_LEADER;
use crate::rule::{Rule, upheld};

impl Edit<'_> {
    /// The topic's `chronik.commit` has changed. This changes the minimum of in-sync replicas at once, and the voters
    /// when the leader proposes it.
    pub fn set_wants_quorum(&mut self, is_wanted: bool) {
        self.set_commit(&Quorum { is_wanted, ..Quorum::default() });
    }

    /// The same, with the kind of commit of a new partition of the topic.
    pub(in crate::metadata) fn set_commit(&mut self, commit: &Quorum) {
        (self.after.quorum.is_wanted, self.after.quorum.is_default) = (commit.is_wanted, commit.is_default);
    }

    /// Elects the replica that the reports have shown to have all committed records. The voters stay until it replaces them.
    pub fn elect_voter(&mut self, leader: BrokerId) {
        self.after.leader = leader;
        if !self.after.in_sync.contains(&leader) {
            self.after.in_sync = self.after.in_sync.iter().copied().chain([leader]).collect();
        }
    }

    /// As [`Edit::hand_over`], for a leader that cannot reach its followers, and so cannot give up its voters.
    pub fn depose(&mut self, may_lead: impl Fn(BrokerId) -> bool) {
        if self.after.voters().is_none() {
            self.hand_over(may_lead);
        } else if self.after.has_enough_voters(&may_lead) || self.after.has_all_voters(&may_lead) {
            self.after.leader = NO_LEADER;
        }
    }

    /// Carries out a leader's proposal, after [`Edit::set_in_sync`].
    pub(in crate::metadata) fn change_voters(&mut self, change: &VoterChange) {
        match change {
            VoterChange::Keep => {}
            VoterChange::Set { members, reports_needed } => {
                self.after.quorum.voters = Some(Arc::new(Voters {
                    members: members.clone(),
                    reports_needed: *reports_needed,
                    leader_epoch: self.before.leader_epoch,
                    crashed: Vec::new(),
                    successor: None,
                }));
            }
            VoterChange::Clear => {
                let successor = self.after.quorum.voters.take().and_then(|voters| voters.successor);
                self.after.leader = successor.filter(|id| self.after.in_sync.contains(id)).unwrap_or(self.after.leader);
            }
        }
    }

    /// Lets an in-sync replica lead. With voters it may lack committed records, so it leads only when the leader has
    /// given them up. An election by reports would not do: under load it can only choose one of the longest logs.
    pub(super) fn pass_leadership(&mut self, next: BrokerId) {
        let leader = self.after.leader;
        match self.after.quorum.voters.as_mut().filter(|_| upheld(Rule::SuccessorsWaitForAllRecords)) {
            None => self.after.leader = next,
            Some(voters) => Arc::make_mut(voters).successor = (![next, NO_LEADER].contains(&leader)).then_some(next),
        }
    }

    /// Returns whether the next leader is chosen by the reports of the voters.
    pub(super) fn elects_by_reports(&self) -> bool {
        self.after.voters().is_some() && upheld(Rule::VotersElectByReports)
    }

    /// Gives up the voters without the leader's proposal, and with them the records that the next leader lacks.
    pub(super) fn abandon_voters(&mut self) {
        if self.after.quorum.voters.take().is_some() {
            self.after.in_sync = Arc::default();
        }
    }

    /// Notes the voters that have crashed or lost their logs, and drops a successor that cannot follow this leader.
    pub(super) fn update_voters(&mut self) {
        let Some(before) = self.after.voters() else { return };
        if self.lost.is_empty() && self.crashed.is_empty() && before.successor.is_none() {
            return;
        }
        let is_lost = |id: &BrokerId| self.lost.contains(id) && upheld(Rule::LostLogsLeaveTheVoters);
        let members: Vec<BrokerId> = before.members.iter().copied().filter(|id| !is_lost(id)).collect();
        let has_crashed = |id: &BrokerId| {
            (self.crashed.contains(id) && before.includes(*id)) || (before.crashed.contains(id) && !is_lost(id))
        };
        let removed = if upheld(Rule::ReportsNeededStay) { 0 } else { before.members.len() - members.len() };
        let leads_on = self.after.leader == self.before.leader && self.after.leader != NO_LEADER;
        self.after.quorum.voters = Some(Arc::new(Voters {
            members,
            reports_needed: before.reports_needed.saturating_sub(removed).max(1),
            leader_epoch: before.leader_epoch,
            crashed: self.after.replicas.iter().copied().filter(has_crashed).collect(),
            successor: before.successor.filter(|id| leads_on && self.after.in_sync.contains(id)),
        }));
    }
}
