//! The offsets that groups have committed.

use std::collections::BTreeMap;

use chronik_client::messages::offset_fetch_request::OffsetFetchRequestGroup;
use chronik_client::messages::{OffsetFetchRequest, OffsetFetchResponse};
use chronik_client::{Cluster, ClusterError, To, Versions, message};
use chronik_units::text::escaped;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::catalogue::Listed;
use crate::requests::IN_FLIGHT_MAX;
use crate::{OperationError, refusal};

/// From version 8 on a request names many groups (KIP-709); from 10 on topics go by their ids.
const MANY: Versions = Versions::new(8, 9);
/// From version 2 on no topics means all of them.
const ONE: Versions = Versions::new(2, 7);
/// Groups of one request.
const GROUPS_MAX: usize = 1000;

/// Offsets by topic and partition.
pub type Offsets = BTreeMap<(String, i32), i64>;
/// The offsets of each group, or the reason why they cannot be read.
pub type ByGroup = BTreeMap<String, Result<Offsets, OperationError>>;

/// All committed offsets of these groups of one coordinator: a few requests, or one for each group where the broker
/// knows no other way.
pub async fn fetch(
    cluster: &Cluster,
    coordinator: i32,
    groups: &[&Listed],
) -> Result<BTreeMap<String, Offsets>, OperationError> {
    let found = fetch_each(cluster, coordinator, groups).await?;
    found.into_iter().map(|(name, offsets)| Ok((name, offsets?))).collect()
}

/// The same, where the refusal of a group concerns only that group.
pub async fn fetch_each(cluster: &Cluster, coordinator: i32, groups: &[&Listed]) -> Result<ByGroup, ClusterError> {
    let parts = groups.chunks(GROUPS_MAX).map(|groups| fetch_many(cluster, coordinator, groups));
    match stream::iter(parts).buffered(IN_FLIGHT_MAX).try_concat().await {
        Err(ClusterError::Version { .. }) => {
            let mut found = BTreeMap::new();
            for group in groups {
                found.insert(group.name.clone(), fetch_one(cluster, coordinator, &group.name).await);
            }
            Ok(found)
        }
        found => found,
    }
}

async fn fetch_many(cluster: &Cluster, coordinator: i32, groups: &[&Listed]) -> Result<ByGroup, ClusterError> {
    let wanted = groups.iter().map(|group| {
        message!(OffsetFetchRequestGroup { group_id: group.name.as_str().into(), member_epoch: -1, topics: None })
    });
    let request = message!(OffsetFetchRequest { groups: wanted.collect() });
    let answer = cluster.ask(To::Broker(coordinator), &request, MANY, |response: &OffsetFetchResponse| {
        response.groups.first().map_or(0, |group| group.error_code)
    });
    let response = answer.await?;
    let mut offsets = BTreeMap::new();
    for group in response.groups {
        let name = group.group_id.to_string();
        let mut of_group = Offsets::new();
        for topic in group.topics {
            let partitions = topic.partitions.iter().map(|found| (found.partition_index, found.committed_offset));
            of_group.extend(committed(&topic.name, partitions));
        }
        let of_group = check(&name, group.error_code).map(|()| of_group);
        offsets.insert(name, of_group);
    }
    Ok(offsets)
}

async fn fetch_one(cluster: &Cluster, coordinator: i32, group: &str) -> Result<Offsets, OperationError> {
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

pub fn check(group: &str, code: i16) -> Result<(), OperationError> {
    match code {
        0 => Ok(()),
        code => Err(refusal(format!("the offsets of group `{}` cannot be read", escaped(group)), code, None)),
    }
}
