//! Keeps background work on a log's segments apart from the rounds, which all logs share (ADR 0109).
//!
//! A round that waited for one log's lock would delay the large batches of all others. So background work takes that lock only
//! when no round needs it: the log's large batches go through the write-ahead log meanwhile, and its earlier ones are written.

use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;

use super::PartitionLog;
use crate::disk::is_cache_only;
use crate::errors::UpkeepError;
use crate::mutation::Mutation;
use crate::wal::SyncClass;

/// While it lives, the log takes no new references.
pub(crate) struct Suspension<'a>(&'a PartitionLog);

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        self.0.suspensions.fetch_sub(1, Ordering::SeqCst);
    }
}

/// While it lives, no other thread changes the log's segments.
pub(super) struct SegmentsGuard<'a> {
    _writer: MutexGuard<'a, ()>,
    _suspension: Suspension<'a>,
    upkeep: MutexGuard<'a, ()>,
}

impl<'a> SegmentsGuard<'a> {
    /// Lets references and rounds go on. Other background work still waits.
    pub(super) fn admit_rounds(self) -> MutexGuard<'a, ()> {
        self.upkeep
    }
}

impl PartitionLog {
    /// Takes the segments' lock for any work but a round. The caller does not hold the lock of the state.
    pub(super) fn lock_segments(&self) -> SegmentsGuard<'_> {
        let upkeep = self.upkeep.lock();
        let suspension = self.suspend();
        let has_unwritten = self.needs_segments(&self.state.lock(), SyncClass::Interval);
        if has_unwritten && !is_cache_only() && !self.shared.options.lacks(Mutation::CutBeforeSegments) {
            // A failure has stopped the storage, or lacks a descriptor. The next round then waits for the lock.
            let _ = self.shared.write_all_referred();
        }
        SegmentsGuard { _writer: self.segments_writer.lock(), _suspension: suspension, upkeep }
    }

    /// Takes the same lock only if no other thread changes, opens or syncs the segments, and no round has to write them first.
    pub(super) fn try_lock_segments(&self) -> Option<SegmentsGuard<'_>> {
        let upkeep = self.upkeep.try_lock()?;
        let suspension = self.suspend();
        let active = self.state.lock().active_segment().cloned();
        if self.has_stalled_references()
            || self.opener.is_locked()
            || active.is_some_and(|active| active.files().is_busy())
        {
            return None;
        }
        Some(SegmentsGuard { _writer: self.segments_writer.try_lock()?, _suspension: suspension, upkeep })
    }

    /// Suspends references, and makes the batches of earlier ones durable. To be called before the log is cut or deleted, and
    /// before any of its locks is taken.
    pub(crate) fn suspend_references(&self) -> Result<Suspension<'_>, UpkeepError> {
        let suspension = self.suspend();
        let waits = self.needs_segments(&self.state.lock(), SyncClass::Commit);
        if waits && !self.shared.options.lacks(Mutation::CutBeforeSegments) {
            self.shared.sync_all()?;
        }
        Ok(suspension)
    }

    /// Appends call this under the lock of the state.
    pub(super) fn is_suspended(&self) -> bool {
        self.suspensions.load(Ordering::SeqCst) > 0 && !self.shared.options.lacks(Mutation::ReferenceDuringRoll)
    }

    /// An append that has not seen this still holds the lock of the state, so the caller finds its reference there.
    fn suspend(&self) -> Suspension<'_> {
        self.suspensions.fetch_add(1, Ordering::SeqCst);
        Suspension(self)
    }
}
