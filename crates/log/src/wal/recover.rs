//! Opening the write-ahead log: replay what its files hold since the last checkpoint, go on in a new file.
//!
//! A block that is no block is one of two things. Written by the last commit before a crash, it is a *torn tail*:
//! the log ends before it, and `torn.rs` notes that it may have been acknowledged.
//! Followed by something that was written when it was
//! already durable (a later file, or a block whose `synced_lsn` lies beyond it), it is *damage*: acknowledged
//! records are gone, and the node must not start as if they had never been.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::{Condvar, Mutex};

use super::commit::Writer;
use super::entry::{BLOCK_HEADER_BYTES, COUNT_MAX, BlockHeader, ENTRY_HEADER_BYTES, EntryHeader, EntryKind, FILE_HEADER_BYTES, FileHeader, HeaderError};
use super::files::{Files, Spare, WalFile, file_name, is_log_file, make_spare};
use super::reference::SegmentMarks;
use super::{Lsn, Placing, Wal, WalOptions};
use crate::batch::BatchView;
use crate::chunk::{ChunkPool, ChunkSlice};
use crate::disk::{BLOCK_BYTES, Disk, DiskCalls, FileHandle, OpenMode, is_full, read_despite_bad_sectors};
use crate::errors::StorageError;

mod reread;
mod room;
mod unreadable;
mod witnessed;

pub use unreadable::{AcceptedLoss, WalLoss};
pub use witnessed::WalEnd;

/// How much is read at a time.
const WINDOW_BYTES: usize = 1 << 20;
/// How far behind a broken block another is looked for that proves it was durable once.
const PROOF_SEARCH_BYTES: u64 = 16 << 20;

/// What the files held.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Replayed {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
    pub(crate) torn_tail: bool,
    /// The batches of all references before this are known to have been durable.
    pub(crate) segments_lsn: Lsn,
    pub(crate) loss: Option<WalLoss>,
}

/// An entry as it is replayed.
#[derive(Clone)]
pub(crate) struct ReplayedEntry {
    pub(crate) header: EntryHeader,
    pub(crate) payload: ChunkSlice,
    /// [`Replayed::segments_lsn`] by the entries before this one.
    pub(crate) segments_lsn: Lsn,
}

/// Who takes the entries.
pub(crate) type Replay<'a> = dyn FnMut(ReplayedEntry) -> Result<(), StorageError> + 'a;

/// What is needed to open.
pub(crate) struct Opening<'a> {
    pub(crate) disk: &'a Arc<dyn Disk>,
    pub(crate) pool: &'a Arc<ChunkPool>,
    pub(crate) options: WalOptions,
    /// Entries before this are in the checkpoint; `None` if there is no checkpoint.
    pub(crate) replay_lsn: Option<Lsn>,
    /// Everything before this was durable when the checkpoint was written.
    pub(crate) durable_lsn: Lsn,
    /// A clean stop has written the checkpoint.
    pub(crate) is_clean: bool,
    pub(crate) accepted_loss: AcceptedLoss,
    /// Leave the entry checksums out: for the test that this is noticed.
    pub(crate) trust_entries: bool,
    /// Is called at a torn tail, before a new file hides it.
    pub(crate) on_torn_tail: &'a dyn Fn() -> Result<(), StorageError>,
    /// An end that the log has reached.
    pub(crate) noted: Option<WalEnd>,
    /// The note lies on another disk, so a log that is whole but shorter is an older copy, and is refused.
    pub(crate) refuses_older: bool,
    /// Is called before the log gives up entries (true), or only an empty newest file.
    pub(crate) before_cut: &'a dyn Fn(bool) -> io::Result<()>,
    /// Is called with the log's directory before a start creates a file there.
    pub(crate) free_inode: &'a dyn Fn(&Path),
}

impl Opening<'_> {
    /// Replays every entry from `replay_lsn` on, in order, and opens the log behind the last one.
    pub(crate) fn open(self, replay: &mut Replay<'_>) -> Result<(Wal, Replayed), StorageError> {
        let directory = self.options.directory.clone();
        let mut replayed = Replayed::default();
        let found = self.find(&mut replayed)?;
        if !found.files.is_empty() {
            // As names: a file may be removed because a later one is there.
            self.disk.sync_directory(&directory).map_err(StorageError::io("syncing", &directory))?;
        }
        let mut files = found.files;
        let first = self.first_needed(&files, &mut replayed)?;
        let (end_lsn, count) = self.scan_all(&mut files[first..], replay, &mut replayed)?;
        if replayed.torn_tail {
            (self.on_torn_tail)()?;
        }
        let ends_empty = !found.empty.is_empty() || files.len() > first + 1 && files.last().is_some_and(|last| last.header.start_lsn == end_lsn);
        if replayed.loss.is_some() || ends_empty {
            (self.before_cut)(replayed.loss.is_some()).map_err(StorageError::io("noting in data_dir the end of", &directory))?;
        }
        // The newest first, so that a crash leaves no gap.
        for later in found.empty.into_iter().chain(files.drain(first + count..).rev()) {
            let removed = self.disk.remove(&later.path).and_then(|()| self.disk.sync_directory(&directory));
            removed.map_err(StorageError::io("removing", &later.path))?;
        }
        // After the scan: a refused log may fit an older checkpoint, which needs these files.
        for old in files.drain(..first) {
            self.disk.remove(&old.path).map_err(StorageError::io("removing", &old.path))?;
        }
        if let Some(last) = files.last() {
            // What was read may be in the page cache only, and is about to be built upon.
            last.handle.sync().map_err(StorageError::io("syncing", &last.path))?;
        }
        let wal = self.go_on(files, found.spares, end_lsn, &replayed)?;
        Ok((wal, replayed))
    }

    /// Checks that the log is whole and fits the checkpoint, and changes nothing.
    pub(crate) fn verify(&self) -> Result<(), StorageError> {
        let mut replayed = Replayed::default();
        let mut files = self.find(&mut replayed)?.files;
        let first = self.first_needed(&files, &mut replayed)?;
        self.scan_all(&mut files[first..], &mut |_| Ok(()), &mut replayed).map(drop)
    }

    /// Replays the files and returns the LSN at which their entries end, and the number of files up to there.
    fn scan_all(&self, files: &mut [FoundFile], replay: &mut Replay<'_>, replayed: &mut Replayed) -> Result<(Lsn, usize), StorageError> {
        let mut end_lsn = self.durable_lsn;
        for index in 0..files.len() {
            let next_start = files.get(index + 1).map(|next| next.header.start_lsn);
            let walk = self.scan(&files[index], next_start, replay, replayed)?;
            (end_lsn, files[index].used_bytes) = (walk.lsn, walk.used_bytes);
            if !walk.is_at_end() {
                self.check_end(&files[index], end_lsn, replayed)?;
                // After a loss, new entries must not get positions that rows of the checkpoint cover.
                return Ok((end_lsn.max(self.durable_lsn), index + 1));
            }
        }
        Ok((end_lsn, files.len()))
    }

    /// Returns the index of the file that holds `replay_lsn`; older ones were only waiting to be taken back.
    fn first_needed(&self, files: &[FoundFile], replayed: &mut Replayed) -> Result<usize, StorageError> {
        let replay_lsn = self.replay_lsn.unwrap_or(0);
        let first = files.iter().rposition(|file| file.header.start_lsn <= replay_lsn);
        let Some(first) = first else {
            let Some(oldest) = files.first() else { return Ok(0) };
            if oldest.header.sequence == 1 && oldest.header.start_lsn == self.durable_lsn {
                let (place, what) = ((oldest.path.as_path(), FILE_HEADER_BYTES as u64), "a repair of the missing log was interrupted");
                return self.give_up(AcceptedLoss::AllAfterDamage, place, what.to_owned(), replayed).map(|()| 0);
            }
            return Err(damaged(&self.options.directory, 0, format!("no file of the write-ahead log contains position {replay_lsn}")));
        };
        for pair in files[first..].windows(2) {
            if pair[1].header.sequence != pair[0].header.sequence + 1 {
                return Err(damaged(&pair[0].path, 0, "the next file is missing".into()));
            }
            if pair[1].header.start_lsn < pair[0].header.start_lsn {
                return Err(damaged(&pair[1].path, 0, "it begins before the previous file".into()));
            }
        }
        Ok(first)
    }

    /// Replays one file up to the end of its entries.
    fn scan(&self, file: &FoundFile, next_start: Option<Lsn>, replay: &mut Replay<'_>, replayed: &mut Replayed) -> Result<Walk, StorageError> {
        let mut scanner = Scanner::new(file, self.pool).map_err(StorageError::io("reading", &file.path))?;
        let mut walk = Walk {
            position: FILE_HEADER_BYTES as u64,
            used_bytes: FILE_HEADER_BYTES as u64,
            lsn: file.header.start_lsn,
            end_lsn: next_start,
            replay_lsn: self.replay_lsn.unwrap_or(0),
            trust_entries: self.trust_entries,
        };
        loop {
            if walk.is_at_end() {
                return Ok(walk);
            }
            let step = walk.block(&mut scanner, replay, replayed).map_err(|error| error.at(&file.path))?;
            match step {
                Step::Whole if walk.position > WINDOW_BYTES as u64 => scanner.fill_chunks(),
                Step::Whole => {}
                Step::Nothing | Step::Broken => {
                    if !walk.skip_covered(&mut scanner).map_err(StorageError::io("reading", &file.path))? {
                        return self.end_of(file, &walk, &mut scanner, step, replayed).map(|()| walk);
                    }
                }
            }
        }
    }

    /// A block is missing or broken: the end of the log, or damage?
    fn end_of(&self, file: &FoundFile, walk: &Walk, scanner: &mut Scanner<'_>, step: Step, replayed: &mut Replayed) -> Result<(), StorageError> {
        let place = (file.path.as_path(), walk.position);
        let what = || format!("the entry at log position {} cannot be read", walk.lsn);
        if walk.end_lsn.is_some() || walk.lsn < self.durable_lsn {
            return self.give_up(AcceptedLoss::AllAfterDamage, place, what(), replayed);
        }
        let proof = scanner.proof_of_durability(walk.position, walk.lsn).map_err(StorageError::io("reading", &file.path))?;
        if let Some(position) = proof {
            let what = format!("{}, but was durable when byte {position} was written", what());
            return self.give_up(AcceptedLoss::AllAfterDamage, place, what, replayed);
        }
        // A start after the clean stop would have begun another file.
        let is_end_known = self.is_clean && file.header.start_lsn < walk.replay_lsn;
        if walk.is_unreadable(scanner) && !is_end_known {
            let what = "the disk cannot read the sector at the end of the write-ahead log, which may have its last commit".to_owned();
            return self.give_up(AcceptedLoss::LastCommit, place, what, replayed);
        }
        replayed.torn_tail |= step == Step::Broken || scanner.has_headless_block(walk).map_err(StorageError::io("reading", &file.path))?;
        Ok(())
    }

    /// The log, going on in a file of its own: what a torn tail left behind is never written after.
    fn go_on(self, mut files: Vec<FoundFile>, spares: Spares, end_lsn: Lsn, replayed: &Replayed) -> Result<Wal, StorageError> {
        let Spares { mut spares, mut next_number } = spares;
        let file_bytes = self.make_room(&mut files)?;
        // Of starts that ended, or were refused, before they wrote an entry: each would leave one.
        while files.len() > 1 && files.last().is_some_and(|last| last.header.start_lsn == end_lsn) {
            let empty = files.pop().expect("there is a last one");
            self.disk.remove(&empty.path).map_err(StorageError::io("removing", &empty.path))?;
        }
        let directory = self.options.directory.clone();
        let sequence = files.last().map_or(1, |file| file.header.sequence + 1);
        for unfinished in spares.extract_if(.., |spare| spare.length < self.options.file_bytes) {
            self.disk.remove(&unfinished.path).map_err(StorageError::io("removing", &unfinished.path))?;
        }
        let spare = match spares.pop() {
            Some(spare) => spare,
            None => {
                next_number += 1;
                (self.free_inode)(&directory);
                self.first_file(&directory.join(format!("{next_number:010}.spare")), file_bytes)?
            }
        };
        let mut live: std::collections::VecDeque<_> = files.into_iter().map(FoundFile::into_live).collect();
        // A torn reference is discarded by an entry in this file: the disk may have no room for another.
        let has_references = live.back().is_some_and(|last| last.has_references);
        let file = Arc::new(WalFile { has_references, ..WalFile::new(sequence, spare, end_lsn, &self.options) });
        file.activate(self.disk.as_ref(), &directory, self.pool).map_err(StorageError::io("creating", &file.path))?;
        live.push_back(Arc::clone(&file));
        Ok(Wal {
            disk: Arc::clone(self.disk),
            options: self.options,
            pool: Arc::clone(self.pool),
            placing: Mutex::new(Placing {
                next_lsn: end_lsn,
                file: Arc::clone(&file),
                position: FILE_HEADER_BYTES as u64,
                placed: replayed.bytes,
                spares,
                is_spare_refused: false,
                chunk: None,
                open: None,
                sealed: Vec::new(),
                unentered: Default::default(),
                wanted_lsn: end_lsn,
                awaited_lsn: end_lsn,
                has_interval_entries: false,
                interval_lsn: 0,
            }),
            writer: Mutex::new(Writer::new(file, end_lsn)),
            files: Mutex::new(Files { live, next_spare: next_number }),
            appended: AtomicU64::new(end_lsn),
            written: AtomicU64::new(end_lsn),
            durable: AtomicU64::new(end_lsn),
            placed: AtomicU64::new(replayed.bytes),
            preparing: Mutex::default(),
            allows_references: AtomicBool::new(false),
            segment_marks: SegmentMarks::new(),
            batch_memory: Mutex::default(),
            wants_spare: AtomicBool::new(false),
            allocated_bytes: AtomicU64::new(0),
            allocating: Mutex::default(),
            is_space_short: AtomicBool::new(false),
            room_bytes: AtomicU64::new(u64::MAX),
            fatal: OnceLock::new(),
            disk_calls: DiskCalls::default(),
            oldest_commit: AtomicU64::new(0),
            finished: Mutex::new(0),
            has_finished: Condvar::new(),
            is_contended: AtomicBool::new(false),
            waker: OnceLock::new(),
        })
    }

    /// A file to start with, in milliseconds: space, but no zeros. On a full disk only the header's block: the
    /// node starts, serves what it has, and takes records when there is room.
    fn first_file(&self, path: &Path, bytes: u64) -> Result<Spare, StorageError> {
        match make_spare(self.disk.as_ref(), path, bytes) {
            Err(error) if is_full(&error) => {
                let handle = self.disk.open(path, OpenMode::Wal).map_err(StorageError::io("creating", path))?;
                Ok(Spare { handle, path: path.to_owned(), length: FILE_HEADER_BYTES as u64, is_prewritten: false })
            }
            other => other.map_err(StorageError::io("creating", path)),
        }
    }
}

/// What lies in the directory.
struct Found {
    files: Vec<FoundFile>,
    /// Last files with an unreadable header and no entry, newest first.
    empty: Vec<FoundFile>,
    /// The index of the newest file whose first block is readable, but is no header.
    overwritten: Option<usize>,
    spares: Spares,
}

/// The files that are none of the log's yet.
#[derive(Default)]
struct Spares {
    spares: Vec<Spare>,
    next_number: u64,
}

/// A file of the log, oldest first in lists.
struct FoundFile {
    path: PathBuf,
    handle: FileHandle,
    header: FileHeader,
    length: u64,
    /// False if the header cannot be read, and has to be derived.
    has_header: bool,
    /// The end of its last block, once it is scanned.
    used_bytes: u64,
}

impl FoundFile {
    fn into_live(self) -> Arc<WalFile> {
        Arc::new(WalFile {
            handle: self.handle,
            spare_path: self.path.clone(),
            path: self.path,
            sequence: self.header.sequence,
            salt: self.header.salt,
            start_lsn: self.header.start_lsn,
            length: self.length,
            has_references: self.header.has_references,
            is_prewritten: false,
            checked: Default::default(),
            used_bytes: self.used_bytes.into(),
        })
    }
}

impl Found {
    fn list(disk: &dyn Disk, pool: &Arc<ChunkPool>, directory: &Path) -> Result<Self, StorageError> {
        let mut found = Found { files: Vec::new(), empty: Vec::new(), overwritten: None, spares: Spares::default() };
        let mut names = disk.list(directory).map_err(StorageError::io("listing", directory))?;
        names.sort_unstable();
        for name in names {
            let path = directory.join(&name);
            if let Some(number) = name.strip_suffix(".spare") {
                let spares = &mut found.spares;
                let number = number.parse().ok().filter(|number| *number <= COUNT_MAX);
                spares.next_number = spares.next_number.max(number.unwrap_or(0));
                let handle = disk.open(&path, OpenMode::Wal).map_err(StorageError::io("opening", &path))?;
                let length = handle.length().map_err(StorageError::io("reading", &path))?;
                spares.spares.push(Spare { is_prewritten: handle.is_written(), handle, path, length });
            } else if is_log_file(&name) {
                let (file, is_overwritten) = open_file(disk, pool, &name, path)?;
                if is_overwritten {
                    found.overwritten = Some(found.files.len());
                }
                found.files.push(file);
            }
        }
        Ok(found)
    }
}

/// Returns the file, and whether its first block is readable but no header.
fn open_file(disk: &dyn Disk, pool: &Arc<ChunkPool>, name: &str, path: PathBuf) -> Result<(FoundFile, bool), StorageError> {
    let handle = disk.open(&path, OpenMode::Wal).map_err(StorageError::io("opening", &path))?;
    let length = handle.length().map_err(StorageError::io("reading", &path))?;
    let (block, unreadable) = read_range(handle.as_ref(), pool, 0, FILE_HEADER_BYTES).map_err(StorageError::io("reading", &path))?;
    let is_overwritten = unreadable.is_empty() && matches!(FileHeader::read(&block), Err(HeaderError::Damaged));
    let has_header = unreadable.is_empty() && !is_overwritten;
    let header = match name.trim_end_matches(".wal").parse() {
        Ok(sequence @ ..=COUNT_MAX) if !has_header => FileHeader { sequence, salt: 0, start_lsn: 0, has_references: true },
        _ => FileHeader::read(&block).map_err(|error| damaged(&path, 0, error.to_string()))?,
    };
    if name != file_name(header.sequence) {
        return Err(damaged(&path, 0, format!("its header contains the name {}", file_name(header.sequence))));
    }
    Ok((FoundFile { path, handle, header, length, has_header, used_bytes: length }, is_overwritten))
}

fn damaged(path: &Path, position: u64, what: String) -> StorageError {
    StorageError::Damaged { path: path.to_owned(), position, what }
}

/// Reads an aligned range; what lies beyond the file's end is zeros. So are the unreadable blocks, whose positions it returns.
fn read_range(file: &dyn crate::disk::DiskFile, pool: &Arc<ChunkPool>, position: u64, length: usize) -> io::Result<(ChunkSlice, Vec<u64>)> {
    let mut range = pool.take(length).take(length);
    let unreadable = read_despite_bad_sectors(file, range.bytes_mut(), position)?;
    Ok((range.freeze(), unreadable))
}

/// What was found at a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// A block, all of which was replayed.
    Whole,
    /// No block of this file: the place where the next one would have been written.
    Nothing,
    /// A block that is not whole.
    Broken,
}

/// Where the scan of a file stands.
struct Walk {
    position: u64,
    /// The end of the last block that was found, whole or not.
    used_bytes: u64,
    lsn: Lsn,
    /// Where the next file starts: entries of this one from there on do not count.
    end_lsn: Option<Lsn>,
    replay_lsn: Lsn,
    trust_entries: bool,
}

/// What stops a scan: the disk, or who takes the entries.
enum WalkError {
    Disk(io::Error),
    Replay(StorageError),
}

impl WalkError {
    fn at(self, path: &Path) -> StorageError {
        match self {
            WalkError::Disk(error) => StorageError::io("reading", path)(error),
            WalkError::Replay(error) => error,
        }
    }
}

impl Walk {
    fn is_at_end(&self) -> bool {
        self.end_lsn.is_some_and(|end| self.lsn >= end)
    }

    /// Replays the block at the current position and moves behind it.
    fn block(&mut self, scanner: &mut Scanner<'_>, replay: &mut Replay<'_>, replayed: &mut Replayed) -> Result<Step, WalkError> {
        let Some(header) = scanner.header(self.position).map_err(WalkError::Disk)? else { return Ok(Step::Nothing) };
        if header.lsn != self.lsn {
            return Ok(Step::Nothing);
        }
        let total = (BLOCK_HEADER_BYTES + header.payload_bytes as usize).next_multiple_of(BLOCK_BYTES);
        if self.position + total as u64 > scanner.length.next_multiple_of(BLOCK_BYTES as u64) {
            return Ok(Step::Broken);
        }
        self.used_bytes = self.position + total as u64;
        let block_end = header.lsn + u64::from(header.payload_bytes);
        if block_end > self.replay_lsn {
            let block = scanner.bytes(self.position, total).map_err(WalkError::Disk)?;
            let payload = block.slice(BLOCK_HEADER_BYTES..BLOCK_HEADER_BYTES + header.payload_bytes as usize);
            if !self.entries(&payload, &header, replay, replayed)? {
                return Ok(Step::Broken);
            }
        }
        self.lsn = if self.is_at_end() { self.lsn } else { block_end };
        self.position += total as u64;
        Ok(Step::Whole)
    }

    /// Replays the entries of a block; false at the first that is not whole.
    fn entries(&mut self, payload: &ChunkSlice, block: &BlockHeader, replay: &mut Replay<'_>, replayed: &mut Replayed) -> Result<bool, WalkError> {
        let mut at = 0;
        while at < payload.len() && !self.is_at_end() {
            let Some((header, bytes)) = self.entry(payload, at, block.salt) else { return Ok(false) };
            at += header.total_bytes();
            if self.lsn >= self.replay_lsn {
                replayed.entries += 1;
                replayed.bytes += header.total_bytes() as u64;
                replay(ReplayedEntry { header, payload: bytes, segments_lsn: replayed.segments_lsn }).map_err(WalkError::Replay)?;
            }
            self.lsn += header.total_bytes() as u64;
            // No further than the entries that count: after a torn block, the later positions are used again.
            replayed.segments_lsn = replayed.segments_lsn.max(block.segments_lsn.min(self.lsn));
        }
        Ok(true)
    }

    /// The entry at `at` of a block's payload, if it is whole and the one expected.
    fn entry(&self, block: &ChunkSlice, at: usize, salt: u64) -> Option<(EntryHeader, ChunkSlice)> {
        let header = EntryHeader::read(&block[at..])?;
        if header.lsn != self.lsn || at + header.total_bytes() > block.len() {
            return None;
        }
        let payload = block.slice(at + header.payload_at()..at + header.total_bytes());
        let whole = EntryHeader::verify(&block[at..at + ENTRY_HEADER_BYTES], salt, &payload) && is_whole(&header, &payload);
        (whole || self.trust_entries).then_some((header, payload))
    }
}

/// What the entry's own checksum leaves to the batch's.
fn is_whole(header: &EntryHeader, payload: &[u8]) -> bool {
    if header.kind != EntryKind::Batch {
        return true;
    }
    BatchView::parse(payload).is_ok_and(|batch| batch.bytes().len() == payload.len() && batch.verify().is_ok())
}

/// Reads a file in windows.
struct Scanner<'a> {
    file: &'a FoundFile,
    pool: &'a Arc<ChunkPool>,
    length: u64,
    window: Option<(u64, ChunkSlice)>,
    window_bytes: usize,
    has_later_block: bool,
    /// The positions of the unreadable blocks that it has met.
    unreadable: Vec<u64>,
}

impl<'a> Scanner<'a> {
    fn new(file: &'a FoundFile, pool: &'a Arc<ChunkPool>) -> io::Result<Self> {
        Ok(Scanner { length: file.length, file, pool, window: None, window_bytes: WINDOW_BYTES, has_later_block: false, unreadable: Vec::new() })
    }

    /// Reads whole chunks from here on. Replayed entries keep the chunk of their window, so a smaller window wastes its rest.
    fn fill_chunks(&mut self) {
        self.window_bytes = self.pool.chunk_bytes().max(WINDOW_BYTES);
    }

    /// `length` bytes at an aligned position.
    fn bytes(&mut self, position: u64, length: usize) -> io::Result<ChunkSlice> {
        if let Some((start, window)) = &self.window
            && position >= *start
            && position + length as u64 <= start + window.len() as u64
        {
            let at = (position - start) as usize;
            return Ok(window.slice(at..at + length));
        }
        let rest = self.length.saturating_sub(position).next_multiple_of(BLOCK_BYTES as u64);
        let size = length.max(rest.min(self.window_bytes as u64) as usize);
        // Unless entries keep it, the chunk of the last window serves again.
        self.window = None;
        let (window, unreadable) = read_range(self.file.handle.as_ref(), self.pool, position, size)?;
        self.unreadable.extend(unreadable);
        self.window = Some((position, window.clone()));
        Ok(window.slice(0..length))
    }

    fn header(&mut self, position: u64) -> io::Result<Option<BlockHeader>> {
        if position + BLOCK_BYTES as u64 > self.length.next_multiple_of(BLOCK_BYTES as u64) {
            return Ok(None);
        }
        let block = self.bytes(position, BLOCK_BYTES)?;
        Ok(BlockHeader::read(&block[..BLOCK_HEADER_BYTES], self.file.header.salt))
    }

    /// Returns whether the block at which `walk` has ended was written, although it has no valid header: its first entry is
    /// there, or [`Scanner::proof_of_durability`] has passed a later block.
    fn has_headless_block(&mut self, walk: &Walk) -> io::Result<bool> {
        if self.has_later_block || walk.position >= self.length {
            return Ok(self.has_later_block);
        }
        let block = self.bytes(walk.position, BLOCK_BYTES)?;
        Ok(EntryHeader::read(&block[BLOCK_HEADER_BYTES..]).is_some_and(|entry| entry.lsn == walk.lsn))
    }

    /// Where a later block lies that was written when the entry at `lsn` was already durable, if anywhere.
    fn proof_of_durability(&mut self, position: u64, lsn: Lsn) -> io::Result<Option<u64>> {
        let end = self.length.min(position + PROOF_SEARCH_BYTES);
        let mut at = position;
        while at < end {
            let later = self.header(at)?.filter(|header| header.lsn > lsn);
            self.has_later_block |= later.is_some();
            if later.is_some_and(|header| header.synced_lsn > lsn) {
                return Ok(Some(at));
            }
            at += BLOCK_BYTES as u64;
        }
        Ok(None)
    }
}
