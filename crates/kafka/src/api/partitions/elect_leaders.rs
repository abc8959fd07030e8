//! ElectLeaders (key 43): an operator asks for elections. Versions 0 to 2.
//!
//! Version 0 knows the preferred replica only. Null stands for all partitions, and is answered with every topic and with those
//! partitions alone whose leader changed or could not be elected. Errors, each for its partition:
//! UNKNOWN_TOPIC_OR_PARTITION, ELECTION_NOT_NEEDED (it has the leader already), PREFERRED_LEADER_NOT_AVAILABLE,
//! ELIGIBLE_LEADERS_NOT_AVAILABLE; for a kind of election that does not exist all of it is INVALID_REQUEST.
//!
//! An unclean election waits a few seconds for the running replicas to report their logs, and takes the longest.
//!
//! KIP-183, KIP-460 (kinds).

use std::sync::Arc;
use std::time::Instant;

use chronik_controller::client::LOG_REPORTS_WITHIN;
use chronik_runtime::turn::{PARTITIONS_PER_CHANGE_MAX, Turns};
use chronik_state::ids::PartitionIndex;
use chronik_state::metadata::{ElectionType, Image, topic_name};
use chronik_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use chronik_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ElectLeaders, PartitionApis, Cluster(Alter));

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: ElectLeadersRequest = request.decode_large().await?;
    let all = body.topic_partitions.is_none();
    let mut turns = Turns::default();
    let topics = asked(&body, &request.apis.metadata.image());
    let Some(election) = election(body.election_type) else {
        let message = Some(format!("Unknown election type {}", body.election_type));
        return refuse(&request, &body, &Failure { code: ErrorCode::InvalidRequest, message });
    };
    let mut partitions: Vec<(Arc<str>, PartitionIndex)> = Vec::new();
    for (topic, indexes) in &topics {
        let name: Arc<str> = topic_name::beginning(topic).into();
        partitions.extend(indexes.iter().map(|index| (Arc::clone(&name), *index)));
    }
    let mut results = elect(&request, election, &partitions, &mut turns).await.into_iter();
    let mut told = |index: &PartitionIndex| {
        let result = results.next().expect("one result a partition");
        let needless = matches!(&result, Err(failure) if failure.code == ErrorCode::ElectionNotNeeded);
        (!all || !needless).then(|| partition(*index, result))
    };
    let mut response = message!(ElectLeadersResponse {});
    for (topic, partitions) in &topics {
        let partition_result = partitions.iter().filter_map(&mut told).collect();
        response
            .replica_election_results
            .push(message!(ReplicaElectionResult { topic: topic.clone(), partition_result }));
        turns.steps(partitions.len()).await;
    }
    request.reply_large(response, partitions.len()).await
}

fn denied(request: &Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    refuse(request, &request.decode()?, &ErrorCode::ClusterAuthorizationFailed.into())
}

/// One result for each partition. An error of the metadata ends the request: the rest fails for the same reason.
async fn elect(
    request: &Request<'_, PartitionApis>,
    election: ElectionType,
    partitions: &[(Arc<str>, PartitionIndex)],
    turns: &mut Turns,
) -> Vec<Result<(), Failure>> {
    let mut results = Vec::with_capacity(partitions.len());
    let deadline = Instant::now() + LOG_REPORTS_WITHIN;
    for part in partitions.chunks(PARTITIONS_PER_CHANGE_MAX) {
        let elected = request.apis.cluster_client.elect_leaders(request.thread(), election, part, deadline).await;
        match elected {
            Ok(elected) => results.extend(elected.into_iter().map(|result| result.map_err(Failure::from))),
            Err(error) => {
                results.resize(partitions.len(), Err(Failure::from(error)));
                break;
            }
        }
        turns.end().await;
    }
    results
}

type TopicPartitions = (StrBytes, Vec<PartitionIndex>);

fn asked(body: &ElectLeadersRequest, image: &Image) -> Vec<TopicPartitions> {
    match &body.topic_partitions {
        Some(topics) => topics.iter().map(|asked| (asked.topic.clone(), asked.partitions.clone())).collect(),
        None => image
            .topics()
            .map(|topic| (StrBytes::from(&*topic.name), topic.partitions.iter().map(|(index, _)| *index).collect()))
            .collect(),
    }
}

/// Kafka's numbers (`org.apache.kafka.common.ElectionType`).
fn election(code: i8) -> Option<ElectionType> {
    match code {
        0 => Some(ElectionType::Preferred),
        1 => Some(ElectionType::Unclean),
        _ => None,
    }
}

/// Fails the whole request. The response has only the partitions that the request names.
fn refuse(
    request: &Request<'_, PartitionApis>,
    body: &ElectLeadersRequest,
    failure: &Failure,
) -> Result<Reply, BadRequest> {
    let topics = body.topic_partitions.iter().flatten().map(|asked| {
        let partition_result = asked.partitions.iter().map(|index| partition(*index, Err(failure.clone()))).collect();
        message!(ReplicaElectionResult { topic: asked.topic.clone(), partition_result })
    });
    let error_code = if request.version() >= 1 { failure.code.code() } else { 0 };
    request.reply(&message!(ElectLeadersResponse { error_code, replica_election_results: topics.collect() }))
}

fn partition(partition_id: PartitionIndex, result: Result<(), Failure>) -> PartitionResult {
    let mut response = message!(PartitionResult { partition_id });
    if let Err(failure) = result {
        response.error_code = failure.code.code();
        response.error_message = failure.message.map(StrBytes::from);
    }
    response
}
