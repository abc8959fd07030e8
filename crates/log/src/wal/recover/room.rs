//! Space for a start on a full disk (ADR 0059). A start begins a new file, so the older ones need not keep the space
//! behind their last entries.

use super::{FoundFile, Opening};
use crate::disk::BLOCK_BYTES;
use crate::errors::StorageError;
use crate::wal::entry::FILE_HEADER_BYTES;

impl Opening<'_> {
    /// Frees that space if the disk is full. Returns the size for the new file.
    pub(super) fn make_room(&self, files: &mut [FoundFile]) -> Result<u64, StorageError> {
        let (file_bytes, reserve_bytes) = (self.options.file_bytes, self.options.reserve_bytes);
        let free_bytes = self.disk.space(&self.options.directory).map_or(u64::MAX, |space| space.usable_bytes);
        let would_take_all = (file_bytes..file_bytes + reserve_bytes).contains(&free_bytes);
        if free_bytes >= 2 * reserve_bytes && !would_take_all {
            return Ok(file_bytes);
        }
        // Counted here: the file system reports no free space while its share for root is in use.
        let mut room_bytes = free_bytes;
        for file in files.iter_mut().filter(|file| file.used_bytes < file.length) {
            let cut = file.handle.set_length(file.used_bytes).and_then(|()| file.handle.sync());
            cut.map_err(StorageError::io("truncating", &file.path))?;
            room_bytes += file.length - file.used_bytes;
            file.length = file.used_bytes;
        }
        // The rest is for the vote and the checkpoint. Whatever stays free, another program may take.
        let bytes = room_bytes - reserve_bytes.min(room_bytes / 2);
        Ok((bytes - bytes % BLOCK_BYTES as u64).min(file_bytes).max(FILE_HEADER_BYTES as u64))
    }
}
