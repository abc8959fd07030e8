//! Files on the portable side (docs/adr/0068-portable-platform.md): all I/O goes through the page cache.
//!
//! The defaults of [`DiskFile`] say the rest. Each range counts as cached, so its reader waits for the disk itself. Commits
//! do not overlap. No space can be reserved in a segment, so large batches also go through the write-ahead log.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate, fsync};
use rustix::io::{Errno, pwritev, retry_on_intr};

use super::{DiskFile, FileHandle, OpenMode, Presence, posix, presence};

/// The errors with which a file system says that it lacks a call.
const UNSUPPORTED: [Errno; 5] = [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS, Errno::NOTTY, Errno::INVAL];

pub(super) fn open(path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
    Ok(Arc::new(PortableFile { file: posix::options(mode).open(path)?, failure: Mutex::new(None) }))
}

/// Makes a file or a directory durable.
pub(super) fn full_sync(file: &File) -> Result<(), Errno> {
    // On macOS, `fsync` leaves the data in the drive's cache. It is all that some network file systems have.
    #[cfg(target_os = "macos")]
    match retry_on_intr(|| rustix::fs::fcntl_fullfsync(file)) {
        Err(errno) if UNSUPPORTED.contains(&errno) => {}
        synced => return synced,
    }
    retry_on_intr(|| fsync(file))
}

struct PortableFile {
    file: File,
    /// The first failed sync. The system may report lost writes only once, so every later sync fails as well.
    failure: Mutex<Option<Errno>>,
}

impl DiskFile for PortableFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        posix::read_all(buffer, position, |rest, position| self.file.read_at(rest, position))
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        posix::write_all(buffers, position, |buffers, position| pwritev(&self.file, buffers, position))
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.write_at(buffers, position)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        let mut failure = self.failure.lock();
        if failure.is_none() {
            *failure = full_sync(&self.file).err();
        }
        let Some(errno) = *failure else { return Ok(()) };
        // Linux marks pages that it could not write as clean. They must go, or the next process would take them for durable.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed);
        Err(errno.into())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        // On macOS the call is `F_PREALLOCATE` and `ftruncate`, which would cut a longer file.
        if self.length()? >= length {
            return Ok(());
        }
        match retry_on_intr(|| fallocate(&self.file, FallocateFlags::empty(), 0, length)) {
            Err(errno) if UNSUPPORTED.contains(&errno) => self.set_length(length),
            allocated => Ok(allocated?),
        }
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        posix::modified_ms(&self.file).map(Some)
    }

    fn has_name(&self) -> io::Result<bool> {
        posix::has_name(&self.file)
    }

    fn presence(&self, path: &Path) -> Presence {
        presence::of(&self.file, path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;

    #[test]
    fn every_sync_after_a_failed_one_fails() {
        // A pipe cannot be synced.
        let pipe = OwnedFd::from(io::pipe().unwrap().1);
        let mut file = PortableFile { file: pipe.into(), failure: Mutex::new(None) };
        assert!(file.sync().is_err());
        file.file = tempfile::tempfile().unwrap();
        assert!(file.write_durable(&[IoSlice::new(b"record")], 0).is_err());
    }
}
