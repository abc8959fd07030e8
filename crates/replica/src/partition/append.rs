//! Appends a producer's batch to a partition, after its validation (`validate.rs`).

use std::ops::RangeInclusive;
use std::sync::Arc;

use chronik_log::batch::{BatchError, BatchView, ValidBatch};
use chronik_log::records::{AcceptedIds, Faults};
use chronik_log::{Admission, Append, AppendError, LogConfig, SyncClass};
use chronik_runtime::reactor::Position;
use chronik_state::backup::deletion::{FinalEnd, refuses_batch};
use chronik_state::ids::{LeaderEpoch, ProducerId, TimestampMs};
use chronik_state::metadata::configs::{SyncPolicy, TimestampType, TopicSettings};
use chronik_state::partition::leader::NotEnoughReplicas;
use chronik_state::partition::producers::ProducerError;
use thiserror::Error;

use super::Partition;
use super::pending::PendingReplication;
use super::role::Role;
use super::validate::{self, ProduceParams, Validated};

/// The result of an append on the leader, as Kafka's `LogAppendInfo`.
#[derive(Clone, Copy, Debug)]
pub struct AppendInfo {
    pub base_offset: i64,
    /// Exclusive.
    pub end_offset: i64,
    /// −1 unless the topic stamps the time of append.
    pub log_append_time_ms: i64,
    /// The position of the write-ahead log from which this node's copy may be acknowledged.
    pub position: Position,
    pub duplicate: bool,
    /// The leader epoch of the append.
    pub leader_epoch: LeaderEpoch,
}

/// The conditions of an append.
pub(super) struct Terms {
    /// Also while the disk is full.
    pub(super) privileged: bool,
    /// Only in this leadership.
    pub(super) leader_epoch: Option<LeaderEpoch>,
    pub(super) admission: Admission,
}

/// The reason why a batch was not appended. The Kafka layer maps it to an error code.
#[derive(Debug, Error)]
pub enum ProduceError {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Corrupt(BatchError),
    /// Some of its records break a rule of the topic.
    #[error("{}", validate::explain_all(.faults, .timestamps))]
    Records { faults: Faults, timestamps: RangeInclusive<TimestampMs> },
    #[error("the batch has {bytes} bytes, max.message.bytes is {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("the uncompressed records of the batch exceed {limit} bytes, the maximum of the topic (max.decompressed.message.bytes, max.message.bytes)")]
    UnpacksTooLarge { limit: usize },
    #[error("the batch has {bytes} bytes, and a segment can have at most {limit} (segment.bytes)")]
    LargerThanSegment { bytes: usize, limit: u64 },
    #[error("zstd needs version 7 of Produce or later")]
    CompressionNotAllowed,
    #[error("this broker is not the leader of the partition")]
    NotLeader,
    #[error("the topic is being restored from a backup, and accepts records when that is complete")]
    Restoring,
    #[error("the topic is a read-only mirror of link {0}: write to its source, or open it with chronik-server link promote")]
    Mirror(String),
    #[error("the topic is read-only (chronik.read.only): a link may have moved it to another cluster")]
    ReadOnly,
    #[error("the topic is being deleted")]
    Closed,
    #[error("only the schema registry writes this topic; use its REST API")]
    StoresSchemas,
    /// The caller tries again with [`Partition::append_with_ids`].
    #[error("the topic demands schemas (chronik.schema.validate), and the schema registry cannot be read at present")]
    NeedsSchemaIds,
    #[error("{0}")]
    NotEnoughReplicas(#[from] NotEnoughReplicas),
    #[error("a request with a transactional batch needs a transactional id")]
    NoTransactionalId,
    #[error("the batch with these sequence numbers has other records or is deleted: a producer of another cluster may also have the id {0}. Restart this producer")]
    SharedProducerId(ProducerId),
    #[error("the batch may be a duplicate, and the leader cannot read the stored one to compare them. Retry it")]
    OriginalUnreadable,
    #[error("{0}")]
    Producer(#[from] ProducerError),
    #[error("{0}")]
    Log(AppendError),
}

impl Partition {
    /// Appends the one batch that a producer has sent for this partition. `validated` is the result of its validation on another
    /// thread; without it the batch is validated here. Returns `None`, and changes nothing, if that exceeds the budget.
    /// `admission` is `None` for a request without a transactional id.
    pub fn append(
        self: &Arc<Self>,
        records: &[u8],
        params: ProduceParams<'_>,
        validated: Option<Validated>,
        admission: Option<Admission>,
    ) -> Result<Option<AppendInfo>, ProduceError> {
        self.append_with_ids(records, params, validated, admission, None, &mut PendingReplication::default())
    }

    /// As [`Partition::append`], also for a topic that demands one of the `accepted` schemas. The followers get the batch
    /// with the others of `pending`.
    pub fn append_with_ids(
        self: &Arc<Self>,
        records: &[u8],
        params: ProduceParams<'_>,
        validated: Option<Validated>,
        admission: Option<Admission>,
        accepted: Option<&AcceptedIds>,
        pending: &mut PendingReplication,
    ) -> Result<Option<AppendInfo>, ProduceError> {
        let settings = self.settings();
        if params.all_replicas {
            self.check_in_sync()?;
        }
        if settings.is_restoring {
            return self.append_restored(records, validated.is_some(), params.now_ms);
        }
        if settings.stores_schemas {
            return Err(ProduceError::StoresSchemas);
        }
        let (batch, validated) = match validated {
            Some(validated) => (BatchView::parse(records).and_then(BatchView::verify).map_err(ProduceError::Corrupt)?, validated),
            None => match validate::validate_with_ids(records, params, &settings, accepted)? {
                Some(examined) => examined,
                None => return Ok(None),
            },
        };
        let batch = validated.rebuilt.as_ref().map_or(batch, |rebuilt| rebuilt.as_valid());
        if batch.is_transactional() && admission.is_none() {
            return Err(ProduceError::NoTransactionalId);
        }
        let terms = Terms { privileged: false, leader_epoch: None, admission: admission.unwrap_or(Admission::Trusted) };
        self.append_checked(batch, validated.max_timestamp, params.now_ms, &settings, terms, pending).map(Some)
    }

    /// Appends a batch that the node has built itself, without validation, as for acks=all. `privileged`: also while the disk is
    /// full. Fails unless this node has led since `leader_epoch`: the batch must not follow records of another leader.
    pub fn append_internal(
        self: &Arc<Self>,
        batch: ValidBatch<'_>,
        now_ms: i64,
        privileged: bool,
        leader_epoch: LeaderEpoch,
    ) -> Result<AppendInfo, ProduceError> {
        self.append_on_terms(batch, now_ms, Terms { privileged, leader_epoch: Some(leader_epoch), admission: Admission::Trusted })
    }

    /// Returns the end of the log, if this node leads the partition and knows that its topic is being deleted.
    pub fn final_end(&self) -> Option<FinalEnd> {
        let role = self.role.lock();
        let end = FinalEnd::of(self.settings().is_closed, self.last_stable_offset(), self.high_watermark(), self.log.log_end_offset());
        end.filter(|_| matches!(*role, Role::Leader(_)))
    }

    pub(super) fn append_on_terms(self: &Arc<Self>, batch: ValidBatch<'_>, now_ms: i64, terms: Terms) -> Result<AppendInfo, ProduceError> {
        self.check_in_sync()?;
        self.append_checked(batch, batch.max_timestamp(), now_ms, &self.settings(), terms, &mut PendingReplication::default())
    }

    /// The role does not change while the batch gets its place: what another leader wrote there would be followed by what
    /// it did not.
    fn append_checked(
        self: &Arc<Self>,
        batch: ValidBatch<'_>,
        max_timestamp: TimestampMs,
        now_ms: i64,
        settings: &TopicSettings,
        Terms { privileged, leader_epoch: wanted_epoch, admission }: Terms,
        pending: &mut PendingReplication,
    ) -> Result<AppendInfo, ProduceError> {
        let durable = settings.confirms() == SyncPolicy::Commit;
        let sync = if durable { SyncClass::Commit } else { SyncClass::Interval };
        let link = self.link.get();
        let mut role = self.role.lock();
        if wanted_epoch.is_some_and(|wanted| !self.is_led_since(&role, wanted)) {
            return Err(ProduceError::NotLeader);
        }
        let Role::Leader(leader) = &mut *role else { return Err(ProduceError::NotLeader) };
        let leader_epoch = leader.leader_epoch();
        // Read under the role's lock, so that no record follows the moment from which this node describes the config.
        let current = self.settings();
        if refuses_batch(current.is_closed, batch.is_control()) {
            return Err(ProduceError::Closed);
        }
        let appended = match check_writable(&current, batch.is_control()) {
            Ok(()) => self.log.append_checked(batch, max_timestamp, Append { leader_epoch, now_ms, sync, privileged }, admission)?,
            // After a refused retry, the application would send a stored batch to the topic's new cluster too.
            Err(refusal) => self.log.find_duplicate(&batch, sync).ok_or(refusal)?,
        };
        if link.is_some() && !appended.duplicate {
            // On its way to the followers while it is on its way to this node's disk.
            leader.on_log_end(appended.last_offset + 1, pending.steady_ms());
            drop(role);
            pending.push(self, batch.bytes().len());
        }
        Ok(AppendInfo {
            leader_epoch,
            base_offset: appended.base_offset,
            end_offset: appended.last_offset + 1,
            log_append_time_ms: appended.log_append_time_ms,
            position: Position::of(self.store, &appended, durable),
            duplicate: appended.duplicate,
        })
    }
}

impl From<AppendError> for ProduceError {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Producer(error) => ProduceError::Producer(error),
            other => ProduceError::Log(other),
        }
    }
}

/// Fails for a mirror, and for a read-only topic unless the batch is a marker: its open transactions can still end.
pub(super) fn check_writable(settings: &TopicSettings, is_control: bool) -> Result<(), ProduceError> {
    match &settings.mirror_link {
        Some(link) => Err(ProduceError::Mirror(link.clone())),
        None if settings.is_read_only && !is_control => Err(ProduceError::ReadOnly),
        None => Ok(()),
    }
}

/// Returns the topic settings that the log itself needs.
pub fn log_config(settings: &TopicSettings) -> LogConfig {
    LogConfig {
        segment_bytes: settings.segment_bytes,
        segment_ms: i64::try_from(settings.segment_ms).unwrap_or(i64::MAX),
        retention_bytes: or_never(settings.retention_bytes),
        retention_ms: or_never(settings.retention_ms),
        // Tiering applies the retention of its topics itself.
        delete: settings.delete && settings.tier.is_none(),
        log_append_time: settings.timestamp_type == TimestampType::LogAppendTime,
    }
}

/// −1 is the log's word for "without bound".
fn or_never(bound: Option<u64>) -> i64 {
    bound.map_or(-1, |bound| i64::try_from(bound).unwrap_or(i64::MAX))
}
