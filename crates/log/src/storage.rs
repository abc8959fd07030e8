//! All logs of a node, on one write-ahead log.
//!
//! Nothing here waits for work or starts a thread. Appenders call `commit`, and `commit_segments` for large batches; one thread in the background calls `upkeep`
//! when `pressure` says so, and `retention` from time to time.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use chronik_state::ids::{LogId, Offset};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;

use crate::damage::DamagedSegment;
use crate::disk::{Disk, DiskSpace};
use crate::errors::{Fatal, ReserveError, UpkeepError};
use crate::partition::shared::Shared;
use crate::partition::{LogConfig, PartitionLog};
use crate::run_files::RunFiles;
use crate::wal::Lsn;
use crate::wal::commit::{Begun, Commit};
use crate::wal::recover::{WalEnd, WalLoss};
use crate::wal_directory::{WalDirectory, WalMove};

mod checkpointer;
mod compact;
mod copied_file;
mod flush;
mod frugal;
mod incremental_flush;
mod inodes;
mod log_copy;
mod open;
mod overwritten;
mod references;
mod remove;
mod replay;
mod space;
mod standby;
mod upkeep;

pub use compact::wal_file_bytes;
pub use log_copy::{CopyStep, LogCopy, LogCopyError};
pub use upkeep::Pressure;

/// What opening found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Entries replayed from the write-ahead log.
    pub entries: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The last write was cut short by a crash, or is damaged. Its whole entries were kept.
    pub torn_tail: bool,
    /// Logs that end before a large batch which had not reached its segment whole. It was never called durable.
    pub torn_logs: usize,
    /// The start of the first reference to such a batch.
    pub first_torn_lsn: Option<Lsn>,
    /// End of the last entry that a running node had appended; starts may have added others.
    pub end_lsn: Lsn,
    /// The last stop was clean: nothing had to be replayed.
    pub clean: bool,
    /// The write-ahead log was moved, because `wal_directory` has changed.
    pub moved_wal: Option<WalMove>,
    /// Damaged entries were given up. `torn_tail` is set too, although they may have been acknowledged.
    pub wal_loss: Option<WalLoss>,
}

/// See the module.
pub struct Storage {
    pub(crate) shared: Arc<Shared>,
    logs: RwLock<FxHashMap<LogId, Arc<PartitionLog>>>,
    wal_directory: Mutex<WalDirectory>,
    /// This start has found a torn write.
    is_torn: std::sync::atomic::AtomicBool,
    _lock: Box<dyn Any + Send + Sync>,
}

impl Storage {
    /// The log, if there is one.
    pub fn log(&self, id: LogId) -> Option<Arc<PartitionLog>> {
        self.logs.read().get(&id).cloned()
    }

    /// Returns whether `log` is one of this storage, and not of another directory.
    pub fn holds(&self, log: &Arc<PartitionLog>) -> bool {
        self.logs.read().get(&log.id()).is_some_and(|own| Arc::ptr_eq(own, log))
    }

    /// Returns whether the disk may have lost confirmed writes since [`Storage::forget_torn`] ([`crate::torn`]).
    pub fn is_torn(&self) -> bool {
        let is_marked = || crate::torn::is_marked(self.disk(), &self.shared.options.data_directory).unwrap_or(true);
        self.is_torn.load(std::sync::atomic::Ordering::Relaxed) || is_marked()
    }

    /// Notes that the metadata has taken [`Storage::is_torn`] into account.
    pub fn forget_torn(&self) -> std::io::Result<()> {
        self.is_torn.store(false, std::sync::atomic::Ordering::Relaxed);
        crate::torn::unmark(self.disk(), &self.shared.options.data_directory)
    }

    /// The log, made if there is none, with this configuration in effect.
    pub fn create(&self, id: LogId, config: LogConfig) -> Result<Arc<PartitionLog>, Fatal> {
        if let Some(log) = self.log(id) {
            log.update_config(config);
            return Ok(log);
        }
        self.finish_deleting(id).map_err(|error| Fatal::removing(&self.shared.directory_of(id), &error))?;
        let mut logs = self.logs.write();
        let log = logs.entry(id).or_insert_with(|| PartitionLog::new(id, config, Arc::clone(&self.shared)));
        Ok(Arc::clone(log))
    }

    /// Deletes a log; its files go in the background. Returns the LSN at which that is durable.
    pub fn delete(&self, id: LogId) -> Result<Lsn, UpkeepError> {
        let Some(log) = self.log(id) else { return Ok(self.durable_lsn()) };
        let _suspension = log.suspend_references()?;
        let lsn = log.delete().map_err(|error: ReserveError| UpkeepError::from(error))?;
        self.logs.write().remove(&id);
        self.shared.note_deleted(id, Some(Arc::clone(&log)), lsn);
        Ok(lsn)
    }

    /// Deletes the logs for which `keep` is false: those that the metadata no longer knows.
    pub fn retain(&self, keep: impl Fn(LogId) -> bool) -> Result<(), UpkeepError> {
        for id in self.log_ids() {
            if !keep(id) {
                self.delete(id)?;
            }
        }
        Ok(())
    }

    /// The logs there are, in no particular order.
    pub fn log_ids(&self) -> Vec<LogId> {
        self.logs.read().keys().copied().collect()
    }

    /// Writes and syncs all entries of the write-ahead log, unless another thread is at it. Large batches need
    /// [`Storage::commit_segments`].
    pub fn commit(&self) -> Result<Commit, Fatal> {
        self.shared.wal.commit()
    }

    /// Takes the first step of a commit. Without `may_wait` it only writes entries to the page cache, and never returns
    /// [`Begun::Open`].
    pub fn begin_commit(&self, may_wait: bool) -> Result<Begun<'_>, Fatal> {
        self.shared.wal.begin_commit(may_wait)
    }

    /// Whether an entry waits for a commit that no round will make.
    pub fn has_awaited_entries(&self) -> bool {
        self.shared.wal.has_awaited_entries()
    }

    /// Lets the next commit make the entries before `lsn` durable, also those that did not ask for it.
    pub fn ask_for_sync(&self, lsn: Lsn) {
        self.shared.wal.ask_for_sync(lsn);
    }

    /// Returns whether the next commit is likely to be shorter than a hand-off to another thread is worth.
    pub fn is_commit_short(&self) -> bool {
        self.shared.wal.is_direct() && self.shared.disk.scheduler().is_none_or(|scheduler| scheduler.is_commit_short())
    }

    /// Has `waker` called whenever a position has advanced, or a [`Storage::commit`] that was `Busy` should be tried again.
    /// Set once; it must not call back.
    pub fn wake_committers_with(&self, waker: impl Fn() + Send + Sync + 'static) {
        self.shared.wal.wake_committers_with(waker);
    }

    /// Makes durable what was written without a sync: the timer of [`SyncClass::Interval`](crate::SyncClass).
    pub fn sync_written(&self) -> Result<Lsn, Fatal> {
        self.shared.sync_referred()?;
        self.shared.wal.sync_all()?;
        Ok(self.durable_lsn())
    }

    /// Bytes that were appended to the write-ahead log and not yet written.
    pub fn unwritten_bytes(&self) -> u64 {
        // In this order: what is written has been appended before.
        let written = self.shared.wal.written_lsn();
        self.appended_lsn() - written
    }

    /// The numbers of the calls that acknowledgements wait for and that the disk has not answered yet: one of the write-ahead log,
    /// a write of large batches, and their sync.
    pub fn open_disk_calls(&self) -> [Option<u64>; 3] {
        let [write, sync] = self.shared.open_segment_calls();
        [self.shared.wal.open_disk_call(), write, sync]
    }

    /// How far the write-ahead log alone is `durable`, or else written. The batches of its references may be behind.
    pub fn entries_lsn(&self, durable: bool) -> Lsn {
        if durable { self.shared.wal.durable_lsn() } else { self.shared.wal.written_lsn() }
    }

    /// Everything before this survives a power cut.
    pub fn durable_lsn(&self) -> Lsn {
        self.shared.durable_lsn()
    }

    /// Everything before this has been given to the operating system.
    pub fn written_lsn(&self) -> Lsn {
        self.shared.written_lsn()
    }

    /// Everything before this has been appended.
    pub fn appended_lsn(&self) -> Lsn {
        self.shared.wal.appended_lsn()
    }

    /// Returns the durable end of the write-ahead log.
    pub fn wal_end(&self) -> WalEnd {
        self.shared.wal.end()
    }

    /// The same for a storage that has failed, if it has acknowledged batches of `interval` that are not synced.
    pub fn unsynced_wal_end(&self) -> Option<WalEnd> {
        let unsynced_lsn = self.shared.wal.interval_lsn().min(self.written_lsn());
        (unsynced_lsn > self.durable_lsn()).then(|| WalEnd { unsynced_lsn, ..self.wal_end() })
    }

    /// Stops the storage for good, and waits for a checkpoint that is being written. No later write counts.
    pub fn halt(&self, reason: Fatal) {
        self.shared.wal.stop(reason);
        self.shared.wal.wake_committers();
        drop(self.shared.checkpointer.lock());
        // Without that space, the write-back of a deleted file waits for an operator.
        let _ = self.shared.wal.shrink_deleted();
    }

    /// Reads which segments were damaged when the last run ended.
    pub fn load_damaged_segments(&self) {
        self.shared.damages.load(self.shared.disk.as_ref(), &self.shared.options.data_directory);
    }

    /// Segments with damaged bytes that are not mended yet.
    pub fn damaged_segments(&self) -> Vec<DamagedSegment> {
        self.shared.damages.all()
    }

    /// Sets the function that is called when a segment is added to [`Storage::damaged_segments`]. It runs on the thread
    /// that found the damage and must not block. Only the first call has an effect.
    pub fn wake_on_damage_with(&self, wake: impl Fn() + Send + Sync + 'static) {
        self.shared.damages.wake_with(wake);
    }

    /// Notes a segment in which damage was found.
    pub fn note_damaged(&self, log: LogId, base: Offset) {
        self.shared.damages.note(log, base);
    }

    /// Forgets a segment that is mended, or gone.
    pub fn forget_damaged(&self, log: LogId, base: Offset) {
        self.shared.damages.forget(log, base);
    }

    /// Notes whether any other replica may have what is damaged in a segment.
    pub fn set_lost(&self, log: LogId, base: Offset, is_lost: bool) {
        self.shared.damages.set_lost(log, base, is_lost);
    }

    /// Notes the damaged offsets of a segment that all other replicas lack too.
    pub fn set_lost_offsets(&self, log: LogId, base: Offset, offsets: Vec<std::ops::Range<Offset>>) {
        self.shared.damages.set_lost_offsets(log, base, offsets);
    }

    /// Returns the offsets of [`Storage::set_lost_offsets`], also those of the last run.
    pub fn lost_offsets(&self, log: LogId, base: Offset) -> Vec<std::ops::Range<Offset>> {
        self.shared.damages.lost_offsets(log, base)
    }

    /// Notes offsets that an operator gives up, or forgets them.
    pub fn set_given_up(&self, log: LogId, offsets: std::ops::Range<Offset>, is_given_up: bool) {
        self.shared.damages.set_given_up(log, offsets, is_given_up);
    }

    /// Returns the offsets of [`Storage::set_given_up`], also those of earlier runs.
    pub fn given_up_offsets(&self) -> Vec<(LogId, std::ops::Range<Offset>)> {
        self.shared.damages.given_up()
    }

    /// Sets [`DamagedSegment::is_unreplicated`].
    pub fn set_unreplicated(&self, log: LogId, base: Offset, is_unreplicated: bool) {
        self.shared.damages.set_unreplicated(log, base, is_unreplicated);
    }

    /// Has the next start know which segments are damaged.
    ///
    /// # Errors
    /// What the disk said; to be tried again.
    pub fn save_damaged_segments(&self) -> io::Result<()> {
        self.shared.damages.save(self.shared.disk.as_ref(), &self.shared.options.data_directory)
    }

    /// Returns the files of the search index.
    pub fn run_files(&self) -> RunFiles {
        RunFiles::new(self.shared_disk(), self.shared.options.data_directory.join("search"))
    }

    /// The disk it lies on.
    pub fn disk(&self) -> &dyn Disk {
        self.shared.disk.as_ref()
    }

    /// The same, for who keeps it longer than a call lasts.
    pub fn shared_disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.shared.disk)
    }

    /// Size and free space of the file system that holds the data directory.
    pub fn disk_space(&self) -> io::Result<DiskSpace> {
        self.shared.disk.space(&self.shared.options.data_directory)
    }

    /// Returns the directory that has the logs.
    pub fn directory(&self) -> &Path {
        &self.shared.options.data_directory
    }

    /// Returns the directory of the write-ahead log, unless that is `wal` in the data directory.
    pub fn wal_directory(&self) -> Option<&Path> {
        self.shared.options.wal_directory.as_deref()
    }

    /// Returns the size and the free space of the file system of [`Storage::wal_directory`], if it reports them.
    pub fn wal_disk_space(&self) -> Option<DiskSpace> {
        self.shared.disk.space(self.wal_directory()?).ok()
    }

    /// Sets [`PartitionLog::has_open_loss`] for all logs.
    pub fn set_open_loss(&self, is_open: bool) {
        self.shared.has_open_loss.store(is_open, std::sync::atomic::Ordering::Relaxed);
    }

    /// Whether appends are refused because either disk has less than `disk_reserve_bytes` free, or a write found no room.
    pub fn is_full(&self) -> bool {
        self.shared.is_full()
    }

    fn log_list(&self, ids: Vec<LogId>) -> Vec<Arc<PartitionLog>> {
        let logs = self.logs.read();
        ids.iter().filter_map(|id| logs.get(id).cloned()).collect()
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        // They know what all logs share, which knows them.
        self.shared.lists.lock().deleted.clear();
        self.shared.references.clear();
    }
}
