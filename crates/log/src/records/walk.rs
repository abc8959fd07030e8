//! Walks along the records of a batch, in pieces of any size and without keeping them: what is checked of every record
//! before a batch is stored.
//!
//! Held are the lengths of each record and of all in it, offset deltas 0, 1, 2 …, as many records as the batch counts, and
//! nothing behind the last. Source: Kafka's `DefaultRecordBatch` and `DefaultRecord`.

use chronik_state::ids::TimestampMs;

use super::reader::RecordError;
use crate::batch::BatchView;

/// No varint is longer.
const VARINT_BYTES_MAX: usize = 10;
/// An [`Inspect`] gets at least this many bytes of a longer field.
const START_BYTES: usize = 24;

/// Looks at the keys, values and headers during a walk.
pub(super) trait Inspect {
    /// If false, the walk is compiled without any work for the inspector.
    const IS_ACTIVE: bool;

    /// Gets the start of the next field; `None` if the field is null.
    fn field(&mut self, field: Field, start: Option<&[u8]>);

    /// The record with this index has no further field.
    fn end(&mut self, index: i32);
}

impl Inspect for () {
    const IS_ACTIVE: bool = false;

    #[inline(always)]
    fn field(&mut self, _: Field, _: Option<&[u8]>) {}

    #[inline(always)]
    fn end(&mut self, _: i32) {}
}

/// What is told of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seen {
    /// Which one of its batch, from 0.
    pub(super) index: i32,
    /// How far its offset is from the batch's first: the same, unless records between them were removed.
    pub(super) offset_delta: i64,
    /// As the producer wrote it.
    pub(super) timestamp: TimestampMs,
    pub(super) has_key: bool,
}

/// A walk under way. The records of a batch are fed to it in order.
pub(super) struct Walk<F, I = ()> {
    see: F,
    inspector: I,
    base_timestamp: TimestampMs,
    count: i32,
    may_have_gaps: bool,
    /// Of the next record, or of the one that is only partly there.
    index: i32,
    partial: Partial,
}

impl<F: FnMut(Seen)> Walk<F> {
    /// `see` is told of every record that is whole.
    pub(super) fn new(batch: &BatchView<'_>, see: F) -> Self {
        let (base_timestamp, count) = (batch.base_timestamp(), batch.record_count());
        Walk { see, inspector: (), base_timestamp, count, may_have_gaps: false, index: 0, partial: Partial::default() }
    }

    /// Shows `inspector` the fields of every record.
    pub(super) fn inspected_by<I: Inspect>(self, inspector: I) -> Walk<F, I> {
        let Walk { see, inspector: (), base_timestamp, count, may_have_gaps, index, partial } = self;
        Walk { see, inspector, base_timestamp, count, may_have_gaps, index, partial }
    }
}

impl<F: FnMut(Seen), I: Inspect> Walk<F, I> {
    /// Takes offsets as they come: for batches that are stored already.
    pub(super) fn with_gaps(self) -> Self {
        Walk { may_have_gaps: true, ..self }
    }

    /// Goes on with the next piece of the records.
    pub(super) fn feed(&mut self, mut piece: &[u8]) -> Result<(), RecordError> {
        while !piece.is_empty() {
            if self.index >= self.count {
                return Err(RecordError::Leftover { count: self.count });
            }
            if !self.partial.is_begun() {
                let bytes = self.feed_whole(piece)?;
                piece = &piece[bytes..];
                if bytes > 0 {
                    continue;
                }
            }
            let ended = self.partial.read(&mut piece, &mut self.inspector).map_err(|Malformed| self.malformed())?;
            if let Some(body) = ended {
                self.partial = Partial::default();
                self.saw(body)?;
            }
        }
        Ok(())
    }

    /// The usual case, and the tight one: takes the records of which nothing is missing. Returns how many bytes they are.
    fn feed_whole(&mut self, piece: &[u8]) -> Result<usize, RecordError> {
        let mut at = 0;
        while self.index < self.count {
            match read_whole(piece, &mut at, &mut self.inspector) {
                Ok(Some(body)) => self.saw(body)?,
                Ok(None) => break,
                Err(Malformed) => return Err(self.malformed()),
            }
        }
        Ok(at)
    }

    /// Says whether all records came.
    pub(super) fn finish(self) -> Result<(), RecordError> {
        if self.index == self.count { Ok(()) } else { Err(self.malformed()) }
    }

    #[inline(always)]
    fn saw(&mut self, body: Body) -> Result<(), RecordError> {
        let Body { timestamp_delta, offset_delta, has_key } = body;
        if offset_delta != i64::from(self.index) && !self.may_have_gaps {
            return Err(self.malformed());
        }
        let timestamp = self.base_timestamp.wrapping_add(timestamp_delta);
        (self.see)(Seen { index: self.index, offset_delta, timestamp, has_key });
        self.inspector.end(self.index);
        self.index += 1;
        Ok(())
    }

    fn malformed(&self) -> RecordError {
        RecordError::Malformed { index: self.index }
    }
}

struct Malformed;

/// What is kept of a record.
#[derive(Debug, Default, Clone, Copy)]
struct Body {
    timestamp_delta: i64,
    offset_delta: i64,
    has_key: bool,
}

/// The record that begins at `at`, which is moved behind it; none if its end is not there.
#[inline(always)]
fn read_whole(piece: &[u8], at: &mut usize, inspector: &mut impl Inspect) -> Result<Option<Body>, Malformed> {
    let mut next = *at;
    let Some(length) = varint(piece, &mut next) else {
        return if piece.len() - *at < VARINT_BYTES_MAX { Ok(None) } else { Err(Malformed) };
    };
    let end = next + length_of(unzigzag(length))?;
    if end > piece.len() {
        return Ok(None);
    }
    // Its attributes have no meaning so far.
    next += 1;
    let body = read_body(piece, &mut next, inspector).ok_or(Malformed)?;
    if next != end {
        return Err(Malformed);
    }
    *at = end;
    Ok(Some(body))
}

/// Reads on where a record is too short for what is in it: that shows at its end.
#[inline(always)]
fn read_body(bytes: &[u8], at: &mut usize, inspector: &mut impl Inspect) -> Option<Body> {
    let timestamp_delta = unzigzag(varint(bytes, at)?);
    let offset_delta = unzigzag(varint(bytes, at)?);
    let has_key = skip_field(bytes, at, Field::Key, inspector)?;
    skip_field(bytes, at, Field::Value, inspector)?;
    let headers = varint(bytes, at)?;
    if headers != 0 {
        skip_headers(bytes, at, headers, inspector)?;
    }
    Some(Body { timestamp_delta, offset_delta, has_key })
}

fn skip_headers(bytes: &[u8], at: &mut usize, count: u64, inspector: &mut impl Inspect) -> Option<()> {
    for _ in 0..u32::try_from(unzigzag(count)).ok()? {
        // A header has a name.
        skip_field(bytes, at, Field::HeaderName, inspector)?.then_some(())?;
        skip_field(bytes, at, Field::HeaderValue, inspector)?;
    }
    Some(())
}

/// As [`skip`], and shows `inspector` the bytes.
#[inline(always)]
fn skip_field<I: Inspect>(bytes: &[u8], at: &mut usize, field: Field, inspector: &mut I) -> Option<bool> {
    if !I::IS_ACTIVE {
        return skip(bytes, at);
    }
    let length = varint(bytes, at)?;
    if length & 1 == 1 {
        inspector.field(field, None);
        return (length == 1).then_some(false);
    }
    let content = bytes.get(*at..)?.get(..usize::try_from(length >> 1).ok()?)?;
    *at += content.len();
    inspector.field(field, Some(content));
    Some(true)
}

/// Passes bytes with their length before them; false if they are null.
#[inline(always)]
fn skip(bytes: &[u8], at: &mut usize) -> Option<bool> {
    let length = varint(bytes, at)?;
    // Odd is below zero, and 1 stands for −1.
    if length & 1 == 1 {
        return (length == 1).then_some(false);
    }
    let length = length >> 1;
    if length > (bytes.len() - *at) as u64 {
        return None;
    }
    *at += length as usize;
    Some(true)
}

/// A number as it stands there, its sign in the lowest bit. Nearly all are one or two bytes long.
#[inline(always)]
fn varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    let first = *bytes.get(*at)?;
    if first < 0x80 {
        *at += 1;
        return Some(u64::from(first));
    }
    let second = *bytes.get(*at + 1)?;
    if second < 0x80 {
        *at += 2;
        return Some(u64::from(first & 0x7f) | u64::from(second) << 7);
    }
    let (value, length) = long_varint(&bytes[*at..])?;
    *at += length;
    Some(value)
}

#[inline(never)]
fn long_varint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0;
    for (index, byte) in bytes.iter().take(VARINT_BYTES_MAX).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            return Some((value, index + 1));
        }
    }
    None
}

#[inline(always)]
fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Lengths are 32 bits wide in Kafka.
#[inline(always)]
fn length_of(number: i64) -> Result<usize, Malformed> {
    if number as u64 <= i32::MAX as u64 { Ok(number as usize) } else { Err(Malformed) }
}

/// Which field of a record comes next.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    #[default]
    Length,
    Attributes,
    TimestampDelta,
    OffsetDelta,
    Key,
    Value,
    HeaderCount,
    HeaderName,
    HeaderValue,
    End,
}

/// A record that reaches over the end of a piece: what of it was read.
#[derive(Debug, Default)]
struct Partial {
    field: Field,
    /// Of a varint that is partly there.
    value: u64,
    shift: u32,
    /// Bytes to pass before the next field.
    skip: usize,
    /// Bytes of the record that are to come, those to pass included.
    left: usize,
    headers: u32,
    body: Body,
    /// The field whose bytes are being passed, and the start of them. Only for an active [`Inspect`].
    inspected: Option<Field>,
    start: [u8; START_BYTES],
    start_bytes: usize,
}

impl Partial {
    fn is_begun(&self) -> bool {
        self.field != Field::Length || self.shift > 0
    }

    /// Takes from `piece` what belongs to the record; some at its end.
    fn read<I: Inspect>(&mut self, piece: &mut &[u8], inspector: &mut I) -> Result<Option<Body>, Malformed> {
        loop {
            let passed = self.skip.min(piece.len());
            if I::IS_ACTIVE {
                self.inspect(&piece[..passed], inspector);
            }
            *piece = &piece[passed..];
            self.skip -= passed;
            self.left -= passed;
            if self.skip > 0 {
                return Ok(None);
            }
            if self.field == Field::End {
                return if self.left == 0 { Ok(Some(self.body)) } else { Err(Malformed) };
            }
            let Some((byte, rest)) = piece.split_first() else { return Ok(None) };
            *piece = rest;
            if self.field != Field::Length {
                self.left = self.left.checked_sub(1).ok_or(Malformed)?;
            }
            if self.field == Field::Attributes {
                self.field = Field::TimestampDelta;
                continue;
            }
            self.value |= u64::from(byte & 0x7f) << self.shift;
            if *byte >= 0x80 {
                self.shift += 7;
                if self.shift >= 64 {
                    return Err(Malformed);
                }
                continue;
            }
            let number = unzigzag(std::mem::take(&mut self.value));
            self.shift = 0;
            let field = self.field;
            self.field = self.take(number)?;
            if I::IS_ACTIVE && matches!(field, Field::Key | Field::Value | Field::HeaderName | Field::HeaderValue) {
                match number {
                    -1 => inspector.field(field, None),
                    _ => (self.inspected, self.start_bytes) = (Some(field), 0),
                }
            }
        }
    }

    /// Keeps the start of the field that `passed` continues, and shows it to `inspector` when the field ends.
    fn inspect(&mut self, passed: &[u8], inspector: &mut impl Inspect) {
        let Some(field) = self.inspected else { return };
        let kept = passed.len().min(START_BYTES - self.start_bytes);
        self.start[self.start_bytes..][..kept].copy_from_slice(&passed[..kept]);
        self.start_bytes += kept;
        if passed.len() == self.skip {
            self.inspected = None;
            inspector.field(field, Some(&self.start[..self.start_bytes]));
        }
    }

    /// Takes the number that the field is or begins with. Returns the field after it.
    fn take(&mut self, number: i64) -> Result<Field, Malformed> {
        let is_null = number == -1;
        match self.field {
            Field::Length => {
                self.left = length_of(number)?;
                return Ok(Field::Attributes);
            }
            Field::Attributes | Field::End => unreachable!("these have no number"),
            Field::TimestampDelta => {
                self.body.timestamp_delta = number;
                return Ok(Field::OffsetDelta);
            }
            Field::OffsetDelta => {
                self.body.offset_delta = number;
                return Ok(Field::Key);
            }
            Field::HeaderCount => {
                self.headers = u32::try_from(number).map_err(|_| Malformed)?;
                return Ok(if self.headers == 0 { Field::End } else { Field::HeaderName });
            }
            Field::HeaderName if is_null => return Err(Malformed),
            Field::Key | Field::Value | Field::HeaderName | Field::HeaderValue => {}
        }
        self.skip = if is_null { 0 } else { usize::try_from(number).map_err(|_| Malformed)? };
        if self.skip > self.left {
            return Err(Malformed);
        }
        Ok(match self.field {
            Field::Key => {
                self.body.has_key = !is_null;
                Field::Value
            }
            Field::Value => Field::HeaderCount,
            Field::HeaderName => Field::HeaderValue,
            _ => {
                self.headers -= 1;
                if self.headers == 0 { Field::End } else { Field::HeaderName }
            }
        })
    }
}

#[cfg(test)]
mod tests;
