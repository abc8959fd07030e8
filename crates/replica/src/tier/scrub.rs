//! Looks for lost and archived objects that no consumer reads. The leader of a partition lists its segments in turn.

use std::rc::Rc;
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
const SEGMENTS_PER_ROUND: usize = 400;

pub(super) async fn run(worker: Rc<Worker>) {
    let interval = worker.manager.settings.retention_check_interval.saturating_mul(CHECKS_PER_SWEEP);
    let (mut last_round, mut position) = (Instant::now(), None);
    loop {
        worker.pause(0).await;
        // The cause of one loss has often taken more, and the checks watch only the first.
        for log in worker.ended_losses.take() {
            scan(&worker, log, 0, usize::MAX).await;
        }
        if last_round.elapsed() >= interval {
            position = round(&worker, position).await;
            last_round = Instant::now();
        }
    }
}

/// Goes on at `position`, and returns the next one.
async fn round(worker: &Worker, position: Option<(LogId, Offset)>) -> Option<(LogId, Offset)> {
    let mut logs = Vec::from_iter(worker.manager.replicas().iter().map(|partition| partition.id));
    logs.sort_unstable();
    // A node that often restarts would otherwise never reach the last partitions.
    let (first, mut offset) = position.or_else(|| Some((*logs.get(random() as usize % logs.len().max(1))?, 0)))?;
    let before = logs.partition_point(|log| *log < first);
    logs.rotate_left(before);
    let mut left = SEGMENTS_PER_ROUND;
    for log in logs {
        let (count, next) = scan(worker, log, if log == first { offset } else { 0 }, left).await;
        (left, offset) = (left - count, next);
        if left == 0 {
            return Some((log, offset));
        }
    }
    Some((first, 0))
}

/// Looks at up to `limit` segments from `offset` on, until it finds a loss. Returns their number and the offset after them.
async fn scan(worker: &Worker, log: LogId, mut offset: Offset, limit: usize) -> (usize, Offset) {
    let led = worker.manager.partitions.partition(log).filter(|partition| partition.epoch_as_leader().is_some());
    let Some(tiered) = led.and_then(|partition| partition.tiered()) else { return (0, offset) };
    let mut count = 0;
    while let Some(segment) = tiered.log.segments_from(offset).next().filter(|_| count < limit) {
        (count, offset) = (count + 1, segment.end_offset);
        match missed_offset(worker, &tiered, segment).await {
            Ok(None) => {}
            Ok(Some(missed)) => {
                worker.checks.suspect(log, segment, missed);
                break;
            }
            // The other work on the store reports an outage.
            Err(error) => {
                debug!(partition = %log, "a tiered segment cannot be listed: {error}");
                break;
            }
        }
    }
    (count, offset)
}

async fn missed_offset(worker: &Worker, tiered: &Tiered, segment: &TieredSegment) -> Result<Option<Offset>, TierError> {
    if looks_whole(&worker.store, &tiered.directory, segment).await? {
        return Ok(None);
    }
    // Only the index tells which parts a segment has after a further upload.
    let loss = check(&worker.store, &tiered.directory, tiered.log.whole_check(segment), &worker.budget).await?;
    Ok(loss.map(|loss| loss.offset))
}
