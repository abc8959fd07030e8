mod drain;

use core::fmt::Debug;

use super::*;
use crate::ids::LeaderEpoch;
use crate::metadata::alter_partition::alter_with;
use crate::metadata::elect::Edit;
use crate::partition::epochs::LeaderEpochs;
use crate::partition::leader::{AgreedPartition, Confirmation, Election, Outcome, Proof, Proposal, Rules, Standing};
use crate::partition::stream::{Ack, Replicate};
use crate::rule::without;

const EPOCH: LeaderEpoch = 1;
const RULES: Rules = Rules { confirmation: Confirmation::Durable, lag_max_ms: 1000, lag_max_records: None };
const ALL: &[BrokerId] = &[1, 2, 3];

/// Node 1 as leader, with ten records at its election, and the metadata that it has heard of.
struct Led {
    partition: Partition,
    leader: Leader,
    proposal: Option<Proposal>,
}

fn partition(in_sync: &[BrokerId], voters: Option<(usize, LeaderEpoch)>) -> Partition {
    let voters = voters.map(|(reports_needed, leader_epoch)| {
        Arc::new(Voters { members: ALL.to_vec(), reports_needed, leader_epoch, crashed: Vec::new(), successor: None })
    });
    Partition {
        replicas: ALL.into(),
        in_sync: in_sync.into(),
        leader: 1,
        leader_epoch: EPOCH,
        partition_epoch: 0,
        eligible_leaders: Arc::default(),
        last_known_leader: -1,
        recovering: false,
        crashed: Arc::default(),
        offline: Arc::default(),
        unclean_epoch: 0,
        quorum: Quorum { is_wanted: true, is_default: false, voters },
        min_in_sync_replicas: 1,
        moving: None,
    }
}

fn agreed(partition: &Partition) -> AgreedPartition {
    AgreedPartition {
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        replicas: partition.replicas.iter().map(|id| (*id, Standing { broker_epoch: 1, eligible: true })).collect(),
        in_sync: partition.in_sync.iter().copied().collect(),
        copies: partition.copies(),
        min_in_sync_replicas: partition.minimum(),
        quorum: AgreedQuorum::of(partition),
    }
}

impl Led {
    fn elect(partition: Partition, high_watermark: Offset) -> Led {
        let AgreedPartition { replicas, in_sync, copies, min_in_sync_replicas, quorum, .. } = agreed(&partition);
        let (leader, _) = Leader::elect(Election {
            broker_id: 1,
            broker_epoch: 1,
            leader_epoch: EPOCH,
            partition_epoch: 0,
            replicas,
            in_sync,
            copies,
            min_in_sync_replicas,
            quorum,
            log_start_offset: 0,
            log_end_offset: 10,
            durable_end_offset: 10,
            high_watermark,
            rules: RULES,
            now_ms: 0,
        });
        Led { partition, leader, proposal: None }
    }

    /// Three voters of this epoch, which all have the ten records.
    fn with_voters() -> Led {
        let mut led = Led::elect(partition(ALL, Some((2, EPOCH))), 10);
        led.confirm(2, 10).confirm(3, 10);
        led
    }

    fn note(&mut self, effects: Effects) -> &mut Self {
        self.proposal = effects.propose.or(self.proposal.take());
        self
    }

    fn append(&mut self, end_offset: Offset) -> &mut Self {
        let _ = self.leader.on_append(end_offset, 0);
        let effects = self.leader.on_durable(end_offset, 0);
        self.note(effects)
    }

    fn confirm(&mut self, id: BrokerId, end_offset: Offset) -> &mut Self {
        let effects = if let Some(session) = self.leader.session_of(id) {
            self.leader.on_sent(session, end_offset);
            self.leader.on_ack(Ack { session, written_end_offset: end_offset, durable_end_offset: end_offset }, 0)
        } else {
            let mut epochs = LeaderEpochs::default();
            epochs.assign(0, 0);
            let asked = Replicate {
                ask: 1,
                broker_id: id,
                broker_epoch: 1,
                leader_epoch: EPOCH,
                log_end_offset: end_offset,
                durable_end_offset: end_offset,
                last_epoch: Some(0),
            };
            self.leader.on_replicate(&asked, &epochs, 0).1
        };
        self.note(effects)
    }

    fn tick(&mut self, now_ms: TimestampMs) -> &mut Self {
        let effects = self.leader.on_tick(now_ms);
        self.note(effects)
    }

    fn hear(&mut self, partition: Partition) -> &mut Self {
        let effects = self.leader.on_partition(agreed(&partition), 0);
        self.partition = partition;
        self.note(effects)
    }

    fn change(&mut self, change: impl FnOnce(&mut Edit)) -> &mut Self {
        let mut edit = Edit::of(&self.partition);
        change(&mut edit);
        let after = edit.finish().expect("a change");
        self.hear(after)
    }

    fn fence(&mut self, id: BrokerId) -> &mut Self {
        self.change(|edit| edit.change_standing(id, |other| other != id))
    }

    fn agree(&mut self) -> &mut Self {
        let proposal = self.proposal.take().expect("a proposal");
        self.hear(alter_with(|_| Some((1, true)), &self.partition, 1, &proposal).unwrap())
    }

    fn committed(&self) -> Offset {
        self.leader.high_watermark()
    }

    fn proposed(&self) -> Option<VoterChange> {
        self.proposal.as_ref().map(|proposal| proposal.voters.clone())
    }

    fn echo(&mut self, id: BrokerId, number: u64) {
        let _ = self.leader.on_echo(self.leader.session_of(id).unwrap(), number, 0);
    }
}

fn three_voters() -> Option<VoterChange> {
    Some(VoterChange::Set { members: ALL.to_vec(), reports_needed: 2 })
}

#[track_caller]
fn needs<R: PartialEq + Debug>(rule: Rule, run: impl Fn() -> R, with_it: R, without_it: R) {
    assert_eq!(run(), with_it);
    assert_eq!(without(rule, run), without_it, "the rule is not missed");
}

#[test]
fn the_leader_and_the_faster_follower_commit() {
    let mut led = Led::with_voters();
    assert_eq!(led.append(20).confirm(2, 15).committed(), 15);
    assert_eq!(led.confirm(3, 18).committed(), 18);
    let _ = led.leader.on_append(30, 0);
    assert_eq!(led.confirm(2, 30).confirm(3, 30).committed(), 20, "the leader's own disk always counts");
    assert_eq!(led.proposed(), None);
    needs(Rule::QuorumConfirms, || Led::with_voters().append(20).committed(), 10, 20);
}

#[test]
fn a_lowered_minimum_counts_when_the_voters_have_changed() {
    let lowered = || {
        let mut led = Led::elect(partition(ALL, Some((1, EPOCH))), 10);
        led.append(20).confirm(2, 20).confirm(3, 10);
        led
    };
    needs(Rule::CommitsOverlapElections, || lowered().committed(), 10, 20);
    assert_eq!(lowered().agree().committed(), 20);
}

#[test]
fn a_new_leader_commits_when_it_has_voters_of_its_own() {
    let elected = || {
        let mut led = Led::elect(partition(ALL, Some((2, 0))), 5);
        led.confirm(2, 10);
        led
    };
    needs(Rule::LeadersCommitWithOwnVoters, || elected().committed(), 5, 10);
    needs(Rule::NewVotersAreMatched, || elected().proposed(), None, three_voters());
    assert_eq!(elected().confirm(3, 7).agree().committed(), 10);
}

#[test]
fn voters_change_when_the_next_ones_have_all_committed_records() {
    let fenced = || {
        let mut led = Led::with_voters();
        led.append(20).confirm(3, 20).fence(3);
        led
    };
    needs(Rule::NewVotersHaveTheCommitted, || fenced().proposed(), None, Some(VoterChange::Clear));
    let mut led = fenced();
    assert_eq!(led.partition.voters().unwrap().members, ALL, "a fenced follower may have the only other copy");
    let _ = led.leader.on_brokers(|id| Some(Standing { broker_epoch: 1, eligible: id != 3 }), 0);
    assert_eq!(led.append(30).confirm(3, 30).committed(), 20, "the leader waits for the next voters");
    assert!(led.confirm(2, 20).agree().partition.voters().is_none());

    let elected = || Led::elect(partition(&[1, 2], Some((2, 0))), 5).confirm(2, 7).proposed();
    needs(Rule::NewVotersHaveTheEpochStart, elected, None, Some(VoterChange::Clear));
}

#[test]
fn an_unanswered_proposal_needs_the_old_and_the_new_commit() {
    let begins =
        || Led::elect(partition(ALL, None), 10).confirm(2, 10).confirm(3, 10).append(20).confirm(2, 20).committed();
    needs(Rule::AgreedVotersCount, begins, 10, 20);
    let ends = || Led::with_voters().fence(3).append(20).confirm(3, 20).committed();
    needs(Rule::ProposedVotersCount, ends, 10, 20);
}

#[test]
fn a_follower_that_keeps_up_joins_without_delaying_commits() {
    let mut led = Led::elect(partition(&[1, 2], None), 10);
    led.confirm(2, 10).append(20).confirm(2, 20).confirm(3, 5).append(30).confirm(2, 30);
    assert_eq!(led.confirm(3, 19).proposed(), None, "it lacks records from before its session");
    assert_eq!(led.confirm(3, 20).proposed(), three_voters());
    assert_eq!(led.append(40).confirm(2, 40).committed(), 40);
}

#[test]
fn a_stopped_follower_leaves_and_the_voters_end() {
    let mut led = Led::with_voters();
    assert_eq!(led.append(20).confirm(2, 20).tick(1001).proposed(), Some(VoterChange::Clear));
    assert_eq!(led.append(30).confirm(2, 30).committed(), 30);
    assert_eq!(*led.agree().partition.in_sync, [1, 2]);
    assert_eq!(led.leader.voters(), None);
}

#[test]
fn voters_stay_when_fewer_than_a_majority_are_in_sync() {
    let mut led = Led::with_voters();
    assert_eq!(led.append(20).tick(1001).proposed(), Some(VoterChange::Keep));
    assert!(led.agree().partition.eligible_leaders.is_empty() && led.leader.voters().is_some());
    assert_eq!(led.leader.check_in_sync().map_err(|error| error.required), Err(2));
}

#[test]
fn a_follower_that_lacks_too_many_committed_records_twice_leaves() {
    let mut led = Led::with_voters();
    let _ = led.leader.on_rules(Rules { lag_max_records: core::num::NonZeroU32::new(5), ..RULES }, 0);
    assert_eq!(led.append(100).tick(1).tick(2).proposed(), None, "uncommitted records do not count");
    assert_eq!(led.confirm(2, 100).tick(3).confirm(3, 95).tick(4).proposed(), None);
    assert_eq!(led.append(101).confirm(2, 101).tick(5).proposed(), None);
    assert_eq!(led.leader.lag_of(3, 5).unwrap().committed_records, 6);
    assert_eq!(*led.tick(6).agree().partition.in_sync, [1, 2]);
}

#[test]
fn the_in_sync_commit_returns_when_all_have_the_committed_records() {
    let mut led = Led::with_voters();
    assert_eq!(led.append(20).confirm(2, 20).change(|edit| edit.set_wants_quorum(false)).proposed(), None);
    assert_eq!(led.confirm(3, 20).agree().partition.quorum, Quorum::default());
}

#[test]
fn another_replica_leads_when_it_has_the_committed_records() {
    let asked = || {
        let mut led = Led::with_voters();
        led.append(20).confirm(2, 20).change(|edit| edit.hand_over(|id| id == 3));
        led
    };
    needs(Rule::SuccessorsWaitForAllRecords, || asked().partition.leader, 1, 3);
    assert_eq!(asked().confirm(3, 20).agree().partition.leader, 3);
    assert_eq!(asked().fence(3).agree().partition.leader, 1, "the successor has failed");
}

#[test]
fn a_slow_follower_leaves_while_another_may_not_join() {
    let mut led = Led::elect(Partition { quorum: Quorum::default(), ..partition(&[1, 2], None) }, 10);
    led.confirm(2, 10).confirm(3, 10).append(20);
    let late_ms = i64::from(RULES.lag_max_ms) + 1;
    let members = |proposal: Option<Proposal>| proposal.map(|it| Vec::from_iter(it.in_sync.iter().map(|(id, _)| *id)));
    assert_eq!(members(led.tick(late_ms).proposal.take()), Some(ALL.to_vec()));
    assert_eq!(members(led.leader.on_outcome(0, Outcome::Refused, late_ms).propose), Some([1].into()));
    assert_eq!(led.leader.on_outcome(0, Outcome::Refused, late_ms).propose, None, "the next tick repeats that");
}

#[test]
fn a_move_keeps_the_voters_until_it_can_end() {
    let shrinks = || {
        let mut led = Led::with_voters();
        led.append(20).confirm(2, 20).change(|edit| {
            edit.reassign(&[3]);
            edit.note_verified();
        });
        led.partition.replicas.len()
    };
    needs(Rule::MovesEndWithoutVoters, shrinks, 3, 1);

    let mut led = Led::with_voters();
    led.change(|edit| edit.reassign(&[1, 4, 5])).confirm(4, 10).agree();
    assert_eq!((led.partition.in_sync.len(), led.partition.voters().unwrap().members.as_slice()), (4, ALL));
    assert_eq!(led.append(20).confirm(4, 20).committed(), 10, "an added replica is no voter");
    led.confirm(2, 20).confirm(3, 20).confirm(5, 20).agree();
    assert_eq!((&*led.partition.replicas, led.partition.voters()), ([1, 4, 5].as_slice(), None));
}

#[test]
fn a_read_needs_the_echoes_of_a_quorum_and_a_deletion_those_of_all_voters() {
    let mut led = Led::with_voters();
    let number = led.leader.probe(Proof::NoSuccessor, 0);
    assert!(!led.leader.is_proven(Proof::NoSuccessor, number));
    led.echo(2, number);
    assert!(led.leader.is_proven(Proof::NoSuccessor, number));

    let deletes = || {
        let mut led = Led::elect(partition(&[1, 2], Some((2, EPOCH))), 10);
        led.confirm(2, 10).leader.on_log_start(5);
        let number = led.leader.probe(Proof::LogStart, 0);
        led.echo(2, number);
        led.leader.is_proven(Proof::LogStart, number)
    };
    needs(Rule::VotersEcho, deletes, false, true);
}

/// Node 4 takes the place of node 1, perhaps in the same site.
#[test]
fn a_replica_and_its_successor_do_not_commit_alone() {
    let after_append = |in_sync: &[BrokerId]| {
        let moving = Move::of(&[4], &[1]);
        let mut led = Led::elect(Partition { replicas: [4, 2, 3, 1].into(), moving, ..partition(in_sync, None) }, 10);
        led.append(20).confirm(in_sync[1], 10).confirm(in_sync[1], 20);
        (led.leader.check_in_sync().is_ok(), led.committed())
    };
    assert_eq!(after_append(&[1, 4]), (false, 10));
    assert_eq!(after_append(&[1, 2]), (true, 20));
}

/// Returns the high watermark after an append that only node 4 confirms, which may be in the leader's site.
fn committed_with_node_4(moving: Option<Arc<Move>>, in_sync: &[BrokerId]) -> Offset {
    let mut led = Led::elect(Partition { replicas: [1, 2, 3, 4, 5].into(), moving, ..partition(in_sync, None) }, 10);
    for id in &in_sync[1..] {
        led.confirm(*id, 10);
    }
    if led.proposal.is_some() {
        led.agree();
    }
    led.append(20).confirm(4, 20).committed()
}

#[test]
fn two_of_five_replicas_commit_nothing_while_the_number_of_copies_changes() {
    assert_eq!(committed_with_node_4(Move::of(&[4, 5], &[]), &[1, 4]), 10);
    assert_eq!(committed_with_node_4(Move::of(&[], &[4, 5]), &[1, 4]), 10);
    assert_eq!(committed_with_node_4(Move::of(&[], &[4, 5]), &[1, 2, 4]), 10);
    assert_eq!(committed_with_node_4(Move::of(&[], &[2, 5]), &[1, 4]), 20, "two of the three that stay");
}
