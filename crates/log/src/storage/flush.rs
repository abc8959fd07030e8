//! Early syncs of records that do not wait for one (`interval`).
//!
//! Unsynced writes pile up in the cache of the device, and many devices take no write while they flush it. Small, frequent flushes
//! keep that wait short. They hold no lock that a writer needs, so a device with slow flushes only gets fewer of them.

use std::sync::atomic::Ordering;

use super::Storage;
use crate::errors::Fatal;

/// Unsynced bytes of the write-ahead log from which a flush is due. Their second write adds to them, in bursts.
const ENTRY_BYTES: u64 = 1 << 20;
/// The same for batches that are written to their segment only.
const REFERRED_BYTES: u64 = 4 << 20;

impl Storage {
    /// Whether [`Storage::flush`] is due. Takes no lock.
    pub fn wants_flush(&self) -> bool {
        self.has_unflushed_entries() || self.has_unflushed_batches()
    }

    /// Syncs written records ahead of the timer. For a background thread.
    ///
    /// # Errors
    /// A sync has failed, and the storage has stopped.
    pub fn flush(&self) -> Result<(), Fatal> {
        let shared = &self.shared;
        if self.has_unflushed_batches() {
            shared.sync_referred()?;
        }
        if self.has_unflushed_entries() {
            shared.flushed_lsn.store(shared.wal.written_lsn(), Ordering::Relaxed);
            shared.wal.flush()?;
        }
        Ok(())
    }

    fn has_unflushed_entries(&self) -> bool {
        let wal = &self.shared.wal;
        wal.written_lsn() >= wal.durable_lsn().max(self.shared.flushed_lsn.load(Ordering::Relaxed)) + ENTRY_BYTES
    }

    fn has_unflushed_batches(&self) -> bool {
        // Behind a long backlog producers wait anyway, and fewer flushes leave more time for writes.
        let references = &self.shared.references;
        references.unsynced_bytes() >= REFERRED_BYTES.max(2 * references.unwritten_bytes())
    }
}
