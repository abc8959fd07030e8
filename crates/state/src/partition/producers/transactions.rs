//! Transactions in one partition: markers, the last stable offset, and truncation (KIP-98, KIP-890, ADR 0030).
//!
//! A marker is *recent* until the high watermark has passed it, and *settled* from then on. A recent marker keeps the state that its
//! producer had before, so that a truncation can undo it without reading the log.

use alloc::collections::{BTreeSet, VecDeque};

use super::{AbortedIndex, AbortedTransaction, Appended, ProducerError, ProducerState, Producers};
use crate::ids::{Offset, ProducerEpoch, ProducerId, TimestampMs};
use crate::rule::{Rule, upheld};

/// The control record that ends a transaction in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The producer whose transaction ends.
    pub producer_id: ProducerId,
    /// With transaction version 2, or to fence the producer, this is above the epoch of the transaction's batches.
    pub producer_epoch: ProducerEpoch,
    /// The leader epoch of the coordinator's partition of `__transaction_state`.
    pub coordinator_epoch: i32,
    /// False for an abort.
    pub commit: bool,
    /// Used only by the leader's check. It is not stored: a marker that is read from a log has 0.
    pub transaction_version: i8,
}

/// A transaction that has batches in the partition and no marker yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// The offset of its first record.
    pub first_offset: Offset,
    /// When this node appended that record.
    pub start_ms: TimestampMs,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    /// The open transactions by first offset. Derived from the states of the producers.
    pub(super) open: BTreeSet<(Offset, ProducerId)>,
    /// By ascending offset.
    pub(super) markers: VecDeque<RecentMarker>,
    /// One past the last settled marker.
    pub(super) settled_end_offset: Offset,
    pub(super) aborted: AbortedIndex,
    pub(super) needs_rebuild: bool,
    /// Only a repair that gives records up has asked for the rebuild.
    pub(super) keeps_outcomes: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecentMarker {
    pub(super) offset: Offset,
    pub(super) producer_id: ProducerId,
    /// The last stable offset while the high watermark is at `offset`.
    pub(super) stable_offset: Offset,
    /// `None` if the producer was unknown.
    pub(super) before: Option<ProducerState>,
}

impl Producers {
    /// Checks that the leader may append this marker. A repeated marker is appended again and ends nothing (KAFKA-19999).
    pub fn check_marker(&self, marker: &Marker) -> Result<(), ProducerError> {
        let Marker { producer_id, producer_epoch: epoch, .. } = *marker;
        if producer_id < 0 || epoch < 0 {
            return Err(ProducerError::Malformed { producer_id, epoch, found: -1 });
        }
        let Some(state) = self.states.get(&producer_id) else { return Ok(()) };
        state.check_epoch(producer_id, epoch)?;
        // The highest epoch cannot be raised (KAFKA-20090).
        let must_bump =
            marker.transaction_version >= 2 && state.transaction_first_offset.is_some() && epoch < ProducerEpoch::MAX;
        if must_bump && epoch == state.producer_epoch && upheld(Rule::LateMarkersAreRefused) {
            return Err(ProducerError::InvalidProducerEpoch { producer_id, found: epoch, current: epoch });
        }
        let (found, current) = (marker.coordinator_epoch, state.coordinator_epoch);
        if found < current && upheld(Rule::OldCoordinatorsAreFenced) {
            return Err(ProducerError::CoordinatorFenced { producer_id, found, current });
        }
        Ok(())
    }

    /// Notes a marker that is in the log at `appended`.
    pub fn apply_marker(&mut self, marker: &Marker, appended: Appended, now_ms: TimestampMs) {
        let (producer_id, offset) = (marker.producer_id, appended.last_offset);
        let transactions = self.transactions.get_or_insert_default();
        let stable_offset = transactions.open.first().map_or(offset, |(first_offset, _)| *first_offset);
        let before = self.states.get(&producer_id).map(|state| ProducerState::clone(state));
        self.changed.add(producer_id, self.states.len());
        transactions.markers.push_back(RecentMarker { offset, producer_id, stable_offset, before });

        let state = self.states.entry(producer_id).or_insert_with(|| ProducerState::new(marker.producer_epoch).into());
        if upheld(Rule::MarkersFenceProducers) {
            state.enter_epoch(marker.producer_epoch);
        }
        state.coordinator_epoch = state.coordinator_epoch.max(marker.coordinator_epoch);
        (state.marker_offset, state.marker_timestamp) = (offset, appended.timestamp);
        state.last_seen_ms = state.last_seen_ms.max(now_ms);
        let Some(first_offset) = state.transaction_first_offset.take() else { return };
        transactions.open.remove(&(first_offset, producer_id));
        if !marker.commit {
            // A batch that reuses these sequences must not be acknowledged with the offsets of aborted records.
            state.batches.forget_ranges();
            transactions.aborted.push(AbortedTransaction { producer_id, first_offset, last_offset: offset });
        }
    }

    /// In a rebuild, call this after each abort marker. The first marker of a producer may also abort records before
    /// `start_offset`, in the tiered store. A repair takes each transaction that the index lacks for committed.
    pub fn widen_first_abort(&mut self, start_offset: Offset) {
        let Some(Transactions { markers, aborted, .. }) = self.transactions.as_deref_mut() else { return };
        let Some(&RecentMarker { offset, producer_id, ref before, .. }) = markers.back() else { return };
        let is_first = before.as_ref().is_none_or(|state| state.last_marker_offset().is_none());
        if is_first && (1..=offset).contains(&start_offset) && upheld(Rule::RebuildsKeepEarlierAborts) {
            aborted.truncate_to(offset);
            aborted.push(AbortedTransaction { producer_id, first_offset: start_offset - 1, last_offset: offset });
        }
    }

    /// Frees the memory that would undo the markers below `high_watermark`.
    pub fn settle(&mut self, high_watermark: Offset) {
        let Some(transactions) = &mut self.transactions else { return };
        while let Some(marker) = transactions.markers.pop_front_if(|marker| marker.offset < high_watermark) {
            transactions.settled_end_offset = marker.offset + 1;
        }
        transactions.markers.shrink_to(4 * transactions.markers.len() + 16);
    }

    /// The exclusive end of the records whose transactions have a marker below `high_watermark`. It may lie before the log's start.
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let Some(transactions) = &self.transactions else { return high_watermark };
        if transactions.needs_rebuild {
            return 0;
        }
        let Transactions { open, markers, .. } = &**transactions;
        let uncommitted = markers.get(markers.partition_point(|marker| marker.offset < high_watermark));
        let ending = uncommitted.map(|marker| marker.stable_offset).filter(|_| upheld(Rule::MarkersCountWhenCommitted));
        let open =
            open.first().map(|(first_offset, _)| *first_offset).filter(|_| upheld(Rule::OpenTransactionsAreUnstable));
        ending.or(open).map_or(high_watermark, |offset| offset.min(high_watermark))
    }

    /// The open transaction with the lowest first offset.
    pub fn oldest_open_transaction(&self) -> Option<OpenTransaction> {
        let (first_offset, producer_id) = *self.transactions.as_ref()?.open.first()?;
        Some(OpenTransaction {
            producer_id,
            first_offset,
            start_ms: self.states.get(&producer_id)?.transaction_start_ms,
        })
    }

    /// The aborted transactions that overlap `from..to` and have not been moved to a file.
    pub fn aborted(&self, from: Offset, to: Offset) -> impl Iterator<Item = AbortedTransaction> {
        self.aborted_index().into_iter().flat_map(move |index| index.in_memory(from, to))
    }

    /// `None` if the partition never had a transaction.
    pub fn aborted_index(&self) -> Option<&AbortedIndex> {
        self.transactions.as_ref().map(|transactions| &transactions.aborted)
    }

    /// See [`aborted_index`](Self::aborted_index).
    pub fn aborted_index_mut(&mut self) -> Option<&mut AbortedIndex> {
        self.transactions.as_mut().map(|transactions| &mut transactions.aborted)
    }

    /// Forgets the aborted transactions whose markers lie before `offset`: their records are gone.
    pub fn forget_aborted_before(&mut self, offset: Offset) {
        self.settle(offset);
        self.aborted_index_mut().into_iter().for_each(|index| index.forget_before(offset));
    }

    /// True if the transactions have to be read from the log again: a truncation has removed a settled marker (after an unclean
    /// election), or a file of the aborted index is damaged. No record is stable until then.
    pub fn needs_rebuild(&self) -> bool {
        self.transactions.as_ref().is_some_and(|transactions| transactions.needs_rebuild)
    }

    /// See [`needs_rebuild`](Self::needs_rebuild).
    pub fn request_rebuild(&mut self) {
        let transactions = self.transactions.get_or_insert_default();
        (transactions.needs_rebuild, transactions.keeps_outcomes) = (true, false);
    }

    /// The same before damaged records are given up. That changes no outcome, and an interrupted repair needs them again.
    pub fn request_rebuild_for_discard(&mut self) {
        let keeps_outcomes = self.has_outcomes();
        let transactions = self.transactions.get_or_insert_default();
        (transactions.needs_rebuild, transactions.keeps_outcomes) = (true, keeps_outcomes);
    }

    /// True if each transaction that is neither open nor in the index of aborts has committed.
    pub fn has_outcomes(&self) -> bool {
        self.transactions.as_ref().is_none_or(|transactions| !transactions.needs_rebuild || transactions.keeps_outcomes)
    }

    /// Takes over `rebuilt`, to which the batches and markers of all transactional producers in the log were applied.
    pub fn finish_rebuild(&mut self, rebuilt: Producers) {
        self.mark_all_changed();
        let start_offset = self.aborted_index().map_or(0, AbortedIndex::start_offset);
        for (producer_id, mut state) in rebuilt.states {
            match self.states.get(&producer_id) {
                Some(known) => {
                    state.last_seen_ms = known.last_seen_ms;
                    // Retention or compaction has removed its last batch, and the next one continues that sequence.
                    if state.producer_epoch == known.producer_epoch && state.last_offset() < known.last_offset() {
                        state.batches = known.batches.clone();
                    }
                }
                // It has expired.
                None if state.transaction_first_offset.is_none() => continue,
                None => {}
            }
            self.states.insert(producer_id, state);
        }
        self.transactions = Some(rebuilt.transactions.unwrap_or_default());
        self.list_open_transactions();
        self.forget_aborted_before(start_offset);
    }

    pub(super) fn undo_markers_from(&mut self, end_offset: Offset) {
        let Some(transactions) = &mut self.transactions else { return };
        while let Some(marker) = transactions.markers.pop_back_if(|marker| marker.offset >= end_offset) {
            match marker.before {
                _ if !upheld(Rule::TruncationReopensTransactions) => None,
                Some(state) => self.states.insert(marker.producer_id, state.into()),
                None => self.states.remove(&marker.producer_id),
            };
        }
        transactions.aborted.truncate_to(end_offset);
        transactions.needs_rebuild |= end_offset < transactions.settled_end_offset;
        transactions.keeps_outcomes &= end_offset >= transactions.settled_end_offset;
    }

    pub(super) fn list_open_transactions(&mut self) {
        let Some(transactions) = &mut self.transactions else { return };
        let open = self.states.iter().filter_map(|(id, state)| Some((state.transaction_first_offset?, *id)));
        transactions.open = open.collect();
    }
}

#[cfg(test)]
mod tests;
