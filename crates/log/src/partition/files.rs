//! The files of segments: open while they are used, no more at a time than the process can spare, and never closed
//! before what was written to them is synced.
//!
//! A system that fails to write a page back to the disk says so once, at the next sync of a descriptor that was open
//! then. When no descriptor is open it may forget the file, the error and the page together: the next sync succeeds, and
//! the records are gone. Indexes are exempt: what is lost of one is found by its checksums, and the index is built anew.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::disk::{Disk, DiskFile, FileHandle, OpenMode, Presence, cannot_be_opened, is_cache_only};
use crate::errors::ReadError;

/// Descriptors of one segment at most: its records, its index, and the records once more for large writes past the page cache.
const DESCRIPTORS: usize = 3;
/// Opening a file looks at no more than so many others for one to be closed.
const LOOKS_MAX: usize = 32;
/// A thread that holds the lock of a segment's files for longer is opening them, and may be waiting for the disk.
const LOCK_PATIENCE: Duration = Duration::from_micros(100);

/// The files of all segments of a node that are open.
pub(crate) struct OpenFiles {
    descriptors_max: usize,
    descriptors: AtomicUsize,
    /// In the order in which they were opened, or found to be in use.
    segments: Mutex<VecDeque<Weak<SegmentFiles>>>,
    #[cfg(feature = "mutations")]
    closes_unsynced: bool,
}

/// The files of one segment.
pub(crate) struct SegmentFiles {
    path: PathBuf,
    index_path: PathBuf,
    open_files: Arc<OpenFiles>,
    slot: Mutex<Slot>,
    /// A sync has failed. The system says so once, to whichever thread syncs next: no later sync may vouch for these bytes. One sync at a time.
    has_failed: Mutex<bool>,
}

#[derive(Default)]
struct Slot {
    open: Option<Open>,
    /// What they were closed as. Whoever still reads there shares it with those who open them again, so that it is known that somebody does.
    closed: Option<Weak<dyn DiskFile>>,
    /// The files were asked for since they were last looked at.
    is_used: bool,
    /// The files do not have their names yet, so they stay open.
    is_pinned: bool,
    /// Compaction has replaced the segment: its names may belong to other files.
    is_retired: bool,
    /// The log has removed the files itself: a reader that misses them has found no damage.
    is_removed: bool,
    /// Writes that are under way.
    writers: u32,
    /// Counts when a write begins and when it ends; the last sync covered those up to `synced`.
    writes: u64,
    synced: u64,
}

/// The reason why a retired segment cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("compaction or a truncation has replaced the segment")]
pub(super) struct Retired;

/// Repeats `read` while it fails because compaction or a truncation has replaced a segment under it.
pub(super) fn retry_replaced<T>(mut read: impl FnMut() -> Result<T, ReadError>) -> Result<T, ReadError> {
    loop {
        match read() {
            Err(ReadError::Io { source, .. }) if source.get_ref().is_some_and(|inner| inner.is::<Retired>()) => {}
            other => return other,
        }
    }
}

struct Open {
    data: FileHandle,
    index: FileHandle,
    open_files: Arc<OpenFiles>,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.open_files.descriptors.fetch_sub(DESCRIPTORS, Ordering::Relaxed);
    }
}

/// The files of a segment that is being written to: they stay open, and need a sync afterwards.
pub(crate) struct Writing<'a> {
    pub(crate) data: FileHandle,
    pub(crate) index: FileHandle,
    files: &'a SegmentFiles,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        let mut slot = self.files.slot.lock();
        slot.writers -= 1;
        slot.writes += 1;
    }
}

impl Slot {
    fn is_unsynced(&self) -> bool {
        self.writers > 0 || self.synced < self.writes
    }
}

impl SegmentFiles {
    pub(crate) fn new(path: PathBuf, index_path: PathBuf, open_files: &Arc<OpenFiles>) -> Arc<Self> {
        Arc::new(SegmentFiles {
            path,
            index_path,
            open_files: Arc::clone(open_files),
            slot: Mutex::default(),
            has_failed: Mutex::default(),
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes both files, empty.
    pub(crate) fn create(self: &Arc<Self>, disk: &dyn Disk) -> io::Result<()> {
        let data = disk.open(&self.path, OpenMode::Write)?;
        let index = disk.open(&self.index_path, OpenMode::Write)?;
        data.set_length(0)?;
        index.set_length(0)?;
        let mut slot = self.slot.lock();
        slot.is_removed = false;
        self.note_open(&mut slot, data, index);
        Ok(())
    }

    /// Takes records and index that still have temporary names.
    pub(super) fn pin(self: &Arc<Self>, (data, index): (FileHandle, FileHandle)) {
        let mut slot = self.slot.lock();
        slot.is_pinned = true;
        self.note_open(&mut slot, data, index);
    }

    /// Lets them be closed, now that they can be opened by their names.
    pub(super) fn unpin(&self) {
        self.slot.lock().is_pinned = false;
    }

    /// Closes the files for good. A reader keeps the descriptors that it has.
    pub(super) fn retire(&self) {
        let mut slot = self.slot.lock();
        (slot.is_retired, slot.open) = (true, None);
    }

    /// Returns whether another thread may be opening, closing or syncing the files, or waits for their writeback.
    pub(super) fn is_busy(&self) -> bool {
        let is_awaited = |slot: &Slot| slot.open.as_ref().is_some_and(|open| open.data.is_awaited());
        self.has_failed.is_locked() || self.slot.try_lock_for(LOCK_PATIENCE).is_none_or(|slot| is_awaited(&slot))
    }

    pub(super) fn is_retired(&self) -> bool {
        self.slot.lock().is_retired
    }

    /// Returns the file of the records while this process has a descriptor for it.
    pub(super) fn open_data(&self) -> Option<FileHandle> {
        let slot = self.slot.lock();
        slot.open.as_ref().map(|open| Arc::clone(&open.data)).or_else(|| slot.closed.as_ref()?.upgrade())
    }

    /// Returns the open file of the records if another program has taken it from its path.
    pub(super) fn displaced(&self) -> Option<FileHandle> {
        let file = self.open_data().filter(|file| file.presence(&self.path) != Presence::Present)?;
        let slot = self.slot.lock();
        (!slot.is_removed && !slot.is_retired && !slot.is_pinned).then_some(file)
    }

    /// Lets the next use open the files by their names. The file of that name has all records, durably.
    pub(super) fn reopen(&self) {
        let mut slot = self.slot.lock();
        (slot.open, slot.closed, slot.synced) = (None, None, slot.writes);
    }

    pub(crate) fn remove(&self, disk: &dyn Disk) -> io::Result<()> {
        self.slot.lock().is_removed = true;
        [&self.path, &self.index_path].into_iter().try_for_each(|path| remove_name(disk, path))
    }

    /// The records and the index, opened if they are not.
    pub(crate) fn open(self: &Arc<Self>, disk: &dyn Disk) -> io::Result<(FileHandle, FileHandle)> {
        self.open_and(disk, |_| {})
    }

    /// The same for a write to the records.
    pub(crate) fn write(self: &Arc<Self>, disk: &dyn Disk) -> io::Result<Writing<'_>> {
        let (data, index) = self.open_and(disk, |slot| {
            slot.writers += 1;
            slot.writes += 1;
        })?;
        Ok(Writing { data, index, files: self })
    }

    fn open_and(
        self: &Arc<Self>,
        disk: &dyn Disk,
        note: impl FnOnce(&mut Slot),
    ) -> io::Result<(FileHandle, FileHandle)> {
        let mut slot = match is_cache_only() {
            true => self.slot.try_lock_for(LOCK_PATIENCE).ok_or(io::ErrorKind::WouldBlock)?,
            false => self.slot.lock(),
        };
        if slot.is_retired {
            return Err(io::Error::other(Retired));
        }
        let is_new = slot.open.is_none();
        if is_new {
            // One that is gone must not come back empty.
            let closed = slot.closed.as_ref().and_then(Weak::upgrade);
            let data = closed.map_or_else(|| disk.open(&self.path, OpenMode::Existing), Ok);
            let opened = data.and_then(|data| Ok((data, self.open_index(disk)?)));
            let (data, index) = match opened {
                Err(error) if slot.is_removed && cannot_be_opened(&error) => return Err(io::Error::other("the segment was removed")),
                opened => opened?,
            };
            self.note_open(&mut slot, data, index);
        }
        slot.is_used = true;
        note(&mut slot);
        let open = slot.open.as_ref().expect("just opened");
        let files = (Arc::clone(&open.data), Arc::clone(&open.index));
        drop(slot);
        if is_new && self.open_files.are_too_many() {
            self.open_files.close_some(LOOKS_MAX, true);
        }
        Ok(files)
    }

    /// An index that cannot be opened gives way to an empty one, which is built anew when it is needed.
    fn open_index(&self, disk: &dyn Disk) -> io::Result<FileHandle> {
        match disk.open(&self.index_path, OpenMode::Write) {
            Err(error) if cannot_be_opened(&error) => {
                remove_name(disk, &self.index_path).and_then(|()| disk.open(&self.index_path, OpenMode::Write))
            }
            opened => opened,
        }
    }

    fn note_open(self: &Arc<Self>, slot: &mut Slot, data: FileHandle, index: FileHandle) {
        self.open_files.descriptors.fetch_add(DESCRIPTORS, Ordering::Relaxed);
        slot.open = Some(Open { data, index, open_files: Arc::clone(&self.open_files) });
        self.open_files.add(self);
    }

    /// Whether something was written to the records since their last sync.
    fn is_unsynced(&self) -> bool {
        self.slot.lock().is_unsynced()
    }

    /// The same without a wait for a thread that opens the files.
    pub(crate) fn may_be_unsynced(&self) -> bool {
        self.slot.try_lock_for(LOCK_PATIENCE).is_none_or(|slot| slot.is_unsynced())
    }

    /// Makes the records durable, and the index `with_index`. Where nothing was written since the last sync there is nothing to do.
    pub(crate) fn sync(self: &Arc<Self>, disk: &dyn Disk, with_index: bool) -> io::Result<()> {
        let mut has_failed = self.has_failed.try_lock().unwrap_or_else(|| {
            // The other sync may wait for its turn, and producers for this one.
            disk.scheduler().inspect(|scheduler| scheduler.hurry());
            self.has_failed.lock()
        });
        self.sync_locked(disk, with_index, &mut has_failed)
    }

    /// Syncs the records, unless another thread waits for the disk with them. Returns whether it has done so.
    pub(super) fn sync_unless_busy(self: &Arc<Self>, disk: &dyn Disk) -> io::Result<bool> {
        if self.is_busy() {
            return Ok(false);
        }
        let Some(mut has_failed) = self.has_failed.try_lock() else { return Ok(false) };
        self.sync_locked(disk, false, &mut has_failed).map(|()| true)
    }

    fn sync_locked(self: &Arc<Self>, disk: &dyn Disk, with_index: bool, has_failed: &mut bool) -> io::Result<()> {
        if *has_failed {
            return Err(io::Error::other("an earlier sync of this file has failed"));
        }
        let (writes, open) = {
            let slot = self.slot.lock();
            if slot.is_retired || (!slot.is_unsynced() && !with_index) {
                return Ok(());
            }
            (slot.writes, slot.open.as_ref().map(|open| (Arc::clone(&open.data), Arc::clone(&open.index))))
        };
        // Unsynced files are open: only a sealed index may have to be opened for this.
        let (data, index) = match open.map_or_else(|| self.open(disk), Ok) {
            Err(error) if cannot_be_opened(&error) && !self.is_unsynced() => return Ok(()),
            opened => opened?,
        };
        if with_index {
            index.sync()?;
        }
        data.sync().inspect_err(|_| *has_failed = true)?;
        let mut slot = self.slot.lock();
        slot.synced = slot.synced.max(writes);
        Ok(())
    }
}

/// Removes the file of this name, or an empty directory in its place; fine if there is neither.
fn remove_name(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::IsADirectory => disk.remove_directory(path),
        removed => removed,
    }
}

impl OpenFiles {
    /// Those of a node that may hold `descriptors_max` for them.
    pub(crate) fn new(descriptors_max: usize) -> Arc<Self> {
        Arc::new(OpenFiles {
            descriptors_max,
            descriptors: AtomicUsize::new(0),
            segments: Mutex::default(),
            #[cfg(feature = "mutations")]
            closes_unsynced: false,
        })
    }

    /// A node that breaks the rule of this module.
    #[cfg(feature = "mutations")]
    pub(crate) fn closing_unsynced(descriptors_max: usize) -> Arc<Self> {
        let Some(mut open_files) = Arc::into_inner(Self::new(descriptors_max)) else { unreachable!("just made") };
        open_files.closes_unsynced = true;
        Arc::new(open_files)
    }

    pub(crate) fn are_too_many(&self) -> bool {
        self.descriptors.load(Ordering::Relaxed) > self.descriptors_max
    }

    fn add(&self, files: &Arc<SegmentFiles>) {
        let mut segments = self.segments.lock();
        segments.push_back(Arc::downgrade(files));
        // Those of segments that are gone are found by nobody while there are few.
        if segments.len() > 64 + 2 * self.descriptors.load(Ordering::Relaxed) {
            segments.retain(|files| files.strong_count() > 0);
        }
    }

    /// Closes files of which everything is synced, until there are not too many any more or `looks_max` segments have been looked at.
    /// Those used since the last look are spared `if_unused`.
    fn close_some(&self, looks_max: usize, if_unused: bool) {
        for _ in 0..looks_max {
            if !self.are_too_many() || !self.close_next(if_unused) {
                return;
            }
        }
    }

    /// Closes every file that can be: the process has no descriptor left.
    pub(crate) fn close_all(&self) {
        for _ in 0..self.count() {
            self.close_next(false);
        }
    }

    /// Closes those that nobody has used since the last time this was called.
    pub(crate) fn close_unused(&self) {
        for _ in 0..self.count() {
            self.close_next(true);
        }
    }

    fn count(&self) -> usize {
        self.segments.lock().len()
    }

    /// Looks at the next segment. False if there is none.
    fn close_next(&self, if_unused: bool) -> bool {
        let Some(next) = self.segments.lock().pop_front() else { return false };
        let Some(files) = next.upgrade() else { return true };
        // The thread that holds the lock may be the one that needs a descriptor.
        let Some(mut slot) = files.slot.try_lock() else {
            self.segments.lock().push_back(next);
            return true;
        };
        let is_used = std::mem::take(&mut slot.is_used) && if_unused;
        if is_used || slot.is_pinned || slot.is_unsynced() && !self.closes_unsynced() {
            drop(slot);
            self.segments.lock().push_back(next);
            return true;
        }
        let open = slot.open.take();
        if let Some(open) = &open {
            slot.closed = Some(Arc::downgrade(&open.data));
        }
        drop(slot);
        true
    }

    /// Closes synced files while there are too many. Returns whether there still are.
    pub(crate) fn need_syncs(&self) -> bool {
        if self.are_too_many() {
            self.close_some(self.count(), true);
        }
        self.are_too_many()
    }

    /// Syncs the files that wait for it, and closes all that it can. Spared files stay open, as do those that another thread syncs.
    ///
    /// # Errors
    /// That of a sync, with the file's path.
    pub(crate) fn sync_and_close(&self, disk: &dyn Disk, is_spared: &dyn Fn(&Arc<SegmentFiles>) -> bool) -> Result<(), (PathBuf, io::Error)> {
        if !self.closes_unsynced() {
            let mut unsynced: Vec<_> = self.segments.lock().iter().filter_map(Weak::upgrade).collect();
            unsynced.retain(|files| !is_spared(files));
            let synced = disk.for_each(unsynced.len(), &|index| unsynced[index].sync_unless_busy(disk).map(drop));
            synced.map_err(|(index, error)| (unsynced[index].path.clone(), error))?;
        }
        self.close_all();
        Ok(())
    }

    #[cfg(feature = "mutations")]
    fn closes_unsynced(&self) -> bool {
        self.closes_unsynced
    }

    #[cfg(not(feature = "mutations"))]
    fn closes_unsynced(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::os::fd::BorrowedFd;
    use std::sync::atomic::AtomicBool;

    use super::*;
    use crate::disk::RealDisk;

    /// A file that cannot be written back once. The system reports that to one sync only.
    struct FailsOnce {
        file: FileHandle,
        has_failed: AtomicBool,
    }

    impl DiskFile for FailsOnce {
        fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
            self.file.read_at(buffer, position)
        }
        fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
            self.file.write_at(buffers, position)
        }
        fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
            self.file.write_durable(buffers, position)
        }
        fn sync(&self) -> io::Result<()> {
            if self.has_failed.swap(true, Ordering::Relaxed) { Ok(()) } else { Err(io::Error::other("the device is gone")) }
        }
        fn allocate(&self, length: u64) -> io::Result<()> {
            self.file.allocate(length)
        }
        fn set_length(&self, length: u64) -> io::Result<()> {
            self.file.set_length(length)
        }
        fn length(&self) -> io::Result<u64> {
            self.file.length()
        }
        fn has_name(&self) -> io::Result<bool> {
            self.file.has_name()
        }
        fn presence(&self, path: &Path) -> crate::disk::Presence {
            self.file.presence(path)
        }
        fn descriptor(&self) -> Option<BorrowedFd<'_>> {
            None
        }
    }

    #[test]
    fn no_sync_after_a_failed_one_vouches_for_the_records() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["0.log", "0.index"].map(|name| directory.path().join(name));
        let [data, index] = paths.each_ref().map(|path| RealDisk.open(path, OpenMode::Write).unwrap());
        let files = SegmentFiles::new(paths[0].clone(), paths[1].clone(), &OpenFiles::new(100));
        let data = Arc::new(FailsOnce { file: data, has_failed: AtomicBool::default() });
        files.note_open(&mut files.slot.lock(), data, index);
        let writing = files.write(&RealDisk).unwrap();
        writing.data.write_at(&[IoSlice::new(b"records")], 0).unwrap();
        drop(writing);
        for _ in 0..3 {
            assert!(files.sync(&RealDisk, false).is_err());
        }
    }
}
