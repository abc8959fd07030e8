//! The APIs with which Kafka's brokers store the state of share groups (keys 83 to 87).
//!
//! Nodes exchange that state on their own port, so no client can read or change it here. Each partition gets
//! CLUSTER_AUTHORIZATION_FAILED without ClusterAction on the cluster, and otherwise UNSUPPORTED_VERSION.
//!
//! KIP-932.

use chronik_wire::{ApiKey, ErrorCode, StrBytes, message, messages};

use super::ShareApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, denial};
use crate::reply::Reply;
use crate::request::{Api, Request, Rule};

pub(crate) const INITIALIZE: Api<ShareApis> = Api {
    key: ApiKey::InitializeShareGroupState,
    rule: Rule::InHandler,
    handle: |request| Box::pin(initialize(request)),
};
pub(crate) const READ: Api<ShareApis> =
    Api { key: ApiKey::ReadShareGroupState, rule: Rule::InHandler, handle: |request| Box::pin(read(request)) };
pub(crate) const WRITE: Api<ShareApis> =
    Api { key: ApiKey::WriteShareGroupState, rule: Rule::InHandler, handle: |request| Box::pin(write(request)) };
pub(crate) const DELETE: Api<ShareApis> =
    Api { key: ApiKey::DeleteShareGroupState, rule: Rule::InHandler, handle: |request| Box::pin(delete(request)) };
pub(crate) const READ_SUMMARY: Api<ShareApis> = Api {
    key: ApiKey::ReadShareGroupStateSummary,
    rule: Rule::InHandler,
    handle: |request| Box::pin(read_summary(request)),
};

/// Defines the handlers. Their messages have the same fields, in different types.
macro_rules! refuse_each_partition {
    ($($handler:ident: $request:ident, $response:ident, $module:ident::$topic:ident;)*) => {$(
        async fn $handler(request: Request<'_, ShareApis>) -> Result<Reply, BadRequest> {
            let body: messages::$request = request.decode_large().await?;
            let (error_code, text) = refusal(&request);
            let refused = |partition: i32| {
                message!(messages::$module::PartitionResult { partition, error_code, error_message: Some(text.clone()) })
            };
            let results = body.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|asked| refused(asked.partition)).collect();
                message!(messages::$module::$topic { topic_id: topic.topic_id, partitions })
            });
            let items = body.topics.iter().map(|topic| 1 + topic.partitions.len()).sum();
            request.reply_large(message!(messages::$response { results: results.collect() }), items).await
        }
    )*};
}

refuse_each_partition! {
    initialize: InitializeShareGroupStateRequest, InitializeShareGroupStateResponse,
        initialize_share_group_state_response::InitializeStateResult;
    read: ReadShareGroupStateRequest, ReadShareGroupStateResponse, read_share_group_state_response::ReadStateResult;
    write: WriteShareGroupStateRequest, WriteShareGroupStateResponse, write_share_group_state_response::WriteStateResult;
    delete: DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, delete_share_group_state_response::DeleteStateResult;
    read_summary: ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
        read_share_group_state_summary_response::ReadStateSummaryResult;
}

/// Returns the error code and its message, which is short because each partition repeats it.
fn refusal(request: &Request<'_, ShareApis>) -> (i16, StrBytes) {
    let error =
        request.check(Operation::ClusterAction, Resource::Cluster).err().unwrap_or(ErrorCode::UnsupportedVersion);
    (error.code(), denial(error).unwrap_or("Only nodes can access this state.").into())
}
