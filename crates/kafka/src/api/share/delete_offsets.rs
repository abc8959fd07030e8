//! DeleteShareGroupOffsets (key 92): deletes the progress in whole topics of a share group that has no members. Version 0.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as Topic;
use chronik_wire::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use chronik_wire::{ErrorCode, Uuid, message};

use super::{ShareApis, check_enabled, error_fields, failure};
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DeleteShareGroupOffsets, ShareApis, InHandler);

async fn handle(request: Request<'_, ShareApis>) -> Result<Reply, BadRequest> {
    let body: DeleteShareGroupOffsetsRequest = request.decode_large().await?;
    let topics = delete(&request, &body).await;
    let (error_code, error_message) = error_fields(&request, topics.as_ref().err());
    let response =
        message!(DeleteShareGroupOffsetsResponse { error_code, error_message, responses: topics.unwrap_or_default() });
    request.reply_large(response, body.topics.len()).await
}

async fn delete(
    request: &Request<'_, ShareApis>,
    body: &DeleteShareGroupOffsetsRequest,
) -> Result<Vec<Topic>, Failure> {
    check_enabled(request)?;
    request.check(Operation::Delete, Resource::Group(&body.group_id))?;
    let (apis, group_id) = (request.apis, body.group_id.as_str());
    if group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    apis.group_coordinator
        .look(request.thread(), group_id, |groups| groups.check_share_group_empty(group_id))
        .await??;
    let image = apis.metadata.image();
    let id_of = |name: &str| request.access().topic(Operation::Read, &image, name).map(|topic| topic.id);
    let ids: BTreeMap<_, _> =
        body.topics.iter().map(|topic| (topic.topic_name.as_str(), id_of(&topic.topic_name))).collect();
    let selected: BTreeSet<_> = ids.values().flatten().copied().collect();
    let deleted = apis.share_coordinator.delete_offsets(request.thread(), group_id, |id| selected.contains(id)).await?;
    let topics = ids.into_iter().map(|(name, id)| {
        let refusal = match id {
            Ok(id) if deleted.contains(&id) => None,
            Ok(_) => Some(failure(ErrorCode::UnknownTopicOrPartition, "The group has no offsets in this topic.")),
            Err(error) => Some(error.into()),
        };
        let (error_code, error_message) = error_fields(request, refusal.as_ref());
        let topic_id = Uuid::from_bytes(id.unwrap_or_default().0);
        message!(Topic { topic_name: name.into(), topic_id, error_code, error_message })
    });
    Ok(topics.collect())
}
