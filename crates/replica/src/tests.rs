//! The background parts of this layer, each on a single node without the layers above.

use std::sync::Arc;
use std::time::Duration;

use chronik_log::records::BatchBuilder;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::{CreatableTopic, CreateTopics};
use tokio::time::{Instant, sleep, timeout};

use crate::partition::Partition;
use crate::partition::appender::Appender;
use crate::partition::registry::LookupError;
use crate::repair::{self, RepairHandles};
use crate::testing::cluster::PATIENCE;
use crate::testing::{ReplicaFixture, on_replicas};
use crate::tier::TimestampSearch;

/// Creates the topic `t`, and commits three batches with one key, a millisecond apart from `first_ms` on.
async fn written(fixture: &ReplicaFixture, appender: &Appender, policy: &str, first_ms: i64) -> Arc<Partition> {
    let topic = CreatableTopic {
        name: "t".to_owned(),
        topic_id: TopicId([7; 16]),
        partitions: 1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: vec![("cleanup.policy".to_owned(), Some(policy.to_owned()))],
    };
    let id = LogId { topic: topic.topic_id, partition: 0 };
    let command = CreateTopics { topics: vec![topic], validate_only: false };
    let created = fixture.metadata.submit(appender, |controller| controller.create_topics(&command)).await;
    assert!(matches!(created.as_deref(), Ok([Ok(_)])), "{created:?}");
    let partition = fixture.partitions.partition(id).unwrap();
    for timestamp_ms in first_ms..first_ms + 3 {
        let mut batch = BatchBuilder::new();
        batch.record(timestamp_ms, Some(b"key"), Some(&[b'x'; 1000]), &[]);
        let taken =
            partition.append_internal(batch.build().as_valid(), now_ms(), false, partition.leader_epoch()).unwrap();
        appender.confirm_at(taken.position, &partition, taken.end_offset);
        appender.until(taken.position).await.unwrap();
    }
    assert_eq!(partition.high_watermark(), 3);
    partition
}

#[test]
fn the_registry_tells_an_unknown_partition_from_one_that_is_not_led() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, appender| {
        let partition = written(fixture, appender, "delete", now_ms()).await;
        let (partitions, image) = (&fixture.partitions, fixture.metadata.image());
        assert!(partitions.find_leader(&image, "t", 0).is_ok());
        assert_eq!(partitions.find_leader(&image, "t", 1).err(), Some(LookupError::UnknownPartition));
        partition.retire();
        assert_eq!(partitions.find_readable(&image, "t", 0).err(), Some(LookupError::NotLeaderOrFollower));
        assert!(partitions.find_replica(&image, "t", 0).is_ok());
    });
}

#[test]
fn maintenance_empties_the_write_ahead_log_on_request() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, appender| {
        written(fixture, appender, "delete", now_ms()).await;
        let replay_bytes = fixture.storage.replay_bytes();
        let thread = fixture.log_maintenance.spawn().unwrap();
        let done = fixture.log_maintenance.compact_wal().await.unwrap().unwrap();
        assert!(done.after.replay_bytes < replay_bytes, "{done:?}, and {replay_bytes} bytes before");
        fixture.shutdown.stop();
        thread.join().unwrap();
    });
}

#[test]
fn the_cleaner_removes_overwritten_values_on_request() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, appender| {
        written(fixture, appender, "compact", now_ms() - 1000).await;
        let thread = fixture.log_maintenance.spawn().unwrap();
        // As the command does: the cleaner reads segments.
        fixture.log_maintenance.compact_wal().await.unwrap().unwrap();
        let done = fixture.cleaner.compact_now().await.unwrap();
        assert_eq!((done.partitions, done.failed_partitions), (1, 0));
        assert!(fixture.cleaner.status().removed_bytes > 1000, "{done:?}");
        fixture.shutdown.stop();
        thread.join().unwrap();
    });
}

#[test]
fn a_node_without_a_store_finds_local_records_by_time() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, appender| {
        let first_ms = now_ms();
        let partition = written(fixture, appender, "delete", first_ms).await;
        assert!(fixture.tier.spawn(1).unwrap().is_empty());
        for (search, offset) in [(TimestampSearch::Since(first_ms + 1), 1), (TimestampSearch::Newest, 2)] {
            let found = fixture.tier.find_by_time(&partition, search, 3, Instant::now()).await.unwrap();
            assert_eq!(found.map(|record| record.offset), Some(offset));
        }
    });
}

#[test]
fn repair_clears_a_suspected_segment_that_is_intact() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, appender| {
        let partition = written(fixture, appender, "delete", now_ms()).await;
        fixture.storage.upkeep(now_ms(), true).unwrap();
        fixture.storage.note_damaged(partition.id, 0);
        assert_eq!(fixture.storage.damaged_segments().len(), 1);
        let handles = RepairHandles {
            stores: Arc::clone(&fixture.stores),
            store: chronik_runtime::stores::FIRST_STORE,
            config: Arc::clone(&fixture.config),
            storage: Arc::clone(&fixture.storage),
            shutdown: Arc::clone(&fixture.shutdown),
            transport: Arc::default(),
            metadata: Arc::clone(&fixture.metadata),
            cluster: None,
            cluster_client: Arc::clone(&fixture.cluster_client),
            partitions: Arc::clone(&fixture.partitions),
            replication: Arc::clone(&fixture.replication),
        };
        let thread = repair::spawn(handles).unwrap();
        let cleared = async {
            while !fixture.storage.damaged_segments().is_empty() {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(PATIENCE, cleared).await.expect("the segment is checked");
        fixture.shutdown.stop();
        thread.join().unwrap();
    });
}
