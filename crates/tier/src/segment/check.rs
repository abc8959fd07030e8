//! Looks for the records of a segment in the store, before a replica deletes its own copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chronik_state::ids::Offset;
use chronik_state::tier::{SegmentCheck, TieredSegment};

use super::{ChunkEntry, Index, TierError, UploadBudget, names, read_chunk, read_index};
use crate::{ErrorKind, Object, Store, StoreError};

/// A record that the store lacks, or has archived.
pub struct Loss {
    pub offset: Offset,
    /// The records that are lost with it.
    pub offsets: Range<Offset>,
    /// Names the object.
    pub cause: TierError,
}

/// Checks a segment in the directory `partition`, and returns the first loss that it finds.
///
/// Without a missed record, the sizes of the parts and one byte are enough in a bucket. That keeps checksums of its own, and may bill each byte that is read.
/// Its checksums vouch for any object that another program writes, so a part that is newer than its index is read.
pub async fn check(
    store: &Store,
    partition: &str,
    SegmentCheck { segment, offset, start_offset, missed_offset, .. }: SegmentCheck,
    budget: &UploadBudget,
) -> Result<Option<Loss>, TierError> {
    let found =
        |loss: Loss| if loss.cause.is_loss() || loss.cause.is_archived() { Ok(Some(loss)) } else { Err(loss.cause) };
    let whole = |cause| Loss {
        offset: missed_offset.unwrap_or(offset),
        offsets: segment.id.base_offset..segment.end_offset,
        cause,
    };
    let index = match read_index(store, partition, &segment).await {
        Ok(index) => index,
        Err(cause) => return found(whole(cause)),
    };
    let directory = names::segment(partition, segment.id);
    let objects = store.list(&directory).await?;
    // The parts of an earlier upload may be left.
    let named = BTreeSet::from_iter(index.chunks_from(offset).iter().map(|entry| names::part(&directory, entry.part)));
    if let Err(cause) = probe(store, objects.iter().filter(|object| named.contains(&object.key))).await {
        return found(whole(cause.into()));
    }
    let rewritten = BTreeSet::from_iter(rewritten(&directory, &objects).map(|part| part.key.clone()));
    let sizes = BTreeMap::from_iter(objects.into_iter().map(|it| (it.key, it.size_bytes)));
    let missed = missed_offset.and_then(|missed| index.chunks_from(missed.max(start_offset)).first());
    for entry in missed.into_iter().chain(index.chunks_from(offset).iter().filter(|entry| Some(*entry) != missed)) {
        let key = names::part(&directory, entry.part);
        let is_long_enough = sizes.get(&key).map(|size| *size >= u64::from(entry.position) + entry.bytes() as u64);
        let read = match is_long_enough {
            Some(false) => Err(TierError::Damaged(key)),
            Some(true) if missed_offset.is_none() && !store.is_directory() && !rewritten.contains(&key) => Ok(()),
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

/// Returns whether a segment has its index and only the parts of its first upload, with enough bytes, and these are not archived.
pub async fn looks_whole(store: &Store, partition: &str, segment: &TieredSegment) -> Result<bool, StoreError> {
    let directory = names::segment(partition, segment.id);
    let objects = store.list(&directory).await?;
    let parts = Vec::from_iter(objects.iter().filter(|object| object.key.ends_with(".part")));
    let is_first_upload = parts.iter().zip(0..).all(|(part, number)| part.key == names::part(&directory, number));
    let is_listed = is_first_upload
        && parts.iter().map(|part| part.size_bytes).sum::<u64>() >= segment.bytes
        && objects
            .iter()
            .any(|it| it.key == names::index(&directory) && Index::may_have_size(it.size_bytes, parts.len()));
    Ok(is_listed && !probe(store, parts.into_iter()).await.is_err_and(|error| error.is_archived()))
}

/// Returns the parts that the store has got after their index, by its own clock.
fn rewritten<'a>(directory: &str, objects: &'a [Object]) -> impl Iterator<Item = &'a Object> {
    let index = names::index(directory);
    let index_ms = objects.iter().find(|object| object.key == index).map(|index| index.modified_ms);
    objects.iter().filter(move |part| part.key.ends_with(".part") && index_ms.is_some_and(|ms| ms < part.modified_ms))
}

/// A bucket lists an archived object like any other. Its rules go by age and a minimum size, so they take the largest part first.
async fn probe(store: &Store, parts: impl Iterator<Item = &Object>) -> Result<(), StoreError> {
    let largest = parts.max_by_key(|part| part.size_bytes).filter(|part| part.size_bytes > 0 && !store.is_directory());
    let Some(largest) = largest else { return Ok(()) };
    match store.read_range(&largest.key, 0..1).await {
        // Some stores list a deleted object for a while.
        Err(error) if error.kind != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
