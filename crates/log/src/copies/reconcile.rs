//! Makes each file and its copy equal at a start. The file decides, unless it cannot be read or was emptied, or is a lost or damaged checkpoint
//! or list of given-up offsets.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::atomic::Ordering;

use super::{CopyEvent, CopyingDisk, is_current, is_emptied, original_of};
use crate::checkpoint::is_mended_by;
use crate::damage::{GIVEN_UP_FILE, is_given_up_list};
use crate::disk::{DiskFile, OpenMode, is_bad_sector};

const PIECE_BYTES: usize = 64 << 10;
/// With less free space the copies are removed: a start has to write a vote.
const START_BYTES: u64 = 64 << 10;
/// The same with fewer free inodes: a start has to create a file of the write-ahead log.
const START_INODES: u64 = 16;
/// A new copy leaves this much space free.
const LEFT_FREE_BYTES: u64 = 1 << 20;
/// A copy while it is written. It has no file, so the next start removes it.
const TEMPORARY: &str = ".new.copy";
/// The files that get their name only when they are complete, and the segments of the metadata. The node empties such a segment
/// before its copy, and a crash in between may undo that truncation like any other that is not synced.
const REFILLED: [&str; 5] = ["node.properties", "checkpoint", "vote", crate::snapshot::SUFFIX, ".log"];

impl CopyingDisk {
    /// Fails only if a wrong copy would stay. The reader of a file reports the faults of that file.
    pub(super) fn reconcile(&self) -> io::Result<()> {
        self.remove_outdated_vote()?;
        self.restore_checkpoint()?;
        self.restore_given_up()?;
        self.may_lack_inodes.store(true, Ordering::Relaxed);
        let is_full = self.lacks_inodes() || self.free_bytes() < START_BYTES;
        for directory in [&self.root, &self.metadata, &self.metadata_log] {
            let names = self.disk.list(directory).unwrap_or_default();
            let mut has_changed = false;
            for name in &names {
                let path = directory.join(name);
                match (original_of(name), self.copy_of(&path)) {
                    (Some(original), _) if !names.iter().any(|name| name == original) => self.remove_copy(&path)?,
                    (None, Some(copy)) => has_changed |= self.reconcile_file(&path, &copy, is_full)?,
                    _ => {}
                }
            }
            if has_changed {
                self.disk.sync_directory(directory)?;
            }
        }
        Ok(())
    }

    /// All votes have one length, and a copied directory or a corrected clock has misleading times. But each vote also
    /// changes `vote.tmp`, which therefore shows a vote that the copies have missed, even if `vote` cannot be read.
    fn remove_outdated_vote(&self) -> io::Result<()> {
        let sum = |name| checksum(self.disk.open(&self.metadata.join(name), OpenMode::Read)?.as_ref());
        if matches!((sum("vote.tmp"), sum(".vote.tmp.copy")), (Ok(one), Ok(other)) if one != other) {
            self.remove_copy(&self.metadata.join(".vote.copy"))?;
            self.disk.sync_directory(&self.metadata)?;
        }
        Ok(())
    }

    /// A start takes damage in the last group for a torn write, and goes on without that group. A shorter file may be an older
    /// one that an operator has put back, and a directory without a write-ahead log may have been emptied on purpose.
    fn restore_checkpoint(&self) -> io::Result<()> {
        let path = self.root.join("checkpoint");
        let copy_path = self.copy_of(&path).expect("the checkpoint has a copy");
        let Ok(copy) = self.disk.open(&copy_path, OpenMode::Read) else { return Ok(()) };
        let is_needed = match self.disk.open(&path, OpenMode::Read) {
            Ok(file) => is_mended_by(Some(&file), &copy).unwrap_or(false),
            Err(error) => {
                error.kind() == io::ErrorKind::NotFound
                    && self
                        .disk
                        .list(&self.root.join("wal"))
                        .is_ok_and(|names| names.iter().any(|name| name.ends_with(".wal")))
                    && is_mended_by(None, &copy).unwrap_or(false)
            }
        };
        if is_needed { self.refill(&self.root, &path, &copy_path) } else { Ok(()) }
    }

    /// Without that list, a replica with a gap counts as whole. The node removes its copy first.
    fn restore_given_up(&self) -> io::Result<()> {
        let path = self.metadata.join(GIVEN_UP_FILE);
        let copy_path = self.copy_of(&path).expect("the files of the metadata have copies");
        let is_needed =
            is_given_up_list(self.disk.as_ref(), &copy_path) && !is_given_up_list(self.disk.as_ref(), &path);
        if is_needed { self.refill(&self.metadata, &path, &copy_path) } else { Ok(()) }
    }

    fn refill(&self, directory: &Path, path: &Path, copy_path: &Path) -> io::Result<()> {
        self.disk.open(copy_path, OpenMode::Read)?.sync()?;
        self.disk.rename(copy_path, path)?;
        self.disk.sync_directory(directory)?;
        (self.report)(CopyEvent::Refilled(path.to_owned()));
        Ok(())
    }

    /// Returns whether a name has changed.
    fn reconcile_file(&self, path: &Path, copy_path: &Path, is_full: bool) -> io::Result<bool> {
        if REFILLED.iter().any(|end| path.to_string_lossy().ends_with(end)) && self.was_emptied(path, copy_path) {
            self.disk.open(copy_path, OpenMode::Read)?.sync()?;
            self.disk.rename(copy_path, path)?;
            (self.report)(CopyEvent::Refilled(path.to_owned()));
        }
        let Ok(file) = self.disk.open(path, OpenMode::Read) else { return Ok(false) };
        let copy = self.disk.open(copy_path, OpenMode::Read).ok();
        if let Some(copy) = copy.filter(|copy| is_current(file.as_ref(), copy.as_ref()).unwrap_or(false)) {
            match (checksum(file.as_ref()), checksum(copy.as_ref())) {
                (Ok(one), Ok(other)) if one == other && !is_full => return Ok(false),
                (Ok(_), _) => {}
                (Err(error), Ok(_)) if is_bad_sector(&error) => {
                    copy.sync()?;
                    self.disk.rename(copy_path, path)?;
                    (self.report)(CopyEvent::Used(path.to_owned()));
                }
                // Each may have the sectors that the other lacks.
                (Err(_), _) => return Ok(false),
            }
        }
        self.remove_copy(copy_path)?;
        let temporary = copy_path.with_file_name(TEMPORARY);
        if let Err(error) = self.write_copy(path, &temporary).and_then(|()| self.disk.rename(&temporary, copy_path)) {
            self.remove_copy(&temporary)?;
            (self.report)(CopyEvent::Missing { path: path.to_owned(), cause: error.to_string() });
        }
        Ok(true)
    }

    fn was_emptied(&self, path: &Path, copy_path: &Path) -> bool {
        let open = |path| self.disk.open(path, OpenMode::Read);
        open(path).and_then(|file| is_emptied(file.as_ref(), open(copy_path)?.as_ref())).unwrap_or(false)
    }

    fn write_copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let file = self.disk.open(from, OpenMode::Read)?;
        if self.lacks_inodes() || self.free_bytes() < file.length()? + LEFT_FREE_BYTES {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let copy = self.disk.open(to, OpenMode::Write)?;
        copy.set_length(0)?;
        each_piece(file.as_ref(), &mut |piece, position| copy.write_cached(&[IoSlice::new(piece)], position))?;
        copy.sync()
    }

    /// Returns whether the disk has been short of inodes since the start. No copy is created meanwhile.
    pub(super) fn lacks_inodes(&self) -> bool {
        let free = || self.disk.space(&self.root).ok().and_then(|space| space.usable_inodes);
        let lacks = self.may_lack_inodes.load(Ordering::Relaxed) && free().is_some_and(|count| count < START_INODES);
        self.may_lack_inodes.fetch_and(lacks, Ordering::Relaxed) && lacks
    }

    fn free_bytes(&self) -> u64 {
        self.disk.space(&self.root).map_or(u64::MAX, |space| space.usable_bytes)
    }
}

/// Not CRC-32C: a part that ends in its own CRC-32C would not change the result.
fn checksum(file: &dyn DiskFile) -> io::Result<u32> {
    let mut hasher = crc32fast::Hasher::new();
    each_piece(file, &mut |piece, _| {
        hasher.update(piece);
        Ok(())
    })?;
    Ok(hasher.finalize())
}

fn each_piece(file: &dyn DiskFile, visit: &mut dyn FnMut(&[u8], u64) -> io::Result<()>) -> io::Result<()> {
    let (mut buffer, mut position) = (vec![0; PIECE_BYTES.min(file.length()? as usize)], 0);
    while let count @ 1.. = file.read_at(&mut buffer, position)? {
        visit(&buffer[..count], position)?;
        position += count as u64;
    }
    Ok(())
}
