//! The calls with which a node asks what the page cache holds, fills it, and writes it back.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use rustix::mm::{Advice as MapAdvice, MapFlags, ProtFlags, madvise, mmap, munmap};

use super::{FOLIO_BYTES_MAX, is_bad_sector};

/// Linux reads ahead no more than the device's limit for one advice, and that is rarely below this.
const ADVICE_BYTES: u64 = 128 << 10;
/// Direct writes leave single pages in the page cache, one at each of their ends. More pages are likely to have a reader.
const STRAY_PAGES_MAX: u64 = 4;
/// `cachestat` has this number on all architectures, from Linux 6.5 on.
const SYS_CACHESTAT: libc::c_long = 451;

/// Reads once, and waits for the disk if it has to.
pub(super) fn read(file: &File, dirty: &DirtyPages, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let read = file.read_at(buffer, position);
    if read.as_ref().is_err_and(is_bad_sector) {
        evict_failed(file, dirty, position);
    }
    read
}

/// Reads without waiting for the disk. Returns none if some of the bytes are not in the page cache.
pub(super) fn read_cached(file: &File, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
    let mut filled = 0;
    while filled < buffer.len() {
        let (rest, at) = (&mut buffer[filled..], position + filled as u64);
        let read = match preadv2(file, &mut [IoSliceMut::new(rest)], at, ReadWriteFlags::NOWAIT) {
            Err(Errno::AGAIN) => return Ok(None),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) if !is_mapped_in(file, at, rest.len() as u64) => return Ok(None),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => file.read_at(rest, at),
            read => read.map_err(io::Error::from),
        };
        match read {
            // Linux 5.9 and 5.10 report a miss as the end of the file.
            Ok(0) if at < file.metadata()?.len() => return Ok(None),
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Some(filled))
}

/// Returns whether the page cache holds the range, as far as the file reaches. It starts no I/O.
pub(super) fn is_cached(file: &File, position: u64, bytes: u64) -> bool {
    if bytes == 0 {
        return true;
    }
    let page_bytes = rustix::param::page_size() as u64;
    let pages = (position + bytes).div_ceil(page_bytes) - position / page_bytes;
    match cached_pages(file, position, bytes) {
        // The count includes pages that are still being read, and reads end in about their order.
        Some(cached) if cached >= pages => matches!(read_cached(file, &mut [0], position + bytes - 1), Ok(Some(_))),
        _ => is_mapped_in(file, position, bytes),
    }
}

fn cached_pages(file: &File, position: u64, bytes: u64) -> Option<u64> {
    page_counts(file, position, bytes).map(|counts| counts.cached)
}

struct PageCounts {
    cached: u64,
    /// The pages that are dirty or being written back.
    unwritten: u64,
}

fn page_counts(file: &File, position: u64, bytes: u64) -> Option<PageCounts> {
    static IS_MISSING: AtomicBool = AtomicBool::new(false);
    if IS_MISSING.load(Ordering::Relaxed) {
        return None;
    }
    let (range, mut counts) = ([position, bytes], [0_u64; 5]);
    // SAFETY: the call reads two 64-bit numbers and writes five, and both arrays outlive it.
    let result = unsafe { libc::syscall(SYS_CACHESTAT, file.as_raw_fd(), range.as_ptr(), counts.as_mut_ptr(), 0) };
    if result != 0 && io::Error::last_os_error().raw_os_error() == Some(libc::ENOSYS) {
        IS_MISSING.store(true, Ordering::Relaxed);
    }
    (result == 0).then_some(PageCounts { cached: counts[0], unwritten: counts[1] + counts[2] })
}

/// The slower test, by `mincore`. It also says true where the system cannot tell, so that a read goes on.
fn is_mapped_in(file: &File, position: u64, bytes: u64) -> bool {
    let page_bytes = rustix::param::page_size();
    let end = file.metadata().map_or(0, |metadata| metadata.len()).min(position + bytes);
    if position >= end {
        return true;
    }
    let start = position - position % page_bytes as u64;
    let length = (end - start) as usize;
    // SAFETY: a new mapping at an address of the system's choice changes no other memory, and it is never read.
    let mapped = unsafe { mmap(std::ptr::null_mut(), length, ProtFlags::READ, MapFlags::SHARED, file, start) };
    let Ok(mapped) = mapped else { return true };
    let mut pages = vec![0_u8; length.div_ceil(page_bytes)];
    // SAFETY: the range is the mapping above, and `pages` has a byte for each of its pages.
    let result = unsafe { libc::mincore(mapped, length, pages.as_mut_ptr()) };
    // SAFETY: nothing refers to the mapping any more.
    let _ = unsafe { munmap(mapped, length) };
    result != 0 || pages.iter().all(|page| page & 1 == 1)
}

/// Starts to read the range into the page cache. It waits for a range that is exactly one large folio.
pub(super) fn start_load(file: &File, dirty: &DirtyPages, position: u64, bytes: u64) {
    if bytes == FOLIO_BYTES_MAX && position.is_multiple_of(bytes) && load_folio(file, dirty, position) {
        return;
    }
    for (start, end) in advised_ranges(position, bytes) {
        // If the advice fails, the read that follows does the work.
        let _ = fadvise(file, start, NonZeroU64::new(end - start), Advice::WillNeed);
    }
}

/// Reads one large folio, and returns whether the page cache has it now. Small pages, which an advice to read ahead gives,
/// take five times as much processor time to load. So this causes a fault in a mapping with huge pages.
///
/// The kernel marks such a folio, and would read ahead at its first use. A read of its first byte removes the mark without
/// that effect, unless the folio begins the file, or the disk's readahead reaches beyond it.
fn load_folio(file: &File, dirty: &DirtyPages, position: u64) -> bool {
    let (length, page_bytes) = (FOLIO_BYTES_MAX as usize, rustix::param::page_size());
    if position == 0 || page_bytes != 4 << 10 || readahead_bytes(file).is_none_or(|bytes| bytes >= FOLIO_BYTES_MAX) {
        return false;
    }
    // One small page in the range would prevent the folio.
    match cached_pages(file, position, FOLIO_BYTES_MAX) {
        Some(0) => {}
        Some(..=STRAY_PAGES_MAX) if may_evict_folio(file, dirty, position) => evict_folio(file, position),
        // Without the count, a folio that has failed could not be evicted safely.
        _ => return false,
    }
    // Recent kernels count the faults of each open file, and give only small pages after a hundred.
    let Ok(fresh) = File::open(format!("/proc/self/fd/{}", file.as_raw_fd())) else { return false };
    // SAFETY: a new mapping at an address of the system's choice changes no other memory, and it is never read.
    let mapped = unsafe { mmap(std::ptr::null_mut(), length, ProtFlags::READ, MapFlags::SHARED, &fresh, position) };
    let Ok(mapped) = mapped else { return false };
    // Unlike a read of the memory, the last advice reports a failure of the disk by an error and not by a signal.
    let advices =
        [(MapAdvice::LinuxHugepage, length), (MapAdvice::Random, length), (MapAdvice::LinuxPopulateRead, page_bytes)];
    // SAFETY: the ranges lie in the mapping above, and none of these advices changes its content.
    let result = advices.into_iter().try_for_each(|(advice, bytes)| unsafe { madvise(mapped, bytes, advice) });
    // SAFETY: nothing refers to the mapping any more.
    let _ = unsafe { munmap(mapped, length) };
    // An I/O error appears as a fault.
    if result == Err(Errno::FAULT) {
        evict_failed(file, dirty, position);
    }
    result.is_ok() && file.read_at(&mut [0], position).is_ok() && is_cached(file, position, FOLIO_BYTES_MAX)
}

/// Evicts the large folio around a `position` that could not be read, or one bad sector would make all of its bytes
/// unreadable. A folio that another thread uses stays, so each failed read tries this again.
fn evict_failed(file: &File, dirty: &DirtyPages, position: u64) {
    let start = position - position % FOLIO_BYTES_MAX;
    let is_whole = cached_pages(file, start, FOLIO_BYTES_MAX) == Some(FOLIO_BYTES_MAX / (4 << 10));
    if is_whole && dirty.is_written_back(file, start, FOLIO_BYTES_MAX) {
        evict_folio(file, start);
    }
}

/// A page whose writeback has failed may hold the only copy of its bytes. Pages at the edges may belong to a response that
/// is about to send the neighbouring range.
fn may_evict_folio(file: &File, dirty: &DirtyPages, position: u64) -> bool {
    [position, position + FOLIO_BYTES_MAX - 1].iter().all(|edge| cached_pages(file, *edge, 1) == Some(0))
        && dirty.is_written_back(file, position, FOLIO_BYTES_MAX)
}

fn evict_folio(file: &File, position: u64) {
    let _ = fadvise(file, position, NonZeroU64::new(FOLIO_BYTES_MAX), Advice::DontNeed);
}

/// Returns the readahead of the file's disk. The file may lie on a partition of it.
fn readahead_bytes(file: &File) -> Option<u64> {
    let device = rustix::fs::fstat(file).ok()?.st_dev;
    let directory = format!("/sys/dev/block/{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
    let read = |disk: &str| std::fs::read_to_string(format!("{directory}/{disk}/bdi/read_ahead_kb"));
    read(".").or_else(|_| read("..")).ok()?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// Waits for the reads that [`start_load`] has started.
pub(super) fn await_load(file: &File, dirty: &DirtyPages, position: u64, bytes: u64) -> io::Result<()> {
    advised_ranges(position, bytes).try_for_each(|(_, end)| read(file, dirty, &mut [0], end - 1).map(drop))?;
    if is_cached(file, position, bytes) {
        return Ok(());
    }
    // The system has ignored the advice, or a part of it.
    let mut buffer = vec![0; ADVICE_BYTES as usize];
    advised_ranges(position, bytes)
        .try_for_each(|(start, end)| read(file, dirty, &mut buffer[..(end - start) as usize], start).map(drop))
}

fn advised_ranges(position: u64, bytes: u64) -> impl Iterator<Item = (u64, u64)> {
    let end = position + bytes;
    (position..end).step_by(ADVICE_BYTES as usize).map(move |start| (start, end.min(start + ADVICE_BYTES)))
}

/// The bytes that this process has written to the page cache of one file, until their writeback starts.
#[derive(Default)]
pub(super) struct DirtyPages {
    range: Mutex<DirtyRange>,
    /// The first failure of a writeback. Linux reports it to one call only, which may be a wait and not a sync; so both take
    /// this lock, and every later sync fails as well.
    failure: Mutex<Option<Errno>>,
}

#[derive(Default)]
struct DirtyRange {
    start: u64,
    end: u64,
    /// Fewer than the range has, if direct writes lie in between.
    bytes: u64,
}

impl DirtyPages {
    pub(super) fn note_written(&self, position: u64, bytes: u64) {
        let mut range = self.range.lock();
        if range.bytes == 0 {
            (range.start, range.end) = (position, position);
        }
        (range.start, range.end) = (range.start.min(position), range.end.max(position + bytes));
        range.bytes = (range.bytes + bytes).min(range.end - range.start);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.range.lock().bytes
    }

    /// Returns whether the disk has taken all writes to the range. It says false rather than wait for the disk.
    fn is_written_back(&self, file: &File, position: u64, bytes: u64) -> bool {
        // In this order: a page that has become clean by a failure has left its error before.
        let is_clean = page_counts(file, position, bytes).is_some_and(|counts| counts.unwritten == 0);
        let Some(mut failure) = self.failure.try_lock().filter(|_| is_clean) else { return false };
        await_range(file, position, bytes, &mut failure) && failure.is_none()
    }

    pub(super) fn start_writeback(&self, file: &File, bytes_max: u64) {
        let mut range = self.range.lock();
        let (start, bytes) = (range.start, range.bytes.min(bytes_max));
        range.bytes -= bytes;
        range.start = if range.bytes == 0 { range.end } else { start + bytes };
        let length = range.start - start;
        drop(range);
        if bytes > 0 {
            // Without a wait the call consumes no error, so the sync reports it.
            let _ = sync_file_range(file, start, length, libc::SYNC_FILE_RANGE_WRITE);
        }
    }

    pub(super) fn await_writeback(&self, file: &File) {
        await_range(file, 0, 0, &mut self.failure.lock());
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.failure.is_locked()
    }

    pub(super) fn sync(&self, file: &File) -> io::Result<()> {
        let mut failure = self.failure.lock();
        self.range.lock().bytes = 0;
        if failure.is_none() {
            *failure = rustix::io::retry_on_intr(|| rustix::fs::fdatasync(file)).err();
        }
        let Some(errno) = *failure else { return Ok(()) };
        // Linux marks pages that it could not write as clean. They must go, or the next process would take them for durable.
        let _ = fadvise(file, 0, None, Advice::DontNeed);
        Err(errno.into())
    }
}

/// Waits for the writeback of a range, and keeps the first failure in the whole file. Returns whether the wait has succeeded.
fn await_range(file: &File, position: u64, bytes: u64, failure: &mut Option<Errno>) -> bool {
    let result = sync_file_range(file, position, bytes, libc::SYNC_FILE_RANGE_WAIT_BEFORE);
    match result {
        Ok(()) | Err(Errno::NOSYS | Errno::PERM | Errno::INVAL | Errno::SPIPE | Errno::OPNOTSUPP) => {}
        Err(errno) => _ = failure.get_or_insert(errno),
    }
    result.is_ok()
}

fn sync_file_range(file: &File, position: u64, bytes: u64, flags: libc::c_uint) -> Result<(), Errno> {
    // SAFETY: the call takes numbers only.
    match unsafe { libc::sync_file_range(file.as_raw_fd(), position as i64, bytes as i64, flags) } {
        0 => Ok(()),
        _ => Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_range_counts_as_written_back_after_a_failure_or_during_a_sync() {
        let (file, dirty) = (tempfile::tempfile().unwrap(), DirtyPages::default());
        file.write_all_at(&[1; 100], 5_000).unwrap();
        dirty.sync(&file).unwrap();
        let can_tell = page_counts(&file, 0, 8_192).is_some();
        assert_eq!(dirty.is_written_back(&file, 0, 8_192), can_tell);
        let mut failure = dirty.failure.lock();
        assert!(!dirty.is_written_back(&file, 0, 8_192));
        *failure = Some(Errno::IO);
        drop(failure);
        assert!(!dirty.is_written_back(&file, 0, 8_192));
    }
}
