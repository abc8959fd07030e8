//! Reads and writes the integers and byte strings that Avro and Protobuf share.

use crate::error::RecordError;
use crate::limits::{DECODED_BYTES_BASE, DECODED_BYTES_MAX, DECODED_BYTES_PER_BYTE};

/// The bytes of a record that are not read yet.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    #[inline]
    pub(crate) fn bytes(&mut self, count: u64) -> Result<&'a [u8], RecordError> {
        let taken = usize::try_from(count).ok().and_then(|count| self.0.split_off(..count));
        taken.ok_or_else(ends_early)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        let (array, rest) = self.0.split_first_chunk().ok_or_else(ends_early)?;
        self.0 = rest;
        Ok(*array)
    }

    #[inline]
    pub(crate) fn varint(&mut self) -> Result<u64, RecordError> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(RecordError::new("an integer has more than 10 bytes"))
    }

    #[inline]
    pub(crate) fn zigzag(&mut self) -> Result<i64, RecordError> {
        self.varint().map(from_zigzag)
    }
}

pub(crate) fn from_zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

pub(crate) fn write_zigzag(value: i64, out: &mut Vec<u8>) {
    write_varint(((value << 1) ^ (value >> 63)) as u64, out);
}

pub(crate) fn write_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Returns the length that the JSON of this payload may have.
pub(crate) fn decoded_length_max(payload: &[u8]) -> usize {
    payload.len().saturating_mul(DECODED_BYTES_PER_BYTE).saturating_add(DECODED_BYTES_BASE).min(DECODED_BYTES_MAX)
}

/// Fails if a decoder has written too much JSON for one record.
pub(crate) fn check_decoded_length(bytes: usize, bytes_max: usize) -> Result<(), RecordError> {
    if bytes > bytes_max {
        return Err(RecordError::new(format!("the record has more than {bytes_max} bytes as JSON")));
    }
    Ok(())
}

#[cold]
fn ends_early() -> RecordError {
    RecordError::new("the record ends in the middle of a value")
}
