//! Probes: a leader asks its followers to confirm its leadership and its log start, without writing a record.
//!
//! ```text
//!   leader ── Probe(session, number, log start) ──▶ follower
//!          ◀───────── Echo(session, number) ─────── once that log start is on its disk
//! ```
//! An echo covers all earlier numbers, so requests that arrive together share one round trip. A follower that does not echo
//! leaves the in-sync set like one that does not confirm records.

use alloc::collections::BTreeMap;

use super::{Effects, Leader, Replica};
use crate::ids::{BrokerId, Offset, TimestampMs};
use crate::partition::stream::SessionId;
use crate::rule::{Rule, upheld};

/// A leader's question to one follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    /// Grows within one leadership.
    pub number: u64,
    /// The follower echoes when its log durably starts here or later.
    pub log_start_offset: Offset,
}

/// The purpose of a probe, which decides the echoes that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// All in-sync followers still follow, or so many replicas that the rest cannot commit. This is the weakest proof: it does not
    /// wait for one silent follower of three, but misses a successor for which `min.insync.replicas` was lowered.
    StillFollowed,
    /// No other leader has committed a record. Below `min.insync.replicas` that needs more echoes, because an eligible replica
    /// outside the in-sync set may have been elected.
    NoSuccessor,
    /// Every live replica, and every replica that a clean election can choose, has the log start on its disk (KIP-107).
    LogStart,
}

/// The probes of one leadership.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Probes {
    latest: u64,
    log_start_offset: Offset,
    /// The first probe that carried `log_start_offset`.
    log_start_number: u64,
    followers: BTreeMap<BrokerId, Progress>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Progress {
    sent: u64,
    echoed: u64,
    /// Since when the follower owes an echo.
    owes_since_ms: Option<TimestampMs>,
}

impl Leader {
    /// Returns the number of the probe whose echoes give `proof`, as of now. All followers must understand probes.
    pub fn probe(&mut self, proof: Proof, now_ms: TimestampMs) -> u64 {
        if proof == Proof::LogStart {
            let (offset, number) =
                self.probes.as_ref().map_or((0, 0), |probes| (probes.log_start_offset, probes.log_start_number));
            if offset >= self.log_start_offset {
                return number;
            }
        }
        let probes = self.probes.get_or_insert_default();
        probes.latest += 1;
        if proof == Proof::LogStart {
            (probes.log_start_offset, probes.log_start_number) = (self.log_start_offset, probes.latest);
        }
        for replica in &self.followers {
            probes.followers.entry(replica.broker_id).or_default().owes_since_ms.get_or_insert(now_ms);
        }
        probes.latest
    }

    /// Returns whether the echoes of probe `number` give `proof`.
    pub fn is_proven(&self, proof: Proof, number: u64) -> bool {
        let Some(probes) = self.probes.as_deref().filter(|_| number > 0) else { return true };
        let number = if upheld(Rule::EchoesFollowTheRequest) { number } else { 1 };
        let has_echoed = |replica: &Replica| probes.echoed(replica.broker_id) >= number;
        let silent = || self.followers.iter().filter(|replica| !has_echoed(replica));
        let in_sync_follow = self.maximal_followers().all(has_echoed) || !upheld(Rule::InSyncReplicasEcho);
        let has_minimum = self.in_sync().count() >= self.required_in_sync() || !upheld(Rule::EligibleLeadersEcho);
        // A successor commits only with so many replicas.
        let rest_cannot_commit = silent().count() < self.required_in_sync();
        let is_live = |replica: &Replica| {
            replica.standing.eligible && replica.session.is_some() && upheld(Rule::LiveReplicasEchoTheLogStart)
        };
        let voters_follow = self.voters_follow(|id| probes.echoed(id) >= number);
        let is_needless = |replica: &Replica| has_minimum && !is_live(replica) && !self.is_voter(replica);
        match proof {
            Proof::StillFollowed => voters_follow.unwrap_or(in_sync_follow) || rest_cannot_commit,
            Proof::NoSuccessor => voters_follow.unwrap_or(in_sync_follow && (has_minimum || rest_cannot_commit)),
            Proof::LogStart => in_sync_follow && silent().all(is_needless),
        }
    }

    /// Returns the probe that is to be sent in this session, once.
    pub fn next_probe(&mut self, session: SessionId) -> Option<Probe> {
        self.probes.as_ref()?;
        let (follower, _) = self.next_frame(session)?;
        let probes = self.probes.as_mut()?;
        let progress = probes.followers.entry(follower).or_default();
        let is_due = core::mem::replace(&mut progress.sent, probes.latest) < probes.latest;
        is_due.then_some(Probe { number: probes.latest, log_start_offset: probes.log_start_offset })
    }

    /// A follower has echoed a probe.
    pub fn on_echo(&mut self, session: SessionId, number: u64, now_ms: TimestampMs) -> Effects {
        let mut effects = Effects::default();
        let Some((follower, _)) = self.next_frame(session) else { return effects };
        let Some(probes) = self.probes.as_mut().filter(|probes| number <= probes.latest) else { return effects };
        let progress = probes.followers.entry(follower).or_default();
        if number > progress.echoed {
            (progress.echoed, progress.owes_since_ms) = (number, (number < probes.latest).then_some(now_ms));
            self.consider_expanding(follower, now_ms, &mut effects);
        }
        effects
    }

    /// Sends the latest probe again to followers that owe its echo. Returns whether there are any.
    pub fn repeat_probes(&mut self) -> bool {
        let Some(probes) = &mut self.probes else { return false };
        let mut is_due = false;
        for replica in self.followers.iter().filter(|replica| replica.session.is_some()) {
            let progress = probes.followers.entry(replica.broker_id).or_default();
            progress.sent = progress.echoed;
            is_due |= progress.echoed < probes.latest;
        }
        is_due
    }

    /// Stops waiting for echoes: after a downgrade, followers may not understand probes.
    pub fn end_probes(&mut self) {
        self.probes = None;
    }

    /// A follower has a new session, and perhaps another disk: its earlier echoes no longer count.
    pub(super) fn restart_probes(&mut self, follower: BrokerId, now_ms: TimestampMs) {
        let is_in_sync = self.in_sync().any(|id| id == follower);
        let Some(probes) = self.probes.as_mut().filter(|_| upheld(Rule::EchoesEndWithTheirSession)) else { return };
        let progress = probes.followers.entry(follower).or_default();
        let since_ms = progress.owes_since_ms.filter(|_| is_in_sync).unwrap_or(now_ms);
        *progress = Progress { owes_since_ms: Some(since_ms), ..Progress::default() };
    }

    /// A follower joins the in-sync set only with the log start: else its election would bring deleted records back.
    pub(super) fn has_log_start(&self, follower: BrokerId) -> bool {
        self.probes.as_ref().is_none_or(|probes| probes.echoed(follower) >= probes.log_start_number)
            || !upheld(Rule::JoinsWithTheLogStart)
    }

    pub(super) fn owes_echo(&self, follower: BrokerId) -> bool {
        self.probes.as_ref().is_some_and(|probes| probes.echoed(follower) < probes.latest)
    }

    pub(super) fn is_echo_overdue(&self, follower: BrokerId, now_ms: TimestampMs) -> bool {
        let since_ms = self.probes.as_ref().and_then(|probes| probes.followers.get(&follower)?.owes_since_ms);
        since_ms.is_some_and(|since_ms| now_ms.saturating_sub(since_ms) > self.rules.lag_max_ms.into())
            && upheld(Rule::OverdueEchoIsLag)
    }
}

impl Probes {
    fn echoed(&self, follower: BrokerId) -> u64 {
        self.followers.get(&follower).map_or(0, |progress| progress.echoed)
    }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use alloc::vec::Vec;

    use super::*;
    use crate::partition::epochs::LeaderEpochs;
    use crate::partition::leader::{Confirmation, Election, Rules, Standing};
    use crate::partition::stream::{Replicate, Verdict};
    use crate::rule::without;

    const END: Offset = 20;
    const LAG_MAX_MS: i64 = 10_000;

    /// Node 1 leads three replicas, of which two must be in sync.
    fn leader(in_sync: &[BrokerId]) -> Leader {
        let election = Election {
            broker_id: 1,
            broker_epoch: 7,
            leader_epoch: 0,
            partition_epoch: 0,
            replicas: [1, 2, 3].map(|id| (id, Standing { broker_epoch: 7, eligible: true })).into(),
            in_sync: in_sync.iter().copied().collect(),
            copies: 3,
            min_in_sync_replicas: 2,
            quorum: Default::default(),
            log_start_offset: 0,
            log_end_offset: END,
            durable_end_offset: END,
            high_watermark: END,
            rules: Rules { confirmation: Confirmation::Durable, lag_max_ms: LAG_MAX_MS as i32, lag_max_records: None },
            now_ms: 0,
        };
        Leader::elect(election).0
    }

    fn follow(leader: &mut Leader, broker_id: BrokerId, log_end_offset: Offset) -> (SessionId, Effects) {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(0, 0);
        let asked = Replicate {
            ask: 1,
            broker_id,
            broker_epoch: 7,
            leader_epoch: 0,
            log_end_offset,
            durable_end_offset: log_end_offset,
            last_epoch: Some(0),
        };
        let (answer, effects) = leader.on_replicate(&asked, &epochs, 0);
        let Verdict::Stream(session) = answer.verdict else { panic!("{answer:?}") };
        (session, effects)
    }

    fn echo(leader: &mut Leader, session: SessionId) -> Effects {
        let probe = leader.next_probe(session).expect("a probe is due");
        assert_eq!(leader.next_probe(session), None, "it is sent once");
        leader.on_echo(session, probe.number, 0)
    }

    fn proposed(effects: Effects) -> Option<Vec<BrokerId>> {
        Some(effects.propose?.in_sync.into_iter().map(|(id, _)| id).collect())
    }

    #[test]
    fn a_leader_needs_ticks_while_an_in_sync_follower_owes_an_echo() {
        let mut leader = leader(&[1, 2]);
        assert!(!leader.is_settled(), "node 2 has confirmed nothing");
        let (session, _) = follow(&mut leader, 2, END);
        assert!(leader.is_settled(), "node 3 is absent");
        leader.probe(Proof::NoSuccessor, 0);
        assert!(!leader.is_settled());
        let _ = echo(&mut leader, session);
        assert!(leader.is_settled());
    }

    #[test]
    fn a_read_needs_later_echoes_of_all_in_sync_followers() {
        let mut leader = leader(&[1, 2, 3]);
        let [second, third] = [2, 3].map(|id| follow(&mut leader, id, END).0);
        let number = leader.probe(Proof::NoSuccessor, 0);
        let _ = echo(&mut leader, second);
        assert!(!leader.is_proven(Proof::NoSuccessor, number));
        let _ = echo(&mut leader, third);
        assert!(leader.is_proven(Proof::NoSuccessor, number));
        let later = leader.probe(Proof::NoSuccessor, 0);
        let _ = [second, third].map(|session| leader.on_echo(session, number, 0));
        assert!(!leader.is_proven(Proof::NoSuccessor, later), "echoes that were on their way");
    }

    #[test]
    fn below_the_minimum_the_silent_replicas_must_be_too_few_to_commit() {
        let mut leader = leader(&[1]);
        let number = leader.probe(Proof::NoSuccessor, 0);
        assert!(leader.is_proven(Proof::StillFollowed, number) && !leader.is_proven(Proof::NoSuccessor, number));
        let (behind, _) = follow(&mut leader, 2, 5);
        let _ = echo(&mut leader, behind);
        assert!(leader.is_proven(Proof::NoSuccessor, number));
    }

    #[test]
    fn a_deletion_waits_for_live_followers_and_for_the_minimum() {
        let mut leader = leader(&[1, 2]);
        let [in_sync, behind] = [(2, END), (3, 16)].map(|(id, end)| follow(&mut leader, id, end).0);
        leader.on_log_start(15);
        let number = leader.probe(Proof::LogStart, 0);
        let _ = echo(&mut leader, in_sync);
        assert_eq!(leader.next_probe(behind), Some(Probe { number, log_start_offset: 15 }));
        assert!(!leader.is_proven(Proof::LogStart, number));
        let _ = leader.on_session_lost(behind, 0);
        assert!(leader.is_proven(Proof::LogStart, number));

        let mut alone = self::leader(&[1]);
        alone.on_log_start(15);
        let number = alone.probe(Proof::LogStart, 0);
        assert!(!alone.is_proven(Proof::LogStart, number), "an eligible leader lacks the log start");
    }

    #[test]
    fn a_deletion_waits_for_no_follower_that_has_left_its_session() {
        for end_offset in [0, 5] {
            let mut leader = leader(&[1, 2]);
            let [in_sync, behind] = [(2, END), (3, end_offset)].map(|(id, end)| follow(&mut leader, id, end).0);
            leader.on_log_start(15);
            let number = leader.probe(Proof::LogStart, 0);
            let _ = echo(&mut leader, in_sync);
            assert_eq!(leader.on_ack(crate::partition::stream::Ack::leaving(behind), 0).ended, [behind]);
            assert!(leader.is_proven(Proof::LogStart, number));
        }
    }

    #[test]
    fn a_follower_joins_only_with_the_log_start() {
        let mut leader = leader(&[1, 2]);
        leader.on_log_start(15);
        leader.probe(Proof::LogStart, 0);
        let (session, effects) = follow(&mut leader, 3, END);
        assert_eq!(proposed(effects), None);
        assert_eq!(proposed(echo(&mut leader, session)), Some([1, 2, 3].into()));
    }

    #[test]
    fn a_follower_that_does_not_echo_leaves_the_in_sync_set_of_an_idle_partition() {
        let mut leader = leader(&[1, 2, 3]);
        let [second, _] = [2, 3].map(|id| follow(&mut leader, id, END).0);
        leader.probe(Proof::StillFollowed, 0);
        let _ = echo(&mut leader, second);
        assert!(leader.repeat_probes());
        assert_eq!(proposed(leader.on_tick(LAG_MAX_MS)), None);
        let mut downgraded = leader.clone();
        assert_eq!(proposed(leader.on_tick(LAG_MAX_MS + 1)), Some([1, 2].into()));
        downgraded.end_probes();
        assert_eq!(proposed(downgraded.on_tick(LAG_MAX_MS + 1)), None);
    }

    #[test]
    fn a_heartbeat_does_not_wait_for_one_silent_follower() {
        let mut leader = leader(&[1, 2, 3]);
        let [second, _] = [2, 3].map(|id| follow(&mut leader, id, END).0);
        let number = leader.probe(Proof::StillFollowed, 0);
        assert!(!leader.is_proven(Proof::StillFollowed, number), "nodes 2 and 3 can commit together");
        let _ = echo(&mut leader, second);
        assert!(leader.is_proven(Proof::StillFollowed, number));

        leader.min_in_sync_replicas = 1;
        assert!(!leader.is_proven(Proof::StillFollowed, number), "node 3 can commit alone");
    }

    #[test]
    fn a_follower_that_returns_echoes_the_log_start_again() {
        let mut leader = leader(&[1, 2]);
        leader.on_log_start(15);
        leader.probe(Proof::LogStart, 0);
        let (first, _) = follow(&mut leader, 3, 16);
        assert_eq!(proposed(echo(&mut leader, first)), None);
        let (second, effects) = follow(&mut leader, 3, END);
        assert_eq!(proposed(effects), None, "its disk may be an older copy now");
        assert_eq!(proposed(echo(&mut leader, second)), Some([1, 2, 3].into()));
    }

    #[test]
    fn each_rule_of_probes_is_missed_by_a_test() {
        let mutations: [(Rule, fn()); 8] = [
            (Rule::InSyncReplicasEcho, a_read_needs_later_echoes_of_all_in_sync_followers),
            (Rule::EchoesFollowTheRequest, a_read_needs_later_echoes_of_all_in_sync_followers),
            (Rule::EligibleLeadersEcho, below_the_minimum_the_silent_replicas_must_be_too_few_to_commit),
            (Rule::EligibleLeadersEcho, a_deletion_waits_for_live_followers_and_for_the_minimum),
            (Rule::LiveReplicasEchoTheLogStart, a_deletion_waits_for_live_followers_and_for_the_minimum),
            (Rule::JoinsWithTheLogStart, a_follower_joins_only_with_the_log_start),
            (Rule::EchoesEndWithTheirSession, a_follower_that_returns_echoes_the_log_start_again),
            (Rule::OverdueEchoIsLag, a_follower_that_does_not_echo_leaves_the_in_sync_set_of_an_idle_partition),
        ];
        for (rule, test) in mutations {
            assert!(std::panic::catch_unwind(|| without(rule, test)).is_err(), "{rule:?} is not missed");
        }
        assert!(Rule::PROBES.iter().all(|rule| mutations.iter().any(|(mutated, _)| mutated == rule)));
    }
}
