//! Syncs the segments that hold written batches of references, side by side (ADR 0026).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustc_hash::FxHashSet;

use super::Shared;
use super::references::Queue;
use crate::disk::FileHandle;
use crate::errors::Fatal;
use crate::mutation::Mutation;
use crate::partition::Segment;

/// A backlog of `interval` is written back in steps of this size, each of which shows that the disk answers.
const WRITEBACK_STEP_BYTES: u64 = 1 << 20;
/// Producers write on meanwhile. The writeback is repeated while they have added so much, because each segment's sync would
/// otherwise write its part first, and then commit the journal by itself.
const REPEATED_FROM_BYTES: u64 = 4 << 20;
const WRITEBACKS_MAX: usize = 4;
/// A thread that waits for the sync of another looks so often whether it still needs its own.
const LOOK_EVERY: Duration = Duration::from_millis(10);

impl Queue {
    fn unsynced_segments(&self) -> Vec<Arc<Segment>> {
        let mut seen = FxHashSet::default();
        let segments = self.unsynced.iter().map(|pending| &pending.batch.segment);
        segments.filter(|segment| seen.insert(Arc::as_ptr(segment))).cloned().collect()
    }
}

impl Shared {
    /// Syncs the batches of references that are written.
    pub(crate) fn sync_referred(&self) -> Result<(), Fatal> {
        self.in_class_of_producers(|| self.sync_segments(&|| true))
    }

    /// Whether a written batch waits for its sync.
    pub(crate) fn is_sync_due(&self) -> bool {
        let queue = self.references.queue.lock();
        queue.unsynced.front().is_some_and(|first| first.lsn < self.references.synced_class_lsn())
    }

    /// Makes no call, and waits for none, once the sync of another thread has ended the need for this one.
    pub(super) fn sync_segments(&self, is_needed: &dyn Fn() -> bool) -> Result<(), Fatal> {
        let references = &self.references;
        let mut syncing = references.syncing.try_lock();
        if syncing.is_none() && self.is_awaited() {
            self.hurry();
        }
        while syncing.is_none() && is_needed() {
            syncing = references.syncing.try_lock_for(LOOK_EVERY);
        }
        self.wal.check()?;
        let Some(_syncing) = syncing.filter(|_| is_needed()) else { return Ok(()) };
        references.sync_calls.during(|| self.write_back());
        let queue = references.queue.lock();
        let (mut segments, count) = (queue.unsynced_segments(), queue.unsynced.len());
        drop(queue);
        if count == 0 {
            return Ok(());
        }
        references.last_synced_segments.store(segments.len() as u64, Ordering::Relaxed);
        if self.options.lacks(Mutation::ReferenceBeforeSegments) {
            segments.clear();
        } else if self.options.lacks(Mutation::RoundBeforeAllSegments) {
            segments.truncate(1);
        }
        references.sync_calls.during(|| self.sync_side_by_side(&segments))?;
        let mut queue = references.queue.lock();
        references.note_synced(&mut queue, count);
        self.advance_marks(&queue);
        drop(queue);
        self.wal.wake_committers();
        Ok(())
    }

    /// Gives the disk the written batches and waits for it, so that one commit of the journal covers all segments.
    fn write_back(&self) {
        for pass in 0..WRITEBACKS_MAX {
            let segments = self.references.queue.lock().unsynced_segments();
            let files: Vec<_> = segments.iter().filter_map(|segment| segment.open_data()).collect();
            let dirty_bytes: u64 = files.iter().map(|file| file.dirty_bytes()).sum();
            let is_last = dirty_bytes == 0 || pass > 0 && (dirty_bytes < REPEATED_FROM_BYTES || self.is_awaited());
            if !is_last {
                let write_back = |index: usize| {
                    self.write_back_file(&files[index]);
                    Ok(())
                };
                // The syncs report a failed writeback.
                let _ = self.disk.for_each(files.len(), &write_back);
            }
            for file in &files {
                file.await_writeback();
                self.references.sync_calls.note_progress();
            }
            if is_last {
                return;
            }
        }
    }

    fn write_back_file(&self, file: &FileHandle) {
        for _ in 0..file.dirty_bytes().div_ceil(WRITEBACK_STEP_BYTES) {
            if self.references.bytes_at_risk() >= self.options.checkpoint_distance_bytes / 2 {
                self.hurry();
            }
            file.start_writeback(WRITEBACK_STEP_BYTES);
            self.references.sync_calls.note_progress();
        }
    }

    fn sync_side_by_side(&self, segments: &[Arc<Segment>]) -> Result<(), Fatal> {
        let sync = |index: usize| {
            segments[index].sync_records(self.disk.as_ref())?;
            self.references.sync_calls.note_progress();
            Ok(())
        };
        let synced = self.disk.for_each(segments.len(), &sync);
        synced.map_err(|(index, error)| self.wal.stop(Fatal::io("syncing", segments[index].path(), &error)))
    }
}
