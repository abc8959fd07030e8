//! A tagged field in a directory of the DescribeLogDirs response: the reason why it is offline.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_075;

/// Returns the fields of an offline directory.
pub fn of_offline_reason(reason: &str) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes::Bytes::from(reason.to_owned()))]).unwrap_or_default()
}

/// Returns the reason, if the field is there.
pub fn offline_reason(fields: &TaggedFields) -> Option<String> {
    fields.iter().find(|field| field.tag() == TAG).map(|field| String::from_utf8_lossy(field.data()).into_owned())
}
