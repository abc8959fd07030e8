//! What DescribeQuorum says of a voter beside what Kafka's schema has: a tagged field, which clients pass over that do not know it.

use kafka_wire_core::{TaggedField, TaggedFields};

/// Beyond what Kafka gives out: its tags count from 0.
const TAG: u32 = 10_000;
const THREAD_TAG: u32 = 10_084;

/// The voter's disk has not answered for so many milliseconds.
pub fn of_disk_silence(silent_ms: u64) -> TaggedFields {
    of_milliseconds(TAG, silent_ms)
}

/// Returns the `fields` of a directory in DescribeLogDirs, with the same about its disk.
pub fn with_disk_silence(fields: &TaggedFields, silent_ms: u64) -> TaggedFields {
    crate::add_field::with_field(fields, TAG, bytes::Bytes::copy_from_slice(&silent_ms.to_be_bytes()))
}

/// For how long it has not, if the field is there.
pub fn disk_silence(fields: &TaggedFields) -> Option<u64> {
    milliseconds(TAG, fields)
}

/// A thread of the voter that serves clients has made no progress for so many milliseconds.
pub fn of_thread_silence(silent_ms: u64) -> TaggedFields {
    of_milliseconds(THREAD_TAG, silent_ms)
}

/// Returns that time, if the field is there.
pub fn thread_silence(fields: &TaggedFields) -> Option<u64> {
    milliseconds(THREAD_TAG, fields)
}

pub(crate) fn of_milliseconds(tag: u32, ms: u64) -> TaggedFields {
    let data = bytes::Bytes::copy_from_slice(&ms.to_be_bytes());
    TaggedFields::from_sorted(vec![TaggedField::new(tag, data)]).expect("one field is in order")
}

pub(crate) fn milliseconds(tag: u32, fields: &TaggedFields) -> Option<u64> {
    let field = fields.iter().find(|field| field.tag() == tag)?;
    field.data()[..].try_into().ok().map(u64::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_for_how_long() {
        assert_eq!(disk_silence(&of_disk_silence(3_100)), Some(3_100));
        assert_eq!(disk_silence(&TaggedFields::default()), None);
    }
}
