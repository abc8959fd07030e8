//! Adds a tagged field to those that a structure has already.

use bytes::Bytes;
use kafka_wire_core::{TaggedField, TaggedFields};

pub(crate) fn with_field(fields: &TaggedFields, tag: u32, data: Bytes) -> TaggedFields {
    let others = fields.iter().map(|field| TaggedField::new(field.tag(), Bytes::copy_from_slice(field.data())));
    let mut all = Vec::from_iter(others);
    all.push(TaggedField::new(tag, data));
    all.sort_by_key(TaggedField::tag);
    TaggedFields::from_sorted(all).unwrap_or_default()
}
