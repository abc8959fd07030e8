//! The first step of a stop: other nodes take over, with every record that this node has acknowledged.

use std::time::Duration;

use chronik_state::partition::leader::Drained;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::node::Node;

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Followers that are not connected for so long have probably stopped too.
const RECONNECT_WITHIN: Duration = Duration::from_secs(2);

/// Returns at once, unless a StatefulSet has scaled the pod away. Then the node serves on until it is removed.
pub(crate) async fn outlast_pod(node: &Node) {
    let is_pod = node.runtime.config.cluster.as_ref().is_some_and(|cluster| cluster.stateful_set.is_some());
    if let Some(cluster) = node.controller.cluster.as_ref().filter(|_| is_pod) {
        cluster.until_released().await;
    }
}

/// Drains the partitions that this node leads, and hands them over if it is in a cluster.
pub(crate) async fn leave(node: &Node) {
    if let Some(journal) = &node.journal {
        tokio::join!(journal.write_last_point(), node.readers.wait_for_point());
    }
    drain(node).await;
    if let Some(cluster) = &node.controller.cluster {
        cluster.leave().await;
    }
}

async fn drain(node: &Node) {
    let deadline = Instant::now() + Duration::from_millis(node.replica.replication.queue().drain_for_stop());
    let registry = &node.replica.partitions;
    let (mut waiting, mut copied_at) = (registry.ids(), Instant::now());
    loop {
        let now = Instant::now();
        waiting.retain(|id| {
            let drained = registry.partition(*id).map_or(Drained::Done, |partition| partition.drain(None));
            if drained == Drained::Copying {
                copied_at = now;
            }
            drained != Drained::Done
        });
        if waiting.is_empty() {
            return;
        }
        if now >= deadline.min(copied_at + RECONNECT_WITHIN) {
            return warn!(
                partitions = waiting.len(),
                "stopping although followers lack records that were acknowledged with acks=1: they are disconnected or too \
                 slow. If such a follower becomes the leader, these records are lost"
            );
        }
        sleep(LOOK_EVERY).await;
    }
}
