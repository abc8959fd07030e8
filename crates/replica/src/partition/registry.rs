//! The partitions that this node holds. Looked up by every produce and fetch, changed rarely.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_state::ids::{LogId, PartitionIndex};
use chronik_state::metadata::Image;
use parking_lot::RwLock;
use rustc_hash::FxHashMap;

use super::Partition;
use super::old_copies::OldCopies;
use super::rereads::Rereads;
use super::verifications::Verifications;

/// Power of two; so that lookups of different partitions seldom meet.
const SHARDS: usize = 16;

/// The partitions of which this node has a replica.
pub struct PartitionRegistry {
    is_read_only_follower: bool,
    shards: [RwLock<FxHashMap<LogId, Arc<Partition>>>; SHARDS],
    version: AtomicU64,
    /// Those among them that a move waits for.
    pub verifications: Verifications,
    pub(crate) old_copies: OldCopies,
    pub(crate) rereads: Rereads,
}

/// The reason why this node cannot serve a request for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupError {
    /// The metadata has no such topic or partition.
    UnknownPartition,
    /// This node has no replica, or the request needs the leader.
    NotLeaderOrFollower,
    /// The request needs the leader, and this node is a read-only follower. Its clients take it for the leader, so they must
    /// not retry.
    ReadOnlyFollower,
}

impl PartitionRegistry {
    /// Creates an empty registry. A read-only follower copies all partitions of a configured leader.
    pub fn new(is_read_only_follower: bool) -> Self {
        let (shards, version, verifications, old_copies, rereads) = Default::default();
        PartitionRegistry { is_read_only_follower, shards, version, verifications, old_copies, rereads }
    }

    /// Returns the partition if this node leads it.
    pub fn find_leader(
        &self,
        image: &Image,
        topic: &str,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, LookupError> {
        let replica = self.find_replica(image, topic, index)?;
        match replica.epoch_as_leader() {
            Some(_) => Ok(replica),
            None if self.is_read_only_follower => Err(LookupError::ReadOnlyFollower),
            None => Err(LookupError::NotLeaderOrFollower),
        }
    }

    /// Returns the partition if clients take this node for its leader: it leads, or it is a read-only follower.
    pub fn find_readable(
        &self,
        image: &Image,
        topic: &str,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, LookupError> {
        match self.is_read_only_follower {
            true => self.find_replica(image, topic, index),
            false => self.find_leader(image, topic, index),
        }
    }

    /// Returns this node's replica of the partition, in any role.
    pub fn find_replica(
        &self,
        image: &Image,
        topic: &str,
        index: PartitionIndex,
    ) -> Result<Arc<Partition>, LookupError> {
        let topic = image.topic(topic).ok_or(LookupError::UnknownPartition)?;
        if !topic.partitions.contains_key(&index) {
            return Err(LookupError::UnknownPartition);
        }
        self.partition(LogId { topic: topic.id, partition: index }).ok_or(LookupError::NotLeaderOrFollower)
    }

    /// The partition, if this node holds it.
    pub fn partition(&self, id: LogId) -> Option<Arc<Partition>> {
        self.shard(&id).read().get(&id).map(Arc::clone)
    }

    /// Adds the partition, or replaces the one with its id.
    pub fn insert(&self, partition: Arc<Partition>) {
        self.shard(&partition.id).write().insert(partition.id, partition);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Removes the partition. Requests that hold it run to their end.
    pub fn remove(&self, id: LogId) -> Option<Arc<Partition>> {
        let removed = self.shard(&id).write().remove(&id);
        self.verifications.set_wanted(id, false);
        self.version.fetch_add(1, Ordering::Release);
        removed
    }

    /// Returns a number that changes after each insertion and removal.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// All partitions of this node, in no particular order.
    pub fn ids(&self) -> Vec<LogId> {
        self.shards.iter().flat_map(|shard| shard.read().keys().copied().collect::<Vec<_>>()).collect()
    }

    fn shard(&self, id: &LogId) -> &RwLock<FxHashMap<LogId, Arc<Partition>>> {
        // The topic id is random except for the metadata log's; its last byte spreads well enough.
        let spread = usize::from(id.topic.0[15]) ^ (id.partition as usize);
        &self.shards[spread % SHARDS]
    }
}
