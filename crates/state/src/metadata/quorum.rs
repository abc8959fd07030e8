//! Quorum commit in a partition's record: a record is committed when a majority of the replicas has it.
//!
//! ```text
//!               the leader proposes voters                   the leader fails
//!   no voters ───────────────────────────────▶ voters ─────────────────────────▶ no leader, next leader epoch
//!       ▲   only the minimum is in sync, a move  │  ▲   enough voters have reported    │
//!       └────────────────────────────────────────┘  └──────────────────────────────────┘
//!           ends, or another replica is to lead
//! ```
//! Without voters, all rules of the in-sync set apply. With voters, an in-sync replica may lack committed records, and
//! two things hold instead: any `reports_needed` voters include one with all committed records, and each voter's log
//! that is long enough contains them. `partition/leader/quorum.rs` keeps that true, and `survey/voters.rs` elects by it.
//! `docs/adr/0050-quorum-commit.md` has the reasons.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LeaderEpoch};
use crate::metadata::Partition;
use crate::metadata::record::NO_LEADER;

/// The default applies from this number of copies. With fewer, a majority is all of them.
pub(super) const DEFAULT_FROM_COPIES: usize = 3;

/// How a partition commits. The default is the in-sync commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Quorum {
    /// The partition is to commit by quorum.
    pub is_wanted: bool,
    /// No config names the kind of commit, and the default of the cluster is quorum: `is_wanted` follows the copies.
    pub is_default: bool,
    /// The agreed voters. They outlast `is_wanted` until the leader gives them up.
    pub voters: Option<Arc<Voters>>,
}

/// The replicas among which commits and elections count.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Voters {
    /// Ascending. A replica that is fenced stays: it may have the only other copy of a record.
    pub members: Vec<BrokerId>,
    /// How many members an election must hear. It stays when a member loses its log.
    pub reports_needed: usize,
    /// The leader epoch in which they were agreed.
    pub leader_epoch: LeaderEpoch,
    /// Voters whose node has crashed since. Those that had confirmed records before a sync are no members any more.
    pub crashed: Vec<BrokerId>,
    /// The in-sync replica that leads as soon as the leader has given up the voters.
    pub successor: Option<BrokerId>,
}

/// The change of the voters that a leader proposes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub enum VoterChange {
    /// They stay, or there stay none.
    #[default]
    Keep,
    /// These in-sync replicas become the voters.
    Set { members: Vec<BrokerId>, reports_needed: usize },
    /// There are none any more: each replica of the proposed in-sync set has all committed records.
    Clear,
}

impl Quorum {
    /// Returns the same for a partition with so many copies.
    pub(super) fn with_copies(&self, copies: usize) -> Quorum {
        let is_wanted = if self.is_default { copies >= DEFAULT_FROM_COPIES } else { self.is_wanted };
        Quorum { is_wanted, ..self.clone() }
    }

    /// Returns the minimum of in-sync replicas for a topic's `min.insync.replicas`: with quorum commit at least a
    /// majority of the `copies`.
    pub fn minimum(&self, setting: usize, copies: usize) -> usize {
        if self.is_wanted { setting.max(copies / 2 + 1) } else { setting }
    }
}

impl Voters {
    /// Returns whether an election looks at this replica's log.
    pub fn includes(&self, id: BrokerId) -> bool {
        self.members.contains(&id) || self.crashed.contains(&id)
    }
}

impl Partition {
    /// Returns the voters; `None` while the rules of the in-sync set apply.
    pub fn voters(&self) -> Option<&Voters> {
        self.quorum.voters.as_deref()
    }

    /// Returns whether an election looks at this replica's log because it is a voter.
    pub fn is_voter(&self, id: BrokerId) -> bool {
        self.voters().is_some_and(|voters| voters.includes(id))
    }

    /// Returns the leader, or the last one where there is none. It has all committed records unless it has lost its log.
    pub fn latest_leader(&self) -> BrokerId {
        if self.leader == NO_LEADER { self.last_known_leader } else { self.leader }
    }

    /// Returns whether there are voters, and those that `is_left` accepts are enough for an election.
    pub(crate) fn has_enough_voters(&self, is_left: impl Fn(BrokerId) -> bool) -> bool {
        let left = |voters: &Voters| voters.members.iter().filter(|id| is_left(**id)).count();
        self.voters().is_some_and(|voters| left(voters) >= voters.reports_needed)
    }

    /// Returns whether `runs` accepts all voters, and these are enough for an election although some may have lost writes.
    pub(crate) fn has_all_voters(&self, runs: impl Fn(BrokerId) -> bool) -> bool {
        let mut all = self.replicas.iter().filter(|id| self.is_voter(**id));
        self.voters().is_some_and(|voters| all.clone().count() >= voters.reports_needed)
            && all.all(|id| runs(*id) && !self.is_offline(*id))
    }

    /// Returns whether the voters keep all committed records without the log of `lost`.
    pub(crate) fn voters_can_lose(&self, lost: BrokerId) -> bool {
        let Some(voters) = self.voters() else { return false };
        let leader = self.latest_leader();
        // Such a leader was elected because its log is longer than those of the voters.
        if lost == leader && !voters.includes(lost) && !voters.crashed.is_empty() {
            return false;
        }
        let has_other_leader = leader != lost && (self.leader != NO_LEADER || voters.members.contains(&leader));
        !voters.includes(lost) || has_other_leader || self.has_enough_voters(|id| id != lost)
    }
}

#[cfg(test)]
mod tests;
