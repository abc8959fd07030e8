//! Gives up damaged records that no replica has: fillers take their offsets, as if compaction had removed them.

use std::ops::Range;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::SPAN_MAX;
use chronik_state::partition::stream::BatchBounds;

use super::{CompactError, SegmentCopy};
use crate::disk::{BLOCK_BYTES, DiskFile};
use crate::partition::mend::Extent;
use crate::partition::{PartitionLog, Place};

/// The search for an intact batch reads this much at a time.
const WINDOW_BYTES: usize = 64 << 10;
/// A batch begins with its base offset, length, leader epoch and magic byte.
const PREFIX_BYTES: usize = 17;
const MAGIC: u8 = 2;

impl PartitionLog {
    /// Writes the segment that is damaged at `place` again, with all its intact batches. Returns the offsets that it has lost.
    pub fn discard_damaged(&self, place: Place, now_ms: TimestampMs) -> Result<Vec<Range<Offset>>, CompactError> {
        let mut copy = self.copy_segment(place, now_ms)?;
        let (mut position, mut lost) = (place.position, Vec::new());
        while copy.output.end_offset < copy.end_offset {
            let from = copy.output.end_offset;
            let intact = next_intact(&copy.extent, position + 1, from + 1..copy.end_offset);
            let until = intact.map_or(copy.end_offset, |(_, offset)| offset);
            copy.fill(until);
            lost.extend(Some(from.max(self.log_start_offset())..until).filter(|offsets| !offsets.is_empty()));
            if let Some((found, _)) = intact {
                position = copy.keep_from(found)?;
            }
        }
        copy.finish().map(|()| lost)
    }
}

impl SegmentCopy<'_> {
    fn fill(&mut self, end_offset: Offset) {
        let epochs = &self.extent.context.epochs;
        while self.output.end_offset < end_offset {
            let base_offset = self.output.end_offset;
            let next = epochs.entries().iter().find(|next| next.start_offset > base_offset);
            let end = end_offset.min(base_offset + SPAN_MAX).min(next.map_or(Offset::MAX, |next| next.start_offset));
            let epoch = epochs.epoch_at(base_offset).or(next.map(|next| next.epoch)).unwrap_or(0);
            self.output.remove(BatchBounds { base_offset, last_offset: end - 1, epoch });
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
