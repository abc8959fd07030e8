//! Writes the lost parts of a segment again, with the very bytes that its index describes.
//!
//! The checksums of the index prove each chunk, so a replica needs neither the whole segment nor a lock.

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::records::trim_filler;
use chronik_log::{PartitionLog, ReadError, ReadRequest};
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::tier::TieredSegment;
use tokio::time::Instant;

use super::upload::CHUNK_BYTES;
use super::{Chunk, ChunkEntry, TierError, UploadBudget, names, read_index};
use crate::{ErrorKind, Store};

/// One attempt to mend the parts of a segment from a local log.
pub struct PartsUpload {
    pub log: Arc<PartitionLog>,
    /// The directory of the partition.
    pub directory: String,
    pub segment: TieredSegment,
    /// The start of the partition. Nobody reads the chunks before it.
    pub start_offset: Offset,
    /// The first offset that is known to be lost. The earlier parts are not read.
    pub lost_from: Offset,
    pub now_ms: TimestampMs,
    pub budget: Arc<UploadBudget>,
}

impl PartsUpload {
    /// Writes each damaged or missing part that the log can complete. The reads of the log block the calling thread.
    pub async fn run(&self, store: &Store) -> Result<(), TierError> {
        let index = match read_index(store, &self.directory, &self.segment).await {
            Err(error) if error.is_loss() => return Ok(()),
            read => read?,
        };
        let mut base_offset = self.segment.id.base_offset;
        for chunks in index.chunks.chunk_by(|earlier, later| earlier.part == later.part) {
            let last = chunks[chunks.len() - 1];
            let first_local = base_offset.max(self.lost_from).max(self.start_offset).max(self.log.log_start_offset());
            if first_local < last.end_offset.min(self.log.log_end_offset()) {
                let key = names::part(&names::segment(&self.directory, self.segment.id), last.part);
                self.mend(store, &key, base_offset, chunks).await?;
            }
            base_offset = last.end_offset;
        }
        Ok(())
    }

    async fn mend(
        &self,
        store: &Store,
        key: &str,
        base_offset: Offset,
        chunks: &[ChunkEntry],
    ) -> Result<(), TierError> {
        let (began, bytes) = (Instant::now(), chunks.iter().map(ChunkEntry::bytes).sum::<usize>());
        let _memory = self.budget.reserve(2 * bytes).await;
        let stored = match store.read(key).await {
            Err(error) if error.kind == ErrorKind::NotFound => Bytes::new(),
            read => read?,
        };
        let (mut part, mut offset, mut is_changed) = (Vec::with_capacity(bytes), base_offset, false);
        for entry in chunks {
            let range = part.len()..part.len() + entry.bytes();
            match stored.get(range.clone()).filter(|chunk| crc32c::crc32c(chunk) == entry.checksum) {
                Some(intact) => part.extend_from_slice(intact),
                None if entry.end_offset <= self.start_offset => part.resize(range.end, 0),
                // An incomplete part could overwrite the complete one of another replica.
                None if !self.add_local_chunk(offset, entry, &mut part)? => return Ok(()),
                None => is_changed = true,
            }
            offset = entry.end_offset;
        }
        if is_changed {
            store.put_same(key, part.into()).await?;
            self.budget.pace(began, bytes).await;
        }
        Ok(())
    }

    /// Returns whether the log has the chunk that begins at `base_offset`.
    fn add_local_chunk(&self, base_offset: Offset, entry: &ChunkEntry, part: &mut Vec<u8>) -> Result<bool, ReadError> {
        let (log, end_offset, position) = (&self.log, entry.end_offset, part.len());
        if base_offset < log.log_start_offset() || log.log_end_offset() < end_offset {
            return Ok(false);
        }
        let mut offset = base_offset;
        // The files of this replica may end within the chunk.
        while offset < end_offset && part.len() - position < entry.bytes() {
            let request =
                ReadRequest { offset, max_bytes: CHUNK_BYTES, end_offset, at_least_one: true, now_ms: self.now_ms };
            let read = log.read(request)?;
            if read.next_offset <= offset {
                return Ok(false);
            }
            let copied = read.pieces.iter().try_for_each(|piece| piece.copy_to(part));
            copied.map_err(|source| ReadError::Io { path: log.id().to_string().into(), source })?;
            offset = read.next_offset;
        }
        trim_filler(&mut part[position..], base_offset);
        Chunk::encode_aborted(&log.aborted_transactions(base_offset, end_offset)?, part);
        Ok(part.len() - position == entry.bytes() && crc32c::crc32c(&part[position..]) == entry.checksum)
    }
}
