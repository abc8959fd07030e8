//! Finds the saved records that `repair` has given up since. They lie in the middle of a log, and their hole looks like compaction.

use std::collections::BTreeSet;
use std::ops::Range;

use chronik_client::Cluster;
use chronik_log::batch::batches;
use chronik_tier::backup::{Chunk, Repository, Topic};

use crate::chain::is_damage;
use crate::error::Error;
use crate::point::{given_up_offsets, parse_id};
use crate::requests::briefly;

const GIVEN_UP: &str = " were given up by a repair, and only earlier points can have their records";

/// Given-up offsets within a partition of a new backup.
pub(crate) struct Hole<'a> {
    pub(crate) topic: &'a Topic,
    index: i32,
    offsets: Range<i64>,
}

/// Asks the nodes for the given-up offsets in the `topics` of a new backup.
pub(crate) async fn holes<'a>(topics: &'a [Topic], cluster: &Cluster) -> Vec<Hole<'a>> {
    let given_up = briefly(cluster, given_up_offsets).await;
    let mut holes = Vec::new();
    for topic in topics {
        let id = parse_id(&topic.id);
        for &((_, index), start, end) in given_up.range(((id, 0), 0, 0)..=((id, i32::MAX), i64::MAX, i64::MAX)) {
            let Some(saved) = topic.partitions.get(index as usize) else { continue };
            let offsets = start.max(saved.start_offset)..end.min(saved.end_offset);
            holes.extend((!offsets.is_empty()).then_some(Hole { topic, index, offsets }));
        }
    }
    holes
}

/// Returns the gaps of a journal whose new base has these `holes`. The `earlier` topics are those of its present base.
pub(crate) async fn gaps(holes: &[Hole<'_>], earlier: &[Topic], repository: &Repository) -> Result<Vec<String>, Error> {
    let mut gaps = BTreeSet::new();
    for hole in holes {
        let saved = earlier.iter().find(|topic| topic.id == hole.topic.id);
        let saved_end = saved.and_then(|topic| topic.partitions.get(hole.index as usize)).map_or(0, |it| it.end_offset);
        // The entries after that base may have the later records.
        let later = hole.offsets.start.max(saved_end)..hole.offsets.end;
        let is_lost = match saved {
            Some(saved) if hole.is_filled_in(saved, repository).await? => true,
            _ => !later.is_empty() && hole.count(hole.topic, &later, repository).await? == 0,
        };
        let Range { start, end } = hole.offsets;
        gaps.extend(
            is_lost.then(|| format!("offsets {start} to {} of {}-{}{GIVEN_UP}", end - 1, hole.topic.name, hole.index)),
        );
    }
    Ok(gaps.into_iter().collect())
}

/// Returns whether [`gaps`] has made this line.
pub(crate) fn is_gap(gap: &str) -> bool {
    gap.ends_with(GIVEN_UP)
}

impl Hole<'_> {
    /// Returns whether an `earlier` state of the topic has more records here. The new backup may have reused its chunks, or have
    /// read another replica.
    pub(crate) async fn is_filled_in(&self, earlier: &Topic, repository: &Repository) -> Result<bool, Error> {
        let keys = |topic| Vec::from_iter(self.chunks(topic, &self.offsets).map(|chunk| &chunk.checksum));
        if keys(earlier) == keys(self.topic) {
            return Ok(false);
        }
        let saved = self.count(earlier, &self.offsets, repository).await?;
        Ok(saved > 0 && saved > self.count(self.topic, &self.offsets, repository).await?)
    }

    fn chunks<'t>(&self, topic: &'t Topic, offsets: &Range<i64>) -> impl Iterator<Item = &'t Chunk> + use<'t> {
        let Range { start, end } = *offsets;
        let all = topic.partitions.get(self.index as usize).into_iter().flat_map(|partition| &partition.chunks);
        all.filter(move |chunk| chunk.start_offset < end && start < chunk.end_offset)
    }

    /// Counts the records of the batches that end at these offsets. A damaged chunk has none.
    async fn count(&self, topic: &Topic, offsets: &Range<i64>, repository: &Repository) -> Result<u64, Error> {
        let mut count = 0;
        for chunk in self.chunks(topic, offsets) {
            let bytes = match repository.read_chunk(&chunk.key(&topic.id, self.index), chunk).await {
                Err(error) if is_damage(&error) => continue,
                read => read?,
            };
            let within = batches(&bytes).flatten().filter(|it| offsets.contains(&it.last_offset()) && !it.is_control());
            count += within.map(|batch| u64::from(batch.record_count().unsigned_abs())).sum::<u64>();
        }
        Ok(count)
    }
}
