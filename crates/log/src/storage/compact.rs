//! The write-ahead log put away at once, because somebody asks for it.

use std::io;
use std::path::Path;

use chronik_state::ids::TimestampMs;

use super::Storage;
use crate::disk::{Disk, OpenMode};
use crate::errors::UpkeepError;
use crate::wal::files::is_log_file;

impl Storage {
    /// Moves every record to its segment, checkpoints that, and takes back the files of the write-ahead log that are not needed
    /// any more: what [`Storage::upkeep`] does in its own time.
    ///
    /// # Errors
    /// As those of [`Storage::upkeep`].
    pub fn compact(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        self.shared.sync_all()?;
        while self.sweep(now_ms)? {}
        self.checkpoint(now_ms, false)?;
        Ok(self.shared.wal.trim_spares(0)?)
    }

    /// Removes the files of the write-ahead log that wait for their turn: for a node that is not going to write.
    ///
    /// # Errors
    /// As the system gives them.
    pub fn remove_spares(&self) -> io::Result<()> {
        self.shared.wal.remove_spares()
    }

    /// Bytes that a start would have to replay if the node ended now.
    pub fn replay_bytes(&self) -> u64 {
        self.shared.checkpoint_distance()
    }
}

/// Bytes of the files of the write-ahead log in `directory`, those that wait for their turn among them.
///
/// # Errors
/// As the system gives them.
pub fn wal_file_bytes(disk: &dyn Disk, directory: &Path) -> io::Result<u64> {
    let names = disk.list(directory)?.into_iter().filter(|name| is_log_file(name) || name.ends_with(".spare"));
    let lengths = names.map(|name| match disk.open(&directory.join(name), OpenMode::Read) {
        // It was taken back, or got its name in the log, since the list was made.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        file => file?.length(),
    });
    lengths.sum()
}
