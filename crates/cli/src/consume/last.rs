//! The last N records of several partitions together, by their time.
//!
//! How many records a range of offsets holds is known only when it was read: compaction and transactions leave gaps, and
//! most may not be wanted. So each partition is read from further and further back, until it has N or begins.

use std::collections::{BTreeMap, VecDeque};
use std::panic::resume_unwind;

use chronik_client::Cluster;
use chronik_client::consumer::{Consumer, Cursor, Event, Isolation};
use chronik_operations::position::Position;
use tokio::task::spawn_blocking;

use super::range::{self, Partition, Wanted};
use crate::connection::Failure;
use crate::record_text::consume::lines::{Kept, Lines, keep_last, merge};

/// State of a partition: all chosen records since `from`, the last N at most.
#[derive(Debug)]
struct Tail {
    start: i64,
    from: i64,
    step: i64,
    records: VecDeque<Kept>,
}

/// Returns the printed records in the order in which they are to stand; none if a schema could not be fetched.
pub(super) async fn last(
    cluster: &Cluster,
    partitions: &[Partition],
    mut lines: Lines,
    isolation: Isolation,
    count: usize,
) -> Result<Option<Vec<Vec<u8>>>, Failure> {
    let whole = Wanted { from: Position::Start, to: None, stops_at_end: true };
    let bounds = range::bounds(cluster, partitions, whole).await?;
    let tail = |start, end| Tail { start, from: end, step: count as i64, records: VecDeque::new() };
    let mut tails: BTreeMap<Partition, Tail> =
        bounds.into_iter().map(|(partition, bounds)| (partition, tail(bounds.start, bounds.end))).collect();
    loop {
        let cursors: Vec<Cursor> =
            tails.iter_mut().filter_map(|(partition, tail)| tail.step_back(partition, count)).collect();
        if cursors.is_empty() {
            return Ok(Some(merge(tails.into_values().map(|tail| tail.records).collect(), count)));
        }
        let mut found: BTreeMap<Partition, VecDeque<Kept>> = BTreeMap::new();
        let mut consumer = Consumer::new(cluster, isolation, cursors);
        while let Some(event) = consumer.next().await? {
            let Event::Records(fetched) = event else { continue };
            let partition = (fetched.topic.to_string(), fetched.partition);
            let mut kept = found.remove(&partition).unwrap_or_default();
            // A decoder waits for schemas that this thread fetches.
            let task = spawn_blocking(move || (lines.append_last(&fetched, &mut kept, count), lines, kept));
            let read;
            (read, lines, kept) = task.await.unwrap_or_else(|error| resume_unwind(error.into_panic()));
            if read.map_err(|error| super::failure::of_batch(&partition.0, partition.1, &error))?.is_err() {
                return Ok(None);
            }
            found.insert(partition, kept);
        }
        for (partition, records) in found {
            tails.get_mut(&partition).expect("it was asked for").put_before(records, count);
        }
    }
}

impl Tail {
    /// Moves back to where there may be enough records; none if there are, or the log begins here.
    fn step_back(&mut self, partition: &Partition, count: usize) -> Option<Cursor> {
        if self.records.len() >= count || self.from <= self.start {
            return None;
        }
        let until = self.from;
        self.from = until.saturating_sub(self.step).max(self.start);
        self.step = self.step.saturating_mul(4).max(1000);
        Some(Cursor::new(partition.0.as_str().into(), partition.1, self.from, Some(until)))
    }

    fn put_before(&mut self, mut earlier: VecDeque<Kept>, count: usize) {
        earlier.append(&mut self.records);
        keep_last(&mut earlier, count);
        self.records = earlier;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(times: &[i64]) -> VecDeque<Kept> {
        times.iter().map(|time| (*time, time.to_string().into_bytes())).collect()
    }

    fn merged(partitions: &[&[i64]], count: usize) -> String {
        let lines = merge(partitions.iter().map(|times| partition(times)).collect(), count);
        lines.into_iter().map(|line| String::from_utf8(line).unwrap()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_latest_of_all_partitions_come_in_their_order() {
        assert_eq!(merged(&[&[1, 4, 7], &[2, 3, 9], &[]], 4), "3 4 7 9");
        assert_eq!(merged(&[&[1, 4], &[2]], 9), "1 2 4");
        assert_eq!(merged(&[&[9, 1], &[5]], 2), "1 5", "each partition is taken from its end, whatever its times");
        assert_eq!(merged(&[&[1]], 0), "");
    }

    #[test]
    fn a_partition_is_read_from_further_back_until_it_has_enough() {
        let mut tail = Tail { start: 5, from: 20_000, step: 10, records: VecDeque::new() };
        let name = ("t".to_owned(), 0);
        for expected in [19_990, 18_990, 14_990, 5] {
            assert!(tail.step_back(&name, 10).is_some());
            assert_eq!(tail.from, expected);
            tail.put_before(partition(&[expected, expected + 1]), 10);
        }
        assert!(tail.step_back(&name, 10).is_none(), "the log begins here");
        assert_eq!(tail.records.front().map(|(time, _)| *time), Some(5));
        tail.from = 100;
        assert!(tail.step_back(&name, 8).is_none(), "there are enough");
    }
}
