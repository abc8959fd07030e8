//! The offsets that groups have committed.

use std::collections::BTreeMap;

use chronik_client::messages::OffsetFetchRequest;
use chronik_client::messages::offset_fetch_request::OffsetFetchRequestGroup;
use chronik_client::{Cluster, ClusterError, To, Versions, message};

use super::catalogue::Listed;
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::text::escaped;

/// From version 8 on a request names many groups (KIP-709); from 10 on topics go by their ids.
const MANY: Versions = Versions::new(8, 9);
/// From version 2 on no topics means all of them.
const ONE: Versions = Versions::new(2, 7);

/// Offsets by topic and partition.
pub(super) type Offsets = BTreeMap<(String, i32), i64>;

/// All committed offsets of these groups of one coordinator: one request, or one for each group where the broker knows
/// no other way.
pub(super) async fn fetch(
    cluster: &Cluster,
    coordinator: i32,
    groups: &[&Listed],
) -> Result<BTreeMap<String, Offsets>, Failure> {
    if groups.is_empty() {
        return Ok(BTreeMap::new());
    }
    match fetch_many(cluster, coordinator, groups).await {
        Err(Asked::Cluster(ClusterError::Version { .. })) => {
            let mut found = BTreeMap::new();
            for group in groups {
                found.insert(group.name.clone(), fetch_one(cluster, coordinator, &group.name).await?);
            }
            Ok(found)
        }
        found => Ok(found?),
    }
}

enum Asked {
    Cluster(ClusterError),
    Refused(Failure),
}

impl From<Asked> for Failure {
    fn from(asked: Asked) -> Failure {
        match asked {
            Asked::Cluster(error) => error.into(),
            Asked::Refused(failure) => failure,
        }
    }
}

async fn fetch_many(
    cluster: &Cluster,
    coordinator: i32,
    groups: &[&Listed],
) -> Result<BTreeMap<String, Offsets>, Asked> {
    let wanted = groups.iter().map(|group| {
        message!(OffsetFetchRequestGroup { group_id: group.name.as_str().into(), member_epoch: -1, topics: None })
    });
    let request = message!(OffsetFetchRequest { groups: wanted.collect() });
    let answer = cluster.ask(To::Broker(coordinator), &request, MANY, |response| {
        response.groups.first().map_or(0, |group| group.error_code)
    });
    let response = answer.await.map_err(Asked::Cluster)?;
    let mut offsets = BTreeMap::new();
    for group in response.groups {
        let name = group.group_id.to_string();
        check(&name, group.error_code).map_err(Asked::Refused)?;
        let of_group: &mut Offsets = offsets.entry(name).or_default();
        for topic in group.topics {
            let partitions = topic.partitions.iter().map(|found| (found.partition_index, found.committed_offset));
            of_group.extend(committed(&topic.name, partitions));
        }
    }
    Ok(offsets)
}

async fn fetch_one(cluster: &Cluster, coordinator: i32, group: &str) -> Result<Offsets, Failure> {
    let request = message!(OffsetFetchRequest { group_id: group.into(), topics: None });
    let response = cluster.ask(To::Broker(coordinator), &request, ONE, |response| response.error_code).await?;
    check(group, response.error_code)?;
    let mut offsets = Offsets::new();
    for topic in response.topics {
        let partitions = topic.partitions.iter().map(|found| (found.partition_index, found.committed_offset));
        offsets.extend(committed(&topic.name, partitions));
    }
    Ok(offsets)
}

/// A negative offset says that there is none.
fn committed(topic: &str, partitions: impl Iterator<Item = (i32, i64)>) -> impl Iterator<Item = ((String, i32), i64)> {
    partitions.filter(|(_, offset)| *offset >= 0).map(move |(index, offset)| ((topic.to_owned(), index), offset))
}

pub(super) fn check(group: &str, code: i16) -> Result<(), Failure> {
    match code {
        0 => Ok(()),
        code => Err(refusal(format!("the offsets of group `{}` cannot be read", escaped(group)), code, None)),
    }
}
