//! Turns the chunks of a partition into the Produce requests of a restore.
//!
//! Fillers take the offsets before the start, of compacted and aborted records, and of markers. The batches depend only on the
//! backup and the end offset, so a second run continues where the log ends.

use std::error::Error;
use std::ops::Range;

use bytes::Bytes;
use chronik_log::batch;
use chronik_log::records::{
    OwnedBatch, RESTORE_PREFIX, dated_filler, first_since, first_within, marker_filler, marker_of, restored_batch,
};
use chronik_state::backup::{Markers, REQUEST_BATCHES_MAX, REQUEST_OFFSETS_MAX};
use chronik_state::partition::stream::BatchBounds;

use super::Partition;

/// Only a single batch makes a request larger.
const REQUEST_BYTES_MAX: usize = 2 << 20;
const FILLER_OFFSETS_MAX: i64 = i32::MAX as i64;

/// The restore of one partition.
pub struct Replay {
    offsets: Range<i64>,
    markers: Markers,
    next_offset: i64,
    /// The newest timestamp of the markers and aborted batches that the next filler covers.
    skipped_ms: Option<i64>,
    /// The number of their offsets. Compaction has emptied any others.
    skipped_offsets: i64,
    first_open_offset: Option<i64>,
    requests: Vec<Request>,
}

struct Request {
    records: Vec<u8>,
    base_offset: i64,
    batches: usize,
}

impl Replay {
    /// Restores `partition` up to `end_offset`, to a log that ends at `next_offset`.
    pub fn new(partition: &Partition, end_offset: i64, next_offset: i64) -> Replay {
        let mut markers = Markers::default();
        for (producer_id, (offset, is_commit)) in partition.chunks.iter().flat_map(|chunk| &chunk.first_markers) {
            markers.insert(*producer_id, *offset, *is_commit);
        }
        Replay {
            offsets: partition.start_offset..end_offset,
            markers,
            next_offset,
            skipped_ms: None,
            skipped_offsets: 0,
            first_open_offset: None,
            requests: Vec::new(),
        }
    }

    /// Adds the markers of the journal that continues the chunks.
    pub fn add_markers(&mut self, markers: &Markers) {
        self.markers.extend(markers);
    }

    /// Returns the `records` of the requests for the next chunk.
    pub fn requests(&mut self, chunk: &[u8]) -> Result<Vec<Bytes>, Box<dyn Error>> {
        let markers =
            || batch::batches(chunk).flatten().filter_map(|batch| Some((marker_of(&batch)?, batch.base_offset())));
        markers().for_each(|(marker, offset)| self.markers.insert(marker.producer_id, offset, marker.commit));
        for batch in batch::batches(chunk) {
            let batch = batch?.verify()?;
            let is_committed = || self.markers.is_committed(batch.producer_id(), batch.base_offset(), self.offsets.end);
            if !(self.next_offset..self.offsets.end).contains(&batch.base_offset()) {
                continue;
            }
            if batch.is_control() || batch.is_filler() || (batch.is_transactional() && !is_committed()) {
                let has_records = !batch.is_control() && !batch.is_filler() && batch.record_count() > 0;
                if has_records && self.markers.is_open(batch.producer_id(), batch.base_offset(), self.offsets.end) {
                    self.first_open_offset.get_or_insert(batch.base_offset());
                }
                self.skipped_ms = self.skipped_ms.max(Some(batch.max_timestamp()));
                if batch.is_marker_filler() || !batch.is_compacted() {
                    self.skipped_offsets += self.offsets.end.min(batch.last_offset() + 1) - batch.base_offset();
                }
            } else if let Some(restored) = restored_batch(&batch, &self.offsets)? {
                self.fill_to(batch.base_offset());
                self.push(&restored);
            }
        }
        markers().for_each(|(marker, offset)| self.markers.remove(marker.producer_id, offset));
        Ok(self.take())
    }

    /// Returns the first offset in the chunks so far that belongs to a transaction which is open at the end.
    pub fn first_open_offset(&self) -> Option<i64> {
        self.first_open_offset
    }

    /// Returns the requests that extend the log from its last record to its end offset.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.fill_to(self.offsets.end);
        self.take()
    }

    fn fill_to(&mut self, offset: i64) {
        let has_only_skipped = std::mem::take(&mut self.skipped_offsets) == offset - self.next_offset;
        let filler = if has_only_skipped { marker_filler } else { dated_filler };
        while self.next_offset < offset {
            let last_offset = offset.min(self.next_offset.saturating_add(FILLER_OFFSETS_MAX)) - 1;
            let time_ms = self.skipped_ms.take_if(|_| last_offset + 1 == offset).unwrap_or(-1);
            self.push(&filler(BatchBounds { base_offset: self.next_offset, last_offset, epoch: -1 }, time_ms));
        }
    }

    fn push(&mut self, batch: &OwnedBatch) {
        let base_offset = std::mem::replace(&mut self.next_offset, batch.as_valid().last_offset() + 1);
        let has_room = |request: &&mut Request| {
            request.records.len() + batch.bytes().len() <= REQUEST_BYTES_MAX
                && request.batches < REQUEST_BATCHES_MAX
                && self.next_offset - request.base_offset <= REQUEST_OFFSETS_MAX
        };
        if let Some(request) = self.requests.last_mut().filter(has_room) {
            request.records.extend_from_slice(batch.bytes());
            request.batches += 1;
        } else {
            self.requests.push(Request { records: [RESTORE_PREFIX, batch.bytes()].concat(), base_offset, batches: 1 });
        }
    }

    fn take(&mut self) -> Vec<Bytes> {
        self.requests.drain(..).map(|request| request.records.into()).collect()
    }
}

/// Returns the offset of the first record or marker in `chunk`, from `start_offset` on, that is later than `time_ms`.
pub fn first_after(chunk: &[u8], time_ms: i64, start_offset: i64) -> Result<Option<i64>, Box<dyn Error>> {
    for batch in batch::batches(chunk) {
        let batch = batch?;
        if batch.max_timestamp() <= time_ms || batch.last_offset() < start_offset {
            continue;
        }
        if batch.has_log_append_time() {
            return Ok(Some(batch.base_offset().max(start_offset)));
        }
        if let Some((offset, _)) = first_since(&batch, time_ms + 1, start_offset)? {
            return Ok(Some(offset));
        }
    }
    Ok(None)
}

/// Returns whether `chunk` has a record within `offsets` that is earlier than `time_ms`.
pub fn has_earlier(chunk: &[u8], time_ms: i64, offsets: Range<i64>) -> bool {
    let overlapping = batch::batches(chunk).map_while(Result::ok).filter(|batch| {
        batch.base_offset().max(offsets.start) < batch.last_offset().saturating_add(1).min(offsets.end)
    });
    overlapping.filter(|batch| !batch.is_control() && batch.record_count() > 0).any(|batch| {
        let first = || first_within(&batch, 0..=time_ms.saturating_sub(1), offsets.start).ok().flatten();
        (0..time_ms).contains(&batch.max_timestamp())
            || (!batch.has_log_append_time() && first().is_some_and(|(offset, _)| offset < offsets.end))
    })
}

/// Returns whether `chunk` has a transaction marker at `offset`.
pub fn has_marker_at(chunk: &[u8], offset: i64) -> bool {
    batch::batches(chunk).map_while(Result::ok).any(|batch| batch.is_control() && batch.base_offset() == offset)
}
