//! Records and the batches that carry them, as clients write and read them (message format 2, KIP-98).
//!
//! ```text
//!  0 base offset i64          21 attributes i16           43 producer id i64
//!  8 length i32 (from 12 on)  23 last offset delta i32    51 producer epoch i16
//! 12 leader epoch i32         27 base timestamp i64       53 base sequence i32
//! 16 magic i8 (2)             35 max timestamp i64        57 record count i32
//! 17 crc32c u32 (from 21 on)                              61 records, compressed as one piece
//! ```

mod build;
mod compression;
mod legacy;
mod partitioner;
mod read;
mod stream;
mod varint;

pub use build::{BatchBuilder, SealedBatch};
pub use compression::Compression;
pub use legacy::{entries, modernize};
pub use partitioner::partition_of_key;
pub use read::{Batch, BatchError, Batches, Records};
pub use stream::{RecordStream, Streamed};

/// Bytes of a batch before its records.
pub const HEADER_BYTES: usize = 61;
/// Bytes of a batch that its length field does not count.
const LENGTH_PREFIX_BYTES: usize = 12;
/// The checksum covers everything from here on.
const CHECKED_FROM: usize = 21;
const MAGIC: u8 = 2;
/// The attribute of a batch that belongs to a transaction.
const TRANSACTIONAL: i16 = 1 << 4;
/// The attribute of a batch whose time is that of the broker.
const LOG_APPEND_TIME: i16 = 1 << 3;

/// One record. Null and empty are different: a null value is a tombstone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Record<'a> {
    /// Its place in the partition; of no meaning in a record that is yet to be sent.
    pub offset: i64,
    /// Milliseconds since 1970, -1 for none.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// In their order; a name may occur several times.
    pub headers: Vec<Header<'a>>,
}

/// A header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Header<'a> {
    /// UTF-8 by Kafka's convention; not checked.
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
}
