//! Looks for the records of a segment in the store, before a replica deletes its own copy.

use std::collections::BTreeMap;

use chronik_state::ids::Offset;
use chronik_state::tier::TieredSegment;

use super::{TierError, UploadBudget, names, read_chunk, read_index};
use crate::Store;

/// The evidence that a check asks for, besides an intact index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The parts are listed with their sizes. A bucket keeps checksums of its own, and may bill each byte that is read.
    Sizes,
    /// The chunks have their checksums.
    Contents,
}

/// Checks the records of `segment` from `offset` on, in the directory `partition`.
pub async fn check(
    store: &Store,
    partition: &str,
    segment: &TieredSegment,
    offset: Offset,
    evidence: Evidence,
    budget: &UploadBudget,
) -> Result<(), TierError> {
    let (index, directory) = (read_index(store, partition, segment).await?, names::segment(partition, segment.id));
    let listed = store.list(&directory).await?;
    let sizes = BTreeMap::from_iter(listed.into_iter().map(|object| (object.key, object.size_bytes)));
    for entry in index.chunks_from(offset) {
        let key = names::part(&directory, entry.part);
        match sizes.get(&key) {
            Some(size) if *size < u64::from(entry.position) + entry.bytes() as u64 => {
                return Err(TierError::Damaged(key));
            }
            Some(_) if evidence == Evidence::Sizes => {}
            // Some stores list a new object late.
            _ => {
                let _memory = budget.reserve(entry.bytes()).await;
                read_chunk(store, partition, segment.id, entry).await?;
            }
        }
    }
    Ok(())
}
