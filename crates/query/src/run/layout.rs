//! The header of a run, and the positions and checksums of its sections.
//!
//! ```text
//! header | summary | fields | pages of blocks | columns | directory | buckets
//! ```

use std::io;
use std::ops::{Range, RangeInclusive};

use super::bucket::Code;
use crate::words::RULE_VERSION;

const MAGIC: [u8; 8] = *b"CHRONRUN";
const FORMAT_VERSION: u16 = 1;
pub(super) const HEADER_BYTES: usize = 116;
pub(super) const CHECKSUM_BYTES: usize = 4;
pub(super) const BLOCK_BYTES: usize = 40;
/// The lowest and the highest number of one column in one block.
pub(super) const EXTREMES_BYTES: usize = 16;
/// The blocks that are read and checked together.
pub(crate) const PAGE_BLOCKS: u32 = 64;
pub(super) const COLUMNS_MAX: usize = 32;
pub(super) const HASH_BITS: RangeInclusive<u32> = 8..=32;
pub(super) const BUCKET_BITS_MAX: u32 = 24;

/// Why a run cannot be used. A search reads the records instead, and the run should be built again.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The file cannot be read.
    #[error("the run cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The named part has a wrong checksum, or contradicts another.
    #[error("the run is damaged in its {0}")]
    Damaged(&'static str),
    /// Another version of the program wrote the run.
    #[error("the run has another version of the {0}")]
    Outdated(&'static str),
    /// The run is intact, but not for this use.
    #[error("the run does not fit: {0}")]
    Mismatch(&'static str),
}

/// The partition that a run describes, and how its values were read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunOwner {
    /// Tells the topic from an earlier one with the same name.
    pub topic_id: [u8; 16],
    /// The number of the partition.
    pub partition: i32,
    /// [`Decoder::version`](crate::Decoder::version), or 0 without a decoder.
    pub decoder_version: u32,
}

/// The contents of a run's header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunInfo {
    /// The partition.
    pub owner: RunOwner,
    /// The run describes every record of these offsets.
    pub offsets: Range<i64>,
    /// The leader epoch of the last offset. The run is valid only while the log confirms it.
    pub last_epoch: i32,
    /// The earliest and the latest timestamp; empty without records.
    pub timestamps: RangeInclusive<i64>,
    /// The size of the records, uncompressed.
    pub record_bytes: u64,
    /// The number of distinct hashes.
    pub terms: u64,
    /// The number of blocks.
    pub blocks: u32,
    /// The stored bits of each hash. A word that no record has selects about `terms / 2^hash_bits` blocks.
    pub hash_bits: u32,
}

/// The description of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) offsets: Range<i64>,
    pub(crate) timestamps: RangeInclusive<i64>,
    pub(super) records: u32,
    pub(super) bytes: u32,
}

impl Block {
    /// Extends the block by a later one.
    pub(super) fn absorb(&mut self, next: &Self) {
        self.offsets.end = next.offsets.end;
        self.timestamps = hull(&self.timestamps, &next.timestamps);
        self.records = self.records.saturating_add(next.records);
        self.bytes = self.bytes.saturating_add(next.bytes);
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let numbers = [self.offsets.start, self.offsets.end, *self.timestamps.start(), *self.timestamps.end()];
        out.extend(numbers.into_iter().flat_map(i64::to_le_bytes));
        out.extend([self.records, self.bytes].into_iter().flat_map(u32::to_le_bytes));
    }

    pub(super) fn read(bytes: &[u8; BLOCK_BYTES]) -> Self {
        let long = |at| i64::from_le_bytes(field(bytes, at));
        let int = |at| u32::from_le_bytes(field(bytes, at));
        Self { offsets: long(0)..long(8), timestamps: long(16)..=long(24), records: int(32), bytes: int(36) }
    }
}

/// The times of no record: [`hull`] ignores them.
pub(super) const NO_TIMES: RangeInclusive<i64> = RangeInclusive::new(i64::MAX, i64::MIN);

pub(super) fn hull(left: &RangeInclusive<i64>, right: &RangeInclusive<i64>) -> RangeInclusive<i64> {
    *left.start().min(right.start())..=*left.end().max(right.end())
}

#[derive(Debug, Clone)]
pub(super) struct Header {
    pub(super) info: RunInfo,
    pub(super) bucket_bits: u32,
    pub(super) columns: u32,
    /// The three sizes include the checksums.
    pub(super) summary_bytes: u32,
    pub(super) fields_bytes: u32,
    pub(super) buckets_bytes: u32,
}

impl Header {
    pub(super) fn write(&self) -> Vec<u8> {
        let RunInfo { owner, offsets, timestamps, .. } = &self.info;
        let mut out = MAGIC.to_vec();
        out.extend(FORMAT_VERSION.to_le_bytes());
        out.extend([self.info.hash_bits as u8, self.bucket_bits as u8]);
        out.extend(RULE_VERSION);
        out.extend(owner.topic_id);
        out.extend([owner.partition, self.info.last_epoch].into_iter().flat_map(i32::to_le_bytes));
        out.extend(
            [offsets.start, offsets.end, *timestamps.start(), *timestamps.end()].into_iter().flat_map(i64::to_le_bytes),
        );
        out.extend([self.info.record_bytes, self.info.terms].into_iter().flat_map(u64::to_le_bytes));
        out.extend([owner.decoder_version, self.info.blocks, self.columns].into_iter().flat_map(u32::to_le_bytes));
        out.extend([self.summary_bytes, self.fields_bytes, self.buckets_bytes].into_iter().flat_map(u32::to_le_bytes));
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out
    }

    /// Also checks that the sections fill the file, so that no later read or allocation can exceed its size.
    pub(super) fn read(bytes: &[u8; HEADER_BYTES], file_bytes: u64) -> Result<Self, RunError> {
        let long = |at| i64::from_le_bytes(field(bytes, at));
        let int = |at| u32::from_le_bytes(field(bytes, at));
        if field(bytes, 0) != MAGIC {
            return Err(RunError::Damaged("header"));
        }
        if u16::from_le_bytes(field(bytes, 8)) != FORMAT_VERSION {
            return Err(RunError::Outdated("format"));
        }
        if crc32c::crc32c(&bytes[..HEADER_BYTES - CHECKSUM_BYTES]) != seed_of(bytes) {
            return Err(RunError::Damaged("header"));
        }
        if field(bytes, 12) != RULE_VERSION {
            return Err(RunError::Outdated("word rule"));
        }
        let info = RunInfo {
            owner: RunOwner { topic_id: field(bytes, 16), partition: int(32) as i32, decoder_version: int(88) },
            last_epoch: int(36) as i32,
            offsets: long(40)..long(48),
            timestamps: long(56)..=long(64),
            record_bytes: long(72) as u64,
            terms: long(80) as u64,
            blocks: int(92),
            hash_bits: bytes[10].into(),
        };
        let header = Self {
            info,
            bucket_bits: bytes[11].into(),
            columns: int(96),
            summary_bytes: int(100),
            fields_bytes: int(104),
            buckets_bytes: int(108),
        };
        let is_valid = HASH_BITS.contains(&header.info.hash_bits)
            && header.bucket_bits <= header.info.hash_bits.min(BUCKET_BITS_MAX)
            && header.columns as usize <= COLUMNS_MAX
            && (0..header.info.offsets.end).contains(&header.info.offsets.start);
        if !is_valid {
            return Err(RunError::Damaged("header"));
        }
        if header.buckets().end != file_bytes {
            return Err(RunError::Damaged("length"));
        }
        Ok(header)
    }

    pub(super) fn code(&self) -> Code {
        Code { hash_bits: self.info.hash_bits, bucket_bits: self.bucket_bits, blocks: self.info.blocks }
    }

    pub(super) fn summary(&self) -> Range<u64> {
        sized(HEADER_BYTES as u64, self.summary_bytes.into())
    }

    pub(super) fn fields(&self) -> Range<u64> {
        sized(self.summary().end, self.fields_bytes.into())
    }

    pub(super) fn pages(&self) -> u32 {
        self.info.blocks.div_ceil(PAGE_BLOCKS)
    }

    pub(super) fn page(&self, page: u32) -> Range<u64> {
        self.page_start(page)..self.page_start(page + 1)
    }

    fn page_start(&self, page: u32) -> u64 {
        let blocks = (u64::from(page) * u64::from(PAGE_BLOCKS)).min(self.info.blocks.into());
        self.fields().end + blocks * BLOCK_BYTES as u64 + u64::from(page) * CHECKSUM_BYTES as u64
    }

    pub(super) fn column(&self, column: u32) -> Range<u64> {
        let bytes = u64::from(self.info.blocks) * EXTREMES_BYTES as u64 + CHECKSUM_BYTES as u64;
        sized(self.page_start(self.pages()) + u64::from(column) * bytes, bytes)
    }

    /// The start of each bucket within the buckets, and the end of the last. The checksum of a bucket covers its entries.
    pub(super) fn directory(&self) -> Range<u64> {
        sized(self.column(self.columns).start, 4 * ((1 << self.bucket_bits) + 1))
    }

    pub(super) fn buckets(&self) -> Range<u64> {
        sized(self.directory().end, self.buckets_bytes.into())
    }
}

/// Returns the checksum of a header.
pub(super) fn seed_of(header: &[u8]) -> u32 {
    u32::from_le_bytes(field(header, HEADER_BYTES - CHECKSUM_BYTES))
}

/// Returns the checksum of a section. It continues that of the header and covers the section's number, so that an intact
/// section from another place or another run does not pass. A bucket has its own number, any other section the
/// complement of its position.
pub(super) fn checksum(seed: u32, number: u64, bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    crc32c::crc32c_append(crc32c::crc32c_append(seed, &number.to_le_bytes()), bytes).to_le_bytes()
}

pub(super) fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[at + index])
}

fn sized(start: u64, bytes: u64) -> Range<u64> {
    start..start + bytes
}
