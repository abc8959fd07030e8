//! Records as they come in, and the one walk over their contents that the matcher, the index and the facets share.
//!
//! A batch arrives in Kafka's encoding, so that the prefilter can pass over it without finding its records first.
//! Record: `varint length, int8 attributes, varint timestamp delta, varint offset delta, key, value, varint count of
//! headers, headers`. Key, value, header name and header value are a varint length (−1: null) and the bytes.

use std::ops::{ControlFlow, Range};

use crate::json::{Scalar, Walker};

/// A batch of data records that is not aborted.
#[derive(Debug, Clone)]
pub struct Batch<'a> {
    /// From its base offset to after its last offset. After compaction, not every offset has a record.
    pub offsets: Range<i64>,
    /// The timestamp to which the records add their deltas.
    pub base_timestamp: i64,
    /// No record has a later timestamp.
    pub max_timestamp: i64,
    /// Whether every record has the timestamp `max_timestamp` (`LogAppendTime`).
    pub has_append_time: bool,
    /// The bytes after the header of the batch, decompressed.
    pub records: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Returns the position of the record at `at` without its length; `None` if the batch ends within it.
    #[inline]
    pub(crate) fn body_at(&self, at: usize) -> Option<Range<usize>> {
        let mut rest = self.records.get(at..)?;
        let length = usize::try_from(take_varint(&mut rest)?).ok().filter(|&length| length <= rest.len())?;
        let start = self.records.len() - rest.len();
        Some(start..start + length)
    }

    /// Returns the record with this body; `None` if it is malformed.
    #[inline]
    pub(crate) fn record(&self, body: Range<usize>) -> Option<Record<'a>> {
        let mut rest = self.records.get(body)?.get(1..)?;
        let timestamp = self.base_timestamp.wrapping_add(take_varint(&mut rest)?);
        let offset = self.offsets.start.checked_add(take_varint(&mut rest)?)?;
        let (key, value) = (take_bytes(&mut rest)?, take_bytes(&mut rest)?);
        take_varint(&mut rest)?;
        let timestamp = if self.has_append_time { self.max_timestamp } else { timestamp };
        self.offsets.contains(&offset).then_some(Record { offset, timestamp, key, value, headers: rest })
    }
}

/// A record within its batch.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    /// Its offset in the partition.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// `None` if it is null.
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The encoded headers, without their count.
    pub(crate) headers: &'a [u8],
}

impl<'a> Record<'a> {
    /// Returns the names and values of the headers, in their order. A name may occur several times.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let mut rest = self.headers;
        std::iter::from_fn(move || Some((take_bytes(&mut rest)??, take_bytes(&mut rest)?)))
    }
}

/// Reads values that were written with a schema.
pub trait Decoder {
    /// Identifies the rules of decoding, and is not 0. A run is used only with the version that built it.
    fn version(&self) -> u32;

    /// Returns a decoder for the records that a topic has at present, if an id can mean another schema in another topic.
    fn for_topic(&self, _topic_id: [u8; 16]) -> Option<Box<dyn Decoder + '_>> {
        None
    }

    /// As [`Decoder::for_topic`], for one client: it may also use the schemas of the topics for which `may_read` holds. A value
    /// that the two walk differently must not be settled for the first.
    fn for_reader<'a>(
        &'a self,
        topic_id: [u8; 16],
        _may_read: &'a dyn Fn(&str) -> bool,
    ) -> Option<Box<dyn Decoder + 'a>> {
        self.for_topic(topic_id)
    }

    /// Whether the value has the framing of a schema. Other values are searched as JSON or text. The scan asks this for
    /// every record.
    fn claims(&self, record: &Record<'_>) -> bool;

    /// Whether a claimed value is always walked alike. That is not so while its schema is unknown, and the index then leaves
    /// its block to the scan.
    fn is_settled(&self, _record: &Record<'_>) -> bool {
        true
    }

    /// Visits each scalar of a claimed value with its path (names joined by dots), until `visit` breaks.
    ///
    /// # Errors
    ///
    /// The schema cannot be had at present. The answer then lists the record as missing.
    fn walk(
        &self,
        record: &Record<'_>,
        visit: &mut dyn FnMut(&[u8], Scalar<'_>) -> ControlFlow<()>,
    ) -> Result<(), SchemaUnavailable>;
}

/// Walks JSON or text like a value without a schema, for a [`Decoder`]. It keeps its buffers between values.
#[derive(Default)]
pub struct ValueWalker(Walker);

impl ValueWalker {
    /// Visits each scalar of `bytes` with its path, until `visit` breaks.
    pub fn walk(&mut self, bytes: &[u8], mut visit: &mut dyn FnMut(&[u8], Scalar<'_>) -> ControlFlow<()>) {
        let _ = self.0.walk(bytes, &mut visit);
    }
}

/// The schema of a record cannot be had at present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the schema of the record is not available")]
pub struct SchemaUnavailable;

/// The part of a record that contains a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place<'a> {
    Key,
    /// With the name of the header.
    Header(&'a [u8]),
    /// With the path, which is empty for a value that is only text.
    Value(&'a [u8]),
}

/// The lengths of the paths that a walk is for, as a bit for each length modulo 64. Most scalars fail this one test.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PathLengths(u64);

impl PathLengths {
    pub(crate) const ANY: Self = Self(u64::MAX);
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn with(self, path: &str) -> Self {
        Self(self.0 | 1 << (path.len() % 64))
    }
}

/// Visits the key, the headers and the scalars of the value, until `visit` breaks.
pub(crate) fn walk(
    record: &Record<'_>,
    walker: &mut Walker,
    decoder: Option<&dyn Decoder>,
    mut visit: impl FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> Result<(), SchemaUnavailable> {
    walk_some(record, walker, decoder, PathLengths::ANY, &mut visit)
}

/// As [`walk`], without the scalars of the value whose paths have other lengths.
pub(crate) fn walk_some(
    record: &Record<'_>,
    walker: &mut Walker,
    decoder: Option<&dyn Decoder>,
    lengths: PathLengths,
    visit: &mut dyn FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> Result<(), SchemaUnavailable> {
    let headers = record.headers().map(|(name, value)| (Place::Header(name), value));
    for (place, bytes) in std::iter::once((Place::Key, record.key)).chain(headers) {
        if visit(place, bytes.map_or(Scalar::Null, Scalar::Text)).is_break() {
            return Ok(());
        }
    }
    let Some(value) = record.value.filter(|_| lengths.0 != 0) else { return Ok(()) };
    let mut visit = |path: &[u8], scalar: Scalar<'_>| match lengths.0 >> (path.len() % 64) & 1 {
        0 => ControlFlow::Continue(()),
        _ => visit(Place::Value(path), scalar),
    };
    match decoder.filter(|decoder| decoder.claims(record)) {
        Some(decoder) => decoder.walk(record, &mut visit),
        None => {
            let _ = walker.walk(value, &mut visit);
            Ok(())
        }
    }
}

/// The outer option is `None` for malformed bytes, the inner one for null.
#[inline(always)]
fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match take_varint(bytes)? {
        -1 => Some(None),
        length => bytes.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

#[inline(always)]
fn take_varint(bytes: &mut &[u8]) -> Option<i64> {
    let (mut value, mut shift) = (0_u64, 0);
    while shift < 64 {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
        shift += 7;
    }
    None
}
