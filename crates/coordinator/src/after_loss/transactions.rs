//! Ends the open transactions by the rules of [`chronik_state::transaction::after_loss`].

use std::collections::BTreeMap;

use chronik_log::PartitionLog;
use chronik_log::records::{self, BatchBuilder, marker_of};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{Offset, ProducerId, TimestampMs};
use chronik_state::metadata::topic_name::TRANSACTION_STATE;
use chronik_state::partition::producers::Marker;
use chronik_state::transaction::after_loss::{OpenRecords, Outcome, Search};
use chronik_state::transaction::{Partitions, Producer, Transaction, TransactionConfig};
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
    let known = open.values().flatten().filter(|open| knows_all || open.last.is_some());
    let outcomes = known.map(|open| (open, commits(logs, open)));
    let (committed, aborted): (Vec<_>, Vec<_>) = outcomes.partition(|(_, commits)| *commits == Some(true));
    // After a crash, a new commit marker could pass for that of a later transaction. The IDs go last, because they have the outcomes.
    for outcomes in [aborted, committed] {
        outcomes.into_iter().try_for_each(|(open, commits)| end(logs, open, commits))?;
        logs.commit()?;
    }
    for (log, ids) in shards {
        for (id, last) in ids.unwrap_or_default() {
            let owes_marker = each(&last.partitions).any(|(topic, partition)| logs.is_offline(topic, partition));
            let value = last.after_loss(owes_marker, now_ms()).as_ref().map(codec::value);
            let mut batch = BatchBuilder::new();
            batch.record(now_ms(), Some(&codec::key(&id)), value.as_deref(), &[]);
            logs.append(log, batch)?;
        }
    }
    Ok(())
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
            let after_ms = state.last_marker_ms().or_else(|| time_without_marker(logs, log, first_offset));
            let (topic, partition) = (topic.name.to_string(), log.id().partition);
            let search = Search::new(OpenRecords { producer, topic, partition, after_ms });
            let coordinator_epoch = state.coordinator_epoch();
            found.entry(id).or_default().push(Open { log, first_offset, coordinator_epoch, search, last: None });
        }
    }
    found
}

/// Returns [`OpenRecords::after_ms`] for a producer that has no marker here, or has expired since its last one.
fn time_without_marker(logs: &Logs<'_>, log: &PartitionLog, offset: Offset) -> Option<TimestampMs> {
    let mut after_ms = None;
    logs.scan(log, offset, &mut |batch| {
        after_ms = match batch.base_sequence() {
            0 => Some(TimestampMs::MIN),
            // The offsets of a group have no sequence, but the time of this node.
            -1 => Some(batch.max_timestamp() - i64::from(TransactionConfig::default().timeout_ms_max)),
            _ => None,
        }
        .filter(|_| batch.base_offset() == offset);
        Ok(false)
    });
    after_ms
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
        Outcome::Undecided { since_ms, partitions } => each(&partitions).find_map(|(topic, partition)| {
            first_marker(logs, logs.find(topic, partition)?, open.search.open.producer, since_ms)
        }),
        Outcome::Unknown => None,
    }
}

/// Returns whether the producer's first marker after `since_ms` commits, if the log has all batches from that time on.
fn first_marker(logs: &Logs<'_>, log: &PartitionLog, producer: Producer, since_ms: TimestampMs) -> Option<bool> {
    let state = log.with_producers(|producers| Some(producers.iter().find(|(id, _)| *id == producer.id)?.1.clone()))?;
    let last_offset = state.last_marker_offset().filter(|_| state.last_marker_ms() > Some(since_ms))?;
    let first = log.offset_for_timestamp(since_ms, log.log_end_offset()).ok()?;
    let offset = first.map_or(last_offset, |first| first.offset.min(last_offset));
    if offset > 0 && offset <= log.log_start_offset().max(log.compacted_end_offset().ok()?) {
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
    let OpenRecords { producer: Producer { id: producer_id, epoch: producer_epoch }, ref topic, partition, .. } =
        open.search.open;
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
    let commit = commits == Some(true);
    logs.append_marker(log, &Marker { producer_id, producer_epoch, coordinator_epoch, commit, transaction_version: 0 })
}

fn each(partitions: &Partitions) -> impl Iterator<Item = (&str, i32)> {
    partitions.iter().flat_map(|(topic, added)| added.iter().map(move |partition| (topic.as_str(), *partition)))
}
