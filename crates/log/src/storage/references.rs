//! The entry points of the rounds that write and sync referred batches (`partition/shared/rounds.rs`).

use std::io;
use std::sync::atomic::Ordering;

use chronik_state::ids::TimestampMs;

use super::Storage;
use crate::disk::{IoClass, as_class};
use crate::errors::{Fatal, UpkeepError};
use crate::wal::commit::Commit;
use crate::wal::{Lsn, SyncClass};

impl Storage {
    /// Whether large batches may be written once. Versions before 0.4 cannot read the write-ahead log then; they can
    /// again after the first checkpoint without this permission.
    pub fn allow_references(&self, are_allowed: bool) {
        self.shared.wal.allow_references(are_allowed);
    }

    /// Returns the bytes of a partition in one commit from which they are written once.
    pub fn write_once_bytes(&self) -> u64 {
        self.shared.reference_bytes_min(SyncClass::Commit)
    }

    /// Whether [`Storage::write_round`] has batches to write. Takes no lock.
    pub fn has_unwritten_batches(&self) -> bool {
        self.shared.references.unwritten_bytes() > 0
    }

    /// Whether a reference of [`SyncClass::Commit`] is not synced yet. If none is, a round with a sync would only sync batches of
    /// `interval`, and could wait for their background sync.
    pub fn needs_synced_round(&self) -> bool {
        self.shared.needs_synced_round()
    }

    /// Whether the rounds sync the references before `lsn` without being asked. Takes no lock.
    pub fn rounds_sync_up_to(&self, lsn: Lsn) -> bool {
        lsn <= self.shared.references.synced_class_lsn()
    }

    /// Whether [`Storage::reserve_space`] has something to do. Takes no lock.
    pub fn wants_space(&self) -> bool {
        self.shared.references.wants_space.load(Ordering::Relaxed)
    }

    /// Copies the waiting batches to the page cache of their segments, if they are few and wait for no sync. Returns false
    /// if a round has to write them. It waits neither for the disk nor for another thread.
    ///
    /// # Errors
    /// As those of [`Storage::write_round`].
    pub fn write_short_round(&self, now_ms: TimestampMs) -> Result<bool, UpkeepError> {
        let is_written = self.shared.write_short_round()?;
        self.limit_memory(now_ms);
        Ok(is_written)
    }

    /// One round: writes the oldest large batches to their segments, syncs them if one of them or `sync` asks for it, and
    /// commits the write-ahead log. A round without a sync does not wait for the disk: it returns [`Commit::Busy`] if the
    /// write-ahead log still needs a commit. A round for producers syncs nothing if another thread has synced their batches, so
    /// only the positions prove durability.
    ///
    /// # Errors
    /// `NoDescriptor` passes: call again in a while.
    pub fn write_round(&self, sync: bool, now_ms: TimestampMs) -> Result<Commit, UpkeepError> {
        let commit = self.shared.write_round(sync)?;
        self.limit_memory(now_ms);
        Ok(commit)
    }

    /// Reserves space in the segments that need some for references. It waits for the disk, so it needs a thread of its own.
    ///
    /// # Errors
    /// The storage has stopped.
    pub fn reserve_space(&self, now_ms: TimestampMs) -> Result<(), Fatal> {
        let shared = &self.shared;
        let logs = self.log_list(shared.references.take_wanting_space());
        let reserve = |index: usize| logs[index].reserve_space(now_ms).map_err(io::Error::other);
        // It takes no turns: a round may wait for the lock of a log's segments, and batches are written twice meanwhile.
        // A failure has stopped the storage.
        let _ = as_class(IoClass::Commit, || shared.disk.for_each(logs.len(), &reserve));
        shared.wal.check()
    }

    /// [`Storage::write_round`], [`Storage::reserve_space`] and [`Storage::allocate_wal_file`], for a caller with one thread.
    ///
    /// # Errors
    /// As those of [`Storage::write_round`].
    pub fn commit_segments(&self, sync: bool, now_ms: TimestampMs) -> Result<Commit, UpkeepError> {
        let commit = match self.write_round(sync, now_ms)? {
            Commit::Busy => self.shared.wal.commit_in_turn(false)?,
            commit => commit,
        };
        self.reserve_space(now_ms)?;
        self.allocate_wal_file()?;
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
