//! Copies a log to the storage of another disk, while it takes records (ADR 0105).
//!
//! 1. The files are copied to `incoming/<topic id>-<partition>`, in rounds. A truncation or a rewrite begins them again.
//! 2. Once the log takes no more records, the rest follows, and the files are renamed into `topics`.
//! 3. The log gets its row in the checkpoint and an entry that needs this row, and the empty directory in `incoming` is removed.
//!
//! The batches are verified as they are copied. Damage is noted, so that it is repaired, and moves with the log.
//! The copy is read back before step 2, and its rest in that step.
//! A missing segment ends the copy, because its file may return.
//! Until step 3 that directory tells a start which files to remove. The original is never changed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_state::ids::{LogId, Offset, TimestampMs, TopicId};
use thiserror::Error;

use super::Storage;
use super::copied_file::CopiedFile;
use super::space::has_inodes_for_move;
use crate::checkpoint::Row;
use crate::disk::{IoClass, OpenMode, as_class, create_log_directory, unscheduled};
use crate::errors::{ReadError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::PartitionLog;
use crate::partition::departure::{Extent, Revision};
use crate::{Checked, Place};

const INCOMING: &str = "incoming";
const PIECE_BYTES: u64 = 1 << 20;
/// A file is synced after so many bytes, so that the target's commits never wait behind much of it.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;
/// Only retention and repairs change a closed log, so a second attempt is rare.
const ATTEMPTS_MAX: usize = 5;

/// The reason why a copy cannot go on. The original is whole.
#[derive(Debug, Error)]
pub enum LogCopyError {
    #[error("the target has less free space than the rest of the replica and `disk_reserve` need, or too few inodes")]
    NoSpace,
    #[error(
        "its present disk has no space for its newest records, which go to their segment before a move. Fix: free \
         some space and inodes on that disk"
    )]
    SourceFull,
    #[error("the target still has an earlier copy of the replica")]
    Occupied,
    #[error("the log was changed again and again while its end was copied")]
    Changing,
    #[error(
        "{} is missing, and its records may return. Fix: mount its disk, put the file back, or wait for its repair \
         from another replica. If the records are lost for good, run chronik-server repair --accept-data-loss",
        path.display()
    )]
    Missing { path: PathBuf },
    #[error("{} differs from the bytes that were written to it. Fix: check that disk before it gets replicas", path.display())]
    Differs { path: PathBuf },
    #[error("{} cannot be copied: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] UpkeepError),
}

/// The result of [`LogCopy::step`].
#[derive(Debug, Clone, Copy)]
pub struct CopyStep {
    /// The bytes that the step has copied.
    pub bytes: u64,
    /// The copy has all that the log had when the round began. The next step begins another round.
    pub ends_round: bool,
}

/// See the module. Only [`LogCopy::clean_up`] removes its files.
pub struct LogCopy {
    source: Arc<PartitionLog>,
    target: Arc<Storage>,
    staging: PathBuf,
    /// That of the copied bytes. `None` before the first round.
    revision: Option<Revision>,
    /// The segments at the beginning of the round.
    extents: Vec<Extent>,
    files: BTreeMap<String, CopiedFile>,
    round: VecDeque<Wanted>,
    /// The place in each segment up to which its batches are verified.
    verified: BTreeMap<Offset, Place>,
    /// For [`LogCopy::take_damage`].
    damage: Vec<(PathBuf, Offset)>,
    size_bytes: u64,
    end_offset: Offset,
    /// Files may lie in `topics` without a row, so the next start needs the directory in `incoming`.
    is_half_installed: bool,
}

struct Wanted {
    name: String,
    /// `None` for the whole file of a sealed segment.
    length: Option<u64>,
    /// `None` for an index.
    segment: Option<Extent>,
}

impl LogCopy {
    /// Creates a copy without files. A log has one at a time.
    pub fn new(source: Arc<PartitionLog>, target: Arc<Storage>) -> Self {
        source.set_departing(true);
        let LogId { topic, partition } = source.id();
        LogCopy {
            staging: target.directory().join(INCOMING).join(format!("{topic}-{partition}")),
            end_offset: source.log_start_offset(),
            source,
            target,
            revision: None,
            extents: Vec::new(),
            files: BTreeMap::new(),
            round: VecDeque::new(),
            verified: BTreeMap::new(),
            damage: Vec::new(),
            size_bytes: 0,
            is_half_installed: false,
        }
    }

    /// Returns the bytes that the copy has.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Returns the end offset of the last segment that has been copied.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the files of the original in which damage was found since the last call, each with the first bad offset.
    pub fn take_damage(&mut self) -> Vec<(PathBuf, Offset)> {
        std::mem::take(&mut self.damage)
    }

    /// Copies up to `bytes_max` bytes of one file, behind the commits of both disks.
    pub fn step(&mut self, bytes_max: u64, now_ms: TimestampMs) -> Result<CopyStep, LogCopyError> {
        if self.round.is_empty() {
            self.begin_round(now_ms)?;
        }
        let bytes = as_class(IoClass::Move, || self.copy_next(bytes_max, now_ms))?;
        Ok(CopyStep { bytes, ends_round: self.round.is_empty() })
    }

    /// Reads a piece of the copy back, behind the commits of its disk. Returns its bytes, which are 0 once all is read.
    pub fn read_back(&mut self) -> Result<u64, LogCopyError> {
        let disk = self.target.disk();
        let is_unread = |(_, copied): &(&String, &mut CopiedFile)| copied.unread_bytes() > 0;
        let Some((name, copied)) = self.files.iter_mut().find(is_unread) else { return Ok(0) };
        let (path, bytes) = (self.staging.join(name), copied.unread_bytes().min(PIECE_BYTES));
        match as_class(IoClass::Move, || copied.read_back(disk, &path, bytes)).map_err(failed(&path))? {
            true => Ok(bytes),
            false => Err(LogCopyError::Differs { path }),
        }
    }

    /// Lets the copy be read back from its beginning again.
    pub fn forget_reads(&mut self) {
        self.files.values_mut().for_each(CopiedFile::forget_reads);
    }

    /// Copies the rest of a log that takes no more records, and makes it a log of the target, durably.
    ///
    /// # Errors
    /// The target may have the whole log then too, which the caller has to delete.
    pub fn finish(&mut self, now_ms: TimestampMs) -> Result<Arc<PartitionLog>, LogCopyError> {
        unscheduled(|| {
            for _ in 0..ATTEMPTS_MAX {
                if let Some(row) = self.copy_rest(now_ms)? {
                    self.read_rest_back()?;
                    return self.install(row, now_ms);
                }
            }
            Err(LogCopyError::Changing)
        })
    }

    /// Removes what is left in `incoming`. After an error the next start does that.
    pub fn clean_up(self) -> io::Result<()> {
        if self.is_half_installed { Ok(()) } else { self.target.shared.remove_directory(&self.staging) }
    }

    /// Also checks the length of the files that were read before.
    fn read_rest_back(&mut self) -> Result<(), LogCopyError> {
        for (name, copied) in &mut self.files {
            let path = self.staging.join(name);
            for _ in 0..copied.unread_bytes().div_ceil(PIECE_BYTES).max(1) {
                if !copied.read_back(self.target.disk(), &path, PIECE_BYTES).map_err(failed(&path))? {
                    return Err(LogCopyError::Differs { path });
                }
            }
        }
        Ok(())
    }

    fn begin_round(&mut self, now_ms: TimestampMs) -> Result<(), LogCopyError> {
        // Appends may wait for the locks that this takes.
        let (revision, extents) = unscheduled(|| self.source.extents(now_ms))?;
        let is_unnoticed = self.revision.is_some() && self.lacks(Mutation::CopyIgnoresRewrites);
        if self.revision != Some(revision) && !is_unnoticed {
            let (shared, staging) = (&self.target.shared, &self.staging);
            let emptied = shared.remove_directory(staging);
            emptied.and_then(|()| create_log_directory(shared.disk.as_ref(), staging)).map_err(failed(staging))?;
            self.files.clear();
            self.verified.clear();
            (self.size_bytes, self.end_offset) = (0, self.source.log_start_offset());
        }
        self.revision = Some(revision);
        self.round.clear();
        self.extents = extents;
        for extent in &self.extents {
            let (records, index) = (format!("{:020}.log", extent.base), format!("{:020}.index", extent.base));
            let records = Wanted { name: records, length: extent.active_length, segment: Some(*extent) };
            let index = extent.active_length.is_none().then_some(Wanted { name: index, length: None, segment: None });
            let is_new = |wanted: &Wanted| self.files.get(&wanted.name).is_none_or(|copied| !copied.is_sealed);
            self.round.extend([records].into_iter().chain(index).filter(is_new));
        }
        Ok(())
    }

    fn copy_next(&mut self, bytes_max: u64, now_ms: TimestampMs) -> Result<u64, LogCopyError> {
        let Some(wanted) = self.round.pop_front() else { return Ok(0) };
        let (bytes, is_whole) = self.copy_piece(&wanted.name, wanted.length, bytes_max)?;
        // A sealed file without bytes has lost them. One that is missing is left to `check_segments`.
        let is_emptied = self.files.get(&wanted.name).is_some_and(|copied| copied.is_sealed && copied.length == 0);
        if let Some(segment) = wanted.segment.filter(|_| bytes > 0 || is_emptied) {
            // Appends may wait for the locks that this takes.
            unscheduled(|| self.verify(segment.base, bytes, is_whole, now_ms))?;
        }
        if let Some(segment) = wanted.segment.filter(|_| is_whole) {
            unscheduled(|| self.check_successor(&wanted.name, segment, now_ms))?;
        }
        if is_whole {
            self.end_offset = wanted.segment.map_or(self.end_offset, |segment| segment.end_offset);
        } else {
            self.round.push_front(wanted);
        }
        Ok(bytes)
    }

    /// Verifies `bytes` more of a segment of the original, and with `to_end` all the rest.
    fn verify(&mut self, base: Offset, bytes: u64, to_end: bool, now_ms: TimestampMs) -> Result<(), ReadError> {
        let (id, damages) = (self.source.id(), &self.source.shared().damages);
        if damages.knows(id, base) {
            return Ok(());
        }
        let place = self.verified.entry(base).or_insert(Place::start_of(base));
        let mut checked = self.source.check(*place, bytes, now_ms)?;
        if let Checked::Until(next) = checked {
            *place = next;
            if to_end {
                checked = self.source.check(next, u64::MAX, now_ms)?;
            }
        }
        if let Checked::Damaged(at) = checked
            && damages.note(id, base)
        {
            self.damage.push((self.source.directory().join(format!("{base:020}.log")), at.offset));
        }
        Ok(())
    }

    /// A log that was opened without a file in its middle has no segment for it. The one before it is intact, and ends too early.
    fn check_successor(&self, name: &str, segment: Extent, now_ms: TimestampMs) -> Result<(), LogCopyError> {
        let Some(copied) = self.files.get(name).filter(|copied| copied.is_sealed && copied.length > 0) else {
            return Ok(());
        };
        if segment.end_offset > self.source.log_start_offset()
            && self.source.shared().damages.knows(self.source.id(), segment.base)
            && let Checked::Damaged(at) = self.source.check(Place::start_of(segment.base), u64::MAX, now_ms)?
            && at.position == copied.length
        {
            return Err(LogCopyError::Missing { path: self.source.directory().join(format!("{:020}.log", at.offset)) });
        }
        Ok(())
    }

    /// Continues the copy of a file. Returns the copied bytes, and whether it has reached `length` or the file's end.
    fn copy_piece(&mut self, name: &str, length: Option<u64>, bytes_max: u64) -> Result<(u64, bool), LogCopyError> {
        self.check_space()?;
        let (from, to) = (self.source.directory().join(name), self.staging.join(name));
        let source = match self.source.shared().disk.open(&from, OpenMode::Read) {
            // Retention may have removed it. `check_segments` notices any other cause, so no part of it stays.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return self.remove(name).map(|()| (0, true)),
            opened => opened.map_err(failed(&from))?,
        };
        let end = source.length().map_err(failed(&from))?.min(length.unwrap_or(u64::MAX));
        if self.files.get(name).is_some_and(|copied| copied.length > end) {
            self.remove(name)?;
        }
        let mut copied = self.files.get(name).copied().unwrap_or_default();
        let position = copied.length;
        let mut piece = vec![0; (end - position).min(bytes_max.clamp(1, PIECE_BYTES)) as usize];
        let count = source.read_at(&mut piece, position).map_err(failed(&from))?;
        let (bytes, reached) = (count as u64, position + count as u64);
        let is_whole = reached == end || count < piece.len();

        let target = self.target.disk().open(&to, OpenMode::Write).map_err(failed(&to))?;
        if count > 0 {
            target.write_cached(&[IoSlice::new(&piece[..count])], position).map_err(failed(&to))?;
        }
        copied.append(&piece[..count]);
        if is_whole || copied.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            copied.unsynced_bytes = 0;
            if !self.lacks(Mutation::CopyUnsynced) {
                target.sync().map_err(failed(&to))?;
            }
        }
        copied.is_sealed = is_whole && length.is_none();
        self.files.insert(name.to_owned(), copied);
        self.size_bytes += bytes;
        Ok((bytes, is_whole))
    }

    /// A move must not fill a disk that other replicas write to.
    fn check_space(&self) -> Result<(), LogCopyError> {
        let needed = self.source.size_bytes().saturating_sub(self.size_bytes);
        if self.target.has_space_for(needed) { Ok(()) } else { Err(LogCopyError::NoSpace) }
    }

    /// Returns the row for the copied files, or `None` if the log has changed meanwhile.
    fn copy_rest(&mut self, now_ms: TimestampMs) -> Result<Option<Row>, LogCopyError> {
        self.begin_round(now_ms)?;
        let departure = match self.source.departure(now_ms) {
            Err(UpkeepError::Full) => return Err(LogCopyError::SourceFull),
            departure => departure?.ok_or(ReadError::Deleted)?,
        };
        // The row may have a tail that the first call could not write.
        self.begin_round(now_ms)?;
        while !self.round.is_empty() {
            self.copy_next(PIECE_BYTES, now_ms)?;
        }
        let directory = self.source.directory();
        let names = list(&self.source.shared().disk, &directory).map_err(failed(&directory))?;
        // Compaction may still be giving up a new segment.
        let names = BTreeSet::from_iter(names.into_iter().filter(|name| !name.ends_with(".new")));
        for gone in Vec::from_iter(self.files.keys().filter(|name| !names.contains(*name)).cloned()) {
            self.remove(&gone)?;
        }
        let active = departure.row.active.map(|active| format!("{:020}.log", active.base));
        for name in &names {
            let copied = self.files.get(name).copied();
            let is_segment = name.ends_with(".log") && copied.is_some_and(|copied| copied.is_sealed);
            let is_active = active.as_ref() == Some(name) && copied.is_some();
            if !is_segment && !is_active && !self.has_sealed_index(name) {
                self.remove(name)?;
                while !self.copy_piece(name, Some(u64::MAX), PIECE_BYTES)?.1 {}
                // It has vanished since the listing.
                if !self.files.contains_key(name) {
                    return Ok(None);
                }
            }
        }
        let is_still = self.revision.is_some_and(|revision| self.source.is_still(revision, &departure));
        if !is_still {
            return Ok(None);
        }
        self.check_segments(departure.row.log_start)?;
        Ok(Some(departure.row))
    }

    /// A missing file may lie on a disk that has just been unmounted, although a reader has noted it as damaged. A short
    /// one moves only if it is known as damaged, and the copy has all its bytes.
    fn check_segments(&self, start_offset: Offset) -> Result<(), LogCopyError> {
        let shared = self.source.shared();
        for extent in self.extents.iter().filter(|extent| extent.end_offset > start_offset.max(extent.base)) {
            let name = format!("{:020}.log", extent.base);
            let path = self.source.directory().join(&name);
            let Some(copied) = self.files.get(&name) else { return Err(LogCopyError::Missing { path }) };
            if extent.active_length.map_or(copied.is_sealed, |length| copied.length == length) {
                continue;
            }
            let length = shared.disk.open(&path, OpenMode::Read).and_then(|file| file.length());
            let length = length.map_err(failed(&path))?;
            if length != copied.length || !shared.damages.knows(self.source.id(), extent.base) {
                if Some(length) < extent.active_length {
                    shared.damages.note(self.source.id(), extent.base);
                }
                return Err(LogCopyError::Io { path, source: io::Error::other("the file is too short") });
            }
        }
        Ok(())
    }

    /// An index that was rebuilt since its copy was made may be wrong there. A read then rebuilds that too.
    fn has_sealed_index(&self, name: &str) -> bool {
        name.ends_with(".index") && self.files.get(name).is_some_and(|copied| copied.is_sealed)
    }

    fn remove(&mut self, name: &str) -> Result<(), LogCopyError> {
        let Some(copied) = self.files.remove(name) else { return Ok(()) };
        self.size_bytes -= copied.length;
        let path = self.staging.join(name);
        self.target.disk().remove(&path).map_err(failed(&path))
    }

    fn install(&mut self, row: Row, now_ms: TimestampMs) -> Result<Arc<PartitionLog>, LogCopyError> {
        let (target, id) = (Arc::clone(&self.target), row.log);
        target.finish_deleting(id)?;
        // Meanwhile `create` waits, as it does for the removal of an earlier log's files.
        if !target.shared.lists.lock().removing.insert(id) {
            return Err(LogCopyError::Occupied);
        }
        let installed = self.install_reserved(row, now_ms);
        target.shared.lists.lock().removing.remove(&id);
        target.shared.removed_one.notify_all();
        installed
    }

    fn install_reserved(&mut self, row: Row, now_ms: TimestampMs) -> Result<Arc<PartitionLog>, LogCopyError> {
        let (target, id) = (Arc::clone(&self.target), row.log);
        let (shared, directory) = (&target.shared, target.shared.directory_of(id));
        if target.log(id).is_some() || shared.lists.lock().deleted.contains_key(&id) {
            return Err(LogCopyError::Occupied);
        }
        // The positions of the source's write-ahead log mean nothing here.
        let row = Row { lsn: shared.wal.appended_lsn(), ..row };
        let log = PartitionLog::from_row(&row, &[], Arc::clone(shared));
        let log = log.map_err(|what| failed(&directory)(io::Error::other(what)))?;
        self.is_half_installed = true;
        if let Err(error) = self.rename_into(&directory) {
            self.is_half_installed =
                shared.remove_directory(&directory).is_err() || shared.sync_removed(&[id]).is_err();
            return Err(failed(&directory)(error));
        }
        // Under one lock: a checkpoint that removes the row of an earlier log with this id has to find the new one.
        let mut checkpointer = shared.checkpointer.lock();
        target.logs.write().insert(id, Arc::clone(&log));
        if !self.lacks(Mutation::CopyWithoutRow) {
            checkpointer.write_one(shared, &log, now_ms)?;
        }
        drop(checkpointer);
        self.is_half_installed = false;
        // No entry of this write-ahead log has the records, so only the row knows of them.
        log.attest_row().map_err(|error| failed(&directory)(io::Error::other(error)))?;
        shared.wal.sync_all().map_err(UpkeepError::from)?;
        // Retention may have left segments before the start.
        shared.note_prune(id, 0);
        for damaged in self.source.shared().damages.all().into_iter().filter(|damaged| damaged.log == id) {
            target.note_damaged(id, damaged.base);
        }
        for (_, offsets) in self.source.shared().damages.given_up().into_iter().filter(|(log, _)| *log == id) {
            target.set_given_up(id, offsets, true);
        }
        // Without the list, the damage is found again.
        let _ = target.save_damaged_segments();
        log.rebuild_transactions_if_small(now_ms);
        Ok(log)
    }

    fn rename_into(&self, directory: &Path) -> io::Result<()> {
        let disk = self.target.disk();
        self.target.shared.remove_directory(directory)?;
        if self.files.is_empty() {
            // A start keeps the directory of a log with a row, so the files of an earlier attempt must not return.
            return self.target.shared.sync_removed(&[self.source.id()]).map_err(io::Error::other);
        }
        disk.sync_directory(&self.staging)?;
        create_log_directory(disk, directory)?;
        self.files.keys().try_for_each(|name| disk.rename(&self.staging.join(name), &directory.join(name)))?;
        if self.lacks(Mutation::CopyNamesUnsynced) {
            return Ok(());
        }
        disk.sync_directory(directory)?;
        disk.sync_directory(&self.staging)
    }

    fn lacks(&self, mutation: Mutation) -> bool {
        self.target.shared.options.lacks(mutation)
    }
}

impl Drop for LogCopy {
    fn drop(&mut self) {
        self.source.set_departing(false);
    }
}

impl Storage {
    /// Returns whether the disk would keep its reserve with so many bytes more. True if it does not report its space.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        let needed = bytes.saturating_add(self.shared.options.disk_reserve_bytes);
        !self.disk_space().is_ok_and(|space| space.usable_bytes < needed || !has_inodes_for_move(&space))
    }

    /// Removes the files of the copies that the last run has not finished. Call it before a log is created.
    pub fn remove_unfinished_copies(&self) -> io::Result<()> {
        let (shared, incoming) = (&self.shared, self.directory().join(INCOMING));
        for name in list(&shared.disk, &incoming)? {
            if let Some(id) = log_of(&name).filter(|id| self.log(*id).is_none()) {
                shared.remove_directory(&shared.directory_of(id))?;
                shared.sync_removed(&[id]).map_err(io::Error::other)?;
            }
            shared.remove_directory(&incoming.join(name))?;
        }
        Ok(())
    }
}

fn log_of(name: &str) -> Option<LogId> {
    let (topic, partition) = name.split_once('-')?;
    let topic = TopicId(u128::from_str_radix(topic, 16).ok()?.to_be_bytes());
    Some(LogId { topic, partition: partition.parse().ok()? })
}

/// A directory that is missing has no names.
fn list(disk: &Arc<dyn crate::disk::Disk>, directory: &Path) -> io::Result<Vec<String>> {
    disk.list(directory)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(Vec::new()) } else { Err(error) })
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> LogCopyError + '_ {
    move |source| LogCopyError::Io { path: path.to_owned(), source }
}
