//! The file system below the log: files, the page cache, and the scheduling of a node's disk.
//! The log reaches its files only through the traits of this crate.
//!
//! Two implementations: [`RealDisk`] here, and the simulator's, which loses what was not synced.
//! The contract every implementation keeps, and the log relies on:
//! - what was written is durable only after `sync` (or by `write_durable`) has returned `Ok`;
//! - a created, renamed or removed name is durable only after `sync_directory` of its parent;
//! - after a failed sync nothing may be assumed about what was written since the last good one;
//! - overwriting bytes that were written or allocated before needs no new space.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `calls`, `presence`, `scheduler`, `scope`, `workers`
//! - `page_cache`, `posix`
//! - `linux`, `portable`: the files of the two sides of `chronik-platform`
//! - `real`, `scheduled`, `sectors`

use std::any::Any;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

mod calls;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
mod page_cache;
mod portable;
mod posix;
mod presence;
mod real;
mod scheduled;
mod scheduler;
mod scope;
mod sectors;
mod workers;

pub use calls::DiskCalls;
pub use chronik_state::disk::schedule::IoClass;
pub use presence::Presence;
pub use real::RealDisk;
pub use scheduled::ScheduledDisk;
pub use scheduler::{ClassUsage, DiskUsage, STALLED_AFTER, Scheduler};
pub use scope::{as_class, as_class_unless_commit, from_cache_only, is_cache_only, unscheduled};
pub use sectors::{change_despite_bad_sector, read_despite_bad_sectors, write_despite_bad_sector};

/// A shared handle on an open file.
pub type FileHandle = Arc<dyn DiskFile>;

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Must exist; reading only.
    Read,
    /// Reading and writing through the page cache; must exist.
    Existing,
    /// The same; created when missing.
    Write,
    /// Reading and writing past the page cache where the file system allows it: position, length and
    /// memory of every read and write are multiples of [`BLOCK_BYTES`]. Created when missing.
    Wal,
}

/// Size of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes in all.
    pub total_bytes: u64,
    /// Bytes that this process can still write.
    pub usable_bytes: u64,
    /// Files that this process can still create; none if the file system has no such limit.
    pub usable_inodes: Option<u64>,
    /// Tells it from the other file systems that are mounted, if it is known.
    pub device: Option<u64>,
}

/// Direct I/O is aligned to this many bytes.
pub const BLOCK_BYTES: usize = 4096;

/// A file system, or something that behaves like one.
pub trait Disk: Send + Sync {
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle>;
    /// Creates a directory and its parents; fine if it exists. Names are durable after syncing the parents.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// The names in a directory, in no particular order.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Gives a file another name, replacing what had it.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Gives each of two files the name of the other, both at once: that takes no space. Not every file system can.
    fn exchange(&self, _one: &Path, _other: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes a file. Handles that are open go on working.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty directory.
    fn remove_directory(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Calls `step` with every number below `count`, several at a time where the disk gains by it: many syncs that wait
    /// at once cost about as much as a few. After an error no further step is begun.
    ///
    /// # Errors
    /// That of a step, with its number.
    fn for_each(
        &self,
        count: usize,
        step: &(dyn Fn(usize) -> io::Result<()> + Sync),
    ) -> Result<(), (usize, io::Error)> {
        (0..count).try_for_each(|index| step(index).map_err(|error| (index, error)))
    }
    /// Returns the scheduler, if the disk has one.
    fn scheduler(&self) -> Option<&Arc<Scheduler>> {
        None
    }
    /// Size and free space of the file system of `path`.
    fn space(&self, path: &Path) -> io::Result<DiskSpace>;
    /// Takes the lock file `path` for as long as the returned value lives.
    ///
    /// # Errors
    /// `WouldBlock` when another process holds it.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>>;
}

/// An open file.
pub trait DiskFile: Send + Sync {
    /// Reads up to `buffer.len()` bytes at `position`; fewer only at the end of the file.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
    /// The same without waiting for the disk. Returns none if some of the bytes are not in the page cache.
    fn read_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.read_at(buffer, position).map(Some)
    }
    /// Returns whether a read of this range would not wait for the disk. It starts no I/O.
    fn is_cached(&self, _position: u64, _bytes: u64) -> bool {
        true
    }
    /// Reads a range into the page cache. The system reads no other bytes ahead; a long read may go on to the end of a folio.
    fn load(&self, position: u64, bytes: u64) -> io::Result<()> {
        self.start_load(position, bytes);
        self.await_load(position, bytes)
    }
    /// The first half of [`DiskFile::load`].
    fn start_load(&self, _position: u64, _bytes: u64) {}
    /// The second half of [`DiskFile::load`].
    fn await_load(&self, _position: u64, _bytes: u64) -> io::Result<()> {
        Ok(())
    }
    /// Writes all of `buffers` one after another at `position`. Many whole blocks, in memory as in the file, may go past the
    /// page cache.
    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()>;
    /// The same to the page cache, so that it does not wait for the disk.
    fn write_cached(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.write_at(buffers, position)
    }
    /// Returns whether several calls of [`DiskFile::write_durable`] may run at once: each then gets its own error.
    fn takes_overlapping_writes(&self) -> bool {
        false
    }
    /// Returns the bytes in the page cache whose writeback has not been started.
    fn dirty_bytes(&self) -> u64 {
        0
    }
    /// Gives the disk the first `bytes_max` of these bytes. That makes nothing durable; the next sync reports a failure.
    fn start_writeback(&self, _bytes_max: u64) {}
    /// Waits for the writeback that has been started.
    fn await_writeback(&self) {}
    /// Returns whether another thread waits for a writeback or a sync of this file, so that a sync would wait for that thread.
    fn is_awaited(&self) -> bool {
        false
    }
    /// Writes, and returns when what was written here is durable. Says nothing about earlier writes.
    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()>;
    /// Makes everything written so far durable, and the length with it (`fdatasync`).
    fn sync(&self) -> io::Result<()>;
    /// Sets aside space so that writes below `length` cannot run out of it. The length becomes at least that.
    fn allocate(&self, length: u64) -> io::Result<()>;
    /// The same without a change of the length; it lasts until the length is set. Not every file system can.
    fn reserve(&self, _length: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Gives back the space that is reserved behind the end, if there is any. No write may be under way.
    fn unreserve(&self) -> io::Result<()> {
        Ok(())
    }

    /// Cuts or extends the file.
    fn set_length(&self, length: u64) -> io::Result<()>;
    /// Returns whether nearly all of the file has been written, and not merely allocated.
    fn is_written(&self) -> bool {
        true
    }
    /// The file's length in bytes.
    fn length(&self) -> io::Result<u64>;
    /// When it was last written to, by the clock of this machine; none where that is not known.
    fn modified_ms(&self) -> io::Result<Option<i64>> {
        Ok(None)
    }
    /// Whether it can still be opened by a name, for example that of a copy made of links.
    fn has_name(&self) -> io::Result<bool>;
    /// Returns whether `path` still leads to this file. While it does, only a network file system can make this wait.
    fn presence(&self, path: &Path) -> Presence;
    /// The descriptor, where there is one, for `sendfile`.
    fn descriptor(&self) -> Option<BorrowedFd<'_>>;
}

/// The largest unit of the page cache, on machines with pages of 4 KiB.
const FOLIO_BYTES_MAX: u64 = 2 << 20;

/// Writes of whole blocks from this size on go past the page cache.
const DIRECT_BYTES: usize = 64 << 10;

/// True if this is a large write of whole blocks, in memory as in the file.
fn are_large_blocks(buffers: &[IoSlice<'_>], position: u64) -> bool {
    let is_aligned = |number: usize| number.is_multiple_of(BLOCK_BYTES);
    position.is_multiple_of(BLOCK_BYTES as u64)
        && buffers.iter().all(|buffer| is_aligned(buffer.len()) && is_aligned(buffer.as_ptr().addr()))
        && total_bytes(buffers) >= DIRECT_BYTES as u64
}

/// Returns the bytes of all buffers.
pub fn total_bytes(buffers: &[IoSlice<'_>]) -> u64 {
    buffers.iter().map(|buffer| buffer.len() as u64).sum()
}

/// Creates a directory and its parents so that a power cut does not take them back; fine if it exists.
pub fn create_durably(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.create_directory(path)?;
    // An interrupted call leaves an empty directory, whose name may be in the page cache only.
    if disk.list(path)?.is_empty() { sync_ancestors(disk, path) } else { Ok(()) }
}

/// Makes the names of `path` and of its parents durable. It skips directories in which this process cannot have created one.
pub fn sync_ancestors(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    for parent in path.ancestors().skip(1) {
        match disk.sync_directory(if parent.as_os_str().is_empty() { Path::new(".") } else { parent }) {
            Err(error) if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput) => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// Durably creates the directory of a log and that of its topic. Either may exist with a name that is not durable yet: a
/// new segment creates them, and only the next checkpoint syncs them.
pub fn create_log_directory(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.create_directory(path)?;
    path.ancestors().skip(1).take(2).try_for_each(|parent| disk.sync_directory(parent))
}

/// True for the errors that mean "no space", which pass by themselves, unlike all others.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// True if the device cannot read a sector.
pub fn is_bad_sector(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

/// True if a name leads to no file, or to none that this process can open.
pub fn cannot_be_opened(error: &io::Error) -> bool {
    use io::ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};
    // ext4 and XFS report a corrupt inode or directory as EUCLEAN or EBADMSG.
    #[cfg(target_os = "linux")]
    if Errno::from_io_error(error) == Some(Errno::UCLEAN) {
        return true;
    }
    matches!(error.kind(), NotFound | PermissionDenied | IsADirectory | NotADirectory)
        || matches!(Errno::from_io_error(error), Some(Errno::LOOP | Errno::BADMSG))
}

/// Syncs the directory of a log, unless it was removed from outside: the log then finds its files missing.
pub fn sync_if_there(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    disk.sync_directory(directory)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// True if the process, or the system, has no file descriptor left. That passes when others are closed.
pub fn lacks_descriptors(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::cannot_be_opened;

    #[test]
    fn only_lasting_failures_to_open_are_damage() {
        for errno in [Errno::NOENT, Errno::ACCESS, Errno::LOOP, Errno::BADMSG] {
            assert!(cannot_be_opened(&errno.into()), "{errno}");
        }
        #[cfg(target_os = "linux")]
        assert!(cannot_be_opened(&Errno::UCLEAN.into()));
        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOSPC, Errno::INTR] {
            assert!(!cannot_be_opened(&errno.into()), "{errno}");
        }
    }
}
