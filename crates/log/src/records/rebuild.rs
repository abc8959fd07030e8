//! Compresses a batch anew, the way its topic asks for (`compression.type`).

use std::io::{self, Write};

use super::builder::OwnedBatch;
use super::check::{Checked, Rules, check_and_copy};
use super::reader::RecordError;
use crate::batch::{BatchView, COMPRESSION_MASK, Compression, HEADER_BYTES, HeaderFields, LOG_APPEND_TIME_BIT};

/// What Xerial's `SnappyOutputStream` begins with: a magic, its version, the oldest that reads it.
const XERIAL_HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// How much it compresses at once.
const XERIAL_BLOCK_BYTES: usize = 32 << 10;

/// How records are to be compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    /// Not at all.
    None,
    /// With a level from 1 to 9.
    Gzip(u32),
    /// In Xerial's framing, as Java's producers write it.
    Snappy,
    /// In independent blocks.
    Lz4,
    /// With a level from −131072 to 22.
    Zstd(i32),
}

impl Codec {
    /// What the batch's header calls it.
    pub fn compression(self) -> Compression {
        match self {
            Codec::None => Compression::None,
            Codec::Gzip(_) => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
            Codec::Lz4 => Compression::Lz4,
            Codec::Zstd(_) => Compression::Zstd,
        }
    }
}

/// Checks the records of `batch` and writes them anew, compressed by `codec`. Ends once the new batch is larger than `bytes_max`.
///
/// # Errors
/// As [`super::check`], and [`RecordError::TooLarge`].
pub fn rebuild(
    batch: &BatchView<'_>,
    rules: &Rules,
    codec: Codec,
    bytes_max: usize,
) -> Result<(OwnedBatch, Checked), RecordError> {
    let mut writer = Writer::new(codec, vec![0; HEADER_BYTES]);
    let checked = check_and_copy(batch, rules, |piece| {
        writer.write_all(piece);
        if writer.bytes() > bytes_max { Err(RecordError::TooLarge { bytes_max }) } else { Ok(()) }
    })?;
    let header = HeaderFields {
        base_offset: 0,
        leader_epoch: -1,
        attributes: batch.attributes() & !COMPRESSION_MASK & !LOG_APPEND_TIME_BIT | codec.compression() as i16,
        last_offset_delta: batch.last_offset_delta(),
        base_timestamp: batch.base_timestamp(),
        max_timestamp: checked.max_timestamp,
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: batch.base_sequence(),
        record_count: batch.record_count(),
    };
    Ok((OwnedBatch::finish(writer.finish(), &header), checked))
}

const MEMORY: &str = "memory takes what is written";

pub(super) enum Writer {
    Plain(Vec<u8>),
    Gzip(flate2::write::GzEncoder<Vec<u8>>),
    Snappy(Box<Xerial>),
    Lz4(Box<lz4_flex::frame::FrameEncoder<Vec<u8>>>),
    Zstd(zstd::stream::write::Encoder<'static, Vec<u8>>),
}

impl Writer {
    pub(super) fn new(codec: Codec, mut out: Vec<u8>) -> Self {
        match codec {
            Codec::None => Writer::Plain(out),
            Codec::Gzip(level) => Writer::Gzip(flate2::write::GzEncoder::new(out, flate2::Compression::new(level))),
            Codec::Snappy => {
                out.extend_from_slice(XERIAL_HEADER);
                Writer::Snappy(Box::new(Xerial {
                    out,
                    block: Vec::with_capacity(XERIAL_BLOCK_BYTES),
                    encoder: snap::raw::Encoder::new(),
                }))
            }
            Codec::Lz4 => Writer::Lz4(Box::new(lz4_flex::frame::FrameEncoder::new(out))),
            Codec::Zstd(level) => {
                Writer::Zstd(zstd::stream::write::Encoder::new(out, level).expect("the level is within zstd's"))
            }
        }
    }

    pub(super) fn write_all(&mut self, piece: &[u8]) {
        let written: io::Result<()> = match self {
            Writer::Plain(out) => out.write_all(piece),
            Writer::Gzip(encoder) => encoder.write_all(piece),
            Writer::Snappy(xerial) => {
                xerial.write(piece);
                Ok(())
            }
            Writer::Lz4(encoder) => encoder.write_all(piece),
            Writer::Zstd(encoder) => encoder.write_all(piece),
        };
        written.expect(MEMORY);
    }

    /// How much was written so far, the header included.
    fn bytes(&self) -> usize {
        match self {
            Writer::Plain(out) => out.len(),
            Writer::Gzip(encoder) => encoder.get_ref().len(),
            Writer::Snappy(xerial) => xerial.out.len(),
            Writer::Lz4(encoder) => encoder.get_ref().len(),
            Writer::Zstd(encoder) => encoder.get_ref().len(),
        }
    }

    pub(super) fn finish(self) -> Vec<u8> {
        match self {
            Writer::Plain(out) => out,
            Writer::Gzip(encoder) => encoder.finish().expect(MEMORY),
            Writer::Snappy(xerial) => xerial.finish(),
            Writer::Lz4(mut encoder) => {
                // Otherwise a frame of one block gets the optional content size, which Kafka's frames lack.
                encoder.flush().expect(MEMORY);
                encoder.finish().expect(MEMORY)
            }
            Writer::Zstd(encoder) => encoder.finish().expect(MEMORY),
        }
    }
}

/// Snappy in blocks, each with its length before it.
pub(super) struct Xerial {
    out: Vec<u8>,
    block: Vec<u8>,
    encoder: snap::raw::Encoder,
}

impl Xerial {
    fn write(&mut self, mut piece: &[u8]) {
        while !piece.is_empty() {
            let (now, later) = piece.split_at(piece.len().min(XERIAL_BLOCK_BYTES - self.block.len()));
            self.block.extend_from_slice(now);
            piece = later;
            if self.block.len() == XERIAL_BLOCK_BYTES {
                self.end_block();
            }
        }
    }

    fn end_block(&mut self) {
        let compressed = self.encoder.compress_vec(&self.block).expect("a block is small");
        self.out.extend_from_slice(&(compressed.len() as u32).to_be_bytes());
        self.out.extend_from_slice(&compressed);
        self.block.clear();
    }

    fn finish(mut self) -> Vec<u8> {
        if !self.block.is_empty() {
            self.end_block();
        }
        self.out
    }
}
