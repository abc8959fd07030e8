//! The segments of one partition in the object store.

use crate::ids::{LeaderEpoch, Offset, TimestampMs};
use crate::metadata::SharedMap;
use crate::partition::epochs::{EpochStart, LeaderEpochs};
use crate::rule::{Rule, upheld};

/// Names the objects of one upload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    /// The offset of the first record.
    pub base_offset: Offset,
    /// The epoch of the leader that uploads.
    pub leader_epoch: LeaderEpoch,
    /// Random, so that a delayed request of an earlier attempt cannot touch these objects.
    pub attempt: u64,
}

/// An uploaded range of whole batches. Its bounds need not be those of a segment file on any replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TieredSegment {
    pub id: SegmentId,
    /// One past the last record.
    pub end_offset: Offset,
    /// The size of its batches.
    pub bytes: u64,
    /// The greatest timestamp of its batches, or −1.
    pub max_timestamp: TimestampMs,
    /// The time from which retention counts.
    pub newest_ms: TimestampMs,
    /// The checksum of its index, which has the checksums of all other objects.
    pub index_checksum: u32,
}

/// The committed uploads of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TieredLog {
    start_offset: Offset,
    end_offset: Offset,
    bytes: u64,
    /// By end offset.
    segments: SharedMap<Offset, TieredSegment>,
    epochs: LeaderEpochs,
}

impl SegmentId {
    /// Names a new upload.
    pub fn new(base_offset: Offset, leader_epoch: LeaderEpoch, random: u64) -> Self {
        SegmentId { base_offset, leader_epoch, attempt: if upheld(Rule::UploadsHaveOwnNames) { random } else { 0 } }
    }
}

impl TieredLog {
    /// Returns the offset before which all records of the partition are deleted.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// Returns the offset before which all records are uploaded or deleted.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the size of the batches in all segments.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the first offset that a client can read from a replica whose disk begins at `local_start`.
    pub fn readable_from(&self, local_start: Offset) -> Offset {
        if self.segments.is_empty() { self.start_offset.max(local_start) } else { self.start_offset }
    }

    /// Returns the segments that have records at or after `offset`.
    pub fn segments_from(&self, offset: Offset) -> impl Iterator<Item = &TieredSegment> {
        self.segments.iter_from(&offset.saturating_add(1)).map(|(_, segment)| segment)
    }

    /// Returns the segment that ends at `offset`.
    pub fn segment_before(&self, offset: Offset) -> Option<&TieredSegment> {
        self.segments.get(&offset)
    }

    /// Returns the segment of an upload that is committed and not deleted.
    pub fn segment(&self, id: SegmentId) -> Option<&TieredSegment> {
        self.segments_from(id.base_offset).next().filter(|segment| segment.id == id)
    }

    /// Returns whether this upload is committed and not deleted.
    pub fn contains(&self, id: SegmentId) -> bool {
        self.segment(id).is_some()
    }

    /// Returns the leader epochs of the tiered records.
    pub fn epochs(&self) -> &LeaderEpochs {
        &self.epochs
    }

    /// Returns the epochs of the whole partition, of which a replica knows only those on its disk.
    pub fn epochs_with(&self, local: &LeaderEpochs) -> LeaderEpochs {
        let mut all = self.epochs.clone();
        // A later tiered epoch would make `assign` move the start of the first local epoch to the start of the disk.
        if let Some(first) = local.earliest() {
            all.truncate_from_end(first.start_offset);
        }
        local.entries().iter().for_each(|entry| _ = all.assign(entry.epoch, entry.start_offset));
        all
    }

    pub(super) fn push(&mut self, segment: TieredSegment, epochs: &[EpochStart]) {
        if self.segments.is_empty() {
            self.start_offset = segment.id.base_offset;
        }
        self.segments.insert(segment.end_offset, segment);
        self.end_offset = segment.end_offset;
        self.bytes = self.bytes.saturating_add(segment.bytes);
        epochs.iter().for_each(|entry| _ = self.epochs.assign(entry.epoch, entry.start_offset));
    }

    pub(super) fn delete_before(&mut self, offset: Offset) {
        while let Some(first) = self.first_segment().filter(|first| first.end_offset <= offset) {
            self.segments.remove(&first.end_offset);
            self.bytes = self.bytes.saturating_sub(first.bytes);
        }
        self.end_offset = self.end_offset.max(offset);
        match self.first_segment() {
            Some(first) => {
                self.start_offset = self.start_offset.max(offset).max(first.id.base_offset);
                self.epochs.truncate_from_start(self.start_offset);
            }
            None => {
                self.start_offset = self.end_offset;
                self.epochs.clear();
            }
        }
    }

    fn first_segment(&self) -> Option<TieredSegment> {
        self.segments.values().next().copied()
    }
}
