//! This node's part of a backup's point, and the state of its journal. Both travel in a tagged field of ListTransactions.
//!
//! [`chronik_state::backup::point`] explains the steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::IoClass;
use chronik_replica::partition::Partition;
use chronik_runtime::clock::now_ms;
use chronik_runtime::readers::on_reader_thread;
use chronik_runtime::turn::Turns;
use chronik_state::backup::{Lineage, RESTORE_CONFIG};
use chronik_state::group::Groups;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::Topic;
use chronik_state::metadata::topic_name::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use chronik_state::partition::compaction::Expiry;
use chronik_state::partition::leader::Proof;
use chronik_wire::backup::{
    self, Action, BackupQuery, BackupReply, ClosedTopics, CommittedPartition, CommittedTopic, GivenUpOffsets,
    LedPartition, LedTopic, LogEnd, LogExpiry,
};
use chronik_wire::messages::ListTransactionsResponse;
use chronik_wire::{ErrorCode, message};
use tokio::time::{Instant, sleep, timeout_at};

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::journal::SAVE_WAIT_MAX;
use crate::request::Request;

/// A partition whose followers are silent for longer stays unconfirmed.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The readers of a closed partition need its records committed. Its end is reported after this time all the same.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(400);
const COMMIT_POLL: Duration = Duration::from_millis(2);

/// Ordered by topic.
type Led = Vec<(Arc<Partition>, LedPartition)>;

pub(super) async fn serve(request: &Request<'_, TransactionApis>, query: BackupQuery) -> ListTransactionsResponse {
    let only_describes = matches!(query.action(), Action::Status | Action::Expiries | Action::Repairs);
    let needed = if only_describes { Operation::Describe } else { Operation::ClusterAction };
    // A refusal is no denial for the audit trail: commands try this, and go on without it.
    if !request.access().allows(needed, Resource::Cluster) {
        return message!(ListTransactionsResponse { error_code: ErrorCode::ClusterAuthorizationFailed.code() });
    }
    let apis = request.apis;
    let mut reply = BackupReply { metadata_index: apis.metadata.applied_index(), ..BackupReply::default() };
    let led = match query.action() {
        Action::Unknown => return message!(ListTransactionsResponse { error_code: ErrorCode::InvalidRequest.code() }),
        Action::Hold => hold(apis, query).await,
        Action::Offsets => offsets(apis, &mut reply).await,
        Action::Ends => led(apis, None).await,
        Action::Confirm => {
            reply.is_unbroken = apis.transaction_coordinator.holds.release(query.token);
            confirmed(apis).await
        }
        Action::Compaction => compacted(apis).await,
        Action::Deletions => deleted(apis).await,
        Action::FinalEnds => final_ends(apis).await,
        Action::Expiries => {
            reply.expiries = expiries(request, query.logs).await;
            Led::new()
        }
        Action::Repairs => {
            reply.given_up = given_up(request);
            Led::new()
        }
        Action::Save => {
            if let Some(journal) = apis.journal.get() {
                let wait = Duration::from_millis(u64::try_from(query.hold_ms).unwrap_or(0));
                journal.save_here(query.logs, wait.min(SAVE_WAIT_MAX)).await;
            }
            Led::new()
        }
        Action::Status => {
            reply.status = apis.journal_status.get().map(|status| status());
            reply.now_ms = Some(now_ms());
            reply.restore = apis.restore_outcome.get().and_then(|outcome| outcome());
            let image = apis.metadata.image();
            let closed = image.topics().filter(|topic| topic.configs.contains_key(RESTORE_CONFIG));
            let seen = closed.filter(|topic| request.access().sees_topic(&topic.name));
            reply.restoring_topics = seen.map(|topic| topic.name.to_string()).collect();
            Led::new()
        }
    };
    for run in led.chunk_by(|one, next| one.0.id.topic == next.0.id.topic) {
        let partitions = run.iter().map(|(_, found)| *found).collect();
        reply.topics.push(LedTopic { id: run[0].0.id.topic.0.to_vec(), partitions });
    }
    message!(ListTransactionsResponse { unknown_tagged_fields: backup::to_fields(&reply) })
}

/// Returns the partitions of one topic, or of all, that this node leads with a known high watermark.
async fn led(apis: &TransactionApis, name: Option<&str>) -> Led {
    let (image, mut led, mut turns) = (apis.metadata.image(), Led::new(), Turns::default());
    for topic in image.topics().filter(|topic| name.is_none_or(|name| *topic.name == *name)) {
        for (index, _) in topic.partitions.iter() {
            let Some(partition) = apis.partitions.partition(LogId { topic: topic.id, partition: *index }) else {
                continue;
            };
            let Some(leader_epoch) = partition.epoch_as_leader().filter(|_| partition.high_watermark_is_known()) else {
                continue;
            };
            // Read first, so that it covers each transaction that is open at the end offset, or begins later.
            let stable_offset = partition.last_stable_offset();
            let (start_offset, end_offset) = (partition.start_offset(), partition.high_watermark());
            let stable_offset = (stable_offset < end_offset).then_some(stable_offset);
            led.push((
                partition,
                LedPartition { index: *index, leader_epoch, start_offset, end_offset, stable_offset },
            ));
            turns.step().await;
        }
    }
    led
}

/// The hold counts only for loaded coordinators: the others may have inherited commits.
async fn hold(apis: &TransactionApis, query: BackupQuery) -> Led {
    let (coordinator, mut led) = (&apis.transaction_coordinator, led(apis, Some(TRANSACTION_STATE)).await);
    led.retain(|(partition, _)| coordinator.look_unconfirmed(partition.id, |_| ()).is_ok());
    if coordinator.holds.hold(query.token, query.hold_ms).await { led } else { Led::new() }
}

/// An offset whose record is not committed yet does no harm: its consumer has done the work.
async fn offsets(apis: &TransactionApis, reply: &mut BackupReply) -> Led {
    // No transaction adds offsets to the closed topics of this image after the look.
    let (image, offsets, mut pending) = (apis.metadata.image(), &mut reply.offsets, BTreeSet::new());
    let mut collect = |groups: &Groups| {
        let topics = groups.pending_topics().filter_map(|name| image.topic(name));
        pending.extend(topics.filter(|topic| topic.is_closed()).map(|topic| topic.id.0.to_vec()));
        for group in groups.with_offsets() {
            offsets.extend(groups.fetch_all_offsets(group).into_iter().map(|(topic, fetched)| {
                let partitions = fetched.into_iter().filter(|found| found.offset >= 0).map(|found| {
                    CommittedPartition { index: found.partition, offset: found.offset, metadata: found.metadata }
                });
                CommittedTopic { group: group.to_owned(), topic, partitions: partitions.collect() }
            }));
        }
    };
    let mut led = led(apis, Some(CONSUMER_OFFSETS)).await;
    led.retain(|(partition, _)| apis.group_coordinator.look_unconfirmed(partition.id, &mut collect).is_ok());
    let ids = image.topics().filter(|topic| topic.is_closed()).map(|topic| topic.id.0.to_vec()).collect();
    reply.closed = (!led.is_empty()).then(|| ClosedTopics { ids, pending_ids: pending.into_iter().collect() });
    led
}

async fn confirmed(apis: &TransactionApis) -> Led {
    let (mut confirmed, mut probes, mut turns) = (Led::new(), Vec::new(), Turns::default());
    let can_probe = apis.metadata.image().is_level_6();
    for (partition, found) in led(apis, None).await {
        if !partition.is_replicated() || apis.config.one_leader.is_some() {
            confirmed.push((partition, found));
        } else if can_probe {
            probes.push((partition.probe(Proof::NoSuccessor, found.leader_epoch), partition, found));
            turns.step().await;
        }
    }
    let deadline = Instant::now() + PROBE_TIMEOUT;
    for (probe, partition, found) in probes {
        if let Ok(Ok(())) = timeout_at(deadline, probe.proven()).await {
            confirmed.push((partition, found));
        }
        turns.step().await;
    }
    confirmed
}

async fn final_ends(apis: &TransactionApis) -> Led {
    let (image, mut led, mut turns) = (apis.metadata.image(), Led::new(), Turns::default());
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    for topic in image.topics().filter(|topic| topic.is_closed()) {
        for (index, _) in topic.partitions.iter() {
            let Some(partition) = apis.partitions.partition(LogId { topic: topic.id, partition: *index }) else {
                continue;
            };
            let Some(leader_epoch) = partition.epoch_as_leader() else { continue };
            while partition.high_watermark() < partition.log.log_end_offset() && Instant::now() < deadline {
                sleep(COMMIT_POLL).await;
            }
            if let Some(end) = partition.final_end() {
                let start_offset = end.offset - i64::from(end.has_open_transaction);
                led.push((
                    partition,
                    LedPartition {
                        index: *index,
                        leader_epoch,
                        start_offset,
                        end_offset: end.offset,
                        stable_offset: None,
                    },
                ));
            }
            turns.step().await;
        }
    }
    led
}

async fn compacted(apis: &TransactionApis) -> Led {
    let mut led = led(apis, None).await;
    led.retain(|(partition, _)| partition.settings().compact);
    on_reader_thread(IoClass::ColdRead, move || {
        for (partition, found) in &mut led {
            found.end_offset = partition.log.compacted_end_offset().unwrap_or(i64::MAX);
        }
        led
    })
    .await
}

async fn deleted(apis: &TransactionApis) -> Led {
    let mut led = led(apis, None).await;
    led.retain_mut(|(partition, found)| {
        found.end_offset = partition.deleted_end_offset();
        found.end_offset > 0
    });
    led
}

fn given_up(request: &Request<'_, TransactionApis>) -> Vec<GivenUpOffsets> {
    let image = request.apis.metadata.image();
    let sees = |log: &LogId| image.topic_by_id(log.topic).is_some_and(|topic| request.access().sees_topic(&topic.name));
    let seen = (request.apis.given_up_offsets)().into_iter().filter(|(log, _)| sees(log));
    seen.map(|(log, offsets)| GivenUpOffsets {
        topic_id: log.topic.0.to_vec(),
        index: log.partition,
        start_offset: offsets.start,
        end_offset: offsets.end,
    })
    .collect()
}

/// Leaves out the partitions of which this node has no replica, or whose topic the caller may not describe.
async fn expiries(request: &Request<'_, TransactionApis>, logs: Vec<LogEnd>) -> Vec<LogExpiry> {
    let (image, mut replicas, mut turns) = (request.apis.metadata.image(), BTreeMap::new(), Turns::default());
    for log in logs {
        let id = LogId { topic: TopicId(log.topic_id[..].try_into().unwrap_or_default()), partition: log.index };
        if let Some(topic) = image.topic_by_id(id.topic).filter(|topic| request.access().sees_topic(&topic.name))
            && let Some(partition) = request.apis.partitions.partition(id)
        {
            let is_restored = log.end_offset > 0 && is_restored_and_compacted(topic, &partition, log.end_offset);
            replicas.insert(id, (partition, is_restored.then_some(log.end_offset)));
        }
        turns.step().await;
    }
    let known = |(replica, restored_offset): &(Arc<Partition>, Option<i64>)| {
        Some(expiry_of(replica)).filter(|expiry| restored_offset.is_none_or(|offset| offset < expiry.end_offset))
    };
    on_reader_thread(IoClass::ColdRead, move || replicas.values().filter_map(known).collect::<Vec<_>>()).await
}

/// Such a log does not know which tombstones after `offset` had expired in its original.
fn is_restored_and_compacted(topic: &Topic, partition: &Partition, offset: i64) -> bool {
    let last_epoch =
        Lineage::of(&topic.configs).and_then(|lineage| lineage.last_epoch(partition.id.partition as usize));
    let is_restored = |last_epoch| partition.log.epochs().epoch_at(offset).is_some_and(|epoch| epoch <= last_epoch);
    partition.settings().compact && last_epoch.is_some_and(is_restored)
}

fn expiry_of(partition: &Partition) -> LogExpiry {
    let now_ms = now_ms();
    // If the file cannot be read, a needless copy is the smaller harm.
    let unknown = Expiry { end_offset: i64::MAX, removed_ms: now_ms, retention_ms: Some(0), ..Expiry::default() };
    let expiry = partition.log.expiry().unwrap_or(unknown);
    LogExpiry {
        topic_id: partition.id.topic.0.to_vec(),
        index: partition.id.partition,
        end_offset: expiry.end_offset,
        removed_age_ms: now_ms.saturating_sub(expiry.removed_ms),
        retention_ms: expiry.retention_ms,
        earlier_retention_ms: expiry.earlier_retention_ms,
        raised_age_ms: now_ms.saturating_sub(expiry.raised_ms),
    }
}
