//! The partitions whose records an isolated node cannot commit (ADR 0024). Another node may lead them, so their producers get
//! NOT_LEADER_OR_FOLLOWER and ask for the leader.
//!
//! Isolation alone fails no record: a leader that reaches enough followers commits without a metadata leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_controller::cluster::Cluster;
use chronik_replica::partition::Partition;
use chronik_runtime::config::Config;
use tokio::time::Instant;

use crate::errors::Failure;

/// The interval at which a waiting request checks for isolation.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Tells which partitions have a batch that has waited for a session timeout on an isolated node.
#[derive(Default)]
pub struct StalledPartitions {
    cluster: Option<Arc<Cluster>>,
    session_timeout: Duration,
}

impl StalledPartitions {
    /// Without `cluster`, no partition stalls.
    pub fn new(config: &Config, cluster: Option<Arc<Cluster>>) -> Self {
        let timeout_ms = config.cluster.as_ref().map_or(0, |cluster| cluster.session_timeout_ms);
        StalledPartitions { cluster, session_timeout: Duration::from_millis(timeout_ms) }
    }

    /// Returns whether a batch that has waited since `since` is to fail.
    pub(super) fn is_overdue(&self, since: Instant, now: Instant) -> bool {
        self.is_isolated() && now.duration_since(since) >= self.session_timeout
    }

    /// Returns whether a commit at `time` shows that the followers still answer. Isolation takes longer to begin.
    pub(crate) fn is_recent(&self, time: Instant) -> bool {
        time.elapsed() < self.session_timeout
    }

    /// Returns whether the partition is stalled. It then appends no batch with acks=all: each retry of a producer without
    /// idempotence would add a duplicate, which is committed if the followers return.
    pub(super) fn contains(&self, partition: &Partition) -> bool {
        self.is_isolated() && partition.is_stalled()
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
