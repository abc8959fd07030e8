//! The answer to a produce request with acks=all whose records have to come to other nodes first.
//!
//! It is complete but for what becomes of these: each is either committed, which is when the high watermark has passed it, or it
//! fails: too few in-sync replicas were left by then (NOT_ENOUGH_REPLICAS_AFTER_APPEND), another node leads by now
//! (NOT_LEADER_OR_FOLLOWER), or the request's own time is over (REQUEST_TIMED_OUT). Failed is not lost: such a record may still be
//! committed later, as with Kafka. On an isolated node, a record also fails when its partition has stalled (`stalled.rs`).

use std::sync::Arc;

use bytes::BytesMut;
use chronik_replica::partition::lead::NotCommitted;
use chronik_replica::partition::{Partition, Waiter};
use chronik_runtime::reactor::Position;
use chronik_runtime::stores::Store;
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_wire::produce::{PartitionResponse, ProduceResponse};
use chronik_wire::{EncodeError, ErrorCode, RequestHeader};
use tokio::time::Instant;

use super::ProduceApis;
use super::stalled::{self, CHECK_INTERVAL, StalledPartitions};
use crate::api::common::leaders::Leaders;
use crate::context::ConnectionContext;
use crate::errors::Failure;

/// The version from which a refusal says who leads instead.
const LEADERS_VERSION: i16 = 10;

/// One batch that waits.
pub(crate) struct Open {
    /// The index among the response's partitions.
    pub index: usize,
    pub partition: Arc<Partition>,
    pub(crate) end_offset: Offset,
    pub leader_epoch: LeaderEpoch,
    /// False for acks=1, which waits only while the leader drains for a handover.
    pub(crate) needs_commit: bool,
}

impl Open {
    fn outcome(&self) -> Option<Result<(), NotCommitted>> {
        match self.needs_commit {
            true => self.partition.committed(self.end_offset, self.leader_epoch),
            false => self.partition.survives_handover(self.end_offset, self.leader_epoch),
        }
    }
}

/// A batch that waits for a further store of this node, which may go offline instead.
pub(crate) struct Unwritten {
    /// The index among the response's partitions.
    pub index: usize,
    pub store: Arc<Store>,
    pub position: Position,
}

/// What an answer waits for.
pub(crate) struct Waits {
    pub open: Vec<Open>,
    pub unwritten: Vec<Unwritten>,
    /// The log position for the part of the request that needs no other node.
    pub position: Option<Position>,
    pub(crate) deadline: Instant,
    /// Known to every partition that is open.
    pub(crate) waiter: Arc<Waiter>,
}

/// See the module.
pub(crate) struct Committing {
    response: ProduceResponse,
    header: RequestHeader,
    waits: Waits,
    appended: Instant,
}

impl Committing {
    pub(crate) fn begin(response: ProduceResponse, header: RequestHeader, waits: Waits) -> Box<Self> {
        waits.open.iter().for_each(|open| open.partition.wait(&waits.waiter, open.index));
        Box::new(Committing { response, header, waits, appended: Instant::now() })
    }

    /// Looks what has become of its records; true if nothing is open any more.
    pub(crate) fn is_decided(&mut self, stalled: &StalledPartitions) -> bool {
        let now = Instant::now();
        let (is_late, is_overdue) = (self.waits.deadline <= now, stalled.is_overdue(self.appended, now));
        self.decide(|open| match open.outcome() {
            Some(became) => Some(became.map_err(Failure::from)),
            None if is_overdue => {
                open.partition.stall(open.end_offset, open.leader_epoch);
                Some(Err(stalled::failure()))
            }
            None => is_late.then(|| Err(NotCommitted::TimedOut.into())),
        });
        self.decide_unwritten(Store::is_offline);
        self.waits.open.is_empty() && self.waits.unwritten.is_empty()
    }

    /// Returns the positions in all stores at which it has to be looked at again.
    pub(crate) fn positions(&self) -> impl Iterator<Item = Position> {
        self.waits.unwritten.iter().map(|batch| batch.position).chain(self.waits.position)
    }

    /// Returns whether a decided request has succeeded for all its partitions.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.response.partitions.iter().all(|partition| partition.error == ErrorCode::None)
    }

    /// How far this node's log must have come besides.
    pub(crate) fn position(&self) -> Option<Position> {
        self.waits.position
    }

    /// The node stops: whoever leads next is to be asked.
    pub(crate) fn give_up(&mut self) {
        self.decide_unwritten(|_| true);
        self.decide(|open| {
            let became = open.outcome();
            Some(became.unwrap_or(Err(NotCommitted::NotLeader)).map_err(Failure::from))
        });
    }

    /// When it has to be looked at again at the latest; never once it waits for this node alone, which tells.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        (!self.waits.open.is_empty()).then(|| self.waits.deadline.min(Instant::now() + CHECK_INTERVAL))
    }

    /// The answer, behind what is in `out`.
    pub(crate) fn encode(
        mut self,
        apis: &ProduceApis,
        connection: &ConnectionContext,
        out: &mut BytesMut,
    ) -> Result<(), EncodeError> {
        encode(std::mem::replace(&mut self.response, EMPTY), &self.header, apis, connection, out)
    }

    fn decide_unwritten(&mut self, is_given_up: impl Fn(&Store) -> bool) {
        self.waits.unwritten.retain(|Unwritten { index, store, position }| {
            let waits = !position.is_reached(&store.commit);
            let fails = waits && is_given_up(store);
            if fails {
                let partition = &mut self.response.partitions[*index];
                *partition = failed(partition.index, NotCommitted::NotLeader.into());
            }
            waits && !fails
        });
    }

    fn decide(&mut self, decide: impl Fn(&Open) -> Option<Result<(), Failure>>) {
        let (response, Waits { open, waiter, .. }) = (&mut self.response, &mut self.waits);
        open.retain(|open| {
            let Some(became) = decide(open) else { return true };
            open.partition.stop_waiting(waiter, open.index);
            if let Err(error) = became {
                let partition = &mut response.partitions[open.index];
                *partition = failed(partition.index, error);
            }
            false
        });
    }
}

/// The connection is gone: nobody is to be told.
impl Drop for Committing {
    fn drop(&mut self) {
        self.waits.open.iter().for_each(|open| open.partition.stop_waiting(&self.waits.waiter, open.index));
    }
}

const EMPTY: ProduceResponse =
    ProduceResponse { topics: Vec::new(), partitions: Vec::new(), throttle_time_ms: 0, node_endpoints: Vec::new() };

fn failed(index: i32, failure: Failure) -> PartitionResponse {
    PartitionResponse {
        error_message: failure.message.map(String::into_boxed_str),
        ..PartitionResponse::failed(index, failure.code)
    }
}

/// Writes an answer behind what is in `out`; where it says that this node does not lead, it says who does.
pub(crate) fn encode(
    mut response: ProduceResponse,
    header: &RequestHeader,
    apis: &ProduceApis,
    connection: &ConnectionContext,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    if let Some(failed) = response.partitions.iter().find(|partition| partition.error != ErrorCode::None) {
        connection.note_failure();
        connection.meter.on_produce_error(failed.error);
    }
    let refused = |partition: &PartitionResponse| partition.error == ErrorCode::NotLeaderOrFollower;
    if header.api_version >= LEADERS_VERSION && response.partitions.iter().any(refused) {
        let image = apis.metadata.image();
        let mut leaders = Leaders::of(&apis.config, &apis.partitions, &image);
        let mut partitions = response.partitions.iter_mut();
        for (topic, count) in &response.topics {
            for partition in partitions.by_ref().take(*count).filter(|partition| refused(partition)) {
                partition.current_leader = leaders.name(topic, partition.index);
            }
        }
        response.node_endpoints = leaders.endpoints(&apis.listeners, connection);
    }
    response.encode(out, header)
}
