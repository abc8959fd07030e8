//! Arithmetic on ranges of offsets.

use std::ops::Range;

pub(crate) fn intersection(left: &Range<i64>, right: &Range<i64>) -> Range<i64> {
    let start = left.start.max(right.start);
    start..left.end.min(right.end).max(start)
}

/// Returns the smallest range that contains both.
pub(crate) fn hull(left: &Range<i64>, right: &Range<i64>) -> Range<i64> {
    match (left.is_empty(), right.is_empty()) {
        (true, _) => right.clone(),
        (_, true) => left.clone(),
        _ => left.start.min(right.start)..left.end.max(right.end),
    }
}

/// Returns the parts of `range` outside `holes`, which are in order and do not overlap.
pub(crate) fn without(mut range: Range<i64>, holes: &[Range<i64>]) -> Vec<Range<i64>> {
    let mut parts = Vec::new();
    let (first, end) = (holes.partition_point(|hole| hole.end <= range.start), range.end);
    for hole in holes[first..].iter().take_while(|hole| hole.start < end) {
        parts.push(range.start..hole.start);
        range.start = range.start.max(hole.end);
    }
    parts.push(range);
    parts.retain(|part| !part.is_empty());
    parts
}

pub(crate) fn single(offset: i64) -> Range<i64> {
    offset..offset.saturating_add(1)
}
