//! Takes the batches without records out of a read, for consumers (ADR 0043).
//!
//! A segment learns that it has such batches when it writes or verifies them, so reads of other segments look at no header.

use std::io;
use std::ops::Range;

use chronik_state::ids::{LeaderEpoch, Offset};

use super::read::{FileRange, Piece, ReadOutcome};
use crate::batch::{self, BatchView, HEADER_BYTES, total_bytes};

/// A file is read in steps of this size. Larger batches stay ranges of the file, and are not copied.
const WINDOW_BYTES: usize = 32 << 10;

/// The batches of a read that have records.
#[derive(Default)]
pub struct NonEmptyBatches {
    pieces: Vec<Piece>,
    /// The batches after `pieces`.
    copied: Vec<u8>,
    last_batch_bytes: usize,
    /// From the base offset of the first batch to the end of the last one.
    offsets: Option<Range<Offset>>,
    /// The base offset of the first batch of the read, with or without records.
    read_base_offset: Option<Offset>,
}

impl ReadOutcome {
    /// Returns false if every batch is known to have records. Reads no file.
    pub fn may_have_empty_batches(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Memory(batch) => batch.len() == HEADER_BYTES,
            Piece::File(range) => range.may_have_empty_batches,
            Piece::Cached(bytes) | Piece::Copied(bytes) => {
                batch::batches(bytes).map_while(Result::ok).any(|batch| batch.record_count() == 0)
            }
        })
    }

    /// Returns the batches that have records.
    ///
    /// # Errors
    /// If a file cannot be read, or has changed since it was verified.
    pub fn non_empty_batches(&self) -> io::Result<NonEmptyBatches> {
        let mut kept = NonEmptyBatches::default();
        for piece in &self.pieces {
            match piece {
                Piece::Memory(bytes) => _ = kept.copy_whole_batches(bytes),
                Piece::Cached(bytes) | Piece::Copied(bytes) => _ = kept.copy_whole_batches(bytes),
                Piece::File(range) => kept.add_file(range)?,
            }
        }
        Ok(kept)
    }
}

impl NonEmptyBatches {
    /// Returns the offsets from the first batch to the end of the last one, or `None` if no batch had records.
    pub fn offsets(&self) -> Option<Range<Offset>> {
        self.offsets.clone()
    }

    /// Returns the base offset of the first batch that was read, with or without records.
    pub fn read_base_offset(&self) -> Option<Offset> {
        self.read_base_offset
    }

    /// Makes the last batch end before `end_offset`, like a batch whose last records compaction has removed. Returns
    /// false, and changes nothing, if there is no batch or a batch cannot span so many offsets.
    ///
    /// `epoch` is the leader epoch of the new last offset. A consumer takes the epoch of its position from the batch,
    /// and a position beyond the end of that epoch would look like a truncated log (KIP-320).
    ///
    /// # Errors
    /// If the batch cannot be read, or has changed since it was verified.
    pub fn extend_to(&mut self, end_offset: Offset, epoch: Option<LeaderEpoch>) -> io::Result<bool> {
        let Some(offsets) = &mut self.offsets else { return Ok(false) };
        if offsets.end >= end_offset {
            return Ok(true);
        }
        if self.copied.is_empty()
            && let Some(large) = self.pieces.pop()
        {
            large.copy_to(&mut self.copied)?;
        }
        let start = self.copied.len() - self.last_batch_bytes;
        let last = &mut self.copied[start..];
        // The new checksum must not cover up damage.
        let base_offset = BatchView::parse(last).and_then(BatchView::verify).map_err(io::Error::other)?.base_offset();
        let Ok(delta) = i32::try_from(end_offset - 1 - base_offset) else { return Ok(false) };
        batch::set_last_offset_delta(last, delta);
        if let Some(epoch) = epoch {
            batch::assign(last, base_offset, epoch);
        }
        offsets.end = end_offset;
        Ok(true)
    }

    /// Returns the batches as a read that began at `offset`.
    pub fn into_outcome(mut self, offset: Offset) -> ReadOutcome {
        self.finish_copied();
        let bytes = self.pieces.iter().map(Piece::length).sum();
        ReadOutcome { pieces: self.pieces, bytes, next_offset: self.offsets.map_or(offset, |offsets| offsets.end) }
    }

    fn add_file(&mut self, range: &FileRange) -> io::Result<()> {
        let (mut rest, mut window) = (range.clone(), vec![0; WINDOW_BYTES.min(range.length)]);
        while rest.length > 0 {
            let window = &mut window[..WINDOW_BYTES.min(rest.length)];
            rest.read_into(window)?;
            let taken = match self.copy_whole_batches(window) {
                0 => self.add_large_batch(&rest, window)?,
                taken => taken,
            };
            rest.position += taken as u64;
            rest.length -= taken;
        }
        Ok(())
    }

    /// Returns the size of the whole batches at the start of `bytes`.
    fn copy_whole_batches(&mut self, bytes: &[u8]) -> usize {
        let mut taken = 0;
        for batch in batch::batches(bytes).map_while(Result::ok) {
            taken += batch.bytes().len();
            if self.note(&batch, batch.bytes().len()) {
                self.copied.extend_from_slice(batch.bytes());
            }
        }
        taken
    }

    /// Adds the first batch of `rest`, which begins with `window`. Returns its size.
    fn add_large_batch(&mut self, rest: &FileRange, window: &[u8]) -> io::Result<usize> {
        let header = window.first_chunk().and_then(BatchView::of_header);
        let length = total_bytes(window).ok().filter(|length| *length <= rest.length);
        let (header, length) = header.zip(length).ok_or_else(|| io::Error::other("a verified batch has changed"))?;
        if self.note(&header, length) {
            self.finish_copied();
            self.pieces.push(Piece::File(FileRange { length, ..rest.clone() }));
        }
        Ok(length)
    }

    /// Returns whether the batch is kept.
    fn note(&mut self, header: &BatchView<'_>, bytes: usize) -> bool {
        self.read_base_offset.get_or_insert(header.base_offset());
        if header.record_count() > 0 {
            let start = self.offsets.as_ref().map_or(header.base_offset(), |offsets| offsets.start);
            (self.offsets, self.last_batch_bytes) = (Some(start..header.last_offset() + 1), bytes);
        }
        header.record_count() > 0
    }

    fn finish_copied(&mut self) {
        if !self.copied.is_empty() {
            self.pieces.push(Piece::Copied(std::mem::take(&mut self.copied).into()));
        }
    }
}
