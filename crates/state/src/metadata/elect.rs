//! Who leads a partition, and who may: every way in which a partition's record changes goes through [`Edit`].
//!
//! ```text
//!             falls behind, fenced            unclean restart
//!   in sync ───────────────────▶ eligible leader ────────────▶ plain replica
//!      ▲      while the set is       │   (its log may have lost its end)    │
//!      │    below its minimum        │                                      │
//!      └───────────── elected when nobody is in sync ◀── catches up ────────┘
//! ```
//! A replica that leaves the in-sync set while that is below `min.insync.replicas` still holds everything committed, because
//! nothing is committed below the minimum (KIP-966): it stays an *eligible leader*. That is sound only together with the
//! strict rule for the high watermark in `partition/leader`. A replica whose node has crashed since leads only after the
//! logs were compared (`survey/mod.rs`).
//!
//! A partition that moves (KIP-455) is on the brokers that it was on and on those that it goes to, until all of the latter are in sync:
//!
//! ```text
//!   replicas 1 2 ──reassign 3 2──▶ replicas 3 2 1, adding 3, removing 1 ──3 is in sync──▶ replicas 3 2
//!                                        │ called off ▶ replicas 2 1                     in a new leader epoch
//! ```
//! While a partition has voters, its leader is not taken from the in-sync set: see `elect/voters.rs`.

mod offline;
mod voters;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId};
use crate::metadata::image::{Move, Partition};
use crate::metadata::record::{NO_LEADER, Record};
use crate::rule::{Rule, upheld};

/// May a replica lead that may lack committed records?
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    /// Only who is certain to have everything.
    Clean,
    /// Any replica that lives: `unclean.leader.election.enable`, or an operator's command.
    Unclean,
}

/// A change of one partition's record in the making.
#[derive(Debug, Clone)]
pub struct Edit<'a> {
    before: &'a Partition,
    after: Partition,
    lost: Vec<BrokerId>,
    /// Replicas whose logs are compared with the others before they lead.
    crashed: Vec<BrokerId>,
    /// Eligible leaders because an operator has given up the records that they lack.
    heirs: Vec<BrokerId>,
    anew: bool,
    /// Somebody has just said where it is to be.
    is_told: bool,
    is_verified: bool,
}

impl<'a> Edit<'a> {
    /// Begins with what is agreed.
    pub fn of(partition: &'a Partition) -> Self {
        Edit { before: partition, after: partition.clone(), lost: Vec::new(), crashed: Vec::new(), heirs: Vec::new(), anew: false, is_told: false, is_verified: false }
    }

    /// A new incarnation of the broker registered. `keeps_its_end`: all that it ever confirmed is still in its log. `may_lead`:
    /// registered, neither fenced nor on its way out.
    ///
    /// A new incarnation never goes on in a leader epoch that an earlier one led: (epoch, offset) has to name one record for
    /// ever. So it leaves the in-sync set first, and where it was the last one to be certain of everything, it leads anew.
    pub fn restart(&mut self, broker: BrokerId, keeps_its_end: bool, may_lead: impl Fn(BrokerId) -> bool) {
        if !self.before.replicas.contains(&broker) {
            return;
        }
        self.remove_in_sync(broker);
        if !keeps_its_end && upheld(Rule::LossIsRemembered) {
            self.lost.push(broker);
        }
        self.anew |= self.before.leader == broker;
        self.replace(broker, may_lead);
    }

    /// The broker's last process did not stop in good order, so its log may be shorter than it was. Call this before
    /// [`Edit::restart`].
    pub fn note_crash(&mut self, broker: BrokerId) {
        if upheld(Rule::CrashedLogsAreCompared) {
            self.crashed.push(broker);
        }
    }

    /// Elects the replica with the longest reported log. The `shorter` ones are no eligible leaders from now on: each
    /// may have lost its end.
    pub(super) fn elect_reported(&mut self, leader: BrokerId, shorter: &[BrokerId]) {
        self.after.leader = leader;
        self.after.in_sync = Arc::from([leader]);
        self.lost.extend(shorter);
        self.crashed.extend(shorter);
    }

    /// The same, by an unclean election.
    pub(super) fn elect_reported_unclean(&mut self, leader: BrokerId) {
        self.abandon_voters();
        self.elect_reported(leader, &[]);
        self.after.recovering = true;
        self.lost.extend(self.before.replicas.iter());
    }

    /// Permits replicas to truncate the committed records that the next leader lacks. Needs level 6.
    pub(super) fn declare_loss(&mut self) {
        if upheld(Rule::LossIsDeclared) {
            self.after.unclean_epoch = self.before.leader_epoch + 1;
        }
    }

    /// The broker was fenced or let in, or is on its way out.
    pub fn change_standing(&mut self, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) {
        if !may_lead(broker) && upheld(Rule::FencedIsNotInSync) {
            self.remove_in_sync(broker);
        }
        self.replace(broker, may_lead);
    }

    /// The broker's disk does not answer: as if it were fenced, but that it stays where nobody else can lead. False if it does. `may_lead`: of the
    /// others.
    pub fn relieve(&mut self, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) -> bool {
        self.change_standing(broker, |other| other != broker && may_lead(other));
        let has_no_other = self.after.leader == NO_LEADER && !self.before.has_enough_voters(|other| other != broker && may_lead(other));
        let stays = has_no_other && self.before.leader == broker && upheld(Rule::OnlyCopyIsKept);
        if stays {
            self.after = self.before.clone();
        }
        !stays
    }

    /// Records of the broker's copy are damaged. It leaves the in-sync set, and another replica leads, where the others are enough for that
    /// ([`Partition::can_spare`]). Its log is not cut: it holds everything else.
    pub fn withdraw(&mut self, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) {
        if self.before.can_spare(broker) && upheld(Rule::DamagedIsNotInSync) {
            self.remove_in_sync(broker);
            self.replace(broker, may_lead);
        } else if crate::partition::damage::resigns(self.before, broker, &may_lead) {
            self.remove_in_sync(broker);
            self.lost.push(broker);
            self.replace(broker, may_lead);
        }
    }

    /// The in-sync set becomes this.
    pub fn set_in_sync(&mut self, in_sync: &[BrokerId]) {
        self.after.in_sync = in_sync.into();
    }

    /// The partition is to be on `target`, the preferred leader first. This takes the place of a move that is under way: who that was
    /// adding goes at once, unless it may be the one that has the records; where nobody leads, any may.
    pub fn reassign(&mut self, target: &[BrokerId]) {
        let before = self.before;
        let original: Vec<BrokerId> = before.original().collect();
        let is_known = |id: &BrokerId| before.in_sync.contains(id) || before.is_candidate(*id);
        let is_certain = |id: &BrokerId| is_known(id) && upheld(Rule::MovesKeepWhoIsCertain);
        let is_needed = |id: &BrokerId| original.contains(id) || is_certain(id) || before.leader == NO_LEADER;
        let removing: Vec<BrokerId> =
            before.replicas.iter().copied().filter(|id| !target.contains(id) && is_needed(id)).collect();
        let replicas = target.iter().chain(&removing).copied();
        let adding: Vec<BrokerId> = replicas.clone().filter(|id| !original.contains(id)).collect();
        self.after.replicas = replicas.collect();
        self.after.moving = Move::of(&adding, &removing);
        self.is_told = true;
    }

    /// As [`Edit::reassign`], for a move that no operator has looked at: it does not end before the leader has recovered.
    pub(super) fn reassign_unattended(&mut self, target: &[BrokerId]) {
        self.reassign(target);
        self.is_told = false;
    }

    /// A replica that stays has [verified](crate::metadata::verify) its log.
    pub fn note_verified(&mut self) {
        self.is_verified = true;
    }

    /// Gives up the records that only `broker` had. The first of the `survivors` that runs leads, now or when it returns. Without
    /// any, the partition starts empty on `heir`, which may be the next directory of `broker`.
    pub(super) fn accept_loss(&mut self, broker: BrokerId, heir: BrokerId, mut survivors: Vec<BrokerId>, may_lead: impl Fn(BrokerId) -> bool) {
        if survivors.is_empty() {
            let mut replicas: Vec<BrokerId> = self.before.original().collect();
            let at = replicas.iter().position(|id| *id == broker).unwrap_or(0);
            replicas[at] = heir;
            (self.after.replicas, self.after.moving) = (replicas.into(), None);
            survivors.push(heir);
        }
        // As an eligible leader, and not by an unclean election: that would hold up the move off a node that never returns.
        self.heirs = survivors;
        self.abandon_voters();
        self.after.recovering = false;
        self.elect_another(Policy::Clean, may_lead);
    }

    /// Returns the leader after this change, or the replica to which it hands over.
    pub(super) fn leader(&self) -> BrokerId {
        self.after.voters().and_then(|voters| voters.successor).unwrap_or(self.after.leader)
    }

    /// Returns the record of this change; none if nothing changed.
    pub(super) fn into_record(self, log: LogId) -> Option<Record> {
        let before = self.before;
        self.finish().map(|after| Record::PartitionChange(before.change_to(&after, log.topic, log.partition)))
    }

    /// Returns the record with which the same leader goes on in a new leader epoch. Without a leader, the next election
    /// begins that epoch. With `is_loss`, replicas may truncate the committed records of the epochs before it.
    pub(crate) fn lead_anew(mut self, log: LogId, is_loss: bool) -> Option<Record> {
        self.anew = true;
        if is_loss {
            self.declare_loss();
        }
        self.into_record(log)
    }

    /// The move is called off: the partition is where it was. False, and nothing changes, if nobody there is in sync: their logs may lack
    /// what those have that were added.
    pub fn call_off_move(&mut self) -> bool {
        let original: Arc<[BrokerId]> = self.before.original().collect();
        let in_sync: Arc<[BrokerId]> = self.before.in_sync.iter().copied().filter(|id| original.contains(id)).collect();
        // An added replica that has won an election among voters may have the only whole log.
        let is_led_by_added = self.before.voters().is_some() && self.before.adding().contains(&self.before.latest_leader());
        if (in_sync.is_empty() || is_led_by_added) && upheld(Rule::CalledOffWithTheRecords) {
            return false;
        }
        // A complete copy stays until an original replica is verified. With one of those away, that could take for ever.
        let has_new_copy = self.before.in_sync.len() > in_sync.len();
        if has_new_copy && in_sync.len() == original.len() {
            self.reassign(&original);
            return true;
        }
        (self.after.replicas, self.after.in_sync, self.after.moving) = (original, in_sync, None);
        self.lead_from_within();
        true
    }

    /// The leader has said that it is through with its unclean election.
    pub fn recovered(&mut self) {
        self.after.recovering = false;
    }

    /// The topic's `min.insync.replicas` became this. Who was an eligible leader still is, if the in-sync set is below the new minimum as well: it
    /// was below its minimum ever since that one left it, whatever that was, and the leader goes by the same record, so nothing was committed
    /// without it. (Kafka forgets them here, because its leaders hear of the minimum on another way.)
    pub fn set_min_in_sync_replicas(&mut self, min: i32) {
        self.after.min_in_sync_replicas = min;
    }

    /// Elects: the leader stays if it can; else the first assigned replica that is in sync; else, if nobody is, an eligible
    /// leader. `may_lead`: registered, neither fenced nor on its way out.
    pub fn elect(&mut self, policy: Policy, may_lead: impl Fn(BrokerId) -> bool) {
        let leader = self.after.leader;
        if self.after.in_sync.contains(&leader) && may_lead(leader) {
            return;
        }
        self.elect_another(policy, may_lead);
    }

    /// True if no replica leads after this change.
    pub fn is_leaderless(&self) -> bool {
        self.after.leader == NO_LEADER
    }

    /// Elects the first assigned replica, if it is in sync and may lead.
    pub fn elect_preferred(&mut self, may_lead: impl Fn(BrokerId) -> bool) {
        let preferred = self.after.replicas.first().copied();
        let is_in_sync = |id: &BrokerId| self.after.in_sync.contains(id) || !upheld(Rule::PreferredIsInSync);
        if let Some(preferred) = preferred.filter(|id| is_in_sync(id) && may_lead(*id)) {
            self.pass_leadership(preferred);
        }
    }

    /// The first assigned replica that is in sync and may lead does; if there is none, nothing changes.
    pub fn hand_over(&mut self, may_lead: impl Fn(BrokerId) -> bool) {
        let next = self.after.replicas.iter().copied().find(|id| self.after.in_sync.contains(id) && may_lead(*id));
        if let Some(next) = next {
            self.pass_leadership(next);
        }
    }

    /// Replaces a running leader by the first eligible leader that `may_lead` and has not crashed, if there is one. The
    /// in-sync replicas become eligible leaders.
    pub(super) fn elect_eligible(&mut self, may_lead: impl Fn(BrokerId) -> bool) {
        let mut eligible = self.before.eligible_leaders.iter().copied();
        if let Some(leader) = eligible.find(|id| may_lead(*id) && !self.before.crashed.contains(id) && !self.before.is_offline(*id)) {
            (self.after.leader, self.after.in_sync) = (leader, Arc::from([leader]));
        }
    }

    /// What the partition becomes; none if nothing changed.
    pub fn finish(mut self) -> Option<Partition> {
        self.complete_move();
        let replicas = Arc::clone(&self.after.replicas);
        self.drop_offline(|id| !replicas.contains(&id));
        self.update_voters();
        if self.after.quorum.is_default {
            self.after.quorum = self.after.quorum.with_copies(self.after.copies());
        }
        self.after.eligible_leaders = self.eligible_leaders();
        self.after.crashed = self.crashed();
        if self.is_another_leadership() {
            self.after.leader_epoch += 1;
        }
        self.after.last_known_leader = match (self.after.leader, self.before.leader) {
            (NO_LEADER, NO_LEADER) => self.before.last_known_leader,
            (NO_LEADER, last) => last,
            _ => NO_LEADER,
        };
        if self.after == *self.before {
            return None;
        }
        self.after.partition_epoch += 1;
        Some(self.after)
    }

    /// Ends a move once everybody is in sync who is to stay, and with it the leadership of one who goes. Not upon an unclean election: those
    /// who go may have what the leader lacks. If they are gone for good nobody ever ends that but who asks for the move after it.
    fn complete_move(&mut self) {
        let is_in_sync = |id: BrokerId| self.after.in_sync.contains(&id) || !upheld(Rule::MovesWaitForAll);
        let has_voters = self.after.voters().is_some() && upheld(Rule::MovesEndWithoutVoters);
        let is_verified = self.is_verified || !self.after.needs_verification() || !upheld(Rule::ShrinksAreVerified);
        let waits = has_voters || if self.after.recovering { !self.is_told } else { !is_verified };
        if self.after.moving.is_none() || waits || !self.after.target().all(is_in_sync) {
            return;
        }
        self.after.replicas = self.after.target().collect();
        self.after.in_sync = Arc::clone(&self.after.replicas);
        self.after.moving = None;
        self.lead_from_within();
    }

    /// A leader that is no replica any more is replaced by the first that is in sync: whoever may not lead is in no in-sync set.
    fn lead_from_within(&mut self) {
        if self.after.leader != NO_LEADER && !self.after.replicas.contains(&self.after.leader) {
            let first = self.after.replicas.iter().copied().find(|id| self.after.in_sync.contains(id));
            self.after.leader = first.filter(|_| !self.elects_by_reports()).unwrap_or(NO_LEADER);
        }
    }

    /// Another leads, or nobody, or the same in another process; or somebody is no replica any more. One that is added again later begins
    /// with an empty log, and what it confirmed before must not count: a leader that hears of both at once could not tell.
    fn is_another_leadership(&self) -> bool {
        let stays = |id: &BrokerId| self.after.replicas.contains(id);
        if !self.before.replicas.iter().all(stays) && upheld(Rule::RemovalLeadsAnew) {
            return true;
        }
        if !upheld(Rule::RestartLeadsAnew) {
            let before = if self.before.leader == NO_LEADER { self.before.last_known_leader } else { self.before.leader };
            return self.after.leader != NO_LEADER && self.after.leader != before;
        }
        self.after.leader != self.before.leader || (self.anew && self.after.leader != NO_LEADER)
    }

    /// The broker's own leadership, or one that nobody has, is up for election.
    fn replace(&mut self, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) {
        if self.after.leader == NO_LEADER || self.after.leader == broker {
            self.elect(Policy::Clean, may_lead);
        }
    }

    fn remove_in_sync(&mut self, broker: BrokerId) {
        self.after.in_sync = self.after.in_sync.iter().copied().filter(|id| *id != broker).collect();
    }

    fn elect_another(&mut self, policy: Policy, may_lead: impl Fn(BrokerId) -> bool) {
        let offline = Arc::clone(&self.after.offline);
        let may_lead = |id: BrokerId| may_lead(id) && !offline.contains(&id);
        if self.elects_by_reports() {
            if policy == Policy::Clean || !self.after.replicas.iter().any(|id| may_lead(*id)) {
                self.after.leader = NO_LEADER;
                return;
            }
            self.abandon_voters();
        }
        let first = |eligible: &dyn Fn(BrokerId) -> bool| {
            self.after.replicas.iter().copied().find(|id| eligible(*id) && may_lead(*id))
        };
        let in_sync = first(&|id| self.after.in_sync.contains(&id));
        let certain = self.eligible_leaders();
        let crashed = self.crashed();
        let eligible = first(&|id| self.after.in_sync.is_empty() && certain.contains(&id) && !crashed.contains(&id));
        let may_be_any = policy == Policy::Unclean || !upheld(Rule::OnlyCertainLead);
        // Those that a move is adding stand first, and may have nothing yet.
        let any = first(&|id| may_be_any && !self.after.adding().contains(&id)).or_else(|| first(&|_| may_be_any));
        if let Some(leader) = in_sync {
            self.after.leader = leader;
        } else if let Some(leader) = eligible {
            self.after.leader = leader;
            self.after.in_sync = Arc::from([leader]);
        } else if let Some(leader) = any {
            self.after.leader = leader;
            self.after.in_sync = Arc::from([leader]);
            self.after.recovering = true;
            if upheld(Rule::UncleanLeavesNobodyCertain) {
                self.lost.extend(self.before.replicas.iter());
            }
        } else {
            self.after.leader = NO_LEADER;
        }
    }

    fn is_below_minimum(&self) -> bool {
        self.after.in_sync.len() < self.after.required_in_sync()
    }

    /// Returns the replicas that had all committed records until they crashed. The list ends like that of the eligible
    /// leaders, and when an operator gives up records.
    fn crashed(&self) -> Arc<[BrokerId]> {
        let before = self.before;
        if !self.is_below_minimum() || before.voters().is_some() || !self.heirs.is_empty() || (self.crashed.is_empty() && before.crashed.is_empty()) {
            return Arc::default();
        }
        let is_new = |id: &BrokerId| self.crashed.contains(id) && (before.in_sync.contains(id) || before.is_candidate(*id));
        let stays = |id: &BrokerId| before.crashed.contains(id) && !self.lost.contains(id);
        let is = |id: &BrokerId| !self.after.in_sync.contains(id) && (is_new(id) || stays(id));
        self.after.replicas.iter().copied().filter(is).collect()
    }

    /// Who was in sync or eligible and is not in sync now, unless its log may have lost something; nobody once the set is
    /// large enough to commit without them.
    fn eligible_leaders(&self) -> Arc<[BrokerId]> {
        if !self.is_below_minimum() && upheld(Rule::EligibleOnlyBelowMinimum) {
            return Arc::default();
        }
        let was_in_sync = |id: &BrokerId| self.before.in_sync.contains(id) && self.before.voters().is_none();
        let was = |id: &BrokerId| was_in_sync(id) || self.before.eligible_leaders.contains(id);
        let is = |id: &BrokerId| !self.after.in_sync.contains(id) && (self.heirs.contains(id) || (was(id) && !self.lost.contains(id)));
        self.after.replicas.iter().copied().filter(is).collect()
    }
}
