//! SyncGroup (key 14): the leader hands out the assignment, every member fetches its share. Versions 0 to 5.
//!
//! Answered when the leader has assigned and the group is in the log.
//!
//! KIP-345 (static members, v3), KIP-559 (protocol type and name are checked if given, and must be given from v5 on).

use chronik_state::group::{Reply as GroupReply, SyncReply, SyncRequest};
use chronik_wire::messages::{SyncGroupRequest, SyncGroupResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::GroupApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(SyncGroup, GroupApis, InHandler);

async fn handle(mut request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: SyncGroupRequest = request.decode()?;
    if request.version() >= 5 && (body.protocol_type.is_none() || body.protocol_name.is_none()) {
        return request.reply(&refused(ErrorCode::InconsistentGroupProtocol));
    }
    if let Err(error) = request.check(Operation::Read, Resource::Group(&body.group_id)) {
        return request.reply(&refused(error));
    }
    let sync = sync_request(&body);
    let group_id = sync.group_id.clone();
    drop(body);
    request.release_frame();
    let asked = request.apis.group_coordinator.ask_until_disconnected(
        request.thread(),
        async { request.connection.disconnect_signal().wait().await },
        group_id.as_str(),
        |groups, ticket, now| match request.apis.group_coordinator.mixed_context(groups, &group_id) {
            Some(context) => groups.on_mixed_sync(ticket, &sync, &context, now),
            None => groups.on_sync(ticket, sync, now),
        },
    );
    let response = match asked.await {
        Ok(GroupReply::Sync(reply)) => response(reply),
        Ok(_) => refused(ErrorCode::UnknownServerError),
        // What the members had agreed on is lost with the former coordinator: they join again. Clients do not expect to hear of loading here.
        Err(ErrorCode::CoordinatorLoadInProgress) => refused(ErrorCode::RebalanceInProgress),
        Err(error) => refused(error),
    };
    request.reply(&response)
}

fn sync_request(body: &SyncGroupRequest) -> SyncRequest {
    let text = |text: &Option<StrBytes>| text.as_ref().map(ToString::to_string);
    SyncRequest {
        group_id: body.group_id.to_string(),
        generation_id: body.generation_id,
        member_id: body.member_id.to_string(),
        group_instance_id: text(&body.group_instance_id),
        protocol_type: text(&body.protocol_type),
        protocol_name: text(&body.protocol_name),
        assignments: body
            .assignments
            .iter()
            .map(|assigned| (assigned.member_id.to_string(), assigned.assignment.to_vec()))
            .collect(),
    }
}

fn response(reply: SyncReply) -> SyncGroupResponse {
    message!(SyncGroupResponse {
        error_code: reply.error.map_or(ErrorCode::None, errors::group).code(),
        protocol_type: reply.protocol_type.map(StrBytes::from),
        protocol_name: reply.protocol_name.map(StrBytes::from),
        assignment: reply.assignment.into(),
    })
}

fn refused(error: ErrorCode) -> SyncGroupResponse {
    message!(SyncGroupResponse { error_code: error.code() })
}
