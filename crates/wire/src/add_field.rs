//! Adds a tagged field to those that a structure has already, and reads one that counts things.

use bytes::Bytes;
use kafka_wire_core::{TaggedField, TaggedFields};

pub(crate) fn with_field(fields: &TaggedFields, tag: u32, data: Bytes) -> TaggedFields {
    let others = fields.iter().map(|field| TaggedField::new(field.tag(), Bytes::copy_from_slice(field.data())));
    let mut all = Vec::from_iter(others);
    all.push(TaggedField::new(tag, data));
    all.sort_by_key(TaggedField::tag);
    TaggedFields::from_sorted(all).unwrap_or_default()
}

/// Returns `fields` with a number of things, and the name of one.
pub(crate) fn with_count(fields: &TaggedFields, tag: u32, count: usize, example: &str) -> TaggedFields {
    with_field(fields, tag, Bytes::from(format!("{count} {example}")))
}

/// Returns the number and the name, if the field is there.
pub(crate) fn count_in(fields: &TaggedFields, tag: u32) -> Option<(usize, String)> {
    let text = String::from_utf8_lossy(fields.iter().find(|field| field.tag() == tag)?.data());
    let (count, example) = text.split_once(' ')?;
    Some((count.parse().ok()?, example.to_owned()))
}
