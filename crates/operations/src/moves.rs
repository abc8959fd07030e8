//! Starts, cancels and lists moves (KIP-455), and measures their progress.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use chronik_client::messages::{
    AlterPartitionReassignmentsRequest, DescribeClusterRequest, ListPartitionReassignmentsRequest,
};
use chronik_client::{Cluster, ClusterError, To, Versions, message};
use chronik_state::metadata::members::FreeDisks;
use futures_util::future::join_all;

use crate::partitions::{self, PartitionId};
use crate::requests::timeout_ms;
use crate::sizes::Sizes;
use crate::{OperationError, refusal};

const REASSIGNMENTS: Versions = Versions::new(0, 0);
/// The version that also lists brokers that are down (KIP-1073).
const DESCRIBE_CLUSTER: Versions = Versions::new(2, 2);

pub type Moves = BTreeMap<PartitionId, Move>;

/// A move that is under way. `replicas` has those from before and after.
#[derive(Clone)]
pub struct Move {
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Move {
    pub fn origin(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }

    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

pub async fn list(cluster: &Cluster) -> Result<Moves, OperationError> {
    let request = message!(ListPartitionReassignmentsRequest { timeout_ms: timeout_ms(cluster), topics: None });
    let response = cluster.ask(To::Controller, &request, REASSIGNMENTS, |response| response.error_code).await?;
    if response.error_code != 0 {
        return Err(refusal(
            "the moves cannot be listed".to_owned(),
            response.error_code,
            response.error_message.as_deref(),
        ));
    }
    let mut moves = Moves::new();
    for topic in response.topics {
        moves.extend(topic.partitions.into_iter().map(|found| {
            let id = (topic.name.to_string(), found.partition_index);
            (id, Move { replicas: found.replicas, adding: found.adding_replicas, removing: found.removing_replicas })
        }));
    }
    Ok(moves)
}

/// Moves each partition to its nodes, or cancels its move. Returns the partitions that were refused.
pub async fn alter(
    cluster: &Cluster,
    changes: &[(&PartitionId, Option<&Vec<i32>>)],
) -> Result<BTreeMap<PartitionId, OperationError>, OperationError> {
    let mut refused = BTreeMap::new();
    if changes.is_empty() {
        return Ok(refused);
    }
    let topics = changes.chunk_by(|(one, _), (other, _)| one.0 == other.0).map(|changes| {
        let partitions = changes.iter().map(|((_, index), replicas)| {
            message!(ReassignablePartition { partition_index: *index, replicas: replicas.cloned() })
        });
        message!(ReassignableTopic { name: changes[0].0.0.as_str().into(), partitions: partitions.collect() })
    });
    let request =
        message!(AlterPartitionReassignmentsRequest { timeout_ms: timeout_ms(cluster), topics: topics.collect() });
    let asked = cluster.ask(To::Controller, &request, REASSIGNMENTS, |response| {
        let first = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        if response.error_code == 0 { first.map_or(0, |partition| partition.error_code) } else { response.error_code }
    });
    let response = asked.await?;
    if response.error_code != 0 {
        return Err(refusal(
            "no partition was changed".to_owned(),
            response.error_code,
            response.error_message.as_deref(),
        ));
    }
    for topic in &response.responses {
        for result in topic.partitions.iter().filter(|result| result.error_code != 0) {
            let id = (topic.name.to_string(), result.partition_index);
            let what = format!("{} was not changed", partitions::named([&id]));
            refused.insert(id, refusal(what, result.error_code, result.error_message.as_deref()));
        }
    }
    Ok(refused)
}

/// Returns the ids of all nodes, also of those that are down; none if the cluster is too old to list these.
pub async fn registered(cluster: &Cluster) -> Result<Option<BTreeSet<i32>>, OperationError> {
    let request = message!(DescribeClusterRequest { endpoint_type: 1, include_fenced_brokers: true });
    match cluster.ask(To::Controller, &request, DESCRIBE_CLUSTER, |response| response.error_code).await {
        Ok(response) => {
            Ok((response.error_code == 0).then(|| response.brokers.iter().map(|broker| broker.broker_id).collect()))
        }
        Err(ClusterError::Version { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The bytes that the new replicas of a partition need, and those that they still lack.
#[derive(Clone, Copy, Default)]
pub struct Progress {
    pub total_bytes: u64,
    pub left_bytes: u64,
}

/// Returns the bytes that the new replicas of each partition lack.
pub async fn bytes_left(cluster: &Cluster, moves: &Moves) -> BTreeMap<PartitionId, u64> {
    progress(cluster, moves).await.into_iter().map(|(id, progress)| (id, progress.left_bytes)).collect()
}

/// Returns the progress of each move. A node that does not answer counts as empty.
pub async fn progress(cluster: &Cluster, moves: &Moves) -> BTreeMap<PartitionId, Progress> {
    let sizes = MoveSizes::ask(cluster, moves).await;
    moves.iter().map(|(id, moving)| (id.clone(), sizes.progress(id, moving))).collect()
}

/// The answers of the nodes that take part in some moves.
pub struct MoveSizes(BTreeMap<i32, Sizes>);

/// A new replica for which its node has no space.
pub struct Misfit {
    pub partition: PartitionId,
    pub node: i32,
    pub needed_bytes: u64,
    /// The space on the node's emptiest disk, after the larger replicas.
    pub free_bytes: u64,
}

impl MoveSizes {
    pub async fn ask(cluster: &Cluster, moves: &Moves) -> Self {
        let nodes: BTreeSet<i32> = moves.values().flat_map(|moving| moving.replicas.iter().copied()).collect();
        let of_node = async |node: &i32| {
            let held = moves.iter().filter(|(_, moving)| moving.replicas.contains(node)).map(|(id, _)| id);
            (*node, Sizes::on_node(cluster, *node, partitions::by_topic(held)).await.unwrap_or_default())
        };
        MoveSizes(join_all(nodes.iter().map(of_node)).await.into_iter().collect())
    }

    pub fn progress(&self, id: &PartitionId, moving: &Move) -> Progress {
        let left_bytes = moving.adding.iter().map(|node| self.left_bytes(id, moving, *node)).sum();
        Progress { total_bytes: self.whole_bytes(id, moving).saturating_mul(moving.adding.len() as u64), left_bytes }
    }

    /// Returns the bytes that the new replicas have.
    pub fn copied_bytes(&self, moves: &Moves) -> u64 {
        let sizes = moves.iter().flat_map(|(id, moving)| moving.adding.iter().map(|node| self.bytes(id, *node)));
        sizes.fold(0, u64::saturating_add)
    }

    /// Returns the nodes that get a replica by these moves, and have replicas that wait for space.
    pub fn paused_nodes(&self, moves: &Moves) -> BTreeSet<i32> {
        let adding = moves.values().flat_map(|moving| moving.adding.iter().copied());
        adding.filter(|node| self.0.get(node).is_some_and(|sizes| sizes.has_paused_replicas)).collect()
    }

    /// Returns whether the disk of this replica does not answer. It may still be in sync.
    pub fn hangs(&self, id: &PartitionId, node: i32) -> bool {
        self.0.get(&node).is_some_and(|sizes| sizes.hanging.contains(id))
    }

    /// Puts the new replicas of all `moves` on the disks of their nodes, and returns the first that does not fit and `is_new`.
    /// Those that are under way come first, and then the largest.
    pub fn misfit(&self, moves: &Moves, is_new: impl Fn(&PartitionId, i32) -> bool) -> Option<Misfit> {
        let mut replicas = Vec::from_iter(moves.iter().flat_map(|(id, moving)| {
            let replica = |node: &i32| (is_new(id, *node), Reverse(self.left_bytes(id, moving, *node)), id, *node);
            Vec::from_iter(moving.adding.iter().map(replica))
        }));
        replicas.sort_unstable();
        let mut disks =
            BTreeMap::from_iter(self.0.iter().map(|(node, sizes)| (*node, FreeDisks::new(&sizes.disk_free_bytes))));
        replicas.into_iter().find_map(|(is_new, Reverse(needed_bytes), id, node)| {
            let disks = disks.get_mut(&node)?;
            let (fits, free_bytes) = (disks.fits(needed_bytes), disks.replica_bytes_max());
            disks.take(needed_bytes);
            (is_new && !fits).then(|| Misfit { partition: id.clone(), node, needed_bytes, free_bytes })
        })
    }

    fn left_bytes(&self, id: &PartitionId, moving: &Move, node: i32) -> u64 {
        self.whole_bytes(id, moving).saturating_sub(self.bytes(id, node))
    }

    fn whole_bytes(&self, id: &PartitionId, moving: &Move) -> u64 {
        moving.replicas.iter().map(|node| self.bytes(id, *node)).max().unwrap_or_default()
    }

    fn bytes(&self, (topic, index): &PartitionId, node: i32) -> u64 {
        self.0.get(&node).and_then(|sizes| sizes.of(topic, *index)).unwrap_or_default()
    }
}
