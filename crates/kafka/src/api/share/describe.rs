//! ShareGroupDescribe (key 77): the members of share groups and their assignments. Version 1.

use std::collections::BTreeSet;

use chronik_runtime::turn::Turns;
use chronik_state::group::share::{ASSIGNOR, CurrentAssignment, ShareGroup};
use chronik_state::metadata::Image;
use chronik_wire::messages::share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use chronik_wire::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use chronik_wire::{StrBytes, Uuid, message};

use super::{ShareApis, check_enabled, error_fields};
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ShareGroupDescribe, ShareApis, InHandler);

async fn handle(request: Request<'_, ShareApis>) -> Result<Reply, BadRequest> {
    let body: ShareGroupDescribeRequest = request.decode_large().await?;
    let (mut groups, mut seen, mut turns) = (Vec::new(), BTreeSet::new(), Turns::default());
    for group_id in body.group_ids.iter().filter(|group_id| seen.insert(group_id.as_str())) {
        let found = find(&request, group_id).await;
        let error = error_fields(&request, found.as_ref().err());
        let with_operations = found.is_ok() && body.include_authorized_operations;
        let mut group = found.unwrap_or_default();
        (group.group_id, (group.error_code, group.error_message)) = (group_id.clone(), error);
        if with_operations {
            group.authorized_operations = request.access().operations(Resource::Group(group_id));
        }
        groups.push(group);
        turns.step().await;
    }
    request.reply_large(message!(ShareGroupDescribeResponse { groups }), seen.len()).await
}

async fn find(request: &Request<'_, ShareApis>, group_id: &str) -> Result<DescribedGroup, Failure> {
    check_enabled(request)?;
    request.check(Operation::Describe, Resource::Group(group_id))?;
    let apis = request.apis;
    let looked = apis.group_coordinator.look(request.thread(), group_id, |groups| {
        groups.share_group(group_id).map(|group| describe(group, &apis.metadata.image()))
    });
    let group = looked.await??;
    let topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
    request.access().check_describe_topics(topics.map(|topic| topic.topic_name.as_str()))?;
    Ok(group)
}

fn describe(group: &ShareGroup, image: &Image) -> DescribedGroup {
    let members = group.members.iter().filter_map(|(member_id, member)| {
        let current = group.current.get(member_id)?;
        Some(message!(Member {
            member_id: member_id.as_str().into(),
            rack_id: member.rack_id.as_deref().map(StrBytes::from),
            member_epoch: current.epoch,
            client_id: member.client_id.as_str().into(),
            client_host: member.client_host.as_str().into(),
            subscribed_topic_names: member.topics.iter().map(|name| name.as_str().into()).collect(),
            assignment: assignment(current, image),
        }))
    });
    message!(DescribedGroup {
        group_state: group.state().name().into(),
        group_epoch: group.epoch.epoch,
        assignment_epoch: group.target_epoch.epoch,
        assignor_name: ASSIGNOR.into(),
        members: members.collect(),
    })
}

fn assignment(current: &CurrentAssignment, image: &Image) -> Assignment {
    let topics = current.partitions.iter().filter_map(|(id, indexes)| {
        let (topic_id, topic_name) = (Uuid::from_bytes(id.0), StrBytes::from(&*image.topic_by_id(*id)?.name));
        Some(message!(TopicPartitions { topic_id, topic_name, partitions: indexes.iter().copied().collect() }))
    });
    message!(Assignment { topic_partitions: topics.collect() })
}
