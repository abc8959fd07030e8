//! Bits turn over in segments, and other replicas have what was there.

use std::io::IoSlice;
use std::path::PathBuf;

use chronik_log::batch::total_bytes;
use chronik_log::disk::OpenMode;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, LogId};
use chronik_wire::ErrorCode;

use super::cluster::{ALL, Clients, Cluster, LAG_MAX, ONE};
use super::code;
use super::reading::{fetch, only};

const RECORDS: i64 = 5;

/// A topic with a few batches, all of them in segments and in no node's memory.
fn stored(cluster: &mut Cluster, replicas: &[BrokerId]) -> LogId {
    let log = cluster.create("t", replicas, &[]);
    for _ in 0..RECORDS {
        assert_eq!(cluster.produce(replicas[0], log, ALL).error_code, 0);
    }
    for id in replicas {
        cluster.wait("all is there", |cluster| cluster.ends(*id, log) == (RECORDS, RECORDS));
        cluster.node(*id).runtime.storage.upkeep(now_ms(), true).unwrap();
        cluster.kill(*id);
        cluster.start(*id);
        cluster.wait("it is in sync", |cluster| cluster.in_sync(log).len() == replicas.len());
    }
    log
}

fn segment(cluster: &Cluster, id: BrokerId, log: LogId) -> PathBuf {
    cluster
        .node(id)
        .runtime
        .config
        .data_dir
        .join("topics")
        .join(log.topic.to_string())
        .join("0")
        .join(format!("{:020}.log", 0))
}

fn first_batch_bytes(cluster: &Cluster, id: BrokerId, log: LogId) -> u64 {
    let file =
        cluster.node(id).runtime.storage.shared_disk().open(&segment(cluster, id, log), OpenMode::Existing).unwrap();
    let mut header = [0; 61];
    assert_eq!(file.read_at(&mut header, 0).unwrap(), header.len());
    total_bytes(&header).unwrap() as u64
}

fn turn_a_bit(cluster: &Cluster, id: BrokerId, log: LogId, at: u64) {
    let file =
        cluster.node(id).runtime.storage.shared_disk().open(&segment(cluster, id, log), OpenMode::Existing).unwrap();
    let mut byte = [0];
    assert_eq!(file.read_at(&mut byte, at).unwrap(), 1);
    file.write_at(&[IoSlice::new(&[byte[0] ^ 1])], at).unwrap();
}

/// Nothing is known to be damaged any more, and all have the same.
fn is_whole(cluster: &Cluster, ids: &[BrokerId], log: LogId) -> bool {
    ids.iter().all(|id| cluster.node(*id).runtime.storage.damaged_segments().is_empty())
        && ids.windows(2).all(|pair| cluster.bytes(pair[0], log) == cluster.bytes(pair[1], log))
}

#[test]
fn a_damaged_leader_gets_its_records_back_from_another_replica() {
    let mut cluster = Cluster::of(3);
    let log = stored(&mut cluster, &[1, 2, 3]);
    let leader = cluster.image().partition(log.topic, 0).unwrap().leader;
    // In the header of the first batch, and among the records of a later one.
    turn_a_bit(&cluster, leader, log, 9);
    turn_a_bit(&cluster, leader, log, 160);
    let refused = fetch(&cluster, leader, log, 0, "");
    assert_eq!(only(&refused).error_code, code(ErrorCode::KafkaStorageError), "clients ask again");
    cluster.wait("it is mended", |cluster| is_whole(cluster, &[1, 2, 3], log));
    cluster.wait("it is in sync", |cluster| cluster.in_sync(log) == [1, 2, 3]);
    assert_eq!(cluster.produce(cluster.image().partition(log.topic, 0).unwrap().leader, log, ALL).error_code, 0);
}

#[test]
fn two_replicas_that_are_damaged_in_different_places_mend_each_other() {
    let mut cluster = Cluster::of(2);
    let log = stored(&mut cluster, &[1, 2]);
    turn_a_bit(&cluster, 1, log, 70);
    turn_a_bit(&cluster, 2, log, 300);
    cluster.node(1).runtime.storage.note_damaged(log, 0);
    cluster.node(2).runtime.storage.note_damaged(log, 0);
    cluster.wait("both are mended", |cluster| is_whole(cluster, &[1, 2], log));
    cluster.wait("both are in sync", |cluster| cluster.in_sync(log) == [1, 2]);
}

#[test]
fn what_no_replica_has_is_told_to_readers_and_the_rest_is_served() {
    let mut cluster = Cluster::of(1);
    let log = stored(&mut cluster, &[1]);
    let of_one = first_batch_bytes(&cluster, 1, log);
    turn_a_bit(&cluster, 1, log, 2 * of_one + 65);
    let before = fetch(&cluster, 1, log, 0, "");
    assert_eq!(
        (only(&before).error_code, only(&before).records.as_ref().unwrap().len() as u64),
        (0, 2 * of_one),
        "all before the damage"
    );
    let damaged = fetch(&cluster, 1, log, 2, "");
    assert_eq!(only(&damaged).error_code, code(ErrorCode::CorruptMessage));
    let behind = fetch(&cluster, 1, log, 3, "");
    assert_eq!(
        (only(&behind).error_code, only(&behind).records.as_ref().unwrap().len() as u64),
        (0, 2 * of_one),
        "all behind it"
    );
    cluster.wait("it is known", |cluster| {
        cluster.node(1).runtime.storage.damaged_segments().iter().any(|segment| segment.is_lost)
    });
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
}

/// With two replicas and a minimum of two, who is behind for good ends all writing.
#[test]
fn a_follower_of_damaged_records_has_them_once_they_are_put_right() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[]);
    cluster.kill(2);
    for _ in 0..5 {
        assert_eq!(cluster.produce(1, log, ONE).error_code, 0);
    }
    cluster.node(1).runtime.storage.upkeep(now_ms(), true).unwrap();
    // Nothing of it is in memory any more.
    cluster.kill(1);
    cluster.start(1);
    let topics = cluster.node(1).runtime.config.data_dir.join("topics");
    let segment = topics.join(log.topic.to_string()).join("0").join(format!("{:020}.log", 0));
    let file = cluster.node(1).runtime.storage.shared_disk().open(&segment, OpenMode::Existing).unwrap();
    let turn_a_bit = || {
        let mut byte = [0];
        assert_eq!(file.read_at(&mut byte, 70).unwrap(), 1);
        file.write_at(&[IoSlice::new(&[byte[0] ^ 1])], 70).unwrap();
    };
    turn_a_bit();
    cluster.start(2);
    std::thread::sleep(2 * LAG_MAX);
    cluster.answer_proposals();
    assert_eq!(cluster.in_sync(log), [1]);
    turn_a_bit();
    cluster.wait("it is in sync", |cluster| cluster.in_sync(log) == [1, 2]);
    assert!(cluster.bytes(1, log) == cluster.bytes(2, log));
}
