//! Reads the batches of a fetch response.

use std::borrow::Cow;

use super::compression::UNPACKED_BYTES_MAX;
use super::{
    CHECKED_FROM, Compression, HEADER_BYTES, Header, LENGTH_PREFIX_BYTES, LOG_APPEND_TIME, MAGIC, Record,
    TRANSACTIONAL, varint,
};

const CONTROL: i16 = 1 << 5;

/// Why a batch cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    #[error("the batch at offset {offset} has message format {magic}, which this client cannot read")]
    Magic { offset: i64, magic: u8 },
    #[error("the batch at offset {offset} is damaged: its checksum is wrong")]
    Checksum { offset: i64 },
    #[error("the batch at offset {offset} cannot be decompressed ({}): {source}", codec.name())]
    Decompression { offset: i64, codec: Compression, source: std::io::Error },
    #[error("the batch at offset {offset} has a codec that this client does not know")]
    Codec { offset: i64 },
    #[error("the batch at offset {offset} is malformed")]
    Malformed { offset: i64 },
}

/// The whole batches of a fetch response, in order. What is cut at the end is left out: brokers answer up to a number of
/// bytes.
#[derive(Clone, Debug)]
pub struct Batches<'a>(&'a [u8]);

impl<'a> Batches<'a> {
    pub fn new(records: &'a [u8]) -> Batches<'a> {
        Batches(records)
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<Batch<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let offset = i64::from_be_bytes(field(self.0, 0)?);
        let length = usize::try_from(i32::from_be_bytes(field(self.0, 8)?)).ok()?;
        let (bytes, rest) = self.0.split_at_checked(LENGTH_PREFIX_BYTES.checked_add(length)?)?;
        self.0 = rest;
        let error = match bytes.get(16) {
            Some(&MAGIC) if bytes.len() >= HEADER_BYTES => return Some(Ok(Batch { bytes })),
            Some(&magic) if magic != MAGIC => BatchError::Magic { offset, magic },
            _ => BatchError::Malformed { offset },
        };
        self.0 = &[];
        Some(Err(error))
    }
}

/// One batch, with a whole header.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    pub fn base_offset(&self) -> i64 {
        i64::from_be_bytes(self.field(0))
    }

    /// Offset after the last record. Compaction removes records and keeps this.
    pub fn next_offset(&self) -> i64 {
        let delta = i32::from_be_bytes(self.field(23));
        self.base_offset().saturating_add(i64::from(delta)).saturating_add(1)
    }

    pub fn leader_epoch(&self) -> i32 {
        i32::from_be_bytes(self.field(12))
    }

    /// Whether a link or a restore has written this batch for markers and aborted records alone, and so not for compacted ones.
    pub fn is_marker_filler(&self) -> bool {
        self.record_count() == 0 && self.producer_id() < 0 && i64::from_be_bytes(self.field(27)) >= 0
    }

    /// The highest timestamp of its records.
    pub fn max_timestamp_ms(&self) -> i64 {
        i64::from_be_bytes(self.field(35))
    }

    pub fn record_count(&self) -> i32 {
        i32::from_be_bytes(self.field(57))
    }

    pub fn producer_id(&self) -> i64 {
        i64::from_be_bytes(self.field(43))
    }

    /// Whether it holds the marker that ends a transaction, and no records.
    pub fn is_control(&self) -> bool {
        self.attributes() & CONTROL != 0
    }

    pub fn is_transactional(&self) -> bool {
        self.attributes() & TRANSACTIONAL != 0
    }

    /// Checks the checksum and unpacks the records.
    pub fn unpack(&self) -> Result<Cow<'a, [u8]>, BatchError> {
        self.unpack_within(UNPACKED_BYTES_MAX)
    }

    /// As [`unpack`](Batch::unpack), and fails if the records decompress to more than `bytes_max`.
    pub fn unpack_within(&self, bytes_max: usize) -> Result<Cow<'a, [u8]>, BatchError> {
        match self.packed()? {
            (Compression::None, records) => Ok(Cow::Borrowed(records)),
            (codec, records) => match codec.decompress(records, bytes_max) {
                Ok(records) => Ok(Cow::Owned(records)),
                Err(source) => Err(BatchError::Decompression { offset: self.base_offset(), codec, source }),
            },
        }
    }

    /// Checks the checksum, and returns the records as they are stored.
    pub(super) fn packed(&self) -> Result<(Compression, &'a [u8]), BatchError> {
        let offset = self.base_offset();
        if crc32c::crc32c(&self.bytes[CHECKED_FROM..]) != u32::from_be_bytes(self.field(17)) {
            return Err(BatchError::Checksum { offset });
        }
        let codec = Compression::of_attributes(self.attributes()).ok_or(BatchError::Codec { offset })?;
        Ok((codec, &self.bytes[HEADER_BYTES..]))
    }

    /// The records in `unpacked`, which [`unpack`](Batch::unpack) returned.
    pub fn records<'r>(&self, unpacked: &'r [u8]) -> Records<'r> {
        let is_append_time = self.attributes() & LOG_APPEND_TIME != 0;
        Records {
            rest: unpacked,
            left: self.record_count(),
            base_offset: self.base_offset(),
            base_timestamp_ms: i64::from_be_bytes(self.field(27)),
            append_time_ms: is_append_time.then(|| i64::from_be_bytes(self.field(35))),
        }
    }

    fn attributes(&self) -> i16 {
        i16::from_be_bytes(self.field(21))
    }

    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        field(self.bytes, at).expect("the header is whole")
    }
}

/// The records of a batch, in order. Ends after the first error.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    rest: &'a [u8],
    left: i32,
    base_offset: i64,
    base_timestamp_ms: i64,
    append_time_ms: Option<i64>,
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left <= 0 {
            return None;
        }
        self.left -= 1;
        let record = self.read();
        if record.is_none() {
            self.left = 0;
        }
        Some(record.ok_or(BatchError::Malformed { offset: self.base_offset }))
    }
}

impl<'a> Records<'a> {
    fn read(&mut self) -> Option<Record<'a>> {
        let length = usize::try_from(varint::take(&mut self.rest)?).ok()?;
        let (body, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        self.parse(body, usize::MAX)
    }

    /// Parses the bytes after a record's length, and leaves out the headers after the first `headers_max`.
    pub(super) fn parse<'r>(&self, mut body: &'r [u8], headers_max: usize) -> Option<Record<'r>> {
        let (offset, timestamp_ms) = self.take_offset_and_time(&mut body)?;
        let (key, value) = (take_bytes(&mut body)?, take_bytes(&mut body)?);
        let headers = (0..varint::take(&mut body)?).map(|_| {
            let key = take_bytes(&mut body)??;
            Some(Header { key, value: take_bytes(&mut body)? })
        });
        let headers = headers.take(headers_max).collect::<Option<Vec<_>>>()?;
        Some(Record { offset, timestamp_ms, key, value, headers })
    }

    pub(super) fn take_offset_and_time(&self, body: &mut &[u8]) -> Option<(i64, i64)> {
        *body = body.get(1..)?;
        let timestamp_delta = varint::take(body)?;
        let offset = self.base_offset.checked_add(varint::take(body)?)?;
        Some((offset, self.append_time_ms.unwrap_or(self.base_timestamp_ms.wrapping_add(timestamp_delta))))
    }
}

/// The outer option is whether there is such a field, the inner one whether it is null.
pub(super) fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let length = varint::take(bytes)?;
    if length == -1 {
        return Some(None);
    }
    let (taken, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(Some(taken))
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::BatchBuilder;

    fn records() -> Vec<Record<'static>> {
        let header = |key, value| Header { key, value };
        vec![
            Record { timestamp_ms: 1_000, key: Some(b"k"), value: Some(b"v"), ..Record::default() },
            Record { timestamp_ms: 999, key: None, value: None, ..Record::default() },
            Record {
                timestamp_ms: 70_000,
                key: Some(b""),
                value: Some(&[0xff; 300]),
                headers: vec![header(b"h", Some(b"1")), header(b"h", None), header(b"", Some(b""))],
                ..Record::default()
            },
        ]
    }

    fn built(codec: Compression) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for record in &records() {
            let before = builder.bytes();
            builder.push(record);
            assert!(builder.bytes() - before <= BatchBuilder::bytes_of(record));
        }
        let batch = builder.seal(codec);
        assert!(builder.is_empty() && batch.count() == 3);
        batch.finish(7, 1, 40)
    }

    fn read(bytes: &[u8]) -> Result<Vec<(i64, i64, Vec<u8>)>, BatchError> {
        let mut found = Vec::new();
        for batch in Batches::new(bytes) {
            let batch = batch?;
            let unpacked = batch.unpack()?;
            for record in batch.records(&unpacked) {
                let record = record?;
                found.push((record.offset, record.timestamp_ms, record.value.unwrap_or_default().to_vec()));
            }
        }
        Ok(found)
    }

    #[test]
    fn records_are_read_as_they_were_built() {
        for codec in Compression::ALL {
            let bytes = built(codec);
            let batch = Batches::new(&bytes).next().unwrap().unwrap();
            assert_eq!((batch.base_offset(), batch.next_offset(), batch.producer_id()), (0, 3, 7));
            assert!(!batch.is_control() && !batch.is_transactional());
            let unpacked = batch.unpack().unwrap();
            let found: Vec<_> = batch.records(&unpacked).map(Result::unwrap).collect();
            let expected = records().into_iter().zip(0..).map(|(record, offset)| Record { offset, ..record });
            assert_eq!(found, expected.collect::<Vec<_>>(), "{codec:?}");
        }
    }

    #[test]
    fn a_batch_that_is_cut_at_the_end_is_left_out() {
        let bytes = built(Compression::None);
        let both = [&bytes[..], &bytes].concat();
        assert_eq!(read(&both).unwrap().len(), 6);
        for cut in 1..bytes.len() {
            assert_eq!(read(&both[..both.len() - cut]).unwrap().len(), 3, "{cut}");
        }
    }

    #[test]
    fn damage_is_an_error_and_never_panics() {
        let bytes = built(Compression::None);
        for at in 17..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x55;
            assert!(matches!(read(&damaged), Err(BatchError::Checksum { .. })), "{at}");
            let checksum = crc32c::crc32c(&damaged[CHECKED_FROM..]).to_be_bytes();
            damaged[17..21].copy_from_slice(&checksum);
            let _ = read(&damaged);
        }
        let mut old = bytes;
        old[16] = 1;
        assert!(read(&old).unwrap_err().to_string().contains("message format 1"));
    }

    #[test]
    fn the_time_of_the_broker_replaces_that_of_the_records() {
        let mut bytes = built(Compression::None);
        bytes[22] |= LOG_APPEND_TIME as u8;
        let checksum = crc32c::crc32c(&bytes[CHECKED_FROM..]).to_be_bytes();
        bytes[17..21].copy_from_slice(&checksum);
        assert!(read(&bytes).unwrap().iter().all(|record| record.1 == 70_000));
    }
}
