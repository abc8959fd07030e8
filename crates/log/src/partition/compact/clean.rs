//! One pass over the sealed segments of a log: which of them are rewritten, and which are merged.

use std::sync::Arc;

use chronik_state::partition::compaction::{Filter, Pass, SPAN_MAX};

use super::output::Output;
use super::scan::Scan;
use super::select::{Outcome, Selector, Transactions};
use super::swap::Rewrite;
use super::{Compact, CompactError, Compacted, Segments, Throttle};
use crate::partition::LogConfig;
use crate::partition::segment::{Bounds, ReadContext, SegmentView};

/// Checkpoints wait while a swap removes its segments.
const MERGED_SEGMENTS_MAX: usize = 256;
/// A merge delays the retention of a record by at most this part of `retention.ms`.
const RETENTION_SHARE: i64 = 8;

struct Cleaner<'a, 't> {
    rewrite: Rewrite<'a>,
    config: LogConfig,
    context: &'a ReadContext,
    selector: Selector,
    filter: Filter,
    throttle: &'a mut Throttle<'t>,
}

pub(super) fn run(
    rewrite: Rewrite<'_>,
    compact: &Compact,
    throttle: &mut Throttle<'_>,
) -> Result<Compacted, CompactError> {
    let (log, Compact { shared_offset, delete_retention_ms, now_ms, .. }) = (rewrite.log, *compact);
    // The log may have been truncated since the pass was planned.
    if compact.end_offset > log.log_end_offset() {
        return Err(CompactError::Interrupted);
    }
    rewrite.release_positions(compact.end_offset)?;
    let clean_offset = log.clean_offset()?;
    let (compacted_end_offset, purged_offset) =
        (log.compacted_end_offset()?.max(clean_offset), clean_offset.min(shared_offset));
    rewrite.update_progress(|progress| progress.purged_offset = progress.purged_offset.max(purged_offset))?;
    let Segments { mut sealed, context, .. } = log.segment_views(now_ms)?;
    sealed.retain(|view| view.bounds.end > log.log_start_offset());
    // Only these are known to be checkpointed.
    sealed.retain(|view| view.segment.base < compact.end_offset);
    if compact.end_offset < clean_offset || sealed.last().is_none_or(|last| last.bounds.end < compact.end_offset) {
        return Err(CompactError::Interrupted);
    }
    let selector = Selector::index(log, &sealed, clean_offset, compact, &context, throttle)?;
    let end_offset = selector.end_offset;
    sealed.retain(|view| view.segment.base < end_offset);

    rewrite.update_progress(|progress| {
        progress.expiry.on_pass(delete_retention_ms, now_ms);
        progress.compacted_end_offset = compacted_end_offset.max(end_offset);
    })?;
    // This pass may remove markers before this offset. No replica has their aborted records any more, so no repair brings them back.
    log.forget_aborted_before(purged_offset, now_ms)?;

    let filter = Filter::new(Pass {
        shared_offset,
        clean_offset,
        settled_offset: log.progress()?.settled_offset,
        compacted_end_offset,
        end_offset,
        delete_retention_ms,
        keeps_tombstones: compact.keeps_tombstones,
        now_ms,
    });
    let mut cleaner = Cleaner { rewrite, config: log.config(), context: &context, selector, filter, throttle };
    let bytes_before = sealed.iter().map(|view| view.bounds.length).sum();
    let mut bytes_after = 0;
    while !sealed.is_empty() {
        let (count, bytes) = cleaner.clean_first(&sealed)?;
        // The space of a replaced segment is freed only when it is closed.
        sealed.drain(..count);
        bytes_after += bytes;
    }
    let tombstones = cleaner.filter.tombstones();
    rewrite.update_progress(|progress| {
        (progress.clean_offset, progress.tombstones) = (end_offset, tombstones);
        progress.settled_offset = progress.settled_offset.max(end_offset.min(shared_offset));
    })?;
    let unreadable_batches = cleaner.selector.unreadable_batches;
    Ok(Compacted { clean_offset: end_offset, bytes_before, bytes_after, unreadable_batches })
}

impl Cleaner<'_, '_> {
    /// Cleans the first segment, and the following ones that fit behind it. Returns their number and their new size.
    fn clean_first(&mut self, views: &[SegmentView]) -> Result<(usize, u64), CompactError> {
        let first = &views[0];
        let merges = views.get(1).is_some_and(|next| self.fits(first, first.bounds, next));
        if !merges && self.is_unchanged(first)? {
            return Ok((1, first.bounds.length));
        }
        let mut output = Output::create(self.rewrite, first.segment.base)?;
        let (mut sources, mut merged) = (Vec::new(), Bounds { max_timestamp: -1, ..first.bounds });
        for view in views.iter().take(MERGED_SEGMENTS_MAX) {
            if !sources.is_empty() && !self.fits(first, merged, view) {
                break;
            }
            self.copy(view, &mut output)?;
            sources.push(Arc::clone(&view.segment));
            merged.length = output.bytes();
            merged.max_timestamp = output.max_timestamp();
        }
        let (end_offset, now_ms) = (self.selector.expired_end_offset, self.rewrite.now_ms);
        if end_offset > 0 {
            self.rewrite.update_progress(|progress| progress.expiry.on_removal(end_offset, now_ms))?;
        }
        Ok((sources.len(), output.replace(&sources, self.throttle)?))
    }

    /// Whether `next` may be appended to the segment that began with `first` and has grown to `merged`.
    fn fits(&self, first: &SegmentView, merged: Bounds, next: &SegmentView) -> bool {
        let LogConfig { segment_bytes, delete, retention_ms, .. } = self.config;
        // Fixed periods: with a distance, each pass would merge the old records into a newer segment again.
        let period = |bounds: Bounds| bounds.max_timestamp / (retention_ms / RETENTION_SHARE).max(1);
        let is_timeless = merged.max_timestamp < 0 || next.bounds.max_timestamp < 0;
        let expires_together = !delete || retention_ms < 0 || is_timeless || period(merged) == period(next.bounds);
        // A remainder of a few fillers is not worth a file, even before a full segment.
        let is_small = merged.length + next.bounds.length <= segment_bytes || merged.length <= segment_bytes / 64;
        // A segment with any dirty record counts as dirty in full.
        let is_clean = next.bounds.end <= self.selector.end_offset;
        is_small && is_clean && expires_together && next.bounds.end - first.segment.base <= SPAN_MAX
    }

    /// Reads a segment up to its first change. If there is none, the pass has moved over the segment.
    fn is_unchanged(&mut self, view: &SegmentView) -> Result<bool, CompactError> {
        let (mut filter, transactions) = (self.filter.clone(), Transactions::of(self.rewrite.log, view)?);
        let (mut scan, mut filler_epoch) = (Scan::new(view, self.context), None);
        while let Some(batch) = scan.next(self.throttle)? {
            match self.selector.select(&batch, &transactions, &mut filter) {
                Outcome::Same => filler_epoch = None,
                Outcome::Removed if batch.is_filler() && filler_epoch != Some(batch.leader_epoch()) => {
                    filler_epoch = Some(batch.leader_epoch());
                }
                Outcome::Removed | Outcome::Rewritten(_) => return Ok(false),
            }
        }
        self.filter = filter;
        Ok(true)
    }

    fn copy(&mut self, view: &SegmentView, output: &mut Output<'_>) -> Result<(), CompactError> {
        let (mut scan, transactions) = (Scan::new(view, self.context), Transactions::of(self.rewrite.log, view)?);
        while let Some(batch) = scan.next(self.throttle)? {
            match self.selector.select(&batch, &transactions, &mut self.filter) {
                Outcome::Same => output.keep(&batch, self.throttle)?,
                Outcome::Rewritten(new) => output.keep(&new.as_valid(), self.throttle)?,
                Outcome::Removed => output.remove(batch.bounds(), batch.filler_time()),
            }
        }
        Ok(())
    }
}
