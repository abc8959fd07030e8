//! A tagged field in a partition of ListOffsets for the latest offset: the figures that the console shows of a partition.
//!
//! ```text
//! request   window_ms, then offsets
//! response  start_offset, store_bytes, last_append_ms, recent_records, then one age_ms for each offset
//!           in a second field, since version 0.12: one lag for each offset
//! ```
//! All are big-endian numbers of 64 bits, and −1 stands for none. A broker that does not know the field ignores it.

use kafka_wire_core::{TaggedField, TaggedFields};

const TAG: u32 = 10_004;
const LAGS_TAG: u32 = 10_064;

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
    /// For each offset, the offsets from that record to the end; none if the leader cannot tell. Empty before version 0.12.
    pub lags: Vec<Option<i64>>,
}

impl ActivityQuery {
    pub fn to_fields(&self) -> TaggedFields {
        TaggedFields::from_sorted(vec![encode(TAG, &[self.window_ms], &self.offsets)]).unwrap_or_default()
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<ActivityQuery> {
        let mut numbers = decode(TAG, fields)?;
        Some(ActivityQuery { window_ms: numbers.next()?, offsets: numbers.collect() })
    }
}

impl Activity {
    pub fn to_fields(&self) -> TaggedFields {
        let [store_bytes, last_append_ms, recent_records] =
            [self.store_bytes, self.last_append_ms, self.recent_records].map(|number| number.unwrap_or(-1));
        let mut fields =
            vec![encode(TAG, &[self.start_offset, store_bytes, last_append_ms, recent_records], &self.ages_ms)];
        if !self.lags.is_empty() {
            fields.push(encode(LAGS_TAG, &[], &Vec::from_iter(self.lags.iter().map(|lag| lag.unwrap_or(-1)))));
        }
        TaggedFields::from_sorted(fields).unwrap_or_default()
    }

    /// Returns none if the field is missing or too short.
    pub fn from_fields(fields: &TaggedFields) -> Option<Activity> {
        let (mut numbers, known) = (decode(TAG, fields)?, |number: i64| (number >= 0).then_some(number));
        Some(Activity {
            start_offset: numbers.next()?,
            store_bytes: known(numbers.next()?),
            last_append_ms: known(numbers.next()?),
            recent_records: known(numbers.next()?),
            ages_ms: numbers.collect(),
            lags: decode(LAGS_TAG, fields).into_iter().flatten().map(known).collect(),
        })
    }
}

fn encode(tag: u32, head: &[i64], list: &[i64]) -> TaggedField {
    let data: Vec<u8> = head.iter().chain(list).flat_map(|number| number.to_be_bytes()).collect();
    TaggedField::new(tag, bytes::Bytes::from(data))
}

fn decode(tag: u32, fields: &TaggedFields) -> Option<impl Iterator<Item = i64>> {
    let field = fields.iter().find(|field| field.tag() == tag)?;
    Some(field.data().as_chunks::<8>().0.iter().copied().map(i64::from_be_bytes))
}
