//! The checks of a batch's records before a broker stores them, compressed or not, and what it learns on the way: one pass,
//! in memory that does not grow with the batch. Rules: Kafka's `LogValidator`.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::{ControlFlow, RangeInclusive};

use chronik_state::ids::{Offset, TimestampMs};

use super::reader::RecordError;
use super::schema_ids::SchemaId;
use super::unpack;
use super::walk::{Inspect, Seen, Walk};
use crate::batch::{BatchView, Compression};

/// As many records are named where more are at fault.
const FAULTS_NAMED_MAX: usize = 100;
/// A record without a time.
const NO_TIMESTAMP: TimestampMs = -1;

/// What the records are held to besides their layout.
#[derive(Debug, Clone)]
pub struct Rules {
    /// The times that a record may have; −1, which stands for none, always.
    pub timestamps: RangeInclusive<TimestampMs>,
    /// Every record must have one.
    pub key_required: bool,
    /// The most that is unpacked of a compressed batch.
    pub unpacked_bytes_max: usize,
}

impl Rules {
    /// Returns true if the framing of a compressed batch suggests more than `unpacked_bytes_max`. Nothing is decompressed, and the
    /// estimate can be wrong in both directions: only [`check`] enforces the limit.
    pub fn is_likely_too_large(&self, batch: &BatchView<'_>) -> bool {
        unpack::size::estimate(batch).is_some_and(|bytes| bytes > self.unpacked_bytes_max as u64)
    }
}

/// What was learned about records that are laid out as they have to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    /// The time of the newest record.
    pub max_timestamp: TimestampMs,
    /// How large the records are when they are not compressed.
    pub unpacked_bytes: usize,
    /// What breaks the rules.
    pub faults: Faults,
}

/// Records that break a rule.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Faults {
    /// All of them.
    pub count: usize,
    /// The first of them.
    pub named: Vec<Fault>,
}

/// One record that breaks a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    /// Which one of its batch, from 0.
    pub index: i32,
    /// Which rule.
    pub kind: FaultKind,
}

/// Which rule a record breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// It has no key.
    WithoutKey,
    /// Its time is not one that it may have.
    Timestamp(TimestampMs),
    /// Its key or value has no schema that the topic accepts.
    Schema {
        /// Otherwise the value.
        is_key: bool,
        /// None for bytes without the id of a schema.
        id: Option<SchemaId>,
    },
}

/// Reads all records of `batch` once.
///
/// # Errors
/// If they cannot be unpacked, are not laid out as the header says, or are larger than the rules allow.
pub fn check(batch: &BatchView<'_>, rules: &Rules) -> Result<Checked, RecordError> {
    check_and_copy(batch, rules, |_| Ok(()))
}

/// As [`check`], and hands on the unpacked records, in pieces. What was handed on counts for nothing after an error.
///
/// # Errors
/// As [`check`], and those of `copy`.
pub(super) fn check_and_copy(
    batch: &BatchView<'_>,
    rules: &Rules,
    copy: impl FnMut(&[u8]) -> Result<(), RecordError>,
) -> Result<Checked, RecordError> {
    check_and_inspect(batch, rules, (), copy)
}

/// As [`check_and_copy`], and shows `inspector` the fields of each record.
pub(super) fn check_and_inspect(
    batch: &BatchView<'_>,
    rules: &Rules,
    inspector: impl Inspect,
    mut copy: impl FnMut(&[u8]) -> Result<(), RecordError>,
) -> Result<Checked, RecordError> {
    if i64::from(batch.last_offset_delta()) != i64::from(batch.record_count()) - 1 {
        return Err(RecordError::Malformed { index: batch.record_count() });
    }
    let mut checked = Checked { max_timestamp: NO_TIMESTAMP, unpacked_bytes: 0, faults: Faults::default() };
    let (earliest, latest) = (*rules.timestamps.start(), *rules.timestamps.end());
    let (max_timestamp, faults) = (&mut checked.max_timestamp, &mut checked.faults);
    let mut walk = Walk::new(batch, |Seen { index, timestamp, has_key, .. }| {
        *max_timestamp = timestamp.max(*max_timestamp);
        if (rules.key_required && !has_key) || timestamp < earliest || timestamp > latest {
            faults.note(
                index,
                if rules.key_required && !has_key { FaultKind::WithoutKey } else { FaultKind::Timestamp(timestamp) },
            );
        }
    })
    .inspected_by(inspector);
    let mut unpacked_bytes = 0;
    unpack::pieces(batch, rules.unpacked_bytes_max, |piece| {
        unpacked_bytes += piece.len();
        walk.feed(piece)?;
        copy(piece).map(ControlFlow::Continue)
    })?;
    walk.finish()?;
    checked.unpacked_bytes = unpacked_bytes;
    Ok(checked)
}

impl Faults {
    #[cold]
    pub(super) fn note(&mut self, index: i32, kind: FaultKind) {
        if kind == FaultKind::Timestamp(NO_TIMESTAMP) {
            return;
        }
        self.count += 1;
        if self.named.len() < FAULTS_NAMED_MAX {
            self.named.push(Fault { index, kind });
        }
    }
}

/// The first record of `batch`, from offset `from` on, that is at least as new as `timestamp`: its offset and its time.
///
/// # Errors
/// If the records before it, or the piece that it lies in, cannot be read.
pub fn first_since(
    batch: &BatchView<'_>,
    timestamp: TimestampMs,
    from: Offset,
) -> Result<Option<(Offset, TimestampMs)>, RecordError> {
    first_within(batch, timestamp..=TimestampMs::MAX, from)
}

/// As [`first_since`], for a timestamp within `times`.
pub fn first_within(
    batch: &BatchView<'_>,
    times: std::ops::RangeInclusive<TimestampMs>,
    from: Offset,
) -> Result<Option<(Offset, TimestampMs)>, RecordError> {
    let found = Cell::new(None);
    let mut walk = Walk::new(batch, |seen| {
        let offset = batch.base_offset().saturating_add(seen.offset_delta);
        if found.get().is_none() && times.contains(&seen.timestamp) && offset >= from {
            found.set(Some((offset, seen.timestamp)));
        }
    })
    .with_gaps();
    unpack::pieces(batch, usize::MAX, |piece| {
        let fed = walk.feed(piece);
        if found.get().is_some() {
            return Ok(ControlFlow::Break(()));
        }
        fed.map(ControlFlow::Continue)
    })?;
    Ok(found.get())
}

/// The records of `batch`, decompressed if they are compressed, at most `bytes_max` of them.
///
/// # Errors
/// [`RecordError::TooLarge`] beyond `bytes_max`, [`RecordError::Decompression`] for what no codec wrote.
pub fn decompress<'a>(batch: &BatchView<'a>, bytes_max: usize) -> Result<Cow<'a, [u8]>, RecordError> {
    if batch.compression() == Ok(Compression::None) {
        return Ok(Cow::Borrowed(batch.records()));
    }
    let mut bytes = Vec::new();
    decompress_into(batch, bytes_max, &mut bytes)?;
    Ok(Cow::Owned(bytes))
}

/// As [`decompress`], with a buffer that the caller uses again. Records that are not compressed are not copied.
///
/// # Errors
/// As [`decompress`].
pub fn decompress_into<'a>(
    batch: &BatchView<'a>,
    bytes_max: usize,
    buffer: &'a mut Vec<u8>,
) -> Result<&'a [u8], RecordError> {
    if batch.compression() == Ok(Compression::None) {
        return Ok(batch.records());
    }
    buffer.clear();
    unpack::pieces(batch, bytes_max, |piece| {
        buffer.extend_from_slice(piece);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(buffer)
}

#[cfg(test)]
mod tests;
