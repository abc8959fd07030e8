//! Repairs a segment of a compacted log. Replicas compact at different times, so the batches of another replica do not fit into the
//! place of the damaged ones: the segment is written again, with the other replica's batches from the damage on.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::SPAN_MAX;
use chronik_state::partition::producers::Producers;
use chronik_state::partition::stream::BatchBounds;
use parking_lot::MutexGuard;

use super::CompactError;
use super::output::Output;
use super::scan::Scan;
use super::swap::Rewrite;
use crate::batch::{BatchView, batches};
use crate::partition::mend::Extent;
use crate::partition::segment::{Bounds, SegmentView};
use crate::partition::{PartitionLog, Place};

/// A copy ends before positions in its segment overflow.
const BYTES_MAX: u64 = 3 << 30;

/// A segment that is being written again. Dropping it leaves the log as it was.
pub struct SegmentCopy<'a> {
    pub(super) output: Output<'a>,
    rewrite: Rewrite<'a>,
    pub(super) extent: Extent,
    /// The log start offset.
    start_offset: Offset,
    /// Offsets of the segment from here on are left out, and stay damaged.
    pub(super) end_offset: Offset,
    /// The same from this size on: the segment may stand for many missing ones.
    bytes_max: u64,
    damaged_offset: Offset,
    has_transactions: bool,
    /// The replicas have the same bytes, so the intact batches after the damage are taken from this segment.
    pub(crate) keeps_intact: bool,
    _rebuilder: MutexGuard<'a, ()>,
}

impl PartitionLog {
    /// Begins a new copy of the segment that is damaged at `place`, with the batches before the damage.
    pub fn copy_segment(&self, place: Place, now_ms: TimestampMs) -> Result<SegmentCopy<'_>, CompactError> {
        let _rebuilder = self.rebuilder.try_lock().ok_or(CompactError::Interrupted)?;
        let rewrite = self.rewrite(now_ms);
        self.ensure_open(&mut self.state.lock(), now_ms)?;
        rewrite.release_positions(place.base + 1)?;
        let extent =
            self.extent(place.base, now_ms)?.filter(|extent| extent.is_sealed).ok_or(CompactError::Interrupted)?;
        let (locks, writer) = (rewrite.lock()?, self.lock_segments());
        self.ensure_file(&extent.segment)?;
        drop((writer, locks));
        let mut output = Output::create(rewrite, place.base)?;
        let bounds = Bounds { length: place.position, index_length: 0, end: place.offset, max_timestamp: -1 };
        let intact = SegmentView { segment: Arc::clone(&extent.segment), bounds };
        let mut scan = Scan::new(&intact, &extent.context);
        while let Some(batch) = scan.next(&mut |_| true).map_err(|_| CompactError::Interrupted)? {
            output.keep(&batch, &mut |_| true)?;
        }
        Ok(SegmentCopy {
            output,
            rewrite,
            start_offset: self.log_start_offset(),
            end_offset: extent.end.min(place.base + 2 * SPAN_MAX),
            bytes_max: if extent.length == 0 { self.config().segment_bytes.min(BYTES_MAX) } else { BYTES_MAX },
            extent,
            damaged_offset: place.offset,
            has_transactions: false,
            keeps_intact: false,
            _rebuilder,
        })
    }
}

impl SegmentCopy<'_> {
    /// Returns the offset from which batches are needed; `None` when the copy is complete.
    pub fn next_offset(&self) -> Option<Offset> {
        let has_room = self.output.bytes() < self.bytes_max || self.output.end_offset <= self.start_offset;
        Some(self.output.end_offset.max(self.start_offset)).filter(|offset| *offset < self.end_offset && has_room)
    }

    /// Leaves out the offsets from `offset` on, which the replica is about to truncate.
    pub(crate) fn end_before(&mut self, offset: Offset) {
        self.end_offset = self.end_offset.min(offset);
    }

    /// Adds the batches that another replica has from [`next_offset`](Self::next_offset) on.
    pub fn extend(&mut self, bytes: &[u8]) -> Result<(), CompactError> {
        let before = self.output.end_offset;
        for batch in batches(bytes).map_while(Result::ok) {
            if self.next_offset().is_none() {
                break;
            }
            self.align_with(&batch);
            let (offset, epochs) = (self.output.end_offset, &self.extent.context.epochs);
            let fitted = BatchBounds {
                base_offset: offset,
                last_offset: batch.last_offset().min(self.end_offset - 1),
                ..batch.bounds()
            };
            let is_of_this_log = batch.verify().is_ok()
                && (batch.base_offset()..=batch.last_offset()).contains(&offset)
                && [offset, fitted.last_offset]
                    .iter()
                    .all(|at| epochs.epoch_at(*at).is_none_or(|epoch| epoch == fitted.epoch));
            match is_of_this_log {
                true if batch.is_filler() => self.output.remove(fitted, batch.filler_time()),
                true if batch.bounds() == fitted => self.output.keep(&batch, &mut |_| true)?,
                _ => return Err(CompactError::Unlike),
            }
            self.has_transactions |= batch.is_transactional();
        }
        if self.keeps_intact && self.output.bytes() < self.extent.length {
            self.keep_from(self.output.bytes())?;
        }
        if self.output.end_offset > before { Ok(()) } else { Err(CompactError::Unlike) }
    }

    /// Replaces the damaged segment.
    ///
    /// # Panics
    /// If the copy is not complete.
    pub fn finish(self) -> Result<(), CompactError> {
        self.finish_with(Producers::request_rebuild)
    }

    pub(super) fn finish_with(self, request_rebuild: fn(&mut Producers)) -> Result<(), CompactError> {
        assert_eq!(self.next_offset(), None, "the copy is complete");
        let (rewrite, log, offsets) = (self.rewrite, self.rewrite.log, self.output.base..self.output.end_offset);
        if offsets.end <= self.start_offset.max(offsets.start) {
            return Err(CompactError::Interrupted);
        }
        // The copy may bring back replaced records, and may lack tombstones that this replica had compacted past.
        rewrite.update_progress(|progress| {
            progress.inherit_purge(progress.clean_offset.min(self.extent.end), rewrite.now_ms);
            progress.clean_offset = progress.clean_offset.min(self.damaged_offset);
            progress.settled_offset = progress.settled_offset.min(self.damaged_offset);
        })?;
        // It may have aborted records that the index of this replica never had, or lack markers that the index lists.
        if self.has_transactions || log.has_transactions.load(Ordering::Acquire) {
            request_rebuild(&mut log.state.lock().producers);
            log.has_transactions.store(true, Ordering::Release);
            rewrite.release_positions(self.extent.end)?;
        }
        self.output.replace(&[self.extent.segment], &mut |_| true)?;
        if offsets.end < self.extent.end {
            log.shared.damages.note(log.id, offsets.start);
        }
        Ok(())
    }

    /// Keeps the batches from `position` up to the next damage, and returns its position.
    pub(super) fn keep_from(&mut self, mut position: u64) -> Result<u64, CompactError> {
        let bounds = Bounds { length: self.extent.length, index_length: 0, end: self.extent.end, max_timestamp: -1 };
        let view = SegmentView { segment: Arc::clone(&self.extent.segment), bounds };
        let mut scan = Scan::from(&view, &self.extent.context, position, self.output.end_offset);
        while let Ok(Some(batch)) = scan.next(&mut |_| true)
            && batch.last_offset() < self.end_offset
        {
            self.output.keep(&batch, &mut |_| true)?;
            position += batch.bytes().len() as u64;
        }
        Ok(position)
    }

    /// Leads the copy to the batch that contains the log start offset. The records before that offset are deleted on all replicas.
    fn align_with(&mut self, batch: &BatchView<'_>) {
        let (offset, base_offset) = (self.output.end_offset, batch.base_offset());
        if offset < base_offset && base_offset <= self.start_offset {
            let deleted =
                BatchBounds { base_offset: offset, last_offset: base_offset - 1, epoch: batch.leader_epoch() };
            self.output.remove(deleted, None);
        } else if base_offset < offset
            && offset <= self.start_offset
            && offset == self.output.base
            && !batch.is_filler()
        {
            // The name of the missing first segment was a guess.
            self.output.begin_at(base_offset);
        }
    }
}
