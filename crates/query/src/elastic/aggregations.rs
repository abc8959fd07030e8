//! Translates aggregations. The engine counts; the [`Shape`] says how the response presents the counts.

use serde_json::Value;

use super::dates::{self, Dates};
use super::error::Error;
use super::names;
use super::node::Node;
use crate::aggregate::{Aggregation, Interval, Kind};
use crate::limits::BUCKETS_MAX;
use crate::query::{Coordinate, Target};
use crate::time;

/// The levels of aggregations with buckets. The buckets of the last may contain metrics.
const BUCKET_LEVELS_MAX: usize = 2;

#[derive(Debug, Clone)]
pub(super) struct Shape {
    pub(super) name: String,
    pub(super) meta: Option<Value>,
    pub(super) form: Form,
    pub(super) children: Vec<Shape>,
}

#[derive(Debug, Clone)]
pub(super) enum Form {
    /// Each criterion of the order comes with whether it ascends.
    Terms {
        size: usize,
        hits_min: u64,
        order: Vec<(Criterion, bool)>,
    },
    Histogram {
        interval: Interval,
        hits_min: u64,
        bounds: [Option<i64>; 2],
        dates: Dates,
    },
    /// `dates` is present for the timestamp.
    Metric {
        metric: Metric,
        dates: Option<Dates>,
    },
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Criterion {
    Hits,
    Key,
    /// With the index of the child.
    Metric(usize, Metric),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Metric {
    Min,
    Max,
    Sum,
    Average,
    ValueCount,
}

impl Metric {
    const ALL: [Self; 5] = [Self::Min, Self::Max, Self::Sum, Self::Average, Self::ValueCount];

    pub(super) fn name(self) -> &'static str {
        ["min", "max", "sum", "avg", "value_count"][self as usize]
    }
}

/// Translates the `aggs` of a request or of an aggregation at this level.
pub(super) fn translate(parent: &Node<'_>, level: usize, now_ms: i64) -> Result<(Vec<Aggregation>, Vec<Shape>), Error> {
    let Some(all) = parent.get("aggs").or_else(|| parent.get("aggregations")) else { return Ok(Default::default()) };
    if parent.get("aggs").is_some() && parent.get("aggregations").is_some() {
        return Err(parent.error("has both [aggs] and [aggregations]"));
    }
    all.members()?.iter().map(|(name, node)| translate_one(name, node, level, now_ms)).collect()
}

fn translate_one(name: &str, node: &Node<'_>, level: usize, now_ms: i64) -> Result<(Aggregation, Shape), Error> {
    let (kind, options) = node.only_member(&["aggs", "aggregations", "meta"])?;
    let metric = Metric::ALL.into_iter().find(|metric| metric.name() == kind);
    if metric.is_none() && !["terms", "date_histogram"].contains(&kind) {
        return Err(options
            .error("is not supported; the aggregations are: date_histogram, terms, min, max, sum, avg, value_count"));
    }
    if metric.is_none() && level == BUCKET_LEVELS_MAX {
        return Err(options.error(format!("is too deep: buckets have at most {BUCKET_LEVELS_MAX} levels")));
    }
    let (children, child_shapes) = translate(node, level + 1, now_ms)?;
    let mut form = match metric {
        Some(_) if !children.is_empty() => return Err(options.error("cannot contain aggregations")),
        Some(metric) => {
            options.check_keys("field format", "")?;
            Form::Metric { metric, dates: Some(Dates::of(&options, now_ms)?) }
        }
        None if kind == "terms" => terms(&options, &child_shapes)?,
        None => histogram(&options, now_ms)?,
    };
    let target = names::field_of(&options)?.target;
    let kind = match &mut form {
        Form::Terms { .. } => Kind::Facet,
        Form::Histogram { interval, .. } => Kind::Histogram(*interval),
        Form::Metric { dates, .. } => {
            *dates = dates.filter(|_| target == Target::Position(Coordinate::Timestamp));
            Kind::Statistics
        }
    };
    let meta = node.get("meta").map(|meta| meta.value.clone());
    Ok((Aggregation { target, kind, children }, Shape { name: name.to_owned(), meta, form, children: child_shapes }))
}

fn terms(options: &Node<'_>, children: &[Shape]) -> Result<Form, Error> {
    let ignored = "shard_size shard_min_doc_count show_term_doc_count_error collect_mode execution_hint";
    options.check_keys("field size order min_doc_count", ignored)?;
    let mut order = Vec::new();
    for element in options.get("order").iter().flat_map(Node::elements).take(8) {
        let (key, direction) = element.only_member(&[])?;
        let metric = children.iter().enumerate().find_map(|(index, child)| match child.form {
            Form::Metric { metric, .. } if child.name == key.strip_suffix(".value").unwrap_or(key) => {
                Some(Criterion::Metric(index, metric))
            }
            _ => None,
        });
        let criterion = match key {
            "_count" => Criterion::Hits,
            "_key" | "_term" => Criterion::Key,
            _ => metric.ok_or_else(|| direction.error("must be _count, _key or a metric within this aggregation"))?,
        };
        order.push((criterion, direction.choice("asc", "desc")?));
    }
    if order.is_empty() {
        order.push((Criterion::Hits, false));
    }
    order.push((Criterion::Key, true));
    let size = options.read("size", Node::count)?.unwrap_or(10);
    if !(1..=BUCKETS_MAX).contains(&size) {
        return Err(options.error(format!("needs a [size] from 1 to {BUCKETS_MAX}")));
    }
    Ok(Form::Terms { size, hits_min: options.read("min_doc_count", Node::count)?.unwrap_or(1) as u64, order })
}

fn histogram(options: &Node<'_>, now_ms: i64) -> Result<Form, Error> {
    let supported =
        "field fixed_interval calendar_interval interval offset min_doc_count extended_bounds format time_zone";
    options.check_keys(supported, "keyed order")?;
    options.check_neutral("keyed", &["false"])?;
    options.check_neutral("order", &[r#"{"_key":"asc"}"#])?;
    let dates = Dates::of(options, now_ms)?;
    let offset_ms = options.read("offset", |node| {
        let text = node.text()?;
        text.parse()
            .ok()
            .or_else(|| dates::signed_duration_ms(&text))
            .ok_or_else(|| node.error("must be a duration such as +6h"))
    })?;
    let offset_ms = offset_ms.unwrap_or(0);
    let fixed = |text: &str| time::duration_ms(text).filter(|&ms| ms > 0).map(|ms| dates.fixed(ms, offset_ms));
    let calendar = |text: &str| dates.calendar_unit(text.strip_prefix('1').unwrap_or(text), offset_ms);
    let interval = match ["fixed_interval", "calendar_interval", "interval"].map(|key| options.get(key)) {
        [Some(node), None, None] => fixed(&node.text()?).ok_or_else(|| node.error("must be a duration such as 30s")),
        [None, Some(node), None] => {
            calendar(&node.text()?).ok_or_else(|| node.error("must be one unit, such as day or 1M"))
        }
        [None, None, Some(node)] => {
            let text = node.text()?;
            calendar(&text).or_else(|| fixed(&text)).ok_or_else(|| node.error("must be a duration or a unit"))
        }
        _ => Err(options.error("needs either [fixed_interval] or [calendar_interval]")),
    }?;
    let mut bounds = [None; 2];
    if let Some(node) = options.get("extended_bounds") {
        node.check_keys("min max", "")?;
        let time = |node: &Node<'_>| dates.parse(&node.text()?, false).ok_or_else(|| node.error("is not a date"));
        bounds = [node.read("min", time)?, node.read("max", time)?];
    }
    Ok(Form::Histogram {
        interval,
        hits_min: options.read("min_doc_count", Node::count)?.unwrap_or(0) as u64,
        bounds,
        dates,
    })
}
