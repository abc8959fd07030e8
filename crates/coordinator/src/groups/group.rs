//! Stores the decisions of the group machine in `__consumer_offsets`, and replays them.

use std::sync::Arc;

use chronik_controller::metadata::Metadata;
use chronik_log::records::{self, BatchBuilder};
use chronik_log::{AppendError, batch};
use chronik_replica::partition::append::ProduceError;
use chronik_runtime::clock::now_ms;
use chronik_runtime::settings::Settings;
use chronik_state::group::share::ShareRecord;
use chronik_state::group::streams::StreamsRecord;
use chronik_state::group::{Append, Effects, GroupConfig, GroupError, GroupRecord, Groups, Reply, Ticket};
use chronik_state::ids::{Offset, TimestampMs, TopicId};
use chronik_state::metadata::Image;
use chronik_state::partition::producers::ProducerError;

use super::codec::{self, Found};
use crate::group_config::GroupConfigManager;
use crate::internal_topic::{InternalTopic, OFFSETS};
use crate::runtime::{LoadError, Machine, Output, Shard};
use crate::thread::ThreadContext;

/// The handles of the group machines.
pub struct GroupContext {
    pub(super) settings: Arc<Settings>,
    pub(super) metadata: Arc<Metadata>,
    pub(super) configs: Arc<GroupConfigManager>,
}

impl Machine for Groups {
    const TOPIC: InternalTopic = OFFSETS;
    type Effects = Effects;
    type Reply = Reply;
    type Context = GroupContext;

    fn create(context: &GroupContext) -> Self {
        Groups::new(config(&context.settings))
    }

    fn replay_batch(&mut self, batch: &batch::BatchView<'_>, image: &Image) -> Result<(), LoadError> {
        if let Some(marker) = records::marker_of(batch) {
            self.replay_marker(marker.producer_id, marker.commit);
        }
        if batch.is_control() { Ok(()) } else { replay_batch(batch, image, self) }
    }

    fn loaded(&mut self, now: TimestampMs) -> Effects {
        self.on_loaded(now)
    }

    fn activated(thread: &ThreadContext, shard: &Arc<Shard<Self>>) {
        super::consumer::resume(thread, shard);
        super::coordinator::forget_unknown(thread, shard);
        let (configs, now) = (&shard.context().configs, shard.now_ms());
        let session_timeout_ms = |group_id: &str| configs.share_group_settings(group_id).session_timeout_ms;
        let _ = shard.change(thread, now, |groups, _| groups.resume_share_groups(&session_timeout_ms, now));
        let session_timeout_ms = |group_id: &str| configs.streams_group_settings(group_id).session_timeout_ms;
        let _ = shard.change(thread, now, |groups, _| groups.resume_streams_groups(&session_timeout_ms, now));
    }

    fn deadline(&self) -> Option<TimestampMs> {
        self.next_deadline()
    }

    fn deadline_passed(&mut self, now: TimestampMs) -> Effects {
        self.on_deadline(now)
    }

    fn carry_out(&mut self, mut effects: Effects, output: &mut Output<'_, Self>) {
        while let Some(decision) = effects.append.take() {
            let outcome = append(output, &decision);
            output.reply(effects.replies);
            effects = self.on_appended(decision, outcome, output.now);
        }
        output.reply(effects.replies);
    }

    fn resigned(&mut self) -> Vec<(Ticket, Reply)> {
        self.resign()
    }
}

fn config(settings: &Settings) -> GroupConfig {
    GroupConfig {
        session_timeout_ms_min: settings.group_session_timeout_ms_min,
        session_timeout_ms_max: settings.group_session_timeout_ms_max,
        initial_rebalance_delay_ms: settings.group_initial_rebalance_delay_ms,
        size_max: settings.group_members_max,
        offset_metadata_length_max: settings.offset_metadata_bytes_max,
        offsets_retention_ms: settings.offsets_retention_ms,
        offsets_retention_check_interval_ms: settings.offsets_retention_check_interval.as_millis() as i64,
        ..GroupConfig::default()
    }
}

/// One batch for one decision, so that a decision is in the log whole or not at all.
fn append(output: &mut Output<'_, Groups>, append: &Append) -> Result<Offset, GroupError> {
    let (context, partition) = (output.shard.context(), &output.shard.partition);
    let bytes: usize = append.records.iter().map(GroupRecord::bytes).sum();
    let bytes_max = partition.settings().max_message_bytes.max(GroupConfig::default().batch_bytes_max);
    if bytes > bytes_max {
        tracing::warn!(bytes, bytes_max, "the group has too many members or too much metadata to be stored");
        return Err(GroupError::UnknownServerError);
    }
    let is_scarce = partition.log.space_is_scarce();
    let privileged = !append.records.iter().any(|record| is_commit(record) || (is_scarce && !record.is_tombstone()));
    let batch = build(&append.records, &context.metadata.image(), now_ms()).build();
    let base_offset = output.append(batch.as_valid(), privileged).map_err(|error| {
        tracing::warn!(partition = %partition.id, "group records could not be written: {error}");
        refused(&error)
    })?;
    append.records.iter().for_each(tell_log);
    Ok(base_offset)
}

/// What was committed for a topic that is gone does not count for one that has its name now.
fn replay_batch(view: &batch::BatchView<'_>, image: &Image, groups: &mut Groups) -> Result<(), LoadError> {
    for record in records::read(view) {
        let offset = view.base_offset();
        let record = record.map_err(|error| LoadError::Content { offset, why: error.to_string() })?;
        match codec::decode(record.key, record.value) {
            Ok(Some(Found { record: mut decoded, topic_id })) => {
                let id_now = topic_of(&decoded, image);
                if topic_id.zip(id_now).is_some_and(|(then, now)| then != now) {
                    continue;
                }
                not_before(&mut decoded, record.timestamp);
                match view.is_transactional() {
                    true => groups.stage(view.producer_id(), &decoded, record.offset),
                    false => groups.replay(&decoded, record.offset),
                }
            }
            Ok(None) => tracing::warn!(offset = record.offset, "skipped a group record of an unknown type"),
            Err(error) => return Err(LoadError::Content { offset: record.offset, why: error.to_string() }),
        }
    }
    Ok(())
}

/// The time of a record is that of the wall clock, and what stands in it that of the node's, which falls behind where the machine sleeps:
/// what was committed an hour ago is not to be taken for a week old.
fn not_before(record: &mut GroupRecord, timestamp_ms: TimestampMs) {
    match record {
        GroupRecord::Offset { value: Some(value), .. } => {
            value.commit_timestamp_ms = value.commit_timestamp_ms.max(timestamp_ms)
        }
        GroupRecord::Group { value: Some(value), .. } => {
            value.state_timestamp_ms = value.state_timestamp_ms.map(|at_ms| at_ms.max(timestamp_ms))
        }
        _ => {}
    }
}

/// While the disk is full, groups go on: their members rebalance, and what is not needed any more can be deleted. Only
/// commits wait, because there may be any number of them.
fn is_commit(record: &GroupRecord) -> bool {
    matches!(record, GroupRecord::Offset { value: Some(_), .. })
}

/// What an operator wants to see of a group's life: each of its generations, and its end.
fn tell_log(record: &GroupRecord) {
    match record {
        GroupRecord::Streams { group_id, record: StreamsRecord::TargetEpoch(target) } => match target {
            Some(target) => {
                tracing::info!(group = %group_id, epoch = target.epoch, "streams group has a new assignment")
            }
            None => tracing::info!(group = %group_id, "streams group deleted"),
        },
        GroupRecord::Share { group_id, record: ShareRecord::TargetEpoch(target) } => match target {
            Some(target) => tracing::info!(group = %group_id, epoch = target.epoch, "share group has a new assignment"),
            None => tracing::info!(group = %group_id, "share group deleted"),
        },
        GroupRecord::Consumer { group_id, record } => super::consumer::log(group_id, record),
        GroupRecord::Group { group_id, value: Some(value) } => {
            let leader = value.leader.as_deref().unwrap_or("none");
            tracing::info!(group = %group_id, generation = value.generation_id, members = value.members.len(), leader, "consumer group rebalanced");
        }
        GroupRecord::Group { group_id, value: None } => tracing::info!(group = %group_id, "group deleted"),
        _ => {}
    }
}

/// The topic that an offset is of, if there is one of that name.
fn topic_of(record: &GroupRecord, image: &Image) -> Option<TopicId> {
    match record {
        GroupRecord::Offset { topic, .. } => image.topic(topic).map(|topic| topic.id),
        _ => None,
    }
}

pub(super) fn build(records: &[GroupRecord], image: &Image, timestamp_ms: TimestampMs) -> BatchBuilder {
    let mut builder = BatchBuilder::new();
    for record in records {
        let (key, value) = codec::encode(record, topic_of(record, image));
        builder.record(timestamp_ms, Some(&key), value.as_deref(), &[]);
    }
    builder
}

/// As `GroupMetadataManager.appendGroupMetadataErrorToResponseError` of Apache Kafka has it: a full disk and too few replicas in
/// sync pass, everything else is for another node to answer.
pub(super) fn refused(error: &ProduceError) -> GroupError {
    match error {
        ProduceError::Log(AppendError::Full | AppendError::NoDescriptor) | ProduceError::NotEnoughReplicas(_) => {
            GroupError::CoordinatorNotAvailable
        }
        ProduceError::Log(AppendError::Producer(ProducerError::LacksMarker { .. })) => {
            GroupError::CoordinatorNotAvailable
        }
        ProduceError::NotLeader | ProduceError::Log(AppendError::Deleted | AppendError::Fatal(_)) => {
            GroupError::NotCoordinator
        }
        _ => GroupError::UnknownServerError,
    }
}
