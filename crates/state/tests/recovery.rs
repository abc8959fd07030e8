//! The decision of `cluster recover`: nodes 1 and 2 of five have survived.

use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::members::raft_id;
use chronik_state::metadata::members::recover::{LogEnd, Survivor, is_after_recovery, recover};
use chronik_state::metadata::record::*;
use chronik_state::metadata::{BrokerRegistration, Controller, ControllerSettings, Image, Partition, Restart};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

fn image(replicas: &[i32], adding: &[i32]) -> Image {
    let mut image = Image::default();
    image.apply(&Record::Cluster(ClusterRecord { cluster_id: "old".into() }));
    for id in 1..=5 {
        image.apply(&Record::Broker(BrokerRecord::unregistered(id, [id as u8; 16], Vec::new(), None)));
    }
    image.apply(&Record::Topic(TopicRecord { topic_id: LOG.topic, name: "t".into() }));
    image.apply(&Record::Config(ConfigRecord {
        resource: ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() },
        name: "unclean.leader.election.enable".into(),
        value: Some("true".into()),
    }));
    image.apply(&Record::Partition(PartitionRecord {
        topic_id: LOG.topic,
        partition: 0,
        replicas: replicas.to_vec(),
        in_sync: vec![3],
        leader: 3,
        leader_epoch: 5,
        partition_epoch: 9,
        eligible_leaders: Vec::new(),
        last_known_leader: NO_LEADER,
        recovering: false,
        crashed: Default::default(),
        offline: Default::default(),
        unclean_epoch: 0,
        quorum: Default::default(),
        min_in_sync_replicas: 2,
        adding: adding.to_vec(),
        removing: Vec::new(),
    }));
    image
}

fn survivors(image: &Image, ends: [(Option<i32>, i64); 2]) -> Vec<Survivor> {
    let survivor = |(id, (last_epoch, offset))| Survivor {
        id,
        directory_id: [id as u8; 16],
        cluster_id: "old".into(),
        image: image.clone(),
        last_entry: (2, 50),
        voters: (1..=5).map(|id| raft_id([id; 16])).collect(),
        logs: [(LOG, LogEnd { last_epoch, offset })].into(),
        is_torn: false,
        lost_entry: None,
        is_contradicted: false,
    };
    (1..).zip(ends).map(survivor).collect()
}

fn second_is_longer(image: &Image) -> Vec<Survivor> {
    survivors(image, [(Some(5), 10), (Some(5), 20)])
}

fn partition(image: &Image) -> &Partition {
    image.partition(LOG.topic, 0).unwrap()
}

#[test]
fn the_last_epoch_counts_before_the_end_offset() {
    for (ends, leader) in [
        ([(Some(4), 90), (Some(5), 20)], 2),
        ([(Some(5), 10), (Some(5), 20)], 2),
        ([(Some(5), 20), (Some(5), 20)], 1),
        ([(None, 0), (Some(0), 1)], 2),
        ([(Some(5), 20), (None, 500)], 2),
    ] {
        let recovery = recover(&survivors(&image(&[1, 2, 3], &[]), ends), "new").unwrap();
        assert_eq!(*partition(&recovery.image).eligible_leaders, [leader], "{ends:?}");
    }
}

#[test]
fn a_worse_copy_that_starts_first_wins_no_unclean_election() {
    let recovery = recover(&second_is_longer(&image(&[1, 2, 3], &[])), "new").unwrap();
    let mut controller = Controller::new(ControllerSettings::default(), recovery.image);
    for (id, leader) in [(1, NO_LEADER), (2, 2)] {
        let epoch = controller.image().broker(id).unwrap().epoch;
        controller.unfence_broker(id, epoch).records.iter().for_each(|record| controller.apply(record));
        assert_eq!(partition(controller.image()).leader, leader);
    }
}

#[test]
fn the_best_copy_stays_if_it_was_moving_in_or_had_moved_away() {
    for before in [image(&[2, 3, 4, 5], &[2]), image(&[3, 4, 5], &[])] {
        let recovery = recover(&second_is_longer(&before), "new").unwrap();
        assert_eq!(*partition(&recovery.image).replicas, [2, 4, 5]);
        assert_eq!(partition(&recovery.image).moving, None);
        assert_eq!(recovery.unassigned.iter().map(|log| log.node).collect::<Vec<_>>(), [1]);
    }
}

#[test]
fn the_newest_term_has_the_metadata_and_all_counters_jump() {
    let mut survivors = second_is_longer(&image(&[1, 2, 3], &[]));
    survivors[0].last_entry = (3, 40);
    let recovery = recover(&survivors, "new").unwrap();
    assert_eq!((recovery.source, recovery.image.cluster_id()), (1, Some("new")));
    assert!(is_after_recovery(recovery.index, 100_000) && !is_after_recovery(100_000, recovery.index));
    assert!(partition(&recovery.image).leader_epoch > 100_000 && recovery.image.next_producer_id() > 100_000_000);
    for broker in recovery.image.brokers() {
        assert!(broker.epoch > 100_000_000);
        assert_eq!(broker.raft_id().is_none(), broker.id > 2);
        assert_eq!(broker.transition, (broker.id > 2).then_some(Transition::Replacing));
    }
}

#[test]
fn a_retired_directory_is_refused_and_an_observer_makes_no_majority() {
    let mut survivors = second_is_longer(&image(&[1, 2, 3], &[]));
    survivors.iter_mut().for_each(|survivor| survivor.voters = vec![raft_id([1; 16]), raft_id([3; 16])]);
    assert!(recover(&survivors, "new").is_ok());
    survivors[0].directory_id = [9; 16];
    assert!(recover(&survivors, "new").unwrap_err().why.contains("node 1 was removed or replaced"));
}

#[test]
fn an_empty_log_without_an_epoch_does_not_beat_the_copy_that_was_in_sync() {
    let mut before = image(&[1, 2, 3], &[]);
    let after = Partition { in_sync: [2, 3].into(), partition_epoch: 10, ..partition(&before).clone() };
    before.apply(&Record::PartitionChange(partition(&before).change_to(&after, LOG.topic, 0)));
    let recovery = recover(&survivors(&before, [(None, 1000), (Some(5), 950)]), "new").unwrap();
    assert_eq!(*partition(&recovery.image).eligible_leaders, [2]);
}

#[test]
fn the_best_copy_stays_eligible_after_a_crash_in_its_first_start() {
    let recovery = recover(&second_is_longer(&image(&[1, 2, 3], &[])), "new").unwrap();
    let mut controller = Controller::new(ControllerSettings::default(), recovery.image);
    let registration = BrokerRegistration {
        id: 2,
        incarnation_id: [1; 16],
        directory_id: [2; 16],
        endpoints: Vec::new(),
        rack: None,
        restart: Restart::Crash,
        confirms_unsynced: true,
        min_in_sync_replicas: 0,
        fenced: true,
    };
    controller.register_broker(&registration, 0).records.iter().for_each(|record| controller.apply(record));
    assert_eq!(*partition(controller.image()).eligible_leaders, [2]);
}

#[test]
fn voters_that_cannot_elect_a_leader_are_no_majority() {
    let is_recovered = |lost_entry, is_contradicted| {
        let mut survivors = second_is_longer(&image(&[1, 2, 3], &[]));
        survivors.iter_mut().for_each(|survivor| survivor.voters.truncate(3));
        (survivors[0].lost_entry, survivors[0].is_contradicted) = (lost_entry, is_contradicted);
        recover(&survivors, "new").is_ok()
    };
    assert!(!is_recovered(None, false) && !is_recovered(Some((2, 50)), false));
    assert!(is_recovered(Some((2, 51)), false) && is_recovered(None, true));
}

#[test]
fn a_later_term_does_not_overrule_a_contradicted_directory_unasked() {
    let mut survivors = second_is_longer(&image(&[1, 2, 3], &[]));
    (survivors[0].is_contradicted, survivors[1].last_entry) = (true, (3, 40));
    assert!(recover(&survivors, "new").unwrap_err().why.contains("node 1 has committed metadata"));
    assert_eq!(recover(&survivors[..1], "new").unwrap().source, 1);
}
