//! From positions to the offsets of each partition.

use std::collections::BTreeMap;

use chronik_client::{Cluster, ClusterError, OffsetQuery};
use chronik_operations::position::Position;

/// A partition, by topic and index.
pub(super) type Partition = (String, i32);

/// The part of a partition that is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) from: i64,
    /// None if reading goes on and on.
    pub(super) until: Option<i64>,
    /// The offset that was asked for, where the log does not hold it.
    pub(super) missed: Option<i64>,
    /// The end that was asked for, where the log ends before it. Reading stops at the end of the log.
    pub(super) short_of: Option<i64>,
}

/// The parts of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) from: Position,
    pub(super) to: Option<Position>,
    /// No record is waited for.
    pub(super) stops_at_end: bool,
}

/// The offsets of a log: its first and next one, and those of the times that were asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) start: i64,
    pub(super) end: i64,
    from_time: Option<i64>,
    to_time: Option<i64>,
}

impl Wanted {
    fn range(&self, bounds: Bounds) -> Range {
        let Bounds { start, end, .. } = bounds;
        let asked = self.from.offset(start, end, bounds.from_time);
        let from = asked.clamp(start, end.max(start));
        let to = self.to.map(|to| to.offset(start, end, bounds.to_time));
        let until = to.map(|to| to.min(end)).or(self.stops_at_end.then_some(end));
        let short_of = to.filter(|to| *to > end && !self.stops_at_end);
        Range { from, until, missed: (asked != from).then_some(asked), short_of }
    }
}

/// Asks the leaders for the offsets of these partitions.
pub(super) async fn ranges(
    cluster: &Cluster,
    partitions: &[Partition],
    wanted: Wanted,
) -> Result<BTreeMap<Partition, Range>, ClusterError> {
    let bounds = bounds(cluster, partitions, wanted).await?;
    Ok(bounds.into_iter().map(|(partition, bounds)| (partition, wanted.range(bounds))).collect())
}

pub(super) async fn bounds(
    cluster: &Cluster,
    partitions: &[Partition],
    wanted: Wanted,
) -> Result<BTreeMap<Partition, Bounds>, ClusterError> {
    let starts = offsets(cluster, partitions, Some(OffsetQuery::EARLIEST)).await?;
    let ends = offsets(cluster, partitions, Some(OffsetQuery::LATEST)).await?;
    let from_times = offsets(cluster, partitions, query(Some(wanted.from))).await?;
    let to_times = offsets(cluster, partitions, query(wanted.to)).await?;
    let of = |offsets: &BTreeMap<Partition, i64>, partition| offsets.get(partition).copied();
    let bounds = partitions.iter().map(|partition| {
        let bounds = Bounds {
            start: of(&starts, partition).unwrap_or_default(),
            end: of(&ends, partition).unwrap_or_default(),
            from_time: of(&from_times, partition),
            to_time: of(&to_times, partition),
        };
        (partition.clone(), bounds)
    });
    Ok(bounds.collect())
}

/// Only a time has to be looked up.
fn query(position: Option<Position>) -> Option<OffsetQuery> {
    match position? {
        Position::Time { timestamp_ms } => Some(OffsetQuery::at(timestamp_ms)),
        _ => None,
    }
}

async fn offsets(
    cluster: &Cluster,
    partitions: &[Partition],
    query: Option<OffsetQuery>,
) -> Result<BTreeMap<Partition, i64>, ClusterError> {
    let Some(query) = query else { return Ok(BTreeMap::new()) };
    let wanted = partitions.iter().map(|partition| (partition.clone(), query)).collect();
    let mut found = BTreeMap::new();
    for (partition, listed) in cluster.offsets(wanted).await {
        found.extend(listed?.offset.map(|offset| (partition, offset)));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_operations::position::PositionRange;

    /// A log from 10 to 20, in which the times that are asked for are at 13 and 17.
    fn range(text: &str, stops_at_end: bool) -> (i64, Option<i64>, Option<i64>) {
        let PositionRange { from, to } = text.parse().unwrap();
        let wanted = Wanted { from: from.unwrap_or(Position::Start), to, stops_at_end };
        let range = wanted.range(Bounds { start: 10, end: 20, from_time: Some(13), to_time: Some(17) });
        (range.from, range.until, range.missed)
    }

    #[test]
    fn positions_become_offsets_of_the_log() {
        for (text, expected) in [
            ("start", (10, None, None)),
            ("end", (20, None, None)),
            ("-3", (17, None, None)),
            ("-3:end", (17, Some(20), None)),
            ("12:15", (12, Some(15), None)),
            (":end", (10, Some(20), None)),
            ("15:25", (15, Some(20), None)),
            ("@2026-12-20:@2026-12-21", (13, Some(17), None)),
            ("5", (10, None, Some(5))),
            ("25", (20, None, Some(25))),
        ] {
            assert_eq!(range(text, false), expected, "{text}");
        }
    }

    #[test]
    fn an_end_beyond_the_log_is_noted_unless_the_command_stops_there_anyway() {
        let short_of = |stops_at_end| {
            let wanted = Wanted { from: Position::Offset(15), to: Some(Position::Offset(25)), stops_at_end };
            wanted.range(Bounds { start: 10, end: 20, from_time: None, to_time: None }).short_of
        };
        assert_eq!((short_of(false), short_of(true)), (Some(25), None));
    }

    #[test]
    fn a_command_that_stops_waits_for_no_record() {
        assert_eq!(range("start", true), (10, Some(20), None));
        assert_eq!(range("15:25", true), (15, Some(20), None));
        assert_eq!(range("12:15", true), (12, Some(15), None));
    }
}
