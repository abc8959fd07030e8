//! Adds hits to the aggregations of a request.

use std::ops::ControlFlow;

use super::interval::{self, Interval};
use super::tally::{Bucket, Statistics, Tally, Value};
use super::{Aggregation, Kind};
use crate::json::{Scalar, Walker};
use crate::limits::{BUCKETS_MAX, FACET_VALUE_BYTES_MAX, VALUES_PER_RECORD_MAX};
use crate::number;
use crate::query::{Coordinate, Target};
use crate::record::{self, Decoder, PathLengths, Place, Record};

/// A bucket counts once more for each so many bytes of its value, which bounds the memory of a facet.
const BUCKET_BYTES: usize = 128;

pub(crate) struct Collector<'a> {
    aggregations: &'a [Aggregation],
    /// For each aggregation, its result and the number of buckets that it may still create.
    tallies: Vec<(Tally, usize)>,
    /// One for each distinct target.
    inputs: Vec<Input<'a>>,
    walker: Walker,
    buffer: Vec<u8>,
}

/// The values of a field in the current record.
struct Input<'a> {
    target: &'a Target,
    /// Sorted.
    values: Vec<Value>,
    left_out: u64,
}

impl<'a> Collector<'a> {
    pub(crate) fn new(aggregations: &'a [Aggregation]) -> Self {
        let mut inputs: Vec<Input<'a>> = Vec::new();
        let mut pending: Vec<&Aggregation> = aggregations.iter().collect();
        while let Some(Aggregation { target, children, .. }) = pending.pop() {
            pending.extend(children);
            if !inputs.iter().any(|input| input.target == target) {
                inputs.push(Input { target, values: Vec::new(), left_out: 0 });
            }
        }
        let tallies = vec![(Tally::default(), BUCKETS_MAX); aggregations.len()];
        Self { aggregations, tallies, inputs, walker: Walker::default(), buffer: Vec::new() }
    }

    #[inline]
    pub(crate) fn add(&mut self, partition: i32, record: &Record<'_>, decoder: Option<&dyn Decoder>) {
        if self.aggregations.is_empty() {
            return;
        }
        self.read_inputs(partition, record, decoder);
        for ((tally, room), aggregation) in self.tallies.iter_mut().zip(self.aggregations) {
            add_to(tally, aggregation, &self.inputs, room);
        }
    }

    pub(crate) fn finish(self) -> Vec<Tally> {
        self.tallies.into_iter().map(|(tally, _)| tally).collect()
    }

    fn read_inputs(&mut self, partition: i32, record: &Record<'_>, decoder: Option<&dyn Decoder>) {
        let Self { inputs, walker, buffer, .. } = self;
        let mut lengths = None;
        for input in inputs.iter_mut() {
            input.values.clear();
            input.left_out = 0;
            match input.target {
                Target::Position(Coordinate::Timestamp) => input.values.push(Value::Time(record.timestamp)),
                Target::Position(other) => input.values.push(Value::Number(other.of(partition, record).to_string())),
                Target::Content(field) => lengths = Some(field.add_lengths(lengths.unwrap_or(PathLengths::NONE))),
            }
        }
        let Some(lengths) = lengths else { return };
        let undecoded = record::walk_some(record, walker, decoder, lengths, &mut |place, scalar| {
            // A facet counts a key or a header once, in its stored form.
            for input in inputs.iter_mut().filter(|_| !matches!(place, Place::DecodedKey | Place::DecodedHeader(_))) {
                if matches!(input.target, Target::Content(field) if field.contains(place)) {
                    input.push(scalar, buffer);
                }
            }
            ControlFlow::Continue(())
        });
        for input in inputs {
            input.values.sort_unstable();
            input.left_out +=
                u64::from(undecoded.value && matches!(input.target, Target::Content(field) if !field.is_whole()));
        }
    }
}

impl Input<'_> {
    fn push(&mut self, scalar: Scalar<'_>, buffer: &mut Vec<u8>) {
        match scalar {
            Scalar::Null => {}
            Scalar::Text(text) | Scalar::Number(text) if text.len() > FACET_VALUE_BYTES_MAX => self.left_out += 1,
            _ if self.values.len() == VALUES_PER_RECORD_MAX => self.left_out += 1,
            Scalar::Text(text) => self.values.push(Value::Text(text.to_vec())),
            Scalar::Bool(value) => self.values.push(Value::Bool(value)),
            Scalar::Number(text) => {
                self.values.push(Value::Number(String::from_utf8_lossy(number::canonical(text, buffer)).into_owned()));
            }
        }
    }
}

fn add_to(tally: &mut Tally, aggregation: &Aggregation, inputs: &[Input<'_>], room: &mut usize) {
    let Some(input) = inputs.iter().find(|input| *input.target == aggregation.target) else { return };
    tally.left_out += input.left_out;
    match aggregation.kind {
        Kind::Statistics => input.values.iter().for_each(|value| tally.statistics.merge(statistics_of(value))),
        Kind::Facet => {
            for equal in input.values.chunk_by(PartialEq::eq) {
                count(tally, &equal[0], aggregation, inputs, room);
            }
        }
        Kind::Histogram(interval) => {
            // A record counts once in a bar. Most records have one time, and then nothing is allocated.
            let mut earlier_starts = Vec::new();
            for time in input.values.iter().filter_map(time_of) {
                let start = match interval {
                    Interval::Automatic => Some(interval::round_start(time, tally.automatic_ms.max(1))),
                    given => given.start(time, 0),
                };
                if earlier_starts.contains(&start) {
                    continue;
                }
                earlier_starts.extend((input.values.len() > 1).then_some(start));
                let bars = tally.buckets.len();
                match start {
                    Some(start) => count(tally, &Value::Time(start), aggregation, inputs, room),
                    None => tally.left_out += 1,
                }
                if interval == Interval::Automatic && tally.buckets.len() > bars {
                    tally.widen_bars(aggregation, false);
                }
            }
        }
    }
}

fn count(tally: &mut Tally, value: &Value, aggregation: &Aggregation, inputs: &[Input<'_>], room: &mut usize) {
    let bucket = match tally.buckets.get_mut(value) {
        Some(bucket) => bucket,
        None => {
            let bytes = if let Scalar::Text(text) | Scalar::Number(text) = scalar_of(value) { text.len() } else { 0 };
            let Some(rest) = room.checked_sub(1 + bytes / BUCKET_BYTES) else { return tally.left_out += 1 };
            *room = rest;
            tally.buckets.entry(value.clone()).or_insert(Bucket::empty(aggregation))
        }
    };
    bucket.hits += 1;
    for (child, aggregation) in bucket.children.iter_mut().zip(&aggregation.children) {
        add_to(child, aggregation, inputs, room);
    }
}

fn scalar_of(value: &Value) -> Scalar<'_> {
    match value {
        Value::Number(text) => Scalar::Number(text.as_bytes()),
        Value::Text(text) => Scalar::Text(text),
        Value::Bool(_) | Value::Time(_) => Scalar::Null,
    }
}

fn time_of(value: &Value) -> Option<i64> {
    if let Value::Time(time) = value { Some(*time) } else { scalar_of(value).time_ms() }
}

fn statistics_of(value: &Value) -> Statistics {
    let number = scalar_of(value).number().map(number::approximate).or_else(|| time_of(value).map(|time| time as f64));
    let sum = number.unwrap_or(0.0);
    Statistics { values: 1, numbers: number.is_some().into(), min: sum, max: sum, sum }
}
