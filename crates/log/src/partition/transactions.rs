//! Transactions in a log: markers, the last stable offset, and rebuilding both from the batches (ADR 0030).

use std::sync::atomic::Ordering;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::producers::{
    self, Guard, Marker, OpenTransaction, ProducerBatch, ProducerError, Producers,
};

use super::{Append, Appended, PartitionLog, ReadRequest};
use crate::batch::{BatchView, batches};
use crate::errors::{AppendError, ReadError};
use crate::records::{marker_batch, marker_of};

/// A rebuild reads this much at a time.
const REBUILD_STEP_BYTES: usize = 1 << 20;
/// A truncation and a start wait for the rebuild of a log up to this size.
const SMALL_LOG_BYTES: u64 = 16 << 20;

/// The check of a batch against the transaction of its producer.
#[derive(Debug, Clone, Copy)]
pub enum Admission {
    /// None.
    Trusted,
    /// A transactional batch continues an open transaction, or has a valid guard.
    Guarded(Option<Guard>),
    /// The batch stores this marker.
    Marker(Marker),
}

/// The effect of a batch on the state of its producer.
#[derive(Clone, Copy)]
pub(super) enum ProducerEntry {
    Batch(ProducerBatch),
    Marker(Marker),
}

impl PartitionLog {
    /// Appends a marker as the partition's leader.
    pub fn append_marker(&self, marker: &Marker, append: Append) -> Result<Appended, AppendError> {
        let batch = marker_batch(marker, append.now_ms);
        self.append_checked(batch.as_valid(), append.now_ms, append, Admission::Marker(*marker))
    }

    /// See [`Producers::begin_verification`].
    pub fn begin_verification(&self, batch: &ProducerBatch, bumps_epoch: bool) -> Result<Option<Guard>, ProducerError> {
        let mut state = self.state.lock();
        state.late_beginnings.expect(batch.producer_id, batch.first_sequence);
        state.producers.begin_verification(batch, bumps_epoch)
    }

    /// The exclusive end of the records that a `read_committed` consumer may get.
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let stable = self.with_transactions(|producers| producers.last_stable_offset(high_watermark));
        stable.map_or(high_watermark, |offset| offset.max(self.log_start_offset()).min(high_watermark))
    }

    /// The open transaction that holds back the last stable offset.
    pub fn oldest_open_transaction(&self) -> Option<OpenTransaction> {
        self.with_transactions(Producers::oldest_open_transaction)?
    }

    /// See [`Producers::needs_rebuild`].
    pub fn transactions_need_rebuild(&self) -> bool {
        self.with_transactions(Producers::needs_rebuild).unwrap_or(false)
    }

    /// True while a thread is in [`rebuild_transactions`](Self::rebuild_transactions).
    pub fn is_rebuilding_transactions(&self) -> bool {
        self.rebuilder.is_locked()
    }

    /// Leaves large logs, and failures, to a thread that other partitions do not wait for.
    pub(crate) fn rebuild_transactions_if_small(&self, now_ms: TimestampMs) {
        if self.transactions_need_rebuild() && self.size_bytes() <= SMALL_LOG_BYTES {
            let _ = self.rebuild_transactions(now_ms);
        }
    }

    /// Reads the whole log to find its open and aborted transactions, while appends go on. Returns false at once if that is not
    /// needed, or if another thread does it.
    pub fn rebuild_transactions(&self, now_ms: TimestampMs) -> Result<bool, ReadError> {
        let Some(_rebuilder) = self.rebuilder.try_lock() else { return Ok(false) };
        let (mut rebuilt, mut offset, mut truncations) = (Producers::default(), 0, None);
        while self.transactions_need_rebuild() {
            let writer = self.lock_segments();
            let mut state = self.state.lock();
            if truncations.replace(state.truncations) != Some(state.truncations) || offset < self.log_start_offset() {
                (rebuilt, offset) = (Producers::default(), self.log_start_offset());
            }
            if offset >= state.segments_end && state.producers.needs_rebuild() {
                for batch in state.tail.iter().filter(|batch| batch.last_offset >= offset) {
                    self.apply_stored(&mut rebuilt, &batch.bytes)?;
                }
                state.producers.finish_rebuild(rebuilt);
                self.mark_dirty(&mut state);
                return Ok(true);
            }
            let end_offset = state.segments_end;
            drop((state, writer));
            let read = self.read(ReadRequest {
                offset,
                max_bytes: REBUILD_STEP_BYTES,
                end_offset,
                at_least_one: true,
                now_ms,
            })?;
            let bytes = read.to_vec().map_err(|source| ReadError::Io { path: self.directory(), source })?;
            self.apply_stored(&mut rebuilt, &bytes)?;
            offset = if bytes.is_empty() { end_offset } else { read.next_offset };
        }
        Ok(false)
    }

    pub(super) fn apply_entry(
        &self,
        producers: &mut Producers,
        entry: ProducerEntry,
        appended: producers::Appended,
        now_ms: TimestampMs,
    ) {
        match entry {
            ProducerEntry::Batch(batch) => producers.apply(&batch, appended, now_ms),
            ProducerEntry::Marker(marker) => {
                producers.settle(self.high_watermark());
                producers.apply_marker(&marker, appended, now_ms);
            }
        }
        if producers.aborted_index().is_some() {
            self.has_transactions.store(true, Ordering::Release);
        }
    }

    /// `None`, without taking the lock, if the log never had a transaction.
    pub(super) fn with_transactions<T>(&self, view: impl FnOnce(&Producers) -> T) -> Option<T> {
        self.has_transactions.load(Ordering::Acquire).then(|| self.with_producers(view))
    }

    /// Applies the batches of transactional producers. Their timestamps stand in for the times of the appends.
    fn apply_stored(&self, producers: &mut Producers, bytes: &[u8]) -> Result<(), ReadError> {
        for batch in batches(bytes) {
            let batch = batch.map_err(|error| ReadError::Corrupt {
                path: self.directory(),
                position: 0,
                what: error.to_string(),
            })?;
            let is_relevant = batch.is_transactional() || producers.knows(batch.producer_id());
            if let Some(entry) = ProducerEntry::of(&batch).filter(|_| is_relevant) {
                let (base_offset, last_offset, timestamp) =
                    (batch.base_offset(), batch.last_offset(), batch.max_timestamp());
                let is_abort = matches!(&entry, ProducerEntry::Marker(marker) if !marker.commit);
                self.apply_entry(
                    producers,
                    entry,
                    producers::Appended { base_offset, last_offset, timestamp },
                    timestamp,
                );
                if is_abort {
                    producers.widen_first_abort(self.log_start_offset());
                }
            }
        }
        Ok(())
    }
}

impl ProducerEntry {
    /// `None` for a batch without a producer.
    pub(super) fn of(batch: &BatchView<'_>) -> Option<Self> {
        let (producer_id, producer_epoch) = (batch.producer_id(), batch.producer_epoch());
        if producer_id < 0 {
            return None;
        }
        if batch.is_control() {
            // Compaction keeps the last marker of a producer as an empty batch, for its epoch. No record is left to abort.
            let emptied =
                Marker { producer_id, producer_epoch, coordinator_epoch: -1, commit: true, transaction_version: 0 };
            return marker_of(batch).or((batch.record_count() == 0).then_some(emptied)).map(ProducerEntry::Marker);
        }
        Some(ProducerEntry::Batch(ProducerBatch {
            producer_id,
            producer_epoch,
            first_sequence: batch.base_sequence(),
            last_sequence: batch.last_sequence(),
            is_transactional: batch.is_transactional(),
        }))
    }
}
