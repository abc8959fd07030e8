//! Streams groups (KIP-1071). A member reads the input partitions of its active tasks.

use std::collections::BTreeMap;

use chronik_client::Versions;
use chronik_client::messages::streams_group_describe_response::{DescribedGroup, Subtopology, TaskIds};

use super::members::{Member, Membership};

/// The type of these groups in ListGroups.
pub(super) const KIND: &str = "streams";

pub(super) const DESCRIBE: Versions = Versions::new(0, 0);

pub(super) fn membership(group: DescribedGroup) -> Membership {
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
