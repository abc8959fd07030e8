//! A chunk is an object with consecutive batches of one partition, as a consumer with `read_uncommitted` gets them.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_log::batch::{self, BatchError, BatchView};
use chronik_log::records::marker_of;
use chronik_state::backup::copy::is_replaced;
use serde::{Deserialize, Serialize};

use super::checksum;
use super::repository::DATA;

/// A chunk ends with the batch that reaches this size. So the same records always give the same chunks.
pub const CHUNK_BYTES: usize = 8 << 20;

/// The entry of a chunk in a manifest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Chunk {
    /// The end of the previous chunk, or the start of the log. The first batch may begin later, or reach over the start.
    pub start_offset: i64,
    /// Exclusive.
    pub end_offset: i64,
    pub size_bytes: u64,
    pub checksum: String,
    pub max_timestamp_ms: i64,
    pub last_batch: LastBatch,
    /// The offset of each producer's first marker, and whether it commits. It decides on batches in earlier chunks.
    pub first_markers: BTreeMap<i64, (i64, bool)>,
}

/// Identifies a batch. A log that still has it has the same batches before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBatch {
    pub last_offset: i64,
    pub leader_epoch: i32,
    pub crc: u32,
}

/// Cuts fetched batches into chunks.
pub struct ChunkWriter {
    next_offset: i64,
    chunk: Chunk,
    bytes: Vec<u8>,
}

impl Chunk {
    /// Equal keys have equal contents, so backups share chunks and cannot overwrite each other's.
    pub fn key(&self, topic_id: &str, partition: i32) -> String {
        format!("{DATA}/{topic_id}/{partition}/{:020}-{}", self.end_offset, self.checksum)
    }

    /// Returns whether `key` has the form of [`Chunk::key`].
    pub(super) fn is_key(key: &str) -> bool {
        let fields: Vec<&str> = key.strip_prefix(DATA).unwrap_or_default().split(['/', '-']).collect();
        let is_number = |text: &str, digits| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        matches!(fields[..], ["", topic, partition, end_offset, checksum]
            if is_number(topic, 32) && partition.parse::<u32>().is_ok() && is_number(end_offset, 20) && is_number(checksum, 32))
    }
}

impl LastBatch {
    /// Returns whether the batch that a log has `found` at or after this one's last offset proves other records there.
    /// Compaction keeps only the offsets and the epoch of a batch, or removes it.
    pub fn is_replaced_by(self, found: &BatchView<'_>) -> bool {
        let is_rewritten = found.is_compacted() || found.has_delete_horizon();
        let fingerprints = ((self.leader_epoch, self.crc), (found.leader_epoch(), found.crc()));
        found.base_offset() <= self.last_offset && is_replaced(fingerprints.0, fingerprints.1, is_rewritten)
    }

    /// Identifies the first of `batches`.
    pub fn of(batches: &[u8]) -> Option<LastBatch> {
        let batch = BatchView::parse(batches).ok()?;
        Some(LastBatch { last_offset: batch.last_offset(), leader_epoch: batch.leader_epoch(), crc: batch.crc() })
    }
}

impl ChunkWriter {
    pub fn new(start_offset: i64) -> ChunkWriter {
        ChunkWriter { next_offset: start_offset, chunk: Chunk { start_offset, ..Chunk::default() }, bytes: Vec::new() }
    }

    /// The offset to fetch next.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    pub fn is_full(&self) -> bool {
        self.bytes.len() >= CHUNK_BYTES
    }

    /// Takes the batches before `end_offset` from the front of `fetched`, until the chunk is full. Returns the last one.
    pub fn append(&mut self, fetched: &mut Bytes, end_offset: i64) -> Result<Option<LastBatch>, BatchError> {
        let (all, mut position, mut last) = (std::mem::take(fetched), 0, None);
        for batch in batch::batches(&all) {
            if self.is_full() || self.next_offset >= end_offset {
                *fetched = all.slice(position..);
                break;
            }
            let batch = match batch {
                // A response may end inside a batch.
                Err(BatchError::Truncated { .. }) if position > 0 => break,
                batch => batch?.verify()?,
            };
            if batch.last_offset() < self.next_offset {
                return Err(BatchError::Field("base offset"));
            }
            position += batch.bytes().len();
            self.next_offset = batch.last_offset().saturating_add(1);
            last = LastBatch::of(batch.bytes());
            if batch.record_count() == 0 && batch.filler_time().is_none() {
                continue;
            }
            if let Some(marker) = marker_of(&batch) {
                self.chunk.first_markers.entry(marker.producer_id).or_insert((batch.base_offset(), marker.commit));
            }
            self.chunk.end_offset = self.next_offset;
            self.chunk.max_timestamp_ms = self.chunk.max_timestamp_ms.max(batch.max_timestamp());
            self.chunk.last_batch = last.unwrap_or_default();
            self.bytes.reserve_exact(CHUNK_BYTES.saturating_sub(self.bytes.len()).max(batch.bytes().len()));
            self.bytes.extend_from_slice(batch.bytes());
        }
        Ok(last)
    }

    /// Returns the chunk if it has a batch, and begins the next.
    pub fn take(&mut self) -> Option<(Chunk, Bytes)> {
        let bytes = Some(std::mem::take(&mut self.bytes)).filter(|bytes| !bytes.is_empty())?;
        let next = Chunk { start_offset: self.chunk.end_offset, ..Chunk::default() };
        let chunk = std::mem::replace(&mut self.chunk, next);
        Some((Chunk { size_bytes: bytes.len() as u64, checksum: checksum(&bytes), ..chunk }, bytes.into()))
    }
}
