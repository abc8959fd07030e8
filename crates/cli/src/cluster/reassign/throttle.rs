//! The throttle of moves, in the configs that Kafka's tool also uses (KIP-73): a rate for each node, and in each topic a
//! list of the `PARTITION:NODE` that obey it as leaders.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Topics};
use chronik_operations::settings::{self, Change, Resource};

use super::plan::Plan;
use crate::connection::Failure;
use crate::partitions::{PartitionId, by_topic};

const RATE: &str = "leader.replication.throttled.rate";
const REPLICAS: &str = "leader.replication.throttled.replicas";
/// The list that throttles all partitions of a topic. It is the operator's own, and stays.
const ALL: &str = "*";

/// Throttles each partition on the given nodes: all that may lead it during its move.
pub(super) async fn set(cluster: &Cluster, leaders: &Plan, bytes_per_second: u64) -> Result<(), Failure> {
    let running = cluster.metadata(Topics::None).await?.brokers;
    let nodes: BTreeSet<&i32> = leaders.values().flatten().filter(|id| running.contains_key(id)).collect();
    for id in nodes {
        change_rate(cluster, *id, Some(bytes_per_second.to_string())).await?;
    }
    change_lists(cluster, leaders).await.map(drop)
}

/// Removes the throttle of these partitions, and the rates once no topic has throttled partitions.
pub(super) async fn remove(cluster: &Cluster, partitions: impl Iterator<Item = &PartitionId>) -> Result<(), Failure> {
    if !change_lists(cluster, &partitions.map(|id| (id.clone(), Vec::new())).collect()).await? {
        return Ok(());
    }
    let metadata = cluster.metadata(Topics::All).await?;
    if lists(cluster, metadata.topics.keys().map(String::as_str)).await?.values().all(String::is_empty) {
        for id in metadata.brokers.into_keys() {
            change_rate(cluster, id, None).await?;
        }
    }
    Ok(())
}

async fn change_rate(cluster: &Cluster, node: i32, value: Option<String>) -> Result<(), Failure> {
    Ok(settings::alter(cluster, &[(Resource::Broker(node), vec![Change { name: RATE.to_owned(), value }])], false)
        .await?)
}

/// Replaces the entries of these partitions. Returns whether a list has changed.
async fn change_lists(cluster: &Cluster, leaders: &Plan) -> Result<bool, Failure> {
    let topics = by_topic(leaders.keys());
    let before = lists(cluster, topics.keys().copied()).await?;
    let changed = before.iter().filter(|(_, list)| *list != ALL).filter_map(|(topic, list)| {
        let own =
            topics.get(topic.as_str())?.iter().map(|index| (*index, leaders[&(topic.clone(), *index)].as_slice()));
        let after = Some(replaced(list, &own.collect())).filter(|after| after != list)?;
        let value = Some(after).filter(|after| !after.is_empty());
        Some((Resource::Topic(topic.clone()), vec![Change { name: REPLICAS.to_owned(), value }]))
    });
    let changed: Vec<_> = changed.collect();
    settings::alter(cluster, &changed, false).await?;
    Ok(!changed.is_empty())
}

fn replaced(list: &str, leaders: &BTreeMap<i32, &[i32]>) -> String {
    let is_replaced = |item: &str| {
        let index = item.split_once(':').and_then(|(index, _)| index.parse().ok());
        index.is_some_and(|index| leaders.contains_key(&index))
    };
    let kept = list.split(',').map(str::trim).filter(|item| !item.is_empty() && !is_replaced(item)).map(str::to_owned);
    let added = leaders.iter().flat_map(|(index, nodes)| nodes.iter().map(move |node| format!("{index}:{node}")));
    kept.chain(added).collect::<Vec<_>>().join(",")
}

async fn lists(cluster: &Cluster, topics: impl Iterator<Item = &str>) -> Result<BTreeMap<String, String>, Failure> {
    let resources: Vec<Resource> = topics.map(|topic| Resource::Topic(topic.to_owned())).collect();
    let described = settings::describe(cluster, &resources, Some(REPLICAS)).await?;
    let list = |configs: Vec<settings::Config>| configs.into_iter().find_map(|config| config.value).unwrap_or_default();
    Ok(described.into_iter().map(|(topic, configs)| (topic, list(configs))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_throttles_of_other_partitions_stay() {
        assert_eq!(replaced("0:1, 1:1,10:2", &BTreeMap::from([(1, &[2, 3][..])])), "0:1,10:2,1:2,1:3");
        assert_eq!(replaced("1:2,1:3", &BTreeMap::from([(1, &[][..])])), "");
    }
}
