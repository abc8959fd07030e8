//! Warns of restored records that retention deletes soon. They keep their timestamps.

use std::collections::BTreeMap;

use chronik_client::{Cluster, OffsetQuery};
use chronik_log::batch::batches;
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::offsets;
use chronik_state::backup::sources::ENTRY_MARK;
use chronik_state::backup::{LINEAGE_CONFIG, RESTORE_CONFIG};
use chronik_state::link::{MIRROR_CONFIG, ORIGIN_CONFIG};
use chronik_tier::backup::{Partition, Topic};
use chronik_units::text::listed;

use super::earlier::has_records;
use crate::configs::RETENTION;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::requests::patiently;

/// The time that an operator needs to use the records.
const SOON_MS: i64 = 3_600_000;
const DEFAULT_SEGMENT_BYTES: u64 = 1 << 30;

/// The times and sizes that the copy has found, by the IDs of the topics.
#[derive(Default)]
pub(super) struct Ages {
    /// The oldest timestamp of their restored batches.
    pub(super) oldest_ms: BTreeMap<String, i64>,
    /// The newest one.
    pub(super) newest_ms: BTreeMap<String, i64>,
    /// The size of their largest partition.
    pub(super) bytes_max: BTreeMap<String, u64>,
}

/// Returns whether retention deletes a record with this timestamp now or soon.
pub(super) fn expires_soon(topic: &Topic, timestamp_ms: i64, now_ms: i64) -> bool {
    expires_by(topic, timestamp_ms, now_ms.saturating_add(SOON_MS))
}

fn expires_by(topic: &Topic, timestamp_ms: i64, time_ms: i64) -> bool {
    let retention_ms = topic.retention.get("retention.ms").and_then(|value| value.parse::<i64>().ok());
    let limit_ms = retention_ms.filter(|ms| deletes(topic) && *ms >= 0).map_or(0, |ms| time_ms - ms);
    (1..limit_ms).contains(&timestamp_ms)
}

/// Without `--until`, the lost original of a whole cluster would have deleted expired records too.
pub(super) fn reports_expiry(options: &RestoreOptions, has_until: bool) -> bool {
    !options.is_whole() || has_until
}

/// Returns a line for the topics that the next check of retention empties. No record of a topic is newer than its `newest_ms`.
pub(super) fn expired<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    (until_ms, now_ms): (Option<i64>, i64),
    newest_ms: impl Fn(&Topic) -> Option<i64>,
) -> Option<String> {
    let is_expired = |topic: &&Topic| {
        let newest_ms = newest_ms(topic);
        let newest_ms = newest_ms.map(|time_ms| time_ms.min(until_ms.unwrap_or(i64::MAX)));
        has_records(topic) && newest_ms.is_some_and(|time_ms| expires_by(topic, time_ms, now_ms))
    };
    let expired = Vec::from_iter(topics.filter(is_expired));
    let names = Vec::from_iter(expired.iter().map(|topic| topic.name.as_str()));
    expired.first().map(|first| {
        format!(
            "all records of {} from the next check of retention on, because they have expired: to keep them, restore into a \
             new topic with {} --set retention.ms=-1",
            listed("topic", &names),
            source_options(first)
        )
    })
}

/// Returns the options that choose the same point again. The restored topic may itself be in a later one.
fn source_options(topic: &Topic) -> &str {
    let label = topic.configs.get(RESTORE_CONFIG).and_then(|label| label.split_once(' ')).map_or("", |(_, rest)| rest);
    label.split(ENTRY_MARK).next().unwrap_or_default()
}

/// Returns whether the chunks of a partition exceed `retention.bytes` by a segment, which retention then deletes.
pub(super) fn is_oversized(topic: &Topic) -> bool {
    let segment_bytes = topic.configs.get("segment.bytes").and_then(|bytes| bytes.parse().ok());
    let bytes = topic.partitions.iter().map(chunk_bytes).max().unwrap_or(0);
    exceeds_size(topic, bytes, segment_bytes.unwrap_or(DEFAULT_SEGMENT_BYTES))
}

/// Returns the other topics that do so with their records from the journal, or with the cluster's size of segments.
pub(super) async fn found_oversized<'a>(
    cluster: &Cluster,
    topics: &'a [Topic],
    ages: &Ages,
) -> Result<Vec<&'a Topic>, Error> {
    let bytes = |topic: &Topic| ages.bytes_max.get(&topic.id).copied().unwrap_or(0);
    let is_large = |topic: &&Topic| exceeds_size(topic, bytes(topic), 0) && !is_oversized(topic);
    let large = Vec::from_iter(topics.iter().filter(is_large));
    let names = Vec::from_iter(large.iter().map(|topic| topic.name.as_str()));
    let described = patiently(cluster, async || Ok(configs::describe(cluster, TOPIC, &names).await?)).await?;
    let sizes = described.into_iter().map(|found| found.ok()?.effective.get("segment.bytes")?.parse().ok());
    let is_found =
        |(topic, size): &(&Topic, Option<u64>)| size.is_some_and(|size| exceeds_size(topic, bytes(topic), size));
    Ok(large.into_iter().zip(sizes).filter(is_found).map(|(topic, _)| topic).collect())
}

fn exceeds_size(topic: &Topic, bytes: u64, segment_bytes: u64) -> bool {
    let kept_bytes = topic.retention.get("retention.bytes").or(topic.configs.get("retention.bytes"));
    let kept_bytes = kept_bytes.and_then(|bytes| bytes.parse::<u64>().ok()).filter(|_| deletes(topic));
    kept_bytes.is_some_and(|kept_bytes| bytes >= kept_bytes.saturating_add(segment_bytes))
}

/// Returns the size of the chunks that lie above the start of a partition.
pub(super) fn chunk_bytes(saved: &Partition) -> u64 {
    saved.chunks.iter().filter(|chunk| chunk.start_offset >= saved.start_offset).map(|chunk| chunk.size_bytes).sum()
}

/// A restored mirror has no retention of its own. In a backup, a mirror follows that of its source.
fn deletes(topic: &Topic) -> bool {
    let is_restored_mirror =
        topic.configs.contains_key(RESTORE_CONFIG) && topic.link_configs.contains_key(MIRROR_CONFIG);
    !is_restored_mirror && topic.retention.get("cleanup.policy").is_some_and(|policy| policy.contains("delete"))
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

/// Returns the timestamp of the newest one, markers included.
pub(super) fn newest_batch_ms(chunk: &[u8], partition: &Partition) -> Option<i64> {
    let restored = batches(chunk).map_while(Result::ok).filter(|batch| batch.base_offset() < partition.end_offset);
    restored.map(|batch| batch.max_timestamp()).max()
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

/// The same for a restore that has filled the topics already, or takes no options. `config` is the retention that applies.
pub(super) fn warn_after_copy(topics: &[&Topic], config: &str, observer: &dyn Observer) {
    let Some(first) = topics.first() else { return };
    let source = source_options(first);
    let remedy =
        format!("set {config}=-1 on the topic now, or restore into a new topic with {source} --set {config}=-1");
    warn(topics.iter().copied(), &remedy, observer);
}

/// Warns of the topics of [`found_oversized`]. The leaders of a compacted one do not always wait for its compaction.
pub(super) fn warn_of_size(topics: Vec<&Topic>, observer: &dyn Observer) {
    let (compacted, others): (Vec<_>, Vec<_>) = topics.into_iter().partition(|topic| topic.is_compacted());
    warn_after_copy(&others, "retention.bytes", observer);
    if !compacted.is_empty() {
        observer.remark(&format!(
            "warning: {}: the restored records exceed retention.bytes until they are compacted. Retention does not wait for that \
             on a nearly full disk, without the log cleaner, on a node of version 0.20.5 or earlier, or without {LINEAGE_CONFIG}: then set retention.bytes=-1 \
             on the topic now",
            listed("topic", &Vec::from_iter(compacted.iter().map(|topic| topic.name.as_str())))
        ));
    }
}

/// Warns that a mirror starts where its source does, which undoes a restore from before a deletion there.
pub(super) fn warn_of_mirrors(topics: &[Topic], observer: &dyn Observer) {
    let is_copied =
        |topic: &Topic| topic.link_configs.contains_key(MIRROR_CONFIG) && !topic.configs.contains_key(ORIGIN_CONFIG);
    let mirrors = topics.iter().filter(|topic| is_copied(topic) && has_records(topic));
    let names = Vec::from_iter(mirrors.map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        observer.remark(&format!(
            "warning: {}: the link will delete the restored records that its source has deleted; to keep them, restore with \
             --prefix",
            listed("mirror", &names)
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
/// has chosen another retention, which may have come too late for the records of an earlier run. So it does for a compacted topic,
/// whose original had these records.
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
    let Some(first) = topics.first().filter(|_| !names.is_empty()) else { return Ok(None) };
    let line = format!(
        "the first records of {}, which retention has deleted during the restore: to keep them, restore into a new topic with \
         {} --set retention.ms=-1 --set retention.bytes=-1",
        listed("topic", &names),
        source_options(first)
    );
    let has_lost_keys = topics.iter().filter(is_shortened).any(Topic::is_compacted);
    if has_lost_keys || options.set.iter().any(|(name, _)| RETENTION.contains(&name.as_str())) {
        return Ok(Some(line));
    }
    observer.remark(&format!("warning: the cluster lacks {line}"));
    Ok(None)
}
