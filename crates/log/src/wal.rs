//! The node's one write-ahead log: every append of every partition goes through it.
//!
//! ```text
//!  append ── reserve (short lock) ── copy ──┐            chunk in memory ─► tail of the log
//!  append ── reserve ── copy ───────────────┤                 │ commit: one write, one sync
//!  append ── reserve ── copy ───────────────┘                 ▼
//!                                           file header │ block │ block │ block │ (prewritten)
//! ```
//!
//! An entry's bytes are copied once, into the chunk from which they are written to disk and from which
//! consumers at the tail are served. Positions: `durable ≤ written ≤ appended`.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_state::ids::{LogId, TimestampMs};
use parking_lot::{Condvar, Mutex};

use crate::chunk::{BlockWriter, ChunkPool, ChunkRange, ChunkSlice, ChunkWriter, SealedBlock};
use crate::disk::{BLOCK_BYTES, Disk, DiskCalls};
use crate::errors::{Fatal, ReserveError};
use crate::mutation::Mutation;
use entry::{BLOCK_HEADER_BYTES, ENTRY_HEADER_BYTES, EntryHeader, EntryKind, FILE_HEADER_BYTES};
use files::{Spare, WalFile};
use reference::SegmentMarks;

pub(crate) mod commit;
pub(crate) mod entry;
pub(crate) mod files;
mod outgoing;
mod overwritten;
pub(crate) mod recover;
pub(crate) mod reference;

pub use entry::Lsn;

/// When an append counts as acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyncClass {
    /// When it is on disk: the commit that writes it syncs it.
    #[default]
    Commit,
    /// When it is written; a timer syncs later (Kafka's own habit).
    Interval,
}

/// How the write-ahead log is laid out.
#[derive(Debug, Clone)]
pub(crate) struct WalOptions {
    pub(crate) directory: PathBuf,
    /// Size of a file; one is made larger only for a batch that needs it.
    pub(crate) file_bytes: u64,
    /// What the end of each file keeps for metadata when the disk is full.
    pub(crate) reserve_bytes: u64,
    /// Mixed into each file's salt. None only to see what happens when all have the same.
    pub(crate) seed: Option<u64>,
    /// See [`StorageOptions::cached_commits`](crate::StorageOptions::cached_commits).
    pub(crate) cached_commits: u32,
    pub(crate) mutation: Option<Mutation>,
}

impl WalOptions {
    fn lacks(&self, mutation: Mutation) -> bool {
        cfg!(feature = "mutations") && self.mutation == Some(mutation)
    }
}

/// See the module.
pub(crate) struct Wal {
    disk: Arc<dyn Disk>,
    options: WalOptions,
    pool: Arc<ChunkPool>,
    placing: Mutex<Placing>,
    writer: Mutex<commit::Writer>,
    /// Files that hold entries since the last checkpoint, oldest first, the current one last.
    files: Mutex<files::Files>,
    appended: AtomicU64,
    written: AtomicU64,
    durable: AtomicU64,
    /// Bytes of blocks placed since the start, headers and padding counted: what files and memory are used up by.
    placed: AtomicU64,
    /// The next file, while it is being made ready.
    preparing: Mutex<Option<files::Preparing>>,
    allows_references: AtomicBool,
    pub(crate) segment_marks: SegmentMarks,
    /// The rest of the chunk for batches that lie in no block.
    batch_memory: Mutex<Option<ChunkWriter>>,
    /// The current file is so far used that the next one should be ready, and is not.
    wants_spare: AtomicBool,
    /// The sizes of all files that were created since the start.
    allocated_bytes: AtomicU64,
    /// Held while a file is allocated for appends.
    allocating: Mutex<()>,
    /// The disk has no space for two threads that each allocate the next file.
    is_space_short: AtomicBool,
    /// The bytes that appends can place without a file call; `u64::MAX` while they need not wait for a file.
    room_bytes: AtomicU64,
    fatal: OnceLock<Fatal>,
    /// The calls under the writer's lock, and the number of the oldest commit outside of it; 0 if none is open.
    disk_calls: DiskCalls,
    oldest_commit: AtomicU64,
    /// Counts the commits that have ended, for threads that wait for one.
    finished: Mutex<u64>,
    has_finished: Condvar,
    /// A thread has found the writer's lock taken, and waits to be woken.
    is_contended: AtomicBool,
    /// Wakes the threads that wait for a commit.
    waker: OnceLock<Waker>,
}

/// See [`Storage::wake_committers_with`](crate::Storage::wake_committers_with).
type Waker = Box<dyn Fn() + Send + Sync>;

/// Where the next entry goes: the only state that all partitions share on the append path.
struct Placing {
    next_lsn: Lsn,
    file: Arc<WalFile>,
    /// Where in `file` the next block begins.
    position: u64,
    /// Bytes of all blocks before it.
    placed: u64,
    spares: Vec<Spare>,
    /// The disk had no space or no descriptor for the file after this one. Appends try for themselves, and get the error.
    is_spare_refused: bool,
    chunk: Option<ChunkWriter>,
    open: Option<OpenBlock>,
    sealed: Vec<PlacedBlock>,
    /// Files that have been begun, until the writer has gone over to them.
    unentered: VecDeque<Arc<WalFile>>,
    /// The entries before this wait for a sync.
    wanted_lsn: Lsn,
    /// The same without references, which their round commits.
    awaited_lsn: Lsn,
    /// An entry that waits for no sync has come since the last commit.
    has_interval_entries: bool,
    /// The end of the last such entry.
    interval_lsn: Lsn,
}

/// A block that still takes entries.
struct OpenBlock {
    memory: BlockWriter,
    header: ChunkRange,
    lsn: Lsn,
    entries: u32,
    /// The entries of which a commit has written a copy. With further ones, the same page is written again.
    written_entries: u32,
}

/// A block with its place on disk, waiting for a commit.
struct PlacedBlock {
    memory: SealedBlock,
    header: ChunkRange,
    file: Arc<WalFile>,
    position: u64,
    lsn: Lsn,
    payload_bytes: u32,
    entries: u32,
}

/// A place for one entry, to be filled outside the lock.
pub(crate) struct Reserved {
    range: ChunkRange,
    lsn: Lsn,
    salt: u64,
    gap_bytes: u16,
}

impl Reserved {
    /// Where the entry begins.
    pub(crate) fn lsn(&self) -> Lsn {
        self.lsn
    }

    /// The LSN up to which the write-ahead log must be durable for the entry to be.
    pub(crate) fn end_lsn(&self) -> Lsn {
        self.lsn + self.range.length() as u64
    }
}

/// What to append, and how.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewEntry {
    pub(crate) kind: EntryKind,
    pub(crate) log: LogId,
    pub(crate) now_ms: TimestampMs,
    pub(crate) payload_bytes: usize,
    pub(crate) class: SyncClass,
    /// May use the space kept for metadata.
    pub(crate) privileged: bool,
    /// Where in a disk block the payload should begin, if that matters: where it will in its segment.
    pub(crate) lies_at: Option<u16>,
}

impl NewEntry {
    /// Bytes of the entry if it begins `at` bytes behind the beginning of its block, and of the gap in it.
    fn bytes_at(&self, at: usize) -> (usize, u16) {
        let payload_at = at + ENTRY_HEADER_BYTES;
        let gap = self
            .lies_at
            .map_or(0, |wanted| (usize::from(wanted) + BLOCK_BYTES - payload_at % BLOCK_BYTES) % BLOCK_BYTES);
        (ENTRY_HEADER_BYTES + gap + self.payload_bytes, gap as u16)
    }
}

/// An entry that has its place in the log.
pub(crate) struct Written {
    /// The payload, in the memory it will be written from.
    pub(crate) payload: ChunkSlice,
    /// What must be durable for the entry to be: where it ends.
    pub(crate) end_lsn: Lsn,
}

impl Wal {
    /// Where the next entry would begin.
    pub(crate) fn appended_lsn(&self) -> Lsn {
        self.appended.load(Ordering::Acquire)
    }

    /// Everything before this has been given to the operating system.
    pub(crate) fn written_lsn(&self) -> Lsn {
        self.written.load(Ordering::Acquire)
    }

    /// Everything before this survives a power cut.
    pub(crate) fn durable_lsn(&self) -> Lsn {
        self.durable.load(Ordering::Acquire)
    }

    /// Bytes of blocks placed since the start, headers and padding counted.
    pub(crate) fn placed_bytes(&self) -> u64 {
        self.placed.load(Ordering::Relaxed)
    }

    /// True when the next file should be made ready now.
    pub(crate) fn wants_spare(&self) -> bool {
        self.wants_spare.load(Ordering::Relaxed)
    }

    /// True when half of the current file is used.
    pub(crate) fn is_half_used(&self) -> bool {
        self.placing.lock().position > self.options.file_bytes / 2
    }

    /// Why the log has stopped for good, if it has.
    pub(crate) fn fatal(&self) -> Option<&Fatal> {
        self.fatal.get()
    }

    /// Stops the log for good; the first reason stands.
    pub(crate) fn stop(&self, reason: Fatal) -> Fatal {
        self.fatal.get_or_init(|| reason).clone()
    }

    /// Gives an entry its place. The caller keeps its own log locked, so that one log's entries stand in
    /// the order of its decisions.
    pub(crate) fn reserve(&self, entry: &NewEntry) -> Result<Reserved, ReserveError> {
        loop {
            if let Some(fatal) = self.fatal() {
                return Err(fatal.clone().into());
            }
            if let Some(reserved) = self.try_reserve(entry) {
                return Ok(reserved);
            }
            let _turn = self.allocation_turn();
            // Another thread may have added a file meanwhile.
            if let Some(reserved) = self.try_reserve(entry) {
                return Ok(reserved);
            }
            self.secure_space(entry)?;
        }
    }

    /// Copies the payload to its place, lets `patch` change it there, and seals the entry.
    pub(crate) fn write(
        &self,
        reserved: Reserved,
        entry: &NewEntry,
        payload: &[u8],
        patch: impl FnOnce(&mut [u8]),
    ) -> Written {
        let Reserved { mut range, lsn, salt, gap_bytes } = reserved;
        let written = EntryHeader {
            kind: entry.kind,
            log: entry.log,
            lsn,
            appended_ms: entry.now_ms,
            gap_bytes,
            payload_bytes: payload.len() as u32,
        };
        range.fill_behind_zeros(written.payload_at(), payload);
        let (front, stored) = range.bytes_mut().split_at_mut(written.payload_at());
        patch(stored);
        written.write(&mut front[..ENTRY_HEADER_BYTES], salt, stored);
        Written { payload: range.freeze_from(written.payload_at()), end_lsn: written.end_lsn() }
    }

    /// Under the lock: a range of the open block, or of a new one; `None` when a file must be found first.
    fn try_reserve(&self, entry: &NewEntry) -> Option<Reserved> {
        let mut placing = self.placing.lock();
        let tail = if entry.privileged { 0 } else { self.options.reserve_bytes };
        if !placing.fits_open(entry, tail) {
            placing.seal_open();
            let (bytes, _) = entry.bytes_at(BLOCK_HEADER_BYTES);
            let fits = placing.fits_file(entry, BLOCK_HEADER_BYTES + bytes, tail);
            let wants_file = !fits || placing.has_faster_spare();
            let has_begun = wants_file && placing.begin_file(entry.kind, BLOCK_HEADER_BYTES + bytes, tail, self);
            if !fits && !has_begun {
                return None;
            }
            placing.open_block(BLOCK_HEADER_BYTES + bytes, &self.pool);
        }
        let reserved = placing.take(entry);
        if entry.kind == EntryKind::Reference {
            self.segment_marks.add(reserved.lsn, reserved.end_lsn());
        }
        let used_part = if placing.file.is_prewritten { 8 } else { 64 };
        if !placing.has_prewritten_spare() && placing.position > self.options.file_bytes / used_part {
            self.wants_spare.store(true, Ordering::Relaxed);
        }
        let open = placing.open.as_ref().map_or(0, |open| open.memory.length());
        self.placed.store(placing.placed + open.next_multiple_of(BLOCK_BYTES) as u64, Ordering::Relaxed);
        self.note_room(&placing);
        self.appended.store(placing.next_lsn, Ordering::Release);
        Some(reserved)
    }
}

impl Placing {
    fn fits_open(&self, entry: &NewEntry, tail: u64) -> bool {
        let Some(open) = &self.open else { return false };
        if !self.file.takes(entry.kind) {
            return false;
        }
        let (bytes, _) = entry.bytes_at(open.memory.length());
        let on_disk = (open.memory.length() + bytes).next_multiple_of(BLOCK_BYTES) as u64;
        let is_in_page = open.written_entries == 0 || on_disk == BLOCK_BYTES as u64;
        is_in_page && open.memory.remaining() >= bytes && self.position + on_disk + tail <= self.file.length
    }

    fn fits_file(&self, entry: &NewEntry, block_bytes: usize, tail: u64) -> bool {
        let on_disk = block_bytes.next_multiple_of(BLOCK_BYTES) as u64 + tail;
        self.file.takes(entry.kind) && self.position + on_disk <= self.file.length
    }

    /// A durable write to a file without zeros also commits the file system's journal, and takes three times as long on a
    /// network disk. Such a file is left as soon as a better one is ready.
    fn has_faster_spare(&self) -> bool {
        !self.file.is_prewritten && self.has_prewritten_spare()
    }

    fn has_prewritten_spare(&self) -> bool {
        self.spares.iter().any(|spare| spare.is_prewritten)
    }

    /// Ends the open block and gives it its place in the file.
    fn seal_open(&mut self) {
        let Some(open) = self.open.take() else { return };
        let payload_bytes = (open.memory.length() - BLOCK_HEADER_BYTES) as u32;
        let (memory, chunk) = open.memory.seal();
        self.chunk = (chunk.remaining() > 0).then_some(chunk);
        let position = self.position;
        self.position += memory.length() as u64;
        self.placed += memory.length() as u64;
        if open.written_entries == open.entries {
            return;
        }
        self.sealed.push(PlacedBlock {
            memory,
            header: open.header,
            file: Arc::clone(&self.file),
            position,
            lsn: open.lsn,
            payload_bytes,
            entries: open.entries,
        });
    }

    /// Goes on to a spare file that has room for a block of `bytes` with an entry of this kind. False if there is none.
    fn begin_file(&mut self, kind: EntryKind, bytes: usize, tail: u64, wal: &Wal) -> bool {
        let needed = FILE_HEADER_BYTES as u64 + bytes.next_multiple_of(BLOCK_BYTES) as u64 + tail;
        let fitting = self.spares.iter().enumerate().filter(|(_, spare)| spare.length >= needed);
        let Some((index, _)) = fitting.min_by_key(|(_, spare)| !spare.is_prewritten) else { return false };
        let spare = self.spares.remove(index);
        let mut file = WalFile::after(&self.file, spare, self.next_lsn, &wal.options);
        file.has_references = kind.needs_references() || (self.file.has_references && wal.allows_references());
        self.file.used_bytes.get_or_init(|| self.position);
        self.file = Arc::new(file);
        self.unentered.push_back(Arc::clone(&self.file));
        self.position = FILE_HEADER_BYTES as u64;
        self.is_spare_refused = false;
        true
    }

    fn open_block(&mut self, bytes: usize, pool: &Arc<ChunkPool>) {
        let chunk = self.chunk.take().filter(|chunk| chunk.remaining() >= bytes.next_multiple_of(BLOCK_BYTES));
        let chunk = chunk.unwrap_or_else(|| pool.take(bytes));
        let mut memory = chunk.open_block();
        let header = memory.take(BLOCK_HEADER_BYTES);
        self.open = Some(OpenBlock { memory, header, lsn: self.next_lsn, entries: 0, written_entries: 0 });
    }

    fn take(&mut self, entry: &NewEntry) -> Reserved {
        let open = self.open.as_mut().expect("a block was opened for this entry");
        let (bytes, gap_bytes) = entry.bytes_at(open.memory.length());
        let range = open.memory.take(bytes);
        open.entries += 1;
        let lsn = self.next_lsn;
        self.next_lsn += bytes as u64;
        match entry.class {
            SyncClass::Commit if entry.kind == EntryKind::Reference => self.wanted_lsn = self.next_lsn,
            SyncClass::Commit => (self.wanted_lsn, self.awaited_lsn) = (self.next_lsn, self.next_lsn),
            SyncClass::Interval => (self.has_interval_entries, self.interval_lsn) = (true, self.next_lsn),
        }
        Reserved { range, lsn, salt: self.file.salt, gap_bytes }
    }
}
