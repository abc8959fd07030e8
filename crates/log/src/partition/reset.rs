//! A log that begins anew elsewhere: what it held is of no use where it has to go on.
//!
//! A follower does this whose log ends before its leader's begins, and the metadata log where a snapshot came in its place. It
//! is an entry of the write-ahead log first; files go only when that entry is durable.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{OFFSET_MAX, Offset, TimestampMs};
use chronik_state::partition::producers::Producers;
use parking_lot::MutexGuard;

use super::cut::{Cut, RESET};
use super::segment::Segment;
use super::{PartitionLog, State};
use crate::disk::sync_if_there;
use crate::errors::{CutError, Fatal, ReadError, UpkeepError};
use crate::wal::Lsn;
use crate::wal::entry::EntryKind;

impl PartitionLog {
    /// Drops everything: the log begins and ends at `offset`, wherever it was before, and knows no epoch and no producer. The high
    /// watermark goes there too, as it may not point to records that nobody has (KAFKA-9491). Returns when that is durable.
    /// For slow paths: it waits for the disk.
    pub fn reset_to(&self, offset: Offset) -> Result<(), CutError> {
        self.restart_with(offset, Producers::default())
    }

    /// As [`reset_to`](Self::reset_to), with the state of the producers at `offset`.
    pub fn restart_with(&self, offset: Offset, producers: Producers) -> Result<(), CutError> {
        assert!((0..OFFSET_MAX).contains(&offset), "a log cannot begin at offset {offset}");
        let _suspension = self.suspend_references()?;
        let mut checkpointer = self.shared.checkpointer.lock();
        let _swapper = self.swapper.lock();
        let now_ms = {
            let _writer = self.lock_segments();
            self.reset_as_writer(offset)?
        };
        self.state.lock().producers = producers;
        // With its own row at once, as after any other cut.
        match checkpointer.write_one(&self.shared, self, now_ms) {
            Err(UpkeepError::Fatal(fatal)) => Err(fatal.into()),
            Ok(()) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => Ok(()),
        }
    }

    pub(super) fn reset_as_writer(&self, offset: Offset) -> Result<TimestampMs, CutError> {
        let _opener = self.opener.lock();
        let mut state = self.state.lock();
        let is_closed = state.opened.is_none() && !state.deleted;
        let listed = is_closed.then(|| MutexGuard::unlocked(&mut state, || self.segment_bases()));
        if state.deleted {
            return Err(CutError::Deleted);
        }
        let now_ms = state.touched_ms;
        let reset = Cut { offset, base: RESET, position: 0 };
        let lsn = self.log_decision(&mut state, EntryKind::Truncate, &reset.encode())?;
        // Not before: where that is refused, the log stays as it is.
        if let Some(listed) = listed {
            let stop = |source| self.shared.wal.stop(Fatal::damaged(&ReadError::Io { path: self.directory(), source }));
            self.open_as_sealed(&mut state, &listed.map_err(stop)?);
        }
        let removed = self.apply_reset(&mut state, offset, lsn);
        drop(state);
        // Before anything is written where something was.
        self.shared.wal.sync_all()?;
        self.remove_progress().map_err(|error| self.shared.wal.stop(Fatal::io("resetting", &self.directory(), &error)))?;
        let disk = self.shared.disk.as_ref();
        for segment in &removed {
            segment.remove(disk).map_err(|error| self.stop("removing", segment, &error))?;
        }
        if !removed.is_empty() {
            let directory = self.directory();
            sync_if_there(disk, &directory).map_err(|error| self.shared.wal.stop(Fatal::io("syncing", &directory, &error)))?;
        }
        Ok(now_ms)
    }

    /// Resets; returns the segments whose files are to go.
    fn apply_reset(&self, state: &mut State, offset: Offset, end_lsn: Lsn) -> Vec<Arc<Segment>> {
        self.reset_numbers(state, offset, end_lsn);
        let opened = state.opened.as_mut().expect("opened by the caller");
        opened.stale.drain(..).chain(opened.sealed.drain(..)).chain(opened.active.take()).collect()
    }

    /// All of a reset that needs no file.
    pub(super) fn reset_numbers(&self, state: &mut State, offset: Offset, end_lsn: Lsn) {
        state.unsynced.clear();
        state.forget_segments();
        state.segments_end = offset;
        state.roll_next = false;
        state.recent.clear();
        state.tail.clear();
        self.shared.note_moved(std::mem::take(&mut state.tail_bytes));
        state.epochs = Arc::default();
        state.producers = Producers::default();
        state.compaction = Some(Box::default());
        state.truncations = state.truncations.wrapping_add(1);
        state.cut = true;
        state.last_lsn = end_lsn;
        state.log_start_lsn = end_lsn;
        self.log_start.store(offset, Ordering::Release);
        self.set_log_end(offset);
        self.note_high_watermark(offset);
    }
}
