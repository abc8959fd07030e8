//! A tagged field in a partition of the ListOffsets response for replica id −2: the age of the oldest open transaction.

use kafka_wire_core::TaggedFields;

use crate::disk_silence::{milliseconds, of_milliseconds};

const TAG: u32 = 10_002;

/// The field for a transaction that has been open for `age_ms`.
pub fn of_transaction_age(age_ms: u64) -> TaggedFields {
    of_milliseconds(TAG, age_ms)
}

/// The age in milliseconds, if the field is there.
pub fn transaction_age(fields: &TaggedFields) -> Option<u64> {
    milliseconds(TAG, fields)
}
