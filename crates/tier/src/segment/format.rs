//! The bytes of an index and of a chunk. Integers are big-endian.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use chronik_log::ReadRequest;
use chronik_log::batch::{BatchView, batches};
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::producers::AbortedTransaction;

/// The last byte is the version of the layout.
const MAGIC: &[u8; 8] = b"CHRTIER\x01";
/// The reflected polynomial of CRC-32C.
const CRC_POLYNOMIAL: u32 = 0x82f6_3b78;
const ENTRY_BYTES: usize = 36;
pub(super) const ABORTED_BYTES: usize = 24;

/// Finds the chunks of a segment by offset and by time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Index {
    /// In the order of their offsets.
    pub chunks: Vec<ChunkEntry>,
    /// `None` if the segment has no object `producers`.
    pub(super) producers_checksum: Option<u32>,
}

/// The place of a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunkEntry {
    /// One past its last record.
    pub end_offset: Offset,
    pub max_timestamp: TimestampMs,
    pub(super) part: u32,
    pub(super) position: u32,
    pub batches_bytes: u32,
    pub(super) aborted_count: u32,
    pub checksum: u32,
}

/// The unit of reading: whole batches, and the aborted transactions that overlap them.
#[derive(Default)]
pub struct Chunk {
    pub bytes: Bytes,
    pub aborted: Vec<AbortedTransaction>,
}

impl Index {
    /// Returns the chunks that have records at or after `offset`.
    pub fn chunks_from(&self, offset: Offset) -> &[ChunkEntry] {
        &self.chunks[self.chunks.partition_point(|chunk| chunk.end_offset <= offset)..]
    }

    /// Returns the index of the chunks that have records in `offsets`.
    pub fn of_range(&self, offsets: Range<Offset>) -> Index {
        let from = self.chunks_from(offsets.start);
        let count = from.partition_point(|chunk| chunk.end_offset < offsets.end) + 1;
        Index { chunks: from[..count.min(from.len())].to_vec(), ..*self }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = MAGIC.to_vec();
        out.put_u32(self.producers_checksum.is_some().into());
        out.put_u32(self.producers_checksum.unwrap_or(0));
        for chunk in &self.chunks {
            out.put_i64(chunk.end_offset);
            out.put_i64(chunk.max_timestamp);
            for field in [chunk.part, chunk.position, chunk.batches_bytes, chunk.aborted_count, chunk.checksum] {
                out.put_u32(field);
            }
        }
        out.into()
    }

    /// Encodes the index of a replacement so that it has the `checksum` that the metadata has (ADR 0127).
    ///
    /// Readers ignore the checksum of absent producers, and take any flag but 0 for present ones. So one of these two words is free.
    pub(super) fn encode_with_checksum(&self, checksum: u32) -> Bytes {
        let mut bytes = Vec::from(self.encode());
        let position = MAGIC.len() + if self.producers_checksum.is_some() { 0 } else { 4 };
        // A changed word changes the state of the CRC by the same bits. The loop undoes the shifts of the later bytes.
        let mut change = crc32c::crc32c(&bytes) ^ checksum;
        for _ in 0..8 * (bytes.len() - position) {
            change = if change >> 31 == 1 { ((change ^ CRC_POLYNOMIAL) << 1) | 1 } else { change << 1 };
        }
        bytes[position..].iter_mut().zip(change.to_le_bytes()).for_each(|(byte, bits)| *byte ^= bits);
        bytes.into()
    }

    /// Returns whether an object of this size can be the index of so many parts.
    pub(super) fn may_have_size(size_bytes: u64, part_count: usize) -> bool {
        let entries_bytes = (size_bytes as usize).saturating_sub(MAGIC.len() + 8);
        entries_bytes.is_multiple_of(ENTRY_BYTES) && entries_bytes / ENTRY_BYTES >= part_count
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Index> {
        let (mut header, entries) = bytes.strip_prefix(MAGIC)?.split_at_checked(8)?;
        let producers_checksum = (header.get_u32() != 0).then_some(header.get_u32());
        let chunks = entries.as_chunks::<ENTRY_BYTES>().0.iter().map(|it| it.as_slice()).map(|mut entry| ChunkEntry {
            end_offset: entry.get_i64(),
            max_timestamp: entry.get_i64(),
            part: entry.get_u32(),
            position: entry.get_u32(),
            batches_bytes: entry.get_u32(),
            aborted_count: entry.get_u32(),
            checksum: entry.get_u32(),
        });
        entries.len().is_multiple_of(ENTRY_BYTES).then(|| Index { chunks: chunks.collect(), producers_checksum })
    }
}

impl ChunkEntry {
    /// Returns the size of the chunk in its part.
    pub fn bytes(&self) -> usize {
        self.batches_bytes as usize + self.aborted_count as usize * ABORTED_BYTES
    }
}

impl Chunk {
    /// Returns the batches that have records at or after `offset`.
    pub fn batches_from(&self, offset: Offset) -> impl Iterator<Item = BatchView<'_>> {
        batches(&self.bytes).map_while(Result::ok).skip_while(move |batch| batch.last_offset() < offset)
    }

    /// Returns the bytes of the batches that answer `request`, and the offset after them.
    pub fn select(&self, request: &ReadRequest) -> (Range<usize>, Offset) {
        let (mut range, mut next_offset, mut must_add) = (0..0, request.offset, request.at_least_one);
        for batch in self.batches_from(0).take_while(|batch| batch.last_offset() < request.end_offset) {
            let end = range.end + batch.bytes().len();
            if batch.last_offset() < request.offset {
                range = end..end;
            } else if must_add || end - range.start <= request.max_bytes {
                (range.end, next_offset) = (end, batch.last_offset() + 1);
                must_add &= batch.record_count() == 0;
            } else {
                break;
            }
        }
        (range, next_offset)
    }

    pub(super) fn encode_aborted(aborted: &[AbortedTransaction], out: &mut Vec<u8>) {
        let fields = aborted.iter().flat_map(|one| [one.producer_id, one.first_offset, one.last_offset]);
        fields.for_each(|field| out.put_i64(field));
    }

    pub(super) fn decode(mut bytes: Bytes, entry: &ChunkEntry) -> Option<Chunk> {
        if bytes.len() != entry.bytes() || crc32c::crc32c(&bytes) != entry.checksum {
            return None;
        }
        let rest = bytes.split_off(entry.batches_bytes as usize);
        let aborted = rest.as_chunks::<ABORTED_BYTES>().0.iter().map(|it| it.as_slice()).map(|mut one| {
            AbortedTransaction { producer_id: one.get_i64(), first_offset: one.get_i64(), last_offset: one.get_i64() }
        });
        Some(Chunk { bytes, aborted: aborted.collect() })
    }
}
