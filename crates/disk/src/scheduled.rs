//! A disk whose background reads, writes and syncs wait for their turn, in pieces (ADR 0048).
//!
//! The thread's scope (`scope.rs`) says to which class a call belongs. Writes to the page cache need no turn; their
//! writeback does.

use std::any::Any;
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use chronik_state::disk::schedule::{IoClass, OPERATION_BYTES};

use super::scheduler::Scheduler;
use super::scope::{Scope, is_cache_only};
use super::{
    BLOCK_BYTES, DIRECT_BYTES, Disk, DiskFile, DiskSpace, FOLIO_BYTES_MAX, FileHandle, OpenMode, Presence,
    are_large_blocks, total_bytes,
};

/// A read up to this size is simply tried. A larger one that misses would start all its I/O outside of a turn.
const SMALL_READ_BYTES: usize = 2 * BLOCK_BYTES;
/// A full fetch of Kafka's default size is a long read. Its consumer is likely to ask for the following bytes.
const LONG_READ_BYTES: u64 = 1 << 20;

/// See the module.
pub struct ScheduledDisk {
    disk: Arc<dyn Disk>,
    scheduler: Arc<Scheduler>,
}

impl ScheduledDisk {
    /// Puts a new scheduler in front of `disk`.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        ScheduledDisk { disk, scheduler: Arc::new(Scheduler::new()) }
    }
}

fn refuse_if_cache_only() -> io::Result<()> {
    if is_cache_only() { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
}

impl Disk for ScheduledDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        refuse_if_cache_only()?;
        let (file, scheduler) = (self.disk.open(path, mode)?, Arc::clone(&self.scheduler));
        Ok(Arc::new(ScheduledFile { file, scheduler, is_wal: mode == OpenMode::Wal }))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        refuse_if_cache_only()?;
        self.disk.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.disk.exchange(one, other)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        let _turn = Scope::current().background_class().map(|class| self.scheduler.turn(class, 0, false, true));
        self.disk.sync_directory(path)
    }

    fn for_each(
        &self,
        count: usize,
        step: &(dyn Fn(usize) -> io::Result<()> + Sync),
    ) -> Result<(), (usize, io::Error)> {
        let scope = Scope::current();
        self.disk.for_each(count, &|index| scope.run(|| step(index)))
    }

    fn scheduler(&self) -> Option<&Arc<Scheduler>> {
        Some(&self.scheduler)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.disk.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        self.disk.lock(path)
    }
}

struct ScheduledFile {
    file: FileHandle,
    scheduler: Arc<Scheduler>,
    is_wal: bool,
}

impl ScheduledFile {
    /// Runs a durable write or a sync of the write-ahead log. It never waits for a turn, because commits wait behind it.
    fn commit(&self, bytes: u64, call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if Scope::current() == Scope::Unscheduled {
            return self.scheduler.commit(bytes, call);
        }
        self.scheduler.count(IoClass::Commit, bytes);
        call()
    }

    fn count_commit(&self, bytes: u64) {
        if bytes > 0 && Scope::current() == Scope::Class(IoClass::Commit) {
            self.scheduler.count(IoClass::Commit, bytes);
        }
    }

    fn write_in_pieces(&self, class: IoClass, buffers: &[IoSlice<'_>], mut position: u64) -> io::Result<()> {
        let mut buffers = buffers.to_vec();
        let mut rest = buffers.as_mut_slice();
        while !rest.is_empty() {
            let left = total_bytes(rest);
            let piece = self.scheduler.write_piece_bytes(left);
            // A small last piece would go to the page cache.
            let bytes = if left - piece < DIRECT_BYTES as u64 { left } else { piece };
            let _turn = self.scheduler.turn(class, bytes, true, true);
            self.file.write_at(&front(rest, bytes as usize), position)?;
            IoSlice::advance_slices(&mut rest, bytes as usize);
            position += bytes;
        }
        Ok(())
    }

    /// On a disk whose window holds a large folio, a long read goes by such folios, and on to the end of the last one.
    fn load_in_pieces(&self, class: IoClass, mut position: u64, bytes: u64) -> io::Result<()> {
        let (file_bytes, is_long) = (self.file.length()?, bytes >= LONG_READ_BYTES);
        let (end, mut in_flight) = ((position + bytes).min(file_bytes), VecDeque::new());
        while position < end || !in_flight.is_empty() {
            if position < end {
                let folio_end = (position + 1).next_multiple_of(FOLIO_BYTES_MAX);
                let takes_folio = is_long && folio_end <= file_bytes && self.scheduler.takes_whole(FOLIO_BYTES_MAX);
                let bytes = if takes_folio { folio_end - position } else { self.scheduler.piece_bytes(end - position) };
                if self.file.is_cached(position, bytes) {
                    position += bytes;
                    continue;
                }
                // A thread that has a turn waits for the disk and not for another turn, which its own may prevent.
                if let Some(turn) = self.scheduler.turn(class, bytes, true, in_flight.is_empty()) {
                    self.file.start_load(position, bytes);
                    in_flight.push_back((turn, position, bytes));
                    position += bytes;
                    continue;
                }
            }
            if let Some((_turn, position, bytes)) = in_flight.pop_front() {
                match self.file.await_load(position, bytes) {
                    // The failure may lie beyond the bytes that the caller needs.
                    Err(_) if position + bytes > end => self.file.await_load(position, end - position)?,
                    loaded => loaded?,
                }
            }
        }
        Ok(())
    }
}

/// Returns the first `bytes` of `buffers`.
fn front<'a>(buffers: &'a [IoSlice<'_>], mut bytes: usize) -> Vec<IoSlice<'a>> {
    let part = |buffer: &'a IoSlice<'_>| {
        let length = buffer.len().min(bytes);
        let is_needed = bytes > 0;
        bytes -= length;
        is_needed.then(|| IoSlice::new(&buffer[..length]))
    };
    buffers.iter().map_while(part).collect()
}

impl DiskFile for ScheduledFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let (scope, bytes) = (Scope::current(), buffer.len() as u64);
        if self.is_wal || (scope != Scope::CacheOnly && scope.background_class().is_none()) {
            return self.file.read_at(buffer, position);
        }
        if buffer.len() > SMALL_READ_BYTES {
            self.load(position, bytes)?;
            return self.file.read_at(buffer, position);
        }
        if let Some(count) = self.file.read_cached(buffer, position)? {
            return Ok(count);
        }
        let class = scope.background_class().ok_or(io::ErrorKind::WouldBlock)?;
        let _turn = self.scheduler.turn(class, bytes, true, true);
        self.file.read_at(buffer, position)
    }

    fn read_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.file.read_cached(buffer, position)
    }

    fn is_cached(&self, position: u64, bytes: u64) -> bool {
        self.file.is_cached(position, bytes)
    }

    fn start_load(&self, position: u64, bytes: u64) {
        self.file.start_load(position, bytes);
    }

    fn await_load(&self, position: u64, bytes: u64) -> io::Result<()> {
        self.file.await_load(position, bytes)
    }

    fn load(&self, position: u64, bytes: u64) -> io::Result<()> {
        if self.file.is_cached(position, bytes) {
            return Ok(());
        }
        refuse_if_cache_only()?;
        match Scope::current().background_class() {
            Some(class) => self.load_in_pieces(class, position, bytes),
            None => self.file.load(position, bytes),
        }
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        if !self.is_wal && !are_large_blocks(buffers, position) {
            return self.file.write_at(buffers, position);
        }
        self.count_commit(total_bytes(buffers));
        match Scope::current().background_class() {
            Some(class) => self.write_in_pieces(class, buffers, position),
            None => self.file.write_at(buffers, position),
        }
    }

    fn write_cached(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_cached(buffers, position)
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        if self.is_wal {
            return self.commit(total_bytes(buffers), || self.file.write_durable(buffers, position));
        }
        self.file.write_durable(buffers, position)
    }

    fn takes_overlapping_writes(&self) -> bool {
        self.file.takes_overlapping_writes()
    }

    fn dirty_bytes(&self) -> u64 {
        self.file.dirty_bytes()
    }

    fn start_writeback(&self, bytes_max: u64) {
        let mut left = bytes_max.min(self.file.dirty_bytes());
        let Some(class) = Scope::current().background_class() else {
            self.count_commit(left);
            return self.file.start_writeback(bytes_max);
        };
        while left > 0 {
            let bytes = self.scheduler.piece_bytes(left);
            let _turn = self.scheduler.turn(class, bytes, true, true);
            self.file.start_writeback(bytes);
            self.file.await_writeback();
            left -= bytes;
        }
    }

    fn await_writeback(&self) {
        self.file.await_writeback();
    }

    fn is_awaited(&self) -> bool {
        self.file.is_awaited()
    }

    fn sync(&self) -> io::Result<()> {
        if self.is_wal {
            return self.commit(self.file.dirty_bytes(), || self.file.sync());
        }
        let Some(class) = Scope::current().background_class() else {
            self.count_commit(self.file.dirty_bytes());
            return self.file.sync();
        };
        // The turn of the sync pays for so many bytes.
        if self.file.dirty_bytes() > OPERATION_BYTES {
            self.start_writeback(u64::MAX);
        }
        // A sync mostly waits for the journal, so it leaves the window to others. It also writes the bytes that came meanwhile.
        let _turn = self.scheduler.turn(class, 0, false, true);
        self.scheduler.count_bytes(class, self.file.dirty_bytes());
        self.file.sync()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file.allocate(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.file.reserve(length)
    }

    fn unreserve(&self) -> io::Result<()> {
        self.file.unreserve()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_length(length)
    }

    fn is_written(&self) -> bool {
        self.file.is_written()
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        self.file.modified_ms()
    }

    fn has_name(&self) -> io::Result<bool> {
        self.file.has_name()
    }

    fn presence(&self, path: &Path) -> Presence {
        self.file.presence(path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.file.descriptor()
    }
}
