//! What producers hear when there are several replicas.

use std::time::{Duration, Instant};

use chronik_state::ids::LogId;
use chronik_state::metadata::record::{Record, RemoveTopicRecord};
use chronik_wire::ErrorCode;
use chronik_wire::messages::ProduceResponse;

use super::cluster::{
    ALL, Clients, Cluster, ONE, PATIENCE, PRODUCE_VERSION, Produce, answer_of, ask, request, send_only,
};
use super::code;

#[test]
fn too_few_in_sync_replicas_refuse_a_write_before_it_is_taken() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    cluster.kill(2);
    assert_eq!(cluster.produce(1, log, ALL).error_code, code(ErrorCode::NotEnoughReplicas));
    assert_eq!(cluster.ends(1, log), (0, 0));
    assert_eq!(cluster.produce(1, log, ONE).error_code, 0, "acks=1 does not ask for others");
    // But it is not shown either: a leader that is elected without this one need not have it (KIP-966).
    assert_eq!(cluster.ends(1, log), (1, 0));
    cluster.start(2);
    cluster.wait("both are in sync, and what was taken is committed", |cluster| {
        cluster.in_sync(log) == [1, 2] && cluster.ends(1, log) == (1, 1)
    });
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
}

#[test]
fn who_does_not_ask_for_followers_waits_for_none() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
    cluster.stop(2);
    let impatient = Produce { timeout_ms: 100, ..ALL };
    assert_eq!(cluster.produce(1, log, impatient).error_code, code(ErrorCode::RequestTimedOut), "the follower is in sync, and not there");
    assert_eq!(cluster.produce(1, log, ONE).error_code, 0);
    assert_eq!(cluster.ends(1, log), (3, 1), "taken, and not committed");
    send_only(cluster.kafka(1), &request(Produce { acks: 0, ..ALL }, log), PRODUCE_VERSION);
    cluster.wait("what nobody is told of is taken, too", |cluster| cluster.ends(1, log) == (4, 1));
}

/// What is there already was not confirmed by anybody yet.
#[test]
fn a_batch_that_is_sent_again_waits_for_the_replicas_too() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    cluster.stop(2);
    let impatient = Produce { timeout_ms: 100, producer_id: Some(7), ..ALL };
    for time in ["at first", "again"] {
        assert_eq!(cluster.produce(1, log, impatient).error_code, code(ErrorCode::RequestTimedOut), "{time}");
        assert_eq!(cluster.ends(1, log), (1, 0), "{time}");
    }
}

/// A write waits for its second replica, which does not answer until something `happens`: what the writer hears then.
fn parked(happens: impl FnOnce(&mut Cluster, LogId)) -> (Cluster, ProduceResponse) {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
    cluster.proxy(2).hold_back(true);
    let address = cluster.kafka(1);
    let parked = std::thread::spawn(move || ask(address, &request(ALL, log), PRODUCE_VERSION));
    cluster.wait("both have it", |cluster| cluster.ends(2, log).0 == 2);
    assert!(!parked.is_finished());
    happens(&mut cluster, log);
    let deadline = Instant::now() + PATIENCE / 2;
    while !parked.is_finished() {
        assert!(Instant::now() < deadline, "the write is not answered");
        std::thread::sleep(Duration::from_millis(2));
    }
    let response = parked.join().unwrap();
    (cluster, response)
}

#[test]
fn a_write_that_waits_hears_that_its_leader_is_deposed_and_who_leads() {
    let (cluster, response) = parked(|cluster, _| cluster.fence(1));
    let answer = answer_of(response.clone());
    assert_eq!(answer.error_code, code(ErrorCode::NotLeaderOrFollower));
    assert_eq!((answer.current_leader.leader_id, answer.current_leader.leader_epoch), (2, 1));
    let endpoints: Vec<_> = response.node_endpoints.iter().map(|node| (node.node_id, node.port)).collect();
    assert_eq!(endpoints, [(2, i32::from(cluster.kafka(2).port()))]);
}

#[test]
fn a_topic_that_asks_for_more_replicas_than_it_has_takes_writes() {
    let (cluster, response) = parked(|cluster, log| {
        let partition = cluster.image().partition(log.topic, 0).unwrap().clone();
        let mut change = partition.clone();
        change.min_in_sync_replicas = 3;
        change.partition_epoch += 1;
        cluster.decide(vec![Record::PartitionChange(partition.change_to(&change, log.topic, log.partition))]);
        cluster.proxy(2).hold_back(false);
    });
    assert_eq!(answer_of(response).error_code, 0, "the one that waited");
    let log = LogId { topic: cluster.image().topic("t").unwrap().id, partition: 0 };
    assert_eq!(cluster.ends(1, log), (2, 2));
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0, "the next one");
}

#[test]
fn a_follower_takes_no_writes_and_says_who_does() {
    let mut cluster = Cluster::of(3);
    let log = cluster.create("t", &[1, 2], &[]);
    for other in [2, 3] {
        let answer = cluster.produce(other, log, Produce { acks: 1, ..ALL });
        assert_eq!(answer.error_code, code(ErrorCode::NotLeaderOrFollower), "node {other}");
        assert_eq!((answer.current_leader.leader_id, answer.current_leader.leader_epoch), (1, 0));
    }
    assert_eq!(cluster.ends(2, log), (0, 0));
}

/// A follower that stops taking records leaves the set, and its leader goes on without it.
#[test]
fn a_follower_that_lags_leaves_the_set_and_comes_back() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[]);
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
    cluster.proxy(2).hold_there(true);
    assert_eq!(cluster.produce(1, log, ONE).error_code, 0);
    cluster.wait("it leaves", |cluster| cluster.in_sync(log) == [1]);
    cluster.wait("what it lacks is committed without it", |cluster| cluster.ends(1, log) == (2, 2));
    cluster.proxy(2).hold_there(false);
    cluster.wait("it comes back", |cluster| cluster.in_sync(log) == [1, 2]);
    assert_eq!(cluster.ends(2, log).0, 2);
}

/// Together they are twice the window of the connection.
#[test]
fn unconfirmed_records_of_deleted_topics_do_not_stop_replication() {
    let mut cluster = Cluster::of(2);
    for _ in 0..32 {
        let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
        assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
        // The follower is the first to learn of the deletion.
        cluster.node(2).replica.replication.remove(log);
        let sent_bytes = cluster.proxy(2).bytes_there();
        for _ in 0..4 {
            assert_eq!(cluster.produce(1, log, Produce { bytes: 1_000_000, ..ONE }).error_code, 0);
        }
        cluster.wait("the records are sent", |cluster| cluster.proxy(2).bytes_there() >= sent_bytes + 4_000_000);
        cluster.decide(vec![Record::RemoveTopic(RemoveTopicRecord { topic_id: log.topic })]);
    }
}

/// A leadership ends with every replica that goes. The same node leads on, and knows what it was given; also where it was alone before.
#[test]
fn nobody_sends_again_because_a_follower_goes() {
    for begins_on in [&[1, 2, 3][..], &[1]] {
        let mut cluster = Cluster::of(3);
        let log = cluster.create("t", begins_on, &[("min.insync.replicas", "1")]);
        cluster.reassign("t", &[1, 2, 3]);
        cluster.wait("there are three copies", |cluster| is_on(cluster, log, &[1, 2, 3]));
        assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
        cluster.proxy(2).hold_back(true);
        let address = cluster.kafka(1);
        let parked = std::thread::spawn(move || ask(address, &request(ALL, log), PRODUCE_VERSION));
        cluster.wait("the others have it", |cluster| cluster.ends(1, log).0 == 2 && cluster.ends(3, log).0 == 2);
        assert!(!parked.is_finished(), "node 2 is waited for");
        let before = cluster.partition(1, log).leader_epoch();
        cluster.reassign("t", &[1, 3]);
        assert_eq!(cluster.partition(1, log).epoch_as_leader(), Some(before + 1));
        cluster.wait("the write is answered", |_| parked.is_finished());
        assert_eq!(answer_of(parked.join().unwrap()).error_code, 0, "the partition was on {begins_on:?} first");
        cluster.proxy(2).hold_back(false);
    }
}

fn is_on(cluster: &Cluster, log: LogId, replicas: &[i32]) -> bool {
    let partition = cluster.image().partition(log.topic, 0).unwrap();
    partition.moving.is_none() && partition.replicas[..] == *replicas
}
