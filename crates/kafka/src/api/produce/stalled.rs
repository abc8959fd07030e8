//! The partitions whose records an isolated node cannot commit (ADR 0024). Another node may lead them, so their producers get
//! NOT_LEADER_OR_FOLLOWER and ask for the leader.
//!
//! Isolation alone fails no record: a leader that reaches enough followers commits without a metadata leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_controller::cluster::Cluster;
use chronik_replica::partition::Partition;
use chronik_runtime::config::Config;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::errors::Failure;

/// The interval at which a waiting request checks for isolation.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Tracks the partitions with a batch that has waited for a session timeout on an isolated node.
#[derive(Default)]
pub struct StalledPartitions {
    cluster: Option<Arc<Cluster>>,
    session_timeout: Duration,
    /// The end offset and the leader epoch of that batch. Locked only while the node is isolated.
    batches: Mutex<BTreeMap<LogId, (Offset, LeaderEpoch)>>,
}

impl StalledPartitions {
    /// Creates the tracker. Without `cluster`, no partition stalls.
    pub fn new(config: &Config, cluster: Option<Arc<Cluster>>) -> Self {
        let timeout_ms = config.cluster.as_ref().map_or(0, |cluster| cluster.session_timeout_ms);
        StalledPartitions { cluster, session_timeout: Duration::from_millis(timeout_ms), batches: Mutex::default() }
    }

    /// Returns whether a batch that has waited since `since` is to fail.
    pub(super) fn is_overdue(&self, since: Instant, now: Instant) -> bool {
        self.is_isolated() && now.duration_since(since) >= self.session_timeout
    }

    /// Returns whether a commit at `time` shows that the followers still answer. Isolation takes longer to begin.
    pub(crate) fn is_recent(&self, time: Instant) -> bool {
        time.elapsed() < self.session_timeout
    }

    /// Records an overdue batch. Its partition is stalled until the batch is committed.
    pub(super) fn add(&self, id: LogId, end_offset: Offset, leader_epoch: LeaderEpoch) {
        self.batches.lock().insert(id, (end_offset, leader_epoch));
    }

    /// Returns whether the partition is stalled. It then appends no batch with acks=all: each retry of a producer without
    /// idempotence would add a duplicate, which is committed if the followers return.
    pub(super) fn contains(&self, id: LogId, partition: &Partition) -> bool {
        if !self.is_isolated() {
            return false;
        }
        let batch = self.batches.lock().get(&id).copied();
        batch.is_some_and(|(end_offset, leader_epoch)| partition.committed(end_offset, leader_epoch).is_none())
    }

    fn is_isolated(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.is_isolated.load(Ordering::Relaxed))
    }
}

/// Returns the error for a batch of a stalled partition.
pub(super) fn failure() -> Failure {
    let message = "This node reaches neither the followers of the partition nor a metadata leader. Another node may lead \
                   the partition; if none does, check the other nodes.";
    Failure { code: chronik_wire::ErrorCode::NotLeaderOrFollower, message: Some(message.to_owned()) }
}
