//! One file of a [`LogCopy`](super::LogCopy), and the proof that the target returns the bytes that it was given.

use std::io;
use std::path::Path;

use crate::disk::{Disk, OpenMode};

#[derive(Clone, Copy, Default)]
pub(super) struct CopiedFile {
    pub(super) length: u64,
    pub(super) unsynced_bytes: u64,
    /// It was copied to its end after its segment was sealed.
    pub(super) is_sealed: bool,
    checksum: u32,
    read_length: u64,
    read_checksum: u32,
}

impl CopiedFile {
    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.unsynced_bytes += bytes.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        self.length - self.read_length
    }

    pub(super) fn forget_reads(&mut self) {
        (self.read_length, self.read_checksum) = (0, 0);
    }

    /// Reads up to `bytes_max` further bytes back. Returns false if the file has another length, or all is read and differs.
    pub(super) fn read_back(&mut self, disk: &dyn Disk, path: &Path, bytes_max: u64) -> io::Result<bool> {
        let file = disk.open(path, OpenMode::Read)?;
        let mut piece = vec![0; self.unread_bytes().min(bytes_max) as usize];
        if file.length()? != self.length || file.read_at(&mut piece, self.read_length)? < piece.len() {
            return Ok(false);
        }
        self.read_length += piece.len() as u64;
        self.read_checksum = crc32c::crc32c_append(self.read_checksum, &piece);
        Ok(self.unread_bytes() > 0 || self.read_checksum == self.checksum)
    }
}
