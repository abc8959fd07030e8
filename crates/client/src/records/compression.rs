//! The codecs of record batches. Everything that any client writes is read, also LZ4 blocks that depend on each other.

use std::io::{self, Read, Write};

/// Longest content of a batch that is unpacked, in bytes.
pub(super) const UNPACKED_BYTES_MAX: usize = 1 << 30;
/// First bytes of snappy-java's stream; two version numbers follow, then blocks with their length before them.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const XERIAL_BLOCK_BYTES: usize = 32 << 10;

/// How the records of a batch are compressed (attributes, bits 0 to 2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    #[default]
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl Compression {
    pub const ALL: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

    /// Kafka's name of the codec.
    pub fn name(self) -> &'static str {
        match self {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
        }
    }

    pub(super) fn of_attributes(attributes: i16) -> Option<Compression> {
        Compression::ALL.into_iter().find(|codec| *codec as i16 == attributes & 7)
    }

    /// Appends the compressed `records` to `out`.
    pub fn compress(self, records: &[u8], mut out: Vec<u8>) -> Vec<u8> {
        const MEMORY: &str = "memory takes what is written";
        match self {
            Compression::None => out.extend_from_slice(records),
            Compression::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::default());
                encoder.write_all(records).expect(MEMORY);
                out = encoder.finish().expect(MEMORY);
            }
            Compression::Snappy => write_xerial(records, &mut out),
            Compression::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(out);
                encoder.write_all(records).expect(MEMORY);
                // Otherwise a frame of one block gets the optional content size, which Kafka's frames lack.
                encoder.flush().expect(MEMORY);
                out = encoder.finish().expect(MEMORY);
            }
            Compression::Zstd => zstd::stream::copy_encode(records, &mut out, 0).expect(MEMORY),
        }
        out
    }

    /// Decompresses on demand, except for Snappy: its blocks have any size, and expand at most 22 times.
    pub(super) fn reader(self, records: &[u8]) -> io::Result<Box<dyn Read + '_>> {
        Ok(match self {
            Compression::None => Box::new(records),
            Compression::Gzip => Box::new(flate2::read::MultiGzDecoder::new(records)),
            Compression::Snappy => Box::new(io::Cursor::new(read_snappy(records, records.len().saturating_mul(22))?)),
            Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(records)),
            Compression::Zstd => Box::new(zstd::stream::read::Decoder::with_buffer(records)?),
        })
    }

    pub(super) fn decompress(self, records: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
        match self {
            Compression::None => Ok(records.to_vec()),
            Compression::Snappy => read_snappy(records, bytes_max),
            Compression::Gzip | Compression::Lz4 | Compression::Zstd => read_all(self.reader(records)?, bytes_max),
        }
    }
}

fn read_all(reader: impl Read, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut unpacked = Vec::new();
    reader.take(bytes_max as u64 + 1).read_to_end(&mut unpacked)?;
    check_size(unpacked.len(), bytes_max).map(|()| unpacked)
}

fn check_size(bytes: usize, bytes_max: usize) -> io::Result<()> {
    match bytes > bytes_max {
        true => Err(io::Error::other(format!("it unpacks to more than {} MiB", bytes_max >> 20))),
        false => Ok(()),
    }
}

/// Snappy in the framing of the Java client.
fn write_xerial(records: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(XERIAL_HEADER);
    let mut encoder = snap::raw::Encoder::new();
    for block in records.chunks(XERIAL_BLOCK_BYTES) {
        let block = encoder.compress_vec(block).expect("a block is small");
        out.extend_from_slice(&(block.len() as u32).to_be_bytes());
        out.extend_from_slice(&block);
    }
}

/// Snappy in the framing of the Java client, or raw, as some others write it.
fn read_snappy(records: &[u8], bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut decoder = snap::raw::Decoder::new();
    if !records.starts_with(XERIAL_MAGIC) {
        check_size(snap::raw::decompress_len(records)?, bytes_max)?;
        return Ok(decoder.decompress_vec(records)?);
    }
    let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let mut rest = records.get(XERIAL_HEADER.len()..).ok_or_else(cut)?;
    let mut unpacked = Vec::new();
    while !rest.is_empty() {
        let (length, after) = rest.split_first_chunk::<4>().ok_or_else(cut)?;
        let (block, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(cut)?;
        check_size(unpacked.len() + snap::raw::decompress_len(block)?, bytes_max)?;
        unpacked.append(&mut decoder.decompress_vec(block)?);
        rest = after;
    }
    Ok(unpacked)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records() -> Vec<u8> {
        (0..200_000_u32).flat_map(|number| (number / 7 % 251).to_le_bytes()).collect()
    }

    #[test]
    fn every_codec_reads_what_it_wrote() {
        for codec in Compression::ALL {
            let packed = codec.compress(&records(), vec![1, 2, 3]);
            assert_eq!(packed[..3], [1, 2, 3]);
            assert!(codec.decompress(&packed[3..], 1 << 20).unwrap() == records(), "{codec:?}");
            assert!(codec == Compression::None || packed.len() < records().len() / 4, "{codec:?}");
            if codec != Compression::None {
                assert!(codec.decompress(&packed[3..packed.len() / 2], 1 << 20).is_err(), "{codec:?}");
                assert!(codec.decompress(&packed[3..], records().len() - 1).is_err(), "{codec:?}");
            }
        }
    }

    #[test]
    fn frames_of_other_clients_are_read() {
        let raw = snap::raw::Encoder::new().compress_vec(&records()).unwrap();
        assert!(Compression::Snappy.decompress(&raw, 1 << 20).unwrap() == records());
        let linked = lz4_flex::frame::FrameInfo::new().block_mode(lz4_flex::frame::BlockMode::Linked);
        let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(linked, Vec::new());
        encoder.write_all(&records()).unwrap();
        assert!(Compression::Lz4.decompress(&encoder.finish().unwrap(), 1 << 20).unwrap() == records());
    }
}
