//! Checks the schema ids of a batch's records, in the same pass as all other rules (`chronik.schema.validate`).
//!
//! Confluent's wire format: a key or value begins with `0` and an id of 4 bytes, or with `1` and a GUID of 16 bytes. A header
//! can hold these bytes instead.

use std::fmt;

use super::check::{Checked, FaultKind, Faults, Rules, check_and_inspect};
use super::reader::RecordError;
use super::walk::{Field, Inspect};
use crate::batch::BatchView;

/// The name of a schema in a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    /// Counted by the registry.
    Id(i32),
    /// Derived from the schema.
    Guid([u8; 16]),
}

/// The schemas that a topic accepts, sorted. A part without a list is not checked.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AcceptedIds {
    /// For the keys.
    pub keys: Option<Vec<SchemaId>>,
    /// For the values.
    pub values: Option<Vec<SchemaId>>,
}

/// As [`check`](super::check()). If no record breaks `rules`, the faults are the keys and values that are not null and have no
/// accepted id.
///
/// # Errors
/// As [`check`](super::check()).
pub fn check_with_ids(batch: &BatchView<'_>, rules: &Rules, accepted: &AcceptedIds) -> Result<Checked, RecordError> {
    let mut faults = Faults::default();
    let (key, value) = (Part::new(accepted.keys.as_deref()), Part::new(accepted.values.as_deref()));
    let inspector = IdCheck { key, value, header: Header::Other, faults: &mut faults };
    let checked = check_and_inspect(batch, rules, inspector, |_| Ok(()))?;
    Ok(if checked.faults.count > 0 { checked } else { Checked { faults, ..checked } })
}

struct IdCheck<'a> {
    key: Part<'a>,
    value: Part<'a>,
    /// The header whose value comes next.
    header: Header,
    faults: &'a mut Faults,
}

#[derive(Clone, Copy)]
enum Header {
    KeyId,
    ValueId,
    Other,
}

/// The key or the value of the current record.
struct Part<'a> {
    accepted: Option<&'a [SchemaId]>,
    /// The first bytes of the last record with an accepted id. Most records of a batch have the same.
    last_accepted: Option<[u8; 5]>,
    by_prefix: Verdict,
    by_header: Verdict,
    /// The ids behind a verdict of `Refused`.
    prefix_id: Option<SchemaId>,
    header_id: Option<SchemaId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The bytes are null or absent, or the part is not checked.
    None,
    Accepted,
    Refused,
}

impl Inspect for IdCheck<'_> {
    const IS_ACTIVE: bool = true;

    #[inline(always)]
    fn field(&mut self, field: Field, start: Option<&[u8]>) {
        match (field, self.header) {
            (Field::Key, _) => self.key.see_prefix(start),
            (Field::Value, _) => self.value.see_prefix(start),
            (Field::HeaderName, _) => {
                self.header = match start {
                    Some(b"__key_schema_id") => Header::KeyId,
                    Some(b"__value_schema_id") => Header::ValueId,
                    _ => Header::Other,
                }
            }
            (Field::HeaderValue, Header::KeyId) => self.key.see_header(start),
            (Field::HeaderValue, Header::ValueId) => self.value.see_header(start),
            _ => {}
        }
    }

    #[inline(always)]
    fn end(&mut self, index: i32) {
        if self.key.is_refused() || self.value.is_refused() {
            self.refuse(index);
        }
        (self.key.by_header, self.value.by_header) = (Verdict::None, Verdict::None);
    }
}

impl IdCheck<'_> {
    #[cold]
    fn refuse(&mut self, index: i32) {
        let is_key = self.key.is_refused();
        let part = if is_key { &self.key } else { &self.value };
        let id = if part.by_header == Verdict::Refused { part.header_id } else { part.prefix_id };
        self.faults.note(index, FaultKind::Schema { is_key, id });
    }
}

impl<'a> Part<'a> {
    fn new(accepted: Option<&'a [SchemaId]>) -> Self {
        let none = Verdict::None;
        Part { accepted, last_accepted: None, by_prefix: none, by_header: none, prefix_id: None, header_id: None }
    }

    #[inline(always)]
    fn see_prefix(&mut self, start: Option<&[u8]>) {
        let (Some(accepted), Some(start)) = (self.accepted, start) else {
            self.by_prefix = Verdict::None;
            return;
        };
        if start.first_chunk::<5>().is_some_and(|first| Some(*first) == self.last_accepted) {
            self.by_prefix = Verdict::Accepted;
            return;
        }
        (self.by_prefix, self.prefix_id) = judge(accepted, start);
        if self.by_prefix == Verdict::Accepted && matches!(self.prefix_id, Some(SchemaId::Id(_))) {
            self.last_accepted = start.first_chunk().copied();
        }
    }

    fn see_header(&mut self, start: Option<&[u8]>) {
        (self.by_header, self.header_id) = match (self.accepted, start) {
            (Some(accepted), Some(start)) => judge(accepted, start),
            _ => (Verdict::None, None),
        };
    }

    /// The last header with an id counts instead of the prefix, as for a deserializer.
    #[inline(always)]
    fn is_refused(&self) -> bool {
        match (self.by_prefix, self.by_header) {
            (Verdict::None, _) => false,
            (verdict, Verdict::None) | (_, verdict) => verdict == Verdict::Refused,
        }
    }
}

#[inline(never)]
fn judge(accepted: &[SchemaId], start: &[u8]) -> (Verdict, Option<SchemaId>) {
    let id = match start.split_first() {
        Some((0, rest)) => rest.first_chunk().map(|id| SchemaId::Id(i32::from_be_bytes(*id))),
        Some((1, rest)) => rest.first_chunk().map(|guid| SchemaId::Guid(*guid)),
        _ => None,
    };
    let is_accepted = id.is_some_and(|id| accepted.binary_search(&id).is_ok());
    (if is_accepted { Verdict::Accepted } else { Verdict::Refused }, id)
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => write!(f, "{id}"),
            SchemaId::Guid(guid) => {
                let hex = format!("{:032x}", u128::from_be_bytes(*guid));
                write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
            }
        }
    }
}
