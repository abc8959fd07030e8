//! Ends the partitions of a backup at the time of `--until`.

use std::collections::BTreeSet;

use chronik_tier::backup::{BackupError, Partition, Repository, Topic, first_after, has_earlier, has_marker_at};
use chronik_units::text::listed;
use chronik_units::time::rfc3339;

use super::earlier::{DISORDER_MS_MAX, IN_FLIGHT_MS_MAX};
use crate::budget::Budget;
use crate::error::Error;

/// The place at which `--until` ends a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    InTime,
    /// Much earlier records follow.
    BeforeEarlier,
    /// Records from just before that time follow, as from a second producer.
    InDisorder,
    /// The next record has a timestamp after its own backup, so it may have been written at any time.
    AtWrongTime,
}

/// Names the topics with these IDs, in which a producer's clock may have been ahead.
pub(super) fn ended_early(topics: &[Topic], ids: &BTreeSet<String>, until_ms: i64) -> Option<String> {
    let names = Vec::from_iter(topics.iter().filter(|topic| ids.contains(&topic.id)).map(|topic| topic.name.as_str()));
    (!names.is_empty()).then(|| {
        format!(
            "records of {} from before {} that follow one with a later timestamp: a later --until, or none, restores them",
            listed("topic", &names),
            rfc3339(until_ms)
        )
    })
}

/// Ends a partition before its first record or marker after `until_ms`. `point_ms` is the time of the backup.
pub(super) async fn cut(
    repository: &Repository,
    budget: &Budget,
    topic_id: &str,
    index: i32,
    partition: &mut Partition,
    (until_ms, point_ms): (i64, i64),
) -> Result<(String, End), Error> {
    let (early_ms, mut end) = (until_ms.saturating_sub(IN_FLIGHT_MS_MAX), End::InTime);
    for chunk in partition.chunks.iter().filter(|chunk| chunk.max_timestamp_ms > until_ms) {
        let key = chunk.key(topic_id, index);
        let _memory = budget.for_chunk(chunk.size_bytes).await;
        let bytes = repository.read_chunk(&key, chunk).await?;
        let found = first_after(&bytes, until_ms, partition.start_offset);
        if let Some(offset) = found.map_err(|error| BackupError::damaged(&key, error))? {
            let left_out = offset..partition.end_offset;
            let mut later = partition.chunks.iter().filter(|later| left_out.contains(&later.start_offset));
            let has_earlier_chunk = later.any(|later| (0..early_ms).contains(&later.max_timestamp_ms));
            // A marker has the server's time. The records after it were written later, whatever their timestamps are.
            if !left_out.is_empty() && !has_marker_at(&bytes, offset) {
                let impossible = first_after(&bytes, point_ms.saturating_add(DISORDER_MS_MAX), offset);
                if has_earlier_chunk || has_earlier(&bytes, early_ms, left_out.clone()) {
                    end = End::BeforeEarlier;
                } else if impossible.is_ok_and(|first| first == Some(offset)) {
                    end = End::AtWrongTime;
                } else if has_earlier(&bytes, until_ms, left_out) {
                    end = End::InDisorder;
                }
            }
            partition.end_offset = offset.min(partition.end_offset);
            break;
        }
    }
    partition.chunks.retain(|chunk| chunk.start_offset < partition.end_offset);
    Ok((topic_id.to_owned(), end))
}
