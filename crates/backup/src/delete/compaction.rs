//! Tells whether a later backup has fewer records of a partition than an earlier one, at the offsets that both have.
//!
//! Only compaction, a repair and another history change the batches at an offset. So equal sizes prove equal records.

use std::collections::BTreeSet;
use std::ops::Range;

use chronik_log::batch::batches;
use chronik_tier::backup::{Chunk, Partition, Repository, Topic};

use crate::chain::is_damage;
use crate::error::Error;

/// The chunks of one backup that the other lacks, and the offsets at which they are compared.
struct Side<'a> {
    topic_id: &'a str,
    index: usize,
    chunks: Vec<&'a Chunk>,
    offsets: &'a Range<i64>,
}

#[derive(Clone, Copy)]
enum Unit {
    Bytes,
    Records,
}

/// Returns the offsets of `earlier` that the `later` partition has not left behind.
fn common_offsets(later: &Partition, earlier: &Partition) -> Range<i64> {
    let end_offset = earlier.chunks.last().map_or(0, |last| last.end_offset.min(earlier.end_offset));
    later.start_offset.max(earlier.start_offset)..end_offset.min(later.end_offset)
}

/// Compares one partition of a topic. Returns `None` if a chunk is damaged.
pub(super) async fn has_fewer_records(
    (later, earlier): (&Topic, &Topic),
    index: usize,
    repository: &Repository,
) -> Result<Option<bool>, Error> {
    let Some((kept, old)) = later.partitions.get(index).zip(earlier.partitions.get(index)) else {
        return Ok(Some(false));
    };
    let offsets = &common_offsets(kept, old);
    let [kept, old] = [(kept, old), (old, kept)].map(|(own, other)| {
        let shared = BTreeSet::from_iter(other.chunks.iter().map(|chunk| &chunk.checksum));
        let overlaps = |chunk: &Chunk| chunk.start_offset.max(offsets.start) < chunk.end_offset.min(offsets.end);
        let chunks = own.chunks.iter().filter(|chunk| overlaps(chunk) && !shared.contains(&chunk.checksum)).collect();
        Side { topic_id: &later.id, index, chunks, offsets }
    });
    // Compaction may compress a batch less well than its producer did.
    for unit in [Unit::Bytes, Unit::Records] {
        match (kept.count(unit, repository).await?, old.count(unit, repository).await?) {
            (Some(kept), Some(old)) if kept > old => {}
            (Some(kept), Some(old)) => return Ok(Some(kept < old)),
            _ => return Ok(None),
        }
    }
    Ok(Some(false))
}

impl Side<'_> {
    /// Returns `None` if a chunk is damaged. For bytes, it reads only the chunks at the ends.
    async fn count(&self, unit: Unit, repository: &Repository) -> Result<Option<u64>, Error> {
        let mut count = 0;
        for chunk in &self.chunks {
            let is_within = self.offsets.start <= chunk.start_offset && chunk.end_offset <= self.offsets.end;
            if is_within && matches!(unit, Unit::Bytes) {
                count += chunk.size_bytes;
                continue;
            }
            let bytes = match repository.read_chunk(&chunk.key(self.topic_id, self.index as i32), chunk).await {
                Err(error) if is_damage(&error) => return Ok(None),
                read => read?,
            };
            for batch in batches(&bytes).flatten().filter(|batch| self.offsets.contains(&batch.last_offset())) {
                count += match unit {
                    Unit::Bytes => batch.bytes().len() as u64,
                    Unit::Records => u64::from(batch.record_count().unsigned_abs()),
                };
            }
        }
        Ok(Some(count))
    }
}
