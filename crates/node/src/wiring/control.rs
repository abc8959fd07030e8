//! Connects the control thread to the replicas, the share coordinator and search.

use std::sync::Arc;

use bytes::Bytes;
use chronik_controller::handlers::{
    AlterPartition, LocalReplicas, ReplicaSize, SearchHandler, ShareStateHandler, SnapshotStore,
};
use chronik_controller::messages::{OffsetLag, Origin, ShareStateRequest, ShareStateResponse, StoredSnapshot};
use chronik_coordinator::share::{ShareCoordinator, SharePartitionManager};
use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::roles::ReplicaManager;
use chronik_replica::tier::{self, TierManager};
use chronik_search::Search;
use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::survey::LogReport;
use chronik_state::metadata::verify::Verified;
use chronik_state::partition::leader::Drained;
use chronik_wire::members::UnreachableNode;
use futures_util::future::LocalBoxFuture;

/// Tells the control thread about this node's replicas.
pub(crate) struct Replicas {
    pub(crate) manager: Arc<ReplicaManager>,
    pub(crate) node_id: i32,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) tier: Arc<TierManager>,
}

impl LocalReplicas for Replicas {
    fn ids(&self) -> Vec<LogId> {
        self.partitions.ids()
    }

    fn size(&self, log: LogId) -> Option<ReplicaSize> {
        let partition = self.partitions.partition(log)?;
        let (bytes, end_offset) = (partition.log.size_bytes(), partition.log.log_end_offset());
        let last_epoch = partition.log.epoch_at(end_offset - 1).unwrap_or(-1);
        Some(ReplicaSize { bytes, last_epoch, end_offset, is_paused: partition.is_paused() })
    }

    fn lag(&self, log: LogId, offset: Offset) -> LocalBoxFuture<'_, OffsetLag> {
        Box::pin(self.partitions.group_lag_as_leader(log, offset))
    }

    fn drain(&self, log: LogId, leader_epoch: LeaderEpoch, next_in_sync: Option<&[BrokerId]>) -> bool {
        let held = self.partitions.partition(log).filter(|held| held.leader_epoch() >= leader_epoch);
        held.is_some_and(|held| held.drain(next_in_sync) == Drained::Done)
    }

    fn report_log(&self, log: LogId) -> Option<LogReport> {
        self.partitions.partition(log)?.report_log()
    }

    fn changes(&self) -> Vec<ReplicaChange> {
        self.manager.changes()
    }

    fn verified(&self) -> Vec<Verified> {
        self.partitions.verifications.reports()
    }

    fn last_copies(&self) -> Vec<(LogId, Offset)> {
        self.tier.last_copies()
    }

    fn awaits_checks(&self, image: &Image) -> bool {
        self.manager.awaits_checks(image)
    }

    fn old_copies(&self) -> Vec<LogId> {
        self.manager.old_copies()
    }

    fn hearing(&self) -> Hearing {
        self.replication.hearing()
    }

    fn unreachable(&self, image: &Image) -> Vec<UnreachableNode> {
        self.replication.observations().unreachable(image)
    }

    fn on_brokers(&self, image: &Image) {
        self.replication.check_brokers(self.node_id, image);
    }

    fn settle_proposals<'a>(&'a self, alter: &'a AlterPartition<'a>) -> LocalBoxFuture<'a, ()> {
        Box::pin(self.replication.settle_proposals(&self.partitions, async |proposals| alter(proposals).await))
    }
}

/// Serves the requests of other nodes to the share coordinator, and to the leader of share partitions.
pub(crate) struct ShareState {
    pub(crate) coordinator: Arc<ShareCoordinator>,
    pub(crate) partitions: Arc<SharePartitionManager>,
    pub(crate) thread: ThreadContext,
}

impl ShareStateHandler for ShareState {
    fn serve(&self, request: ShareStateRequest) -> LocalBoxFuture<'_, ShareStateResponse> {
        if request.asks_leader {
            return Box::pin(async move { self.partitions.serve_as_leader(&request).await });
        }
        Box::pin(self.coordinator.serve_peer(&self.thread, request))
    }
}

/// Serves the searches of other nodes.
pub(crate) struct Searches(pub(crate) Arc<Search>);

impl SearchHandler for Searches {
    fn serve(&self, origin: Origin, body: Bytes) -> LocalBoxFuture<'_, Option<Bytes>> {
        self.0.serve(origin, body)
    }
}

/// Passes large metadata snapshots through the object store.
pub(crate) struct Snapshots(pub(crate) Arc<TierManager>);

impl SnapshotStore for Snapshots {
    fn store(&self, index: u64, data: Bytes) -> LocalBoxFuture<'_, Option<StoredSnapshot>> {
        Box::pin(tier::snapshot::store(&self.0, index, data))
    }

    fn load(&self, stored: StoredSnapshot) -> LocalBoxFuture<'_, Option<Bytes>> {
        Box::pin(tier::snapshot::load(&self.0, stored))
    }
}
