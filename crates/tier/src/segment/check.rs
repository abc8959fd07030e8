//! Looks for the records of a segment in the store, before a replica deletes its own copy.

use std::collections::BTreeMap;
use std::ops::Range;

use chronik_state::ids::Offset;
use chronik_state::tier::SegmentCheck;

use super::{ChunkEntry, TierError, UploadBudget, names, read_chunk, read_index};
use crate::Store;

/// A record that the store lacks.
pub struct Loss {
    pub offset: Offset,
    /// The records that are lost with it.
    pub offsets: Range<Offset>,
    /// Names the object.
    pub cause: TierError,
}

/// Checks a segment in the directory `partition`, and returns the first loss that it finds.
///
/// Without a missed record, the sizes of the parts are enough in a bucket. That keeps checksums of its own, and may bill each byte that is read.
pub async fn check(
    store: &Store,
    partition: &str,
    SegmentCheck { segment, offset, start_offset, missed_offset, .. }: SegmentCheck,
    budget: &UploadBudget,
) -> Result<Option<Loss>, TierError> {
    let found = |loss: Loss| if loss.cause.is_loss() { Ok(Some(loss)) } else { Err(loss.cause) };
    let index = match read_index(store, partition, &segment).await {
        Ok(index) => index,
        Err(cause) => {
            let offsets = segment.id.base_offset..segment.end_offset;
            return found(Loss { offset: missed_offset.unwrap_or(offset), offsets, cause });
        }
    };
    let directory = names::segment(partition, segment.id);
    let sizes = BTreeMap::from_iter(store.list(&directory).await?.into_iter().map(|it| (it.key, it.size_bytes)));
    let missed = missed_offset.and_then(|missed| index.chunks_from(missed.max(start_offset)).first());
    for entry in missed.into_iter().chain(index.chunks_from(offset).iter().filter(|entry| Some(*entry) != missed)) {
        let key = names::part(&directory, entry.part);
        let is_long_enough = sizes.get(&key).map(|size| *size >= u64::from(entry.position) + entry.bytes() as u64);
        let read = match is_long_enough {
            Some(false) => Err(TierError::Damaged(key)),
            Some(true) if missed_offset.is_none() && !store.is_directory() => Ok(()),
            // Some stores list a new object late.
            _ => {
                let _memory = budget.reserve(entry.bytes()).await;
                read_chunk(store, partition, segment.id, entry).await.map(drop)
            }
        };
        if let Err(cause) = read {
            let last = index.chunks.iter().rfind(|last| last.part == entry.part && is_long_enough != Some(true));
            let offset = missed_offset.filter(|_| Some(entry) == missed).unwrap_or(entry.end_offset - 1);
            let is_intact = |other: &&ChunkEntry| other.part != entry.part || is_long_enough.is_some();
            let before = index.chunks.iter().filter(is_intact).rfind(|other| other.end_offset < entry.end_offset);
            let base_offset = before.map_or(segment.id.base_offset, |before| before.end_offset);
            return found(Loss { offset, offsets: base_offset..last.unwrap_or(entry).end_offset, cause });
        }
    }
    Ok(None)
}
