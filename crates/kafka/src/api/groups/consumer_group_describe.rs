//! ConsumerGroupDescribe (key 69): the members of consumer groups, with their current and target assignments.
//! Versions 0 and 1.
//!
//! A group of another type is GROUP_ID_NOT_FOUND, upon which clients ask DescribeGroups.
//!
//! KIP-848, KIP-1099 (the protocol of each member, v1).

use std::collections::BTreeSet;

use chronik_state::group::consumer::DescribedMember;
use chronik_state::group::topics;
use chronik_state::metadata::Image;
use chronik_wire::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use chronik_wire::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use chronik_wire::{ErrorCode, StrBytes, Uuid, message};

use super::GroupApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ConsumerGroupDescribe, GroupApis, InHandler);

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: ConsumerGroupDescribeRequest = request.decode()?;
    let mut groups = Vec::new();
    // A repeated name is answered once, since a description is much larger than a name.
    let mut seen = BTreeSet::new();
    for group_id in body.group_ids.iter().filter(|group_id| seen.insert(group_id.as_str())) {
        let mut group = describe(&request, group_id).await.unwrap_or_else(|failure| {
            message!(DescribedGroup {
                error_code: failure.code.code(),
                error_message: failure.message.map(StrBytes::from)
            })
        });
        group.group_id = group_id.clone();
        if body.include_authorized_operations && group.error_code == ErrorCode::None.code() {
            group.authorized_operations = request.access().operations(Resource::Group(group_id));
        }
        groups.push(group);
    }
    request.reply(&message!(ConsumerGroupDescribeResponse { groups }))
}

async fn describe(request: &Request<'_, GroupApis>, group_id: &str) -> Result<DescribedGroup, Failure> {
    let apis = request.apis;
    apis.group_coordinator.check_consumer_protocol()?;
    request.check(Operation::Describe, Resource::Group(group_id))?;
    if group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let settings = apis.group_configs.consumer_group_settings(group_id);
    let group = apis
        .group_coordinator
        .look(request.thread(), group_id, |groups| groups.describe_consumer_group(group_id, &settings))
        .await??;
    let image = apis.metadata.image();
    let members: Vec<_> = group.members.into_iter().map(|described| member(described, &image)).collect();
    let assignments = members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics = assignments.flat_map(|assignment| &assignment.topic_partitions);
    request.access().check_describe_topics(topics.map(|topic| topic.topic_name.as_str()))?;
    Ok(message!(DescribedGroup {
        group_state: group.state.name().into(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor.into(),
        members,
    }))
}

fn member(described: DescribedMember, image: &Image) -> Member {
    let member = &described.member;
    message!(Member {
        member_id: described.member_id.into(),
        instance_id: member.instance_id.clone().map(StrBytes::from),
        rack_id: member.rack_id.clone().map(StrBytes::from),
        member_epoch: described.member_epoch,
        client_id: member.client_id.clone().into(),
        client_host: member.client_host.clone().into(),
        subscribed_topic_names: member.topics.iter().cloned().map(StrBytes::from).collect(),
        subscribed_topic_regex: Some(member.pattern.clone().into()),
        assignment: named(described.assignment, image),
        target_assignment: named(described.target, image),
        member_type: member.classic.is_none().into(),
    })
}

/// Leaves out deleted topics.
fn named(assignment: topics::Assignment, image: &Image) -> Assignment {
    let topics = assignment.into_iter().filter_map(|(id, partitions)| {
        Some(message!(TopicPartitions {
            topic_id: Uuid::from_bytes(id.0),
            topic_name: image.topic_by_id(id)?.name.to_string().into(),
            partitions: Vec::from_iter(partitions),
        }))
    });
    message!(Assignment { topic_partitions: topics.collect() })
}
