//! Streams groups (KIP-1071). A member reads the input partitions of its active tasks.

use std::collections::BTreeMap;

use chronik_client::messages::StreamsGroupDescribeRequest;
use chronik_client::messages::streams_group_describe_response::{DescribedGroup, Subtopology, TaskIds};
use chronik_client::{Cluster, To, Versions, message};

use super::catalogue::Listed;
use super::members::{Member, Membership};
use crate::connection::Failure;

/// The type of these groups in ListGroups.
pub(super) const KIND: &str = "streams";

const DESCRIBE: Versions = Versions::new(0, 0);

pub(super) async fn describe(
    cluster: &Cluster,
    coordinator: i32,
    groups: &[&Listed],
) -> Result<Vec<(String, Membership)>, Failure> {
    let group_ids = groups.iter().map(|group| group.name.as_str().into()).collect();
    let request = message!(StreamsGroupDescribeRequest { group_ids });
    let asked = cluster.ask(To::Broker(coordinator), &request, DESCRIBE, |response| {
        response.groups.first().map_or(0, |group| group.error_code)
    });
    let found = asked.await?.groups.into_iter().filter(|group| group.error_code == 0);
    Ok(found.map(|group| (group.group_id.to_string(), membership(group))).collect())
}

fn membership(group: DescribedGroup) -> Membership {
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    let members = group.members.iter().map(|member| Member {
        assigned: inputs(&member.assignment.active_tasks, &subtopologies),
        ..Member::new(&member.member_id, member.instance_id.as_deref(), &member.client_id, &member.client_host)
    });
    Membership { state: group.group_state.to_string(), assignor: String::new(), members: members.collect() }
}

fn inputs(tasks: &[TaskIds], subtopologies: &[Subtopology]) -> BTreeMap<String, Vec<i32>> {
    let mut inputs = BTreeMap::new();
    for task in tasks {
        for subtopology in subtopologies.iter().filter(|known| known.subtopology_id == task.subtopology_id) {
            let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
            let topics = subtopology.source_topics.iter().chain(repartitioned);
            inputs.extend(topics.map(|topic| (topic.to_string(), task.partitions.clone())));
        }
    }
    inputs
}
