//! Requests over many partitions: however long one takes, the other connections of its thread are served meanwhile.

use std::cell::Cell;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use chronik_coordinator::internal_topic::OFFSETS;
use chronik_log::records::BatchBuilder;
use chronik_runtime::clock::now_ms;
use chronik_runtime::harness::{HANDED_OVER, STEPS};
use chronik_runtime::turn::STEPS_MAX;
use chronik_wire::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DescribeLogDirsRequest, DescribeProducersRequest, ElectLeadersRequest,
    FetchRequest, KafkaRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, create_topics_request, delete_records_request,
    describe_producers_request, fetch_request, list_offsets_request, offset_commit_request, offset_fetch_request,
    offset_for_leader_epoch_request, produce_request,
};
use chronik_wire::{encode_request, message};

use crate::api::produce::{self, Produced};
use crate::dispatch;
use crate::testing::{KafkaFixture, connection, create_topic, on_fixture};

const TOPIC: &str = "t";
const TURNS: usize = 3;
const PARTITIONS: i32 = (TURNS * STEPS_MAX) as i32;

#[test]
fn others_are_served_during_a_request_over_many_partitions() {
    let data_dir = tempfile::tempdir().unwrap();
    on_fixture(&data_dir, async |fixture| {
        create_topic(fixture, TOPIC, PARTITIONS).await;
        let mut position = None;
        let turns = turns_of_others(async {
            let (mut answers, mut waiter) = (BytesMut::new(), None);
            let frame = frame(&produce_request(), 9);
            match produce::serve(
                fixture.dispatcher.produce(),
                &fixture.thread,
                &mut connection(),
                &frame,
                &mut answers,
                &mut waiter,
                None,
            )
            .await
            {
                Ok(Produced::Answered { position: furthest }) => position = furthest,
                _ => panic!("the records are not taken"),
            }
        });
        assert!(turns.await >= TURNS, "Produce");
        // No request after this one waits for a commit: others would have their turns by that.
        assert!(fixture.thread.until(position.unwrap()).await.is_ok());
        let image = fixture.metadata.image();
        let turns = turns_of_others(fixture.metadata.publish((*image).clone(), &image.to_records())).await;
        assert!(turns >= TURNS, "CreateTopics");
        fixture.internal_topics.ensure(&fixture.thread, &OFFSETS).await.unwrap();
        // Reads the groups, which also gives way to others.
        fixture.group_coordinator.look(&fixture.thread, "g", |_| ()).await.unwrap();
        for (what, frame) in requests().into_iter().chain(requests_in_parts()) {
            let turns = turns_of_others(serve(fixture, frame)).await;
            assert!(turns >= TURNS, "{what}: others had {turns} turns");
        }
    });
}

#[test]
fn the_partitions_of_a_new_fetch_session_are_taken_in_steps() {
    let data_dir = tempfile::tempdir().unwrap();
    on_fixture(&data_dir, async |fixture| {
        create_topic(fixture, TOPIC, PARTITIONS).await;
        let before = STEPS.get();
        serve(fixture, frame(&fetch_request(0), 12)).await;
        // Into the session, to their logs, to their records, and into the response.
        assert!(STEPS.get() - before >= 4 * PARTITIONS as usize);
    });
}

#[test]
fn large_requests_and_responses_are_decoded_and_encoded_on_another_thread() {
    let data_dir = tempfile::tempdir().unwrap();
    on_fixture(&data_dir, async |fixture| {
        create_topic(fixture, TOPIC, PARTITIONS).await;
        let handed_over = async |frame| {
            let before = HANDED_OVER.get();
            serve(fixture, frame).await;
            HANDED_OVER.get() - before
        };
        let list = |partitions: i32| {
            let partition = |partition_index| {
                message!(list_offsets_request::ListOffsetsPartition { partition_index, timestamp: -1 })
            };
            let partitions = (0..partitions).map(partition).collect();
            let topic = message!(list_offsets_request::ListOffsetsTopic { name: TOPIC.into(), partitions });
            frame(&message!(ListOffsetsRequest { replica_id: -1, topics: vec![topic] }), 7)
        };
        assert_eq!(handed_over(list(10)).await, 0);
        assert_eq!(handed_over(list(PARTITIONS)).await, 2);
    });
}

async fn serve(fixture: &KafkaFixture<'_>, frame: Bytes) {
    dispatch::serve_locally(&fixture.dispatcher, &mut connection(), frame).await.unwrap();
}

/// How often another task of the thread runs while `request` is served.
async fn turns_of_others(request: impl Future<Output = ()>) -> usize {
    let (turns, is_over) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(false)));
    let (counted, ends) = (Rc::clone(&turns), Rc::clone(&is_over));
    let other = tokio::task::spawn_local(async move {
        while !ends.get() {
            counted.set(counted.get() + 1);
            tokio::task::yield_now().await;
        }
    });
    request.await;
    is_over.set(true);
    let turns = turns.get();
    other.await.unwrap();
    turns
}

fn frame<R: KafkaRequest>(request: &R, version: i16) -> Bytes {
    let mut frame = BytesMut::new();
    encode_request(&mut frame, 1, None, request, version).unwrap();
    frame.freeze().slice(4..)
}

/// One record for each partition.
fn produce_request() -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    batch.record(now_ms(), None, Some(b"x"), &[]);
    let records = Bytes::copy_from_slice(batch.build().bytes());
    let partition = |index| message!(produce_request::PartitionProduceData { index, records: Some(records.clone()) });
    let partition_data = (0..PARTITIONS).map(partition).collect();
    let topic = message!(produce_request::TopicProduceData { name: TOPIC.into(), partition_data });
    message!(ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic] })
}

fn fetch_request(session_epoch: i32) -> FetchRequest {
    let partition = |partition| message!(fetch_request::FetchPartition { partition, partition_max_bytes: 1 << 20 });
    let partitions = (0..PARTITIONS).map(partition).collect();
    let topic = message!(fetch_request::FetchTopic { topic: TOPIC.into(), partitions });
    message!(FetchRequest { max_bytes: 1 << 20, session_epoch, topics: vec![topic] })
}

/// None of them writes anything: others would have their turns while it is committed.
fn requests_in_parts() -> Vec<(&'static str, Bytes)> {
    let all = || 0..PARTITIONS;
    let committed =
        all().map(|partition_index| message!(offset_commit_request::OffsetCommitRequestPartition { partition_index }));
    let commit = message!(offset_commit_request::OffsetCommitRequestTopic {
        name: TOPIC.into(),
        partitions: committed.collect()
    });
    let fetch = message!(offset_fetch_request::OffsetFetchRequestTopics {
        name: TOPIC.into(),
        partition_indexes: all().collect()
    });
    let group =
        message!(offset_fetch_request::OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(vec![fetch]) });
    let created = all().map(|index| {
        message!(create_topics_request::CreatableTopic {
            name: format!("new-{index}").into(),
            num_partitions: 1,
            replication_factor: 1,
        })
    });
    // The group does not exist, and has no generation 1.
    let commit =
        message!(OffsetCommitRequest { group_id: "g".into(), generation_id_or_member_epoch: 1, topics: vec![commit] });
    let create = message!(CreateTopicsRequest { topics: created.collect(), timeout_ms: 10_000, validate_only: true });
    vec![
        ("OffsetCommit", frame(&commit, 8)),
        ("OffsetFetch", frame(&message!(OffsetFetchRequest { groups: vec![group] }), 8)),
        ("CreateTopics", frame(&create, 7)),
        ("ElectLeaders", frame(&message!(ElectLeadersRequest { topic_partitions: None, timeout_ms: 10_000 }), 2)),
    ]
}

fn requests() -> Vec<(&'static str, Bytes)> {
    let all = || 0..PARTITIONS;
    let listed = all()
        .map(|partition_index| message!(list_offsets_request::ListOffsetsPartition { partition_index, timestamp: -1 }));
    let ended = all().map(|partition| {
        message!(offset_for_leader_epoch_request::OffsetForLeaderPartition {
            partition,
            current_leader_epoch: -1,
            leader_epoch: 0
        })
    });
    let deleted = all()
        .map(|partition_index| message!(delete_records_request::DeleteRecordsPartition { partition_index, offset: 0 }));
    let list = message!(list_offsets_request::ListOffsetsTopic { name: TOPIC.into(), partitions: listed.collect() });
    let end = message!(offset_for_leader_epoch_request::OffsetForLeaderTopic {
        topic: TOPIC.into(),
        partitions: ended.collect()
    });
    let delete =
        message!(delete_records_request::DeleteRecordsTopic { name: TOPIC.into(), partitions: deleted.collect() });
    let describe =
        message!(describe_producers_request::TopicRequest { name: TOPIC.into(), partition_indexes: all().collect() });
    vec![
        ("Metadata", frame(&message!(MetadataRequest { topics: None }), 12)),
        ("Fetch", frame(&fetch_request(-1), 12)),
        ("ListOffsets", frame(&message!(ListOffsetsRequest { replica_id: -1, topics: vec![list] }), 7)),
        (
            "OffsetForLeaderEpoch",
            frame(&message!(OffsetForLeaderEpochRequest { replica_id: -2, topics: vec![end] }), 4),
        ),
        ("DeleteRecords", frame(&message!(DeleteRecordsRequest { topics: vec![delete], timeout_ms: 10_000 }), 2)),
        ("DescribeProducers", frame(&message!(DescribeProducersRequest { topics: vec![describe] }), 0)),
        ("DescribeLogDirs", frame(&message!(DescribeLogDirsRequest { topics: None }), 4)),
    ]
}
