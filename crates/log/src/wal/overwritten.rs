//! Finds the files of the write-ahead log that another program has truncated or overwritten in place.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::Wal;
use super::entry::{FILE_HEADER_BYTES, FileHeader};
use super::files::WalFile;
use crate::disk::{Disk, OpenMode};
use crate::errors::ReserveError;

/// The results of the checks of one file.
#[derive(Default)]
pub(crate) struct Checked {
    /// Without `fallocate` a file grows with its entries, so only an earlier length shows a truncation.
    longest_bytes: AtomicU64,
    is_overwritten: AtomicBool,
}

impl Checked {
    /// Notes a length that the file has.
    pub(super) fn note_length(&self, bytes: u64) {
        self.longest_bytes.fetch_max(bytes, Relaxed);
    }
}

impl WalFile {
    pub(super) fn is_overwritten(&self) -> bool {
        self.checked.is_overwritten.load(Relaxed)
    }

    /// Returns whether the file has shrunk, or has lost its header.
    fn has_changed(&self, disk: &dyn Disk) -> io::Result<bool> {
        // This mode keeps the header in the page cache, and reads no block ahead that a commit may be writing.
        let (file, mut block) = (disk.open(&self.path, OpenMode::Existing)?, [0; FILE_HEADER_BYTES]);
        let earlier_bytes = self.checked.longest_bytes.load(Relaxed);
        let bytes = file.length()?;
        self.checked.note_length(bytes);
        file.read_at(&mut block, 0)?;
        Ok(bytes < earlier_bytes || FileHeader::read(&block).ok() != Some(self.header()))
    }
}

impl Wal {
    /// Checks all files, and returns the newest one that is overwritten.
    pub(crate) fn find_overwritten(&self) -> Option<PathBuf> {
        let live = self.files.lock().live.clone();
        // A missing file and an unreadable sector have remedies of their own.
        for file in live.iter().filter(|file| file.has_changed(self.disk.as_ref()).unwrap_or(false)) {
            file.checked.is_overwritten.store(true, Relaxed);
        }
        // A file that was recycled meanwhile may have a new header.
        self.overwritten().map(|file| file.path.clone())
    }

    pub(crate) fn overwritten(&self) -> Option<Arc<WalFile>> {
        self.files.lock().live.iter().rfind(|file| file.is_overwritten()).cloned()
    }

    /// Goes on in a new file if the current one is overwritten. The next checkpoint removes that one.
    pub(crate) fn leave_overwritten(&self) -> Result<(), ReserveError> {
        let is_overwritten = self.placing.lock().file.is_overwritten();
        if is_overwritten { self.switch_file() } else { Ok(()) }
    }
}
