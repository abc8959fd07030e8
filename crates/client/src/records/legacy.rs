//! Converts the message formats 0 and 1, which Kafka wrote before 0.11, to batches with the same offsets (KIP-31, KIP-32).
//!
//! ```text
//!  0 offset i64                12 crc32 u32 (from 16 on)   17 attributes i8              key length i32, key
//!  8 length i32 (from 12 on)   16 magic i8 (0 or 1)        18 timestamp i64 (format 1)   value length i32, value
//! ```
//! The value of a compressed message, the *wrapper*, is a sequence of messages, and its offset is that of the last of them.
//! Each outer message becomes one batch, so the batches do not depend on the offset or the size of a fetch.

#[cfg(test)]
mod tests;

use bytes::Bytes;

use super::{BatchBuilder, BatchError, Compression, LENGTH_PREFIX_BYTES, LOG_APPEND_TIME, MAGIC, Record};

/// The most bytes that a wrapper may unpack to.
const UNPACKED_BYTES_MAX: usize = 64 << 20;
/// After so many uncompressed bytes the rest of a response is left to the next fetch.
const CONVERTED_BYTES_MAX: usize = 32 << 20;
/// The position of the magic in all formats.
const MAGIC_AT: usize = 16;

/// Returns the whole batches and messages at the start of `records`, in any format and unchecked.
pub fn entries(mut records: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = usize::try_from(i32::from_be_bytes(*records.get(8..)?.first_chunk()?)).ok()?;
        let (entry, rest) = records.split_at_checked(LENGTH_PREFIX_BYTES + length)?;
        records = rest;
        Some(entry)
    })
}

/// Returns the start of a fetch response in format 2. A response without old messages is not copied.
///
/// The result ends before a message that cannot be converted. The error is returned when that message comes first.
pub fn modernize(records: &Bytes) -> Result<Bytes, BatchError> {
    if !entries(records).any(is_old) {
        // The cut end may be an old message.
        let whole_bytes: usize = entries(records).map(<[u8]>::len).sum();
        return Ok(if whole_bytes == 0 { records.clone() } else { records.slice(..whole_bytes) });
    }
    let (mut batches, mut converted_bytes) = (Vec::new(), 0);
    for entry in entries(records) {
        match is_old(entry).then(|| convert(entry)) {
            None => batches.extend_from_slice(entry),
            Some(Ok((batch, uncompressed_bytes))) => {
                batches.extend(batch);
                converted_bytes += uncompressed_bytes;
            }
            Some(Err(error)) if batches.is_empty() => return Err(error),
            Some(Err(_)) => break,
        }
        if converted_bytes >= CONVERTED_BYTES_MAX {
            break;
        }
    }
    Ok(batches.into())
}

fn is_old(entry: &[u8]) -> bool {
    entry.get(MAGIC_AT).is_some_and(|magic| *magic < MAGIC)
}

/// Returns the batch for an outer message, and its size without compression.
fn convert(entry: &[u8]) -> Result<(Vec<u8>, usize), BatchError> {
    let offset = offset_of(entry);
    let (outer, malformed) = (Message::parse(entry, offset)?, || BatchError::Malformed { offset });
    let unpacked = (outer.codec != Compression::None).then(|| outer.unpack()).transpose()?;
    let messages = unpacked.as_deref().unwrap_or(entry);
    let (first, last) = entries(messages).next().zip(entries(messages).last()).ok_or_else(malformed)?;
    // The inner offsets are absolute in format 0 and relative in format 1. Compaction leaves gaps in both.
    let delta_of = |message: &[u8]| i32::try_from(offset_of(message).checked_sub(offset_of(first))?).ok();
    let base_offset = delta_of(last).and_then(|delta| offset.checked_sub(delta.into())).ok_or_else(malformed)?;
    let is_whole = entries(messages).map(<[u8]>::len).sum::<usize>() == messages.len();
    if base_offset < 0 || !is_whole || (outer.magic == 0 && offset_of(last) != offset) {
        return Err(malformed());
    }
    let (mut builder, mut last_delta) = (BatchBuilder::default(), -1);
    for message in entries(messages) {
        let Message { codec: Compression::None, mut record, .. } = Message::parse(message, offset)? else {
            return Err(malformed());
        };
        last_delta = delta_of(message).filter(|delta| *delta > last_delta).ok_or_else(malformed)?;
        if outer.has_append_time {
            record.timestamp_ms = outer.record.timestamp_ms;
        }
        builder.push_at(last_delta, &record);
    }
    let uncompressed_bytes = builder.bytes();
    let batch = builder.seal(outer.codec).stored(base_offset, last_delta, outer.has_append_time);
    Ok((batch.finish(-1, -1, -1), uncompressed_bytes))
}

fn offset_of(entry: &[u8]) -> i64 {
    i64::from_be_bytes(*entry.first_chunk().expect("an entry has an offset and a length"))
}

struct Message<'a> {
    magic: u8,
    codec: Compression,
    has_append_time: bool,
    record: Record<'a>,
}

impl<'a> Message<'a> {
    /// `offset` is that of the outer message.
    fn parse(entry: &'a [u8], offset: i64) -> Result<Message<'a>, BatchError> {
        let (mut rest, malformed) = (&entry[LENGTH_PREFIX_BYTES..], || BatchError::Malformed { offset });
        let checksum = u32::from_be_bytes(take(&mut rest).ok_or_else(malformed)?);
        if checksum != crc32fast::hash(rest) {
            return Err(BatchError::Checksum { offset });
        }
        let [magic, attributes] = take::<2>(&mut rest).ok_or_else(malformed)?;
        let timestamp_ms = match magic {
            0 => -1,
            1 => i64::from_be_bytes(take(&mut rest).ok_or_else(malformed)?),
            _ => return Err(malformed()),
        };
        let key = take_bytes(&mut rest).ok_or_else(malformed)?;
        let value = take_bytes(&mut rest).filter(|_| rest.is_empty()).ok_or_else(malformed)?;
        let codec = Compression::of_attributes(attributes.into()).filter(|codec| *codec != Compression::Zstd);
        Ok(Message {
            magic,
            codec: codec.ok_or(BatchError::Codec { offset })?,
            has_append_time: magic == 1 && i16::from(attributes) & LOG_APPEND_TIME != 0,
            record: Record { offset, timestamp_ms, key, value, headers: Vec::new() },
        })
    }

    fn unpack(&self) -> Result<Vec<u8>, BatchError> {
        let (codec, packed) = (self.codec, self.record.value.unwrap_or_default());
        let corrected = if (self.magic, codec) == (0, Compression::Lz4) { correct_lz4_header(packed) } else { None };
        let unpacked = codec.decompress(corrected.as_deref().unwrap_or(packed), UNPACKED_BYTES_MAX);
        unpacked.map_err(|source| BatchError::Decompression { offset: self.record.offset, codec, source })
    }
}

/// In format 0, Kafka computes the checksum of an LZ4 frame's header over the wrong bytes (KIP-57).
fn correct_lz4_header(frame: &[u8]) -> Option<Vec<u8>> {
    const HAS_CONTENT_SIZE: u8 = 1 << 3;
    let checksum_at: usize = if frame.get(4)? & HAS_CONTENT_SIZE == 0 { 6 } else { 14 };
    let mut corrected = frame.to_vec();
    *corrected.get_mut(checksum_at)? = (twox_hash::XxHash32::oneshot(0, frame.get(4..checksum_at)?) >> 8) as u8;
    Some(corrected)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

/// The outer option is whether there is such a field, the inner one whether it is null.
fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match i32::from_be_bytes(take(bytes)?) {
        -1 => Some(None),
        length => bytes.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}
