use super::*;
use crate::ids::TopicId;
use crate::metadata::fitness::Conditions;
use crate::metadata::offline::{ReplicaChange, ReplicaEvent};
use crate::metadata::record::{BrokerRecord, NO_LEADER, PartitionRecord, Record, TopicRecord};
use crate::metadata::{Controller, ElectionType, Partition};
use crate::rule::{Rule, without};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const FORMATTED: Label =
    Label { owner: [1; 16], id: [2; 16], stamp: Stamp { generation: 0, count: 0 }, start: 0, first_lsn: 0 };

/// Two nodes, and a topic of six partitions that node 1 leads.
fn cluster(replicas: &[i32], level: i16) -> Controller {
    let mut controller = Controller::default();
    controller.apply(&Record::of_version(level));
    for id in 1..=replicas.len().max(2) as i32 {
        let broker = BrokerRecord::unregistered(id, [id as u8; 16], Vec::new(), None);
        controller.apply(&Record::Broker(BrokerRecord { epoch: 1, fenced: false, ..broker }));
    }
    controller.apply(&Record::Topic(TopicRecord { topic_id: LOG.topic, name: "t".into() }));
    for partition in 0..6 {
        let (replicas, in_sync) = (replicas.to_vec(), replicas.to_vec());
        let record =
            PartitionRecord { topic_id: LOG.topic, partition, replicas, in_sync, ..PartitionRecord::default() };
        controller.apply(&Record::Partition(PartitionRecord {
            leader: 1,
            last_known_leader: NO_LEADER,
            min_in_sync_replicas: record.replicas.len().div_ceil(2) as i32,
            ..record
        }));
    }
    controller
}

fn partition(controller: &Controller) -> &Partition {
    controller.image().partition(LOG.topic, 0).unwrap()
}

fn change(controller: &mut Controller, node: i32, event: ReplicaEvent) {
    let change = ReplicaChange { log: LOG, partition_epoch: partition(controller).partition_epoch, event };
    controller.change_replicas(node, 1, &[change]).records.iter().for_each(|record| controller.apply(record));
}

fn store(index: u8) -> OnlineStore {
    let (takes_replicas, is_cordoned, is_full) = (index > 0, index == 4, index == 3);
    OnlineStore { id: [index; 16], index, takes_replicas, is_cordoned, is_full, free_bytes: 1000 << index }
}

#[test]
fn a_topic_spreads_over_the_listed_stores_with_space_from_level_11() {
    for (level, expected) in [(11, [2, 1, 2, 1, 2, 1]), (10, [0; 6])] {
        let (mut ledger, logs) =
            (Ledger::default(), Vec::from_iter((0..6).map(|partition| LogId { partition, ..LOG })));
        assert!(ledger.place(cluster(&[1], level).image(), 1, &logs, &[0, 1, 2, 3].map(store)));
        assert_eq!(Vec::from_iter(ledger.replicas.values().map(|id| id[0])), expected);
    }
}

#[test]
fn a_failure_begins_a_leader_epoch_and_leaves_the_last_copy_a_mere_candidate() {
    let mut controller = cluster(&[1, 2], 11);
    change(&mut controller, 2, ReplicaEvent::Fail);
    assert_eq!((partition(&controller).leader, partition(&controller).leader_epoch), (1, 1));
    let late = ReplicaChange { log: LOG, partition_epoch: 0, event: ReplicaEvent::Return };
    assert_eq!(controller.change_replicas(2, 1, &[late]).records, []);
    change(&mut controller, 1, ReplicaEvent::Fail);
    change(&mut controller, 1, ReplicaEvent::Release);
    let after = partition(&controller);
    assert_eq!((after.leader, &*after.crashed, after.eligible_leaders.len()), (NO_LEADER, &[1][..], 0));
}

#[test]
fn only_an_operator_starts_a_last_copy_empty() {
    let (mut controller, mut ledger) = (cluster(&[1], 11), Ledger::default());
    ledger.replicas.insert(LOG, [1; 16]);
    change(&mut controller, 1, ReplicaEvent::Fail);
    assert!(!ledger.place(controller.image(), 1, &[LOG], &[store(2)]));
    assert_eq!(ledger.step(LOG, partition(&controller), 1, &[store(2)]), Step::Closed(None));
    let elected = controller.elect_leaders(ElectionType::Unclean, &[("t".into(), 0)]);
    elected.records.iter().for_each(|record| controller.apply(record));
    assert!(ledger.place(controller.image(), 1, &[LOG], &[store(2)]));
    change(&mut controller, 1, ReplicaEvent::Return);
    assert_eq!(
        (ledger.step(LOG, partition(&controller), 1, &[store(2)]), partition(&controller).leader),
        (Step::Open(2), 1)
    );
}

#[test]
fn a_returned_copy_replaces_a_shorter_rebuild_until_an_election_relies_on_that() {
    let (mut controller, mut ledger) = (cluster(&[1, 2], 11), Ledger::default());
    ledger.replicas.insert(LOG, [1; 16]);
    let copies = [([1; 16], (Some(0), 5)), ([2; 16], (Some(0), 90))];
    change(&mut controller, 2, ReplicaEvent::Fail);
    assert!(!ledger.adopt(LOG, partition(&controller), 2, &[([1; 16], (Some(0), 90)), copies[1]]));
    assert!(ledger.clone().adopt(LOG, partition(&controller), 2, &copies), "the leader may be lost next");
    change(&mut controller, 1, ReplicaEvent::Fail);
    assert!(!ledger.adopt(LOG, partition(&controller), 1, &copies), "an election relies on the placed copy");
    assert!(ledger.adopt(LOG, partition(&controller), 2, &copies));
}

#[test]
fn a_full_disk_moves_only_its_own_leaderships() {
    let mut conditions = Conditions::default();
    conditions.note_full_replicas(1, [LOG].into());
    let records = cluster(&[1, 2], 11).replace_unfit_leaders(&conditions).records;
    assert!(matches!(&records[..], [Record::PartitionChange(change)] if (change.partition, change.leader) == (0, 2)));
}

#[test]
fn a_full_leader_gives_way_while_followers_can_use_their_reserve() {
    for (has_reserve, successor) in [(false, None), (true, Some(3))] {
        let mut conditions = Conditions::default();
        for id in [1, 2] {
            conditions.note_full_replicas(id, [LOG].into());
            conditions.note_reserve(id, has_reserve);
        }
        let records = cluster(&[1, 2, 3], 11).replace_unfit_leaders(&conditions).records;
        let leader = |record: &Record| if let Record::PartitionChange(change) = record { change.leader } else { -1 };
        assert_eq!(records.first().map(leader), successor);
    }
}

#[test]
fn a_store_that_is_there_twice_or_newer_than_the_ledger_is_rejected() {
    let found = Contents::Store(Label { stamp: Stamp { generation: 1, count: 0 }, ..FORMATTED });
    let identify = |is_accepted, all: &[Contents]| Ledger::default().identify([1; 16], "/a", found, is_accepted, all);
    assert_eq!(identify(true, &[found, found]), Err(Rejection::Twice));
    assert_eq!(identify(false, &[found]), Err(Rejection::Newer));
    assert_eq!(identify(true, &[found]), Ok(Verdict::Open { id: [2; 16], is_torn: true }));
}

/// A start that crashes after it has saved its claim. Returns the label that it may have written.
fn claimed(ledger: &mut Ledger, start: StartId, label: Label) -> Label {
    Label { stamp: ledger.claim(start, &[label]), start, ..label }
}

/// A start that opens the store.
fn opened(ledger: &mut Ledger, start: StartId, label: Label) -> Label {
    let label = claimed(ledger, start, label);
    ledger.stores.insert(label.id, KnownStore { path: "/a".into(), stamp: label.stamp });
    ledger.generation += 1;
    label
}

fn rejection(ledger: &Ledger, label: Label) -> Option<Rejection> {
    ledger.identify(label.owner, "/a", Contents::Store(label), false, &[]).err()
}

#[test]
fn a_label_shows_a_data_dir_that_is_older_within_one_generation() {
    let mut ledger = Ledger::default();
    let label = Label { first_lsn: 100, ..claimed(&mut ledger, 1, FORMATTED) };
    assert_eq!([99, 100, 101].map(|end_lsn| ledger.has_lost_end(&label, end_lsn)), [true, false, false]);
    claimed(&mut ledger, 2, label);
    assert!(!ledger.has_lost_end(&label, 99), "a start has run without this store");
}

#[test]
fn an_accepted_store_is_set_back_and_beside_a_newer_one_data_dir_too() {
    let mut ledger = Ledger::default();
    let old = opened(&mut ledger, 1, FORMATTED);
    let own = opened(&mut ledger, 2, old);
    let newer = Label { stamp: Stamp { generation: ledger.generation + 1, count: 0 }, ..own };
    let set_back = |label: Label| {
        let found = Contents::Store(label);
        ledger.set_back_by(found, ledger.identify(label.owner, "/a", found, true, &[]).unwrap())
    };
    assert!(set_back(own).is_empty());
    assert_eq!(set_back(old), [own.id]);
    assert_eq!(set_back(newer), [own.id, FIRST_STORE_ID]);
    assert!(without(Rule::AcceptedStoresAreSetBack, || set_back(old)).is_empty());
    assert_eq!(without(Rule::NewerStoresSetBackTheFirst, || set_back(newer)), [own.id]);
}

#[test]
fn a_single_node_gives_out_no_leader_epoch_twice() {
    let controller = cluster(&[1], 11);
    let before = controller.image().partition(LOG.topic, LOG.partition).unwrap().leader_epoch;
    let step = |found: Option<i32>, has_lost_entries| {
        let mut image = controller.image().clone();
        let records = controller.pass_used_epochs(|_| found.map(|ahead| before + ahead), has_lost_entries);
        records.iter().for_each(|record| image.apply(record));
        image.partition(LOG.topic, LOG.partition).unwrap().leader_epoch - before
    };
    assert_eq!([None, Some(0), Some(3)].map(|found| step(found, false)), [0, 0, 4]);
    assert_eq!([None, Some(-1), Some(3000)].map(|found| step(found, true)), [1000, 1000, 4000]);
}

#[test]
fn an_older_ledger_takes_the_latest_copy_unless_its_own_is_away() {
    let (own, other) = ([1; 16], [2; 16]);
    let chosen = |open: &[StoreId], copies: &[_]| {
        let mut ledger = Ledger { replicas: [(LOG, own)].into(), ..Ledger::default() };
        assert_eq!(ledger.adopt_latest(LOG, open, copies), ledger.replicas[&LOG] != own);
        ledger.replicas[&LOG]
    };
    let moved = (other, (Some(3), 10));
    assert_eq!(chosen(&[own, other], &[moved]), other);
    assert_eq!(chosen(&[own, other], &[(own, (Some(2), 20)), moved]), other);
    assert_eq!(chosen(&[own, other], &[(own, moved.1), moved]), own);
    assert_eq!(chosen(&[other], &[moved]), own);
}

#[test]
fn only_a_sole_replica_that_is_set_back_declares_a_loss() {
    let declared = |replicas: &[i32]| {
        let mut records = Vec::new();
        cluster(replicas, 11).declare_set_back(1, &[LOG, LOG], &mut records);
        records.len()
    };
    assert_eq!((declared(&[1]), declared(&[1, 2])), (1, 0));
    assert_eq!(without(Rule::SetBackLogsAreDeclared, || declared(&[1])), 0);
}

#[test]
fn a_lost_end_is_not_declared_while_a_move_adds_a_replica() {
    let declared = |controller: &Controller| {
        let mut records = Vec::new();
        controller.declare_lost_ends(1, &[LOG], &mut records);
        records.len()
    };
    let mut controller = cluster(&[1], 11);
    assert_eq!(declared(&controller), 1);
    let sole = partition(&controller).to_record(LOG.topic, 0);
    controller.apply(&Record::Partition(PartitionRecord { replicas: [1, 2].into(), adding: [2].into(), ..sole }));
    assert_eq!(declared(&controller), 0);
    assert_eq!(without(Rule::LostEndsSpareMoves, || declared(&controller)), 1);
}

#[test]
fn the_store_of_a_clone_is_rejected_although_its_stamp_fits() {
    let mut ledger = Ledger::default();
    let shared = opened(&mut ledger, 1, FORMATTED);
    let (mut clone, mut snapshot) = (ledger.clone(), ledger.clone());
    let (own, foreign) = (opened(&mut ledger, 2, shared), opened(&mut clone, 3, shared));
    assert_eq!(own.stamp, foreign.stamp);
    assert_eq!((rejection(&ledger, own), rejection(&ledger, shared)), (None, Some(Rejection::Old)));
    // The clone has run with a version without claims, or has added a disk.
    for label in [foreign, Label { start: 0, ..foreign }, Label { id: [3; 16], ..foreign }] {
        assert_eq!(rejection(&ledger, label), Some(Rejection::Diverged));
    }
    assert_eq!(without(Rule::DivergedStoresStayUntouched, || rejection(&ledger, foreign)), None);
    let accepted = ledger.identify(foreign.owner, "/a", Contents::Store(foreign), true, &[]);
    assert_eq!(accepted, Ok(Verdict::Open { id: foreign.id, is_torn: true }));

    // The snapshot of a running `data_dir` starts without the store, and its original runs on.
    let stamp = snapshot.claim(4, &[]);
    assert_eq!(rejection(&snapshot, shared), None);
    assert_eq!(rejection(&snapshot, Label { stamp, ..shared }), Some(Rejection::Diverged));
}

#[test]
fn a_store_is_recognised_after_crashes_and_starts_without_it() {
    let mut ledger = Ledger::default();
    let formatted = claimed(&mut ledger, 1, FORMATTED);
    assert_eq!(rejection(&ledger, formatted), None);
    let first = opened(&mut ledger, 2, formatted);
    let second = claimed(&mut ledger, 3, first);
    let third = claimed(&mut ledger, 4, second);
    for start in 5..1_000 {
        ledger.claim(start, &[]);
    }
    assert_eq!([first, second, third].map(|label| rejection(&ledger, label)), [None; 3]);
    // The disk takes no more writes.
    for start in 1_000..2_000 {
        claimed(&mut ledger, start, second);
    }
    assert_eq!([first, second].map(|label| rejection(&ledger, label)), [None; 2]);
    assert_eq!(ledger.claims.len(), claims::UNCONFIRMED_MAX + 3);
    let last = opened(&mut ledger, 2_000, second);
    opened(&mut ledger, 2_001, last);
    assert_eq!(ledger.claims.len(), 2);
}

#[test]
fn a_store_is_recognised_after_a_version_without_claims() {
    let mut ledger = Ledger::default();
    let missed = opened(&mut ledger, 1, FORMATTED);
    let mut ledger = Ledger { generation: 4, stores: ledger.stores, ..Ledger::default() };
    let rewritten = Label { stamp: Stamp { generation: 4, count: 7 }, ..FORMATTED };
    for start in 2..5 {
        assert_eq!([missed, rewritten].map(|label| rejection(&ledger, label)), [None; 2]);
        ledger.claim(start, &[]);
    }
}

#[test]
fn the_replica_of_a_stalled_store_is_rebuilt_only_after_the_wait() {
    let (mut controller, mut ledger) = (cluster(&[1, 2], 11), Ledger::default());
    ledger.replicas.insert(LOG, [1; 16]);
    ledger.awaited.insert([1; 16]);
    let Step::Closed(Some(fail)) = ledger.step(LOG, partition(&controller), 2, &[store(2)]) else { panic!("open") };
    assert!(!may_return(&[fail]));
    change(&mut controller, 2, fail.event);
    assert!(!ledger.place(controller.image(), 2, &[LOG], &[store(2)]));
    assert_eq!(ledger.step(LOG, partition(&controller), 2, &[store(2)]), Step::Closed(None));
    ledger.awaited.clear();
    assert!(ledger.place(controller.image(), 2, &[LOG], &[store(2)]));
}

#[test]
fn a_rebuild_goes_to_the_store_with_space_although_that_has_its_topic() {
    let (mut controller, mut ledger) = (cluster(&[1, 2], 11), Ledger::default());
    ledger.replicas.extend([(LOG, [9; 16]), (LogId { partition: 1, ..LOG }, [2; 16])]);
    change(&mut controller, 2, ReplicaEvent::Fail);
    let online = [store(1), OnlineStore { free_bytes: 1 << 30, ..store(2) }];
    assert!(ledger.place(controller.image(), 2, &[LOG], &online));
    assert_eq!(ledger.replicas[&LOG], [2; 16]);
}

#[test]
fn a_replica_that_moves_here_goes_to_the_store_with_space_although_that_has_its_topic() {
    let (mut controller, mut ledger) = (cluster(&[1, 2], 11), Ledger::default());
    let moving = LogId { partition: 6, ..LOG };
    controller.apply(&Record::Partition(PartitionRecord {
        topic_id: LOG.topic,
        partition: moving.partition,
        replicas: vec![2, 1],
        in_sync: vec![1],
        adding: vec![2],
        removing: vec![1],
        ..PartitionRecord::default()
    }));
    ledger.replicas.insert(LOG, [2; 16]);
    let online = [store(1), OnlineStore { free_bytes: 1 << 30, ..store(2) }];
    assert!(ledger.place(controller.image(), 2, &[moving], &online));
    assert_eq!(ledger.replicas[&moving], [2; 16]);
}

#[test]
fn the_copy_in_a_returned_store_is_a_spare_until_the_rebuild_counts() {
    let (mut controller, mut ledger) = (cluster(&[1, 2], 11), Ledger::default());
    ledger.replicas.insert(LOG, [2; 16]);
    ledger.returned.insert([1; 16]);
    assert!(!ledger.keeps_spare([1; 16], partition(&controller), 2));
    change(&mut controller, 2, ReplicaEvent::Fail);
    let copies = [([1; 16], (Some(0), 90)), ([2; 16], (Some(0), 5))];
    assert!(!ledger.adopt(LOG, partition(&controller), 2, &copies));
    assert!(ledger.keeps_spare([1; 16], partition(&controller), 2));
    // As after the next start.
    ledger.returned.clear();
    assert!(ledger.adopt(LOG, partition(&controller), 2, &copies));
}

#[test]
fn a_cordoned_store_gets_a_replica_only_if_no_other_store_can() {
    for (online, expected) in [(&[1, 4][..], 1), (&[3, 4], 3), (&[0, 4], 4)] {
        let (mut ledger, online) = (Ledger::default(), Vec::from_iter(online.iter().copied().map(store)));
        assert!(ledger.place(cluster(&[1], 13).image(), 1, &[LOG], &online));
        assert_eq!(ledger.replicas[&LOG], [expected; 16]);
    }
}

#[test]
fn a_switching_replica_is_closed_and_is_neither_released_nor_rebuilt_until_it_returns() {
    let (mut controller, online) = (cluster(&[1, 2], 13), [1, 2].map(store));
    let mut ledger = Ledger { replicas: [(LOG, [1; 16])].into(), switching: Some(LOG), ..Ledger::default() };
    let event = |step: Step| match step {
        Step::Open(_) => panic!("the replica is open"),
        Step::Closed(change) => change.map(|change| change.event),
    };
    let step = || ledger.step(LOG, partition(&controller), 1, &online);
    assert_eq!(event(step()), Some(ReplicaEvent::Close));
    assert_eq!(without(Rule::SwitchingReplicasStayClosed, step), Step::Open(1));
    assert!(!may_reopen(partition(&controller), 1));
    assert!(without(Rule::SwitchesAwaitTheFailure, || may_reopen(partition(&controller), 1)));

    change(&mut controller, 1, ReplicaEvent::Close);
    assert!(may_reopen(partition(&controller), 1));
    assert!(!ledger.place(controller.image(), 1, &[LOG], &online));
    assert_eq!(event(ledger.step(LOG, partition(&controller), 1, &online)), None);
    assert!(!ledger.switch(LOG, [3; 16], [2; 16]), "the copy is of another store's log");
    assert!(ledger.switch(LOG, [1; 16], [2; 16]));
    ledger.switching = None;
    assert!(!ledger.switch(LOG, [2; 16], [1; 16]), "the replica may have got records");
    assert_eq!(event(ledger.step(LOG, partition(&controller), 1, &online)), Some(ReplicaEvent::Return));
    change(&mut controller, 1, ReplicaEvent::Return);
    assert_eq!(ledger.step(LOG, partition(&controller), 1, &online), Step::Open(2));
}

/// Node 1 has closed its replica for a switch, after node 3 and before node 2 have lost their disks.
fn closed_beside_a_failure() -> Controller {
    let mut controller = cluster(&[1, 2, 3], 13);
    change(&mut controller, 3, ReplicaEvent::Fail);
    change(&mut controller, 1, ReplicaEvent::Close);
    change(&mut controller, 2, ReplicaEvent::Fail);
    controller
}

#[test]
fn a_closed_replica_leads_at_its_return_after_the_others_have_failed() {
    let leader_after_return = || {
        let mut controller = closed_beside_a_failure();
        assert_eq!(partition(&controller).leader, NO_LEADER);
        change(&mut controller, 1, ReplicaEvent::Return);
        partition(&controller).leader
    };
    assert_eq!(leader_after_return(), 1);
    assert_eq!(without(Rule::ClosedReplicasStayWhole, leader_after_return), NO_LEADER);
}

#[test]
fn a_closed_replica_reports_the_failure_of_its_disk_once() {
    for switching in [Some(LOG), None] {
        let mut controller = closed_beside_a_failure();
        let ledger = Ledger { replicas: [(LOG, [1; 16])].into(), switching, ..Ledger::default() };
        let step = |controller: &Controller| ledger.step(LOG, partition(controller), 1, &[store(2)]);
        assert!(matches!(step(&controller), Step::Closed(Some(change)) if change.event == ReplicaEvent::Fail));
        assert_eq!(without(Rule::ClosedReplicasStillFail, || step(&controller)), Step::Closed(None));
        change(&mut controller, 1, ReplicaEvent::Fail);
        assert_eq!(step(&controller), Step::Closed(None));
        assert!(partition(&controller).eligible_leaders.is_empty() && partition(&controller).crashed.contains(&1));
    }
}

#[test]
fn a_switch_waits_while_its_partition_would_needlessly_fall_below_its_minimum() {
    let of = |replicas: &[i32], in_sync: &[i32], min_in_sync_replicas| Partition {
        in_sync: in_sync.into(),
        min_in_sync_replicas,
        ..partition(&cluster(replicas, 13)).clone()
    };
    assert!(may_close(&of(&[1], &[1], 1), 1));
    assert!(may_close(&of(&[1, 2], &[1, 2], 2), 1));
    assert!(may_close(&of(&[1, 2, 3], &[1, 2], 1), 1));
    assert!(may_close(&of(&[1, 2, 3], &[1], 2), 3));
    assert!(!may_close(&Partition { leader: NO_LEADER, ..of(&[1], &[1], 1) }, 1));
    for short in [of(&[1, 2], &[1], 1), of(&[1, 2, 3], &[1, 2], 2)] {
        assert!(!may_close(&short, 1));
        assert_eq!(may_close_on_full_disk(&short, 1), short.in_sync.len() > 1);
        assert!(without(Rule::SwitchesWaitForReplicas, || may_close(&short, 1)));
    }
}

#[test]
fn a_replica_is_spare_only_while_its_partition_commits_without_it() {
    let base = Partition { leader: 3, min_in_sync_replicas: 2, ..partition(&cluster(&[1, 2, 3], 13)).clone() };
    let with = |in_sync: &[i32]| Partition { in_sync: in_sync.into(), ..base.clone() };
    let found = [with(&[1, 3]), with(&[3]), with(&[1, 2, 3]), Partition { leader: NO_LEADER, ..with(&[1, 3]) }];
    assert_eq!(
        found.map(|partition| CatchUp::of(&partition, 2)),
        [Some(CatchUp::Spare), Some(CatchUp::Needed), None, None]
    );

    let moving = crate::metadata::Move { adding: [4].into(), removing: [3].into() };
    let mut moved = Partition { replicas: [1, 2, 4, 3].into(), moving: Some(moving.into()), ..with(&[3, 4]) };
    assert_eq!(CatchUp::of(&moved, 2), Some(CatchUp::Spare));
    moved.quorum.is_wanted = true;
    assert_eq!(CatchUp::of(&moved, 2), Some(CatchUp::Needed), "neither side of the move has a majority");
}
