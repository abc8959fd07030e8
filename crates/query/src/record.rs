//! Records as they come in, and the one walk over their contents that the matcher, the index and the facets share.
//!
//! A batch arrives in Kafka's encoding, so that the prefilter can pass over it without finding its records first.
//! Record: `varint length, int8 attributes, varint timestamp delta, varint offset delta, key, value, varint count of
//! headers, headers`. Key, value, header name and header value are a varint length (−1: null) and the bytes.

use std::io::Write;
use std::ops::{ControlFlow, Range};

use crate::json::{Scalar, Walker};
use crate::legible;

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

    /// Returns the key and the header values that may be displayed as integers.
    pub(crate) fn integers(&self) -> impl Iterator<Item = i64> + use<'a> {
        self.key.into_iter().chain(self.headers().filter_map(|(_, value)| value)).filter_map(legible::integer)
    }
}

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    /// The key.
    Key,
    /// The value.
    Value,
}

/// The result of [`Decoder::decode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoding {
    /// The part has no schema, and is searched as it is stored.
    Plain,
    /// The decoder has written its JSON.
    Json,
    /// Its schema is unknown, or does not fit. The record is missing, unless its stored bytes decide the query.
    Failed,
    /// The registry cannot be read at present. The record is missing, unless its other parts decide the query.
    Unavailable,
}

/// Reads keys and values that were written with a schema.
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

    /// Whether the key or the value has the framing of a schema. The scan asks this for every record.
    fn claims(&self, record: &Record<'_>) -> bool;

    /// Whether a claimed record is always walked alike. That is not so while its schema is unknown, and the index then leaves
    /// its block to the scan.
    fn is_settled(&self, _record: &Record<'_>) -> bool {
        true
    }

    /// Writes the JSON of a part into `json`, which is empty.
    fn decode(&self, record: &Record<'_>, part: Part, json: &mut String) -> Decoding;
}

/// The parts of a record that a walk could not decode.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Undecoded {
    pub(crate) key: bool,
    pub(crate) value: bool,
}

impl Undecoded {
    pub(crate) fn any(self) -> bool {
        self.key || self.value
    }
}

/// The part of a record that contains a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place<'a> {
    Key,
    /// The JSON of a key with a schema, one of its scalars, or the digits of an integer key. Always a text.
    DecodedKey,
    /// With the name of the header.
    Header(&'a [u8]),
    /// The digits of a header value that is an integer.
    DecodedHeader(&'a [u8]),
    /// With the path, which is empty for a value that is only text.
    Value(&'a [u8]),
}

/// The lengths of the paths that a walk is for, as a bit for each length modulo 64. Most scalars fail this one test.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PathLengths {
    bits: u64,
    decodes_key: bool,
}

impl PathLengths {
    pub(crate) const NONE: Self = Self { bits: 0, decodes_key: false };

    pub(crate) fn with(self, path: &str) -> Self {
        Self { bits: self.bits | 1 << (path.len() % 64), ..self }
    }

    pub(crate) fn with_all_paths(self) -> Self {
        Self { bits: u64::MAX, ..self }
    }

    pub(crate) fn with_key(self) -> Self {
        Self { decodes_key: true, ..self }
    }
}

/// Visits the key, the headers and the scalars of the value, until `visit` breaks.
pub(crate) fn walk(
    record: &Record<'_>,
    walker: &mut Walker,
    decoder: Option<&dyn Decoder>,
    mut visit: impl FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> Undecoded {
    walk_some(record, walker, decoder, PathLengths::NONE.with_all_paths().with_key(), &mut visit)
}

/// As [`walk`], without the scalars of the value whose paths have other lengths.
pub(crate) fn walk_some(
    record: &Record<'_>,
    walker: &mut Walker,
    decoder: Option<&dyn Decoder>,
    lengths: PathLengths,
    visit: &mut dyn FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> Undecoded {
    let decoder = decoder.filter(|decoder| decoder.claims(record));
    let (mut undecoded, mut json) = (Undecoded::default(), std::mem::take(&mut walker.decoded));
    let mut walk_parts = || -> ControlFlow<()> {
        visit(Place::Key, record.key.map_or(Scalar::Null, Scalar::Text))?;
        for (name, value) in record.headers() {
            visit(Place::Header(name), value.map_or(Scalar::Null, Scalar::Text))?;
            walk_integer(Place::DecodedHeader(name), value, visit)?;
        }
        match decode(record, Part::Key, decoder.filter(|_| lengths.decodes_key), &mut json) {
            Decoding::Plain => walk_integer(Place::DecodedKey, record.key.filter(|_| lengths.decodes_key), visit)?,
            Decoding::Json => walk_key(json.as_bytes(), walker, visit)?,
            Decoding::Failed | Decoding::Unavailable => undecoded.key = true,
        }
        let Some(stored) = record.value.filter(|_| lengths.bits != 0) else { return ControlFlow::Continue(()) };
        let decoding = decode(record, Part::Value, decoder, &mut json);
        undecoded.value = matches!(decoding, Decoding::Failed | Decoding::Unavailable);
        let value = match decoding {
            Decoding::Json => json.as_bytes(),
            Decoding::Plain | Decoding::Failed => stored,
            Decoding::Unavailable => return ControlFlow::Continue(()),
        };
        walker.walk(value, &mut |path, scalar| match lengths.bits >> (path.len() % 64) & 1 {
            0 => ControlFlow::Continue(()),
            _ => visit(Place::Value(path), scalar),
        })
    };
    let _ = walk_parts();
    walker.decoded = json;
    undecoded
}

/// Writes the text that is displayed for a record: its key, its value, and its headers as the console and the commands join them.
/// If its [`legible`] form differs from the stored one, it writes both.
pub(crate) fn display(record: &Record<'_>, walker: &mut Walker, decoder: Option<&dyn Decoder>, out: &mut Vec<u8>) {
    out.clear();
    display_form(record, walker, decoder, out, |_, _| None);
    if memchr::memchr(b'\\', out).is_some() || record.integers().next().is_some() {
        display_form(record, walker, decoder, out, |bytes, may_be_integer| {
            let integer = legible::integer(bytes).filter(|_| may_be_integer);
            integer.map(|number| number.to_string()).or_else(|| legible::unescaped(bytes))
        });
    }
}

/// Writes `number` into `buffer`, and returns its digits with their sign.
pub(crate) fn decimal(number: i64, buffer: &mut [u8; 20]) -> &[u8] {
    let mut rest = &mut buffer[..];
    write!(rest, "{number}").expect("an i64 has at most 20 characters");
    let unused = rest.len();
    &buffer[..buffer.len() - unused]
}

/// `replacement` gets the bytes of a part, and whether they are a key or a header value.
fn display_form(
    record: &Record<'_>,
    walker: &mut Walker,
    decoder: Option<&dyn Decoder>,
    out: &mut Vec<u8>,
    replacement: fn(&[u8], bool) -> Option<String>,
) {
    for (part, stored) in [(Part::Key, record.key), (Part::Value, record.value)] {
        let is_decoded = decode(record, part, decoder, &mut walker.decoded) == Decoding::Json;
        let bytes = if is_decoded { walker.decoded.as_bytes() } else { stored.unwrap_or_default() };
        out.extend_from_slice(replacement(bytes, part == Part::Key).as_ref().map_or(bytes, String::as_bytes));
        out.push(b' ');
    }
    for (between, after) in [(b" ", b" "), (b":", b" "), (b"=", b",")] {
        for (name, value) in record.headers() {
            let value = value.unwrap_or_default();
            let replaced = replacement(value, true);
            for bytes in [name, &between[..], replaced.as_ref().map_or(value, String::as_bytes), &after[..]] {
                out.extend_from_slice(bytes);
            }
        }
    }
}

#[inline]
fn walk_integer(
    place: Place<'_>,
    bytes: Option<&[u8]>,
    visit: &mut dyn FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    match bytes.and_then(legible::integer) {
        Some(number) => visit(place, Scalar::Text(decimal(number, &mut [0; 20]))),
        None => ControlFlow::Continue(()),
    }
}

#[inline]
fn decode(record: &Record<'_>, part: Part, decoder: Option<&dyn Decoder>, json: &mut String) -> Decoding {
    json.clear();
    decoder.map_or(Decoding::Plain, |decoder| decoder.decode(record, part, json))
}

fn walk_key(
    json: &[u8],
    walker: &mut Walker,
    visit: &mut dyn FnMut(Place<'_>, Scalar<'_>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    visit(Place::DecodedKey, Scalar::Text(json))?;
    walker.walk(json, &mut |_, scalar| match scalar {
        Scalar::Text(text) | Scalar::Number(text) if text != json => visit(Place::DecodedKey, Scalar::Text(text)),
        _ => ControlFlow::Continue(()),
    })
}

/// Appends a length as a varint, and the bytes.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    let mut zigzag = bytes.map_or(1, |bytes| bytes.len() << 1);
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
    out.extend_from_slice(bytes.unwrap_or_default());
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
