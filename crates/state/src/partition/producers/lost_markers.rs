//! Finds the markers among offsets that a repair gives up. Without its marker, a transaction would take the outcome of the next one.
//!
//! The aborted and the open transactions from before the repair tell each outcome: all others are committed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use super::{AbortedRanges, AbortedTransaction, Marker, ProducerState, Producers};
use crate::ids::{Offset, ProducerEpoch, ProducerId, TimestampMs};

/// An intact batch of a transaction, or its marker.
#[derive(Clone, Copy, Debug)]
pub struct IntactBatch {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub offset: Offset,
    pub timestamp_ms: TimestampMs,
    /// Of a marker: whether it commits.
    pub commit: Option<bool>,
}

/// Follows the intact batches of a log in their order.
#[derive(Debug)]
pub struct LostMarkers {
    aborted: AbortedRanges,
    abort_markers: BTreeMap<Offset, AbortedTransaction>,
    /// The first offsets of the transactions that are open at the end of the log.
    undecided: BTreeMap<ProducerId, Offset>,
    last_markers: BTreeMap<ProducerId, IntactBatch>,
    /// The last batch of each transaction that has had no marker so far.
    open: BTreeMap<ProducerId, IntactBatch>,
    /// The batches in `open` before this offset are assumed, not seen.
    local_start: Offset,
    /// A search for the aborts of expired producers has gone to the end of the log.
    has_searched: bool,
    /// The producers of aborts that are in no index: these had no records, or a version before 0.20.5 has rebuilt the index.
    unindexed: BTreeSet<ProducerId>,
    /// A transaction may lack its marker, or may still commit without some of its records.
    pub is_doubtful: bool,
}

impl LostMarkers {
    pub fn new(producers: &Producers, aborted: Vec<AbortedTransaction>) -> LostMarkers {
        let last_marker = |(producer_id, state): (ProducerId, &ProducerState)| {
            let (producer_epoch, offset, timestamp_ms) =
                (state.producer_epoch, state.last_marker_offset()?, state.marker_timestamp);
            Some((producer_id, IntactBatch { producer_id, producer_epoch, offset, timestamp_ms, commit: None }))
        };
        LostMarkers {
            last_markers: producers.iter().filter_map(last_marker).collect(),
            abort_markers: aborted.iter().map(|one| (one.last_offset, *one)).collect(),
            aborted: AbortedRanges::new(aborted),
            undecided: producers.iter().filter_map(|(id, state)| Some((id, state.transaction_first_offset?))).collect(),
            open: BTreeMap::new(),
            local_start: Offset::MIN,
            has_searched: false,
            unindexed: BTreeSet::new(),
            // An interrupted repair has not reported its doubts.
            is_doubtful: producers.needs_rebuild(),
        }
    }

    /// The records before `local_start` are only in the tiered store, so each producer with a later marker or transaction may have one
    /// that began there. A commit marker changes nothing for a producer that had none.
    pub fn assume_open_before(&mut self, local_start: Offset) {
        self.local_start = local_start;
        let marked = self.last_markers.values().filter(|last| last.offset >= local_start).map(|last| last.producer_id);
        // These may have expired since their last marker.
        let aborted = self.abort_markers.range(local_start..).map(|(_, aborted)| aborted.producer_id);
        for producer_id in marked.chain(aborted).chain(self.undecided.keys().copied()) {
            self.open.insert(producer_id, assumed_batch(producer_id, local_start));
        }
    }

    pub fn pass(&mut self, batch: IntactBatch) {
        match batch.commit {
            Some(_) => self.open.remove(&batch.producer_id),
            None => self.open.insert(batch.producer_id, batch),
        };
    }

    /// Returns the markers for a gap by their offsets, each with a timestamp. `look_ahead` shows the markers and the batches with
    /// records after the gap, while its second argument returns true. It may end sooner if the first says that the gap has room for
    /// all markers: a commit marker then comes earlier than the real one, which ends the rest.
    pub fn fill(
        &mut self,
        gap: Range<Offset>,
        look_ahead: impl Fn(bool, &mut dyn FnMut(IntactBatch) -> bool),
    ) -> BTreeMap<Offset, (Marker, TimestampMs)> {
        // An abort without records is in no index. It would take the tiered records of an expired producer whose commit is lost.
        if self.local_start > Offset::MIN {
            look_ahead(mem::replace(&mut self.has_searched, true), &mut |next| {
                let id = next.producer_id;
                if next.commit == Some(false) && !self.abort_markers.contains_key(&next.offset) {
                    self.unindexed.insert(id);
                    if !self.last_markers.contains_key(&id) {
                        self.open.entry(id).or_insert(assumed_batch(id, self.local_start));
                    }
                }
                true
            });
        }
        let aborts = self.abort_markers.range(gap.clone()).filter(|(_, aborted)| aborted.first_offset < gap.start);
        let mut markers = BTreeMap::from_iter(
            aborts.map(|(offset, aborted)| (*offset, self.marker(aborted.producer_id, false, &gap))),
        );
        let room = (gap.end - gap.start) as usize - markers.len();
        let mut committed =
            BTreeSet::from_iter(self.open.values().filter(|last| self.commits(last)).map(|last| last.producer_id));
        let mut unseen = committed.clone();
        if !unseen.is_empty() {
            look_ahead(committed.len() <= room, &mut |next| {
                if unseen.remove(&next.producer_id) && self.commits(&next) {
                    committed.remove(&next.producer_id);
                }
                !unseen.is_empty()
            });
        }
        self.is_doubtful |= committed.len() > room || self.undecided.values().any(|first| *first < gap.end);
        let free = Vec::from_iter(gap.clone().filter(|offset| !markers.contains_key(offset)).take(committed.len()));
        // The marker of an unseen producer may follow further damage.
        let mut by_need = Vec::from_iter(committed);
        by_need.sort_by_key(|id| (self.open[id].offset < self.local_start, unseen.contains(id)));
        markers.extend(free.into_iter().zip(by_need.into_iter().map(|id| self.marker(id, true, &gap))));
        for (marker, _) in markers.values() {
            let is_assumed = self.open.remove(&marker.producer_id).is_some_and(|last| last.offset < self.local_start);
            self.is_doubtful |= marker.commit && is_assumed && self.unindexed.contains(&marker.producer_id);
        }
        markers
    }

    fn commits(&self, batch: &IntactBatch) -> bool {
        let is_decided = self.undecided.get(&batch.producer_id).is_none_or(|first| batch.offset < *first);
        batch.commit.unwrap_or(is_decided && !self.aborted.contains(batch.producer_id, batch.offset))
    }

    /// A producer's last marker keeps its epoch and its time. The records of an aborted transaction may be only in the tiered store.
    fn marker(&self, producer_id: ProducerId, commit: bool, gap: &Range<Offset>) -> (Marker, TimestampMs) {
        let (batch, last) = (self.open.get(&producer_id), self.last_markers.get(&producer_id));
        let model = last.filter(|last| gap.contains(&last.offset)).or(batch);
        let (producer_epoch, timestamp_ms) = model.map_or((0, 0), |model| (model.producer_epoch, model.timestamp_ms));
        (Marker { producer_id, producer_epoch, coordinator_epoch: 0, commit, transaction_version: 0 }, timestamp_ms)
    }
}

/// Stands for a producer's records in the tiered store.
fn assumed_batch(producer_id: ProducerId, local_start: Offset) -> IntactBatch {
    IntactBatch { producer_id, producer_epoch: 0, offset: local_start - 1, timestamp_ms: 0, commit: None }
}
