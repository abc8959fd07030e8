//! Warns of restored records that retention deletes soon. They keep their timestamps.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, OffsetQuery};
use chronik_log::batch::batches;
use chronik_operations::offsets;
use chronik_tier::backup::{Partition, Topic};
use chronik_units::text::listed;
use chronik_units::time::now_ms;

use super::earlier::has_records;
use crate::configs::RETENTION;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::requests::patiently;

/// The time that an operator needs to use the records.
const SOON_MS: i64 = 3_600_000;
const DEFAULT_SEGMENT_BYTES: u64 = 1 << 30;

/// The times that the copy has found, by the IDs of the topics.
#[derive(Default)]
pub(super) struct Ages {
    /// They have batches that expire soon.
    pub(super) expiring: BTreeSet<String>,
    /// The newest timestamp of their batches in the journal.
    pub(super) newest_ms: BTreeMap<String, i64>,
}

/// Returns whether retention deletes a record with this timestamp now or soon.
pub(super) fn expires_soon(topic: &Topic, timestamp_ms: i64) -> bool {
    expires_by(topic, timestamp_ms, now_ms() + SOON_MS)
}

fn expires_by(topic: &Topic, timestamp_ms: i64, time_ms: i64) -> bool {
    let retention_ms = topic.retention.get("retention.ms").and_then(|value| value.parse::<i64>().ok());
    let limit_ms = retention_ms.filter(|ms| deletes(topic) && *ms >= 0).map_or(0, |ms| time_ms - ms);
    (1..limit_ms).contains(&timestamp_ms)
}

/// Without `--until`, the lost original of a whole cluster would have deleted expired records too. With `--set`, the operator has
/// chosen their retention.
pub(super) fn reports_expiry(options: &RestoreOptions, has_until: bool) -> bool {
    (!options.is_whole() || has_until) && options.set.iter().all(|(name, _)| name != "retention.ms")
}

/// Returns a line for the topics that the next check of retention empties. `in_tail` has their newest time in the journal.
pub(super) fn expired<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    until_ms: Option<i64>,
    in_tail: impl Fn(&Topic) -> Option<i64>,
) -> Option<String> {
    let is_expired = |topic: &&Topic| {
        let newest_ms = topic.chunks().map(|(_, chunk)| chunk.max_timestamp_ms).chain(in_tail(topic)).max();
        let newest_ms = newest_ms.map(|time_ms| time_ms.min(until_ms.unwrap_or(i64::MAX)));
        has_records(topic) && newest_ms.is_some_and(|time_ms| expires_by(topic, time_ms, now_ms()))
    };
    let names = Vec::from_iter(topics.filter(is_expired).map(|topic| topic.name.as_str()));
    (!names.is_empty()).then(|| {
        format!(
            "all records of {} from the next check of retention on, because they have expired: to keep them, restore into a \
             new topic with --set retention.ms=-1",
            listed("topic", &names)
        )
    })
}

/// Returns whether the chunks of a partition exceed `retention.bytes` by a segment, which retention then deletes.
pub(super) fn is_oversized(topic: &Topic) -> bool {
    let bytes = |name: &str| topic.retention.get(name).or(topic.configs.get(name))?.parse::<u64>().ok();
    let Some(kept_bytes) = bytes("retention.bytes").filter(|_| deletes(topic)) else { return false };
    let bytes_max = kept_bytes.saturating_add(bytes("segment.bytes").unwrap_or(DEFAULT_SEGMENT_BYTES));
    topic.partitions.iter().any(|saved| {
        let whole = saved.chunks.iter().filter(|chunk| chunk.start_offset >= saved.start_offset);
        whole.map(|chunk| chunk.size_bytes).sum::<u64>() >= bytes_max
    })
}

fn deletes(topic: &Topic) -> bool {
    topic.retention.get("cleanup.policy").is_some_and(|policy| policy.contains("delete"))
}

/// Returns the timestamp of the oldest batch that `partition` gets from `chunk`, or `i64::MAX`.
pub(super) fn oldest_batch_ms(chunk: &[u8], partition: &Partition) -> i64 {
    let restored = batches(chunk).map_while(Result::ok).filter(|batch| {
        !batch.is_control()
            && batch.last_offset() >= partition.start_offset
            && batch.base_offset() < partition.end_offset
    });
    restored.map(|batch| batch.max_timestamp()).filter(|time_ms| *time_ms > 0).min().unwrap_or(i64::MAX)
}

/// `remedy` completes "to keep them,".
pub(super) fn warn<'a>(topics: impl Iterator<Item = &'a Topic>, remedy: &str, observer: &dyn Observer) {
    let names = Vec::from_iter(topics.map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        observer.remark(&format!(
            "warning: {}: retention will delete restored records within an hour; to keep them, {remedy}",
            listed("topic", &names)
        ));
    }
}

/// Names the topics that `--set` makes compacted.
pub(super) fn warn_of_compaction(options: &RestoreOptions, topics: &[Topic], observer: &dyn Observer) {
    let compacts = options.set.iter().any(|(name, value)| name == "cleanup.policy" && value.contains("compact"));
    let changed = topics.iter().filter(|topic| compacts && !topic.is_compacted());
    let names = Vec::from_iter(changed.map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        let names = listed("topic", &names);
        observer.remark(&format!(
            "warning: {names}: compaction will remove the earlier values of each key, and all records without a key"
        ));
    }
}

/// Names the topics that have lost records to retention before they open. Returns that as a line for `Summary::lacks` if `--set`
/// has chosen another retention, which may have come too late for the records of an earlier run.
pub(super) async fn check_starts(
    options: &RestoreOptions,
    cluster: &Cluster,
    (topics, created): (&[Topic], &[chronik_client::Topic]),
    observer: &dyn Observer,
) -> Result<Option<String>, Error> {
    let starts = patiently(cluster, async || Ok(offsets(cluster, created, OffsetQuery::EARLIEST).await?)).await?;
    let is_shortened = |topic: &&Topic| {
        (0..).zip(&topic.partitions).any(|(index, saved)| starts[&(topic.name.clone(), index)] > saved.start_offset)
    };
    let names = Vec::from_iter(topics.iter().filter(is_shortened).map(|topic| topic.name.as_str()));
    if names.is_empty() {
        return Ok(None);
    }
    let line = format!(
        "the first records of {}, which retention has deleted during the restore: to keep them, restore into a new topic with \
         --set retention.ms=-1 --set retention.bytes=-1",
        listed("topic", &names)
    );
    if options.set.iter().any(|(name, _)| RETENTION.contains(&name.as_str())) {
        return Ok(Some(line));
    }
    observer.remark(&format!("warning: the cluster lacks {line}"));
    Ok(None)
}
