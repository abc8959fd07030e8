//! Writes the results of aggregations.

use std::cmp::Ordering;

use serde_json::{Map, Value as Json, json};

use super::aggregations::{Criterion, Form, Metric, Shape};
use super::dates::Dates;
use super::error::Error;
use crate::aggregate::{Bucket, Interval, Statistics, Tally, Value};
use crate::limits::BUCKETS_MAX;
use crate::{number, time};

/// The buckets of a response, with the empty ones.
const WRITTEN_BUCKETS_MAX: usize = 65_535;

pub(super) struct BucketWriter {
    /// Whether each name begins with its type (`sterms#name`), as the Java client asks.
    has_typed_keys: bool,
    written: usize,
    /// Whether a metric lacks values.
    pub(super) is_partial: bool,
}

impl BucketWriter {
    pub(super) fn new(has_typed_keys: bool) -> Self {
        Self { has_typed_keys, written: 0, is_partial: false }
    }

    /// Returns the results by their names. A shape without a tally is empty.
    pub(super) fn write(&mut self, shapes: &[Shape], tallies: &[Tally]) -> Result<Map<String, Json>, Error> {
        let (mut all, empty) = (Map::new(), Tally::default());
        for (index, shape) in shapes.iter().enumerate() {
            let tally = tallies.get(index).unwrap_or(&empty);
            let (kind, mut result) = match &shape.form {
                Form::Terms { size, hits_min, order } => {
                    (terms_type(tally), self.terms(shape, tally, *size, *hits_min, order)?)
                }
                Form::Histogram { interval, hits_min, bounds, dates } => {
                    let starts = bar_starts(shape, tally, *interval, *hits_min, *bounds)?;
                    ("date_histogram", self.histogram(shape, tally, &starts, dates)?)
                }
                Form::Metric { metric, dates } => (metric.name(), self.metric(*metric, tally, dates.as_ref())),
            };
            if let Some(meta) = &shape.meta {
                result["meta"] = meta.clone();
            }
            all.insert(if self.has_typed_keys { format!("{kind}#{}", shape.name) } else { shape.name.clone() }, result);
        }
        Ok(all)
    }

    fn terms(
        &mut self,
        shape: &Shape,
        tally: &Tally,
        size: usize,
        hits_min: u64,
        order: &[(Criterion, bool)],
    ) -> Result<Json, Error> {
        let mut buckets: Vec<(&Value, &Bucket)> =
            tally.buckets.iter().filter(|(_, bucket)| bucket.hits >= hits_min).collect();
        buckets.sort_by(|left, right| {
            order.iter().fold(Ordering::Equal, |result, &(criterion, ascends)| {
                result.then_with(|| compare(*left, *right, criterion, ascends))
            })
        });
        let others = buckets.iter().skip(size).fold(tally.left_out, |sum, (_, bucket)| sum.saturating_add(bucket.hits));
        let mut written = Vec::new();
        for (value, bucket) in buckets.into_iter().take(size) {
            let (key, text) = match value {
                Value::Text(text) => (String::from_utf8_lossy(text).into(), None),
                Value::Number(text) => (serde_json::from_str(text).unwrap_or_else(|_| text.as_str().into()), None),
                Value::Bool(value) => (u8::from(*value).into(), Some(value.to_string())),
                Value::Time(time) => ((*time).into(), Some(time::rfc3339(*time))),
            };
            written.push(self.bucket(shape, key, text, Some(bucket))?);
        }
        Ok(json!({"doc_count_error_upper_bound": tally.left_out, "sum_other_doc_count": others, "buckets": written}))
    }

    fn histogram(&mut self, shape: &Shape, tally: &Tally, starts: &[i64], dates: &Dates) -> Result<Json, Error> {
        let bar = |&start: &i64| {
            self.bucket(shape, start.into(), Some(dates.write(start)), tally.buckets.get(&Value::Time(start)))
        };
        Ok(json!({"buckets": starts.iter().map(bar).collect::<Result<Vec<_>, _>>()?}))
    }

    fn bucket(
        &mut self,
        shape: &Shape,
        key: Json,
        text: Option<String>,
        bucket: Option<&Bucket>,
    ) -> Result<Json, Error> {
        self.written += 1;
        if self.written > WRITTEN_BUCKETS_MAX {
            return Err(too_many_buckets(shape, WRITTEN_BUCKETS_MAX));
        }
        let mut object = self.write(&shape.children, bucket.map_or(&[], |bucket| &bucket.children))?;
        object.insert("key".to_owned(), key);
        object.insert("doc_count".to_owned(), bucket.map_or(0, |bucket| bucket.hits).into());
        object.extend(text.map(|text| ("key_as_string".to_owned(), text.into())));
        Ok(object.into())
    }

    fn metric(&mut self, metric: Metric, tally: &Tally, dates: Option<&Dates>) -> Json {
        if metric == Metric::ValueCount {
            return json!({"value": tally.statistics.values.saturating_add(tally.left_out)});
        }
        self.is_partial |= tally.left_out > 0;
        match (value_of(metric, &tally.statistics), dates) {
            (Some(value), Some(dates)) => json!({"value": value, "value_as_string": dates.write(value as i64)}),
            (value, _) => json!({"value": value}),
        }
    }
}

fn bar_starts(
    shape: &Shape,
    tally: &Tally,
    interval: Interval,
    hits_min: u64,
    bounds: [Option<i64>; 2],
) -> Result<Vec<i64>, Error> {
    if tally.left_out > 0 {
        return Err(too_many_buckets(shape, BUCKETS_MAX));
    }
    let counted = tally.counts().filter(|(_, hits)| *hits >= hits_min);
    let mut starts: Vec<i64> =
        counted.filter_map(|(key, _)| if let Value::Time(time) = key { Some(*time) } else { None }).collect();
    if hits_min > 0 {
        return Ok(starts);
    }
    starts.extend(bounds.into_iter().flatten().filter_map(|bound| interval.start(bound, 0)));
    let (first, last) = (starts.iter().min().copied(), starts.iter().max().copied());
    let all = std::iter::successors(first, |&start| interval.start(start, 1)).take_while(|&start| Some(start) <= last);
    Some(all.take(BUCKETS_MAX + 1).collect::<Vec<_>>())
        .filter(|all| all.len() <= BUCKETS_MAX)
        .ok_or_else(|| too_many_buckets(shape, BUCKETS_MAX))
}

/// A bucket whose metric has no value comes last in either direction.
fn compare(left: (&Value, &Bucket), right: (&Value, &Bucket), criterion: Criterion, ascends: bool) -> Ordering {
    let order = match criterion {
        Criterion::Hits => left.1.hits.cmp(&right.1.hits),
        Criterion::Key => left.0.natural_order(right.0),
        Criterion::Metric(index, metric) => {
            match [left, right]
                .map(|(_, bucket)| bucket.children.get(index).and_then(|tally| value_of(metric, &tally.statistics)))
            {
                [Some(left), Some(right)] => left.total_cmp(&right),
                [left, right] => return left.is_none().cmp(&right.is_none()),
            }
        }
    };
    if ascends { order } else { order.reverse() }
}

fn value_of(metric: Metric, statistics: &Statistics) -> Option<f64> {
    match metric {
        Metric::Sum => Some(statistics.sum),
        Metric::ValueCount => Some(statistics.values as f64),
        _ if statistics.numbers == 0 => None,
        Metric::Min => Some(statistics.min),
        Metric::Max => Some(statistics.max),
        Metric::Average => Some(statistics.sum / statistics.numbers as f64),
    }
}

fn terms_type(tally: &Tally) -> &'static str {
    let has = |is: fn(&Value) -> bool| tally.buckets.keys().any(is);
    if tally.buckets.is_empty() || has(|key| matches!(key, Value::Text(_))) {
        "sterms"
    } else if has(|key| matches!(key, Value::Number(text) if !number::is_integer(text.as_bytes()))) {
        "dterms"
    } else {
        "lterms"
    }
}

fn too_many_buckets(shape: &Shape, limit: usize) -> Error {
    let reason = format!(
        "[{}] needs more than {limit} buckets: choose a longer interval or a shorter range of time",
        shape.name
    );
    Error { status: 400, kind: "too_many_buckets_exception", reason }
}
