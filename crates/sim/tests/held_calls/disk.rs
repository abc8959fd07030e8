//! A simulated disk that holds one call to the files of partitions, and runs a function meanwhile.

use std::any::Any;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::{Arc, Mutex};

use chronik_log::disk::{Disk, DiskFile, DiskSpace, FileHandle, OpenMode, Presence};
use chronik_sim::disk::SimDisk;

type Meanwhile = Box<dyn FnOnce() + Send>;

/// The calls that are left before the held one, and the function.
#[derive(Default)]
pub(crate) struct Hold(Mutex<Option<(usize, Meanwhile)>>);

impl Hold {
    pub(crate) fn set(&self, calls_before: usize, meanwhile: Meanwhile) {
        *self.0.lock().unwrap() = Some((calls_before, meanwhile));
    }

    /// Ends the hold. Returns whether its call has come.
    pub(crate) fn clear(&self) -> bool {
        self.0.lock().unwrap().take().is_none()
    }

    fn call(&self) {
        let due = self.0.lock().unwrap().take_if(|(left, _)| std::mem::replace(left, left.saturating_sub(1)) == 0);
        if let Some((_, meanwhile)) = due {
            meanwhile();
        }
    }
}

pub(crate) struct HoldingDisk {
    pub(crate) disk: SimDisk,
    pub(crate) hold: Arc<Hold>,
}

impl HoldingDisk {
    /// Commits may wait for the write-ahead log, so its calls are not held.
    fn at(&self, path: &Path) -> &SimDisk {
        if !path.starts_with("/data/wal") {
            self.hold.call();
        }
        &self.disk
    }
}

impl Disk for HoldingDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        let file = self.at(path).open(path, mode)?;
        Ok(if mode == OpenMode::Wal { file } else { Arc::new(HoldingFile { file, hold: Arc::clone(&self.hold) }) })
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.at(path).create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.at(path).list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.at(from).rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.at(one).exchange(one, other)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.at(path).remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.at(path).remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.at(path).sync_directory(path)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.at(path).space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        Disk::lock(&self.disk, path)
    }
}

struct HoldingFile {
    file: FileHandle,
    hold: Arc<Hold>,
}

impl HoldingFile {
    fn file(&self) -> &FileHandle {
        self.hold.call();
        &self.file
    }
}

impl DiskFile for HoldingFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file().read_at(buffer, position)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file().write_at(buffers, position)
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file().write_durable(buffers, position)
    }

    fn sync(&self) -> io::Result<()> {
        self.file().sync()
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file().allocate(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.file().reserve(length)
    }

    fn unreserve(&self) -> io::Result<()> {
        self.file().unreserve()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file().set_length(length)
    }

    fn length(&self) -> io::Result<u64> {
        self.file().length()
    }

    fn modified_ms(&self) -> io::Result<Option<i64>> {
        self.file().modified_ms()
    }

    fn has_name(&self) -> io::Result<bool> {
        self.file().has_name()
    }

    fn presence(&self, path: &Path) -> Presence {
        self.file().presence(path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
