//! Reads the batches of a segment in order, through one buffer.

use chronik_state::ids::Offset;

use super::{CompactError, Throttle};
use crate::batch::{BatchView, HEADER_BYTES, total_bytes};
use crate::disk::is_bad_sector;
use crate::errors::ReadError;
use crate::partition::segment::{ReadContext, SegmentView};

/// Small enough to stay in the processor's cache between the read and the checksum.
const READ_BYTES: usize = 256 << 10;
/// The disk gets requests of this size.
const PREFETCH_BYTES: u64 = 2 << 20;

pub(super) struct Scan<'a> {
    view: &'a SegmentView,
    context: &'a ReadContext,
    buffer: Vec<u8>,
    /// The position of `buffer` in the segment.
    buffer_position: u64,
    prefetched_end: u64,
    /// False after a bad sector: each read then takes only the bytes that are needed.
    reads_ahead: bool,
    /// Position and offset of the next batch.
    position: u64,
    offset: Offset,
}

impl<'a> Scan<'a> {
    pub(super) fn new(view: &'a SegmentView, context: &'a ReadContext) -> Self {
        Scan {
            view,
            context,
            buffer: Vec::new(),
            buffer_position: 0,
            prefetched_end: 0,
            reads_ahead: true,
            position: 0,
            offset: view.segment.base,
        }
    }

    /// Begins with the batch at `position`, which has `offset`.
    pub(super) fn from(view: &'a SegmentView, context: &'a ReadContext, position: u64, offset: Offset) -> Self {
        Scan { buffer_position: position, position, offset, ..Scan::new(view, context) }
    }

    /// Returns the next batch, verified: a new checksum must never cover damaged bytes.
    pub(super) fn next(&mut self, throttle: &mut Throttle<'_>) -> Result<Option<BatchView<'_>>, CompactError> {
        let (SegmentView { segment, bounds }, position) = (self.view, self.position);
        if position == bounds.length && self.offset == bounds.end {
            return Ok(None);
        }
        let start = self.fill(HEADER_BYTES, throttle)?;
        let length =
            total_bytes(&self.buffer[start..]).map_err(|error| segment.corrupt(position, error.to_string()))?;
        let start = self.fill(length, throttle)?;
        let batch = segment.check(position, &self.buffer[start..start + length], self.offset, self.context)?;
        self.position += length as u64;
        self.offset = batch.last_offset() + 1;
        Ok(Some(batch))
    }

    /// Returns the place in the buffer of the next `length` bytes.
    fn fill(&mut self, length: usize, throttle: &mut Throttle<'_>) -> Result<usize, CompactError> {
        let start = (self.position - self.buffer_position) as usize;
        if start + length <= self.buffer.len() {
            return Ok(start);
        }
        let (segment, left) = (&self.view.segment, (self.view.bounds.length - self.position) as usize);
        if length > left {
            return Err(self.too_short().into());
        }
        let kept = self.buffer.len() - start;
        self.buffer.copy_within(start.., 0);
        let ahead_bytes = if self.reads_ahead { READ_BYTES.max(self.buffer.len()) } else { 0 };
        self.buffer.resize(length.max(ahead_bytes).min(left), 0);
        self.buffer_position = self.position;
        let end = self.position + self.buffer.len() as u64;
        if end > self.prefetched_end {
            self.prefetched_end = (self.position + PREFETCH_BYTES).max(end).min(self.view.bounds.length);
            segment.prefetch(self.position + kept as u64..self.prefetched_end, self.context.disk.as_ref());
        }
        let file = segment.data(self.context.disk.as_ref()).map_err(|error| segment.io(error))?;
        let read = match file.read_at(&mut self.buffer[kept..], self.position + kept as u64) {
            // The sector may belong to a later batch.
            Err(error) if is_bad_sector(&error) && self.buffer.len() > length => {
                self.reads_ahead = false;
                self.buffer.truncate(length);
                file.read_at(&mut self.buffer[kept..], self.position + kept as u64)
            }
            read => read,
        };
        let count = read.map_err(|error| segment.io(error))?;
        if kept + count < self.buffer.len() {
            return Err(self.too_short().into());
        }
        if throttle(count as u64) { Ok(0) } else { Err(CompactError::Interrupted) }
    }

    fn too_short(&self) -> ReadError {
        self.view.segment.corrupt(self.position, "a batch extends beyond the end of the file")
    }
}
