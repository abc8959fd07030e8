//! Looks for lost, damaged and archived objects that no consumer reads. The leader of a partition takes its segments in turn.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::TieredSegment;
use chronik_tier::segment::{TierError, check, looks_whole};
use tracing::debug;

use super::collect::CHECKS_PER_SWEEP;
use super::random;
use super::thread::Worker;
use crate::tier_cache::Tiered;

/// A bucket charges for each listing. With the default sizes and times, a node looks at 10 TiB a day.
const LISTINGS_PER_ROUND: u64 = 400;
/// With the default times, a node reads 1.3 TiB a week.
const READ_BYTES_PER_ROUND: u64 = 8 << 30;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    Listing,
    /// For a directory, whose files have no checksums of their own.
    Reading,
}

type Position = (LogId, Offset);

pub(super) async fn run(worker: Rc<Worker>) {
    let interval = worker.manager.settings.retention_check_interval.saturating_mul(CHECKS_PER_SWEEP);
    let (mut last_round, mut listed, mut read) = (Instant::now(), None, None);
    loop {
        worker.pause(0).await;
        // The cause of one loss has often taken more, and the checks watch only the first.
        for log in worker.ended_losses.take() {
            scan(&worker, (log, 0), Depth::Listing, u64::MAX).await;
        }
        if last_round.elapsed() >= interval {
            listed = round(&worker, listed, Depth::Listing, LISTINGS_PER_ROUND).await;
            if worker.store.is_directory() {
                read = round(&worker, read, Depth::Reading, READ_BYTES_PER_ROUND).await;
            }
            last_round = Instant::now();
        }
    }
}

/// Goes on at `position` until it has used up the listings or bytes that are `left`, and returns the next position.
async fn round(worker: &Worker, position: Option<Position>, depth: Depth, mut left: u64) -> Option<Position> {
    let mut logs = Vec::from_iter(worker.manager.replicas().iter().map(|partition| partition.id));
    logs.sort_unstable();
    // A node that often restarts would otherwise never reach the last partitions.
    let (first, offset) = position.or_else(|| Some((*logs.get(random() as usize % logs.len().max(1))?, 0)))?;
    let before = logs.partition_point(|log| *log < first);
    logs.rotate_left(before);
    for log in logs {
        let next_offset;
        (left, next_offset) = scan(worker, (log, if log == first { offset } else { 0 }), depth, left).await;
        if left == 0 {
            return Some((log, next_offset));
        }
    }
    Some((first, 0))
}

/// Looks at the segments of a partition until it finds a loss. Returns what is `left` then, and the offset after them.
async fn scan(worker: &Worker, (log, mut offset): Position, depth: Depth, mut left: u64) -> (u64, Offset) {
    let led = worker.manager.partitions.partition(log).filter(|partition| partition.epoch_as_leader().is_some());
    let Some(tiered) = led.and_then(|partition| partition.tiered()) else { return (left, offset) };
    while let Some(segment) = tiered.log.segments_from(offset).next().filter(|_| left > 0) {
        (left, offset) =
            (left.saturating_sub(if depth == Depth::Reading { segment.bytes } else { 1 }), segment.end_offset);
        match missed_offset(worker, &tiered, segment, depth).await {
            Ok(None) => {}
            Ok(Some(missed)) => {
                worker.checks.suspect(log, segment, missed);
                break;
            }
            // The other work on the store reports an outage.
            Err(error) => {
                debug!(partition = %log, "a tiered segment cannot be checked: {error}");
                break;
            }
        }
    }
    (left, offset)
}

async fn missed_offset(
    worker: &Worker,
    tiered: &Tiered,
    segment: &TieredSegment,
    depth: Depth,
) -> Result<Option<Offset>, TierError> {
    if depth == Depth::Listing && looks_whole(&worker.store, &tiered.directory, segment).await? {
        return Ok(None);
    }
    // Only the index tells which parts a segment has after a further upload.
    let (directory, budget, wanted) =
        (Arc::clone(&tiered.directory), Arc::clone(&worker.budget), tiered.log.whole_check(segment));
    let loss = worker.uploader.run(|store| async move { check(&store, &directory, wanted, &budget).await }).await?;
    Ok(loss.map(|loss| loss.offset))
}
