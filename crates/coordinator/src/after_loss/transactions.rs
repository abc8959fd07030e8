//! Ends the open transactions by the rules of [`chronik_state::transaction::after_loss`].

use std::collections::BTreeMap;

use chronik_log::PartitionLog;
use chronik_log::records::{self, marker_of};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{Offset, ProducerId, TimestampMs};
use chronik_state::metadata::topic_name::TRANSACTION_STATE;
use chronik_state::partition::producers::Marker;
use chronik_state::transaction::after_loss::{OpenRecords, Outcome, Search};
use chronik_state::transaction::{Partitions, Producer, Transaction};
use tracing::{error, warn};

use super::logs::{Logs, RecoveryError};
use crate::runtime::LoadError;
use crate::transaction::codec;

struct Open<'a> {
    log: &'a PartitionLog,
    first_offset: Offset,
    coordinator_epoch: i32,
    search: Search,
    /// The producer's last record at its coordinator, and whether that log is intact.
    last: Option<(Transaction, bool)>,
}

type OpenByProducer<'a> = BTreeMap<ProducerId, Vec<Open<'a>>>;

pub(super) fn end_all(logs: &Logs<'_>) -> Result<(), RecoveryError> {
    let mut open = find_open(logs);
    let shards = Vec::from_iter(logs.of_topic(TRANSACTION_STATE).map(|log| (log, replay(logs, log, &mut open))));
    let partitions = logs.image.topic(TRANSACTION_STATE).map_or(0, |topic| topic.partitions.len()) as i32;
    let knows_all = shards.iter().all(|(_, ids)| ids.is_some())
        && !(0..partitions).any(|partition| logs.is_offline(TRANSACTION_STATE, partition));
    // All outcomes come first, because a new marker is no evidence.
    let known = open.values().flatten().filter(|open| knows_all || open.last.is_some() || logs.is_lost(open.log));
    let outcomes = known.map(|open| (open, commits(logs, open)));
    let (committed, aborted): (Vec<_>, Vec<_>) = outcomes.partition(|(_, commits)| *commits == Some(true));
    // After a crash, a new commit marker could pass for that of a later transaction. The IDs go last, because they have the outcomes.
    for outcomes in [aborted, committed] {
        outcomes.into_iter().try_for_each(|(open, commits)| end(logs, open, commits))?;
        logs.commit()?;
    }
    for (log, ids) in shards {
        let record = |(id, last): (String, Transaction)| {
            let next = last.after_loss(has_offline_partition(logs, &last), !logs.is_lost(log), now_ms());
            if logs.is_lost(log) && next.as_ref().is_some_and(|next| *next != last) {
                error!(
                    transactional_id = id,
                    "the node aborts a transaction with offline partitions, whose outcome may be lost"
                );
            }
            (codec::key(&id), next.as_ref().map(codec::value))
        };
        logs.append(log, &Vec::from_iter(ids.into_iter().flatten().map(record)))?;
    }
    Ok(())
}

/// Aborts the undecided transactions that have a partition on an offline disk, which may lack their records.
pub fn abort_with_offline_partitions(logs: &Logs<'_>) -> Result<(), RecoveryError> {
    for log in logs.of_topic(TRANSACTION_STATE) {
        let record = |(id, last): (String, Transaction)| {
            let aborted = last.aborted(now_ms()).filter(|_| has_offline_partition(logs, &last))?;
            warn!(transactional_id = id, "the node aborts a transaction that has a partition on an offline disk");
            Some((codec::key(&id), Some(codec::value(&aborted))))
        };
        let ids = replay(logs, log, &mut OpenByProducer::new());
        logs.append(log, &Vec::from_iter(ids.into_iter().flatten().filter_map(record)))?;
    }
    logs.commit()
}

fn has_offline_partition(logs: &Logs<'_>, transaction: &Transaction) -> bool {
    each(&transaction.partitions).any(|(topic, partition)| logs.is_offline(topic, partition))
}

fn find_open<'a>(logs: &'a Logs<'_>) -> OpenByProducer<'a> {
    let mut found = OpenByProducer::new();
    for (topic, log) in logs.all() {
        // The replica repeats and reports a rebuild that fails.
        let _ = log.rebuild_transactions(now_ms());
        let states = log.with_producers(|producers| {
            let open =
                producers.iter().filter_map(|(id, state)| Some((id, state.transaction_first_offset()?, state.clone())));
            Vec::from_iter(open)
        });
        for (id, first_offset, state) in states {
            let producer = Producer { id, epoch: state.producer_epoch() };
            let first = first_batch(logs, log, first_offset);
            // The offsets of a group have no sequence, but the time of this node.
            let written_ms =
                first.filter(|(sequence, _)| *sequence < 0).map_or(TimestampMs::MIN, |(_, time_ms)| time_ms);
            let needs_no_marker = first.is_some_and(|(sequence, _)| sequence <= 0);
            let after_ms = state.last_marker_ms().or(needs_no_marker.then_some(TimestampMs::MIN));
            let (topic, partition) = (topic.name.to_string(), log.id().partition);
            let search = Search::new(OpenRecords { producer, topic, partition, after_ms, written_ms });
            let coordinator_epoch = state.coordinator_epoch();
            found.entry(id).or_default().push(Open { log, first_offset, coordinator_epoch, search, last: None });
        }
    }
    found
}

/// Returns the sequence and the timestamp of the batch that begins at `offset`.
fn first_batch(logs: &Logs<'_>, log: &PartitionLog, offset: Offset) -> Option<(i32, TimestampMs)> {
    let mut found = None;
    logs.scan(log, offset, &mut |batch| {
        found = (batch.base_offset() == offset).then(|| (batch.base_sequence(), batch.max_timestamp()));
        Ok(false)
    });
    found
}

/// Shows a coordinator's records to the searches. Returns its IDs, unless it cannot be read.
fn replay(logs: &Logs<'_>, log: &PartitionLog, open: &mut OpenByProducer<'_>) -> Option<BTreeMap<String, Transaction>> {
    let (mut ids, mut next_offset, mut gap_ms) = (BTreeMap::new(), 0, None);
    let is_read = logs.scan(log, 0, &mut |batch| {
        for record in records::read(batch).filter(|_| !batch.is_control()) {
            let record = record.map_err(|error| LoadError::content(batch.base_offset(), error))?;
            if std::mem::replace(&mut next_offset, record.offset + 1) != record.offset {
                gap_ms = Some(record.timestamp);
            }
            match codec::decode(record.key, record.value).map_err(|error| LoadError::content(record.offset, error))? {
                (id, None) => ids.remove(&id),
                (id, Some(value)) => {
                    for open in open.get_mut(&value.producer.id).into_iter().flatten() {
                        open.search.observe(&value, record.timestamp, gap_ms);
                    }
                    ids.insert(id, value)
                }
            };
        }
        Ok(true)
    });
    for last in ids.values().filter(|_| is_read) {
        for open in open.get_mut(&last.producer.id).into_iter().flatten() {
            open.last = Some((last.clone(), !logs.is_lost(log)));
        }
    }
    is_read.then_some(ids)
}

/// Returns `None` if no log has the outcome.
fn commits(logs: &Logs<'_>, open: &Open<'_>) -> Option<bool> {
    let (last, is_intact) = open.last.as_ref()?;
    match open.search.finish(last, *is_intact && !logs.is_lost(open.log)) {
        Outcome::Committed => Some(true),
        Outcome::Aborted => Some(false),
        Outcome::Undecided { .. } if *is_intact => Some(false),
        // A commit counts first, because an interrupted start may have written the abort.
        Outcome::Undecided { since_ms, partitions } => each(&partitions)
            .filter_map(|(topic, partition)| {
                first_marker(logs, logs.find(topic, partition)?, open.search.open.producer, since_ms)
            })
            .max(),
        Outcome::Unknown => None,
    }
}

/// Returns whether the producer's first marker after `since_ms` commits, if the log has all batches from that time on.
fn first_marker(logs: &Logs<'_>, log: &PartitionLog, producer: Producer, since_ms: TimestampMs) -> Option<bool> {
    let state = log.with_producers(|producers| Some(producers.iter().find(|(id, _)| *id == producer.id)?.1.clone()))?;
    let last_offset = state.last_marker_offset().filter(|_| state.last_marker_ms() > Some(since_ms))?;
    let first = log.offset_for_timestamp(since_ms, log.log_end_offset()).ok()?;
    let offset = first.map_or(last_offset, |first| first.offset.min(last_offset));
    let whole_offset = log.log_start_offset().max(log.compacted_end_offset().ok()?);
    let mut is_whole = whole_offset == 0;
    // Only a marker proves the time from which the log is whole, because a producer chooses any timestamp.
    logs.scan(log, whole_offset, &mut |batch| {
        is_whole |= batch.is_control() && batch.max_timestamp() < since_ms;
        Ok(!is_whole && !batch.is_control())
    });
    if !is_whole {
        return None;
    }
    let mut found = None;
    logs.scan(log, offset, &mut |batch| {
        let Some(marker) = marker_of(batch).filter(|marker| marker.producer_id == producer.id) else { return Ok(true) };
        // A marker within that millisecond may be of the transaction before.
        found = (batch.max_timestamp() > since_ms).then_some(marker.commit);
        Ok(found.is_none() && (marker.commit || batch.max_timestamp() < since_ms))
    });
    found
}

fn end(logs: &Logs<'_>, open: &Open<'_>, commits: Option<bool>) -> Result<(), RecoveryError> {
    let Open { log, first_offset, coordinator_epoch, .. } = *open;
    let OpenRecords { producer: Producer { id: producer_id, epoch }, ref topic, partition, .. } = open.search.open;
    match commits {
        Some(commits) => {
            warn!(topic, partition, first_offset, producer_id, commits, "the node ends an open transaction")
        }
        None => error!(
            topic,
            partition,
            first_offset,
            producer_id,
            "the node aborts an open transaction whose outcome may be lost. If its producer has committed it, \
             copy its records with a read_uncommitted consumer"
        ),
    }
    // The epoch fences the producer also where its batches are not verified.
    let (commit, producer_epoch) = (commits == Some(true), epoch.saturating_add(1));
    logs.append_marker(log, &Marker { producer_id, producer_epoch, coordinator_epoch, commit, transaction_version: 0 })
}

fn each(partitions: &Partitions) -> impl Iterator<Item = (&str, i32)> {
    partitions.iter().flat_map(|(topic, added)| added.iter().map(move |partition| (topic.as_str(), *partition)))
}
