//! The result of an aggregation. Results for different records add up.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use super::interval::{self, Interval};
use super::{Aggregation, Kind};
use crate::{number, time};

/// The value of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// `true` or `false`.
    Bool(bool),
    /// A number in its canonical spelling.
    Number(String),
    /// Any bytes.
    Text(Vec<u8>),
    /// A record's timestamp, or the start of a bar, in milliseconds since 1970.
    Time(i64),
}

impl Value {
    /// Compares as a reader expects: numbers by their values.
    pub(crate) fn natural_order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Number(left), Self::Number(right)) => number::compare(left.as_bytes(), right.as_bytes()),
            _ => self.cmp(other),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(out),
            Self::Number(text) => out.write_str(text),
            Self::Text(bytes) => out.write_str(&String::from_utf8_lossy(bytes)),
            Self::Time(time_ms) => out.write_str(&time::rfc3339(*time_ms)),
        }
    }
}

/// The result of one [`Aggregation`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Tally {
    pub(crate) buckets: BTreeMap<Value, Bucket>,
    pub(crate) left_out: u64,
    /// The length of the bars of an automatic histogram; 0 otherwise.
    pub(crate) automatic_ms: i64,
    pub(crate) statistics: Statistics,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Bucket {
    pub(crate) hits: u64,
    pub(crate) children: Vec<Tally>,
}

impl Bucket {
    pub(crate) fn empty(aggregation: &Aggregation) -> Self {
        Self { hits: 0, children: vec![Tally::default(); aggregation.children.len()] }
    }
}

/// `min` and `max` mean nothing without numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Statistics {
    pub(crate) values: u64,
    pub(crate) numbers: u64,
    pub(crate) min: f64,
    pub(crate) max: f64,
    pub(crate) sum: f64,
}

impl Statistics {
    pub(super) fn merge(&mut self, other: Self) {
        self.values = self.values.saturating_add(other.values);
        if other.numbers > 0 {
            self.min = if self.numbers == 0 { other.min } else { self.min.min(other.min) };
            self.max = if self.numbers == 0 { other.max } else { self.max.max(other.max) };
            self.sum += other.sum;
            self.numbers = self.numbers.saturating_add(other.numbers);
        }
    }
}

impl Tally {
    /// Returns the values with their numbers of hits. The bars of a histogram are in the order of time; empty ones are
    /// left out.
    pub fn counts(&self) -> impl Iterator<Item = (&Value, u64)> {
        self.buckets.iter().map(|(value, bucket)| (value, bucket.hits))
    }

    /// Returns up to `count` values with the most hits. Among equals, the lower value comes first.
    pub fn top(&self, count: usize) -> Vec<(&Value, u64)> {
        let mut all: Vec<_> = self.counts().collect();
        all.sort_by(|left, right| right.1.cmp(&left.1).then_with(|| left.0.natural_order(right.0)));
        all.truncate(count);
        all
    }

    /// Returns how often a value was not counted because of a [limit](crate::limits). No count is too low by more.
    pub fn left_out(&self) -> u64 {
        self.left_out
    }

    /// Returns the interval that a histogram has chosen; `None` if it was given one, or has no bar.
    pub fn automatic_interval_ms(&self) -> Option<i64> {
        (self.automatic_ms > 0).then_some(self.automatic_ms)
    }

    /// Adds the result of the same aggregation for other records: of another node, or of a later page.
    pub fn merge(&mut self, other: Self, aggregation: &Aggregation) {
        self.left_out = self.left_out.saturating_add(other.left_out);
        self.statistics.merge(other.statistics);
        self.absorb(other.buckets, aggregation);
        if let Kind::Histogram(Interval::Automatic) = aggregation.kind {
            self.automatic_ms = self.automatic_ms.max(other.automatic_ms);
            self.widen_bars(aggregation, true);
        }
    }

    /// Lengthens the bars of an automatic histogram if there are too many. `has_shorter` says that some bars may be
    /// shorter than `automatic_ms`.
    pub(super) fn widen_bars(&mut self, aggregation: &Aggregation, has_shorter: bool) {
        let mut times =
            self.buckets.keys().filter_map(|key| if let Value::Time(time) = key { Some(*time) } else { None });
        let Some(first) = times.next() else { return };
        let length_ms = interval::round_interval_ms(self.automatic_ms, first, times.next_back().unwrap_or(first));
        if has_shorter || length_ms != self.automatic_ms {
            self.automatic_ms = length_ms;
            let widened = std::mem::take(&mut self.buckets).into_iter().map(|(key, bucket)| match key {
                Value::Time(time) => (Value::Time(interval::round_start(time, length_ms)), bucket),
                other => (other, bucket),
            });
            self.absorb(widened, aggregation);
        }
    }

    fn absorb(&mut self, buckets: impl IntoIterator<Item = (Value, Bucket)>, aggregation: &Aggregation) {
        for (value, added) in buckets {
            let bucket = self.buckets.entry(value).or_insert_with(|| Bucket::empty(aggregation));
            bucket.hits = bucket.hits.saturating_add(added.hits);
            for ((child, added), aggregation) in
                bucket.children.iter_mut().zip(added.children).zip(&aggregation.children)
            {
                child.merge(added, aggregation);
            }
        }
    }
}
