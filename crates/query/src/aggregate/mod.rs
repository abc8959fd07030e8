//! Facets, histograms and statistics over all hits of a search.

mod collect;
mod interval;
mod tally;

pub(crate) use self::collect::Collector;
pub(crate) use self::interval::Interval;
pub(crate) use self::tally::{Bucket, Statistics};
pub use self::tally::{Tally, Value};
use crate::glob::Glob;
use crate::query::{Coordinate, Expr, Query, Target, Test};

/// A summary that a request asks for. It makes the search read every hit.
#[derive(Debug, Clone)]
pub struct Aggregation {
    pub(crate) target: Target,
    pub(crate) kind: Kind,
    /// The aggregations within each bucket.
    pub(crate) children: Vec<Aggregation>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Facet,
    Histogram(Interval),
    Statistics,
}

impl Aggregation {
    /// Counts the hits for each value of a field, which is named as in a query.
    pub fn facet(field: &str) -> Self {
        Self { target: Target::named(field), kind: Kind::Facet, children: Vec::new() }
    }

    /// Counts the hits by their timestamps. Without an interval, it takes the shortest round one with at most 120 bars.
    pub fn histogram(interval_ms: Option<i64>) -> Self {
        let interval =
            interval_ms.map_or(Interval::Automatic, |ms| Interval::Fixed { length_ms: ms.max(1), shift_ms: 0 });
        Self { target: Target::Position(Coordinate::Timestamp), kind: Kind::Histogram(interval), children: Vec::new() }
    }

    /// Returns the number of aggregations, with those within them.
    pub(crate) fn count(all: &[Self]) -> usize {
        all.iter().map(|aggregation| 1 + Self::count(&aggregation.children)).sum()
    }
}

impl Query {
    /// Returns the query for the records that a facet of `field` has counted for `value`.
    pub fn of_facet(field: &str, value: &Value) -> Self {
        let equals = |field, bytes: &[u8]| Expr::Content(field, Test::whole(Glob::literal(bytes), false));
        let root = match (Target::named(field), value) {
            (Target::Content(field), Value::Text(bytes)) => equals(field, bytes),
            (Target::Content(field), other) => equals(field, other.to_string().as_bytes()),
            (Target::Position(coordinate), Value::Time(time_ms)) => Expr::Position(coordinate, *time_ms..=*time_ms),
            (Target::Position(coordinate), other) => {
                other.to_string().parse().map_or(Expr::NOTHING, |number| Expr::Position(coordinate, number..=number))
            }
        };
        Self { root, warnings: Vec::new() }
    }
}
