//! Files on the Linux side: direct I/O, reserved space, and control of the page cache.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustix::fs::{AtFlags, CWD, FallocateFlags, OFlags, StatxFlags, statx};
use rustix::io::{ReadWriteFlags, pwritev2};

use super::page_cache::{self, DirtyPages};
use super::{DiskFile, FileHandle, OpenMode, Presence, are_large_blocks, posix, presence, total_bytes};

/// A file without reserved space may take so much more than its length: its last block, and the list of its extents.
const OVERHEAD_BYTES: u64 = 64 << 10;

pub(super) fn open(path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
    match mode {
        OpenMode::Read => Ok(Arc::new(BufferedFile::new(posix::options(mode).open(path)?))),
        OpenMode::Existing | OpenMode::Write => Ok(Arc::new(CachedFile::new(posix::options(mode).open(path)?))),
        OpenMode::Wal => open_wal(path),
    }
}

/// Past the page cache, or through it where the file system has no such way (tmpfs).
fn open_wal(path: &Path) -> io::Result<FileHandle> {
    let direct = OFlags::DIRECT.bits() as i32;
    match posix::options(OpenMode::Wal).custom_flags(direct).open(path) {
        Ok(file) => Ok(Arc::new(DirectFile { direct: BufferedFile::new(file), cached: OnceLock::new() })),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            Ok(Arc::new(BufferedFile::new(posix::options(OpenMode::Wal).open(path)?)))
        }
        Err(error) => Err(error),
    }
}

/// The two numbers of a device, and that of a file on it.
type Inode = (u32, u32, u64);

/// Asks for no timestamp: from Linux 6.13 on, the next write would then have to update the inode.
fn inode(base: BorrowedFd<'_>, path: &Path) -> Option<Inode> {
    let found = statx(base, path, AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC, StatxFlags::INO).ok()?;
    Some((found.stx_dev_major, found.stx_dev_minor, found.stx_ino))
}

/// One descriptor; also the half of a [`DirectFile`].
struct BufferedFile {
    file: File,
    dirty: DirtyPages,
    inode: OnceLock<Option<Inode>>,
}

impl BufferedFile {
    fn new(file: File) -> Self {
        BufferedFile { file, dirty: DirtyPages::default(), inode: OnceLock::new() }
    }
}

impl DiskFile for BufferedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        posix::read_all(buffer, position, |rest, position| page_cache::read(&self.file, &self.dirty, rest, position))
    }

    fn read_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        page_cache::read_cached(&self.file, buffer, position)
    }

    fn is_cached(&self, position: u64, bytes: u64) -> bool {
        page_cache::is_cached(&self.file, position, bytes)
    }

    fn start_load(&self, position: u64, bytes: u64) {
        page_cache::start_load(&self.file, &self.dirty, position, bytes);
    }

    fn await_load(&self, position: u64, bytes: u64) -> io::Result<()> {
        page_cache::await_load(&self.file, &self.dirty, position, bytes)
    }

    fn dirty_bytes(&self) -> u64 {
        self.dirty.bytes()
    }

    fn start_writeback(&self, bytes_max: u64) {
        self.dirty.start_writeback(&self.file, bytes_max);
    }

    fn await_writeback(&self) {
        self.dirty.await_writeback(&self.file);
    }

    fn is_awaited(&self) -> bool {
        self.dirty.is_awaited()
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let written = write_all(&self.file, buffers, position, ReadWriteFlags::empty());
        self.dirty.note_written(position, total_bytes(buffers));
        written
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.write_at(buffers, position)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.dirty.sync(&self.file)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        match rustix::fs::fallocate(&self.file, FallocateFlags::empty(), 0, length) {
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(()),
            other => Ok(other?),
        }
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(&self.file, FallocateFlags::KEEP_SIZE, 0, length)?)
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
        let own = *self.inode.get_or_init(|| inode(self.file.as_fd(), Path::new("")));
        if own.is_some() && own == inode(CWD, path) { Presence::Present } else { presence::of(&self.file, path) }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}

/// Through the page cache, but for large writes behind the file's end: those go past it. What was just written is read
/// from the log's memory, if it is read at all soon; a copy in the page cache would only push out what consumers read.
struct CachedFile {
    cached: BufferedFile,
    /// The same file with O_DIRECT, opened for the first large write; none where there is no such way (tmpfs).
    direct: OnceLock<Option<File>>,
}

impl CachedFile {
    fn new(file: File) -> Self {
        // The system's readahead would go to the disk outside of the scheduler's turns.
        let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random);
        CachedFile { cached: BufferedFile::new(file), direct: OnceLock::new() }
    }

    fn direct(&self) -> Option<&File> {
        self.direct.get_or_init(|| reopen(&self.cached.file, OFlags::DIRECT)).as_ref()
    }
}

/// Opens the same file once more, for writing with these flags.
fn reopen(file: &File, flags: OFlags) -> Option<File> {
    let same_file = format!("/proc/self/fd/{}", file.as_raw_fd());
    OpenOptions::new().write(true).custom_flags(flags.bits() as i32).open(same_file).ok()
}

impl DiskFile for CachedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.cached.read_at(buffer, position)
    }

    fn read_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.cached.read_cached(buffer, position)
    }

    fn is_cached(&self, position: u64, bytes: u64) -> bool {
        self.cached.is_cached(position, bytes)
    }

    fn start_load(&self, position: u64, bytes: u64) {
        self.cached.start_load(position, bytes);
    }

    fn await_load(&self, position: u64, bytes: u64) -> io::Result<()> {
        self.cached.await_load(position, bytes)
    }

    fn dirty_bytes(&self) -> u64 {
        self.cached.dirty_bytes()
    }

    fn start_writeback(&self, bytes_max: u64) {
        self.cached.start_writeback(bytes_max);
    }

    fn await_writeback(&self) {
        self.cached.await_writeback();
    }

    fn is_awaited(&self) -> bool {
        self.cached.is_awaited()
    }

    fn write_cached(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.cached.write_at(buffers, position)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        // No page of what lies behind the end can be cached: nobody has read or written there.
        if are_large_blocks(buffers, position)
            && position >= self.length()?
            && let Some(direct) = self.direct()
        {
            return write_all(direct, buffers, position, ReadWriteFlags::empty());
        }
        self.cached.write_at(buffers, position)
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.write_at(buffers, position)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.cached.sync()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.cached.allocate(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.cached.reserve(length)
    }

    fn unreserve(&self) -> io::Result<()> {
        let metadata = self.cached.file.metadata()?;
        // Not for every file: this changes the time by which records without a timestamp age.
        if metadata.blocks() * 512 > metadata.len() + OVERHEAD_BYTES { self.set_length(metadata.len()) } else { Ok(()) }
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.cached.set_length(length)
    }

    fn length(&self) -> io::Result<u64> {
        self.cached.length()
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        self.cached.modified_ms()
    }

    fn has_name(&self) -> io::Result<bool> {
        self.cached.has_name()
    }

    fn presence(&self, path: &Path) -> Presence {
        self.cached.presence(path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.cached.descriptor()
    }
}

/// Past the page cache.
struct DirectFile {
    direct: BufferedFile,
    /// The same file without O_DIRECT. A sync of `direct` covers its writes and reports their failures.
    cached: OnceLock<File>,
}

impl DiskFile for DirectFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.direct.read_at(buffer, position)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        write_all(&self.direct.file, buffers, position, ReadWriteFlags::empty())
    }

    fn write_cached(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        let open = || reopen(&self.direct.file, OFlags::empty()).map(|file| self.cached.get_or_init(|| file));
        let file = self.cached.get().or_else(open).unwrap_or(&self.direct.file);
        self.direct.dirty.note_written(position, total_bytes(buffers));
        write_all(file, buffers, position, ReadWriteFlags::empty())
    }

    fn is_written(&self) -> bool {
        // File systems report allocated space as a hole until it is written.
        let hole = rustix::fs::seek(&self.direct.file, rustix::fs::SeekFrom::Hole(0));
        hole.ok().zip(self.length().ok()).is_none_or(|(hole, length)| hole >= length - length / 16)
    }

    fn takes_overlapping_writes(&self) -> bool {
        true
    }

    fn dirty_bytes(&self) -> u64 {
        self.direct.dirty_bytes()
    }

    /// RWF_DSYNC with each write: what `fdatasync` would add to it, and no more. Not a descriptor with O_DSYNC: rustix 1.1
    /// opens one with O_SYNC instead (`rustix::fs::OFlags::DSYNC`), which writes the inode with its new time as well,
    /// whenever the clock has ticked.
    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        write_all(&self.direct.file, buffers, position, ReadWriteFlags::DSYNC)
    }

    fn sync(&self) -> io::Result<()> {
        self.direct.sync()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.direct.allocate(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.direct.reserve(length)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.direct.set_length(length)
    }

    fn length(&self) -> io::Result<u64> {
        self.direct.length()
    }

    fn has_name(&self) -> io::Result<bool> {
        self.direct.has_name()
    }

    fn presence(&self, path: &Path) -> Presence {
        self.direct.presence(path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// Writes all buffers, each vectored write with `flags`.
fn write_all(file: &File, buffers: &[IoSlice<'_>], position: u64, flags: ReadWriteFlags) -> io::Result<()> {
    posix::write_all(buffers, position, |buffers, position| pwritev2(file, buffers, position, flags))
}
