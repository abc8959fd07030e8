//! The calls from this layer to the layers above it. Each object belongs to one thread.

use std::rc::Rc;

use bytes::Bytes;
use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::survey::LogReport;
use chronik_state::metadata::verify::Verified;
use chronik_state::partition::leader::{Outcome, Proposal};
use chronik_wire::members::UnreachableNode;
use futures_util::future::LocalBoxFuture;

use crate::messages::{OffsetLag, Origin, ShareStateRequest, ShareStateResponse, StoredSnapshot};

/// Serves Kafka requests that arrive without a client connection: forwarded ones, and those between nodes.
pub trait RequestHandler {
    /// Takes a request without its length, and returns the response with its length; `None` if the request is malformed.
    fn serve(self: Rc<Self>, origin: Origin, frame: Bytes) -> LocalBoxFuture<'static, Option<Bytes>>;
}

/// Serves the queries of other nodes to the share coordinator on this node.
pub trait ShareStateHandler {
    /// Answers once the commands of `request` are committed.
    fn serve(&self, request: ShareStateRequest) -> LocalBoxFuture<'_, ShareStateResponse>;
}

/// Serves the searches of other nodes. The records are read on other threads.
pub trait SearchHandler {
    /// Returns `None` if it has not carried out the request. The future is dropped when the sender gives up.
    fn serve(&self, origin: Origin, body: Bytes) -> LocalBoxFuture<'_, Option<Bytes>>;
}

/// Passes metadata snapshots through the object store.
pub trait SnapshotStore {
    /// Uploads the snapshot that ends at `index`. Returns `None` if it has to be sent directly.
    fn store(&self, index: u64, data: Bytes) -> LocalBoxFuture<'_, Option<StoredSnapshot>>;

    /// Downloads a snapshot. Returns `None` if the sender has to send it directly.
    fn load(&self, stored: StoredSnapshot) -> LocalBoxFuture<'_, Option<Bytes>>;
}

/// Sends proposed in-sync sets to the metadata leader, as Kafka's AlterPartition does, and returns their outcomes in order.
/// A proposal without an outcome has to be sent again.
pub type AlterPartition<'a> = dyn Fn(&[(LogId, Proposal)]) -> LocalBoxFuture<'a, Vec<Option<Outcome>>> + 'a;

/// The size and the end of one replica.
pub struct ReplicaSize {
    pub bytes: u64,
    /// The leader epoch of its last record, or −1.
    pub last_epoch: LeaderEpoch,
    pub end_offset: Offset,
    /// It does not catch up, because its disk is nearly full.
    pub is_paused: bool,
}

/// The replicas on this node, as far as heartbeats and the requests of other nodes need them.
pub trait LocalReplicas {
    /// Returns the ids of all replicas.
    fn ids(&self) -> Vec<LogId>;

    /// Returns `None` if this node has no such replica.
    fn size(&self, log: LogId) -> Option<ReplicaSize>;

    /// Returns the lag of a group that has committed `offset`. It is unknown unless this node leads the partition.
    fn lag(&self, log: LogId, offset: Offset) -> LocalBoxFuture<'_, OffsetLag>;

    /// Begins or continues to drain a leadership, and returns whether it may end. False until this node knows of it.
    fn drain(&self, log: LogId, leader_epoch: LeaderEpoch, next_in_sync: Option<&[BrokerId]>) -> bool;

    /// Returns the log of a replica whose partition has no leader, for an election.
    fn report_log(&self, log: LogId) -> Option<LogReport>;

    /// Returns the next requests for replicas whose disk is or was offline.
    fn changes(&self) -> Vec<ReplicaChange>;

    /// Returns the next reports of replicas for whose verification a move waits.
    fn verified(&self) -> Vec<Verified>;

    /// Returns the replicas that know of a loss in the object store, each with the offset from which it keeps lost records.
    fn last_copies(&self) -> Vec<(LogId, Offset)>;

    /// Returns whether the removal of this node has to wait, because the object store has yet to show records of its logs.
    fn awaits_checks(&self, image: &Image) -> bool;

    /// Returns those of these logs that are no replica any more.
    fn old_copies(&self) -> Vec<LogId>;

    /// Returns the leaders whose records do not arrive here, and the number of those whose records do.
    fn hearing(&self) -> Hearing;

    /// Returns the nodes whose `wal` address this node cannot reach.
    fn unreachable(&self, image: &Image) -> Vec<UnreachableNode>;

    /// Makes the replication connections fit the brokers of `image`.
    fn on_brokers(&self, image: &Image);

    /// Passes the in-sync sets that leaders propose to `alter`, and the outcomes back, for as long as the node runs.
    fn settle_proposals<'a>(&'a self, alter: &'a AlterPartition<'a>) -> LocalBoxFuture<'a, ()>;
}
