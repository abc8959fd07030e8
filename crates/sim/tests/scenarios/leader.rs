//! What a leader does by itself.

use std::collections::BTreeSet;

use chronik_state::ids::Offset;
use chronik_state::metadata::Controller;
use chronik_state::partition::leader::{AgreedPartition, Confirmation, Election, Leader, Outcome, Rules};
use chronik_state::partition::stream::Ack;
use chronik_state::rule::Rule;

use crate::people::{asks, effects_of_asking, election_of, leader_of, on, partition, send, two_of_three};
use crate::told;

fn agreed(controller: &Controller) -> AgreedPartition {
    AgreedPartition::of(&partition(controller), controller.image())
}

/// Node 1 leads, with ten records, and is the only one in sync of two that have the partition.
fn alone_of_two(min_in_sync_replicas: usize) -> Leader {
    let agreed = AgreedPartition { in_sync: BTreeSet::from([1]), ..agreed(&two_of_three()) };
    leader_of(agreed, min_in_sync_replicas, 0).0
}

/// One more record, on the leader's disk at once: how much is committed then.
fn committed_after_another_record(leader: &mut Leader) -> Offset {
    let end_offset = leader.log_end_offset() + 1;
    let _ = leader.on_append(end_offset, 0);
    let _ = leader.on_durable(end_offset, 0);
    leader.high_watermark()
}

/// Both replicas have to have a record. Node 2 confirms ten, and was sent none of them.
fn committed_by_a_lie() -> Offset {
    let controller = two_of_three();
    let (mut leader, _) = leader_of(agreed(&controller), 2, 0);
    let session = asks(&mut leader, 0);
    let _ = leader.on_ack(Ack { session, written_end_offset: 10, durable_end_offset: 10 }, 0);
    leader.high_watermark()
}

#[test]
fn what_was_not_sent_is_not_confirmed() {
    told(Rule::ConfirmsWhatWasSent, committed_by_a_lie, 0, 10);
}

/// Node 1 is alone in sync, and gets two new epochs while five records wait for their write. Returns the high watermark after
/// these epochs, after the write, and after the sync.
fn committed_across_new_epochs(confirmation: Confirmation) -> [Offset; 3] {
    let alone = AgreedPartition { in_sync: BTreeSet::from([1]), ..agreed(&two_of_three()) };
    let mut election = election_of(alone, 1, 10);
    election.rules.confirmation = confirmation;
    let (mut leader, _) = Leader::elect(election.clone());
    leader.on_log_end(15, 0);
    for _ in 0..2 {
        let leader_epoch = leader.leader_epoch() + 1;
        leader = leader.elect_again(Election { leader_epoch, log_end_offset: 15, ..election.clone() }).0;
    }
    let unwritten = leader.high_watermark();
    let _ = leader.on_append(15, 0);
    let written = leader.high_watermark();
    let _ = leader.on_durable(15, 0);
    [unwritten, written, leader.high_watermark()]
}

#[test]
fn a_new_epoch_commits_no_unwritten_or_unsynced_record() {
    let both = || [Confirmation::Written, Confirmation::Durable].map(committed_across_new_epochs);
    told(Rule::NewEpochKeepsWrittenOffset, both, [[10, 15, 15], [10, 10, 15]], [[15, 15, 15], [10, 10, 15]]);
}

/// Node 2 leaves the in-sync set for being slow, and has all records a moment later.
fn joins_during_its_probation(min_in_sync_replicas: usize) -> bool {
    let both = AgreedPartition { min_in_sync_replicas, ..agreed(&two_of_three()) };
    let (mut leader, _) = leader_of(both.clone(), min_in_sync_replicas, 0);
    let session = asks(&mut leader, 0);
    assert!(leader.on_sent(session, 10) && leader.on_tick(2_000).propose.is_some());
    let _ = leader.on_partition(
        AgreedPartition { in_sync: BTreeSet::from([1]), partition_epoch: both.partition_epoch + 1, ..both },
        2_000,
    );
    leader.on_ack(Ack { session, written_end_offset: 10, durable_end_offset: 10 }, 2_100).propose.is_some()
}

#[test]
fn probation_ends_when_the_partition_is_below_its_minimum() {
    told(Rule::ProbationEndsBelowMinimum, || [1, 2].map(joins_during_its_probation), [false, true], [false, false]);
}

#[test]
fn with_interval_a_follower_that_is_one_sync_behind_joins_after_its_probation() {
    let both = agreed(&two_of_three());
    let mut election = election_of(both.clone(), 1, 10);
    election.rules.confirmation = Confirmation::Written;
    let (mut leader, _) = Leader::elect(election);
    let session = asks(&mut leader, 0);
    assert!(leader.on_sent(session, 10) && leader.on_tick(2_000).propose.is_some());
    let (in_sync, partition_epoch) = (BTreeSet::from([1]), both.partition_epoch + 1);
    let alone = AgreedPartition { in_sync, partition_epoch, min_in_sync_replicas: 1, ..both };
    let _ = leader.on_partition(alone, 2_000);
    let joined_ms = (11..100).find_map(|end_offset| {
        let now_ms = 1_000 + 100 * end_offset;
        let _ = leader.on_append(end_offset, now_ms);
        assert!(leader.on_sent(session, end_offset));
        let ack = Ack { session, written_end_offset: end_offset - 1, durable_end_offset: end_offset - 1 };
        leader.on_ack(ack, now_ms).propose.map(|_| now_ms)
    });
    assert!(joined_ms.is_some_and(|at_ms| at_ms > 3_500), "{joined_ms:?}");
}

/// Node 2 confirms a record every 100 ms, and is always two seconds behind, of which one is allowed. Is it asked to leave?
fn one_who_is_always_behind_leaves() -> bool {
    let controller = two_of_three();
    let (mut leader, _) = leader_of(agreed(&controller), 1, 0);
    let session = asks(&mut leader, 10);
    (1..100).any(|step| {
        let (now_ms, end_offset) = (step * 100, 10 + step);
        let _ = leader.on_append(end_offset, now_ms);
        let _ = leader.on_durable(end_offset, now_ms);
        leader.on_sent(session, end_offset);
        let behind = (end_offset - 20).max(10);
        let _ = leader.on_ack(Ack { session, written_end_offset: behind, durable_end_offset: behind }, now_ms);
        leader.on_tick(now_ms).propose.is_some()
    })
}

#[test]
fn who_is_always_behind_is_not_in_sync() {
    told(Rule::AckedIsNotCaughtUp, one_who_is_always_behind_leaves, true, false);
}

/// KIP-207. The leader before had shown all ten records; this one knows of five that they are committed. What does it tell as the latest offset?
fn latest_offset_told() -> Option<Offset> {
    let controller = two_of_three();
    let (leader, _) = leader_of(agreed(&controller), 2, 5);
    leader.high_watermark_is_known().then(|| leader.high_watermark())
}

#[test]
fn a_new_leader_does_not_tell_an_older_latest_offset() {
    told(Rule::LatestWhenKnown, latest_offset_told, None, Some(5));
}

/// Node 2 is in sync, and has not been heard yet when the new leader looks for the first time who is slow. Is it to leave?
fn asked_to_leave_at_the_first_look() -> bool {
    let (mut leader, _) = leader_of(agreed(&two_of_three()), 1, 0);
    leader.on_tick(1).propose.is_some()
}

#[test]
fn who_is_in_sync_has_its_time_after_an_election() {
    told(Rule::InSyncHaveTheirTime, asked_to_leave_at_the_first_look, false, true);
}

/// Twenty records were committed as soon as both had written them; then the topic asks for the disk, which has ten of them.
fn shown_after_more_is_asked_of_a_confirmation() -> Offset {
    let (mut leader, _) = leader_of(agreed(&two_of_three()), 2, 0);
    let rules = |confirmation| Rules { confirmation, lag_max_ms: 1000, lag_max_records: None };
    let _ = leader.on_rules(rules(Confirmation::Written), 0);
    let session = asks(&mut leader, 10);
    let _ = leader.on_append(20, 0);
    leader.on_sent(session, 20);
    let _ = leader.on_ack(Ack { session, written_end_offset: 20, durable_end_offset: 10 }, 0);
    assert_eq!(leader.high_watermark(), 20);
    let _ = leader.on_rules(rules(Confirmation::Durable), 0);
    leader.high_watermark()
}

#[test]
fn what_was_shown_stays_shown() {
    told(Rule::LeadersWatermarkStays, shown_after_more_is_asked_of_a_confirmation, 20, 10);
}

/// KAFKA-15021. Node 2 has everything, and is fenced: it is not about to join.
fn committed_beside_one_that_is_fenced() -> Offset {
    let mut leader = alone_of_two(1);
    let _ = leader.on_brokers(|_| None, 0);
    let _ = asks(&mut leader, 10);
    committed_after_another_record(&mut leader)
}

#[test]
fn who_is_fenced_is_not_waited_for() {
    told(Rule::FencedAreNotWaitedFor, committed_beside_one_that_is_fenced, 11, 10);
}

#[test]
fn a_write_begins_and_ends_with_enough_in_sync() {
    told(Rule::EnoughToBegin, || alone_of_two(2).check_in_sync().is_ok(), false, true);
    told(Rule::EnoughToAnswer, || alone_of_two(2).check_in_sync_after_append().is_ok(), false, true);
}

/// Node 2 has caught up, its leader asks for its return, and the controller knows that it may not. Then its connection breaks.
fn committed_after_a_refusal() -> Offset {
    let mut leader = alone_of_two(1);
    let proposal = effects_of_asking(&mut leader, 10).propose.expect("it has everything");
    let _ = leader.on_outcome(proposal.partition_epoch, Outcome::Refused, 0);
    let session = leader.session_of(2).expect("it is fed");
    let _ = leader.on_session_lost(session, 0);
    committed_after_another_record(&mut leader)
}

#[test]
fn a_proposal_that_was_refused_is_given_up() {
    told(Rule::RefusedIsGivenUp, committed_after_a_refusal, 11, 10);
}

/// KIP-455. A leader that is alone has ten records on its disk, and ten more on their way there, each to be answered when it is. Then node 2 is to
/// have the partition as well, and comes with fifteen. May it be elected from now on?
fn joins_without_what_will_be_answered() -> bool {
    let mut controller = on(&[1]);
    let (mut leader, _) = leader_of(agreed(&controller), 1, 0);
    let _ = leader.on_append(20, 0);
    send(&mut controller, &[1, 2]);
    let _ = leader.on_partition(agreed(&controller), 0);
    effects_of_asking(&mut leader, 15).propose.is_some()
}

#[test]
fn who_is_added_joins_with_what_was_there() {
    told(Rule::JoinsWithWhatWasThere, joins_without_what_will_be_answered, false, true);
}

/// Its disk remembers fifteen records as committed, and has ten.
fn committed_by_what_the_disk_says() -> Offset {
    leader_of(agreed(&two_of_three()), 2, 15).0.high_watermark()
}

/// News of the disk overtakes news of the append.
fn committed_before_it_is_in_the_log() -> Offset {
    let (mut leader, _) = leader_of(agreed(&on(&[1])), 1, 0);
    let _ = leader.on_durable(20, 0);
    leader.high_watermark()
}

#[test]
fn what_is_not_in_the_log_is_not_committed() {
    told(Rule::WatermarkWithinItsLog, committed_by_what_the_disk_says, 10, 15);
    told(Rule::WatermarkWithinItsLog, committed_before_it_is_in_the_log, 10, 20);
}
