//! Hits, and their order: by timestamp, then by topic, partition and offset.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::record::{Record, put_bytes};

/// A partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: i32,
}

/// The place of a record among those of all partitions. Its order is that of [`Order::Oldest`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HitKey {
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The partition of the record.
    pub partition: PartitionId,
    /// The offset of the record.
    pub offset: i64,
}

impl HitKey {
    /// Returns the mark that compares with the records of `partition` as this key does.
    pub(crate) fn mark_in(&self, partition: &PartitionId) -> Mark {
        let offset = match partition.cmp(&self.partition) {
            Ordering::Less => i64::MAX,
            Ordering::Equal => self.offset,
            Ordering::Greater => i64::MIN,
        };
        Mark { timestamp: self.timestamp, offset }
    }
}

/// A place among the records of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    pub(crate) timestamp: i64,
    pub(crate) offset: i64,
}

/// The order of the hits of an answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Order {
    /// The exact reverse of `Oldest`.
    #[default]
    Newest,
    /// By timestamp, then by topic, partition and offset.
    Oldest,
}

impl Order {
    /// Returns `Less` if `left` comes first.
    pub(crate) fn compare<T: Ord>(self, left: &T, right: &T) -> Ordering {
        match self {
            Self::Newest => right.cmp(left),
            Self::Oldest => left.cmp(right),
        }
    }

    /// Whether `mark` comes after `after`. Every mark comes after `None`.
    pub(crate) fn follows(self, mark: Mark, after: Option<Mark>) -> bool {
        after.is_none_or(|after| self.compare(&mark, &after).is_gt())
    }
}

/// A record that matches the query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hit {
    /// Where and when the record was written.
    pub place: HitKey,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<u8>,
}

impl Hit {
    /// Returns a hit with any content, for a response that shows an edited record.
    pub fn new<'a>(
        place: HitKey,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Self {
        let mut encoded = Vec::new();
        for (name, value) in headers {
            put_bytes(&mut encoded, Some(name));
            put_bytes(&mut encoded, value);
        }
        Self { place, key: key.map(<[u8]>::to_vec), value: value.map(<[u8]>::to_vec), headers: encoded }
    }

    pub(crate) fn of(partition: &PartitionId, record: &Record<'_>) -> Self {
        Self {
            place: HitKey { timestamp: record.timestamp, partition: partition.clone(), offset: record.offset },
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: record.headers.to_vec(),
        }
    }

    /// Returns the record with its key, value and headers.
    pub fn record(&self) -> Record<'_> {
        let HitKey { offset, timestamp, .. } = self.place;
        Record { offset, timestamp, key: self.key.as_deref(), value: self.value.as_deref(), headers: &self.headers }
    }

    /// Replaces the key, for a response that shows it decoded.
    pub fn set_key(&mut self, key: Vec<u8>) {
        self.key = Some(key);
    }

    /// Replaces the value, for a response that shows it decoded.
    pub fn set_value(&mut self, value: Vec<u8>) {
        self.value = Some(value);
    }

    /// Returns the size of the key, the value and the headers.
    pub fn size_bytes(&self) -> usize {
        [&self.key, &self.value].into_iter().flatten().map(Vec::len).sum::<usize>() + self.headers.len()
    }
}
