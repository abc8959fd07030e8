//! States and members of groups, asked of their coordinators.

use std::collections::BTreeMap;

use chronik_client::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
    consumer_group_describe_response, describe_groups_response,
};
use chronik_client::{Cluster, To, Versions, consumer_assignment, message};

use super::catalogue::Listed;
use super::{share, streams};
use crate::OperationError;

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
) -> Result<BTreeMap<String, Membership>, OperationError> {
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
    // The four responses have the same fields, and no common trait.
    macro_rules! ask {
        ($groups:ident, $request:ident, $ids:ident, $versions:expr, $membership:expr) => {
            if !$groups.is_empty() {
                let request = message!($request { $ids: names(&$groups) });
                let asked = cluster.ask(To::Broker(coordinator), &request, $versions, |response| {
                    response.groups.first().map_or(0, |group| group.error_code)
                });
                let described = asked.await?.groups.into_iter().filter(|group| group.error_code == 0);
                found.extend(described.map(|group| (group.group_id.to_string(), $membership(group))));
            }
        };
    }
    ask!(sharing, ShareGroupDescribeRequest, group_ids, share::DESCRIBE, share::membership);
    ask!(streaming, StreamsGroupDescribeRequest, group_ids, streams::DESCRIBE, streams::membership);
    ask!(classic, DescribeGroupsRequest, groups, DESCRIBE, of_classic);
    ask!(newer, ConsumerGroupDescribeRequest, group_ids, DESCRIBE_CONSUMER, of_consumer);
    Ok(found)
}

fn of_classic(group: describe_groups_response::DescribedGroup) -> Membership {
    let is_consumer = group.protocol_type.as_str() == "consumer";
    let members = group.members.into_iter().map(|member| Member {
        assigned: match is_consumer {
            true => consumer_assignment(member.member_assignment).unwrap_or_default().into_iter().collect(),
            false => BTreeMap::new(),
        },
        ..Member::new(&member.member_id, member.group_instance_id.as_deref(), &member.client_id, &member.client_host)
    });
    Membership {
        state: group.group_state.to_string(),
        assignor: group.protocol_data.to_string(),
        members: members.collect(),
    }
}

fn of_consumer(group: consumer_group_describe_response::DescribedGroup) -> Membership {
    let members = group.members.into_iter().map(|member| Member {
        assigned: member
            .assignment
            .topic_partitions
            .into_iter()
            .map(|topic| (topic.topic_name.to_string(), topic.partitions))
            .collect(),
        ..Member::new(&member.member_id, member.instance_id.as_deref(), &member.client_id, &member.client_host)
    });
    Membership {
        state: group.group_state.to_string(),
        assignor: group.assignor_name.to_string(),
        members: members.collect(),
    }
}
