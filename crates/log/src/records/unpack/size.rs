//! Estimates the size of decompressed records from their codec's framing, without decompressing them.
//!
//! The producer states these sizes, so they never decide whether a batch is valid.

use super::{LZ4_PLAIN_BLOCK, Lz4Frame, XERIAL_HEADER_BYTES, XERIAL_MAGIC, take_u32};
use crate::batch::{BatchView, Compression};

const ZSTD_BLOCK_BYTES_MAX: u64 = 128 << 10;

/// Returns the estimate; none if the batch is not compressed or its framing is broken. Of several gzip members or zstd frames
/// only one is counted. Where a frame states no size, its last block counts with its compressed length, so a frame of one large
/// LZ4 block is underestimated.
pub(in crate::records) fn estimate(batch: &BatchView<'_>) -> Option<u64> {
    let records = batch.records();
    match batch.compression().ok()? {
        Compression::None => None,
        Compression::Gzip => gzip(records),
        Compression::Snappy => snappy(records),
        Compression::Lz4 => lz4(records),
        Compression::Zstd => zstd(records),
    }
}

fn gzip(records: &[u8]) -> Option<u64> {
    /// Two bits copy 258 bytes at most.
    const RATIO_MAX: u64 = 1032;
    let stated = u64::from(u32::from_le_bytes(*super::after_gzip_header(records)?.last_chunk()?));
    (stated <= records.len() as u64 * RATIO_MAX).then_some(stated)
}

fn snappy(records: &[u8]) -> Option<u64> {
    let stated = |block| snap::raw::decompress_len(block).ok().map(|bytes| bytes as u64);
    if !records.starts_with(XERIAL_MAGIC) {
        return stated(records);
    }
    let (mut rest, mut bytes) = (records.get(XERIAL_HEADER_BYTES..)?, 0);
    while let Some((length, after)) = rest.split_first_chunk() {
        let (block, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        bytes += stated(block)?;
        rest = after;
    }
    Some(bytes)
}

fn lz4(records: &[u8]) -> Option<u64> {
    let (frame, mut rest) = Lz4Frame::read(records)?;
    if frame.content_bytes.is_some() {
        return frame.content_bytes;
    }
    let mut blocks = Blocks::default();
    loop {
        let length = take_u32(&mut rest)? & !LZ4_PLAIN_BLOCK;
        if length == 0 {
            return Some(blocks.bytes(frame.block_bytes_max as u64));
        }
        blocks.add(length);
        rest = rest.get(length as usize + 4 * usize::from(frame.has_block_checksums)..)?;
    }
}

/// Reads the headers of a frame and its blocks (RFC 8878, 3.1.1).
fn zstd(records: &[u8]) -> Option<u64> {
    if let Some(stated) = zstd::zstd_safe::get_frame_content_size(records).ok()? {
        return Some(stated);
    }
    let dictionary_id_bytes = [0, 1, 2, 4][usize::from(records.get(4)? & 3)];
    // The magic number, the frame's descriptor and the window's come first.
    let mut rest = records.get(6 + dictionary_id_bytes..)?;
    let mut blocks = Blocks::default();
    loop {
        let (&[low, middle, high], after) = rest.split_first_chunk()?;
        let header = u32::from_le_bytes([low, middle, high, 0]);
        let (is_last, is_run, length) = (header & 1 == 1, header >> 1 & 3 == 1, header >> 3);
        blocks.add(length);
        rest = after.get(if is_run { 1 } else { length as usize }..)?;
        if is_last {
            return Some(blocks.bytes(ZSTD_BLOCK_BYTES_MAX));
        }
    }
}

/// The blocks of a frame that states no size. Producers usually fill all but the last one.
#[derive(Default)]
struct Blocks {
    count: u64,
    last_length: u32,
}

impl Blocks {
    fn add(&mut self, length: u32) {
        if length > 0 {
            (self.count, self.last_length) = (self.count + 1, length);
        }
    }

    fn bytes(&self, full_bytes: u64) -> u64 {
        self.count.saturating_sub(1) * full_bytes + u64::from(self.last_length)
    }
}
