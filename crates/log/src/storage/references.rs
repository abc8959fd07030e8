//! The entry points of the rounds that write and sync referred batches (`partition/shared/references.rs`).

use std::sync::atomic::Ordering;

use chronik_state::ids::TimestampMs;

use super::Storage;
use crate::errors::UpkeepError;
use crate::partition::shared::references::Pending;
use crate::wal::commit::Commit;
use crate::wal::{Lsn, SyncClass};

impl Storage {
    /// Whether large batches may be written once. Versions before 0.4 cannot read the write-ahead log then; they can
    /// again after the first checkpoint without this permission.
    pub fn allow_references(&self, are_allowed: bool) {
        self.shared.wal.allow_references(are_allowed);
    }

    /// Whether [`Storage::commit_segments`] has something to write or to prepare. Takes no lock.
    pub fn has_segment_work(&self) -> bool {
        let references = &self.shared.references;
        references.unwritten_bytes() > 0 || references.wants_space.load(Ordering::Relaxed)
    }

    /// Whether a round would now write less than `bytes_max`, without a sync and without waiting for another round.
    pub fn is_round_short(&self, bytes_max: u64) -> bool {
        let references = &self.shared.references;
        let is_unsynced = |pending: &Pending| pending.class == SyncClass::Interval;
        references.unwritten_bytes() < bytes_max
            && !references.wants_space.load(Ordering::Relaxed)
            && !references.writing.is_locked()
            && !self.shared.is_sync_due()
            && references.queue.lock().unwritten.iter().all(is_unsynced)
    }

    /// One round: writes the oldest large batches to their segments, syncs them if one of them or `sync` asks for it, and
    /// commits the write-ahead log. Then it reserves space for one log that wants some.
    ///
    /// # Errors
    /// `NoDescriptor` passes: call again in a while.
    pub fn commit_segments(&self, sync: bool, now_ms: TimestampMs) -> Result<Commit, UpkeepError> {
        let shared = &self.shared;
        shared.write_referred(shared.options.round_bytes)?;
        if sync || shared.is_sync_due() {
            shared.sync_referred()?;
        }
        let commit = shared.wal.commit_in_turn(sync)?;
        if let Some(log) = shared.references.next_wanting_space().and_then(|id| self.log(id)) {
            let _writing = shared.references.writing.lock();
            shared.references.write_calls.during(|| log.reserve_space(now_ms))?;
        }
        self.limit_memory(now_ms);
        Ok(commit)
    }

    /// Gives back the reserved space of logs that have had no reference since `idle_lsn`.
    pub(super) fn release_space(&self, idle_lsn: Lsn) {
        let references = &self.shared.references;
        let mut ids: Vec<_> = references.queue.lock().having_space.drain().collect();
        ids.sort_unstable();
        for log in self.log_list(ids) {
            if !log.release_space(idle_lsn) {
                references.note_space(log.id());
            }
        }
    }
}
