//! DescribeGroups (key 15): who is in groups, and what each has been assigned. Versions 0 to 6.
//!
//! Members' metadata and assignments are told only of a stable group. A group that does not exist is "Dead" without
//! an error, and from version 6 on GROUP_ID_NOT_FOUND (KIP-1043).
//!
//! KIP-345 (instance ids, v4), KIP-430 (allowed operations, v3).

use std::collections::BTreeSet;

use chronik_state::group::{GroupDescription, GroupState, GroupType, Groups, MemberDescription};
use chronik_wire::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use chronik_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::GroupApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeGroups, GroupApis, InHandler);

/// Nobody asked which.
const NO_OPERATIONS: i32 = i32::MIN;

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: DescribeGroupsRequest = request.decode()?;
    let mut groups = Vec::new();
    // Named twice, answered once: nobody means it, and answers are much larger than questions.
    let mut seen = BTreeSet::new();
    for group_id in body.groups.iter().filter(|group_id| seen.insert(group_id.as_str())) {
        let coordinator = &request.apis.group_coordinator;
        let find =
            |groups: &Groups| groups.describe(group_id).ok_or_else(|| groups.not_found(group_id, GroupType::Classic));
        let looked = match request.check(Operation::Describe, Resource::Group(group_id)) {
            Ok(()) => coordinator.look(request.thread(), group_id, find).await,
            Err(error) => Err(error),
        };
        let mut described = match looked {
            Ok(Ok(description)) => describe(group_id, description),
            Ok(Err(refusal)) => missing(group_id, refusal.message, request.version()),
            Err(error) => failed(group_id, error),
        };
        if body.include_authorized_operations && described.error_code == ErrorCode::None.code() {
            described.authorized_operations = request.access().operations(Resource::Group(group_id));
        }
        groups.push(described);
    }
    request.reply(&message!(DescribeGroupsResponse { groups: groups }))
}

fn describe(group_id: &StrBytes, description: GroupDescription) -> DescribedGroup {
    message!(DescribedGroup {
        group_id: group_id.clone(),
        group_state: description.state.name().into(),
        protocol_type: description.protocol_type.into(),
        protocol_data: description.protocol_name.into(),
        members: description.members.into_iter().map(member).collect(),
        authorized_operations: NO_OPERATIONS,
    })
}

fn member(member: MemberDescription) -> DescribedGroupMember {
    message!(DescribedGroupMember {
        member_id: member.member_id.into(),
        group_instance_id: member.group_instance_id.map(StrBytes::from),
        client_id: member.client_id.into(),
        client_host: member.client_host.into(),
        member_metadata: member.metadata.into(),
        member_assignment: member.assignment.into(),
    })
}

fn missing(group_id: &StrBytes, message: String, version: i16) -> DescribedGroup {
    let mut described = failed(group_id, if version >= 6 { ErrorCode::GroupIdNotFound } else { ErrorCode::None });
    described.group_state = GroupState::Dead.name().into();
    described.error_message = (version >= 6).then(|| message.into());
    described
}

fn failed(group_id: &StrBytes, error: ErrorCode) -> DescribedGroup {
    message!(DescribedGroup {
        error_code: error.code(),
        group_id: group_id.clone(),
        authorized_operations: NO_OPERATIONS,
    })
}
