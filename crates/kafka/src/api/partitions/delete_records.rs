//! DeleteRecords (key 21): raises the start of a partition's log. Versions 0 to 2.
//!
//! −1 means everything that readers may see. The answer gives the start as it is then (`low_watermark`), and comes when that is on
//! the disks of all live replicas, which must be at least `min.insync.replicas`. Below level 6 followers are not waited for. An offset
//! below the start changes nothing. With a continuous backup, the deletion first waits for its journal to have the records.
//!
//! Errors: REQUEST_TIMED_OUT (the records are gone on the leader, but a failover may bring them back), UNKNOWN_TOPIC_OR_PARTITION, OFFSET_OUT_OF_RANGE (beyond the high
//! watermark, or negative), POLICY_VIOLATION (the topic is compacted only, or a mirror), INVALID_TOPIC_EXCEPTION (the node's own topics).
//!
//! KIP-107.

use std::sync::Arc;
use std::time::Duration;

use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::Partition;
use chronik_replica::partition::probe::{NotLeader, PendingProbe};
use chronik_runtime::reactor::Position;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::{Image, topic_name};
use chronik_state::partition::leader::Proof;
use chronik_state::tier::{Action, Change, Outcome};
use chronik_wire::backup::LogEnd;
use chronik_wire::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use chronik_wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use chronik_wire::{ErrorCode, message};
use tokio::time::{Instant, timeout_at};

use super::PartitionApis;
use crate::authorizer::{Operation, Resource};
use crate::context::Caller;
use crate::errors::{self, BadRequest};
use crate::journal::SAVE_WAIT_MAX;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DeleteRecords, PartitionApis, InHandler);

/// Everything up to the high watermark.
const HIGH_WATERMARK: i64 = -1;
/// Stands where there is an error.
const NO_LOW_WATERMARK: i64 = -1;

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: DeleteRecordsRequest = request.decode()?;
    let timeout = Duration::from_millis(u64::try_from(body.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout;
    let image = request.apis.metadata.image();
    let mut turns = Turns::default();
    let (mut planned, mut ends) = (Vec::with_capacity(body.topics.len()), Vec::new());
    for topic in &body.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let allowed = request.check(Operation::Delete, Resource::Topic(&topic.name));
        for asked in &topic.partitions {
            let plan = allowed.and_then(|()| plan(&request, &image, &topic.name, asked.partition_index, asked.offset));
            ends.extend(plan.as_ref().ok().and_then(Plan::end_to_save));
            partitions.push((asked.partition_index, plan));
            turns.step().await;
        }
        planned.push((topic.name.clone(), partitions));
    }
    if let Some(journal) = request.apis.journal.get().filter(|_| !ends.is_empty()) {
        journal.save(ends, SAVE_WAIT_MAX.min(timeout / 2)).await;
    }
    // All deletions begin before the first is waited for, so that they share syncs and round trips.
    let mut begun = Vec::with_capacity(planned.len());
    for (name, plans) in planned {
        let mut partitions = Vec::with_capacity(plans.len());
        for (index, plan) in plans {
            partitions.push((index, async { delete(&request, &image, plan?).await }.await));
            turns.step().await;
        }
        begun.push((name, partitions));
    }
    let mut topics = Vec::with_capacity(begun.len());
    for (name, deletions) in begun {
        let mut partitions = Vec::with_capacity(deletions.len());
        for (index, deletion) in deletions {
            partitions
                .push(result(index, async { deletion?.finish(request.apis, request.thread(), deadline).await }.await));
            turns.step().await;
        }
        topics.push(message!(DeleteRecordsTopicResult { name, partitions }));
    }
    request.reply(&message!(DeleteRecordsResponse { topics }))
}

/// A permitted deletion of the records before `offset`.
struct Plan {
    partition: Arc<Partition>,
    leader_epoch: i32,
    offset: i64,
}

impl Plan {
    /// The journal has no topic whose restore is unfinished.
    fn end_to_save(&self) -> Option<LogEnd> {
        let (id, end_offset) = (self.partition.id, self.offset);
        let is_wanted = end_offset > self.partition.start_offset() && !self.partition.settings().is_restoring;
        is_wanted.then(|| LogEnd { topic_id: id.topic.0.to_vec(), index: id.partition, end_offset })
    }
}

/// A raised log start that is not durable yet.
struct Deletion {
    low_watermark: i64,
    position: Position,
    followers: Option<PendingProbe>,
}

impl Deletion {
    /// Returns the low watermark when the deletion survives a failover.
    async fn finish(self, apis: &PartitionApis, thread: &ThreadContext, deadline: Instant) -> Result<i64, ErrorCode> {
        thread.until_synced(self.position).await.map_err(|_| ErrorCode::RequestTimedOut)?;
        let Some(followers) = self.followers else { return Ok(self.low_watermark) };
        let mut stopping = apis.shutdown.stopping();
        tokio::select! {
            biased;
            proven = timeout_at(deadline, followers.proven()) => match proven {
                Ok(Ok(())) => Ok(self.low_watermark),
                Ok(Err(NotLeader)) => Err(ErrorCode::NotLeaderOrFollower),
                Err(_) => Err(ErrorCode::RequestTimedOut),
            },
            _ = stopping.wait_for(|stopping| *stopping) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

fn plan(
    request: &Request<'_, PartitionApis>,
    image: &Image,
    topic: &str,
    index: i32,
    offset: i64,
) -> Result<Plan, ErrorCode> {
    let partition = request.apis.partitions.find_leader(image, topic, index).map_err(errors::lookup)?;
    let leader_epoch = partition.epoch_as_leader().ok_or(ErrorCode::NotLeaderOrFollower)?;
    if topic_name::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let is_allowed = match partition.settings().mirror_link {
        Some(_) => request.connection.caller == Caller::Node || partition.settings().is_restoring,
        None => partition.settings().delete || partition.settings().is_restoring,
    };
    if !is_allowed {
        return Err(ErrorCode::PolicyViolation);
    }
    let high_watermark = partition.high_watermark();
    let offset = if offset == HIGH_WATERMARK { high_watermark } else { offset };
    if !(0..=high_watermark).contains(&offset) {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok(Plan { partition, leader_epoch, offset })
}

async fn delete(request: &Request<'_, PartitionApis>, image: &Image, plan: Plan) -> Result<Deletion, ErrorCode> {
    let (apis, thread, Plan { partition, leader_epoch, offset }) = (request.apis, request.thread(), plan);
    if partition.epoch_as_leader() != Some(leader_epoch) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    if partition.settings().tier.is_some() && offset > partition.start_offset() {
        let change = Change { log: partition.id, leader_epoch, action: Action::DeleteBefore(offset) };
        match apis.cluster_client.alter_tier(thread, &change).await {
            Outcome::Committed if partition.leads_since(leader_epoch) => {}
            Outcome::Committed | Outcome::Refused => return Err(ErrorCode::NotLeaderOrFollower),
            Outcome::NotSent | Outcome::Unanswered => return Err(ErrorCode::RequestTimedOut),
        }
    }
    partition.on_delete_records(offset);
    let lsn = partition.log.advance_log_start(offset).map_err(|error| errors::append(&error))?;
    partition.on_log_start();
    let low_watermark = partition.start_offset();
    // The metadata holds the start of a tiered partition.
    let waits = image.is_level_6() && partition.is_replicated() && partition.settings().tier.is_none();
    let needs_segments = partition.log.needs_segments_before(lsn);
    let position = Position::synced(partition.store, lsn, needs_segments);
    Ok(Deletion { low_watermark, position, followers: waits.then(|| partition.probe(Proof::LogStart, leader_epoch)) })
}

fn result(partition_index: i32, deleted: Result<i64, ErrorCode>) -> DeleteRecordsPartitionResult {
    let (low_watermark, error) = match deleted {
        Ok(low_watermark) => (low_watermark, ErrorCode::None),
        Err(error) => (NO_LOW_WATERMARK, error),
    };
    message!(DeleteRecordsPartitionResult { partition_index, low_watermark, error_code: error.code() })
}
