//! The write-ahead log or the checkpoint, after another program has truncated or overwritten it (ADR 0120).
//!
//! A running storage reads neither, and has their contents in its memory and its segments. So a checkpoint replaces both.

use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use super::Storage;
use crate::disk::unscheduled;

impl Storage {
    /// Returns such a file, and then makes a checkpoint due. It may wait for the disk, but holds no lock meanwhile.
    pub fn find_overwritten(&self) -> Option<PathBuf> {
        let found = unscheduled(|| {
            self.shared.wal.find_overwritten().or_else(|| {
                let written = self.shared.checkpointer.try_lock()?.file.written()?;
                written.path_if_changed()
            })
        });
        found.inspect(|_| self.shared.has_overwritten_file.store(true, Relaxed))
    }

    /// Returns whether a file that [`Storage::find_overwritten`] has found waits for its checkpoint. Takes no lock.
    pub fn has_overwritten_file(&self) -> bool {
        self.shared.has_overwritten_file.load(Relaxed)
    }
}
