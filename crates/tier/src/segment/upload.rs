//! Copies a range of a local log to the store.
//!
//! Each part is an object of its own. A multipart upload would cost as many requests, and after a crash it would leave
//! data that no listing shows.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_log::records::trim_filler;
use chronik_log::{PartitionLog, ReadError, ReadRequest};
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::producers::Producers;
use chronik_state::tier::{LocalCopy, SegmentId, Span, TieredSegment};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::format::ABORTED_BYTES;
use super::{Chunk, ChunkEntry, Index, TierError, UploadBudget, names, read_index, read_producers};
use crate::{ErrorKind, Store};

/// The default of a consumer's `max.partition.fetch.bytes`.
pub(super) const CHUNK_BYTES: usize = 1 << 20;
pub(super) const PART_BYTES: usize = 4 * CHUNK_BYTES;
/// An upload keeps its finished parts and repeats a request for so long while the store is unavailable.
const OUTAGE_MAX: Duration = Duration::from_secs(600);
/// The same after a refusal, which more often lasts, and must not keep the buffers from other partitions.
const REFUSAL_MAX: Duration = Duration::from_secs(15);
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Repeats the failed requests of an upload. The function gets each failure, and `None` when a repeated request has
/// succeeded. It returns whether the upload is still wanted.
#[derive(Clone)]
pub struct Retry(pub Arc<dyn Fn(Option<&TierError>) -> bool + Send + Sync>);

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
    /// `None` for the first upload of a range.
    pub replaces: Option<Replacement>,
    pub now_ms: TimestampMs,
    pub budget: Arc<UploadBudget>,
    pub retry: Retry,
}

/// A committed segment that has lost objects. It keeps its directory and its record in the metadata.
#[derive(Clone, Copy)]
pub struct Replacement {
    pub segment: TieredSegment,
    /// The node that uploads.
    pub node_id: i32,
}

impl Replacement {
    /// Each node has part numbers of its own, so it overwrites neither the original nor the upload of another replica.
    fn first_part(self) -> u32 {
        (self.node_id.unsigned_abs() % 40_000 + 1) * 100_000
    }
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
    requests: JoinSet<Result<(), TierError>>,
    /// One of `requests` has failed, and may be waiting for a retry.
    has_failure: Arc<AtomicBool>,
    part: Vec<u8>,
    /// The share of `part` in the budget.
    memory: Option<OwnedSemaphorePermit>,
    part_number: u32,
    index: Index,
    epochs: LeaderEpochs,
    producers: Producers,
}

impl SegmentUpload {
    /// Writes all objects. The reads of the local log block the calling thread.
    pub async fn run(&self, store: &Store) -> Result<Uploaded, TierError> {
        let _turn = self.budget.turn(self.span.bytes).await;
        if let Some(replaced) = &self.replaces
            && !self.read_local_copy().await?.is_whole(&replaced.segment)
        {
            return Err(TierError::PartialCopy);
        }
        let mut writer = Writer {
            upload: self,
            store,
            directory: names::segment(&self.directory, self.id),
            requests: JoinSet::new(),
            has_failure: Arc::default(),
            part: Vec::new(),
            memory: None,
            part_number: self.replaces.map_or(0, Replacement::first_part),
            index: Index::default(),
            epochs: LeaderEpochs::default(),
            producers: self.producers_at_start(store).await?,
        };
        let (mut offset, replaced) = (self.span.base_offset, self.replaced_index(store).await?);
        while offset < self.span.end_offset {
            let began = Instant::now();
            // Nodes up to version 0.20.5 know a cached chunk by its end alone, so no new chunk reaches further back than an old one.
            let end_offset = replaced.chunks_from(offset).first().map_or(self.span.end_offset, |old| old.end_offset);
            let chunk = writer.add_chunk(offset, end_offset).await?;
            offset = chunk.end_offset;
            self.budget.pace(began, chunk.bytes()).await;
        }
        writer.finish().await
    }

    /// Returns an empty index for a first upload, or if the store has lost it.
    async fn replaced_index(&self, store: &Store) -> Result<Index, TierError> {
        let Some(replaced) = &self.replaces else { return Ok(Index::default()) };
        match read_index(store, &self.directory, &replaced.segment).await {
            Err(error) if error.is_loss() => Ok(Index::default()),
            read => read,
        }
    }

    fn read_request(&self, offset: Offset) -> ReadRequest {
        let (end_offset, now_ms) = (self.span.end_offset, self.now_ms);
        ReadRequest { offset, max_bytes: CHUNK_BYTES, end_offset, at_least_one: true, now_ms }
    }

    async fn read_local_copy(&self) -> Result<LocalCopy, TierError> {
        let (mut copy, mut offset) = (LocalCopy::default(), self.span.base_offset);
        while offset < self.span.end_offset {
            let read = self.log.read(self.read_request(offset))?;
            if read.next_offset <= offset {
                return Err(TierError::LogChanged);
            }
            let path = || self.log.id().to_string().into();
            let bytes = read.to_vec().map_err(|source| ReadError::Io { path: path(), source })?;
            copy.has_filler |=
                batches(&bytes).flatten().any(|batch| batch.record_count() == 0 && !batch.is_marker_filler());
            (copy.bytes, offset) = (copy.bytes + read.bytes as u64, read.next_offset);
            tokio::task::yield_now().await;
        }
        Ok(copy)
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
}

impl Retry {
    /// Returns the result of `request`, or its last failure once the upload is given up.
    pub async fn run<T, F>(&self, request: impl Fn() -> F) -> Result<T, TierError>
    where
        F: Future<Output = Result<T, TierError>>,
    {
        let (mut failing_since, mut pause) = (None, PAUSE_MIN);
        loop {
            let result = request().await;
            let Err(error @ TierError::Store(failure)) = &result else {
                if result.is_ok() && failing_since.is_some() {
                    (self.0)(None);
                }
                return result;
            };
            let limit = if failure.kind == ErrorKind::Unavailable { OUTAGE_MAX } else { REFUSAL_MAX };
            if failing_since.get_or_insert_with(Instant::now).elapsed() >= limit || !(self.0)(Some(error)) {
                return result;
            }
            drop(result);
            sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }
}

impl Writer<'_> {
    async fn add_chunk(&mut self, offset: Offset, end_offset: Offset) -> Result<ChunkEntry, TierError> {
        let SegmentUpload { ref log, now_ms, .. } = *self.upload;
        let request = self.upload.read_request(offset);
        let (read, aborted) = match log.read_with_aborted(ReadRequest { end_offset, ..request })? {
            // A filler of this replica spans `end_offset`.
            (read, _) if read.next_offset <= offset => log.read_with_aborted(request)?,
            read => read,
        };
        if read.next_offset <= offset {
            return Err(TierError::LogChanged);
        }
        let bytes = read.bytes + aborted.len() * ABORTED_BYTES;
        if self.part.len() + bytes > self.part.capacity() {
            self.put_part()?;
            if self.has_failure.load(Ordering::Relaxed) {
                // Further parts would fail as well, and hold the memory of other partitions.
                self.join_requests().await?;
            }
            let capacity = bytes.max(self.next_part_bytes());
            self.memory = self.upload.budget.reserve(capacity).await;
            self.part.reserve_exact(capacity);
        }
        let position = self.part.len();
        let copied = read.pieces.iter().try_for_each(|piece| piece.copy_to(&mut self.part));
        copied.map_err(|source| ReadError::Io { path: log.id().to_string().into(), source })?;
        // The chunk's checksum would vouch for any damage since the log's last verification, and all replicas delete their copies by it.
        log.verify_copy(&self.part[position..], offset, now_ms).map_err(TierError::DamagedBatch)?;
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
        self.put_part()?;
        self.producers.keep_for_restart(|id| log.with_producers(|live| live.knows(id)));
        if !self.producers.is_empty() {
            let bytes = self.producers.snapshot();
            self.index.producers_checksum = Some(crc32c::crc32c(&bytes));
            self.put(names::producers(&self.directory), bytes.into());
        }
        // Readers follow the index of a replacement at once, and a check distrusts a part that is newer than its index.
        self.join_requests().await?;
        let index = match self.upload.replaces {
            Some(Replacement { segment, .. }) => self.index.encode_with_checksum(segment.index_checksum),
            None => self.index.encode(),
        };
        let segment = TieredSegment {
            id,
            end_offset: span.end_offset,
            bytes: self.index.chunks.iter().map(|chunk| u64::from(chunk.batches_bytes)).sum(),
            max_timestamp: self.index.chunks.iter().map(|chunk| chunk.max_timestamp).max().unwrap_or(-1),
            newest_ms: if span.newest_ms < 0 { now_ms } else { span.newest_ms },
            index_checksum: crc32c::crc32c(&index),
        };
        self.put(names::index(&self.directory), index);
        self.join_requests().await?;
        Ok(Uploaded { segment, epochs: self.epochs })
    }

    async fn join_requests(&mut self) -> Result<(), TierError> {
        while let Some(ended) = self.requests.join_next().await {
            ended.map_err(|_| TierError::TimedOut)??;
        }
        self.has_failure.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the size of the next part. A small segment takes little of the budget, so that many upload at a time.
    fn next_part_bytes(&self) -> usize {
        let written: u64 = self.index.chunks.iter().map(|chunk| u64::from(chunk.batches_bytes)).sum();
        match self.upload.span.bytes.saturating_sub(written) {
            // The size of a span can be an estimate, and omits the aborted transactions.
            0 => PART_BYTES,
            left => (left + left / 16).min(PART_BYTES as u64) as usize,
        }
    }

    /// Sends the part. Fails if an earlier request was given up.
    fn put_part(&mut self) -> Result<(), TierError> {
        while let Some(ended) = self.requests.try_join_next() {
            ended.map_err(|_| TierError::TimedOut)??;
        }
        let part = mem::take(&mut self.part);
        if !part.is_empty() {
            self.put(names::part(&self.directory, self.part_number), part.into());
            self.part_number += 1;
        }
        Ok(())
    }

    fn put(&mut self, key: String, bytes: Bytes) {
        let (store, retry, memory) = (self.store.clone(), self.upload.retry.clone(), self.memory.take());
        let (budget, has_failure) = (Arc::clone(&self.upload.budget), Arc::clone(&self.has_failure));
        self.requests.spawn(async move {
            let memory = Mutex::new(memory);
            let stall = || {
                has_failure.store(true, Ordering::Relaxed);
                budget.stall(&mut memory.lock());
            };
            retry.run(|| async { Ok(store.put_same(&key, bytes.clone()).await.inspect_err(|_| stall())?) }).await
        });
    }
}
