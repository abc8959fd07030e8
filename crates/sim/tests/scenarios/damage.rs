//! A replica whose disk has damaged some of its records.

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Controller;
use chronik_state::metadata::record::Record;
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::follower::{Follower, Following};
use chronik_state::partition::leader::AgreedPartition;
use chronik_state::rule::Rule;

use crate::people::{TOPIC, leader_of, on, partition, two_of_three};
use crate::told;

/// Node `id` says that its replica is damaged.
fn withdraw(controller: &mut Controller, id: BrokerId) {
    let log = LogId { topic: TOPIC, partition: 0 };
    let records = controller.withdraw_damaged(id, id.into(), &[log]).records;
    records.iter().for_each(|record| controller.apply(record));
}

/// Node 1 leads, and its records are damaged. Who leads then, and who is in sync?
fn after_damage(replicas: &[BrokerId], min_in_sync_replicas: i32) -> (BrokerId, Vec<BrokerId>) {
    let mut controller = on(replicas);
    let before = partition(&controller);
    let mut minimum = before.change_to(&before, TOPIC, 0);
    (minimum.min_in_sync_replicas, minimum.partition_epoch) = (min_in_sync_replicas, before.partition_epoch + 1);
    controller.apply(&Record::PartitionChange(minimum));
    withdraw(&mut controller, 1);
    let after = partition(&controller);
    (after.leader, after.in_sync.to_vec())
}

#[test]
fn a_damaged_leader_hands_over_to_a_replica_that_is_in_sync() {
    told(Rule::DamagedIsNotInSync, || after_damage(&[1, 2, 3], 2), (2, vec![2, 3]), (1, vec![1, 2, 3]));
}

#[test]
fn a_damaged_leader_that_is_needed_leads_on() {
    told(Rule::EnoughStayInSync, || after_damage(&[1, 2], 2), (1, vec![1, 2]), (2, vec![2]));
    assert_eq!(after_damage(&[1], 1), (1, vec![1]));
}

/// Node 1 is the only replica in sync, and has lost records that the eligible node 2 never got.
#[test]
fn a_leader_that_has_lost_its_unreplicated_end_resigns() {
    let after = || {
        let mut controller = two_of_three();
        let before = partition(&controller);
        let mut alone = before.clone();
        (alone.in_sync, alone.eligible_leaders) = ([1].into(), [2].into());
        (alone.min_in_sync_replicas, alone.partition_epoch) = (2, before.partition_epoch + 1);
        controller.apply(&Record::PartitionChange(before.change_to(&alone, TOPIC, 0)));
        withdraw(&mut controller, 1);
        let after = partition(&controller);
        (after.leader, after.eligible_leaders.to_vec())
    };
    told(Rule::UnreplicatedDamageResigns, after, (2, vec![]), (1, vec![2]));
}

/// Node 2 has everything its leader has, and finds that some of it is damaged. It has left the in-sync set: does its leader ask for it again?
fn is_asked_for_again() -> bool {
    let mut controller = two_of_three();
    let agreed = |controller: &Controller| AgreedPartition::of(&partition(controller), controller.image());
    let (mut leader, _) = leader_of(agreed(&controller), 1, 0);
    let mut epochs = LeaderEpochs::default();
    epochs.assign(0, 0);
    let mut follower = Follower::follow(Following {
        broker_id: 2,
        broker_epoch: 2,
        leader_epoch: 0,
        log_start_offset: 0,
        log_end_offset: 10,
        durable_end_offset: 10,
        high_watermark: 0,
    });
    let asked = follower.on_connected(&epochs).ask.expect("it asks");
    let (answer, _) = leader.on_replicate(&asked, &epochs, 0);
    let _ = follower.on_answer(answer, &epochs);

    if let Some(ack) = follower.on_damaged().ack {
        let _ = leader.on_ack(ack, 0);
    }
    withdraw(&mut controller, 2);
    let _ = leader.on_partition(agreed(&controller), 0);
    leader.on_tick(0).propose.is_some()
}

#[test]
fn a_damaged_follower_is_not_taken_in_before_it_is_mended() {
    told(Rule::MendsBeforeItFollows, is_asked_for_again, false, true);
}
