//! Group commit: everything that waits goes out in one write, and no lock is held while the disk works.
//!
//! | entries | way | at a time |
//! |---|---|---|
//! | all wait for a sync | one durable write past the page cache | several writes, acknowledged in their order |
//! | some wait for none (`interval`) | a write to the page cache, then a sync if an entry asks for one | one sync, beside any writes |
//!
//! A failed writeback is reported to one caller only, so no other durable call runs beside a sync.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

use chronik_state::disk::commits::OVERLAPPING_COMMITS_MAX;
use parking_lot::MutexGuard;

use super::entry::{EntryKind, FILE_HEADER_BYTES, Lsn};
use super::files::WalFile;
use super::outgoing::{Outgoing, Page};
use super::{Placing, Wal};
use crate::disk::{IoClass, Presence, as_class};
use crate::errors::{Fatal, ReserveError};
use crate::mutation::Mutation;

/// Bytes of one write, a single block apart. All its blocks are written at once, so none can say of another that it was
/// durable; those of later writes do, and recovery looks for them no further than `PROOF_SEARCH_BYTES` (`recover.rs`).
const GROUP_BYTES_MAX: u64 = 8 << 20;
/// No write begins beside a larger one, so that such a block lies within that distance.
const OVERLAPPED_BYTES_MAX: u64 = 2 << 20;
/// For the same reason, no more is written behind a sync that has not ended.
const BEHIND_SYNC_BYTES_MAX: u64 = 4 << 20;
/// A thread that serves connections copies no more to the page cache.
const INLINE_BYTES_MAX: u64 = 512 << 10;

/// What a call of [`Wal::commit`] did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Commit {
    /// Nothing was waiting.
    Idle,
    /// Another thread is committing; what waits now may not be in what it writes, so look again when it is done.
    Busy,
    /// Entries were written, and synced if they asked for it. Those that are left wait for another thread's commit.
    Done {
        /// What is durable now.
        durable_lsn: Lsn,
    },
}

/// The outcome of the first step of a commit.
pub enum Begun<'a> {
    /// Nothing was waiting.
    Idle,
    /// Other commits have to end first. The storage wakes the committers then.
    Busy,
    /// Entries went to the page cache, and this commit has nothing more to do.
    Written,
    /// The rest has to wait for the disk, which the caller has ruled out.
    NeedsDisk,
    /// The disk has to do the rest.
    Open(OpenCommit<'a>),
}

/// The durable write or the sync of a commit. Dropping it unfinished stops the storage.
pub struct OpenCommit<'a> {
    wal: &'a Wal,
    file: Arc<WalFile>,
    number: u64,
    /// None for a sync.
    write: Option<Outgoing>,
    /// None until the disk has answered.
    result: Option<io::Result<()>>,
}

/// The state of the commits. Its lock is held to take blocks, to copy them to the page cache, and to change the file.
pub(crate) struct Writer {
    file: Arc<WalFile>,
    /// The end of the entries that have been given to a write, and the mark of references in the last of their blocks.
    taken_lsn: Lsn,
    taken_mark: Lsn,
    /// The end of the entries in the page cache, and of those that open commits make durable.
    cached_lsn: Lsn,
    promised_lsn: Lsn,
    /// In the order in which they began: durable writes, or one sync.
    open: VecDeque<Promise>,
    commits: u64,
    cached_commits_left: u32,
    page: Box<Page>,
}

/// The entries that an open commit makes durable.
struct Promise {
    number: u64,
    end_lsn: Lsn,
    mark: Lsn,
    bytes: u64,
    is_kept: bool,
}

impl Writer {
    /// A writer for a log that is durable up to `end_lsn`.
    pub(super) fn new(file: Arc<WalFile>, end_lsn: Lsn) -> Self {
        Writer {
            file,
            taken_lsn: end_lsn,
            taken_mark: 0,
            cached_lsn: end_lsn,
            promised_lsn: end_lsn,
            open: VecDeque::new(),
            commits: 0,
            cached_commits_left: 0,
            page: Box::default(),
        }
    }
}

impl Wal {
    /// Writes all entries that have been appended and syncs those that ask for it, as far as other commits allow.
    pub(crate) fn commit(&self) -> Result<Commit, Fatal> {
        let end_lsn = self.appended_lsn();
        let mut commit = Commit::Idle;
        loop {
            match self.begin_commit(true)? {
                Begun::Busy if commit == Commit::Idle => return Ok(Commit::Busy),
                Begun::Idle | Begun::Busy | Begun::NeedsDisk => return Ok(commit),
                Begun::Written => {}
                Begun::Open(open) => open.finish()?,
            }
            commit = Commit::Done { durable_lsn: self.durable_lsn() };
            if self.written_lsn() >= end_lsn {
                return Ok(commit);
            }
        }
    }

    /// Takes the first step of a commit, and never waits for another thread. Without `may_wait` it does not wait for the disk either.
    pub(crate) fn begin_commit(&self, may_wait: bool) -> Result<Begun<'_>, Fatal> {
        self.check()?;
        let writer = self.writer.try_lock().or_else(|| {
            // Set before the second try: the holder reads it after it has let go.
            self.is_contended.store(true, Ordering::SeqCst);
            fence(Ordering::SeqCst);
            self.writer.try_lock()
        });
        writer.map_or(Ok(Begun::Busy), |writer| self.with_writer(writer, |writer| self.begin(writer, may_wait)))
    }

    /// Whether the next commit is a single durable write: it has no backlog to sync, and no file to begin.
    pub(crate) fn is_direct(&self) -> bool {
        self.written_lsn() == self.durable_lsn() && self.placing.lock().unentered.is_empty()
    }

    /// Whether an entry other than a reference waits for its sync.
    pub(crate) fn has_awaited_entries(&self) -> bool {
        self.placing.lock().awaited_lsn > self.durable_lsn()
    }

    /// Lets the next commit make the entries before `lsn` durable, also those that did not ask for it.
    pub(crate) fn ask_for_sync(&self, lsn: Lsn) {
        let mut placing = self.placing.lock();
        placing.wanted_lsn = placing.wanted_lsn.max(lsn.min(placing.next_lsn));
    }

    /// Makes everything appended so far durable, waiting for other commits, and returns what is.
    pub(crate) fn sync_all(&self) -> Result<Lsn, Fatal> {
        self.commit_in_turn(true)?;
        Ok(self.durable_lsn())
    }

    /// Commits everything appended so far, waiting for other commits. With `sync` also entries that do not ask for it become durable.
    pub(crate) fn commit_in_turn(&self, sync: bool) -> Result<Commit, Fatal> {
        let end_lsn = self.appended_lsn();
        if sync {
            self.ask_for_sync(end_lsn);
        }
        let wanted_lsn = self.placing.lock().wanted_lsn;
        let mut commit = Commit::Idle;
        loop {
            let finished = *self.finished.lock();
            self.check()?;
            if self.written_lsn() >= end_lsn && self.durable_lsn() >= wanted_lsn {
                return Ok(commit);
            }
            match self.with_writer(self.writer.lock(), |writer| self.begin(writer, true))? {
                Begun::Open(open) => open.finish()?,
                Begun::Busy => self.await_finish(finished),
                Begun::Idle | Begun::Written | Begun::NeedsDisk => {}
            }
            commit = Commit::Done { durable_lsn: self.durable_lsn() };
        }
    }

    /// Goes on in a file that earlier versions can read, if references are not allowed any more. The next checkpoint takes back
    /// the files before it.
    pub(crate) fn downgrade(&self) -> Result<(), ReserveError> {
        if self.allows_references() || !self.placing.lock().file.has_references {
            return Ok(());
        }
        self.switch_file()
    }

    /// Ends the current file, and returns when the next one is part of the log.
    pub(super) fn switch_file(&self) -> Result<(), ReserveError> {
        self.check()?;
        let spare = match self.new_spare(self.options.file_bytes) {
            Err(ReserveError::Full) => self.new_spare(FILE_HEADER_BYTES as u64)?,
            spare => spare?,
        };
        let mut placing = self.placing.lock();
        placing.spares.push(spare);
        placing.seal_open();
        placing.begin_file(EntryKind::Batch, 0, 0, self);
        let file = Arc::clone(&placing.file);
        drop(placing);
        // The new file may stay without a block, so no other commit would enter it.
        loop {
            let finished = *self.finished.lock();
            if self.files.lock().live.back().is_some_and(|last| last.sequence >= file.sequence) {
                return Ok(());
            }
            match self.with_writer(self.writer.lock(), |writer| self.begin(writer, true))? {
                Begun::Open(open) => open.finish()?,
                Begun::Busy => self.await_finish(finished),
                Begun::Idle | Begun::Written | Begun::NeedsDisk => {}
            }
        }
    }

    /// Has `waker` called whenever entries were written or became durable, and after a [`Begun::Busy`]. Set once.
    pub(crate) fn wake_committers_with(&self, waker: impl Fn() + Send + Sync + 'static) {
        let _ = self.waker.set(Box::new(waker));
    }

    pub(crate) fn wake_committers(&self) {
        if let Some(waker) = self.waker.get() {
            waker();
        }
    }

    /// Fails if the log has stopped for good.
    pub(crate) fn check(&self) -> Result<(), Fatal> {
        self.fatal().map_or(Ok(()), |fatal| Err(fatal.clone()))
    }

    /// The number of the oldest write or sync that the disk has not answered yet; none if there is none.
    pub(crate) fn open_disk_call(&self) -> Option<u64> {
        // Even numbers, while those of `disk_calls` are odd.
        Some(2 * self.oldest_commit.load(Ordering::Relaxed)).filter(|number| *number > 0).or(self.disk_calls.open())
    }

    fn await_finish(&self, finished: u64) {
        self.has_finished.wait_while(&mut self.finished.lock(), |count| *count == finished);
    }

    /// Runs `work` under the writer's lock, and then wakes the committers that have a reason to look again.
    fn with_writer<T>(&self, mut writer: MutexGuard<'_, Writer>, work: impl FnOnce(&mut Writer) -> T) -> T {
        let positions = || (self.written_lsn(), self.durable_lsn());
        let before = positions();
        let done = work(&mut writer);
        let has_advanced = positions() != before;
        drop(writer);
        fence(Ordering::SeqCst);
        let was_contended = self.is_contended.load(Ordering::SeqCst) && self.is_contended.swap(false, Ordering::SeqCst);
        if has_advanced || was_contended {
            self.wake_committers();
        }
        done
    }

    fn begin(&self, writer: &mut Writer, may_wait: bool) -> Result<Begun<'_>, Fatal> {
        self.check()?;
        let mut placing = self.placing.lock();
        while let Some(file) = placing.next_file(writer.file.sequence) {
            drop(placing);
            if !writer.open.is_empty() && !self.options.lacks(Mutation::NextFileDuringWrite) {
                return Ok(Begun::Busy);
            }
            if !may_wait {
                return Ok(Begun::NeedsDisk);
            }
            self.enter(writer, file)?;
            placing = self.placing.lock();
        }
        let wants_sync = placing.wanted_lsn > writer.promised_lsn;
        if placing.next_lsn == writer.taken_lsn && !wants_sync {
            return Ok(if writer.open.is_empty() { Begun::Idle } else { Begun::Busy });
        }
        if std::mem::take(&mut placing.has_interval_entries) {
            writer.cached_commits_left = self.options.cached_commits;
        }
        let is_unsynced = writer.cached_lsn > self.durable_lsn()
            && !(self.options.lacks(Mutation::DurableWriteAfterCached) && placing.next_lsn > writer.taken_lsn);
        if !wants_sync || is_unsynced || writer.cached_commits_left > 0 {
            return self.begin_cached(writer, placing, wants_sync, may_wait);
        }
        if !self.may_overlap(writer) {
            return Ok(Begun::Busy);
        }
        if !may_wait {
            return Ok(Begun::NeedsDisk);
        }
        let write = self.take(writer, placing, true);
        Ok(self.open(writer, write))
    }

    fn begin_cached(
        &self,
        writer: &mut Writer,
        placing: MutexGuard<'_, Placing>,
        wants_sync: bool,
        may_wait: bool,
    ) -> Result<Begun<'_>, Fatal> {
        let end_lsn = placing.next_lsn;
        if !may_wait && end_lsn - writer.taken_lsn >= INLINE_BYTES_MAX {
            return Ok(Begun::NeedsDisk);
        }
        if !writer.open.is_empty() && writer.taken_lsn - writer.promised_lsn >= BEHIND_SYNC_BYTES_MAX {
            return Ok(Begun::Busy);
        }
        // A block is extended by writing it again, which a power cut may tear: never after it counts as durable.
        let seals = wants_sync && !self.options.lacks(Mutation::BlockExtendedAfterSync);
        let write = self.take(writer, placing, seals);
        if let Some(write) = &write {
            let written = self
                .disk_calls
                .during(|| writer.file.handle.write_cached(&write.buffers(&writer.page), write.position));
            written.map_err(|error| self.stop(Fatal::io("writing", &writer.file.path, &error)))?;
            self.disk_calls.during(|| self.check_presence(&writer.file))?;
            writer.cached_lsn = writer.taken_lsn;
            self.note_written(writer);
        }
        Ok(match (wants_sync && writer.open.is_empty(), may_wait) {
            (true, true) => self.open(writer, None),
            (true, false) => Begun::NeedsDisk,
            (false, false) if writer.taken_lsn < end_lsn => Begun::NeedsDisk,
            (false, _) if write.is_some() => Begun::Written,
            (false, _) => Begun::Busy,
        })
    }

    /// Stops the log if the next start would not find `file`. Each write is checked before its entries count.
    fn check_presence(&self, file: &WalFile) -> Result<(), Fatal> {
        match file.handle.presence(&file.path) {
            Presence::Present => Ok(()),
            _ => Err(self.stop(Fatal::displaced(&file.path))),
        }
    }

    /// Entries count as written only behind all open writes: after a kill, the log ends at the first gap.
    fn note_written(&self, writer: &Writer) {
        let has_gap = writer.open.iter().any(|promise| promise.bytes > 0);
        if !has_gap || self.options.lacks(Mutation::WrittenBehindGap) {
            self.written.store(writer.taken_lsn, Ordering::Release);
        }
    }

    fn may_overlap(&self, writer: &Writer) -> bool {
        let depth = || self.disk.scheduler().map_or(OVERLAPPING_COMMITS_MAX, |scheduler| scheduler.commit_depth());
        writer.open.is_empty()
            || writer.file.handle.takes_overlapping_writes()
                && writer.open.len() < depth()
                && writer.open.iter().map(|promise| promise.bytes).sum::<u64>() <= OVERLAPPED_BYTES_MAX
    }

    /// Takes the blocks of one write. Without `seals`, a last block of less than a page stays open for further entries.
    fn take(&self, writer: &mut Writer, placing: MutexGuard<'_, Placing>, seals: bool) -> Option<Outgoing> {
        let marks = (self.durable_lsn(), &self.segment_marks);
        let limits = (writer.taken_lsn, GROUP_BYTES_MAX);
        let write = Outgoing::take(placing, &writer.file, &mut writer.page, seals, limits, marks)?;
        (writer.taken_lsn, writer.taken_mark) = (write.end_lsn, write.mark.min(write.end_lsn));
        Some(write)
    }

    fn open(&self, writer: &mut Writer, write: Option<Outgoing>) -> Begun<'_> {
        writer.commits += 1;
        writer.cached_commits_left = writer.cached_commits_left.saturating_sub(1);
        writer.promised_lsn = writer.taken_lsn;
        let (number, bytes) = (writer.commits, write.as_ref().map_or(0, |write| write.bytes));
        if writer.open.is_empty() {
            self.oldest_commit.store(number, Ordering::Relaxed);
        }
        writer.open.push_back(Promise {
            number,
            end_lsn: writer.taken_lsn,
            mark: writer.taken_mark,
            bytes,
            is_kept: false,
        });
        Begun::Open(OpenCommit { wal: self, file: Arc::clone(&writer.file), number, write, result: None })
    }

    /// Notes that the disk has answered a commit. Its entries count as durable when those of all earlier commits do.
    fn keep(&self, writer: &mut Writer, number: u64) {
        let in_any_order = self.options.lacks(Mutation::DurableOutOfOrder);
        for promise in &mut writer.open {
            promise.is_kept |= promise.number == number || in_any_order && promise.number < number;
        }
        while let Some(promise) = writer.open.pop_front_if(|promise| promise.is_kept) {
            let covers_later = promise.bytes == 0 && self.options.lacks(Mutation::SyncCoversLaterWrites);
            let end_lsn = if covers_later { writer.taken_lsn } else { promise.end_lsn };
            self.segment_marks.record(promise.mark);
            self.written.fetch_max(end_lsn, Ordering::Release);
            self.durable.fetch_max(end_lsn, Ordering::Release);
        }
        self.note_written(writer);
        self.oldest_commit.store(writer.open.front().map_or(0, |promise| promise.number), Ordering::Relaxed);
    }

    /// Goes over to `file`, after everything in the file before it is durable.
    fn enter(&self, writer: &mut Writer, file: Arc<WalFile>) -> Result<(), Fatal> {
        let is_unsynced = writer.cached_lsn > self.durable_lsn();
        let enter = || {
            if is_unsynced {
                writer.file.handle.sync()?;
            }
            file.activate(self.disk.as_ref(), &self.options.directory, &self.pool)
        };
        // All commits wait for this, whichever thread does it.
        let entered = self.disk_calls.during(|| as_class(IoClass::Commit, enter));
        entered.map_err(|error| self.stop(Fatal::io("opening", &file.path, &error)))?;
        self.files.lock().live.push_back(Arc::clone(&file));
        (writer.file, writer.promised_lsn) = (file, writer.taken_lsn);
        self.durable.store(self.written_lsn(), Ordering::Release);
        Ok(())
    }
}

impl OpenCommit<'_> {
    /// Waits for the disk, unless it has answered already. Nothing counts as durable before [`OpenCommit::finish`].
    pub fn run(&mut self) {
        if self.result.is_none() && self.wal.fatal().is_none() {
            self.result = Some(match &self.write {
                Some(write) => {
                    let buffers: Vec<_> = write.blocks.iter().map(|bytes| IoSlice::new(bytes)).collect();
                    let written = self.file.handle.write_durable(&buffers, write.position);
                    written.and_then(|()| self.wal.check_presence(&self.file).map_err(io::Error::other))
                }
                None => self.file.handle.sync(),
            });
        }
    }

    /// Waits for the disk, and lets the entries count as durable.
    ///
    /// # Errors
    /// This commit or another one has failed, and the storage has stopped.
    pub fn finish(mut self) -> Result<(), Fatal> {
        self.run();
        let wal = self.wal;
        drop(self);
        wal.check()
    }
}

impl Drop for OpenCommit<'_> {
    fn drop(&mut self) {
        let wal = self.wal;
        match self.result.take().unwrap_or_else(|| Err(io::Error::other("the commit was abandoned"))) {
            Ok(()) if wal.fatal().is_some() => {}
            Ok(()) => wal.with_writer(wal.writer.lock(), |writer| wal.keep(writer, self.number)),
            Err(error) => {
                let doing = if self.write.is_some() { "writing" } else { "syncing" };
                wal.stop(Fatal::io(doing, &self.file.path, &error));
                wal.oldest_commit.store(0, Ordering::Relaxed);
                wal.wake_committers();
            }
        }
        *wal.finished.lock() += 1;
        wal.has_finished.notify_all();
    }
}
