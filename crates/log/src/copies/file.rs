//! An open file together with its copy.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::{CopyEvent, Report, is_current, is_emptied};
use crate::disk::{DiskFile, FileHandle, Presence, change_despite_bad_sector, is_bad_sector, total_bytes};

/// A failure of the copy fails no call: the copy is emptied, and so is not current any more.
pub(super) struct CopiedFile {
    file: FileHandle,
    copy: FileHandle,
    /// The name under which it was opened, for reports.
    path: PathBuf,
    report: Report,
    /// Held while the two differ.
    changing: Mutex<()>,
}

impl CopiedFile {
    pub(super) fn new(file: FileHandle, copy: FileHandle, path: &Path, report: Report) -> Self {
        CopiedFile { file, copy, path: path.to_owned(), report, changing: Mutex::default() }
    }

    /// Applies `change`, which touches `range`, to both. Each supplies the blocks that the other cannot read.
    fn change(&self, range: Range<u64>, change: &dyn Fn(&dyn DiskFile) -> io::Result<()>) -> io::Result<()> {
        let (file, copy, _changing) = (self.file.as_ref(), self.copy.as_ref(), self.changing.lock());
        if !is_current(file, copy)? {
            if range.start > 0 && is_emptied(file, copy)? {
                return Err(io::Error::other("another program has emptied it. The next start uses its second copy"));
            }
            self.empty_copy()?;
            if file.length()? > 0 {
                return change(file);
            }
        }
        let length = file.length()?;
        let apply = |target: &dyn DiskFile, refill: &dyn Fn(&mut [u8], u64) -> bool| {
            let attempt = || {
                // A replaced last block has made it longer.
                if target.length()? > length {
                    target.set_length(length)?;
                }
                change(target)
            };
            change_despite_bad_sector(target, range.clone(), &attempt, refill)
        };
        if let Err(error) = apply(file, &|block, position| self.read_copy(block, position).is_ok()) {
            if !is_current(file, copy)? {
                self.give_up_copy(&error)?;
            }
            return Err(error);
        }
        apply(copy, &|block, position| file.read_at(block, position).is_ok()).or_else(|error| self.give_up_copy(&error))
    }

    fn read_copy(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.copy.read_at(buffer, position).inspect(|_| (self.report)(CopyEvent::Used(self.path.clone())))
    }

    fn give_up_copy(&self, cause: &io::Error) -> io::Result<()> {
        (self.report)(CopyEvent::Missing { path: self.path.clone(), cause: cause.to_string() });
        self.empty_copy()
    }

    fn empty_copy(&self) -> io::Result<()> {
        if self.copy.length()? == 0 {
            return Ok(());
        }
        self.copy.set_length(0)?;
        self.copy.sync()
    }
}

impl DiskFile for CopiedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position).or_else(|error| {
            let _changing = self.changing.lock();
            let has_copy = is_bad_sector(&error) && is_current(self.file.as_ref(), self.copy.as_ref())?;
            if has_copy { self.read_copy(buffer, position) } else { Err(error) }
        })
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.change(position..position + total_bytes(buffers), &|file| file.write_cached(buffers, position))
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.write_at(buffers, position)?;
        self.sync()
    }

    fn dirty_bytes(&self) -> u64 {
        self.file.dirty_bytes()
    }

    fn start_writeback(&self, bytes_max: u64) {
        self.file.start_writeback(bytes_max);
        self.copy.start_writeback(bytes_max);
    }

    fn await_writeback(&self) {
        self.file.await_writeback();
        self.copy.await_writeback();
    }

    fn sync(&self) -> io::Result<()> {
        // One commit of the file system's journal then covers both.
        self.copy.start_writeback(u64::MAX);
        self.file.sync()?;
        self.copy.sync().or_else(|error| {
            let _changing = self.changing.lock();
            self.give_up_copy(&error)
        })
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.change(0..0, &|file| file.allocate(length))
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.change(length..length, &|file| file.set_length(length))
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
