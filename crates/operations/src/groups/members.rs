//! States and members of groups, asked of their coordinators.

use std::collections::BTreeMap;

use chronik_client::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribeGroupsRequest, DescribeGroupsResponse,
    consumer_group_describe_response, describe_groups_response,
};
use chronik_client::{Cluster, ErrorCode, To, Versions, consumer_assignment, message};

use super::catalogue::Listed;
use super::{share, streams};
use crate::connection::Failure;

const DESCRIBE: Versions = Versions::new(0, 5);
const DESCRIBE_CONSUMER: Versions = Versions::new(0, 1);
/// Groups of the protocol of KIP-848.
const CONSUMER: &str = "consumer";

/// State and members of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    pub state: String,
    /// How partitions are given to members, e.g. `range`; may be empty.
    pub assignor: String,
    pub members: Vec<Member>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: String,
    /// `group.instance.id`.
    pub instance: Option<String>,
    pub client: String,
    pub host: String,
    /// Partitions by topic.
    pub assigned: BTreeMap<String, Vec<i32>>,
}

impl Member {
    /// Returns a member without partitions. `host` is an address as Java writes it.
    pub fn new(id: &str, instance: Option<&str>, client: &str, host: &str) -> Self {
        let host = host.trim_start_matches('/').to_owned();
        Member {
            id: id.to_owned(),
            instance: instance.map(str::to_owned),
            client: client.to_owned(),
            host,
            assigned: BTreeMap::new(),
        }
    }
}

/// Asks a coordinator for these groups of its own. Each type of group has its own request.
pub async fn describe(
    cluster: &Cluster,
    coordinator: i32,
    groups: &[&Listed],
) -> Result<BTreeMap<String, Membership>, Failure> {
    let names = |groups: &[&Listed]| groups.iter().map(|group| group.name.as_str().into()).collect::<Vec<_>>();
    let (mut sharing, mut streaming, mut newer, mut classic) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for group in groups.iter().copied() {
        match group.kind.as_str() {
            share::KIND => sharing.push(group),
            streams::KIND => streaming.push(group),
            CONSUMER => newer.push(group),
            _ => classic.push(group),
        }
    }
    let mut found = BTreeMap::new();
    if !sharing.is_empty() {
        found.extend(share::describe(cluster, coordinator, &sharing).await?);
    }
    if !streaming.is_empty() {
        found.extend(streams::describe(cluster, coordinator, &streaming).await?);
    }
    if !classic.is_empty() {
        let request = message!(DescribeGroupsRequest { groups: names(&classic) });
        let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(0, |group| group.error_code);
        let response = cluster.ask(To::Broker(coordinator), &request, DESCRIBE, code).await?;
        found.extend(response.groups.into_iter().filter(|group| group.error_code == 0).map(of_classic));
    }
    if !newer.is_empty() {
        let request = message!(ConsumerGroupDescribeRequest { group_ids: names(&newer) });
        let code =
            |response: &ConsumerGroupDescribeResponse| response.groups.first().map_or(0, |group| group.error_code);
        let response = cluster.ask(To::Broker(coordinator), &request, DESCRIBE_CONSUMER, code).await?;
        let is_found = |code: i16| code == ErrorCode::None.code();
        found.extend(response.groups.into_iter().filter(|group| is_found(group.error_code)).map(of_consumer));
    }
    Ok(found)
}

fn of_classic(group: describe_groups_response::DescribedGroup) -> (String, Membership) {
    let is_consumer = group.protocol_type.as_str() == "consumer";
    let members = group.members.into_iter().map(|member| Member {
        assigned: match is_consumer {
            true => consumer_assignment(member.member_assignment).unwrap_or_default().into_iter().collect(),
            false => BTreeMap::new(),
        },
        ..Member::new(&member.member_id, member.group_instance_id.as_deref(), &member.client_id, &member.client_host)
    });
    let membership = Membership {
        state: group.group_state.to_string(),
        assignor: group.protocol_data.to_string(),
        members: members.collect(),
    };
    (group.group_id.to_string(), membership)
}

fn of_consumer(group: consumer_group_describe_response::DescribedGroup) -> (String, Membership) {
    let members = group.members.into_iter().map(|member| Member {
        assigned: member
            .assignment
            .topic_partitions
            .into_iter()
            .map(|topic| (topic.topic_name.to_string(), topic.partitions))
            .collect(),
        ..Member::new(&member.member_id, member.instance_id.as_deref(), &member.client_id, &member.client_host)
    });
    let membership = Membership {
        state: group.group_state.to_string(),
        assignor: group.assignor_name.to_string(),
        members: members.collect(),
    };
    (group.group_id.to_string(), membership)
}
