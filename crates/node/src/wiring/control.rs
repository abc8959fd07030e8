//! Connects the control thread and the disk monitor to the replicas, the coordinators and the Kafka APIs.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use chronik_controller::control::{self, ControlHandlers, ControlHandles};
use chronik_controller::disk_watch::DiskMonitor;
use chronik_controller::handlers::{AlterPartition, LocalReplicas, ReplicaSize, ShareStateHandler, SnapshotStore};
use chronik_controller::messages::{OffsetLag, ShareStateRequest, ShareStateResponse, StoredSnapshot};
use chronik_coordinator::share::ShareCoordinator;
use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::appender;
use chronik_replica::tier;
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::survey::LogReport;
use chronik_wire::members::UnreachableNode;
use futures_util::future::LocalBoxFuture;

use crate::node::Node;

/// Starts the control thread on a member of a cluster. Its reactor is the last one.
pub(crate) fn spawn(node: &Arc<Node>) -> io::Result<Option<JoinHandle<()>>> {
    let Some(cluster) = node.cluster.clone() else { return Ok(None) };
    let handles = ControlHandles {
        config: Arc::clone(&node.config),
        live: Arc::clone(&node.live),
        storage: Arc::clone(&node.storage),
        shutdown: Arc::clone(&node.shutdown),
        metrics: Arc::clone(&node.metrics),
        transport: Arc::clone(&node.transport),
        versions: Arc::clone(&node.versions),
        metadata: Arc::clone(&node.metadata),
        cluster,
    };
    let node = Arc::clone(node);
    let handlers = move || {
        let appender = appender::start(Arc::clone(&node.commit), node.commit.signals().len() - 1);
        let reactor = Rc::clone(appender.reactor());
        let requests = super::apis::create(&node, appender);
        ControlHandlers {
            reactor,
            replicas: Box::new(Replicas(Arc::clone(&node))),
            share_state: Box::new(ShareState {
                coordinator: Arc::clone(&node.share_coordinator),
                thread: requests.thread.clone(),
            }),
            snapshots: Box::new(Snapshots(node)),
            requests,
        }
    };
    control::spawn(handles, Box::new(handlers)).map(Some)
}

/// Starts the thread that detects a hanging disk.
pub(crate) fn spawn_disk_monitor(node: &Arc<Node>) -> io::Result<JoinHandle<()>> {
    let clients = Arc::clone(node);
    let monitor = DiskMonitor {
        config: Arc::clone(&node.config),
        storage: Arc::clone(&node.storage),
        shutdown: Arc::clone(&node.shutdown),
        metadata: Arc::clone(&node.metadata),
        cluster: node.cluster.clone(),
        transport: Arc::clone(&node.transport),
        disk: Arc::clone(&node.disk),
        disconnect_clients: Box::new(move || clients.sockets.shut_down()),
    };
    monitor.spawn()
}

struct Replicas(Arc<Node>);

impl LocalReplicas for Replicas {
    fn ids(&self) -> Vec<LogId> {
        self.0.partitions.ids()
    }

    fn size(&self, log: LogId) -> Option<ReplicaSize> {
        let partition = self.0.partitions.partition(log)?;
        let (bytes, end_offset) = (partition.log.size_bytes(), partition.log.log_end_offset());
        Some(ReplicaSize { bytes, last_epoch: partition.log.epoch_at(end_offset - 1).unwrap_or(-1), end_offset })
    }

    fn lag(&self, log: LogId, offset: Offset) -> OffsetLag {
        self.0.partitions.partition(log).map_or_else(OffsetLag::default, |held| held.group_lag_as_leader(offset))
    }

    fn report_log(&self, log: LogId) -> Option<LogReport> {
        self.0.partitions.partition(log)?.report_log()
    }

    fn hearing(&self) -> Hearing {
        self.0.replication.hearing()
    }

    fn unreachable(&self, image: &Image) -> Vec<UnreachableNode> {
        self.0.replication.observations().unreachable(image)
    }

    fn on_brokers(&self, image: &Image) {
        self.0.replication.on_brokers(self.0.config.node_id, image);
    }

    fn settle_proposals<'a>(&'a self, alter: &'a AlterPartition<'a>) -> LocalBoxFuture<'a, ()> {
        Box::pin(self.0.replication.settle_proposals(&self.0.partitions, async |proposals| alter(proposals).await))
    }
}

struct ShareState {
    coordinator: Arc<ShareCoordinator>,
    thread: ThreadContext,
}

impl ShareStateHandler for ShareState {
    fn serve(&self, request: ShareStateRequest) -> LocalBoxFuture<'_, ShareStateResponse> {
        Box::pin(self.coordinator.serve_peer(&self.thread, request))
    }
}

struct Snapshots(Arc<Node>);

impl SnapshotStore for Snapshots {
    fn store(&self, index: u64, data: Bytes) -> LocalBoxFuture<'_, Option<StoredSnapshot>> {
        Box::pin(tier::snapshot::store(&self.0.tier, index, data))
    }

    fn load(&self, stored: StoredSnapshot) -> LocalBoxFuture<'_, Option<Bytes>> {
        Box::pin(tier::snapshot::load(&self.0.tier, stored))
    }
}
