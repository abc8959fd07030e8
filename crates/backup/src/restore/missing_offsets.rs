//! Finds the offsets of a saved partition that have neither a record nor a marker.

use std::collections::BTreeSet;

use chronik_log::batch::batches;
use chronik_tier::backup::{BackupError, Chunk, Partition, Repository, first_after};

use crate::chain::is_damage;

/// Returns whether there is any. `place` is the topic's ID and the index of the partition.
pub(super) async fn has_gap(
    repository: &Repository,
    place: &(String, i32),
    saved: &Partition,
) -> Result<bool, BackupError> {
    for chunk in &saved.chunks {
        if count(repository, place, chunk, saved).await? > 0 {
            return Ok(true);
        }
    }
    Ok(saved.chunks.last().map_or(saved.start_offset, |last| last.end_offset) < saved.end_offset)
}

/// Returns whether the last offset is one.
pub(super) async fn ends_in_gap(
    repository: &Repository,
    (id, index): &(String, i32),
    saved: &Partition,
) -> Result<bool, BackupError> {
    let Some(last) = (saved.start_offset..saved.end_offset).next_back() else { return Ok(false) };
    let Some(chunk) = saved.chunks.last() else { return Ok(true) };
    let key = chunk.key(id, *index);
    let found = first_after(&repository.read_chunk(&key, chunk).await?, i64::MIN, last);
    Ok(found.map_err(|error| BackupError::damaged(&key, error))? != Some(last))
}

/// Returns whether there are more than in an `earlier` backup, as a restored topic has some from its beginning. It reads only the
/// chunks that the two do not share.
pub(super) async fn has_new_gap(
    repository: &Repository,
    place: &(String, i32),
    saved: &Partition,
    earlier: &Partition,
) -> Result<bool, BackupError> {
    let mut new_offsets = 0;
    for chunk in unshared(saved, earlier) {
        new_offsets += count(repository, place, chunk, saved).await?;
    }
    for chunk in unshared(earlier, saved) {
        if new_offsets <= 0 {
            break;
        }
        new_offsets -= match count(repository, place, chunk, saved).await {
            Err(error) if is_damage(&error) => 0,
            counted => counted?,
        };
    }
    Ok(new_offsets > 0)
}

fn unshared<'a>(own: &'a Partition, other: &'a Partition) -> impl Iterator<Item = &'a Chunk> {
    let shared = BTreeSet::from_iter(other.chunks.iter().map(|chunk| &chunk.checksum));
    own.chunks.iter().filter(move |chunk| !shared.contains(&chunk.checksum))
}

/// Counts those of a chunk within the bounds of `saved`. A batch that reaches over a bound counts whole.
async fn count(
    repository: &Repository,
    (id, index): &(String, i32),
    chunk: &Chunk,
    saved: &Partition,
) -> Result<i64, BackupError> {
    let (mut start, end) = (chunk.start_offset.max(saved.start_offset), chunk.end_offset.min(saved.end_offset));
    if start >= end {
        return Ok(0);
    }
    let (bytes, mut missing) = (repository.read_chunk(&chunk.key(id, *index), chunk).await?, 0);
    for batch in batches(&bytes).map_while(Result::ok).take_while(|batch| batch.base_offset() < end) {
        let batch_end = batch.last_offset().saturating_add(1);
        if batch_end > start {
            missing += batch_end - start.min(batch.base_offset()) - i64::from(batch.record_count());
            start = batch_end;
        }
    }
    Ok(missing + (end - start).max(0))
}
