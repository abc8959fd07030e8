//! Early syncs of records that do not wait for one (`interval`).
//!
//! They keep the disk at work while producers write to the page cache, and bound the bytes that a power cut may take.

use super::Storage;
use crate::disk::{IoClass, as_class};
use crate::errors::{Fatal, UpkeepError};

/// Unsynced bytes of the write-ahead log from which a flush is due. Its sync takes no turns, so it has to stay short.
const ENTRY_BYTES: u64 = 1 << 20;
/// The same for batches that are written to their segment only, in few segments.
const REFERRED_BYTES: u64 = 4 << 20;

impl Storage {
    /// Whether [`Storage::flush`] is due. Takes no lock.
    pub fn wants_flush(&self) -> bool {
        self.has_unflushed_entries() || self.has_unflushed_batches() && !self.shared.is_sync_due()
    }

    /// Whether [`Storage::flush`] has to make room. Takes no lock.
    pub fn needs_flush(&self) -> bool {
        self.shared.needs_flush()
    }

    /// Syncs written records ahead of the timer. For a background thread.
    ///
    /// # Errors
    /// A sync has failed, and the storage has stopped.
    pub fn flush(&self) -> Result<(), Fatal> {
        as_class(IoClass::SegmentWrite, || {
            if self.has_unflushed_batches() {
                self.shared.sync_referred()?;
            }
            if self.has_unflushed_entries() {
                self.shared.wal.sync_all()?;
            }
            Ok(())
        })
    }

    /// Makes everything appended so far durable, also the batches of `interval`. For a background thread.
    ///
    /// # Errors
    /// As those of [`Storage::write_round`].
    pub fn sync_appended(&self) -> Result<(), UpkeepError> {
        // Producers wait for these writes.
        as_class(IoClass::Commit, || self.shared.write_all_referred())?;
        as_class(IoClass::SegmentWrite, || self.sync_written())?;
        Ok(())
    }

    pub(super) fn has_unflushed_entries(&self) -> bool {
        self.shared.wal.written_lsn() >= self.shared.wal.durable_lsn() + ENTRY_BYTES
    }

    /// A flush syncs each segment, however little it has got. So it waits for a large write to each, as a pass does.
    fn has_unflushed_batches(&self) -> bool {
        let (references, options) = (&self.shared.references, &self.shared.options);
        let wanted_bytes = references.last_synced_segments() * options.step_bytes_min;
        let due_bytes = wanted_bytes.min(options.checkpoint_distance_bytes / 4).max(REFERRED_BYTES);
        references.unsynced_bytes() >= due_bytes || self.needs_flush()
    }
}
