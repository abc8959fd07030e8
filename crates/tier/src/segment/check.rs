//! Looks for the records of a segment in the store, before a replica deletes its own copy.

use std::collections::BTreeMap;

use chronik_state::ids::Offset;
use chronik_state::tier::SegmentCheck;

use super::{TierError, UploadBudget, names, read_chunk, read_index};
use crate::Store;

/// A record that the store lacks.
pub struct Loss {
    pub offset: Offset,
    /// Names the object.
    pub cause: TierError,
}

/// Checks a segment in the directory `partition`, and returns the first loss that it finds.
///
/// Without a missed record, the sizes of the parts are enough in a bucket. That keeps checksums of its own, and may bill each byte that is read.
pub async fn check(
    store: &Store,
    partition: &str,
    SegmentCheck { segment, offset, missed_offset, .. }: SegmentCheck,
    budget: &UploadBudget,
) -> Result<Option<Loss>, TierError> {
    let loss_at =
        |offset, cause: TierError| if cause.is_loss() { Ok(Some(Loss { offset, cause })) } else { Err(cause) };
    let index = match read_index(store, partition, &segment).await {
        Ok(index) => index,
        Err(cause) => return loss_at(missed_offset.unwrap_or(offset), cause),
    };
    let directory = names::segment(partition, segment.id);
    let sizes = BTreeMap::from_iter(store.list(&directory).await?.into_iter().map(|it| (it.key, it.size_bytes)));
    let missed = missed_offset.and_then(|missed| index.chunks_from(missed).first());
    for entry in missed.into_iter().chain(index.chunks_from(offset).iter().filter(|entry| Some(*entry) != missed)) {
        let key = names::part(&directory, entry.part);
        let read = match sizes.get(&key) {
            Some(size) if *size < u64::from(entry.position) + entry.bytes() as u64 => Err(TierError::Damaged(key)),
            Some(_) if missed_offset.is_none() && !store.is_directory() => Ok(()),
            // Some stores list a new object late.
            _ => {
                let _memory = budget.reserve(entry.bytes()).await;
                read_chunk(store, partition, segment.id, entry).await.map(drop)
            }
        };
        if let Err(cause) = read {
            return loss_at(missed_offset.filter(|_| Some(entry) == missed).unwrap_or(entry.end_offset - 1), cause);
        }
    }
    Ok(None)
}
