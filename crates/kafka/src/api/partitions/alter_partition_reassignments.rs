//! AlterPartitionReassignments (key 45): partitions move between brokers. Versions 0 and 1.
//!
//! The answer says that a move has begun; it is over when ListPartitionReassignments does not know it any more. Null replicas call one off.
//! Errors, each for its partition: UNKNOWN_TOPIC_OR_PARTITION, INVALID_REPLICA_ASSIGNMENT (also where calling off would take an unclean
//! election), NO_REASSIGNMENT_IN_PROGRESS, INVALID_REPLICATION_FACTOR (from version 1 on, where the number of replicas is to stay).
//!
//! A request without topics may carry a command of `chronik-server cluster` in a tagged field (`chronik_wire::members`), or
//! one of `chronik-server link` (`link_command.rs`).
//!
//! KIP-455, KIP-860 (version 1: `allow_replication_factor_change`).

use std::sync::Arc;

use chronik_state::metadata::{Controller, MetadataError, Reassignment, topic_name};
use chronik_wire::members::MemberCommand;
use chronik_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use chronik_wire::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterPartitionReassignments, PartitionApis, Cluster(Alter));

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: AlterPartitionReassignmentsRequest = request.decode()?;
    if let Some(command) = MemberCommand::from_fields(&body.unknown_tagged_fields).filter(|_| body.topics.is_empty()) {
        let unknown_tagged_fields = request.apis.cluster_client.change_members(command).await.to_fields();
        return request
            .reply(&message!(AlterPartitionReassignmentsResponse { error_message: None, unknown_tagged_fields }));
    }
    if let Some(command) =
        chronik_wire::links::from_fields(&body.unknown_tagged_fields).filter(|_| body.topics.is_empty())
    {
        return request.reply(&super::link_command::serve(&request, &command).await);
    }
    let wanted: Vec<Reassignment> = body
        .topics
        .iter()
        .flat_map(|topic| {
            let name: Arc<str> = topic_name::beginning(&topic.name).into();
            topic.partitions.iter().map(move |partition| Reassignment {
                topic: Arc::clone(&name),
                partition: partition.partition_index,
                replicas: partition.replicas.clone(),
                may_change_count: body.allow_replication_factor_change,
            })
        })
        .collect();
    let mut results = reassign(&request, &wanted).await.into_iter();
    let mut responses = Vec::with_capacity(body.topics.len());
    for topic in &body.topics {
        let partitions = topic.partitions.iter().zip(&mut results);
        let partitions = partitions.map(|(partition, result)| response(partition.partition_index, result)).collect();
        responses.push(message!(ReassignableTopicResponse { name: topic.name.clone(), partitions }));
    }
    request.reply(&message!(AlterPartitionReassignmentsResponse {
        error_message: None,
        allow_replication_factor_change: body.allow_replication_factor_change,
        responses,
    }))
}

fn denied(request: &Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let (body, error) =
        (request.decode::<AlterPartitionReassignmentsRequest>()?, ErrorCode::ClusterAuthorizationFailed);
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| response(asked.partition_index, Err(error.into())));
        message!(ReassignableTopicResponse { name: topic.name, partitions: partitions.collect() })
    });
    let (error_code, responses) = (error.code(), topics.collect());
    request.reply(&message!(AlterPartitionReassignmentsResponse { error_code, error_message: None, responses }))
}

async fn reassign(request: &Request<'_, PartitionApis>, wanted: &[Reassignment]) -> Vec<Result<(), Failure>> {
    let apis = request.apis;
    if apis.config.one_leader.is_some() {
        // Clients of such a leader know no other node, and nobody could lead what left it.
        let error = MetadataError::InvalidReplicaAssignment(
            "Every partition has replicas on this leader and on all followers in its configuration. Fix: change `[replication] followers`".to_owned(),
        );
        return vec![Err(error.into()); wanted.len()];
    }
    let damaged = match apis.metadata.all_damaged_replicas().await {
        Ok(damaged) => damaged,
        Err(error) => return vec![Err(Failure::from(error)); wanted.len()],
    };
    let last_copies = apis.metadata.last_copies();
    let decide = |controller: &Controller| controller.reassign_by_damage(wanted, &damaged, &last_copies);
    match apis.metadata.submit_planned(request.thread(), decide).await {
        Ok(results) => {
            let results = Vec::from_iter(results.into_iter().map(|result| result.map_err(Failure::from)));
            request.note_team_refusals(&results, false);
            results
        }
        Err(error) => vec![Err(Failure::from(error)); wanted.len()],
    }
}

fn response(partition_index: i32, result: Result<(), Failure>) -> ReassignablePartitionResponse {
    let mut response = message!(ReassignablePartitionResponse { partition_index, error_message: None });
    if let Err(failure) = result {
        response.error_code = failure.code.code();
        response.error_message = failure.message.map(StrBytes::from);
    }
    response
}
