//! Reads the records of a batch one at a time, so that memory does not grow with the decompressed batch.

use std::io::{self, Read};

use super::read::take_bytes;
use super::{Batch, BatchError, Compression, Record, Records, varint};

const PIECE_BYTES: usize = 64 << 10;
const VARINT_BYTES_MAX: usize = 10;
/// The attributes, the time, the offset, and the lengths of the key and the value.
const FRAMING_BYTES_MAX: usize = 1 + 4 * VARINT_BYTES_MAX;

/// The records of a batch, in order. After an error it has to be dropped.
pub struct RecordStream<'a> {
    batch: Batch<'a>,
    codec: Compression,
    reader: Box<dyn Read + 'a>,
    buffer: Vec<u8>,
    /// The first unread byte of the buffer.
    at: usize,
    left: i32,
    record_bytes_max: usize,
    headers_max: usize,
}

/// A record of a [`RecordStream`].
#[derive(Debug, PartialEq, Eq)]
pub struct Streamed<'a> {
    pub record: Record<'a>,
    /// The record exceeds the limit. It has no headers, a null or empty value, and no key if that alone exceeds the limit.
    pub is_cut: bool,
}

impl<'a> RecordStream<'a> {
    /// Checks the checksum. The headers of each record after the first `headers_max` are left out.
    pub fn new(batch: Batch<'a>, record_bytes_max: usize, headers_max: usize) -> Result<Self, BatchError> {
        let ((codec, packed), offset, left) = (batch.packed()?, batch.base_offset(), batch.record_count());
        let reader = codec.reader(packed).map_err(|source| BatchError::Decompression { offset, codec, source })?;
        Ok(RecordStream { batch, codec, reader, buffer: Vec::new(), at: 0, left, record_bytes_max, headers_max })
    }

    /// Returns `None` after the last record.
    pub fn next_record(&mut self) -> Result<Option<Streamed<'_>>, BatchError> {
        if self.left <= 0 {
            return Ok(None);
        }
        self.left -= 1;
        let (offset, codec) = (self.batch.base_offset(), self.codec);
        let read = self.read().map_err(|source| BatchError::Decompression { offset, codec, source })?;
        read.map(Some).ok_or(BatchError::Malformed { offset })
    }

    /// Returns `None` for a malformed record.
    fn read(&mut self) -> io::Result<Option<Streamed<'_>>> {
        self.fill(VARINT_BYTES_MAX)?;
        let mut rest = &self.buffer[self.at..];
        let Some(length) = varint::take(&mut rest).and_then(|length| usize::try_from(length).ok()) else {
            return Ok(None);
        };
        self.at = self.buffer.len() - rest.len();
        self.fill(length.min(self.record_bytes_max.saturating_add(FRAMING_BYTES_MAX)))?;
        let body = &self.buffer[self.at..self.buffer.len().min(self.at.saturating_add(length))];
        self.at += body.len();
        let skipped = (length - body.len()) as u64;
        if skipped > 0 && io::copy(&mut self.reader.by_ref().take(skipped), &mut io::sink())? < skipped {
            return Ok(None);
        }
        let (records, is_cut) = (self.batch.records(&[]), length > self.record_bytes_max);
        let record = if is_cut {
            parse_cut(&records, body, self.record_bytes_max)
        } else {
            records.parse(body, self.headers_max)
        };
        Ok(record.map(|record| Streamed { record, is_cut }))
    }

    /// Decompresses until the buffer has so many unread bytes, or the batch ends.
    fn fill(&mut self, bytes: usize) -> io::Result<()> {
        if let missing @ 1.. = bytes.saturating_sub(self.buffer.len() - self.at) {
            self.buffer.drain(..std::mem::take(&mut self.at));
            self.reader.by_ref().take(missing.max(PIECE_BYTES) as u64).read_to_end(&mut self.buffer)?;
        }
        Ok(())
    }
}

fn parse_cut<'r>(records: &Records<'_>, mut start: &'r [u8], key_bytes_max: usize) -> Option<Record<'r>> {
    let (offset, timestamp_ms) = records.take_offset_and_time(&mut start)?;
    let key = take_bytes(&mut start).filter(|key| key.is_none_or(|key| key.len() <= key_bytes_max));
    let has_value = key.is_none() || varint::take(&mut start)? != -1;
    Some(Record { offset, timestamp_ms, key: key.flatten(), value: has_value.then_some(&b""[..]), headers: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{BatchBuilder, Batches, CHECKED_FROM, Header};

    const LIMIT: usize = 100_000;

    fn built(records: &[Record<'_>], codec: Compression) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for record in records {
            builder.push(record);
        }
        builder.seal(codec).finish(7, 1, 40)
    }

    fn stream(bytes: &[u8], limit: usize) -> Result<RecordStream<'_>, BatchError> {
        RecordStream::new(Batches::new(bytes).next().unwrap()?, limit, 9)
    }

    #[test]
    fn a_record_beyond_the_limit_keeps_its_key_and_is_never_in_memory() {
        let long = vec![7; 5 * LIMIT];
        let record = |key: Option<usize>, value: Option<usize>| Record {
            timestamp_ms: 5,
            key: key.map(|bytes| &long[..bytes]),
            value: value.map(|bytes| &long[..bytes]),
            ..Record::default()
        };
        let headers = vec![Header { key: b"h", value: Some(&long[..]) }];
        let mut cases = vec![
            (record(Some(1), Some(5 * LIMIT)), Some(record(Some(1), Some(0)))),
            (record(Some(LIMIT), Some(LIMIT)), Some(record(Some(LIMIT), Some(0)))),
            (record(Some(LIMIT + 1), None), Some(record(None, Some(0)))),
            (record(Some(5 * LIMIT), None), Some(record(None, Some(0)))),
            (Record { headers, ..record(Some(1), None) }, Some(record(Some(1), None))),
            (record(None, Some(LIMIT - 20)), None),
        ];
        cases.extend((0..900).map(|bytes| (record(Some(2), Some(bytes)), None)));
        for codec in Compression::ALL {
            let bytes = built(&Vec::from_iter(cases.iter().map(|(sent, _)| sent.clone())), codec);
            let mut stream = stream(&bytes, LIMIT).unwrap();
            for ((sent, cut), offset) in cases.iter().cloned().zip(0..) {
                let expected = Streamed { is_cut: cut.is_some(), record: Record { offset, ..cut.unwrap_or(sent) } };
                assert!(stream.next_record().unwrap() == Some(expected), "{codec:?} at {offset}");
                assert!(stream.buffer.len() < 2 * LIMIT);
            }
            assert_eq!(stream.next_record().unwrap(), None);
        }
    }

    #[test]
    fn damage_never_panics() {
        let records = [&[1_u8; 3][..], &[2; 200], &[]].map(|value| Record { value: Some(value), ..Record::default() });
        for bytes in Compression::ALL.map(|codec| built(&records, codec)) {
            for (at, bit) in (CHECKED_FROM..bytes.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
                let mut damaged = bytes.clone();
                damaged[at] ^= 1 << bit;
                let checksum = crc32c::crc32c(&damaged[CHECKED_FROM..]).to_be_bytes();
                damaged[17..21].copy_from_slice(&checksum);
                let Ok(mut stream) = stream(&damaged, 20) else { continue };
                while stream.next_record().is_ok_and(|record| record.is_some()) {}
            }
        }
    }
}
