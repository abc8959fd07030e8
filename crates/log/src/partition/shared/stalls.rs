//! The state by which appends go on beside a background call that has stalled (ADR 0123).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::ids::LogId;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::Shared;
use super::references::Pending;
use crate::errors::Fatal;
use crate::options::TAIL_PASSES;
use crate::wal::Lsn;

#[derive(Default)]
pub(crate) struct Stalls {
    /// Counts the segment writes of passes, and the logs that checkpoints have captured.
    pub(crate) upkeep_steps: AtomicU64,
    pub(crate) upkeep_hangs: AtomicBool,
    /// The logs whose tail is set aside, each with the end of the last such entry. It is locked before a log's state.
    pub(crate) set_aside: Mutex<FxHashMap<LogId, Lsn>>,
    /// The bytes of these batches at the last count.
    pub(crate) set_aside_bytes: AtomicU64,
    /// The numbers of the stalled write and the stalled sync of referred batches. No open call has the number 0.
    pub(crate) segment_calls: [AtomicU64; 2],
}

impl Shared {
    /// Returns the memory of the tails at which appends wait.
    pub(crate) fn tail_memory_max(&self) -> u64 {
        self.options.tail_bytes_max.max(TAIL_PASSES * self.pass_bytes())
    }

    /// Returns that limit for a log whose own tail is not set aside. The tails that are cannot take all of its room.
    pub(crate) fn tail_memory_max_beside_stall(&self) -> u64 {
        let bytes_max = self.tail_memory_max();
        if self.stalls.upkeep_hangs.load(Ordering::Relaxed) {
            return bytes_max;
        }
        // Those tails include the unwritten batches of references, which have a limit of their own.
        bytes_max + self.set_aside_bytes().min(bytes_max / TAIL_PASSES + self.references.unwritten_bytes())
    }

    pub(crate) fn set_aside_bytes(&self) -> u64 {
        self.stalls.set_aside_bytes.load(Ordering::Relaxed)
    }

    /// Returns the numbers of the open write and the open sync of referred batches.
    pub(crate) fn open_segment_calls(&self) -> [Option<u64>; 2] {
        [self.references.write_calls.open(), self.references.sync_calls.open()]
    }

    fn has_stalled_segment_call(&self) -> bool {
        let mut calls = self.open_segment_calls().into_iter().zip(&self.stalls.segment_calls);
        calls.any(|(open, stalled)| open == Some(stalled.load(Ordering::Relaxed)))
    }

    /// Returns whether the referred batches have reached a `part` of the bytes at which requests wait for them.
    pub(crate) fn references_fill(&self, part: u64) -> bool {
        self.references.bytes_at_risk() >= self.options.checkpoint_distance_bytes / part
            || self.references.unwritten_bytes() >= self.unwritten_bytes_max() / part
    }

    /// Returns whether all batches go through the write-ahead log, because a stalled call keeps the references at their limit.
    pub(crate) fn bypasses_rounds(&self) -> bool {
        self.references_fill(1) && self.has_stalled_segment_call()
    }

    /// Syncs the written batches of references, except in segments that another thread waits for. No position advances, because
    /// references count in one order. But a start finds these batches whole, and so keeps the later entries of their logs.
    pub(crate) fn sync_segments_beside_stall(&self) -> Result<(), Fatal> {
        let queue = self.references.queue.lock();
        let written_lsn = queue.unwritten.front().map_or(self.wal.appended_lsn(), |first| first.lsn);
        let (mark, mut logs) = (self.wal.segment_marks.synced_lsn(), FxHashMap::default());
        for Pending { batch, .. } in &queue.unsynced {
            // The last segment of a log is enough: it takes references only when the earlier ones are durable.
            logs.insert(Arc::as_ptr(&batch.log), batch);
        }
        let last = logs.into_values().map(|last| (Arc::clone(&last.log), Arc::clone(&last.segment)));
        let mut segments: Vec<_> = last.collect();
        drop(queue);
        segments.retain(|(log, _)| !log.has_durable_references());
        let synced = self.disk.for_each(segments.len(), &|index| {
            let (log, segment) = &segments[index];
            match segment.files().sync_unless_busy(self.disk.as_ref())? {
                true => log.note_synced_beside_stall(written_lsn),
                false => log.note_skipped(mark),
            }
            Ok(())
        });
        synced.map_err(|(index, error)| self.wal.stop(Fatal::io("syncing", segments[index].1.path(), &error)))
    }
}
