//! Writes a new segment and its index under temporary names.

use std::io::{self, IoSlice};
use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::extends_filler;
use chronik_state::partition::stream::BatchBounds;

use super::swap::{NEW_DATA, NEW_INDEX, Rewrite, remove_if_there};
use super::{CompactError, Throttle};
use crate::batch::BatchView;
use crate::disk::{FileHandle, OpenMode, create_log_directory};
use crate::errors::UpkeepError;
use crate::gather::write_gathered;
use crate::partition::index::{IndexBuilder, IndexEntry};
use crate::partition::segment::{Bounds, Segment};
use crate::records::dated_filler;

/// Output is gathered in memory up to this size, one batch apart.
const WRITE_BYTES: usize = 1 << 20;
/// The file is synced each time it has grown by this much, because a disk with a write cache would flush it all at once.
const SYNC_BYTES: u64 = 32 << 20;

pub(super) struct Output<'a> {
    rewrite: Rewrite<'a>,
    pub(super) base: Offset,
    data: Appender,
    index: Appender,
    builder: IndexBuilder,
    /// Removed batches that are not covered by a written filler yet.
    removed: Option<BatchBounds>,
    /// The newest [time of a filler](BatchView::filler_time) among them.
    removed_ms: Option<TimestampMs>,
    /// One past the last offset so far.
    pub(super) end_offset: Offset,
}

struct Appender {
    file: FileHandle,
    written_bytes: u64,
    pending: Vec<u8>,
}

impl<'a> Output<'a> {
    pub(super) fn create(rewrite: Rewrite<'a>, base: Offset) -> Result<Self, CompactError> {
        let (shared, _locks) = (&rewrite.log.shared, rewrite.lock()?);
        // It may have been removed while the segments were open.
        create_log_directory(shared.disk.as_ref(), &rewrite.log.directory())
            .map_err(|error| rewrite.write_error(&error))?;
        let create = |name| {
            let path = rewrite.log.directory().join(name);
            let file =
                remove_if_there(shared.disk.as_ref(), &path).and_then(|()| shared.disk.open(&path, OpenMode::Write));
            file.map(|file| Appender { file, written_bytes: 0, pending: Vec::new() })
                .map_err(|error| rewrite.write_error(&error))
        };
        let builder = IndexBuilder::new(base, shared.options.index_interval_bytes, -1);
        Ok(Output {
            rewrite,
            base,
            data: create(NEW_DATA)?,
            index: create(NEW_INDEX)?,
            builder,
            removed: None,
            removed_ms: None,
            end_offset: base,
        })
    }

    /// Lets a segment that is still empty begin at `base`.
    pub(super) fn begin_at(&mut self, base: Offset) {
        (self.base, self.end_offset) = (base, base);
        self.builder = IndexBuilder::new(base, self.rewrite.log.shared.options.index_interval_bytes, -1);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.data.written_bytes + self.data.pending.len() as u64
    }

    pub(super) fn max_timestamp(&self) -> TimestampMs {
        self.builder.max_timestamp()
    }

    pub(super) fn keep(&mut self, batch: &BatchView<'_>, throttle: &mut Throttle<'_>) -> Result<(), CompactError> {
        self.push_filler();
        self.push(batch);
        if self.data.pending.len() >= WRITE_BYTES { self.flush(throttle) } else { Ok(()) }
    }

    pub(super) fn remove(&mut self, batch: BatchBounds, filler_ms: Option<TimestampMs>) {
        match &mut self.removed {
            Some(removed) if extends_filler(*removed, batch) => removed.last_offset = batch.last_offset,
            _ => {
                self.push_filler();
                self.removed = Some(batch);
            }
        }
        self.removed_ms = self.removed_ms.max(filler_ms);
        self.end_offset = batch.last_offset + 1;
    }

    /// Makes the new segment durable and puts it in the place of `sources`. Returns its size.
    pub(super) fn replace(
        mut self,
        sources: &[Arc<Segment>],
        throttle: &mut Throttle<'_>,
    ) -> Result<u64, CompactError> {
        self.push_filler();
        let (length, end, max_timestamp) = (self.bytes(), self.end_offset, self.max_timestamp());
        let seal = IndexEntry { offset: end, position: length, max_timestamp_before: max_timestamp, seal: true };
        self.index.pending.extend_from_slice(&seal.encode(self.base));
        self.flush(throttle)?;
        self.data
            .file
            .sync()
            .and_then(|()| self.index.file.sync())
            .map_err(|error| self.rewrite.write_error(&error))?;
        let bounds = Bounds { length, index_length: self.index.written_bytes, end, max_timestamp };
        self.rewrite.swap(sources, self.base, (Arc::clone(&self.data.file), Arc::clone(&self.index.file)), bounds)?;
        Ok(length)
    }

    fn push_filler(&mut self) {
        if let Some(removed) = self.removed.take() {
            let time_ms = self.removed_ms.take().unwrap_or(-1);
            self.push(&dated_filler(removed, time_ms).as_valid());
        }
    }

    fn push(&mut self, batch: &BatchView<'_>) {
        let (position, bytes) = (self.bytes(), batch.bytes());
        self.builder.batch(
            batch.base_offset(),
            position,
            bytes.len() as u64,
            batch.max_timestamp(),
            &mut self.index.pending,
        );
        self.data.pending.extend_from_slice(bytes);
        self.end_offset = batch.last_offset() + 1;
    }

    fn flush(&mut self, throttle: &mut Throttle<'_>) -> Result<(), CompactError> {
        let (shared, bytes) = (&self.rewrite.log.shared, self.data.pending.len() as u64);
        if self.bytes() > u64::from(u32::MAX) {
            return Err(CompactError::SegmentTooLarge);
        }
        // A pass must not take the space that producers need. Once they are refused, it is the way to get space back.
        let reserve_bytes = shared.options.disk_reserve_bytes / if shared.is_full() { 2 } else { 1 };
        if shared
            .disk
            .space(&shared.options.data_directory)
            .is_ok_and(|space| space.usable_bytes < reserve_bytes + bytes)
        {
            return Err(UpkeepError::Full.into());
        }
        self.write().map_err(|error| self.rewrite.write_error(&error))?;
        if throttle(bytes) { Ok(()) } else { Err(CompactError::Interrupted) }
    }

    fn write(&mut self) -> io::Result<()> {
        let shared = &self.rewrite.log.shared;
        let syncs = self.bytes() / SYNC_BYTES > self.data.written_bytes / SYNC_BYTES;
        for Appender { file, written_bytes, pending } in [&mut self.data, &mut self.index] {
            match pending.len() >= shared.options.direct_write_bytes {
                true => write_gathered(file.as_ref(), &shared.pool, &[IoSlice::new(pending)], *written_bytes, &|| {})?,
                false if pending.is_empty() => {}
                false => file.write_at(&[IoSlice::new(pending)], *written_bytes)?,
            }
            *written_bytes += pending.len() as u64;
            pending.clear();
        }
        self.data.file.start_writeback(u64::MAX);
        if syncs { self.data.file.sync() } else { Ok(()) }
    }
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        let (log, _swapper) = (self.rewrite.log, self.rewrite.log.swapper.lock());
        // The directory of a deleted log may belong to its successor.
        if !log.state.lock().deleted {
            // After a failure they are removed when the log is opened again.
            [NEW_DATA, NEW_INDEX].into_iter().for_each(|name| _ = log.shared.disk.remove(&log.directory().join(name)));
        }
    }
}
