//! Finding records by time (ListOffsets, KIP-79, KIP-734).

use std::ops::Range;
use std::sync::Arc;

use chronik_state::ids::{LeaderEpoch, Offset, TimestampMs};

use super::files::retry_replaced;
use super::segment::{BatchPlace, ReadContext, Segment, SegmentError, SegmentView};
use super::PartitionLog;
use crate::batch::BatchView;
use crate::errors::ReadError;
use crate::records;

/// A record found by its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampOffset {
    /// Its place.
    pub offset: Offset,
    /// Its time; the batch's, where that is the broker's.
    pub timestamp_ms: TimestampMs,
    /// The epoch it was written in.
    pub leader_epoch: LeaderEpoch,
}

/// The segments at one moment, and where the tail goes on.
pub(super) struct Stretch {
    pub(super) segments: Vec<(Arc<Segment>, Option<Offset>)>,
    pub(super) active: Option<super::Bounds>,
    pub(super) context: ReadContext,
    log_start: Offset,
    /// One past the last record of `segments`.
    end: Offset,
}

impl PartitionLog {
    /// The first record at or after the log's start and before `end_offset` whose timestamp is at least `timestamp_ms`.
    pub fn offset_for_timestamp(&self, timestamp_ms: TimestampMs, end_offset: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        let found = self.retry_truncated(|truncations| {
            *truncations = Some(self.state.lock().truncations);
            self.find_by_timestamp(timestamp_ms, end_offset)
        });
        found.inspect_err(|error| self.note_damage(error))
    }

    fn find_by_timestamp(&self, timestamp_ms: TimestampMs, end_offset: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        let mut from = 0;
        loop {
            let stretch = self.stretch()?;
            from = stretch.log_start.max(from);
            if let Some(found) = self.find_in_segments(&stretch, timestamp_ms, from)? {
                return Ok(Some(found).filter(|found| found.offset < end_offset));
            }
            from = from.max(stretch.end);
            if let Some(found) = self.find_in_tail(timestamp_ms, from) {
                return Ok(found.filter(|found| found.offset < end_offset));
            }
        }
    }

    /// The first of the records before `end_offset` with the greatest timestamp (KIP-734).
    pub fn max_timestamp(&self, end_offset: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        let (mut newest, stretch) = retry_replaced(|| {
            let stretch = self.stretch()?;
            Ok((stretch.max_timestamp(end_offset)?, stretch))
        })?;
        for batch in self.state.lock().tail.iter().filter(|batch| (stretch.log_start..end_offset).contains(&batch.last_offset)) {
            newest = newest.max(batch.max_timestamp);
        }
        if newest < 0 {
            return Ok(None);
        }
        self.offset_for_timestamp(newest, end_offset)
    }

    /// Returns a time that no batch at `offsets` exceeds, without reading a record; −1 if none has a time. Returns `None` if the
    /// log has damage, or cannot be read.
    pub fn timestamp_bound(&self, offsets: Range<Offset>) -> Option<TimestampMs> {
        // The tail first: a batch that leaves it meanwhile is in the segments afterwards.
        let (mut newest, segments_end) = {
            let state = self.state.lock();
            let first = state.tail.partition_point(|batch| batch.last_offset < offsets.start);
            let batches = state.tail.range(first..).take_while(|batch| batch.base_offset < offsets.end);
            (batches.fold(-1, |newest, batch| batch.max_timestamp.max(newest)), state.segments_end)
        };
        if offsets.start >= segments_end {
            return Some(newest);
        }
        if self.has_damage() {
            return None;
        }
        let stretch = self.stretch().ok()?;
        // Otherwise the first offsets are in a file that is missing, or have just been deleted.
        stretch.segments.first().filter(|(first, _)| first.base <= offsets.start)?;
        for (segment, next_base) in stretch.segments.iter().take_while(|(segment, _)| segment.base < offsets.end) {
            if next_base.is_none_or(|next| next > offsets.start) {
                let view = SegmentView::of(Arc::clone(segment), *next_base, stretch.active, &stretch.context).ok()?;
                newest = newest.max(view.timestamp_bound(offsets.end, &stretch.context));
            }
        }
        Some(newest)
    }

    fn find_in_segments(&self, stretch: &Stretch, timestamp_ms: TimestampMs, from: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        for (segment, next_base) in &stretch.segments {
            if next_base.is_some_and(|next| next <= from) {
                continue;
            }
            let view = SegmentView::of(Arc::clone(segment), *next_base, stretch.active, &stretch.context)?;
            if view.bounds.max_timestamp < timestamp_ms {
                continue;
            }
            let found = match view.find(timestamp_ms, from, &stretch.context) {
                Err(SegmentError::Index) => {
                    let view = self.repair_index(&view, &stretch.context)?;
                    view.find(timestamp_ms, from, &stretch.context)
                }
                other => other,
            };
            if let Some(found) = found.map_err(|error| error.into_read(&view))? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    pub(super) fn stretch(&self) -> Result<Stretch, ReadError> {
        self.prepare_open();
        let mut state = self.state.lock();
        if state.deleted {
            return Err(ReadError::Deleted);
        }
        let now_ms = state.touched_ms;
        if state.segments_bytes > 0 {
            self.ensure_open(&mut state, now_ms)?;
        }
        let segments: Vec<_> = state.opened.iter().flat_map(|opened| opened.all().cloned()).collect();
        let next_bases = segments.iter().skip(1).map(|next| Some(next.base)).chain([None]).collect::<Vec<_>>();
        Ok(Stretch {
            segments: segments.into_iter().zip(next_bases).collect(),
            active: state.active_bounds(),
            context: self.context(&state, now_ms),
            log_start: self.log_start_offset(),
            end: state.segments_end,
        })
    }

    /// `None` if more has been moved to segments since `from` was their end. Records are looked into without the log's lock: that
    /// may take long.
    fn find_in_tail(&self, timestamp_ms: TimestampMs, mut from: Offset) -> Option<Option<TimestampOffset>> {
        loop {
            let state = self.state.lock();
            if state.segments_end > from {
                return None;
            }
            let mut candidates = state.tail.iter().filter(|batch| batch.max_timestamp >= timestamp_ms && batch.last_offset >= from);
            let Some(batch) = candidates.next().cloned() else { return Some(None) };
            drop(state);
            let found = BatchView::parse(&batch.bytes).ok().and_then(|view| first_in_batch(&view, timestamp_ms, from));
            if found.is_some() {
                return Some(found);
            }
            from = batch.last_offset + 1;
        }
    }
}

impl Stretch {
    fn max_timestamp(&self, end_offset: Offset) -> Result<TimestampMs, ReadError> {
        let mut newest = -1;
        for (segment, next_base) in &self.segments {
            if segment.base >= end_offset || next_base.is_some_and(|next| next <= self.log_start) {
                continue;
            }
            let view = SegmentView::of(Arc::clone(segment), *next_base, self.active, &self.context)?;
            if view.bounds.max_timestamp > newest && view.bounds.end > self.log_start {
                newest = newest.max(view.newest(self.log_start, end_offset, &self.context)?);
            }
        }
        Ok(newest)
    }
}

impl SegmentView {
    /// The first record from `from` on that is at least as new.
    fn find(&self, timestamp_ms: TimestampMs, from: Offset, context: &ReadContext) -> Result<Option<TimestampOffset>, SegmentError> {
        let mut from = from;
        while let Some(place) = self.first_at_or_after(timestamp_ms, from, context)? {
            let found = self.look_into(&place, timestamp_ms, from, context)?;
            if found.is_some() {
                return Ok(found);
            }
            from = place.last_offset + 1;
        }
        Ok(None)
    }

    fn look_into(
        &self,
        place: &BatchPlace,
        timestamp_ms: TimestampMs,
        from: Offset,
        context: &ReadContext,
    ) -> Result<Option<TimestampOffset>, SegmentError> {
        let bytes = self.batch(place, context)?;
        let view = BatchView::parse(&bytes).map_err(|error| SegmentError::Read(self.segment.corrupt(place.position, error.to_string())))?;
        Ok(first_in_batch(&view, timestamp_ms, from))
    }
}

/// The first record of a batch, from offset `from` on, that is at least as new.
pub fn first_in_batch(batch: &BatchView<'_>, timestamp_ms: TimestampMs, from: Offset) -> Option<TimestampOffset> {
    let leader_epoch = batch.leader_epoch();
    if batch.has_log_append_time() {
        let offset = batch.base_offset().max(from);
        let timestamp_ms = Some(batch.max_timestamp()).filter(|newest| *newest >= timestamp_ms)?;
        return Some(TimestampOffset { offset, timestamp_ms, leader_epoch });
    }
    match records::first_since(batch, timestamp_ms, from) {
        Ok(Some((offset, timestamp_ms))) => Some(TimestampOffset { offset, timestamp_ms, leader_epoch }),
        // Its newest record may stand before `from`.
        Ok(None) if batch.base_offset() < from && !batch.is_filler() => None,
        // Its records cannot be read, or its header says more than they do; earlier versions stored such batches. The header counts,
        // or a search could have to unpack all batches there are.
        Err(_) | Ok(None) => (batch.max_timestamp() >= timestamp_ms).then(|| TimestampOffset {
            offset: batch.base_offset().max(from),
            timestamp_ms: batch.max_timestamp(),
            leader_epoch,
        }),
    }
}
