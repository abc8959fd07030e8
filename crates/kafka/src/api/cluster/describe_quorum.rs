//! DescribeQuorum (key 55): who decides upon the metadata, and how far each voter has followed. Versions 0 to 2.
//!
//! Served by the metadata leader, who knows how far each voter is; a single node has followed itself to the end. Anything but the one partition of the metadata is
//! UNKNOWN_TOPIC_OR_PARTITION; while nobody leads it is NOT_CONTROLLER.
//!
//! A read-only follower names its configured leader, and itself as an observer. While it cannot reach the leader, it names none. A tagged
//! field says for how long.
//!
//! Learners are listed as observers. A tagged field asks for the report of `chronik_wire::members` as well.
//!
//! KIP-595, KIP-836 (times), KIP-853 (directories, and where to reach the voters: here the listener for clients).

use chronik_runtime::clock::now_ms;
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::metadata::topic_name::METADATA_TOPIC;
use chronik_wire::members::MemberCommand;
use chronik_wire::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use chronik_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use chronik_wire::{ErrorCode, StrBytes, Uuid, message, of_disk_silence, of_leader_silence, of_thread_silence};

use super::ClusterApis;
use crate::api::common::brokers::{leader_of_all, own, reachable};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeQuorum, ClusterApis, Cluster(Describe));

async fn handle(request: Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let body: DescribeQuorumRequest = request.decode()?;
    let is_metadata = matches!(&body.topics[..], [topic]
        if *topic.topic_name == *METADATA_TOPIC && matches!(&topic.partitions[..], [only] if only.partition_index == 0));
    if request.apis.cluster.as_ref().is_some_and(|cluster| !cluster.leads()) {
        // It would have been passed on if anybody led.
        let error_code = ErrorCode::NotController.code();
        return request.reply(&message!(DescribeQuorumResponse { error_code, error_message: no_text() }));
    }
    let mut response = match is_metadata {
        true if request.apis.config.follows() => followed(&request),
        true => described(&request).await,
        false => unknown(&body, request.version()),
    };
    if MemberCommand::from_fields(&body.unknown_tagged_fields).is_some() {
        // This API only describes, whatever the field asks for.
        response.unknown_tagged_fields =
            request.apis.cluster_client.change_members(MemberCommand::default()).await.to_fields();
    }
    request.reply(&response)
}

fn denied(request: &Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(DescribeQuorumResponse { error_code, error_message: no_text() }))
}

async fn described(request: &Request<'_, ClusterApis>) -> DescribeQuorumResponse {
    let apis = request.apis;
    let (id, reached, image) = (apis.config.node_id, apis.metadata.log_progress(), apis.metadata.image());
    let members = match image.broker(id).filter(|_| apis.cluster.is_none() && apis.disk.hangs()) {
        // A change of the metadata that waits for the disk holds the list.
        Some(own) => vec![(chronik_controller::metadata::raft_id(own.directory_id), true, reached.high_watermark)],
        None => apis.metadata.members().await,
    };
    let members = members.into_iter().filter_map(|(raft_id, votes, log_end_offset)| {
        let broker =
            image.brokers().find(|broker| chronik_controller::metadata::raft_id(broker.directory_id) == raft_id)?;
        let heard_ms = match &apis.cluster {
            Some(cluster) if broker.id != id => cluster.heard_ms_ago(broker.id),
            _ => Some(0),
        };
        Some((broker, votes, log_end_offset, heard_ms))
    });
    let mut response = message!(DescribeQuorumResponse { error_message: no_text() });
    let (mut current_voters, mut observers) = (Vec::new(), Vec::new());
    for (broker, votes, log_end_offset, heard_ms) in members {
        let mut voter = message!(ReplicaState { replica_id: broker.id, log_end_offset });
        if request.version() >= 1 {
            voter.last_fetch_timestamp = heard_ms.map_or(-1, |ago_ms| now_ms() - ago_ms);
            voter.last_caught_up_timestamp =
                if log_end_offset >= reached.high_watermark { voter.last_fetch_timestamp } else { -1 };
        }
        if request.version() >= 2 {
            let silence = match &apis.cluster {
                _ if broker.id == id => apis.disk.silence(),
                Some(cluster) => cluster.silence(broker.id),
                None => None,
            };
            if let Some(silence) = silence {
                let field = if silence.is_thread { of_thread_silence } else { of_disk_silence };
                voter.unknown_tagged_fields = field(silence.silent_ms);
            }
            voter.replica_directory_id = Uuid::from_bytes(broker.directory_id);
            let listener = reachable(&apis.config, &apis.listeners, request.connection, broker).map(|reachable| {
                let name = apis.listeners.of(request.connection).config.name.as_str().into();
                message!(Listener {
                    name,
                    host: reachable.host,
                    port: u16::try_from(reachable.port).unwrap_or_default()
                })
            });
            response.nodes.push(message!(Node { node_id: broker.id, listeners: listener.into_iter().collect() }));
        }
        if votes { current_voters.push(voter) } else { observers.push(voter) }
    }
    let partition = message!(PartitionData {
        error_message: no_text(),
        leader_id: id,
        leader_epoch: reached.term,
        high_watermark: reached.high_watermark,
        current_voters,
        observers,
    });
    response.topics = vec![message!(TopicData { topic_name: METADATA_TOPIC.into(), partitions: vec![partition] })];
    response
}

/// The quorum as a read-only follower knows it.
fn followed(request: &Request<'_, ClusterApis>) -> DescribeQuorumResponse {
    let (apis, image) = (request.apis, request.apis.metadata.image());
    let (leader_id, silence) = (apis.replication.configured_leader_id(&image), apis.replication.leader_silence());
    let leader = leader_id.and_then(|id| image.broker(id));
    let reached = apis.metadata.log_progress();
    let replica = |replica_id, directory_id| {
        let mut replica = message!(ReplicaState { replica_id, log_end_offset: -1 });
        if request.version() >= 2 {
            replica.replica_directory_id = Uuid::from_bytes(directory_id);
        }
        replica
    };
    let mut partition = message!(PartitionData {
        error_message: no_text(),
        leader_id: leader_id.filter(|_| silence.is_none()).unwrap_or(NO_LEADER),
        leader_epoch: reached.term,
        high_watermark: reached.high_watermark,
        current_voters: leader.map(|leader| replica(leader.id, leader.directory_id)).into_iter().collect(),
        observers: vec![replica(apis.config.node_id, apis.directory_id)],
    });
    let silence_ms = silence.map_or(0, |silence| u64::try_from(silence.as_millis()).unwrap_or(u64::MAX));
    partition.unknown_tagged_fields = of_leader_silence(silence_ms);
    let topic = message!(TopicData { topic_name: METADATA_TOPIC.into(), partitions: vec![partition] });
    let mut response = message!(DescribeQuorumResponse { error_message: no_text(), topics: vec![topic] });
    if request.version() >= 2 {
        let listeners = |host: StrBytes, port| vec![message!(Listener { name: "PLAINTEXT".into(), host, port })];
        let own = own(&request.apis.config, &request.apis.listeners, request.connection);
        let port = u16::try_from(own.port).unwrap_or_default();
        response.nodes.push(message!(Node { node_id: own.id, listeners: listeners(own.host, port) }));
        if let (Some(leader), Some((host, port))) = (leader, leader_of_all(&apis.replication, &apis.metadata)) {
            response.nodes.push(message!(Node { node_id: leader.id, listeners: listeners(host.into(), port) }));
        }
    }
    response
}

fn unknown(body: &DescribeQuorumRequest, version: i16) -> DescribeQuorumResponse {
    let error = ErrorCode::UnknownTopicOrPartition;
    let text =
        if version >= 2 { "This server does not host this topic-partition.".into() } else { StrBytes::default() };
    let topics = body.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            message!(PartitionData {
                partition_index: partition.partition_index,
                error_code: error.code(),
                error_message: Some(text.clone()),
            })
        });
        message!(TopicData { topic_name: topic.topic_name.clone(), partitions: partitions.collect() })
    });
    message!(DescribeQuorumResponse { error_message: no_text(), topics: topics.collect() })
}

/// Kafka sends no text here, not null.
fn no_text() -> Option<StrBytes> {
    Some(StrBytes::default())
}
