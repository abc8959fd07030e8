//! Changes that are called off, and directories that are given up.

use chronik_state::metadata::elect::Edit;
use chronik_state::metadata::fitness::{Conditions, DamagedReplicas, KEEPS_NOTHING, LastCopies, MAY_KEEP_ANY};
use chronik_state::metadata::members::{Command, Declared, LogEnds, RefusalKind, Scaling};
use chronik_state::metadata::offline::{ReplicaChange, ReplicaEvent};
use chronik_state::metadata::quorum::{Quorum, VoterChange, Voters};
use chronik_state::metadata::record::{NO_LEADER, Record};
use chronik_state::metadata::{Controller, Decision, Partition, Reassignment};
use chronik_state::partition::leader::Proposal;
use chronik_state::tier::{Root, SegmentId, TierRecord, TieredSegment};

use crate::cluster::{Cluster, RESTORE_COPIES_MS, remove};

#[test]
fn a_cancelled_removal_restores_replicas_and_leaders_after_any_step() {
    for (nodes, steps) in
        [(3, 2), (5, 4)].into_iter().flat_map(|(nodes, most)| (0..=most).map(move |steps| (nodes, steps)))
    {
        let mut cluster = Cluster::new(nodes, 0);
        cluster.create(30, 3, |_| 1 << 30);
        let before = cluster.assignment();
        cluster
            .command(Command::RemoveNode { id: 2, force: false, fewer_copies: true, accept_data_loss: false })
            .unwrap();
        for _ in 0..steps {
            cluster.catch_up();
            cluster.step();
        }
        assert_eq!(cluster.assignment() == before, steps == 0);
        cluster.command(Command::CancelRemoval { id: 2 }).unwrap();
        cluster.settle();
        assert_eq!(cluster.assignment(), before, "{nodes} nodes, {steps} steps");
        assert!(cluster.is_at_rest());
    }
}

#[test]
fn a_leaving_node_stays_until_it_has_checked_its_logs_or_is_removed_by_force() {
    for is_stopped in [false, true] {
        let (mut cluster, mut conditions) = (Cluster::new(4, 0), Conditions::default());
        cluster.create(4, 3, |_| 1);
        let log = cluster.image().partitions().next().unwrap().0;
        let segment = TieredSegment { id: SegmentId::new(5, 0, 1), end_offset: 15, ..Default::default() };
        let records = [
            TierRecord::Root(Root::default()),
            TierRecord::Topic { topic: log.topic, generation: 1 },
            TierRecord::Segment { log, segment, epochs: Vec::new() },
        ];
        cluster.decide(|_| Decision { records: records.map(Record::Tier).into(), reply: () });
        let remove = |force| Command::RemoveNode { id: 4, force, fewer_copies: false, accept_data_loss: false };
        cluster.command(remove(false)).unwrap();
        let stays = |cluster: &mut Cluster, conditions: &Conditions| {
            cluster.reconciler.note_awaiting_checks(conditions.awaiting_checks(cluster.image()));
            cluster.settle();
            cluster.image().broker(4).is_some()
        };
        conditions.note_awaited_checks(4, true);
        assert!(stays(&mut cluster, &conditions) && !cluster.image().has_replicas_on(4));
        if is_stopped {
            cluster.kill(4);
            assert!(stays(&mut cluster, &Conditions::default()), "a new metadata leader has no report");
            let scaling = cluster.image().scaling(Declared { replicas: 3, accepts_fewer_copies: false }, &|_| true);
            assert!(matches!(scaling, Scaling::Undo(undo) if undo.replicas == 4), "its pod has to return");
            cluster.command(remove(true)).unwrap();
        } else {
            conditions.note_awaited_checks(4, false);
        }
        assert!(!stays(&mut cluster, &conditions));
    }
}

#[test]
fn copies_are_restored_elsewhere_only_after_the_timeout() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create(8, 3, |_| 1);
    for _ in 0..2 {
        cluster.kill(4);
        cluster.step();
        cluster.now_ms += RESTORE_COPIES_MS * 3 / 4;
        cluster.settle();
        assert_eq!(cluster.replicas(), [6; 4]);
        cluster.start(4);
        cluster.settle();
    }
    cluster.kill(4);
    cluster.step();
    cluster.now_ms += RESTORE_COPIES_MS;
    cluster.settle();
    assert_eq!(cluster.replicas(), [8, 8, 8, 0]);
}

#[test]
fn a_removal_finds_another_node_when_its_destination_is_lost() {
    let mut cluster = Cluster::new(5, 0);
    cluster.create(20, 2, |_| 1);
    cluster.command(remove(1)).unwrap();
    (0..2).for_each(|_| cluster.step());
    cluster.kill(3);
    cluster.command(Command::RemoveNode { id: 3, force: true, fewer_copies: false, accept_data_loss: false }).unwrap();
    cluster.settle();
    assert!(cluster.is_at_rest());
    assert_eq!((cluster.replicas().len(), cluster.replicas().iter().sum::<u64>()), (3, 40));
}

#[test]
fn partitions_whose_only_copy_is_given_up_are_named_and_start_empty() {
    let force = |accept_data_loss| Command::RemoveNode { id: 2, force: true, fewer_copies: false, accept_data_loss };
    let replace = |accept_data_loss| Command::ReplaceNode { id: 2, accept_data_loss };
    for command in [force, replace] {
        let mut cluster = Cluster::new(3, 0);
        cluster.create(6, 1, |_| 1);
        cluster.create(6, 2, |_| 1);
        cluster.kill(2);
        let refusal = cluster.command(command(false)).unwrap_err();
        let named: Vec<i32> = refusal.partitions.iter().map(|log| log.partition).collect();
        assert_eq!((refusal.kind, named), (RefusalKind::DataLoss, vec![1, 4]));
        cluster.command(command(true)).unwrap();
        if command(true) == replace(true) {
            cluster.start(2);
        }
        cluster.settle();
        assert!(cluster.is_at_rest());
        assert_eq!((cluster.leaders().iter().sum::<u64>(), cluster.replicas().iter().sum::<u64>()), (12, 18));
    }
}

#[test]
fn an_outdated_copy_is_not_given_up_while_the_others_lack_their_disks() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 3, |_| 1);
    cluster.kill(3);
    for id in [1, 2] {
        let (log, partition) = cluster.image().partitions().next().unwrap();
        let change = ReplicaChange { log, partition_epoch: partition.partition_epoch, event: ReplicaEvent::Fail };
        let epoch = cluster.image().broker(id).unwrap().epoch;
        cluster.decide(|controller| controller.change_replicas(id, epoch, &[change])).unwrap();
    }
    let replace = |accept_data_loss| Command::ReplaceNode { id: 3, accept_data_loss };
    assert_eq!(cluster.command(replace(false)).unwrap_err().kind, RefusalKind::DataLoss);
    cluster.command(replace(true)).unwrap();
    assert_eq!(cluster.assignment()[0].0, NO_LEADER, "the disks may still return");
}

#[test]
fn no_copy_is_dropped_or_given_up_for_damaged_ones() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 3, |_| 1);
    cluster.kill(3);
    let log = cluster.image().partitions().next().unwrap().0;
    let topic = cluster.image().topic_by_id(log.topic).unwrap().name.clone();
    let replace = Command::ReplaceNode { id: 3, accept_data_loss: false };
    for (nodes, is_refused) in [(&[1, 2][..], true), (&[1], false)] {
        let damaged = DamagedReplicas::from_iter(nodes.iter().map(|id| (log, *id)));
        let controller = Controller::new(Default::default(), cluster.image().clone());
        let replaced =
            controller.change_members_by_logs(&replace, None, &[], &LogEnds::new(), &damaged, &LastCopies::new());
        let wanted =
            Reassignment { topic: topic.clone(), partition: 0, replicas: Some(vec![1, 2]), may_change_count: true };
        let moved = controller.reassign_by_damage(&[wanted], &damaged, &LastCopies::new());
        assert_eq!([replaced.reply.is_err(), moved.reply[0].is_err()], [is_refused; 2], "{nodes:?}");
    }
}

#[test]
fn no_move_deletes_the_last_copy_of_tiered_records() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create(1, 3, |_| 1);
    let (log, held) = cluster.image().partitions().next().map(|(log, held)| (log, held.clone())).unwrap();
    let topic = cluster.image().topic_by_id(log.topic).unwrap().name.clone();
    let [leader, second, third] = held.replicas[..] else { panic!("three replicas") };
    let spare = 10 - leader - second - third;
    let controller = Controller::new(Default::default(), cluster.image().clone());
    for (holders, target, is_refused) in [
        (vec![(second, 10)], vec![leader, third, spare], true),
        (vec![(second, 10)], vec![second], false),
        (vec![(leader, 10)], vec![second, third], true),
        (vec![(leader, 10)], vec![spare], false),
        (vec![(leader, 10), (second, 10)], vec![second], false),
        (vec![(leader, 20), (second, 10)], vec![leader, third, spare], true),
    ] {
        let copies = LastCopies::from_iter(holders.iter().map(|(id, from)| ((log, *id), *from)));
        let wanted =
            Reassignment { topic: topic.clone(), partition: 0, replicas: Some(target), may_change_count: true };
        let moved = controller.reassign_by_damage(&[wanted], &DamagedReplicas::new(), &copies);
        assert_eq!(moved.reply[0].is_err(), is_refused, "{holders:?}");
    }
    let remove = Command::RemoveNode { id: second, force: false, fewer_copies: false, accept_data_loss: false };
    cluster.command(remove).unwrap();
    // The second loss is found after the move has begun.
    for is_moving in [false, true, false, true] {
        cluster.reconciler.note_last_copies(LastCopies::from_iter((!is_moving).then_some(((log, second), 10))));
        for _ in 0..5 {
            cluster.step();
        }
        assert_eq!(cluster.image().partitions().next().unwrap().1.replicas.contains(&spare), is_moving);
    }
}

#[test]
fn a_move_waits_while_its_end_and_its_cancellation_may_delete_a_last_copy() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create(1, 3, |_| 1);
    let (log, held) = cluster.image().partitions().next().map(|(log, held)| (log, held.clone())).unwrap();
    let [leader, second, third] = held.replicas[..] else { panic!("three replicas") };
    let (spare, topic) = (10 - leader - second - third, cluster.image().topic_by_id(log.topic).unwrap().name.clone());
    cluster.kill(third);
    let replicas = Some(vec![leader, second, spare]);
    let wanted = Reassignment { topic, partition: 0, replicas, may_change_count: true };
    cluster.decide(|it| it.reassign_by_damage(&[wanted], &DamagedReplicas::new(), &LastCopies::new()));
    let (image, mut conditions) = (cluster.image().clone(), Conditions::default());
    let moving = image.partition(log.topic, log.partition).unwrap();
    let proposal = |members: &[i32]| Proposal {
        leader_epoch: moving.leader_epoch,
        partition_epoch: moving.partition_epoch,
        in_sync: Vec::from_iter(members.iter().map(|id| (*id, image.broker(*id).unwrap().epoch))),
        voters: VoterChange::Keep,
    };
    let is_held = |members: &[i32], copies| {
        image.proposal_that_keeps_last_copies(log, proposal(members), Some(&copies)).is_none()
    };
    assert!(!is_held(&[leader, second, spare], conditions.last_copies(&image)));
    for (reporter, is_moving) in [(leader, true), (spare, false)] {
        conditions.note_last_copies(reporter, [(log, KEEPS_NOTHING)].into_iter());
        assert!(is_held(&[leader, second, spare], conditions.last_copies(&image)));
        assert!(!is_held(&[leader], conditions.last_copies(&image)));
        cluster.reconciler.note_last_copies(conditions.last_copies(&image));
        cluster.step();
        assert_eq!(cluster.image().partitions().next().unwrap().1.replicas.contains(&spare), is_moving);
    }
}

#[test]
fn a_held_move_lets_a_follower_leave_and_survives_an_unclean_election() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create(1, 3, |_| 1);
    let (log, held) = cluster.image().partitions().next().map(|(log, held)| (log, held.clone())).unwrap();
    let [leader, second, third] = held.replicas[..] else { panic!("three replicas") };
    let (spare, copies) = (10 - leader - second - third, LastCopies::from([((log, third), 10)]));
    let mut edit = Edit::of(&held);
    edit.reassign(&[leader, second, spare]);
    let moving = edit.finish().unwrap();
    let allowed = |partition: Partition, voters| {
        let mut controller = Controller::new(Default::default(), cluster.image().clone());
        controller.apply(&Record::PartitionChange(held.change_to(&partition, log.topic, log.partition)));
        let in_sync = Vec::from([leader, second, spare].map(|id| (id, cluster.image().broker(id).unwrap().epoch)));
        let Partition { leader_epoch, partition_epoch, .. } = partition;
        let proposal = Proposal { leader_epoch, partition_epoch, in_sync, voters };
        controller.image().proposal_that_keeps_last_copies(log, proposal, Some(&copies)).map(|it| it.voters)
    };
    let (members, leader_epoch) = (held.replicas.to_vec(), moving.leader_epoch);
    let voters = Voters { members, reports_needed: 2, leader_epoch, crashed: Vec::new(), successor: None };
    let quorum = Quorum { is_wanted: true, is_default: false, voters: Some(voters.into()) };
    let with_voters = |in_sync: &[i32]| Partition { in_sync: in_sync.into(), quorum: quorum.clone(), ..moving.clone() };
    assert_eq!(allowed(with_voters(&[leader, second, third, spare]), VoterChange::Clear), Some(VoterChange::Keep));
    assert_eq!(allowed(with_voters(&[leader, second, spare]), VoterChange::Clear), None);
    let recovering =
        Partition { in_sync: [leader].into(), recovering: true, quorum: Quorum::default(), ..moving.clone() };
    assert_eq!(allowed(recovering, VoterChange::Keep), None);
}

#[test]
fn a_replica_that_stops_during_its_check_counts_whatever_retention_has_deleted() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 3, |_| 1);
    cluster.kill(3);
    let log = cluster.image().partitions().next().unwrap().0;
    let mut controller = Controller::new(Default::default(), cluster.image().clone());
    let segment = TieredSegment { id: SegmentId::new(5, 0, 1), end_offset: 15, ..Default::default() };
    let records = [
        TierRecord::Root(Root::default()),
        TierRecord::Topic { topic: log.topic, generation: 1 },
        TierRecord::Segment { log, segment, epochs: Vec::new() },
        TierRecord::Start { log, offset: 7 },
    ];
    records.into_iter().for_each(|record| controller.apply(&Record::Tier(record)));
    let counts = |from| {
        let mut conditions = Conditions::default();
        conditions.note_last_copies(3, [(log, from)].into_iter());
        conditions.last_copies(controller.image()).contains_key(&(log, 3))
    };
    assert_eq!([MAY_KEEP_ANY, 6, 7, KEEPS_NOTHING].map(counts), [true, false, true, false]);
}

#[test]
fn a_stopped_replica_may_have_what_the_store_has_lost() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 3, |_| 1);
    cluster.kill(3);
    let log = cluster.image().partitions().next().unwrap().0;
    let topic = cluster.image().topic_by_id(log.topic).unwrap().name.clone();
    let controller = Controller::new(Default::default(), cluster.image().clone());
    let is_refused = |reporter, from, target: &[i32]| {
        let mut conditions = Conditions::default();
        conditions.note_last_copies(reporter, [(log, from)].into_iter());
        let (copies, damaged) = (conditions.last_copies(controller.image()), DamagedReplicas::new());
        let wanted =
            Reassignment { topic: topic.clone(), partition: 0, replicas: Some(target.into()), may_change_count: true };
        let replace = Command::ReplaceNode { id: 3, accept_data_loss: false };
        let replaced = controller.change_members_by_logs(&replace, None, &[], &LogEnds::new(), &damaged, &copies);
        [controller.reassign_by_damage(&[wanted], &damaged, &copies).reply[0].is_err(), replaced.reply.is_err()]
    };
    assert_eq!(is_refused(1, KEEPS_NOTHING, &[1, 2]), [true, true]);
    assert_eq!(is_refused(1, KEEPS_NOTHING, &[2, 3]), [false, true]);
    assert_eq!(is_refused(1, KEEPS_NOTHING, &[1, 3]), [true, true], "node 2 is in sync, and has not checked its log");
    assert_eq!(is_refused(3, KEEPS_NOTHING, &[1, 2]), [false, false], "the running nodes know of no loss");
    assert_eq!(is_refused(3, 0, &[1, 2]), [true, true], "it has reported its copy before it stopped");
    assert_eq!(is_refused(3, 0, &[1, 3]), [false, true], "the running nodes may have mended that loss");
}

#[test]
fn a_move_is_not_called_off_for_a_damaged_origin() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 1, |_| 1);
    let (log, origin) = cluster.image().partitions().next().map(|(log, held)| (log, held.leader)).unwrap();
    let topic = cluster.image().topic_by_id(log.topic).unwrap().name.clone();
    let to = |replicas| [Reassignment { topic: topic.clone(), partition: 0, replicas, may_change_count: true }];
    cluster.decide(|controller| controller.reassign_partitions(&to(Some(vec![origin % 3 + 1]))))[0].as_ref().unwrap();
    let controller = Controller::new(Default::default(), cluster.image().clone());
    for back in [None, Some(vec![origin]), Some(vec![(origin + 1) % 3 + 1])] {
        let damaged = [(log, origin)].into();
        assert!(controller.reassign_by_damage(&to(back.clone()), &damaged, &LastCopies::new()).reply[0].is_err());
        assert!(controller.reassign_partitions(&to(back)).reply[0].is_ok());
    }
}

#[test]
fn a_removal_waits_until_the_remaining_replicas_are_repaired() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 3, |_| 1);
    let log = cluster.image().partitions().next().unwrap().0;
    cluster.command(Command::RemoveNode { id: 3, force: false, fewer_copies: true, accept_data_loss: false }).unwrap();
    for (damaged, replicas) in [(vec![(log, 1), (log, 2)], 3), (vec![(log, 1)], 2)] {
        cluster.reconciler.note_damaged(damaged.into_iter().collect());
        for _ in 0..5 {
            cluster.step();
            cluster.catch_up();
        }
        assert_eq!(cluster.image().partition(log.topic, 0).unwrap().replicas.len(), replicas);
    }
}

#[test]
fn an_outdated_copy_is_preferred_to_an_empty_replacement() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 2, |_| 1);
    cluster.kill(2);
    cluster.kill(1);
    cluster.command(Command::ReplaceNode { id: 1, accept_data_loss: true }).unwrap();
    cluster.start(1);
    assert_eq!(cluster.leaders(), [0, 0, 0]);
    cluster.start(2);
    cluster.report_logs(&[(1, 0), (2, 90)]);
    assert_eq!(cluster.leaders(), [0, 1, 0]);
}

#[test]
fn the_longest_remaining_log_leads_after_a_loss() {
    for (ends, is_2_down, leader) in
        [([(-1, 0), (0, 90)], false, 2), ([(1, 50), (0, 90)], false, 1), ([(-1, 0), (0, 90)], true, NO_LEADER)]
    {
        let mut cluster = Cluster::new(3, 0);
        cluster.create(1, 3, |_| 1);
        [1, 2, 3].into_iter().for_each(|id| cluster.kill(id));
        (1..if is_2_down { 2 } else { 3 }).for_each(|id| cluster.start(id));
        let log = cluster.image().partitions().next().unwrap().0;
        let ends: LogEnds = [(log, 1), (log, 2)].into_iter().zip(ends).collect();
        let replace = Command::ReplaceNode { id: 3, accept_data_loss: true };
        cluster
            .decide(|controller| {
                controller.change_members_by_logs(&replace, None, &[], &ends, &Default::default(), &LastCopies::new())
            })
            .unwrap();
        assert_eq!(cluster.assignment()[0].0, leader);
    }
}

#[test]
fn removing_a_node_without_a_directory_elects_no_replica_that_may_lack_records() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create(1, 3, |_| 1);
    cluster.kill(3);
    cluster.command(Command::ReplaceNode { id: 3, accept_data_loss: false }).unwrap();
    // As after the crash of the last in-sync replica of a topic that is not synced.
    let (log, partition) = cluster.image().partitions().next().unwrap();
    let mut change = partition.change_to(partition, log.topic, 0);
    (change.leader, change.in_sync, change.partition_epoch) = (NO_LEADER, Vec::new(), change.partition_epoch + 1);
    cluster.controller.apply(&Record::PartitionChange(change));
    cluster.command(remove(3)).unwrap();
    cluster.settle();
    assert_eq!(cluster.assignment()[0].0, NO_LEADER);
}

#[test]
fn a_cancelled_rebalance_keeps_a_replica_that_the_in_sync_set_needs() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(4, 3, |_| 1 << 30);
    cluster.add(4);
    (0..2).for_each(|_| cluster.step());
    let (log, partition) = cluster.image().own_moves().next().unwrap();
    let mut change = partition.change_to(partition, log.topic, log.partition);
    (change.in_sync, change.min_in_sync_replicas, change.partition_epoch) =
        (vec![change.leader, 4], 2, change.partition_epoch + 1);
    cluster.controller.apply(&Record::PartitionChange(change));
    cluster.command(Command::CancelRebalance).unwrap();
    assert_eq!(cluster.image().partition(log.topic, log.partition).unwrap().in_sync.len(), 2);
}

#[test]
fn two_dead_nodes_do_not_block_each_other() {
    let mut cluster = Cluster::new(5, 0);
    cluster.create(5, 4, |_| 1);
    [4, 5].into_iter().for_each(|id| cluster.kill(id));
    for id in [4, 5] {
        cluster.command(Command::RemoveNode { id, force: true, fewer_copies: true, accept_data_loss: false }).unwrap();
        cluster.settle();
    }
    assert_eq!((cluster.replicas(), cluster.is_at_rest()), (vec![5; 3], true));
}

#[test]
fn a_replica_that_is_down_is_preferred_to_one_that_has_just_begun() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(1, 2, |_| 1);
    let (log, topic) =
        (cluster.image().partitions().next().unwrap().0, cluster.image().topics().next().unwrap().name.clone());
    let further = Reassignment { topic, partition: 0, replicas: Some(vec![1, 2, 3]), may_change_count: true };
    cluster.decide(|controller| controller.reassign_partitions(&[further]));
    [2, 1].into_iter().for_each(|id| cluster.kill(id));
    let (replace, ends) =
        (Command::ReplaceNode { id: 1, accept_data_loss: true }, LogEnds::from([((log, 3), (0, 10))]));
    cluster
        .decide(|controller| {
            controller.change_members_by_logs(&replace, None, &[], &ends, &Default::default(), &LastCopies::new())
        })
        .unwrap();
    cluster.start(2);
    cluster.report_logs(&[(2, 90), (3, 10)]);
    assert_eq!(cluster.leaders(), [0, 1, 0]);
}

#[test]
fn a_rebalance_that_is_cancelled_and_started_between_two_steps_still_moves_replicas() {
    for bytes in [1, 1 << 30] {
        let mut cluster = Cluster::new(3, 0);
        cluster.create(4, 3, |_| bytes);
        cluster.add(4);
        (0..2).for_each(|_| cluster.step());
        cluster.command(Command::CancelRebalance).unwrap();
        cluster.command(Command::Rebalance { copies: 0 }).unwrap();
        cluster.settle();
        assert_eq!((cluster.replicas(), cluster.is_at_rest()), (vec![3; 4], true), "{bytes} bytes");
    }
}
