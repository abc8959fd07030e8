//! Idempotence: the last five batches of every producer of one partition (KIP-98, KIP-360).
//!
//! A producer numbers its records from 0. A batch that comes again is recognised by its exact sequence range and answered
//! with the offset it already has; a batch that leaves a gap is refused. The leader asks [`check`](Producers::check)
//! before it appends and calls [`apply`](Producers::apply) after; replay and followers only apply, because what is in
//! the log has been decided.
//!
//! ```text
//!   sequences   0..9   10..14   15..15   16..40   41..41    next must be 42
//!               └── an exact match of one of these is a duplicate ──┘
//! ```

mod aborted;
mod changed;
mod late;
mod lost_markers;
mod memory;
mod refused;
mod stored;
mod transactions;
mod verification;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

pub use aborted::{AbortedFile, AbortedIndex, AbortedRanges, AbortedTransaction, FILE_TRANSACTIONS};
use changed::Changed;
pub use late::LateBeginnings;
pub use lost_markers::{IntactBatch, LostMarkers};
pub use memory::ProducerMemory;
pub use refused::{BatchPlace, Refusals};
use transactions::Transactions;
pub use transactions::{Marker, OpenTransaction};
pub use verification::Guard;

use crate::ids::{Offset, ProducerEpoch, ProducerId, TimestampMs};

/// As many batches as a client may have in flight on one connection and still be idempotent.
pub const BATCHES_REMEMBERED: usize = 5;

/// Kafka's `producer.id.expiration.ms`: an idle producer is forgotten after a day.
pub const DEFAULT_EXPIRATION_MS: i64 = 24 * 60 * 60 * 1000;

const NO_EPOCH: ProducerEpoch = -1;
const NO_SEQUENCE: i32 = -1;
const NO_MARKER: Offset = -1;

/// What the header of a batch says about its producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerBatch {
    /// Never −1: a batch without producer needs no check.
    pub producer_id: ProducerId,
    /// Fences older incarnations of the producer.
    pub producer_epoch: ProducerEpoch,
    /// Sequence of the first record; −1 in a transactional batch that a coordinator writes for the producer.
    pub first_sequence: i32,
    /// Sequence of the last record; see [`last_sequence`].
    pub last_sequence: i32,
    /// Whether the batch belongs to a transaction.
    pub is_transactional: bool,
}

/// Where and when a batch was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Offset of the last record.
    pub last_offset: Offset,
    /// The batch's own max timestamp, which a duplicate is answered with.
    pub timestamp: TimestampMs,
}

/// What the leader has to do with a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// New and in sequence: append, then apply.
    Append,
    /// Already in the log: answer with these offsets, once they are as durable and as committed as `acks` asks.
    Duplicate(Appended),
}

/// Why a batch may not be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// A newer incarnation of this producer has written: INVALID_PRODUCER_EPOCH.
    #[error("epoch {found} of producer {producer_id} is smaller than the last seen epoch {current}")]
    InvalidProducerEpoch { producer_id: ProducerId, found: ProducerEpoch, current: ProducerEpoch },
    /// A batch is missing before this one, or it is a duplicate too old to know: OUT_OF_ORDER_SEQUENCE_NUMBER.
    #[error("out of order sequence number for producer {producer_id}: {found} (incoming), {last} (current end)")]
    OutOfOrderSequence { producer_id: ProducerId, found: i32, last: i32 },
    /// A new epoch counts from 0: OUT_OF_ORDER_SEQUENCE_NUMBER.
    #[error("producer {producer_id} opens epoch {epoch} with sequence number {found} instead of 0")]
    NewEpochNotAtZero { producer_id: ProducerId, epoch: ProducerEpoch, found: i32 },
    /// Negative or reversed numbers that no client sends: INVALID_RECORD.
    #[error("producer {producer_id} sent epoch {epoch} and sequence {found}, which do not exist")]
    Malformed { producer_id: ProducerId, epoch: ProducerEpoch, found: i32 },
    /// One that is not known goes on in the middle: to be sent again, behind what may be on its way. See [`LateBeginnings`].
    #[error("producer {producer_id} is unknown here, and starts with sequence number {found}. An earlier batch may still arrive: retry this one")]
    BeginsLate { producer_id: ProducerId, found: i32 },
    /// The leader cannot remember another producer: to be sent again. See [`ProducerMemory`].
    #[error("the node has no memory for the new producer {producer_id} until others expire. Retry, reuse producers, or raise `limits.memory`")]
    NoMemory { producer_id: ProducerId },
    /// A plain write while the producer's transaction is open: INVALID_TXN_STATE.
    #[error("expected a transactional write from producer {producer_id}")]
    TransactionOpen { producer_id: ProducerId },
    /// The batch would open a transaction that its coordinator does not know: INVALID_TXN_STATE.
    #[error("the partition is not part of an ongoing transaction of producer {producer_id}")]
    NotInTransaction { producer_id: ProducerId },
    /// The batch would join a transaction that its coordinator has ended: to be sent again.
    #[error("an earlier transaction of producer {producer_id} lacks its marker here. Retry, or see `transaction list --hanging`")]
    LacksMarker { producer_id: ProducerId },
    /// A newer coordinator has written a marker for this producer: TRANSACTION_COORDINATOR_FENCED.
    #[error("coordinator epoch {found} for producer {producer_id} is smaller than the last seen epoch {current}")]
    CoordinatorFenced { producer_id: ProducerId, found: i32, current: i32 },
}

/// The sequence of the last of `record_count` records; after `i32::MAX` comes 0.
pub fn last_sequence(first_sequence: i32, record_count: i32) -> i32 {
    advance(first_sequence, record_count.wrapping_sub(1))
}

/// What one partition knows of one producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerState {
    producer_epoch: ProducerEpoch,
    /// Of the transaction coordinator that wrote the last marker; −1 before the first.
    coordinator_epoch: i32,
    /// Where the open transaction began on this partition.
    transaction_first_offset: Option<Offset>,
    /// When this node appended the first batch of the latest transaction.
    transaction_start_ms: TimestampMs,
    /// Offset and time of the last marker; −1 before the first.
    marker_offset: Offset,
    marker_timestamp: TimestampMs,
    last_seen_ms: TimestampMs,
    batches: Batches,
}

/// All producers of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Producers {
    /// Boxed, because ascending ids leave the nodes of the map half empty.
    states: BTreeMap<ProducerId, Box<ProducerState>>,
    changed: Changed,
    /// Created by the first transactional batch or marker.
    transactions: Option<Box<Transactions>>,
}

impl Producers {
    /// May this batch be appended, or is it there already? An unknown producer may start with any sequence: its earlier
    /// records may have been deleted or its state expired. (A leader lets it say so twice: [`LateBeginnings`].)
    pub fn check(&self, batch: &ProducerBatch) -> Result<Verdict, ProducerError> {
        batch.well_formed()?;
        let Some(state) = self.states.get(&batch.producer_id) else { return Ok(Verdict::Append) };
        if batch.is_from_coordinator() {
            return state.check_epoch(batch.producer_id, batch.producer_epoch).map(|()| Verdict::Append);
        }
        if let Some(original) = state.duplicate_of(batch) {
            return Ok(Verdict::Duplicate(original));
        }
        state.check_epoch(batch.producer_id, batch.producer_epoch)?;
        state.check_sequence(batch)?;
        state.check_transaction(batch)?;
        Ok(Verdict::Append)
    }

    /// Notes a batch that is in the log at `appended`; `now_ms` restarts the producer's time to idle. Never refuses:
    /// the log has decided.
    pub fn apply(&mut self, batch: &ProducerBatch, appended: Appended, now_ms: TimestampMs) {
        self.changed.add(batch.producer_id, self.states.len());
        let state = self.states.entry(batch.producer_id).or_insert_with(|| ProducerState::new(batch.producer_epoch).into());
        state.enter_epoch(batch.producer_epoch);
        state.batches.push(Remembered {
            first_sequence: batch.first_sequence,
            last_sequence: batch.last_sequence,
            appended,
        });
        state.last_seen_ms = state.last_seen_ms.max(now_ms);
        if batch.is_transactional && state.transaction_first_offset.is_none() {
            state.transaction_first_offset = Some(appended.base_offset);
            state.transaction_start_ms = now_ms;
            self.transactions.get_or_insert_default().open.insert((appended.base_offset, batch.producer_id));
        }
    }

    /// Forgets producers that have been idle for `expiration_ms`, except those with an open transaction. Returns how
    /// many were forgotten.
    pub fn expire(&mut self, now_ms: TimestampMs, expiration_ms: i64) -> usize {
        let before = self.states.len();
        self.states.retain(|id, state| {
            let is_idle = state.is_idle(now_ms, expiration_ms);
            if is_idle {
                self.changed.add(*id, before);
            }
            !is_idle
        });
        before - self.states.len()
    }

    /// The producers that [`expire`](Self::expire) forgets.
    pub fn idle(&self, now_ms: TimestampMs, expiration_ms: i64) -> impl Iterator<Item = ProducerId> {
        self.states.iter().filter(move |(_, state)| state.is_idle(now_ms, expiration_ms)).map(|(id, _)| *id)
    }

    /// Returns the longest expiration at which [`expire`](Self::expire) forgets a producer.
    pub fn longest_idle_ms(&self, now_ms: TimestampMs) -> Option<i64> {
        let expirable = self.states.values().filter(|state| state.transaction_first_offset.is_none());
        expirable.map(|state| now_ms.saturating_sub(state.last_seen_ms)).max()
    }

    /// The log was cut to end at `end_offset`: batches at or behind it were never written.
    ///
    /// Nothing has to be read again. What a producer may still repeat is among its last [`BATCHES_REMEMBERED`], so what was pushed out by
    /// batches that are cut now is not asked for; and as its sequences have no gaps, the first of the cut ones says what comes next.
    /// The exception is a cut that removes a settled marker: see [`needs_rebuild`](Self::needs_rebuild).
    pub fn truncate_to(&mut self, end_offset: Offset) {
        self.mark_all_changed();
        self.undo_markers_from(end_offset);
        self.states.values_mut().for_each(|state| state.truncate_to(end_offset));
        self.list_open_transactions();
    }

    /// The log now begins at `log_start_offset`. Producers stay: a retry of a deleted record is still a duplicate
    /// (KAFKA-7190). An open transaction keeps its first offset: the log may begin inside one of its batches, and librdkafka
    /// skips a batch only if its base offset lies in the aborted range.
    pub fn advance_log_start(&mut self, log_start_offset: Offset) {
        self.forget_aborted_before(log_start_offset);
    }

    /// Reduces the state at a stable offset to the part that a log needs which begins there: the epochs and sequences
    /// of live producers. A transaction that goes on is opened again by its next batch.
    pub fn keep_for_restart(&mut self, is_live: impl Fn(ProducerId) -> bool) {
        self.mark_all_changed();
        self.states.retain(|id, _| is_live(*id));
        self.states.values_mut().for_each(|state| state.transaction_first_offset = None);
        self.transactions = None;
    }

    /// Forgets everything: the log starts anew.
    pub fn clear(&mut self) {
        *self = Producers::default();
    }

    /// Has this producer written here, and is remembered?
    pub fn knows(&self, producer_id: ProducerId) -> bool {
        self.states.contains_key(&producer_id)
    }

    /// How many producers are known.
    pub fn len(&self) -> usize {
        self.states.len()
    }

    /// True while no producer is known.
    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// All producers by ascending id.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        self.states.iter().map(|(id, state)| (*id, &**state))
    }
}

impl ProducerState {
    /// The epoch that writes now.
    pub fn producer_epoch(&self) -> ProducerEpoch {
        self.producer_epoch
    }

    /// Epoch of the coordinator that ended the last transaction; −1 for none.
    pub fn coordinator_epoch(&self) -> i32 {
        self.coordinator_epoch
    }

    /// Where the open transaction began on this partition.
    pub fn transaction_first_offset(&self) -> Option<Offset> {
        self.transaction_first_offset
    }

    /// When it last wrote, by the clock of this node.
    pub fn last_seen_ms(&self) -> TimestampMs {
        self.last_seen_ms
    }

    /// Sequence of its last record; −1 where none is remembered.
    pub fn last_sequence(&self) -> i32 {
        self.batches.last().map_or(-1, |batch| batch.last_sequence)
    }

    /// Offset of its last record in the current epoch, if that is remembered.
    pub fn last_offset(&self) -> Option<Offset> {
        self.batches.last().filter(|batch| !batch.is_place()).map(|batch| batch.appended.last_offset)
    }

    /// Offset of its last transaction marker.
    pub fn last_marker_offset(&self) -> Option<Offset> {
        Some(self.marker_offset).filter(|offset| *offset >= 0)
    }

    /// The time of that marker, by the clock of the leader that wrote it.
    pub fn last_marker_ms(&self) -> Option<TimestampMs> {
        self.last_marker_offset().map(|_| self.marker_timestamp)
    }

    /// Max timestamp of its last batch or marker; −1 where none is remembered.
    pub fn last_timestamp(&self) -> TimestampMs {
        let last = self.batches.last().filter(|batch| batch.appended.last_offset > self.marker_offset);
        last.map_or(self.marker_timestamp, |batch| batch.appended.timestamp)
    }

    fn new(producer_epoch: ProducerEpoch) -> Self {
        ProducerState {
            producer_epoch,
            coordinator_epoch: -1,
            transaction_first_offset: None,
            transaction_start_ms: -1,
            marker_offset: NO_MARKER,
            marker_timestamp: -1,
            last_seen_ms: -1,
            batches: Batches::default(),
        }
    }

    fn is_idle(&self, now_ms: TimestampMs, expiration_ms: i64) -> bool {
        self.transaction_first_offset.is_none() && now_ms.saturating_sub(self.last_seen_ms) >= expiration_ms
    }

    fn duplicate_of(&self, batch: &ProducerBatch) -> Option<Appended> {
        if batch.producer_epoch != self.producer_epoch {
            return None;
        }
        let range = (batch.first_sequence, batch.last_sequence);
        let original = self.batches.iter().find(|known| (known.first_sequence, known.last_sequence) == range)?;
        Some(original.appended)
    }

    fn check_epoch(&self, producer_id: ProducerId, found: ProducerEpoch) -> Result<(), ProducerError> {
        match found < self.producer_epoch {
            true => Err(ProducerError::InvalidProducerEpoch { producer_id, found, current: self.producer_epoch }),
            false => Ok(()),
        }
    }

    fn check_sequence(&self, batch: &ProducerBatch) -> Result<(), ProducerError> {
        let (producer_id, found) = (batch.producer_id, batch.first_sequence);
        if batch.producer_epoch != self.producer_epoch {
            return match found {
                0 => Ok(()),
                _ => Err(ProducerError::NewEpochNotAtZero { producer_id, epoch: batch.producer_epoch, found }),
            };
        }
        let last = self.last_sequence();
        match found == advance(last, 1) {
            true => Ok(()),
            false => Err(ProducerError::OutOfOrderSequence { producer_id, found, last }),
        }
    }

    fn check_transaction(&self, batch: &ProducerBatch) -> Result<(), ProducerError> {
        match self.transaction_first_offset.is_some() && !batch.is_transactional {
            true => Err(ProducerError::TransactionOpen { producer_id: batch.producer_id }),
            false => Ok(()),
        }
    }

    /// A new epoch counts anew, so the batches of the old one are no duplicates of anything to come.
    fn enter_epoch(&mut self, producer_epoch: ProducerEpoch) {
        if producer_epoch != self.producer_epoch {
            self.producer_epoch = producer_epoch;
            self.batches = Batches::default();
        }
    }

    fn truncate_to(&mut self, end_offset: Offset) {
        if self.transaction_first_offset.is_some_and(|first| first >= end_offset) {
            self.transaction_first_offset = None;
        }
        let kept = self.batches.iter().take_while(|batch| batch.appended.last_offset < end_offset).count();
        let Some(first_cut) = self.batches.iter().nth(kept).copied() else { return };
        self.batches.truncate(kept);
        if self.batches.last().is_none_or(Remembered::is_place) {
            self.batches.truncate(0);
            self.batches.push(Remembered::place_before(first_cut));
        }
    }
}

impl ProducerBatch {
    fn is_from_coordinator(&self) -> bool {
        self.is_transactional && self.first_sequence == NO_SEQUENCE
    }

    fn well_formed(&self) -> Result<(), ProducerError> {
        let exists = self.producer_id >= 0
            && self.producer_epoch > NO_EPOCH
            && ((self.first_sequence >= 0 && self.last_sequence >= 0) || self.is_from_coordinator());
        match exists {
            true => Ok(()),
            false => Err(ProducerError::Malformed {
                producer_id: self.producer_id,
                epoch: self.producer_epoch,
                found: self.first_sequence,
            }),
        }
    }
}

/// `steps` sequence numbers after `sequence`; after `i32::MAX` comes 0, and after −1 (none yet) too.
fn advance(sequence: i32, steps: i32) -> i32 {
    sequence.wrapping_add(steps) & i32::MAX
}

/// One batch as it was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Remembered {
    first_sequence: i32,
    last_sequence: i32,
    appended: Appended,
}

impl Remembered {
    const NONE: Remembered = Remembered {
        first_sequence: -1,
        last_sequence: -1,
        appended: Appended { base_offset: -1, last_offset: -1, timestamp: -1 },
    };

    /// In place of a batch that is not known any more, or never was: only the sequence that comes next. No batch that is sent has its range.
    fn place_before(batch: Remembered) -> Self {
        Remembered { last_sequence: batch.first_sequence.wrapping_sub(1), ..Remembered::NONE }
    }

    fn is_place(&self) -> bool {
        self.appended.base_offset < 0
    }
}

/// The last few batches, oldest first, without an allocation per producer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Batches {
    slots: [Remembered; BATCHES_REMEMBERED],
    len: usize,
}

impl Default for Batches {
    fn default() -> Self {
        Batches { slots: [Remembered::NONE; BATCHES_REMEMBERED], len: 0 }
    }
}

impl Batches {
    fn len(&self) -> usize {
        self.len
    }

    fn iter(&self) -> impl Iterator<Item = &Remembered> {
        self.slots[..self.len].iter()
    }

    fn last(&self) -> Option<&Remembered> {
        self.slots[..self.len].last()
    }

    fn push(&mut self, batch: Remembered) {
        if self.len == BATCHES_REMEMBERED {
            self.slots.rotate_left(1);
            self.len -= 1;
        }
        self.slots[self.len] = batch;
        self.len += 1;
    }

    /// No batch counts as a duplicate of these any more. The next sequence stays known.
    fn forget_ranges(&mut self) {
        self.slots.iter_mut().for_each(|batch| batch.first_sequence = NO_SEQUENCE);
    }

    /// Freed slots are wiped, so that equal contents compare equal.
    fn truncate(&mut self, len: usize) {
        self.slots[len..].fill(Remembered::NONE);
        self.len = len;
    }
}

#[cfg(test)]
mod tests;
