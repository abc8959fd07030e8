//! A tagged field in a partition of the ListOffsets response for replica id −2: the upload lag and the last failure.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_003;

/// Adds the field to `fields`, whose tags are all lower.
pub fn with_tier_status(fields: &TaggedFields, lag_bytes: u64, lag_ms: u64, error: Option<&str>) -> TaggedFields {
    let data = [&lag_bytes.to_be_bytes()[..], &lag_ms.to_be_bytes(), error.unwrap_or_default().as_bytes()].concat();
    let all = fields.iter().cloned().chain([TaggedField::new(TAG, bytes::Bytes::from(data))]);
    TaggedFields::from_sorted(all.collect()).unwrap_or_default()
}

/// Returns the lag in bytes and in milliseconds, and the failure, if the field is there.
pub fn tier_status(fields: &TaggedFields) -> Option<(u64, u64, Option<String>)> {
    let field = fields.iter().find(|field| field.tag() == TAG)?;
    let (lag_bytes, rest) = field.data().split_first_chunk()?;
    let (lag_ms, error) = rest.split_first_chunk()?;
    let error = (!error.is_empty()).then(|| String::from_utf8_lossy(error).into_owned());
    Some((u64::from_be_bytes(*lag_bytes), u64::from_be_bytes(*lag_ms), error))
}
