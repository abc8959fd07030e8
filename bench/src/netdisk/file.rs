//! The FUSE file system with the one file behind the loop device. One thread accepts requests, and another answers each
//! at the time that the queue gives it, so any number can be in flight.

use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result};
use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEntry, ReplyOpen, ReplyWrite, Request, Session,
    WriteFlags,
};

use super::Model;
use super::queue::Queue;

pub(super) const NAME: &str = "disk";
const INODE: INodeNo = INodeNo(2);
const ATTRIBUTES_TTL: Duration = Duration::from_secs(86_400);
/// Larger requests are split, and count as several operations.
const REQUEST_BYTES_MAX: u32 = 1 << 20;
/// More than the loop device submits at once.
const IN_FLIGHT_MAX: u16 = 512;
const PAGE_BYTES: usize = 4_096;

/// Mounts the file system on `directory`. The returned thread ends when it is unmounted and its file is closed.
pub(super) fn serve(directory: &Path, model: Model) -> Result<JoinHandle<io::Result<()>>> {
    let size = (model.size_mib as usize) << 20;
    let mut bytes = vec![0; size];
    // A page fault during a measurement would delay a write.
    bytes.iter_mut().step_by(PAGE_BYTES).for_each(|byte| *byte = std::hint::black_box(0));
    let content = Arc::new(Mutex::new(bytes));
    let (completions, pending) = channel();
    let queue = Mutex::new(Queue::new(model, Instant::now()));
    let file = DiskFile { size, content: Arc::clone(&content), queue, completions };
    thread::Builder::new().name("completions".to_owned()).spawn(move || complete(&pending, &content))?;
    let session = Session::new(file, directory, &Config::default()).context("mounting FUSE")?;
    Ok(thread::spawn(move || session.run()))
}

enum Completion {
    Read(ReplyData, Range<usize>),
    Write(ReplyWrite, usize),
}

fn complete(pending: &Receiver<(Instant, Completion)>, content: &Mutex<Vec<u8>>) {
    for (due, completion) in pending {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        match completion {
            Completion::Read(reply, range) => reply.data(&lock(content)[range]),
            Completion::Write(reply, bytes) => reply.written(bytes as u32),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the threads of the disk do not panic")
}

struct DiskFile {
    size: usize,
    content: Arc<Mutex<Vec<u8>>>,
    queue: Mutex<Queue>,
    completions: Sender<(Instant, Completion)>,
}

impl DiskFile {
    /// Returns the part of a request that lies within the file.
    fn range(&self, offset: u64, bytes: usize) -> Range<usize> {
        let start = self.size.min(offset as usize);
        start..self.size.min(start + bytes)
    }

    fn schedule(&self, bytes: usize, completion: Completion) {
        let due = lock(&self.queue).add(Instant::now(), bytes);
        // A reply that is dropped answers with EIO.
        let _ = self.completions.send((due, completion));
    }

    fn attributes(&self, ino: INodeNo) -> FileAttr {
        let (kind, perm, size) = if ino == INODE {
            (FileType::RegularFile, 0o600, self.size as u64)
        } else {
            (FileType::Directory, 0o700, 0)
        };
        FileAttr {
            ino,
            size,
            blocks: size / 512,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind,
            perm,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: PAGE_BYTES as u32,
            flags: 0,
        }
    }
}

impl Filesystem for DiskFile {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        let refused = |what| io::Error::other(format!("FUSE refuses {what}"));
        config.add_capabilities(InitFlags::FUSE_ASYNC_DIO).map_err(|_| refused("asynchronous direct I/O"))?;
        config.set_max_write(REQUEST_BYTES_MAX).map_err(|_| refused("requests of 1 MiB"))?;
        config.set_max_background(IN_FLIGHT_MAX).map_err(|_| refused("the number of requests in flight"))?;
        Ok(())
    }

    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        match name == NAME {
            true => reply.entry(&ATTRIBUTES_TTL, &self.attributes(INODE), Generation(0)),
            false => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&ATTRIBUTES_TTL, &self.attributes(ino));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let range = self.range(offset, size as usize);
        self.schedule(range.len(), Completion::Read(reply, range));
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let range = self.range(offset, data.len());
        if range.len() < data.len() {
            return reply.error(Errno::ENOSPC);
        }
        lock(&self.content)[range].copy_from_slice(data);
        self.schedule(data.len(), Completion::Write(reply, data.len()));
    }
}
