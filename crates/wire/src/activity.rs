//! A tagged field in a partition of ListOffsets for the latest offset: the figures that the console shows of a partition.
//!
//! ```text
//! request   window_ms, then offsets
//! response  start_offset, store_bytes, last_append_ms, recent_records, then one age_ms for each offset
//! ```
//! All are big-endian numbers of 64 bits, and −1 stands for none. A broker that does not know the field ignores it.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_004;

/// The figures that a client asks the leader for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ActivityQuery {
    /// The period for [`Activity::recent_records`]; with 0 they are not counted.
    pub window_ms: i64,
    /// Committed offsets of groups.
    pub offsets: Vec<i64>,
}

/// The answer of the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    pub start_offset: i64,
    /// Bytes in the object store; none for a client that may not describe the cluster.
    pub store_bytes: Option<i64>,
    /// Milliseconds since 1970; none for a partition without records.
    pub last_append_ms: Option<i64>,
    /// Records that were appended within the window.
    pub recent_records: Option<i64>,
    /// For each offset, the age of the oldest record from there on; 0 if there is none.
    pub ages_ms: Vec<i64>,
}

impl ActivityQuery {
    pub fn to_fields(&self) -> TaggedFields {
        encode(&[self.window_ms], &self.offsets)
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<ActivityQuery> {
        let mut numbers = decode(fields)?;
        Some(ActivityQuery { window_ms: numbers.next()?, offsets: numbers.collect() })
    }
}

impl Activity {
    pub fn to_fields(&self) -> TaggedFields {
        let [store_bytes, last_append_ms, recent_records] =
            [self.store_bytes, self.last_append_ms, self.recent_records].map(|number| number.unwrap_or(-1));
        encode(&[self.start_offset, store_bytes, last_append_ms, recent_records], &self.ages_ms)
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<Activity> {
        let (mut numbers, known) = (decode(fields)?, |number: i64| (number >= 0).then_some(number));
        Some(Activity {
            start_offset: numbers.next()?,
            store_bytes: known(numbers.next()?),
            last_append_ms: known(numbers.next()?),
            recent_records: known(numbers.next()?),
            ages_ms: numbers.collect(),
        })
    }
}

fn encode(head: &[i64], list: &[i64]) -> TaggedFields {
    let data: Vec<u8> = head.iter().chain(list).flat_map(|number| number.to_be_bytes()).collect();
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, bytes::Bytes::from(data))]).unwrap_or_default()
}

fn decode(fields: &TaggedFields) -> Option<impl Iterator<Item = i64>> {
    let field = fields.iter().find(|field| field.tag() == TAG)?;
    Some(field.data().as_chunks::<8>().0.iter().copied().map(i64::from_be_bytes))
}
