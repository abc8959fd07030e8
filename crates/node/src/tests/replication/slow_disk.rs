//! A disk on which the records of one topic are never in the page cache, and whose reads a test can hold.

use std::any::Any;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use chronik_log::disk::{Disk, DiskFile, DiskSpace, FileHandle, OpenMode, Presence, RealDisk};
use parking_lot::{Condvar, Mutex};

#[derive(Default)]
pub(super) struct Reads {
    pub(super) state: Mutex<ReadState>,
    released: Condvar,
}

#[derive(Default)]
pub(super) struct ReadState {
    /// The name of the topic's directory. It applies to files that are opened later.
    pub(super) topic: Option<String>,
    is_held: bool,
    /// The names of the threads that have read from the disk.
    pub(super) threads: Vec<String>,
    /// The highest position in a file that was read.
    pub(super) end: u64,
}

/// Reads wait until this is dropped.
pub(super) struct Held<'a>(&'a Reads);

impl Reads {
    pub(super) fn hold(&self) -> Held<'_> {
        self.state.lock().is_held = true;
        Held(self)
    }

    fn read(&self, end: u64) {
        let thread = std::thread::current().name().unwrap_or_default().to_owned();
        let mut state = self.state.lock();
        // The scrub and retention read when they choose.
        if !["repair", "upkeep"].contains(&thread.as_str()) {
            state.threads.push(thread);
            state.end = state.end.max(end);
            self.released.wait_while(&mut state, |state| state.is_held);
        }
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.state.lock().is_held = false;
        self.0.released.notify_all();
    }
}

pub(super) struct SlowDisk(pub(super) Arc<Reads>);

impl Disk for SlowDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        let (file, name) = (RealDisk.open(path, mode)?, path.to_string_lossy());
        let is_slow = name.ends_with(".log") && self.0.state.lock().topic.iter().any(|topic| name.contains(topic));
        Ok(if is_slow { Arc::new(SlowFile { file, reads: Arc::clone(&self.0) }) } else { file })
    }
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_directory(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }
    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_directory(path)
    }
    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.sync_directory(path)
    }
    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        RealDisk.space(path)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        RealDisk.lock(path)
    }
}

struct SlowFile {
    file: FileHandle,
    reads: Arc<Reads>,
}

impl DiskFile for SlowFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.reads.read(position + buffer.len() as u64);
        self.file.read_at(buffer, position)
    }
    fn is_cached(&self, _position: u64, _length: u64) -> bool {
        false
    }
    fn read_cached(&self, _buffer: &mut [u8], _position: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }
    fn await_load(&self, position: u64, length: u64) -> io::Result<()> {
        self.reads.read(position + length);
        Ok(())
    }
    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_at(buffers, position)
    }
    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_durable(buffers, position)
    }
    fn sync(&self) -> io::Result<()> {
        self.file.sync()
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
    fn presence(&self, path: &Path) -> Presence {
        self.file.presence(path)
    }
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.file.descriptor()
    }
}
