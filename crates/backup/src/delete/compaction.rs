//! Tells whether compaction has begun between two backups, perhaps by mistake. The later one then stands for no records of the earlier.

use std::collections::BTreeMap;

use chronik_log::batch::batches;
use chronik_tier::backup::{Chunk, Partition, Repository, Topic};

use crate::chain::is_damage;
use crate::error::Error;

/// Returns the names of the `earlier` topics that have a [newly compacted](is_newly_compacted) partition among the `later` ones.
pub(super) async fn newly_compacted<'a>(
    later: &[Topic],
    earlier: &'a [Topic],
    repository: &Repository,
) -> Result<Vec<&'a str>, Error> {
    let (later, mut names) = (BTreeMap::from_iter(later.iter().map(|topic| (&topic.id, topic))), Vec::new());
    for topics @ (_, topic) in earlier.iter().filter_map(|topic| Some((*later.get(&topic.id)?, topic))) {
        for index in 0..topic.partitions.len() {
            if is_newly_compacted(topics, index, repository).await? {
                names.push(topic.name.as_str());
                break;
            }
        }
    }
    Ok(names)
}

/// Returns whether compaction may have removed records of a partition, at offsets that both topics have, although the `earlier`
/// one was not compacted.
pub(super) async fn is_newly_compacted(
    (later, earlier): (&Topic, &Topic),
    index: usize,
    repository: &Repository,
) -> Result<bool, Error> {
    let Some(partitions @ (kept, deleted)) = later.partitions.get(index).zip(earlier.partitions.get(index)) else {
        return Ok(false);
    };
    let has_common_offsets = deleted.chunks.last().is_some_and(|last| last.end_offset > kept.start_offset);
    Ok(has_common_offsets
        && !earlier.is_compacted()
        && (later.is_compacted() || has_fewer_bytes((&later.id, index as i32), partitions, repository).await?))
}

/// Returns whether the `kept` partition is smaller at the offsets that both have.
async fn has_fewer_bytes(
    (topic_id, index): (&str, i32),
    (kept, deleted): (&Partition, &Partition),
    repository: &Repository,
) -> Result<bool, Error> {
    let is_within = |chunk: &&Chunk| kept.start_offset <= chunk.start_offset && chunk.end_offset <= kept.end_offset;
    let within = Vec::from_iter(deleted.chunks.iter().filter(is_within));
    let Some((first, last)) = within.first().zip(within.last()) else { return Ok(false) };
    let mut kept_bytes = 0;
    for chunk in kept.chunks.iter().filter(|it| it.end_offset > first.start_offset && it.start_offset < last.end_offset)
    {
        if chunk.end_offset <= last.end_offset {
            kept_bytes += chunk.size_bytes;
            continue;
        }
        // Later records would make up for the missing ones.
        let bytes = match repository.read_chunk(&chunk.key(topic_id, index), chunk).await {
            Err(error) if is_damage(&error) => return Ok(true),
            read => read?,
        };
        let earlier = batches(&bytes).flatten().filter(|batch| batch.last_offset() < last.end_offset);
        kept_bytes += earlier.map(|batch| batch.bytes().len() as u64).sum::<u64>();
    }
    Ok(kept_bytes < within.iter().map(|chunk| chunk.size_bytes).sum())
}
