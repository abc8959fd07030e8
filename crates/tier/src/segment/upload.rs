//! Copies a range of a local log to the store.
//!
//! Each part is an object of its own. A multipart upload would cost as many requests, and after a crash it would leave
//! data that no listing shows.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_log::records::trim_filler;
use chronik_log::{PartitionLog, ReadError, ReadRequest};
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::producers::Producers;
use chronik_state::tier::{SegmentId, Span, TieredSegment};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::format::ABORTED_BYTES;
use super::{Chunk, ChunkEntry, Index, TierError, names, read_producers};
use crate::{Store, StoreError};

/// The default of a consumer's `max.partition.fetch.bytes`.
pub(super) const CHUNK_BYTES: usize = 1 << 20;
pub(super) const PART_BYTES: usize = 4 * CHUNK_BYTES;
const REQUESTS_MAX: usize = 3;

/// One attempt to upload a segment.
pub struct SegmentUpload {
    pub log: Arc<PartitionLog>,
    /// The directory of the partition.
    pub directory: String,
    pub id: SegmentId,
    /// Ends at or before the last stable offset.
    pub span: Span,
    /// The tiered segment that ends where this one begins.
    pub previous: Option<TieredSegment>,
    pub now_ms: TimestampMs,
    /// Returns the present limit, which may change during an upload.
    pub bytes_per_second: Box<dyn Fn() -> u64 + Send + Sync>,
}

/// An upload whose objects the store has all confirmed.
pub struct Uploaded {
    pub segment: TieredSegment,
    pub epochs: LeaderEpochs,
}

struct Writer<'a> {
    upload: &'a SegmentUpload,
    store: &'a Store,
    directory: String,
    requests: JoinSet<Result<(), StoreError>>,
    part: Vec<u8>,
    part_number: u32,
    index: Index,
    epochs: LeaderEpochs,
    producers: Producers,
}

impl SegmentUpload {
    /// Writes all objects. The reads of the local log block the calling thread.
    pub async fn run(&self, store: &Store) -> Result<Uploaded, TierError> {
        let mut writer = Writer {
            upload: self,
            store,
            directory: names::segment(&self.directory, self.id),
            requests: JoinSet::new(),
            part: Vec::new(),
            part_number: 0,
            index: Index::default(),
            epochs: LeaderEpochs::default(),
            producers: self.producers_at_start(store).await?,
        };
        let mut offset = self.span.base_offset;
        while offset < self.span.end_offset {
            let began = Instant::now();
            let chunk = writer.add_chunk(offset).await?;
            offset = chunk.end_offset;
            self.pace(began, chunk.bytes()).await;
        }
        writer.finish().await
    }

    async fn producers_at_start(&self, store: &Store) -> Result<Producers, TierError> {
        let Some(previous) = &self.previous else { return Ok(Producers::default()) };
        match read_producers(store, &self.directory, previous).await {
            Err(error) if error.is_loss() => {
                tracing::warn!(partition = %self.log.id(), "uploading without the state of earlier producers: {error}");
                Ok(Producers::default())
            }
            read => read,
        }
    }

    async fn pace(&self, began: Instant, bytes: usize) {
        // Lets the requests in flight proceed.
        tokio::task::yield_now().await;
        let due = || began + Duration::from_secs_f64(bytes as f64 / (self.bytes_per_second)().max(1) as f64);
        while Instant::now() < due() {
            sleep_until(due().min(Instant::now() + Duration::from_secs(1))).await;
        }
    }
}

impl Writer<'_> {
    async fn add_chunk(&mut self, offset: Offset) -> Result<ChunkEntry, TierError> {
        let SegmentUpload { ref log, span, now_ms, .. } = *self.upload;
        let request =
            ReadRequest { offset, max_bytes: CHUNK_BYTES, end_offset: span.end_offset, at_least_one: true, now_ms };
        let (read, aborted) = log.read_with_aborted(request)?;
        if read.next_offset <= offset {
            return Err(TierError::LogChanged);
        }
        let bytes = read.bytes + aborted.len() * ABORTED_BYTES;
        if self.part.len() + bytes > self.part.capacity() {
            self.put_part().await?;
            self.part.reserve_exact(bytes.max(PART_BYTES));
        }
        let position = self.part.len();
        let copied = read.pieces.iter().try_for_each(|piece| piece.copy_to(&mut self.part));
        copied.map_err(|source| ReadError::Io { path: log.id().to_string().into(), source })?;
        trim_filler(&mut self.part[position..], offset);
        let mut max_timestamp = -1;
        for batch in batches(&self.part[position..]) {
            let batch = batch.map_err(|_| TierError::LogChanged)?;
            max_timestamp = batch.max_timestamp().max(max_timestamp);
            self.epochs.assign(batch.leader_epoch().max(0), batch.base_offset().max(offset));
            log.replay_producer(&mut self.producers, &batch, now_ms);
        }
        Chunk::encode_aborted(&aborted, &mut self.part);
        let chunk = ChunkEntry {
            end_offset: read.next_offset,
            max_timestamp,
            part: self.part_number,
            position: position as u32,
            batches_bytes: read.bytes as u32,
            aborted_count: aborted.len() as u32,
            checksum: crc32c::crc32c(&self.part[position..]),
        };
        self.index.chunks.push(chunk);
        Ok(chunk)
    }

    async fn finish(mut self) -> Result<Uploaded, TierError> {
        let SegmentUpload { ref log, id, span, now_ms, .. } = *self.upload;
        self.put_part().await?;
        self.producers.keep_for_restart(|id| log.with_producers(|live| live.knows(id)));
        if !self.producers.is_empty() {
            let bytes = self.producers.snapshot();
            self.index.producers_checksum = Some(crc32c::crc32c(&bytes));
            self.put(names::producers(&self.directory), bytes.into()).await?;
        }
        let index = self.index.encode();
        let segment = TieredSegment {
            id,
            end_offset: span.end_offset,
            bytes: self.index.chunks.iter().map(|chunk| u64::from(chunk.batches_bytes)).sum(),
            max_timestamp: self.index.chunks.iter().map(|chunk| chunk.max_timestamp).max().unwrap_or(-1),
            newest_ms: if span.newest_ms < 0 { now_ms } else { span.newest_ms },
            index_checksum: crc32c::crc32c(&index),
        };
        self.put(names::index(&self.directory), index).await?;
        self.until_in_flight(0).await?;
        Ok(Uploaded { segment, epochs: self.epochs })
    }

    async fn put_part(&mut self) -> Result<(), TierError> {
        let part = mem::take(&mut self.part);
        if !part.is_empty() {
            self.put(names::part(&self.directory, self.part_number), part.into()).await?;
            self.part_number += 1;
        }
        Ok(())
    }

    async fn put(&mut self, key: String, bytes: Bytes) -> Result<(), TierError> {
        let (store, is_oversized) = (self.store.clone(), bytes.len() > PART_BYTES);
        self.requests.spawn(async move { store.put(&key, bytes).await });
        self.until_in_flight(if is_oversized { 0 } else { REQUESTS_MAX - 1 }).await
    }

    async fn until_in_flight(&mut self, count: usize) -> Result<(), TierError> {
        while self.requests.len() > count {
            self.requests.join_next().await.and_then(Result::ok).ok_or(TierError::TimedOut)??;
        }
        Ok(())
    }
}
