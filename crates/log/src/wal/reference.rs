//! References: entries for batches that are written to the disk once, in their segment.
//!
//! The write-ahead log does not wait for these segments, so a reference may reach the disk before its batch does. Every
//! block therefore records up to which LSN the batches of references were synced; recovery verifies later ones.

use std::sync::atomic::{AtomicU64, Ordering};

use chronik_state::ids::{OFFSET_MAX, Offset};

use super::{Lsn, Wal};
use crate::batch::{BatchView, HEADER_BYTES};
use crate::chunk::ChunkRange;
use crate::disk::BLOCK_BYTES;

/// Bytes of a reference: the batch's header, then its place.
pub(crate) const REFERENCE_BYTES: usize = HEADER_BYTES + 12;

/// The payload of an entry of this kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reference {
    /// The batch without its records.
    pub(crate) header: [u8; HEADER_BYTES],
    pub(crate) place: Place,
}

/// Where a batch ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    /// First offset of the segment.
    pub(crate) base: Offset,
    /// The byte behind the batch.
    pub(crate) end: u32,
}

impl Reference {
    pub(crate) fn encode(&self) -> [u8; REFERENCE_BYTES] {
        let mut bytes = [0; REFERENCE_BYTES];
        bytes[..HEADER_BYTES].copy_from_slice(&self.header);
        bytes[HEADER_BYTES..HEADER_BYTES + 8].copy_from_slice(&self.place.base.to_le_bytes());
        bytes[HEADER_BYTES + 8..].copy_from_slice(&self.place.end.to_le_bytes());
        bytes
    }

    pub(crate) fn decode(payload: &[u8]) -> Option<Self> {
        let payload: &[u8; REFERENCE_BYTES] = payload.try_into().ok()?;
        let (header, place) = payload.split_first_chunk::<HEADER_BYTES>()?;
        BatchView::of_header(header)?;
        let (base, end) = place.split_first_chunk::<8>()?;
        let place = Place { base: i64::from_le_bytes(*base), end: u32::from_le_bytes(end.try_into().ok()?) };
        let is_possible = (0..OFFSET_MAX).contains(&place.base) && place.end > 0;
        is_possible.then_some(Reference { header: *header, place })
    }
}

/// How far the batches of references have come, as positions in the write-ahead log.
pub(crate) struct SegmentMarks {
    /// Start of the first reference whose batch is not written; `Lsn::MAX` if there is none.
    written: AtomicU64,
    /// Start of the first reference whose batch is not synced; `Lsn::MAX` if there is none.
    synced: AtomicU64,
    /// End of the last reference; 0 if there is none.
    end: AtomicU64,
    /// The highest mark in a durable block: recovery trusts the references before it.
    recorded: AtomicU64,
}

impl SegmentMarks {
    /// Marks that claim nothing, until [`Self::start_at`] is called.
    pub(super) fn new() -> Self {
        SegmentMarks { written: Lsn::MAX.into(), synced: Lsn::MAX.into(), end: 0.into(), recorded: 0.into() }
    }

    /// Notes that recovery has synced or discarded all references, the last of which ends at `end_lsn`, and has found
    /// the mark `recorded_lsn`.
    pub(crate) fn start_at(&self, end_lsn: Lsn, recorded_lsn: Lsn) {
        self.record(recorded_lsn);
        self.end.store(end_lsn, Ordering::SeqCst);
    }

    /// Notes a new reference, before any commit can take it.
    pub(super) fn add(&self, lsn: Lsn, end_lsn: Lsn) {
        self.synced.fetch_min(lsn, Ordering::SeqCst);
        self.written.fetch_min(lsn, Ordering::SeqCst);
        self.end.store(end_lsn, Ordering::SeqCst);
    }

    /// Moves the marks to the first references that still wait. No reference may be added meanwhile.
    pub(crate) fn advance(&self, unwritten: Option<Lsn>, unsynced: Option<Lsn>) {
        self.written.store(unwritten.unwrap_or(Lsn::MAX), Ordering::SeqCst);
        self.synced.store(unsynced.or(unwritten).unwrap_or(Lsn::MAX), Ordering::SeqCst);
    }

    pub(crate) fn written_lsn(&self) -> Lsn {
        self.written.load(Ordering::SeqCst)
    }

    pub(crate) fn synced_lsn(&self) -> Lsn {
        self.synced.load(Ordering::SeqCst)
    }

    pub(crate) fn recorded_lsn(&self) -> Lsn {
        self.recorded.load(Ordering::SeqCst)
    }

    /// The mark for the header of a block that is written now.
    pub(super) fn for_block(&self) -> Lsn {
        // In this order: a reference before this end has lowered the other mark already.
        let end_lsn = self.end.load(Ordering::SeqCst);
        end_lsn.min(self.synced_lsn())
    }

    /// Notes that a block with this mark is durable.
    pub(super) fn record(&self, lsn: Lsn) {
        self.recorded.fetch_max(lsn, Ordering::SeqCst);
    }
}

impl Wal {
    /// Memory for a batch that gets a reference. `lies_at` as in [`NewEntry`](super::NewEntry).
    pub(crate) fn batch_memory(&self, bytes: usize, lies_at: Option<u16>) -> ChunkRange {
        let mut rest = self.batch_memory.lock();
        let needed = bytes + BLOCK_BYTES;
        let memory = rest.take().filter(|memory| memory.remaining() >= needed);
        let mut memory = memory.unwrap_or_else(|| self.pool.take(needed));
        if let Some(lies_at) = lies_at {
            drop(memory.take((usize::from(lies_at) + BLOCK_BYTES - memory.position() % BLOCK_BYTES) % BLOCK_BYTES));
        }
        let range = memory.take(bytes);
        *rest = Some(memory);
        range
    }

    /// Frees the memory that waits for the next such batch.
    pub(crate) fn free_batch_memory(&self) {
        self.batch_memory.lock().take();
    }

    pub(crate) fn allows_references(&self) -> bool {
        self.allows_references.load(Ordering::Relaxed)
    }

    pub(crate) fn allow_references(&self, are_allowed: bool) {
        self.allows_references.store(are_allowed, Ordering::Relaxed);
    }

    /// Whether a file has the format with references, although that is not allowed any more.
    pub(crate) fn needs_downgrade(&self) -> bool {
        !self.allows_references() && self.has_references()
    }

    /// Whether a file has the format with references.
    pub(crate) fn has_references(&self) -> bool {
        self.files.lock().live.iter().any(|file| file.has_references)
    }
}
