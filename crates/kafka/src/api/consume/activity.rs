//! Answers the tagged field of ListOffsets with which the console asks for the activity of a partition.
//!
//! Only the count of recent records may read a file, and only in a partition that was written within the window.
//! A request for many partitions reads none.

use std::sync::Arc;

use chronik_replica::partition::Partition;
use chronik_replica::tier::{TierManager, TimestampSearch};
use chronik_runtime::clock::now_ms;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{Offset, TimestampMs};
use chronik_wire::{Activity, ActivityQuery};
use tokio::time::Instant;

/// A search by time takes about 0.1 ms. A request with more partitions than this gets estimates.
pub(super) const SEARCHED_PARTITIONS_MAX: usize = 1000;

/// Describes the records before `end_offset`. The size in the store is reported only with `shows_size`. Without `may_search`
/// the recent records are estimated.
pub(super) async fn describe(
    tier: &TierManager,
    partition: &Arc<Partition>,
    query: &ActivityQuery,
    end_offset: Offset,
    shows_size: bool,
    may_search: bool,
) -> Activity {
    let start_offset = partition.start_offset();
    let appended_ms = || partition.log.last_append_ms().or_else(|| partition.behind(end_offset - 1).since_ms);
    let last_append_ms = (start_offset < end_offset).then(appended_ms).flatten().map(|ms| ms.min(now_ms()));
    let since_ms = now_ms().saturating_sub(query.window_ms);
    let recent_records = match last_append_ms {
        _ if query.window_ms <= 0 => None,
        Some(ms) if ms >= since_ms => {
            let found = if may_search { search(tier, partition, since_ms, end_offset).await } else { None };
            Some(end_offset - found.unwrap_or_else(|| estimate(partition, since_ms, end_offset)))
        }
        _ => Some(0),
    };
    let (mut ages_ms, mut turns) = (Vec::with_capacity(query.offsets.len()), Turns::default());
    let mut lags = Vec::with_capacity(query.offsets.len());
    for offset in &query.offsets {
        let lag = partition.group_lag(*offset).await;
        ages_ms.push(i64::try_from(lag.age_ms).unwrap_or(i64::MAX));
        // The high watermark may have advanced since `end_offset` was read.
        let records = i64::try_from(lag.records).unwrap_or(i64::MAX).min(end_offset.saturating_sub(*offset).max(0));
        lags.push(lag.is_known.then_some(records));
        turns.step().await;
    }
    let store_bytes = i64::try_from(partition.tiered_log().bytes()).ok().filter(|_| shows_size);
    Activity { start_offset, store_bytes, last_append_ms, recent_records, ages_ms, lags }
}

/// Returns the first offset since a time, by the timestamps of the records; none if the producers write past or future times.
async fn search(
    tier: &TierManager,
    partition: &Partition,
    since_ms: TimestampMs,
    end_offset: Offset,
) -> Option<Offset> {
    let found = tier.find_by_time(partition, TimestampSearch::Since(since_ms), end_offset, Instant::now()).await;
    found.ok().flatten().filter(|record| record.timestamp_ms <= now_ms()).map(|record| record.offset)
}

/// Returns the first offset since a time, by the leader's estimate of the append times.
fn estimate(partition: &Partition, since_ms: TimestampMs, end_offset: Offset) -> Offset {
    let (mut low, mut high) = (partition.start_offset().min(end_offset), end_offset);
    while low < high {
        let middle = low + (high - low) / 2;
        match partition.behind(middle).since_ms.is_some_and(|ms| ms < since_ms) {
            true => low = middle + 1,
            false => high = middle,
        }
    }
    low
}
