//! Finds the earlier states of a cluster that a backup does not continue: it was made after a loss of records, or by a copy of the disk.

use std::collections::{BTreeMap, BTreeSet};

use chronik_log::batch::batches;
use chronik_tier::backup::{Chunk, LastBatch, Partition, Repository, Topic};
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::chain::is_damage;
use crate::error::Error;
use crate::point::{LogKey, parse_id};

/// Each is in memory whole.
pub(crate) const PARALLEL_CHUNKS: usize = 8;

/// The end offset of each log with records, and the batch before it if that is known.
pub(crate) type Ends = BTreeMap<LogKey, (i64, Option<LastBatch>)>;

/// A chunk, and the earlier states whose last batch lies within it.
struct Comparison<'a> {
    chunk: &'a Chunk,
    last_batches: Vec<(usize, LastBatch)>,
}

/// The meaning of a chunk that cannot be compared, because it is damaged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Damaged {
    /// It proves nothing, and each other reader names the damage.
    IsSkipped,
    /// The later backup cannot stand for the earlier records.
    LacksRecords,
}

/// Takes the topics of a backup.
pub(crate) fn ends_of(topics: &[Topic]) -> Ends {
    let chunks =
        topics.iter().flat_map(|topic| topic.chunks().map(|(index, chunk)| ((parse_id(&topic.id), index), chunk)));
    chunks.map(|(log, chunk)| (log, (chunk.last_batch.last_offset + 1, Some(chunk.last_batch)))).collect()
}

/// Removes the logs that are `excused` by their partition among the `later` topics. That also gets their end offset.
pub(crate) fn remove_logs(ends: &mut Ends, later: &[Topic], excused: impl Fn(&Topic, &Partition, i64) -> bool) {
    for topic in later {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let log = (parse_id(&topic.id), index);
            if ends.get(&log).is_some_and(|(end_offset, _)| excused(topic, partition, *end_offset)) {
                ends.remove(&log);
            }
        }
    }
}

/// Returns the positions of the `earlier` states with records that the `later` topics lack or have replaced. A missing topic, and
/// records before the start of a log, count as deleted. It reads each chunk at most once, and none that ends with such a state.
pub(crate) async fn diverged(
    later: &[Topic],
    earlier: &[&Ends],
    damaged: Damaged,
    repository: &Repository,
) -> Result<BTreeSet<usize>, Error> {
    let (mut found, mut comparisons) = (BTreeSet::new(), BTreeMap::new());
    for (topic, (position, ends)) in
        later.iter().flat_map(|topic| earlier.iter().enumerate().map(move |state| (topic, state)))
    {
        let id = parse_id(&topic.id);
        for (&(_, index), &(end_offset, last)) in ends.range((id, 0)..=(id, i32::MAX)) {
            let Some(partition) = topic.partitions.get(index as usize).filter(|it| it.end_offset >= end_offset) else {
                found.insert(position);
                continue;
            };
            let chunk = partition.chunks.get(partition.chunks.partition_point(|chunk| chunk.end_offset < end_offset));
            let within =
                |(chunk, last): &(&Chunk, LastBatch)| chunk.start_offset < end_offset && chunk.last_batch != *last;
            if let Some((chunk, last)) = chunk.zip(last).filter(within) {
                let comparison = comparisons.entry(chunk.key(&topic.id, index));
                comparison
                    .or_insert(Comparison { chunk, last_batches: Vec::new() })
                    .last_batches
                    .push((position, last));
            }
        }
    }
    comparisons.retain(|_, it| it.last_batches.iter().any(|(position, _)| !found.contains(position)));
    let compared =
        stream::iter(&comparisons).map(|(key, comparison)| Box::pin(comparison.run(key, damaged, repository)));
    found.extend(compared.buffer_unordered(PARALLEL_CHUNKS).try_concat().await?);
    Ok(found)
}

impl Comparison<'_> {
    /// Returns the states whose last batch the chunk has replaced.
    async fn run(&self, key: &str, damaged: Damaged, repository: &Repository) -> Result<Vec<usize>, Error> {
        let bytes = match repository.read_chunk(key, self.chunk).await {
            Err(error) if is_damage(&error) => {
                let positions = self.last_batches.iter().map(|(position, _)| *position);
                return Ok(positions.filter(|_| damaged == Damaged::LacksRecords).collect());
            }
            read => read?,
        };
        let replaced = self.last_batches.iter().filter(|(_, last)| {
            let found = batches(&bytes).flatten().find(|batch| batch.last_offset() >= last.last_offset);
            found.is_some_and(|found| last.is_replaced_by(&found))
        });
        Ok(replaced.map(|(position, _)| *position).collect())
    }
}
