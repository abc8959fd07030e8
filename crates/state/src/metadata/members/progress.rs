//! Tells an operator how far the changes of the members are.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Plan;
use super::reconciler::lags;
use crate::health::bytes_text;
use crate::ids::{BrokerId, LogId};
use crate::metadata::record::{NO_LEADER, Transition};
use crate::metadata::{Image, Partition};

/// The work that is left.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Partitions that have arrived at their new places.
    pub partitions_done: usize,
    /// Partitions that move, wait for their move, or are copied to a replaced node.
    pub partitions_left: usize,
    pub bytes_left: u64,
    /// Conditions that hold up the work, each as a sentence.
    pub obstacles: Vec<String>,
}

/// Adds up the moves under way and those of the `remaining` plan. `replica_bytes` returns the size of one replica.
pub fn progress(image: &Image, remaining: Option<&Plan>, replica_bytes: &dyn Fn(LogId, BrokerId) -> u64) -> Progress {
    let moving = image.own_moves().count();
    let mut progress = Progress { partitions_done: image.move_origins().count() - moving, ..Progress::default() };
    let is_replaced =
        |id: &BrokerId| image.broker(*id).is_some_and(|node| node.transition == Some(Transition::Replacing));
    let missing_bytes = |log: LogId, partition: &Partition, id: BrokerId| {
        replica_bytes(log, partition.leader).saturating_sub(replica_bytes(log, id))
    };
    let (mut down, mut leaderless, mut unclean, mut diskless) = (BTreeSet::new(), 0, 0, BTreeSet::new());
    let mut verifying = 0;
    // A planned move replaces the one that is under way, as after a cancelled removal.
    let planned: BTreeSet<LogId> = remaining.iter().flat_map(|plan| &plan.moves).map(|planned| planned.log).collect();
    for (log, partition) in image.partitions().filter(|(log, held)| held.moving.is_none() || !planned.contains(log)) {
        let is_copied = |id: &BrokerId| lags(partition, *id) && (partition.adding().contains(id) || is_replaced(id));
        if partition.moving.is_none() && !partition.replicas.iter().any(is_copied) {
            continue;
        }
        progress.partitions_left += 1;
        progress.bytes_left +=
            partition.target().filter(is_copied).map(|id| missing_bytes(log, partition, id)).sum::<u64>();
        leaderless += usize::from(partition.leader == NO_LEADER);
        let has_arrived = partition.moving.is_some() && partition.target().all(|id| partition.in_sync.contains(&id));
        unclean += usize::from(has_arrived && partition.recovering);
        verifying += usize::from(partition.awaits_verification());
        diskless.extend(partition.target().filter(|id| partition.offline.contains(id)));
        down.extend(partition.target().filter(|id| partition.moving.is_some() && !image.is_active(*id)));
    }
    if let Some(plan) = remaining {
        progress.partitions_left += plan.moves.len();
        for planned in &plan.moves {
            let replicas = image.partition(planned.log.topic, planned.log.partition).map(|held| &held.replicas);
            let is_new = |id: &BrokerId| replicas.is_none_or(|replicas| !replicas.contains(id));
            progress.bytes_left += planned.bytes * planned.added().filter(is_new).count() as u64;
        }
        down.extend(&plan.waits_for);
        if plan.stranded_replicas > 0 {
            let (replicas, bytes) = (plan.stranded_replicas, bytes_text(plan.stranded_bytes));
            let text = format!(
                "{replicas} replicas with {bytes} have no running node with room: free disk space or add a node"
            );
            progress.obstacles.push(text);
        }
    }
    // Such a node keeps its vote while the others lack a majority.
    let is_drained = image.brokers().any(|node| node.is_leaving() && !image.has_replicas_on(node.id));
    for node in image.brokers().filter(|node| !node.is_leaving()) {
        let id = node.id;
        if node.raft_id().is_none() {
            progress.obstacles.push(format!("node {id} has not started yet: start it with an empty data directory"));
        } else if node.fenced && matches!(node.transition, Some(Transition::Joining | Transition::Replacing)) {
            progress.obstacles.push(format!("node {id} is admitted but not ready: if that lasts, check its log"));
        } else if down.contains(&id) || (node.fenced && (is_drained || node.transition == Some(Transition::Returning)))
        {
            progress.obstacles.push(format!("node {id} is down: start it, replace it, or remove it with --force"));
        }
    }
    progress.obstacles.extend(diskless.into_iter().map(lack_of_disk));
    if unclean > 0 {
        progress.obstacles.push(format!(
            "{unclean} moves wait for their old replicas, which may have the records that an unclean election has given up. \
             To end one without them, run `cluster move` for its partition and its new nodes: chronik-server cluster move --list"
        ));
    }
    if verifying > 0 {
        progress.obstacles.push(
            "the replicas that stay read their records, or wait for a repair: see chronik-server cluster status".into(),
        );
    }
    if leaderless > 0 {
        progress
            .obstacles
            .push(format!("{leaderless} moving partitions have no leader: see chronik-server cluster status"));
    }
    progress
}

/// Returns the obstacle of a node whose replicas do not catch up, because a disk is nearly full.
pub fn lack_of_space(id: BrokerId) -> String {
    format!(
        "replicas on node {id} lack the disk space to catch up: free space or inodes there, or give them to another node"
    )
}

/// Returns the obstacle of a node whose new replicas are offline.
pub fn lack_of_disk(id: BrokerId) -> String {
    format!("replicas on node {id} have no disk: see chronik-server cluster status")
}
