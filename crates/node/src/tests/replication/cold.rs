//! Reads that need the disk hold up no other request and no other partition.

use std::sync::Arc;

use chronik_log::records::BatchBuilder;
use chronik_log::{Append, LogConfig, ReadRequest, Storage, StorageOptions, SyncClass};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, TopicId};
use chronik_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_wire::messages::{ApiVersionsRequest, FetchRequest, FetchResponse};
use chronik_wire::{Uuid, message};

use super::cluster::{ALL, Clients, Cluster, Produce, ask, start_node_on};
use super::slow_disk::{Reads, SlowDisk};

const FETCH_VERSION: i16 = 17;
const BATCH_BYTES: usize = 400_000;
const MIB: u64 = 1 << 20;

thread_local! {
    static READS: Arc<Reads> = Arc::default();
}

/// Returns two nodes, and a log on the first whose batches are only on its slow disk.
fn with_cold_log(batches: i64) -> (Cluster, Arc<Reads>, LogId) {
    let mut cluster = Cluster::new(2, false, |config, cluster| {
        let reads = if config.node_id == 1 { READS.with(Arc::clone) } else { Arc::default() };
        start_node_on(Arc::new(SlowDisk(reads)), config, cluster)
    });
    let (reads, log) = (READS.with(Arc::clone), cluster.create("cold", &[1], &[]));
    for _ in 0..batches {
        assert_eq!(cluster.produce(1, log, Produce { bytes: BATCH_BYTES, ..ALL }).error_code, 0);
    }
    cluster.node(1).runtime.storage.upkeep(now_ms(), true).unwrap();
    cluster.kill(1);
    reads.state.lock().topic = Some(log.topic.to_string());
    cluster.start(1);
    cluster.wait("the node leads again", |cluster| {
        cluster.partition(1, log).epoch_as_leader().is_some() && cluster.ends(1, log) == (batches, batches)
    });
    (cluster, reads, log)
}

/// Returns a request for one batch of each log, with `max_wait_ms` 0.
fn fetch(logs: &[LogId], fetch_offset: i64) -> FetchRequest {
    let topics = logs.iter().map(|log| {
        let partitions = vec![message!(FetchPartition { fetch_offset, partition_max_bytes: 500_000 })];
        message!(FetchTopic { topic_id: Uuid::from_bytes(log.topic.0), partitions })
    });
    message!(FetchRequest { topics: topics.collect(), max_bytes: 50 << 20, min_bytes: 1, max_wait_ms: 0 })
}

fn has_records(response: &FetchResponse) -> Vec<bool> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let checked = partitions.inspect(|partition| assert_eq!(partition.error_code, 0));
    checked.map(|partition| partition.records.as_ref().is_some_and(|records| !records.is_empty())).collect()
}

fn assert_no_event_loop_has_read(reads: &Reads) {
    let threads = &reads.state.lock().threads;
    assert!(!threads.is_empty());
    assert!(!threads.iter().any(|name| name.starts_with("reactor") || name == "replication"), "{threads:?}");
}

#[test]
fn other_requests_are_answered_while_a_fetch_waits_for_the_disk() {
    let (mut cluster, reads, cold) = with_cold_log(2);
    let hot = cluster.create("hot", &[1], &[]);
    let (held, address) = (reads.hold(), cluster.kafka(1));
    let fetching = std::thread::spawn(move || ask(address, &fetch(&[cold], 0), FETCH_VERSION));
    cluster.wait("the fetch waits for the disk", |_| !reads.state.lock().threads.is_empty());
    assert_eq!(cluster.ask(1, &ApiVersionsRequest::default(), 0).error_code, 0);
    assert_eq!(cluster.produce(1, hot, ALL).error_code, 0);
    assert_eq!(has_records(&cluster.ask(1, &fetch(&[cold, hot], 0), FETCH_VERSION)), [false, true]);
    assert!(!fetching.is_finished());
    drop(held);
    assert_eq!(has_records(&fetching.join().unwrap()), [true]);
    assert_no_event_loop_has_read(&reads);
}

#[test]
fn a_cold_partition_is_not_left_out_again_after_its_read_has_ended() {
    let (mut cluster, reads, cold) = with_cold_log(2);
    let hot = cluster.create("hot", &[1], &[]);
    assert_eq!(cluster.produce(1, hot, ALL).error_code, 0);
    let (held, address) = (reads.hold(), cluster.kafka(1));
    assert_eq!(has_records(&cluster.ask(1, &fetch(&[hot, cold], 0), FETCH_VERSION)), [true, false]);
    drop(held);
    let partition = cluster.partition(1, cold);
    // It runs after the abandoned read, whose records the page cache has not kept.
    let next_read = async { partition.read_cold(chronik_log::disk::IoClass::ColdRead, 0, |_| ()).await };
    chronik_runtime::thread::event_loop().unwrap().block_on(next_read);

    let (held, count) = (reads.hold(), reads.state.lock().threads.len());
    let fetching = std::thread::spawn(move || ask(address, &fetch(&[hot, cold], 0), FETCH_VERSION));
    cluster.wait("the fetch waits for the disk", |_| reads.state.lock().threads.len() > count);
    // Longer than a first attempt waits. A slow machine can only hide a fault here.
    std::thread::sleep(std::time::Duration::from_millis(200));
    drop(held);
    assert_eq!(has_records(&fetching.join().unwrap()), [true, true]);
}

#[test]
fn only_the_first_partition_with_records_exceeds_its_limit() {
    let (mut cluster, _reads, cold) = with_cold_log(2);
    let hot = cluster.create("hot", &[1], &[]);
    assert_eq!(cluster.produce(1, hot, ALL).error_code, 0);
    for logs in [[hot, cold], [cold, hot]] {
        // After an undelivered read, the fetch waits for the disk however long that takes.
        let partition = cluster.partition(1, cold);
        let read = async { partition.read_cold(chronik_log::disk::IoClass::ColdRead, 0, |_| ()).await };
        chronik_runtime::thread::event_loop().unwrap().block_on(read);
        let mut request = fetch(&logs, 0);
        request.topics.iter_mut().for_each(|topic| topic.partitions[0].partition_max_bytes = 1);
        assert_eq!(has_records(&cluster.ask(1, &request, FETCH_VERSION)), [true, false]);
    }
}

#[test]
fn a_read_that_a_truncation_overtakes_is_repeated_and_notes_no_damage() {
    let (directory, reads) = (tempfile::tempdir().unwrap(), Arc::<Reads>::default());
    let id = LogId { topic: TopicId([7; 16]), partition: 0 };
    reads.state.lock().topic = Some(id.topic.to_string());
    let open = || {
        let disk = Arc::new(SlowDisk(Arc::clone(&reads)));
        Storage::open(disk, StorageOptions::new(directory.path()), 1).unwrap().0
    };
    let append = |storage: &Storage, leader_epoch, count, bytes| {
        let log = storage.create(id, LogConfig::default()).unwrap();
        for _ in 0..count {
            let mut batch = BatchBuilder::new();
            batch.record(1, None, Some(&vec![7; bytes]), &[]);
            let append = Append { leader_epoch, now_ms: 1, sync: SyncClass::Commit, privileged: false };
            log.append(batch.build().as_valid(), append).unwrap();
        }
        storage.upkeep(1, true).unwrap();
    };
    let storage = open();
    append(&storage, 1, 8, 100_000);
    storage.close(1).unwrap();
    drop(storage);

    let storage = open();
    let log = storage.create(id, LogConfig::default()).unwrap();
    let request = ReadRequest { offset: 5, max_bytes: 1 << 20, end_offset: i64::MAX, at_least_one: true, now_ms: 1 };
    // Opens the segment, which happens under the lock of the log.
    log.read(ReadRequest { offset: 0, ..request }).unwrap();
    let read = std::thread::scope(|scope| {
        let (held, count) = (reads.hold(), reads.state.lock().threads.len());
        let reading = scope.spawn(|| log.read(request).map(|outcome| outcome.to_vec().unwrap()));
        while reads.state.lock().threads.len() == count && !reading.is_finished() {
            std::thread::yield_now();
        }
        // The disk does not hold the reads of a thread with this name.
        let truncating = std::thread::Builder::new().name("upkeep".into()).spawn_scoped(scope, || {
            log.truncate_to(2, 1).unwrap();
            append(&storage, 2, 12, 70_000);
        });
        truncating.unwrap().join().unwrap();
        drop(held);
        reading.join().unwrap()
    });
    assert!(!log.has_damage());
    assert!(read.unwrap() == log.read(request).unwrap().to_vec().unwrap());
}

#[test]
fn a_sequential_reader_gets_a_bounded_range_read_ahead() {
    let (mut cluster, reads, cold) = with_cold_log(30);
    assert_eq!(has_records(&cluster.ask(1, &fetch(&[cold], 0), FETCH_VERSION)), [true]);
    assert!(reads.state.lock().end < 2 * MIB, "a single fetch starts no reading ahead");
    assert_eq!(has_records(&cluster.ask(1, &fetch(&[cold], 1), FETCH_VERSION)), [true]);
    cluster.wait("the next records are read", |_| reads.state.lock().end > 7 * MIB);
    cluster.stop(1);
    assert!(reads.state.lock().end <= 2 * BATCH_BYTES as u64 + 8 * MIB);
}

#[test]
fn other_partitions_are_replicated_while_a_new_replica_waits_for_the_disk() {
    let (mut cluster, reads, cold) = with_cold_log(5);
    let hot = cluster.create("hot", &[1, 2], &[]);
    let held = reads.hold();
    cluster.reassign("cold", &[1, 2]);
    cluster.wait("the leader waits for the disk", |_| !reads.state.lock().threads.is_empty());
    assert_eq!(cluster.produce(1, hot, ALL).error_code, 0);
    cluster.wait("the follower has the new record", |cluster| cluster.ends(2, hot).0 == 1);
    assert_eq!(cluster.ends(2, cold).0, 0);
    drop(held);
    cluster.wait("the new replica is in sync", |cluster| cluster.in_sync(cold) == [1, 2]);
    assert_no_event_loop_has_read(&reads);
    assert!(cluster.bytes(1, cold) == cluster.bytes(2, cold));
}
