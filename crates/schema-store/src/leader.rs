//! Serves the reads and conditional appends of all nodes on the leader of the topic's partition.
//!
//! Nothing else appends to that partition, and all appends run on one thread. So the log cannot grow between the comparison of
//! its end and the append; the leader epoch of the append covers a change of the role in between.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_log::ReadRequest;
use chronik_log::batch::{self, BatchView, ValidBatch};
use chronik_replica::partition::appender::Appender;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::partition::{Partition, PartitionWatch};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_runtime::config::Config;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset, TopicId};
use chronik_state::metadata::CreateTopics;
use chronik_state::partition::leader::Proof;
use tokio::time::timeout;

use crate::copy::Position;
use crate::error::StoreError;
use crate::messages::{Action, LogRequest, LogResponse, Status};
use crate::topic;
use crate::turns::Turns;

/// The longest wait for the followers.
const REPLICAS_TIMEOUT: Duration = Duration::from_secs(3);
/// The batches of one response, unless the first is larger.
const PAGE_BYTES: usize = 1 << 20;

pub(crate) struct LogServer {
    pub(crate) config: Arc<Config>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) appender: Rc<Appender>,
    pub(crate) turns: RefCell<Turns>,
}

impl LogServer {
    pub(crate) async fn serve(&self, request: &LogRequest) -> LogResponse {
        let served = match Action::try_from(request.action) {
            // A change of the metadata is never cancelled.
            Ok(Action::Create) => self.create(false).await.map(|_| Status::Done.into()),
            Ok(Action::ConfirmAbsence) => self.confirm_absence().await,
            Ok(action) => {
                let mut stopping = self.shutdown.stopping();
                tokio::select! {
                    served = self.serve_log(action, request) => served,
                    _ = stopping.wait_for(|stopping| *stopping) => Err(StoreError::stopping()),
                }
            }
            Err(error) => Err(StoreError::unavailable(error)),
        };
        served.unwrap_or_else(|error| LogResponse { cause: error.to_string(), ..Status::Unavailable.into() })
    }

    /// Returns whether the topic existed.
    async fn create(&self, validate_only: bool) -> Result<bool, StoreError> {
        let command = CreateTopics { topics: vec![topic::creatable()], validate_only };
        let results = self.cluster_client.create_topics(self.appender.reactor(), &command).await;
        match results.and_then(|mut results| results.pop().unwrap_or(Ok(()))) {
            Ok(()) => Ok(false),
            Err(error) if error.already_exists() => Ok(true),
            Err(error) => Err(StoreError::unavailable(format!("__schemas cannot be created: {error}"))),
        }
    }

    /// Asks the metadata leader, because the image of this node may be behind.
    async fn confirm_absence(&self) -> Result<LogResponse, StoreError> {
        let is_elsewhere = self.cluster_client.is_in_cluster() && self.create(true).await?;
        match is_elsewhere || topic::exists(&self.metadata.image()) {
            true => Err(StoreError::unavailable("this node has not received the metadata of __schemas yet")),
            false => Ok(Status::Done.into()),
        }
    }

    async fn serve_log(&self, action: Action, request: &LogRequest) -> Result<LogResponse, StoreError> {
        let topic = TopicId(request.topic_id.as_slice().try_into().map_err(StoreError::unavailable)?);
        let position = Position { topic, end_offset: request.end_offset, last_epoch: request.last_epoch };
        let partition = self.partitions.partition(topic::log_of(topic));
        let is_usable = |held: &Arc<Partition>| held.settings().stores_schemas && !held.settings().is_restoring;
        let partition = partition.filter(is_usable).ok_or_else(|| self.not_leader())?;
        if action == Action::ReadReplica {
            return read(&partition, position).await;
        }
        let epoch = partition.epoch_as_leader().ok_or_else(|| self.not_leader())?;
        let response = match action {
            Action::Read => {
                in_time(self.confirm_leadership(&partition, epoch)).await?;
                read(&partition, position).await?
            }
            _ => {
                let batch = BatchView::parse(&request.batch).and_then(BatchView::verify);
                let batch = batch.map_err(StoreError::unavailable)?;
                let is_there = action == Action::AppendAgain && follows(&partition, position, &batch).await?;
                let (status, end_offset) = match is_there {
                    true => (Status::Done, position.end_offset + i64::from(batch.record_count())),
                    false => self.append(&partition, epoch, position, batch, request.node_id)?,
                };
                // Also after a conflict: the sender can only read the other batch when that is committed.
                in_time(committed(&partition, end_offset, epoch)).await?;
                if status == Status::Conflict {
                    self.turns.borrow_mut().on_refusal(request.node_id, steady_ms());
                }
                status.into()
            }
        };
        if partition.leads_since(epoch) { Ok(response) } else { Err(self.not_leader()) }
    }

    /// Returns when the high watermark covers every record that any leader had acknowledged before the call.
    async fn confirm_leadership(&self, partition: &Arc<Partition>, epoch: LeaderEpoch) -> Result<(), StoreError> {
        if partition.is_replicated() && self.config.one_leader.is_none() {
            partition.probe(Proof::NoSuccessor, epoch).proven().await.map_err(|_| self.not_leader())?;
        }
        let watch = PartitionWatch::begin(partition);
        while !partition.high_watermark_is_known() {
            watch.changed().await;
        }
        Ok(())
    }

    /// Returns whether the batch was appended, and the end of the log.
    fn append(
        &self,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        position: Position,
        batch: ValidBatch<'_>,
        sender: BrokerId,
    ) -> Result<(Status, Offset), StoreError> {
        let (mut turns, end_offset) = (self.turns.borrow_mut(), partition.log.log_end_offset());
        if end_offset != position.end_offset || !contains(partition, position) || !turns.is_next(sender, steady_ms()) {
            turns.on_refusal(sender, steady_ms());
            return Ok((Status::Conflict, end_offset));
        }
        turns.on_append(sender);
        let appended = partition.append_internal(batch, now_ms(), false, epoch).map_err(StoreError::unavailable)?;
        self.appender.confirm_at(appended.position, partition, appended.end_offset);
        Ok((Status::Done, appended.end_offset))
    }

    fn not_leader(&self) -> StoreError {
        StoreError::unavailable(format!("node {} does not lead __schemas", self.config.node_id))
    }
}

/// Returns committed batches after `position`.
async fn read(partition: &Arc<Partition>, position: Position) -> Result<LogResponse, StoreError> {
    if !contains(partition, position) {
        return Ok(Status::Diverged.into());
    }
    let (offset, high_watermark) = (position.end_offset, partition.high_watermark());
    let bytes = match offset < high_watermark {
        true => copy(partition, offset, high_watermark, PAGE_BYTES).await?,
        false => Vec::new(),
    };
    let last = batch::batches(&bytes).map_while(Result::ok).last();
    let end_offset = last.map_or(offset, |last| last.last_offset() + 1);
    if end_offset <= offset && offset < high_watermark {
        return Err(StoreError::unavailable(format!("__schemas has no batch at offset {offset}")));
    }
    Ok(LogResponse {
        batches: bytes.into(),
        end_offset,
        last_epoch: epoch_before(partition, end_offset),
        // The high watermark is read again: compaction may have removed a record in favour of one after the first reading.
        is_complete: end_offset >= partition.high_watermark(),
        ..Status::Done.into()
    })
}

/// Returns whether `batch` is the one after `position`.
async fn follows(partition: &Arc<Partition>, position: Position, batch: &BatchView<'_>) -> Result<bool, StoreError> {
    let end_offset = partition.log.log_end_offset();
    if end_offset <= position.end_offset || !contains(partition, position) {
        return Ok(false);
    }
    let bytes = copy(partition, position.end_offset, end_offset, 1).await?;
    Ok(BatchView::parse(&bytes).is_ok_and(|stored| {
        (stored.base_offset(), stored.base_timestamp()) == (position.end_offset, batch.base_timestamp())
            && stored.records() == batch.records()
    }))
}

async fn copy(
    partition: &Arc<Partition>,
    offset: Offset,
    end_offset: Offset,
    max_bytes: usize,
) -> Result<Vec<u8>, StoreError> {
    let request = ReadRequest { offset, max_bytes, end_offset, at_least_one: true, now_ms: now_ms() };
    let copied = partition.copy_batches(request).await;
    copied.map_err(|error| StoreError::unavailable(format!("__schemas cannot be read: {error}")))
}

fn contains(partition: &Partition, position: Position) -> bool {
    (0..=partition.log.log_end_offset()).contains(&position.end_offset)
        && epoch_before(partition, position.end_offset) == position.last_epoch
}

fn epoch_before(partition: &Partition, offset: Offset) -> LeaderEpoch {
    if offset > 0 { partition.log.epoch_at(offset - 1).unwrap_or(-1) } else { -1 }
}

async fn committed(partition: &Partition, end_offset: Offset, epoch: LeaderEpoch) -> Result<(), StoreError> {
    let watch = PartitionWatch::begin(partition);
    loop {
        match partition.committed(end_offset, epoch) {
            Some(result) => return result.map_err(StoreError::unavailable),
            None => watch.changed().await,
        }
    }
}

async fn in_time(wait: impl Future<Output = Result<(), StoreError>>) -> Result<(), StoreError> {
    let waited = timeout(REPLICAS_TIMEOUT, wait).await;
    waited.unwrap_or_else(|_| Err(StoreError::unavailable("the replicas of __schemas do not answer its leader")))
}
