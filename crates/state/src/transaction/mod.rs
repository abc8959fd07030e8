//! One shard of the transaction coordinator: the transactional ids of one partition of `__transaction_state` (KIP-98,
//! KIP-360, KIP-890).
//!
//! ```text
//!   Empty ──add──▶ Ongoing ──end, timeout, new producer──▶ Prepare* ──markers committed──▶ Complete* ──add──▶ Ongoing
//! ```
//! Each record holds the whole state of one id, and memory changes only when a record was appended. So a replay, also of a
//! compacted log, restores the same state, and a failed append changes nothing (KAFKA-9666).
//!
//! The driver carries out [`Effects`] in the order of their fields. A committed `Prepare*` record decides the transaction:
//! no marker and no reply may leave before that.

pub mod after_loss;
mod decide;
mod message;
mod record;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

pub use message::*;
pub use record::*;

use crate::group::Ticket;
use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

/// The pause before the coordinator repeats a decision of its own that the log has refused.
const RETRY_MS: i64 = 500;

/// The settings of the coordinator; the defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    pub expiration_check_interval_ms: i64,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        TransactionConfig {
            timeout_ms_max: 900_000,
            id_expiration_ms: 604_800_000,
            expiration_check_interval_ms: 3_600_000,
        }
    }
}

/// The results of an event.
#[derive(Debug, Default)]
pub struct Effects {
    /// Append this, and call [`Transactions::on_appended`] before any other event.
    pub append: Option<Append>,
    /// Send this when the log is committed to its present end.
    pub reply: Option<(Ticket, Reply)>,
    /// When the log is committed to its present end, write these markers, retrying for as long as the shard lives.
    /// Then call [`Transactions::on_markers_committed`].
    pub markers: Vec<Markers>,
}

/// One record, and the reply that depends on it.
#[derive(Debug)]
pub struct Append {
    /// The key.
    pub transactional_id: String,
    /// None deletes the id.
    pub value: Option<Transaction>,
    reply: Option<(Ticket, Reply)>,
}

/// The transactional ids of one partition.
#[derive(Debug)]
pub struct Transactions {
    config: TransactionConfig,
    entries: BTreeMap<String, Entry>,
    deadlines: BTreeSet<(TimestampMs, String)>,
}

#[derive(Debug)]
struct Entry {
    transaction: Transaction,
    /// None while markers are written.
    deadline: Option<TimestampMs>,
}

impl Transactions {
    /// Returns the shard of an empty log.
    pub fn new(config: TransactionConfig) -> Self {
        Transactions { config, entries: BTreeMap::new(), deadlines: BTreeSet::new() }
    }

    /// Applies a record of the log.
    pub fn replay(&mut self, transactional_id: &str, value: Option<Transaction>) {
        self.schedule(transactional_id, None);
        match value {
            Some(transaction) => {
                self.entries.insert(transactional_id.to_string(), Entry { transaction, deadline: None })
            }
            None => self.entries.remove(transactional_id),
        };
    }

    /// The log was replayed: starts the timeouts, and finishes the transactions that an earlier coordinator has decided.
    pub fn on_loaded(&mut self, now: TimestampMs) -> Effects {
        let ids: Vec<String> = self.entries.keys().cloned().collect();
        let markers = ids.iter().filter_map(|id| self.resume(id, now)).filter(|_| upheld(Rule::LoadResendsMarkers));
        Effects { markers: markers.collect(), ..Effects::default() }
    }

    /// InitProducerId with a transactional id.
    pub fn on_init(&self, ticket: Ticket, request: &InitRequest, now: TimestampMs) -> Effects {
        let id = &request.transactional_id;
        let decision = match (1..=self.config.timeout_ms_max).contains(&request.timeout_ms) {
            true => decide::init(self.get(id), request, now),
            false => Err(TransactionError::InvalidTransactionTimeout),
        };
        answer(ticket, id, decision)
    }

    /// AddPartitionsToTxn and AddOffsetsToTxn. The partitions must exist.
    pub fn on_add(&self, ticket: Ticket, request: &AddRequest, now: TimestampMs) -> Effects {
        let id = &request.transactional_id;
        answer(ticket, id, self.known(id).and_then(|known| decide::add(known, request, now)))
    }

    /// EndTxn.
    pub fn on_end(&self, ticket: Ticket, request: &EndRequest, now: TimestampMs) -> Effects {
        let id = &request.transactional_id;
        answer(ticket, id, self.known(id).and_then(|known| decide::end(known, request, now)))
    }

    /// Returns the partitions to which `producer` may write now (AddPartitionsToTxn with `verify_only`).
    pub fn verify(&self, transactional_id: &str, producer: Producer) -> Result<&Partitions, TransactionError> {
        let known = self.known(transactional_id)?;
        decide::check_may_write(known, producer).map(|()| &known.partitions)
    }

    /// Every partition of these markers has committed its marker, or was deleted.
    pub fn on_markers_committed(&self, markers: &Markers, now: TimestampMs) -> Effects {
        let id = &markers.transactional_id;
        match self.get(id).filter(|known| known.producer == markers.producer && known.state.is_prepared()) {
            Some(known) => write(id, Some(decide::complete(known, now)), None),
            None => Effects::default(),
        }
    }

    /// Takes the outcome of an append. After an error the log must hold nothing of it.
    pub fn on_appended(&mut self, append: Append, outcome: Result<(), TransactionError>, now: TimestampMs) -> Effects {
        let Append { transactional_id, value, reply } = append;
        if let Err(error) = outcome {
            // A client repeats its request by itself.
            if reply.is_none() {
                self.schedule(&transactional_id, Some(now + RETRY_MS));
            }
            return Effects { reply: reply.map(|(ticket, _)| (ticket, Err(error))), ..Effects::default() };
        }
        self.replay(&transactional_id, value);
        Effects { append: None, reply, markers: self.resume(&transactional_id, now).into_iter().collect() }
    }

    /// Returns when [`Transactions::on_deadline`] has work.
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Aborts one transaction that has timed out, or deletes one id that has expired.
    pub fn on_deadline(&self, now: TimestampMs) -> Effects {
        let Some((_, id)) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now) else {
            return Effects::default();
        };
        let known = &self.entries[id].transaction;
        let value = match known.state {
            TransactionState::Ongoing => Some(decide::fence(known, Some(known.producer), now)),
            // The markers are committed, and the log has refused the record that says so.
            state if state.is_prepared() => Some(decide::complete(known, now)),
            _ => None,
        };
        write(id, value, None)
    }

    /// Returns the state of one id.
    pub fn get(&self, transactional_id: &str) -> Option<&Transaction> {
        self.entries.get(transactional_id).map(|entry| &entry.transaction)
    }

    /// Returns all ids in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Transaction)> {
        self.entries.iter().map(|(id, entry)| (id.as_str(), &entry.transaction))
    }

    fn known(&self, transactional_id: &str) -> Result<&Transaction, TransactionError> {
        self.get(transactional_id).ok_or(TransactionError::InvalidProducerIdMapping)
    }

    /// Sets the deadline of an id, or returns its markers. The stored times may come from a clock that was ahead.
    fn resume(&mut self, transactional_id: &str, now: TimestampMs) -> Option<Markers> {
        let known = self.get(transactional_id)?;
        let deadline = match known.state {
            state if state.is_prepared() => return Some(Markers::of(transactional_id, known)),
            TransactionState::Ongoing => known.start_ms.min(now).saturating_add(known.timeout_ms.into()),
            _ => {
                let interval_ms = self.config.expiration_check_interval_ms.max(1);
                let expiry_ms = known.update_ms.min(now).saturating_add(self.config.id_expiration_ms);
                expiry_ms.saturating_add(interval_ms - expiry_ms.rem_euclid(interval_ms))
            }
        };
        self.schedule(transactional_id, Some(deadline));
        None
    }

    fn schedule(&mut self, transactional_id: &str, deadline: Option<TimestampMs>) {
        let Some(entry) = self.entries.get_mut(transactional_id) else { return };
        if let Some(before) = core::mem::replace(&mut entry.deadline, deadline) {
            self.deadlines.remove(&(before, transactional_id.to_string()));
        }
        self.deadlines.extend(deadline.map(|deadline| (deadline, transactional_id.to_string())));
    }
}

fn answer(ticket: Ticket, transactional_id: &str, decision: decide::Decision) -> Effects {
    match decision.unwrap_or_else(|error| (None, Err(error))) {
        (None, reply) => Effects { reply: Some((ticket, reply)), ..Effects::default() },
        (value, reply) => write(transactional_id, value, Some((ticket, reply))),
    }
}

fn write(transactional_id: &str, value: Option<Transaction>, reply: Option<(Ticket, Reply)>) -> Effects {
    let append = Append { transactional_id: transactional_id.to_string(), value, reply };
    Effects { append: Some(append), ..Effects::default() }
}
