//! Finds the outcome of the records that are open in a partition after a single node has lost the end of a log (ADR 0122).
//!
//! Each disk loses another part of a transaction, so the producer's present transaction need not be the one of these records.
//! Every transaction writes a marker to each of its partitions before the next one begins. The open records therefore belong to the
//! first one that has added the partition after its last marker. All times are from the clock of this node.

use alloc::string::String;

use super::{Partitions, Producer, Transaction, TransactionState, decide};
use crate::ids::{PartitionIndex, TimestampMs};
use crate::rule::{Rule, upheld};

/// The open records of one producer in one partition.
#[derive(Clone, Debug)]
pub struct OpenRecords {
    pub producer: Producer,
    pub topic: String,
    pub partition: PartitionIndex,
    /// The time of the producer's last marker there, or `i64::MIN` if these are the first records of its epoch.
    /// `None` if the partition has forgotten an earlier one.
    pub after_ms: Option<TimestampMs>,
    /// The time of the first record if this node has chosen it, else `i64::MIN`. No earlier decision counts.
    pub written_ms: TimestampMs,
}

/// The result of a [`Search`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    Aborted,
    /// The coordinator has no decision. If it has lost one, that is the first marker after `since_ms` in any of `partitions`.
    Undecided {
        since_ms: TimestampMs,
        partitions: Partitions,
    },
    /// The coordinator has lost the whole transaction, or compaction has removed it.
    Unknown,
}

/// Reads the records of the producer's coordinator in their order.
#[derive(Clone, Debug)]
pub struct Search {
    pub open: OpenRecords,
    /// The first record of the present transaction that has the partition.
    added_ms: Option<TimestampMs>,
    /// The record that has begun the producer's epoch.
    initialized_ms: TimestampMs,
    outcome: Outcome,
    is_over: bool,
}

impl Search {
    pub fn new(open: OpenRecords) -> Search {
        Search { open, added_ms: None, initialized_ms: TimestampMs::MIN, outcome: Outcome::Unknown, is_over: false }
    }

    /// Takes a record with the producer's ID. The log lacks no record that is later than `gap_ms`.
    pub fn observe(&mut self, record: &Transaction, time_ms: TimestampMs, gap_ms: Option<TimestampMs>) {
        if self.is_over || record.writer() != self.open.producer {
            return;
        }
        if record.state == TransactionState::Empty {
            self.initialized_ms = time_ms;
        }
        if !record.has_partition(&self.open.topic, self.open.partition) {
            self.added_ms = None;
            return;
        }
        let added_ms = *self.added_ms.get_or_insert(time_ms);
        let Some(after_ms) = self.open.after_ms else { return };
        if added_ms < after_ms && upheld(Rule::OutcomesFollowTheLastMarker) {
            return;
        }
        let after_ms = after_ms.max(self.open.written_ms);
        if record.state.is_prepared() && time_ms < self.open.written_ms {
            self.outcome = Outcome::Unknown;
            return;
        }
        // With transaction version 2, an epoch has one transaction.
        let is_only = record.state == TransactionState::PrepareCommit && record.has_bumped_epoch;
        let is_first = gap_ms.is_none_or(|gap_ms| gap_ms < after_ms.max(self.initialized_ms))
            || !upheld(Rule::OutcomesNeedWholeHistory);
        // A transaction within the millisecond of the marker may be the one that has written it.
        let is_later = time_ms > after_ms || !upheld(Rule::OutcomesFollowTheLastMarker);
        (self.outcome, self.is_over) = match record.state.commits() {
            _ if is_only => (Outcome::Committed, true),
            _ if !is_first => (Outcome::Unknown, false),
            None => {
                (Outcome::Undecided { since_ms: time_ms.max(after_ms), partitions: record.partitions.clone() }, false)
            }
            Some(true) if is_later => (Outcome::Committed, true),
            Some(false) if is_later => (Outcome::Aborted, true),
            Some(commits) => (Outcome::Unknown, !commits),
        };
    }

    /// `last` is the producer's last record. It decides if neither the partition nor the coordinator has lost anything.
    pub fn finish(&self, last: &Transaction, are_intact: bool) -> Outcome {
        let OpenRecords { producer, topic, partition, .. } = &self.open;
        match last.state.commits() {
            _ if !are_intact || last.writer() != *producer || !last.has_partition(topic, *partition) => {
                self.outcome.clone()
            }
            Some(true) => Outcome::Committed,
            _ => Outcome::Aborted,
        }
    }
}

impl Transaction {
    /// Returns the record that follows a loss; `None` deletes the ID, and so fences its producer, whose records or epoch may
    /// be lost. An ID stays if it owes a marker to an offline partition.
    pub fn after_loss(&self, owes_marker: bool, is_intact: bool, now_ms: TimestampMs) -> Option<Transaction> {
        // Without an epoch of its own, an outdated decision would end a later transaction.
        let is_certain = self.state.is_prepared() && (is_intact || self.has_bumped_epoch);
        owes_marker.then(|| if is_certain { self.clone() } else { decide::fence(self, None, now_ms) })
    }

    /// Returns the record that aborts an undecided transaction, as its timeout would.
    pub fn aborted(&self, now_ms: TimestampMs) -> Option<Transaction> {
        (self.state == TransactionState::Ongoing).then(|| decide::fence(self, Some(self.producer), now_ms))
    }

    /// Returns the producer with the epoch of the transaction's batches.
    fn writer(&self) -> Producer {
        let is_bumped = self.has_bumped_epoch && self.state.commits().is_some();
        Producer { epoch: self.producer.epoch.saturating_sub(is_bumped.into()), ..self.producer }
    }

    fn has_partition(&self, topic: &str, partition: PartitionIndex) -> bool {
        self.partitions.get(topic).is_some_and(|added| added.contains(&partition))
    }
}
