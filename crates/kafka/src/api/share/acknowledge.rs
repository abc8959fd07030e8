//! ShareAcknowledge (key 79): accepts, releases or rejects records, and answers when that is stored. Versions 1 and 2.
//!
//! Session epoch −1 closes the share session and releases the member's other records.
//!
//! KIP-1222 (renewal of locks, v2).

use chronik_coordinator::share::session::{Acknowledgements, Session};
use chronik_state::share::CLOSING_EPOCH;
use chronik_wire::message;
use chronik_wire::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use chronik_wire::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};

use super::{
    Outcomes, ShareApis, acknowledgement, by_topic, check_enabled, current_leader, error_fields, log_id, session_key,
    take_denied, with_failures,
};
use crate::api::common::leaders::Leaders;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ShareAcknowledge, ShareApis, InHandler);

async fn handle(request: Request<'_, ShareApis>) -> Result<Reply, BadRequest> {
    let body: ShareAcknowledgeRequest = request.decode_large().await?;
    let response = serve(&request, &body).await.unwrap_or_else(|failure| {
        let (error_code, error_message) = error_fields(&request, Some(&failure));
        message!(ShareAcknowledgeResponse { error_code, error_message })
    });
    request.reply_large(response, body.topics.iter().map(|topic| topic.partitions.len()).sum()).await
}

async fn serve(
    request: &Request<'_, ShareApis>,
    body: &ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, Failure> {
    check_enabled(request)?;
    let (group_id, member_id) = session_key(body.group_id.as_deref(), body.member_id.as_deref())?;
    request.check(Operation::Read, Resource::Group(group_id))?;
    let session = Session::resume(
        &request.apis.share_partitions,
        request.thread(),
        group_id,
        member_id,
        body.share_session_epoch,
    )?;
    let mut acknowledgements = Acknowledgements::new();
    for topic in &body.topics {
        for partition in &topic.partitions {
            let batches = partition.acknowledgement_batches.iter().map(|batch| {
                acknowledgement(batch.first_offset, batch.last_offset, &batch.acknowledge_types, body.is_renew_ack)
            });
            acknowledgements.entry(log_id(topic.topic_id, partition.partition_index)).or_default().extend(batches);
        }
    }
    let mut outcomes = take_denied(request, &mut acknowledgements);
    let empty = acknowledgements.extract_if(.., |_, batches| batches.is_empty());
    outcomes.extend(empty.map(|(id, _)| (id, Ok(()))));
    outcomes
        .extend(with_failures(session.acknowledge(acknowledgements, body.share_session_epoch == CLOSING_EPOCH).await));
    let mut response = response(request, &outcomes);
    if request.version() >= 2 {
        response.acquisition_lock_timeout_ms = session.settings.record_lock_duration_ms;
    }
    Ok(response)
}

fn response(request: &Request<'_, ShareApis>, outcomes: &Outcomes) -> ShareAcknowledgeResponse {
    let image = request.apis.metadata.image();
    let mut leaders = Leaders::of(&request.apis.config, &request.apis.partitions, &image);
    let partitions = outcomes.iter().map(|(&id, outcome)| {
        let (error_code, error_message) = error_fields(request, outcome.as_ref().err());
        let (leader_id, leader_epoch) = current_leader(&mut leaders, id, &[error_code]);
        let current_leader = message!(LeaderIdAndEpoch { leader_id, leader_epoch });
        (id, message!(PartitionData { partition_index: id.partition, error_code, error_message, current_leader }))
    });
    let topics = by_topic(partitions)
        .map(|(topic_id, partitions)| message!(ShareAcknowledgeTopicResponse { topic_id, partitions }));
    let nodes = leaders.endpoints(&request.apis.listeners, request.connection).into_iter();
    let nodes =
        nodes.map(|to| message!(NodeEndpoint { node_id: to.node_id, host: to.host, port: to.port, rack: to.rack }));
    message!(ShareAcknowledgeResponse { responses: topics.collect(), node_endpoints: nodes.collect() })
}
