//! What the controller decides.

use std::sync::Arc;

use chronik_state::ids::{BrokerId, Offset};
use chronik_state::metadata::elect::{Edit, Policy};
use chronik_state::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, NO_LEADER, Record};
use chronik_state::metadata::verify::Verified;
use chronik_state::metadata::{
    BrokerRegistration, ClusterStart, ConfigChange, ConfigOperation, Controller, ElectionType, IncrementalAlterConfigs, LastRun, Partition, Reassignment,
    ResourceChanges,
};
use chronik_state::partition::leader::AgreedPartition;
use chronik_state::rule::Rule;

use crate::people::{TOPIC, ask_for_in_sync, asks, carry_out, fence, leader_of, on, partition, registration, send, two_of_three};
use crate::told;

/// Both nodes of a partition confirm what is only written, and both are asked for.
fn confirming_what_is_written() -> Controller {
    let mut controller = two_of_three();
    for (name, value) in [("chronik.sync", "interval"), ("min.insync.replicas", "2")] {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
        controller.apply(&Record::Config(ConfigRecord { resource, name: name.into(), value: Some(value.into()) }));
    }
    let mut minimum = partition(&controller).change_to(&partition(&controller), TOPIC, 0);
    (minimum.min_in_sync_replicas, minimum.partition_epoch) = (2, 1);
    controller.apply(&Record::PartitionChange(minimum));
    controller
}

/// KIP-966. Node 2 comes back with `last_run` on its disk. May it still lead what it had confirmed? `None`: it is not taken at all.
fn comes_back(mut controller: Controller, last_run: LastRun) -> Option<bool> {
    let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
    let back = BrokerRegistration { incarnation_id: [9; 16], fenced: true, ..registration(2) };
    let admitted = controller.admit_broker(&start, &back, last_run, 60);
    admitted.reply.ok()?;
    carry_out(&mut controller, admitted.records);
    Some(partition(&controller).eligible_leaders.contains(&2))
}

fn is_certain_after(last_run: LastRun) -> Option<bool> {
    comes_back(confirming_what_is_written(), last_run)
}

/// The topic asks for the disk, at offset 50 of the metadata log. Node 2 has synced what it had confirmed when everybody knew so much of that log, and
/// loses its power. Is it still certain to have what it had confirmed?
fn is_certain_when_more_is_asked(synced_offset: Option<Offset>) -> Option<bool> {
    let mut controller = confirming_what_is_written();
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let change = ConfigChange { name: "chronik.sync".into(), operation: ConfigOperation::Set, value: Some("commit".into()) };
    let command = IncrementalAlterConfigs { resources: vec![ResourceChanges { resource, changes: vec![change] }], validate_only: false };
    let records = controller.incremental_alter_configs(&command, 50).records;
    carry_out(&mut controller, records);
    if let Some(synced_offset) = synced_offset {
        let records = controller.note_synced(2, 2, synced_offset).records;
        records.iter().for_each(|record| controller.apply(record));
    }
    comes_back(controller, LastRun::default())
}

#[test]
fn what_was_only_written_counts_again_when_it_is_synced() {
    told(Rule::UnsyncedIsRemembered, || is_certain_when_more_is_asked(None), Some(false), Some(true));
    told(Rule::UnsyncedIsRemembered, || is_certain_when_more_is_asked(Some(49)), Some(false), Some(true));
    assert_eq!(is_certain_when_more_is_asked(Some(50)), Some(true));
}

#[test]
fn the_mark_of_an_earlier_stop_says_nothing_of_a_crash() {
    let marked = |epoch| move || is_certain_after(LastRun { stopped_epoch: Some(epoch), metadata_end_offset: None });
    assert_eq!(marked(2)(), Some(true));
    told(Rule::MarkNamesItsProcess, marked(1), Some(false), Some(true));
}

/// It was stopped before it heard that it is registered, so it has confirmed nothing since the stop before.
#[test]
fn a_process_that_was_never_unfenced_leaves_the_mark_of_the_one_before() {
    let mut controller = confirming_what_is_written();
    let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
    let last_run = LastRun { stopped_epoch: Some(2), metadata_end_offset: None };
    let between = BrokerRegistration { incarnation_id: [8; 16], fenced: true, ..registration(2) };
    let admitted = controller.admit_broker(&start, &between, last_run, 55);
    carry_out(&mut controller, admitted.records);
    assert_eq!(comes_back(controller, last_run), Some(true));
}

#[test]
fn a_disk_from_an_older_copy_is_not_taken() {
    let older = || is_certain_after(LastRun { stopped_epoch: Some(2), metadata_end_offset: Some(2) });
    told(Rule::DiskKnowsItsRuns, older, None, Some(true));
}

/// KIP-455. Node 2 has confirmed ten records. It is moved away, and deletes them; then it is a replica again, with nothing. Its leader was
/// behind, and hears of all that at once. What does it take node 2 to have?
fn what_a_replica_has_that_was_none_for_a_while() -> Option<Offset> {
    let mut controller = two_of_three();
    let agreed = AgreedPartition::of(&partition(&controller), controller.image());
    let (mut leader, _) = leader_of(agreed, 1, 0);
    let _ = asks(&mut leader, 10);
    assert_eq!(leader.confirmed(2).map(|confirmed| confirmed.durable), Some(10));

    send(&mut controller, &[1, 3]);
    ask_for_in_sync(&mut controller, 1, &[1, 2, 3]);
    assert_eq!(partition(&controller).replicas[..], [1, 3]);
    send(&mut controller, &[1, 2]);

    let agreed = AgreedPartition::of(&partition(&controller), controller.image());
    if agreed.leader_epoch != leader.leader_epoch() {
        // It is elected anew, and knows of nobody.
        return None;
    }
    let _ = leader.on_partition(agreed, 0);
    leader.confirmed(2).map(|confirmed| confirmed.durable)
}

#[test]
fn what_was_confirmed_before_a_removal_does_not_count() {
    told(Rule::RemovalLeadsAnew, what_a_replica_has_that_was_none_for_a_while, None, Some(10));
}

/// Node 1 leads, and both are in sync. Who is after `by` asked for others?
fn in_sync_after(by: BrokerId, members: &[BrokerId]) -> Vec<BrokerId> {
    let mut controller = two_of_three();
    ask_for_in_sync(&mut controller, by, members);
    partition(&controller).in_sync.to_vec()
}

#[test]
fn an_in_sync_set_is_its_leaders_word_on_replicas() {
    told(Rule::OnlyTheLeaderProposes, || in_sync_after(2, &[1]), vec![1, 2], vec![1]);
    told(Rule::InSyncAreReplicas, || in_sync_after(1, &[2]), vec![1, 2], vec![2]);
    told(Rule::InSyncAreReplicas, || in_sync_after(1, &[1, 3]), vec![1, 2], vec![1, 3]);
}

/// Node 2 comes back as another process, which is registered at offset 50 and not let in yet.
fn with_node_2_back() -> Controller {
    let mut controller = two_of_three();
    let back = BrokerRegistration { incarnation_id: [9; 16], fenced: true, ..registration(2) };
    let records = controller.register_broker(&back, 50).records;
    carry_out(&mut controller, records);
    controller
}

/// The last heartbeat of the process before it comes late.
fn let_in_by_an_ended_process() -> bool {
    let mut controller = with_node_2_back();
    let records = controller.unfence_broker(2, 2).records;
    records.iter().for_each(|record| controller.apply(record));
    controller.image().is_active(2)
}

#[test]
fn what_an_ended_process_said_is_not_heard() {
    told(Rule::OnlyThePresentIsHeard, let_in_by_an_ended_process, false, true);
}

/// KIP-631. It says that it lives before it has come to offset 50 of the metadata, and loses its power at 41. Is it taken when it comes again?
fn is_taken_after_it_was_let_in_early() -> bool {
    let mut controller = with_node_2_back();
    if controller.may_be_let_in(2, 50, 40) {
        let records = controller.unfence_broker(2, 50).records;
        carry_out(&mut controller, records);
    }
    let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
    let again = BrokerRegistration { incarnation_id: [10; 16], fenced: true, ..registration(2) };
    let last_run = LastRun { stopped_epoch: None, metadata_end_offset: Some(41) };
    controller.admit_broker(&start, &again, last_run, 60).reply.is_ok()
}

#[test]
fn a_broker_is_let_in_when_it_knows_itself() {
    told(Rule::LetInWhenItKnowsItself, is_taken_after_it_was_let_in_early, true, false);
}

#[test]
fn a_number_belongs_to_one_process() {
    let another = BrokerRegistration { incarnation_id: [9; 16], directory_id: [9; 16], ..registration(2) };
    let is_refused = |lives: bool| two_of_three().is_taken(&another, |_| lives);
    told(Rule::OneProcessForANumber, || is_refused(true), true, false);
    assert!(!is_refused(false), "the number of one that is gone is free");
}

/// KIP-841. Node 1 leads, and is about to stop. Who leads then?
fn leader_after_one_wants_to_stop() -> BrokerId {
    let mut controller = two_of_three();
    let records = controller.shut_down_broker(1, 1).records;
    carry_out(&mut controller, records);
    partition(&controller).leader
}

#[test]
fn who_leaves_hands_over_first() {
    told(Rule::WhoLeavesIsNotInSync, leader_after_one_wants_to_stop, 2, 1);
    told(Rule::StopsWhenOthersLead, || two_of_three().may_stop(1), false, true);
}

/// Node 1 is meant to lead, has been away, and lacks what was written since. Who leads after it was asked for?
fn leader_after_the_preferred_one_is_asked_for() -> BrokerId {
    let mut controller = two_of_three();
    fence(&mut controller, 1);
    let records = controller.unfence_broker(1, 1).records;
    carry_out(&mut controller, records);
    let records = controller.elect_leaders(ElectionType::Preferred, &[("t".into(), 0)]).records;
    records.iter().for_each(|record| controller.apply(record));
    partition(&controller).leader
}

#[test]
fn the_preferred_replica_leads_when_it_is_in_sync() {
    told(Rule::PreferredIsInSync, leader_after_the_preferred_one_is_asked_for, 2, 1);
}

/// Nodes 1 and 2 are certain to have everything, and away. Somebody has node 3 lead, whatever it lacks. Who is certain to have what it has?
fn certain_after_an_unclean_election() -> Vec<BrokerId> {
    let before = Partition {
        replicas: Arc::from([1, 2, 3]),
        in_sync: Arc::from([]),
        eligible_leaders: Arc::from([1, 2]),
        leader: NO_LEADER,
        min_in_sync_replicas: 2,
        ..partition(&on(&[1, 2, 3]))
    };
    let mut edit = Edit::of(&before);
    edit.elect(Policy::Unclean, |id| id == 3);
    let after = edit.finish().expect("node 3 leads");
    assert_eq!((after.leader, after.recovering), (3, true));
    after.eligible_leaders.to_vec()
}

#[test]
fn after_an_unclean_election_nobody_else_is_certain() {
    told(Rule::UncleanLeavesNobodyCertain, certain_after_an_unclean_election, vec![], vec![1, 2]);
}

/// A partition moves from node 1 to nodes 2 and 3. Node 2 has everything when node 1 dies, and leads from then on.
fn half_moved() -> Controller {
    let mut controller = on(&[1]);
    send(&mut controller, &[2, 3]);
    ask_for_in_sync(&mut controller, 1, &[1, 2]);
    fence(&mut controller, 1);
    assert_eq!(partition(&controller).leader, 2);
    controller
}

fn has_the_records_after(replicas: Option<&[BrokerId]>) -> bool {
    let mut controller = half_moved();
    let wanted = Reassignment { topic: "t".into(), partition: 0, replicas: replicas.map(<[_]>::to_vec), may_change_count: true };
    let records = controller.reassign_partitions(&[wanted]).records;
    records.iter().for_each(|record| controller.apply(record));
    partition(&controller).replicas.contains(&2)
}

#[test]
fn a_move_leaves_the_partition_where_the_records_are() {
    told(Rule::CalledOffWithTheRecords, || has_the_records_after(None), true, false);
    told(Rule::MovesKeepWhoIsCertain, || has_the_records_after(Some(&[3, 1])), true, false);
}

fn shrinking() -> Controller {
    let mut controller = on(&[1, 2]);
    send(&mut controller, &[2]);
    controller
}

#[test]
fn a_move_that_adds_no_replica_waits_until_one_that_stays_has_read_its_log() {
    told(Rule::ShrinksAreVerified, || partition(&shrinking()).replicas.contains(&1), true, false);

    let mut controller = shrinking();
    let report = controller.image().awaited_verifications().next().unwrap();
    let late = Verified { partition_epoch: report.partition_epoch - 1, ..report };
    assert_eq!(controller.end_verified_moves([late, Verified { broker: 1, ..report }]).records, []);
    let edited = |controller: &Controller| controller.change_replicas(2, 2, &[report.as_change()]).records.len();
    told(Rule::ShrinksAreVerified, || edited(&controller), 0, 1);
    let records = controller.end_verified_moves([report, report]).records;
    assert_eq!(records.len(), 1);
    controller.apply(&records[0]);
    assert_eq!((&*partition(&controller).replicas, partition(&controller).leader), (&[2][..], 2));
}

#[test]
fn a_move_to_one_replica_waits_until_that_has_read_its_log() {
    let arrived = |target: &[BrokerId], in_sync: &[BrokerId]| {
        let mut controller = on(&[1]);
        send(&mut controller, target);
        ask_for_in_sync(&mut controller, 1, in_sync);
        partition(&controller).replicas.to_vec()
    };
    assert_eq!(arrived(&[2, 3], &[1, 2, 3]), [2, 3]);
    told(Rule::ShrinksAreVerified, || arrived(&[2], &[1, 2]), vec![2, 1], vec![2]);
}

#[test]
fn a_cancelled_move_keeps_its_complete_copy_until_an_original_replica_is_verified() {
    let cancelled = |in_sync: &[BrokerId]| {
        let mut controller = on(&[1]);
        send(&mut controller, &[2, 3]);
        ask_for_in_sync(&mut controller, 1, in_sync);
        let off = Reassignment { topic: "t".into(), partition: 0, replicas: None, may_change_count: true };
        let records = controller.reassign_partitions(&[off]).records;
        carry_out(&mut controller, records);
        let waiting = partition(&controller).replicas.to_vec();
        let ended = controller.end_verified_moves(controller.image().awaited_verifications());
        ended.records.iter().for_each(|record| controller.apply(record));
        (waiting, partition(&controller).replicas.to_vec())
    };
    assert_eq!(cancelled(&[1]), (vec![1], vec![1]));
    told(Rule::ShrinksAreVerified, || cancelled(&[1, 2]), (vec![1, 2], vec![1]), (vec![1], vec![1]));
}
