//! Valid conversations of transactional producers, and of members of consumer, share and streams groups.

use std::sync::Arc;

use chronik_log::records::BatchBuilder;
use chronik_node::harness::converse;
use chronik_wire::messages::*;
use chronik_wire::{Bytes, decode_response, message};

use super::dialogue::{produce, topic_id};
use super::{config, frame, frames, template};

const ID: &str = "x";
const MEMBER: &str = "AAAAAAAAAAAAAAAAAAAAAg";

/// Returns the conversations with their names.
///
/// # Panics
/// If the node refuses the central request of one, because its mutations would then reach little code.
pub(super) fn all() -> [(&'static str, Vec<u8>); 4] {
    let all = [
        ("transactions", transactions()),
        ("a_consumer_group", consumer_group()),
        ("a_share_group", share_group()),
        ("a_streams_group", streams_group()),
    ];
    all.map(|(name, requests)| (name, requests.concat()))
}

/// An aborted transaction of version 1, a committed one of version 2, and an operator's requests.
fn transactions() -> Vec<Vec<u8>> {
    let mut asked = vec![
        frame(&message!(FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![ID.into()] }), 4),
        frame(
            &message!(InitProducerIdRequest { transactional_id: Some(ID.into()), transaction_timeout_ms: 60_000 }),
            5,
        ),
    ];
    let producer_id = last_response::<InitProducerIdResponse>(&asked, 5).producer_id;
    let topic =
        message!(add_partitions_to_txn_request::AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![1] });
    let add = message!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ID.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_topics: vec![topic]
    });
    let partitions = vec![message!(txn_offset_commit_request::TxnOffsetCommitRequestPartition { committed_offset: 3 })];
    let topics =
        vec![message!(txn_offset_commit_request::TxnOffsetCommitRequestTopic { name: "t".into(), partitions })];
    let offsets = message!(TxnOffsetCommitRequest {
        transactional_id: ID.into(),
        group_id: "reader".into(),
        producer_id,
        topics
    });
    let end = |committed| message!(EndTxnRequest { transactional_id: ID.into(), producer_id, committed });
    asked.extend([
        frame(&add, 3),
        frame(&transactional_record(producer_id, 0), 11),
        frame(
            &message!(AddOffsetsToTxnRequest { transactional_id: ID.into(), producer_id, group_id: "reader".into() }),
            4,
        ),
        frame(&offsets, 3),
        frame(&end(false), 4),
        frame(&offsets, 5),
        frame(&transactional_record(producer_id, 1), 12),
        frame(&end(true), 5),
    ]);
    assert_eq!(last_response::<EndTxnResponse>(&asked, 5).producer_epoch, 1);
    let topics = vec![message!(write_txn_markers_request::WritableTxnMarkerTopic {
        name: "t".into(),
        partition_indexes: vec![1]
    })];
    let markers =
        vec![message!(write_txn_markers_request::WritableTxnMarker { producer_id, producer_epoch: 1, topics })];
    asked.extend([
        frame(&message!(DescribeTransactionsRequest { transactional_ids: vec![ID.into()] }), 0),
        frame(&message!(ListTransactionsRequest { transactional_id_pattern: Some("[x-z]+".into()) }), 2),
        frame(&message!(WriteTxnMarkersRequest { markers }), 2),
    ]);
    asked
}

fn transactional_record(producer_id: i64, sequence: i32) -> ProduceRequest {
    let mut batch = BatchBuilder::new().producer(producer_id, 0, sequence).transactional();
    batch.record(1_700_000_000_000, Some(b"k"), Some(b"v"), &[]);
    let mut request = produce("t", 1, -1, batch.build().bytes());
    request.transactional_id = Some(ID.into());
    request
}

fn consumer_group() -> Vec<Vec<u8>> {
    let heartbeat = |member: &str, member_epoch| {
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            member_epoch,
            instance_id: Some(member.into()),
            rebalance_timeout_ms: 10_000,
            subscribed_topic_names: Some(vec!["t".into()]),
            subscribed_topic_regex: Some("comp.*".into()),
            topic_partitions: Some(Vec::new()),
        });
        frame(&request, 1)
    };
    let mut asked = vec![heartbeat(MEMBER, 0)];
    let epoch = last_response::<ConsumerGroupHeartbeatResponse>(&asked, 1).member_epoch;
    assert!(epoch > 0);
    let describe = frame(&message!(ConsumerGroupDescribeRequest { group_ids: vec!["g".into()] }), 1);
    asked.extend([
        heartbeat("other", 0),
        heartbeat(MEMBER, epoch),
        describe,
        heartbeat(MEMBER, -2),
        heartbeat("other", -1),
    ]);
    asked
}

fn share_group() -> Vec<Vec<u8>> {
    let (group, topic_id) = ("queue", topic_id(true));
    let heartbeat = |member_epoch| {
        let subscribed_topic_names = Some(vec!["t".into()]);
        frame(
            &message!(ShareGroupHeartbeatRequest {
                group_id: group.into(),
                member_id: MEMBER.into(),
                member_epoch,
                subscribed_topic_names
            }),
            1,
        )
    };
    let topics = vec![message!(alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic {
        topic_name: "t".into(),
        partitions: vec![Default::default()]
    })];
    let rewind = message!(AlterShareGroupOffsetsRequest { group_id: group.into(), topics });
    let topics = vec![message!(share_fetch_request::FetchTopic { topic_id, partitions: vec![Default::default()] })];
    let fetch = message!(ShareFetchRequest {
        group_id: Some(group.into()),
        member_id: Some(MEMBER.into()),
        max_wait_ms: 100,
        min_bytes: 1,
        max_records: 9,
        batch_size: 9,
        topics
    });
    let mut asked = vec![frame(&rewind, 0), heartbeat(0), frame(&fetch, 2)];
    let fetched = last_response::<ShareFetchResponse>(&asked, 2);
    // The harness has closed its side of the connection by now, so the fetch does not wait for records.
    assert!(fetched.responses.iter().any(|topic| topic.partitions[0].error_code == 0), "{fetched:?}");

    let batch =
        message!(share_acknowledge_request::AcknowledgementBatch { last_offset: 2, acknowledge_types: vec![1, 2, 3] });
    let partitions =
        vec![message!(share_acknowledge_request::AcknowledgePartition { acknowledgement_batches: vec![batch] })];
    let topics = vec![message!(share_acknowledge_request::AcknowledgeTopic { topic_id, partitions })];
    let acknowledge = message!(ShareAcknowledgeRequest {
        group_id: fetch.group_id,
        member_id: fetch.member_id,
        share_session_epoch: 1,
        topics
    });
    let groups = vec![message!(describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup {
        group_id: group.into(),
        topics: None
    })];
    let topics = vec![message!(delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic {
        topic_name: "t".into()
    })];
    asked.extend([
        frame(&acknowledge, 2),
        frame(&message!(ShareGroupDescribeRequest { group_ids: vec![group.into()] }), 1),
        frame(&message!(DescribeShareGroupOffsetsRequest { groups }), 1),
        heartbeat(-1),
        frame(&message!(DeleteShareGroupOffsetsRequest { group_id: group.into(), topics }), 0),
    ]);
    asked
}

fn streams_group() -> Vec<Vec<u8>> {
    use streams_group_heartbeat_request::{CopartitionGroup, Subtopology, TopicInfo, Topology};
    let subtopologies = vec![
        message!(Subtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["t".into()],
            repartition_sink_topics: vec!["r".into()]
        }),
        message!(Subtopology {
            subtopology_id: "1".into(),
            repartition_source_topics: vec![message!(TopicInfo { name: "r".into() })],
            state_changelog_topics: vec![message!(TopicInfo { name: "changelog".into() })],
            copartition_groups: vec![message!(CopartitionGroup { repartition_source_topics: vec![0] })],
        }),
    ];
    let heartbeat = |member_epoch, topology| {
        let request = message!(StreamsGroupHeartbeatRequest {
            group_id: "application".into(),
            member_id: MEMBER.into(),
            member_epoch,
            rebalance_timeout_ms: 10_000,
            topology,
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: Some("process".into()),
        });
        frame(&request, 0)
    };
    let mut asked = vec![heartbeat(0, Some(message!(Topology { subtopologies })))];
    let epoch = last_response::<StreamsGroupHeartbeatResponse>(&asked, 0).member_epoch;
    assert!(epoch > 0);
    let describe = frame(&message!(StreamsGroupDescribeRequest { group_ids: vec!["application".into()] }), 0);
    asked.extend([heartbeat(epoch, None), describe, heartbeat(-1, None)]);
    asked
}

/// Sends the requests to the node that every input starts from.
fn last_response<M: KafkaResponse + KafkaDecode>(requests: &[Vec<u8>], version: i16) -> M {
    let answered =
        converse(Arc::new(template().duplicate()), 1, config(), &[&requests.concat()]).expect("the node runs");
    let response = Bytes::copy_from_slice(frames(&answered[0])[requests.len() - 1]);
    decode_response(response, version).expect("a valid response").1
}
