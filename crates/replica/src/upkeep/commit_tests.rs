//! Reactors on a node of their own, without sockets and without upkeep: whatever waits must be released by a commit.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use chronik_controller::testing::{self, MetadataFixture};
use chronik_log::records::{BatchBuilder, OwnedBatch};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::ids::random_id;
use chronik_runtime::reactor::Position;
use chronik_runtime::task::catch_panic;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::{CreatableTopic, CreateTopics};

use crate::partition::Partition;
use crate::partition::appender::{self, Appender};
use crate::testing::ReplicaFixture;

mod held_sync;

/// Far longer than a commit takes, however busy the machine is.
const FOR_EVER: Duration = Duration::from_secs(20);

fn bring_up(data_dir: &tempfile::TempDir, reactors: usize) -> ReplicaFixture {
    let config = Config { reactors, sync_interval_ms: 1, ..testing::config(data_dir.path()) };
    let fixture = ReplicaFixture::on(MetadataFixture::with_config(config, reactors).unwrap());
    fixture.start();
    fixture
}

/// Runs `test` on the reactor with this index, beside its commit task.
fn on_reactor<T>(fixture: &ReplicaFixture, index: usize, test: impl AsyncFnOnce(&Appender) -> T) -> T {
    chronik_runtime::thread::event_loop()
        .unwrap()
        .block_on(async { test(&appender::start(&fixture.stores, index)).await })
}

async fn create(fixture: &ReplicaFixture, reactor: &Appender, name: &str, sync: &str) -> Arc<Partition> {
    let topic = TopicId(random_id());
    let creatable = CreatableTopic {
        name: name.to_owned(),
        topic_id: topic,
        partitions: 1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: vec![("chronik.sync".to_owned(), Some(sync.to_owned()))],
    };
    let command = CreateTopics { topics: vec![creatable], validate_only: false };
    let metadata = &fixture.metadata;
    let created = metadata.submit(reactor, |controller| controller.create_topics(&command)).await.unwrap();
    assert!(created[0].is_ok(), "{created:?}");
    fixture.partitions.partition(LogId { topic, partition: 0 }).unwrap()
}

fn batch(sequence: i32) -> OwnedBatch {
    let mut builder = BatchBuilder::new().producer(7, 0, sequence);
    builder.record(now_ms(), None, Some(b"value"), &[]);
    builder.build()
}

fn append(partition: &Arc<Partition>, sequence: i32) -> Position {
    partition
        .append_internal(batch(sequence).as_valid(), now_ms(), false, partition.epoch_as_leader().unwrap())
        .unwrap()
        .position
}

/// A record of so many bytes.
fn append_large(partition: &Arc<Partition>, bytes: usize) -> Position {
    let mut builder = BatchBuilder::new();
    builder.record(now_ms(), None, Some(&vec![7; bytes]), &[]);
    partition
        .append_internal(builder.build().as_valid(), now_ms(), false, partition.epoch_as_leader().unwrap())
        .unwrap()
        .position
}

async fn reaches(reactor: &Appender, position: Position) -> bool {
    tokio::time::timeout(FOR_EVER, reactor.until(position)).await.is_ok()
}

#[test]
fn a_panic_ends_what_it_happened_in_and_says_why() {
    let runtime = chronik_runtime::thread::event_loop().unwrap();
    let outcome = runtime.block_on(catch_panic(pin!(async {
        tokio::task::yield_now().await;
        assert_eq!(1 + 1, 3, "arithmetic");
    })));
    assert!(outcome.unwrap_err().contains("arithmetic"));
    assert_eq!(runtime.block_on(catch_panic(pin!(async { 7 }))), Ok(7));
}

#[test]
fn who_finds_the_log_taken_is_not_left_asleep() {
    const REACTORS: usize = 4;
    const ROUNDS: usize = 300;
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, REACTORS);
    let names = ["a", "b", "c", "d"];
    let partitions: Vec<_> = on_reactor(&fixture, 0, async |reactor| {
        let mut partitions = Vec::new();
        for name in names {
            partitions.push(create(&fixture, reactor, name, "commit").await);
        }
        partitions
    });
    let arrived = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for (index, partition) in partitions.iter().enumerate() {
            let (fixture, arrived) = (&fixture, &arrived);
            scope.spawn(move || {
                on_reactor(fixture, index, async |reactor| {
                    for round in 0..ROUNDS {
                        let position = append(partition, round as i32);
                        let awake = reaches(reactor, position).await;
                        // Else the others would wait for this one for ever.
                        arrived.fetch_add(if awake { 0 } else { ROUNDS * REACTORS }, Ordering::SeqCst);
                        assert!(awake, "reactor {index} sleeps in round {round}");
                        // Nobody begins the next round, and so wakes the others, before all have ended this one.
                        arrived.fetch_add(1, Ordering::SeqCst);
                        while arrived.load(Ordering::SeqCst) < (round + 1) * REACTORS {
                            tokio::task::yield_now().await;
                            std::thread::yield_now();
                        }
                    }
                });
            });
        }
    });
}

#[test]
fn who_hands_a_large_group_over_is_woken_when_it_is_written() {
    hand_over_large_batches(false);
}

#[test]
fn a_reactor_is_woken_when_its_large_batch_is_in_the_segment() {
    hand_over_large_batches(true);
}

fn hand_over_large_batches(with_references: bool) {
    const REACTORS: usize = 3;
    const ROUNDS: usize = 40;
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, REACTORS);
    let (upkeep, writers) = (fixture.log_maintenance.spawn().unwrap(), fixture.commit.spawn_writers(10_000).unwrap());
    let partitions: Vec<_> = on_reactor(&fixture, 0, async |reactor| {
        let mut partitions = Vec::new();
        for (name, sync) in [("a", "commit"), ("b", "commit"), ("c", "interval")] {
            partitions.push(create(&fixture, reactor, name, sync).await);
        }
        partitions
    });
    fixture.storage.allow_references(with_references);
    std::thread::scope(|scope| {
        for (index, partition) in partitions.iter().enumerate() {
            let fixture = &fixture;
            scope.spawn(move || {
                on_reactor(fixture, index, async |reactor| {
                    for round in 0..ROUNDS {
                        // Groups that are handed over, groups that are not, and one that comes while another is written.
                        let bytes = if (round + index) % 3 == 0 { 1_000 } else { 700_000 };
                        let first = append_large(partition, bytes);
                        let waiting = reaches(reactor, first);
                        tokio::task::yield_now().await;
                        let second = append_large(partition, 1_000);
                        assert!(waiting.await, "reactor {index} sleeps in round {round}");
                        assert!(reaches(reactor, second).await, "reactor {index} sleeps behind round {round}");
                    }
                });
            });
        }
    });
    fixture.commit.stop_writers();
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    assert!(!fixture.shutdown.has_failed());
    // Without its thread nothing is handed over.
    on_reactor(&fixture, 0, async |reactor| {
        let position = append_large(&partitions[0], 700_000);
        assert!(reaches(reactor, position).await);
    });
    fixture.shutdown.stop();
    upkeep.join().unwrap();
}

#[test]
fn a_retry_is_answered_though_nobody_syncs_what_it_repeats() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "interval").await;
        let other = create(&fixture, reactor, "u", "commit").await;
        let first = append(&partition, 0);
        assert!(!first.durable && reaches(reactor, first).await);
        partition.configure(Arc::new(other.settings().as_ref().clone()));
        let again = append(&partition, 0);
        assert_eq!(again, Position { durable: true, ..first });
        assert!(reaches(reactor, again).await);
        assert!(reaches(reactor, append(&other, 0)).await);
    });
}

#[test]
fn a_retry_is_answered_though_large_groups_keep_coming() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    let writers = fixture.commit.spawn_writers(10_000).unwrap();
    let (partition, durable, large) = on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "interval").await;
        (partition, create(&fixture, reactor, "u", "commit").await, create(&fixture, reactor, "v", "interval").await)
    });
    fixture.storage.allow_references(false);
    // It does not run: of what it leaves undone at a commit, nothing is done by another that follows.
    let reactor = Appender::new(&fixture.stores, 0);
    let first = append(&partition, 0);
    reactor.commit().unwrap();
    assert!(reactor.reached(first));
    partition.configure(Arc::new(durable.settings().as_ref().clone()));
    let again = append(&partition, 0);
    assert_eq!(again, Position { durable: true, ..first });
    reactor.wake_at(again, &Rc::default());
    append_large(&large, 700_000);
    reactor.commit().unwrap();
    let deadline = std::time::Instant::now() + FOR_EVER;
    while !reactor.reached(again) {
        assert!(std::time::Instant::now() < deadline, "nobody syncs it");
        std::thread::sleep(Duration::from_millis(1));
    }
    fixture.commit.stop_writers();
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    assert!(!fixture.shutdown.has_failed());
}

#[test]
fn written_records_are_synced_while_upkeep_is_busy() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    // The thread stands still at this lock, as it does in a long checkpoint.
    let busy = fixture.log_maintenance.wal_compactions.lock();
    let upkeep = fixture.log_maintenance.spawn().unwrap();
    on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "interval").await;
        for sequence in 0..20 {
            let position = append(&partition, sequence);
            assert!(reaches(reactor, position).await);
            let deadline = tokio::time::Instant::now() + FOR_EVER;
            while fixture.storage.durable_lsn() < position.lsn {
                assert!(tokio::time::Instant::now() < deadline, "record {sequence} is not synced");
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    });
    fixture.shutdown.stop();
    drop(busy);
    upkeep.join().unwrap();
}

#[test]
fn what_recovery_kept_may_be_deleted_by_age() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    let id = on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "commit").await;
        let position = append(&partition, 0);
        assert!(reaches(reactor, position).await);
        partition.id
    });
    drop(fixture);
    let fixture = bring_up(&data_dir, 1);
    let partition = fixture.partitions.partition(id).unwrap();
    assert_eq!((partition.high_watermark(), partition.log.high_watermark()), (1, 1));
}

#[test]
fn a_very_large_request_gets_its_room_at_once() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    let upkeep = fixture.log_maintenance.spawn().unwrap();
    on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "commit").await;
        let position = append(&partition, 0);
        assert!(reaches(reactor, position).await);
        // More than there can be beside anything else. Long before the next checkpoint, which would make room too.
        let deadline = tokio::time::Instant::now() + Duration::from_secs(4);
        assert!(
            tokio::time::timeout_at(deadline, fixture.commit.wait_for_room(LogId::METADATA, 100 << 20)).await.is_ok()
        );
    });
    fixture.shutdown.stop();
    upkeep.join().unwrap();
}

#[test]
fn a_wait_for_room_shows_progress_with_each_pass_of_upkeep() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = bring_up(&data_dir, 1);
    on_reactor(&fixture, 0, async |reactor| {
        let partition = create(&fixture, reactor, "t", "commit").await;
        assert!(reaches(reactor, append(&partition, 0)).await);
        // No maintenance thread runs.
        assert!(
            tokio::time::timeout(Duration::from_millis(1), fixture.commit.wait_for_room(LogId::METADATA, 100 << 20))
                .await
                .is_err()
        );
    });
    let open = || fixture.commit.open_wait_for_room().expect("there is no room");
    let waiting = open();
    assert_eq!(open(), waiting);
    fixture.commit.end_upkeep_pass();
    assert_ne!(open(), waiting);
}
