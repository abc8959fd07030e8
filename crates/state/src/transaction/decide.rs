//! The transitions of one transactional id, as functions from its state to its next record.

use super::TransactionError::*;
use super::TransactionState::*;
use super::{AddRequest, EndRequest, InitRequest, Partitions, Producer, Reply, Transaction, TransactionError};
use crate::ids::{ProducerEpoch, ProducerId, TimestampMs};
use crate::rule::{Rule, upheld};

/// The highest epoch of a client. The one above it is reserved for the markers that fence this one.
const CLIENT_EPOCH_MAX: ProducerEpoch = ProducerEpoch::MAX - 1;

/// The next record, if the state changes, and the reply.
pub(super) type Decision = Result<(Option<Transaction>, Reply), TransactionError>;

pub(super) fn init(known: Option<&Transaction>, request: &InitRequest, now: TimestampMs) -> Decision {
    let producer = match known {
        None => first_epoch(request.unused_producer_id)?,
        Some(known) if known.state.is_prepared() => return Err(ConcurrentTransactions),
        Some(known) if request.expected.is_some() && request.expected == known.previous => {
            usable(known.producer, request.unused_producer_id)?
        }
        Some(known) if request.expected.is_some_and(|expected| expected != known.producer) => {
            return Err(ProducerFenced);
        }
        Some(known) if known.state == Ongoing && upheld(Rule::InitAbortsOpenTransaction) => {
            return Ok((Some(fence(known, request.expected, now)), Err(ConcurrentTransactions)));
        }
        Some(known) => usable(bumped(known.producer), request.unused_producer_id)?,
    };
    let next = Transaction {
        producer,
        previous: request.expected,
        next_producer_id: None,
        timeout_ms: request.timeout_ms,
        state: Empty,
        partitions: Partitions::new(),
        start_ms: -1,
        update_ms: now,
        has_bumped_epoch: false,
    };
    Ok((Some(next), Ok(producer)))
}

pub(super) fn add(known: &Transaction, request: &AddRequest, now: TimestampMs) -> Decision {
    check_may_write(known, request.producer)?;
    let is_added = |(topic, partitions)| known.partitions.get(topic).is_some_and(|added| added.is_superset(partitions));
    if known.state == Ongoing && request.partitions.iter().all(is_added) {
        return Ok((None, Ok(known.producer)));
    }
    let start_ms = if known.state == Ongoing { known.start_ms } else { now };
    // The producer uses its epoch, so a request with the previous one is no retry any more.
    let mut next = Transaction { state: Ongoing, previous: None, start_ms, update_ms: now, ..known.clone() };
    for (topic, partitions) in &request.partitions {
        next.partitions.entry(topic.clone()).or_default().extend(partitions);
    }
    Ok((Some(next), Ok(known.producer)))
}

pub(super) fn check_may_write(known: &Transaction, producer: Producer) -> Result<(), TransactionError> {
    check_producer(known, producer)?;
    if known.state.is_prepared() && upheld(Rule::NextTransactionWaitsForMarkers) {
        Err(ConcurrentTransactions)
    } else {
        Ok(())
    }
}

pub(super) fn end(known: &Transaction, request: &EndRequest, now: TimestampMs) -> Decision {
    if request.bumps_epoch && known.state != Empty && known.previous == Some(request.producer) {
        return repeat_end(known, request);
    }
    check_producer(known, request.producer)?;
    match known.state {
        Ongoing => {}
        _ if !request.bumps_epoch => return repeat_end(known, request),
        PrepareCommit | PrepareAbort => return Err(ConcurrentTransactions),
        // A client cannot know whether its produce requests have opened a transaction. The new epoch fences them.
        _ if !request.commit => {}
        _ => return Err(InvalidTxnState),
    }
    let state = if request.commit { PrepareCommit } else { PrepareAbort };
    let start_ms = if known.state == Ongoing { known.start_ms } else { now };
    let next = Transaction { state, start_ms, update_ms: now, has_bumped_epoch: false, ..known.clone() };
    if !request.bumps_epoch || !upheld(Rule::EndBumpsEpoch) {
        return Ok((Some(next), Ok(known.producer)));
    }
    let producer = bumped(known.producer);
    let successor = usable(producer, request.unused_producer_id)?;
    let next_producer_id = Some(successor.id).filter(|id| *id != producer.id);
    let previous = Some(known.producer);
    Ok((Some(Transaction { producer, previous, next_producer_id, has_bumped_epoch: true, ..next }), Ok(successor)))
}

/// Answers an EndTxn for a transaction that is decided already.
fn repeat_end(known: &Transaction, request: &EndRequest) -> Decision {
    if known.state.commits() != Some(request.commit) && upheld(Rule::RetryMatchesDecision) {
        // A commit with the previous epoch has missed its timeout. Applications recover from the fence, as in version 1.
        return Err(if request.commit && request.bumps_epoch { ProducerFenced } else { InvalidTxnState });
    }
    if known.state.is_prepared() {
        return Err(ConcurrentTransactions);
    }
    // A timeout may have used the last epoch (KAFKA-20090).
    let producer = usable(known.producer, request.unused_producer_id)?;
    Ok(((producer != known.producer).then(|| Transaction { producer, ..known.clone() }), Ok(producer)))
}

/// Aborts an open transaction with one epoch bump (KAFKA-19367). Only `previous` may learn the new epoch.
pub(super) fn fence(known: &Transaction, previous: Option<Producer>, now: TimestampMs) -> Transaction {
    let producer = if upheld(Rule::CoordinatorAbortBumpsEpoch) { bumped(known.producer) } else { known.producer };
    let has_bumped_epoch = producer != known.producer;
    Transaction { producer, previous, state: PrepareAbort, update_ms: now, has_bumped_epoch, ..known.clone() }
}

pub(super) fn complete(prepared: &Transaction, now: TimestampMs) -> Transaction {
    Transaction {
        producer: first_epoch(prepared.next_producer_id).unwrap_or(prepared.producer),
        next_producer_id: None,
        state: if prepared.state == PrepareCommit { CompleteCommit } else { CompleteAbort },
        partitions: Partitions::new(),
        update_ms: now,
        ..*prepared
    }
}

fn check_producer(known: &Transaction, producer: Producer) -> Result<(), TransactionError> {
    if known.next_producer_id == Some(producer.id) {
        return Err(ConcurrentTransactions);
    }
    if producer.id != known.producer.id {
        return Err(InvalidProducerIdMapping);
    }
    let is_current = producer.epoch == known.producer.epoch && producer.epoch <= CLIENT_EPOCH_MAX;
    if is_current || !upheld(Rule::CoordinatorFencesOldEpochs) { Ok(()) } else { Err(ProducerFenced) }
}

fn bumped(producer: Producer) -> Producer {
    Producer { epoch: producer.epoch.saturating_add(1), ..producer }
}

/// Returns `producer`, or a new id if a client may not use its epoch.
fn usable(producer: Producer, unused_id: Option<ProducerId>) -> Reply {
    if producer.epoch <= CLIENT_EPOCH_MAX { Ok(producer) } else { first_epoch(unused_id) }
}

fn first_epoch(unused_id: Option<ProducerId>) -> Reply {
    unused_id.map(|id| Producer { id, epoch: 0 }).ok_or(NeedsProducerId)
}
