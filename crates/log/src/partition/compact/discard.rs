//! Gives up damaged records that no replica has: fillers take their offsets, as if compaction had removed them.
//! The markers among them are written again.

use std::ops::Range;
use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::SPAN_MAX;
use chronik_state::partition::producers::{IntactBatch, LostMarkers, Marker, Producers};
use chronik_state::partition::stream::BatchBounds;

use super::scan::Scan;
use super::{CompactError, SegmentCopy};
use crate::batch::{assign, batches};
use crate::disk::{BLOCK_BYTES, DiskFile};
use crate::errors::ReadError;
use crate::partition::mend::Extent;
use crate::partition::segment::{Bounds, SegmentView};
use crate::partition::{Checked, PartitionLog, Place};
use crate::records::{marker_batch, marker_of};

/// The search for an intact batch reads this much at a time.
const WINDOW_BYTES: usize = 64 << 10;
/// A batch begins with its base offset, length, leader epoch and magic byte.
const PREFIX_BYTES: usize = 17;
const MAGIC: u8 = 2;

/// Gives up the damaged records of one log, segment by segment in their order.
pub struct Discarder<'a> {
    log: &'a PartitionLog,
    /// `None` for a log without transactions, and for one that does not know their outcomes.
    markers: Option<LostMarkers>,
    lacks_outcomes: bool,
    /// `markers` has passed the segments before this offset.
    passed_offset: Offset,
}

impl PartitionLog {
    /// Returns the offsets that a discard would give up in the segment that is damaged at `place`. It reads the rest of that segment.
    ///
    /// # Errors
    /// The segment cannot be read at all.
    pub fn damaged_offsets(&self, mut place: Place, now_ms: TimestampMs) -> Result<Vec<Range<Offset>>, ReadError> {
        let mut damaged = Vec::new();
        while let Some(extent) = self.extent(place.base, now_ms)? {
            let intact = next_intact(&extent, place.position + 1, place.offset + 1..extent.end);
            let until = intact.map_or(extent.end, |(_, offset)| offset);
            damaged.extend(Some(self.needed_offset(place)..until).filter(|offsets| !offsets.is_empty()));
            let Some((position, offset)) = intact else { break };
            let Checked::Damaged(next) = self.check(Place { position, offset, ..place }, u64::MAX, now_ms)? else {
                break;
            };
            place = next;
        }
        Ok(damaged)
    }

    /// Takes the outcomes of the transactions, which the first discarded segment makes the log forget. After an interrupted
    /// repair the index still has them, because no rebuild gets past the damage.
    pub fn discarder(&self) -> Discarder<'_> {
        let (start_offset, end_offset) = (self.log_start_offset(), self.log_end_offset());
        let state = Some(self.state.lock()).filter(|state| state.producers.has_outcomes());
        let aborted = state.and_then(|state| self.indexed_aborts(state, start_offset, end_offset).ok());
        let lacks_outcomes = aborted.is_none();
        let markers =
            aborted.and_then(|aborted| self.with_transactions(|producers| LostMarkers::new(producers, aborted)));
        Discarder { log: self, markers, lacks_outcomes, passed_offset: 0 }
    }
}

impl Discarder<'_> {
    /// Also keeps the outcome of the records before the log's start, which are in the tiered store. Call it before a discard.
    pub fn include_tiered_records(&mut self) {
        if let Some(markers) = self.markers.as_mut().filter(|_| self.log.log_start_offset() > 0) {
            markers.assume_open_before(self.log.log_start_offset());
        }
    }

    /// Writes the segment that is damaged at `place` again, with all its intact batches. Returns the offsets that it has lost.
    pub fn discard(&mut self, place: Place, now_ms: TimestampMs) -> Result<Vec<Range<Offset>>, CompactError> {
        self.discard_after(place, now_ms, &|_, _| ())
    }

    /// The same. `announce` gets the offsets, and the result of [`Discarder::is_doubtful`], while the segment is still unchanged.
    pub fn discard_after(
        &mut self,
        place: Place,
        now_ms: TimestampMs,
        announce: &impl Fn(&[Range<Offset>], bool),
    ) -> Result<Vec<Range<Offset>>, CompactError> {
        let (log, bases) = (self.log, self.log.segments(now_ms)?);
        let mut copy = log.copy_segment(place, now_ms)?;
        let extents = |wanted: Range<Offset>| {
            bases.iter().filter(move |base| wanted.contains(*base)).filter_map(|base| log.extent(*base, now_ms).ok()?)
        };
        for extent in extents(self.passed_offset..place.base + 1) {
            self.pass(&extent, (0, extent.segment.base));
        }
        self.passed_offset = place.base + 1;
        let (mut position, mut lost) = (place.position, Vec::new());
        while copy.output.end_offset < copy.end_offset {
            let from = copy.output.end_offset;
            let intact = next_intact(&copy.extent, position + 1, from + 1..copy.end_offset);
            let until = intact.map_or(copy.end_offset, |(_, offset)| offset);
            let look_ahead = |has_room: bool, visit: &mut dyn FnMut(IntactBatch) -> bool| {
                // The index forgets an aborted transaction once compaction has emptied its batches.
                let visit = &mut |batch, is_emptied: bool| is_emptied || visit(batch);
                let mut later = extents(place.base + 1..Offset::MAX).take(if has_room { 1 } else { usize::MAX });
                let _ = intact.is_none_or(|start| visit_intact(&copy.extent, start, visit))
                    && later.all(|later| visit_intact(&later, (0, later.segment.base), visit));
            };
            let markers = self.markers.as_mut().map(|markers| markers.fill(from..until, look_ahead));
            for (offset, (marker, timestamp_ms)) in markers.unwrap_or_default() {
                copy.write_marker(offset, &marker, timestamp_ms)?;
            }
            copy.fill(until);
            lost.extend(Some(from.max(log.log_start_offset())..until).filter(|offsets| !offsets.is_empty()));
            if let Some(start) = intact {
                self.pass(&copy.extent, start);
                position = copy.keep_from(start.0)?;
            }
        }
        announce(&lost, self.is_doubtful());
        copy.finish_with(Producers::request_rebuild_for_discard).map(|()| lost)
    }

    /// Returns whether a transaction may have lost its outcome, or may still commit without some of its records.
    pub fn is_doubtful(&self) -> bool {
        self.lacks_outcomes || self.markers.as_ref().is_some_and(|markers| markers.is_doubtful)
    }

    fn pass(&mut self, extent: &Extent, start: (u64, Offset)) {
        if let Some(markers) = &mut self.markers {
            visit_intact(extent, start, &mut |batch, _| {
                markers.pass(batch);
                true
            });
        }
    }
}

/// Shows the transactional batches from a position and its offset up to the next damage, each with whether it has lost
/// its records. Returns false if `visit` has.
fn visit_intact(
    extent: &Extent,
    (position, offset): (u64, Offset),
    visit: &mut dyn FnMut(IntactBatch, bool) -> bool,
) -> bool {
    let bounds = Bounds { length: extent.length, index_length: 0, end: extent.end, max_timestamp: -1 };
    let view = SegmentView { segment: Arc::clone(&extent.segment), bounds };
    let mut scan = Scan::from(&view, &extent.context, position, offset);
    while let Ok(Some(batch)) = scan.next(&mut |_| true) {
        let intact = IntactBatch {
            producer_id: batch.producer_id(),
            producer_epoch: batch.producer_epoch(),
            offset: batch.base_offset(),
            timestamp_ms: batch.max_timestamp(),
            commit: batch.is_control().then(|| marker_of(&batch).is_none_or(|marker| marker.commit)),
        };
        if batch.is_transactional() && !visit(intact, batch.record_count() == 0 && !batch.is_control()) {
            return false;
        }
    }
    true
}

impl SegmentCopy<'_> {
    fn write_marker(&mut self, offset: Offset, marker: &Marker, timestamp_ms: TimestampMs) -> Result<(), CompactError> {
        self.fill(offset);
        let (epochs, mut bytes) = (&self.extent.context.epochs, marker_batch(marker, timestamp_ms).bytes().to_vec());
        let epoch = epochs.epoch_at(offset).or(epochs.entries().first().map(|first| first.epoch)).unwrap_or(0);
        assign(&mut bytes, offset, epoch);
        batches(&bytes).flatten().try_for_each(|batch| self.output.keep(&batch, &mut |_| true))
    }

    fn fill(&mut self, end_offset: Offset) {
        let epochs = &self.extent.context.epochs;
        while self.output.end_offset < end_offset {
            let base_offset = self.output.end_offset;
            let next = epochs.entries().iter().find(|next| next.start_offset > base_offset);
            let end = end_offset.min(base_offset + SPAN_MAX).min(next.map_or(Offset::MAX, |next| next.start_offset));
            let epoch = epochs.epoch_at(base_offset).or(next.map(|next| next.epoch)).unwrap_or(0);
            self.output.remove(BatchBounds { base_offset, last_offset: end - 1, epoch }, None);
        }
    }
}

/// Returns position and offset of the first intact batch from `position` on that begins within `offsets`. The index may be lost too.
fn next_intact(extent: &Extent, position: u64, offsets: Range<Offset>) -> Option<(u64, Offset)> {
    let Extent { segment, length, context, .. } = extent;
    let (file, mut window) = (segment.data(context.disk.as_ref()).ok()?, vec![0; WINDOW_BYTES + PREFIX_BYTES]);
    (position..*length).step_by(WINDOW_BYTES).find_map(|start| {
        let count =
            file.read_at(&mut window, start).unwrap_or_else(|_| read_by_blocks(file.as_ref(), &mut window, start));
        window[..count].windows(PREFIX_BYTES).zip(start..).find_map(|(prefix, at)| {
            let offset = i64::from_be_bytes(*prefix.first_chunk()?);
            let is_intact = prefix.last() == Some(&MAGIC)
                && offsets.contains(&offset)
                && segment.verify(at, at + 1, *length, context, offset, |_| {}).is_ok_and(|end| end <= offsets.end);
            is_intact.then_some((at, offset))
        })
    })
}

/// Fills all of `buffer` from `position` on, with zeros for the blocks that cannot be read. Returns its length.
fn read_by_blocks(file: &dyn DiskFile, buffer: &mut [u8], mut position: u64) -> usize {
    let (head, rest) = buffer.split_at_mut(BLOCK_BYTES - position as usize % BLOCK_BYTES);
    for block in std::iter::once(head).chain(rest.chunks_mut(BLOCK_BYTES)) {
        let count = file.read_at(block, position).unwrap_or(0);
        block[count..].fill(0);
        position += block.len() as u64;
    }
    buffer.len()
}
