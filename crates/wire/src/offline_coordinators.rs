//! A tagged field of the ListGroups response: some groups have no coordinator, so no broker lists them. Metadata shows that
//! only to a client with Describe on `__consumer_offsets`.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_005;

/// Returns the field, which is empty, if a coordinator is offline.
pub fn of_offline_coordinators(is_any_offline: bool) -> TaggedFields {
    let field = is_any_offline.then(|| TaggedField::new(TAG, bytes::Bytes::new()));
    TaggedFields::from_sorted(field.into_iter().collect()).unwrap_or_default()
}

/// Returns whether the field is there.
pub fn has_offline_coordinators(fields: &TaggedFields) -> bool {
    fields.iter().any(|field| field.tag() == TAG)
}
