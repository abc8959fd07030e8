//! Finds the topics that would accept no records with `acks=all`, by the status of the cluster.

use std::time::Duration;

use chronik_client::{Cluster, Topics};
use chronik_operations::status::{Target, examine, gather};
use chronik_state::health::Health;
use tokio::time::timeout;

use crate::print;
use crate::text::escaped;

/// Returns a sentence for each such topic. Prints a warning if the nodes do not tell `within` this time.
pub(super) async fn find(cluster: &Cluster, topics: &[&str], within: Duration) -> Vec<String> {
    if topics.is_empty() {
        return Vec::new();
    }
    let health = timeout(within.min(cluster.time_left() / 3), Box::pin(health(cluster))).await;
    let Ok(Some(health)) = health else {
        print::remark("warning: the disks and replicas of the topics are not checked: a node has not answered in time");
        return Vec::new();
    };
    let lacks_minimum = health.affected.iter().any(|it| it.min_in_sync.is_none() && topics.contains(&&*it.topic));
    if lacks_minimum || health.problems.iter().any(|problem| problem.code == "NOT_EXAMINED") {
        print::remark(
            "warning: the disks and replicas of the topics are checked only in part, as without DescribeConfigs on them and on \
             the cluster",
        );
    }
    let describe = |topic: &&str| {
        let (partition, obstacle) = health.unwritable.get(*topic)?;
        Some(format!("topic `{}` would accept no records: partition {partition} {obstacle}", escaped(topic)))
    };
    topics.iter().filter_map(describe).collect()
}

async fn health(cluster: &Cluster) -> Option<Health> {
    let brokers = cluster.metadata(Topics::None).await.ok()?.brokers;
    let targets = Vec::from_iter(brokers.values().map(|broker| Target { id: None, address: broker.address() }));
    Some(examine::examine(&gather::gather(&targets, cluster.settings()).await.ok()?))
}
