//! Reads the objects of a segment. The metadata has the checksum of the index, and the index has all others.

use bytes::Bytes;
use chronik_state::partition::producers::Producers;
use chronik_state::tier::{SegmentId, TieredSegment};

use super::{Chunk, ChunkEntry, Index, TierError, names};
use crate::Store;

/// Reads the index of a segment in the directory `partition`.
pub async fn read_index(store: &Store, partition: &str, segment: &TieredSegment) -> Result<Index, TierError> {
    let key = names::index(&names::segment(partition, segment.id));
    Index::decode(&read_checked(store, &key, segment.index_checksum).await?).ok_or(TierError::Damaged(key))
}

/// Reads one chunk with one request.
pub async fn read_chunk(store: &Store, partition: &str, id: SegmentId, entry: &ChunkEntry) -> Result<Chunk, TierError> {
    let (key, position) = (names::part(&names::segment(partition, id), entry.part), u64::from(entry.position));
    let bytes = store.read_range(&key, position..position + entry.bytes() as u64).await?;
    Chunk::decode(bytes, entry).ok_or(TierError::Damaged(key))
}

/// Reads the state of the producers at the end of a segment.
pub async fn read_producers(store: &Store, partition: &str, segment: &TieredSegment) -> Result<Producers, TierError> {
    let Some(checksum) = read_index(store, partition, segment).await?.producers_checksum else {
        return Ok(Producers::default());
    };
    let key = names::producers(&names::segment(partition, segment.id));
    Producers::restore(&read_checked(store, &key, checksum).await?).map_err(|_| TierError::Damaged(key))
}

/// Reads a whole object whose CRC-32C is known.
pub async fn read_checked(store: &Store, key: &str, checksum: u32) -> Result<Bytes, TierError> {
    let bytes = store.read(key).await?;
    if crc32c::crc32c(&bytes) == checksum { Ok(bytes) } else { Err(TierError::Damaged(key.to_owned())) }
}
