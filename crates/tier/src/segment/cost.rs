//! Estimates the requests that a store bills for tiered records.

use std::ops::Add;

use chronik_state::tier::WINDOW_BYTES;

use super::upload::{CHUNK_BYTES, PART_BYTES};

/// The index, and the state of the producers.
const FURTHER_PUTS_PER_SEGMENT: u64 = 2;
/// The owner before and after the upload, and the index and the producers of the previous segment.
const UPLOAD_GETS_PER_SEGMENT: u64 = 4;

/// The cost of uploading records, and of reading all of them back once. It omits the checks of the replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// Uploaded and stored; a whole read downloads as much.
    pub bytes: u64,
    pub upload_puts: u64,
    pub upload_gets: u64,
    pub read_gets: u64,
}

impl Cost {
    /// Returns the cost of a partition whose segments are full, except the last.
    pub fn of_partition(bytes: u64, segment_bytes: u64) -> Cost {
        let segment_bytes = segment_bytes.max(1);
        let pieces = |piece_bytes: usize| {
            let of_segment = |bytes: u64| bytes.div_ceil(piece_bytes as u64);
            bytes / segment_bytes * of_segment(segment_bytes) + of_segment(bytes % segment_bytes)
        };
        let segments = bytes.div_ceil(segment_bytes);
        Cost {
            bytes,
            upload_puts: pieces(PART_BYTES) + segments * FURTHER_PUTS_PER_SEGMENT,
            upload_gets: segments * UPLOAD_GETS_PER_SEGMENT,
            read_gets: pieces(CHUNK_BYTES) + pieces(WINDOW_BYTES as usize),
        }
    }
}

impl Add for Cost {
    type Output = Cost;

    fn add(self, other: Cost) -> Cost {
        Cost {
            bytes: self.bytes + other.bytes,
            upload_puts: self.upload_puts + other.upload_puts,
            upload_gets: self.upload_gets + other.upload_gets,
            read_gets: self.read_gets + other.read_gets,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_segment_has_its_own_parts_and_chunks() {
        assert_eq!(Cost::of_partition(0, 1 << 20), Cost::default());
        let bytes = (20 << 20) + 1;
        let expected = Cost { bytes, upload_puts: 3 + 3 + 1 + 3 * 2, upload_gets: 3 * 4, read_gets: 10 + 10 + 1 + 3 };
        assert_eq!(Cost::of_partition(bytes, 10 << 20), expected);
    }
}
