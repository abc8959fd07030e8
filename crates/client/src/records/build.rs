//! Builds batches to be sent.

use super::{
    CHECKED_FROM, Compression, HEADER_BYTES, LENGTH_PREFIX_BYTES, LOG_APPEND_TIME, MAGIC, Record, TRANSACTIONAL, varint,
};

/// Collects records for one partition.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    records: Vec<u8>,
    count: i32,
    base_timestamp_ms: i64,
    max_timestamp_ms: i64,
}

impl BatchBuilder {
    /// Adds a record.
    pub fn push(&mut self, record: &Record<'_>) {
        self.push_at(self.count, record);
    }

    /// Adds a record, perhaps after a gap in the offsets. The batch then needs [`SealedBatch::stored`].
    pub(super) fn push_at(&mut self, offset_delta: i32, record: &Record<'_>) {
        if self.count == 0 {
            self.base_timestamp_ms = record.timestamp_ms;
            self.max_timestamp_ms = record.timestamp_ms;
        }
        self.max_timestamp_ms = self.max_timestamp_ms.max(record.timestamp_ms);
        let timestamp_delta = record.timestamp_ms.wrapping_sub(self.base_timestamp_ms);
        let offset_delta = i64::from(offset_delta);
        let fixed = 1 + varint::length(timestamp_delta) + varint::length(offset_delta);
        let out = &mut self.records;
        varint::put(out, (fixed + content_bytes(record)) as i64);
        out.push(0); // attributes: none are defined
        varint::put(out, timestamp_delta);
        varint::put(out, offset_delta);
        put_bytes(out, record.key);
        put_bytes(out, record.value);
        varint::put(out, record.headers.len() as i64);
        for header in &record.headers {
            put_bytes(out, Some(header.key));
            put_bytes(out, header.value);
        }
        self.count += 1;
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Length of the batch so far, uncompressed.
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.records.len()
    }

    /// Bytes that `record` adds at most.
    pub fn bytes_of(record: &Record<'_>) -> usize {
        1 + 5 + 10 + 5 + content_bytes(record)
    }

    /// Returns the batch, and begins the next one.
    ///
    /// # Panics
    /// If there is no record: brokers refuse empty batches.
    pub fn seal(&mut self, compression: Compression) -> SealedBatch {
        assert!(self.count > 0, "a batch has records");
        let mut bytes = Vec::with_capacity(self.bytes());
        bytes.resize(HEADER_BYTES, 0);
        let mut bytes = compression.compress(&self.records, bytes);
        let length = i32::try_from(bytes.len() - LENGTH_PREFIX_BYTES).expect("a batch is far below 2 GiB");
        put(&mut bytes, 8, length.to_be_bytes());
        put(&mut bytes, 12, (-1_i32).to_be_bytes());
        put(&mut bytes, 16, [MAGIC]);
        put(&mut bytes, 21, (compression as i16).to_be_bytes());
        put(&mut bytes, 23, (self.count - 1).to_be_bytes());
        put(&mut bytes, 27, self.base_timestamp_ms.to_be_bytes());
        put(&mut bytes, 35, self.max_timestamp_ms.to_be_bytes());
        put(&mut bytes, 57, self.count.to_be_bytes());
        let count = std::mem::take(&mut self.count);
        self.records.clear();
        SealedBatch { bytes, count }
    }
}

/// A batch whose producer is still to be named.
#[derive(Debug)]
pub struct SealedBatch {
    bytes: Vec<u8>,
    count: i32,
}

impl SealedBatch {
    /// How many records there are.
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Length in bytes.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// A batch has a header at least.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// Marks the batch as part of a transaction.
    pub fn transactional(mut self) -> SealedBatch {
        let attributes = i16::from_be_bytes([self.bytes[21], self.bytes[22]]);
        put(&mut self.bytes, 21, (attributes | TRANSACTIONAL).to_be_bytes());
        self
    }

    /// Sets the fields that a broker decides.
    pub(super) fn stored(mut self, base_offset: i64, last_offset_delta: i32, has_append_time: bool) -> SealedBatch {
        put(&mut self.bytes, 0, base_offset.to_be_bytes());
        put(&mut self.bytes, 23, last_offset_delta.to_be_bytes());
        if has_append_time {
            self.bytes[22] |= LOG_APPEND_TIME as u8;
        }
        self
    }

    /// Names the producer (-1 for none) and the sequence number of the first record, and writes the checksum.
    pub fn finish(mut self, producer_id: i64, producer_epoch: i16, base_sequence: i32) -> Vec<u8> {
        put(&mut self.bytes, 43, producer_id.to_be_bytes());
        put(&mut self.bytes, 51, producer_epoch.to_be_bytes());
        put(&mut self.bytes, 53, base_sequence.to_be_bytes());
        let checksum = crc32c::crc32c(&self.bytes[CHECKED_FROM..]);
        put(&mut self.bytes, 17, checksum.to_be_bytes());
        self.bytes
    }
}

fn put<const N: usize>(bytes: &mut [u8], at: usize, field: [u8; N]) {
    bytes[at..at + N].copy_from_slice(&field);
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put(out, -1),
        Some(bytes) => {
            varint::put(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}

/// Bytes of key, value and headers.
fn content_bytes(record: &Record<'_>) -> usize {
    let sized = |bytes: Option<&[u8]>| match bytes {
        None => 1,
        Some(bytes) => varint::length(bytes.len() as i64) + bytes.len(),
    };
    let headers = record.headers.iter().map(|header| sized(Some(header.key)) + sized(header.value)).sum::<usize>();
    sized(record.key) + sized(record.value) + varint::length(record.headers.len() as i64) + headers
}
