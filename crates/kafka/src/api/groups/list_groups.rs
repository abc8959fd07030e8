//! ListGroups (key 16): the groups that this node coordinates. Versions 0 to 5.
//!
//! KIP-518 (filter by state, v4), KIP-848 (filter by type, v5). A state or type that nobody knows filters everything out.

use chronik_state::group;
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
use chronik_wire::messages::list_groups_response::ListedGroup;
use chronik_wire::messages::{ListGroupsRequest, ListGroupsResponse};
use chronik_wire::{message, of_offline_coordinators};

use super::GroupApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ListGroups, GroupApis, InHandler);

/// The first version with tagged fields.
const FLEXIBLE: i16 = 3;

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: ListGroupsRequest = request.decode()?;
    let states: Vec<String> = body.states_filter.iter().map(ToString::to_string).collect();
    let types: Vec<String> = body.types_filter.iter().map(ToString::to_string).collect();
    let coordinator = &request.apis.group_coordinator;
    let looked = coordinator.look_everywhere(request.thread(), |groups| groups.list(&states, &types));
    let may_describe = |resource: Resource<'_>| request.access().allows(Operation::Describe, resource);
    let sees_all = may_describe(Resource::Cluster);
    let is_visible = |group: &group::ListedGroup| sees_all || may_describe(Resource::Group(&group.group_id));
    let response = match looked.await {
        Ok(groups) => message!(ListGroupsResponse {
            groups: groups.into_iter().flatten().filter(is_visible).map(listed).collect(),
            unknown_tagged_fields: of_offline_coordinators(
                request.version() >= FLEXIBLE && lacks_coordinator(request.apis)
            ),
        }),
        Err(error) => message!(ListGroupsResponse { error_code: error.code() }),
    };
    request.reply(&response)
}

fn lacks_coordinator(apis: &GroupApis) -> bool {
    let image = apis.metadata.image();
    image.topic(CONSUMER_OFFSETS).is_some_and(|topic| topic.partitions.values().any(|found| found.leader == NO_LEADER))
}

fn listed(group: group::ListedGroup) -> ListedGroup {
    message!(ListedGroup {
        group_id: group.group_id.into(),
        protocol_type: group.protocol_type.into(),
        group_state: group.state.name().into(),
        group_type: group.group_type.name().into(),
    })
}
