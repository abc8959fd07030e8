//! All logs of a node, on one write-ahead log.
//!
//! Nothing here waits for work or starts a thread. Appenders call `commit`, and `commit_segments` for large batches; one thread in the background calls `upkeep`
//! when `pressure` says so, and `retention` from time to time.

use std::any::Any;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};

use chronik_state::ids::{LogId, Offset};
use parking_lot::{Condvar, Mutex, RwLock};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::chunk::ChunkPool;
use crate::damage::{DamagedSegment, Damages};
use crate::disk::gather::LARGE_WRITE_BYTES;
use crate::disk::{Disk, DiskSpace};
use crate::errors::{Fatal, UpkeepError};
use crate::partition::{LogConfig, OpenFiles, PartitionLog, Prune};
use crate::wal::commit::Commit;
use crate::wal::{Lsn, ReserveError, Wal};

mod checkpointer;
mod compact;
mod ease;
mod flush;
mod mutation;
mod open;
mod references;
mod release;
mod remove;
mod replay;
mod upkeep;

pub(crate) use checkpointer::Checkpointer;
pub use compact::wal_file_bytes;
use ease::Ease;
#[cfg_attr(not(feature = "mutations"), allow(unreachable_pub))]
pub use mutation::Mutation;
use references::References;
pub(crate) use references::Referred;
use release::Removed;
pub use upkeep::Pressure;

/// How the storage is laid out. The defaults are right for a server; tests make everything small.
#[derive(Debug, Clone)]
pub struct StorageOptions {
    /// Where everything lies.
    pub data_directory: PathBuf,
    /// Size of a file of the write-ahead log.
    pub wal_file_bytes: u64,
    /// What each such file keeps for metadata when the disk is full.
    pub wal_reserve_bytes: u64,
    /// A checkpoint is due when this much has been appended since the last.
    pub checkpoint_distance_bytes: u64,
    /// Appends wait when so much has been appended since the last checkpoint.
    pub wal_bytes_max: u64,
    /// The tail is moved to segments when it is this large.
    pub materialise_bytes: u64,
    /// What one step of [`Storage::ease`] writes at least.
    pub step_bytes_min: u64,
    /// Appends wait when the tail is this large.
    pub tail_bytes_max: u64,
    /// Appends are refused when the file system has less left.
    pub disk_reserve_bytes: u64,
    /// Batches from this size on are written to their segment only, where that is allowed.
    pub reference_bytes_min: u64,
    /// One round writes about so many bytes of such batches before it syncs and acknowledges them.
    pub round_bytes: u64,
    /// At most so much space is reserved for such batches behind the end of a segment.
    pub segment_space_bytes: u64,
    /// Writes to a segment from this size on are made of whole blocks, which need no page cache.
    pub direct_write_bytes: usize,
    /// A segment's index gets an entry about every so many bytes.
    pub index_interval_bytes: u64,
    /// Batches from this size on are so placed in memory that whole blocks of them can be written to segments without a copy.
    pub aligned_batch_bytes: usize,
    /// Memory is taken in pieces of this size.
    pub chunk_bytes: usize,
    /// Batches stay in memory behind their move to a segment while no more than this is taken in all.
    pub recent_bytes_max: usize,
    /// No more pieces than this are kept for reuse while there is traffic.
    pub chunks_kept: usize,
    /// No more descriptors than this are held for segments, apart from those that somebody reads.
    pub open_files_max: usize,
    /// An orderly stop leaves the logs that have changed since the last checkpoint to the next start if there are more of them.
    pub logs_at_stop_max: usize,
    /// The directory has been that of a log: if there is none in it, it was lost, and is not begun anew.
    pub must_exist: bool,
    /// Tells the files of this start from those of others; best a random number.
    pub seed: u64,
    /// Takes a rule out, to see that its absence is noticed.
    #[cfg(feature = "mutations")]
    pub mutation: Option<Mutation>,
}

impl StorageOptions {
    /// The defaults, with data under `data_directory`.
    pub fn new(data_directory: impl Into<PathBuf>) -> Self {
        StorageOptions {
            data_directory: data_directory.into(),
            wal_file_bytes: 64 << 20,
            wal_reserve_bytes: 256 << 10,
            checkpoint_distance_bytes: 64 << 20,
            wal_bytes_max: 512 << 20,
            materialise_bytes: 8 << 20,
            step_bytes_min: 256 << 10,
            tail_bytes_max: 64 << 20,
            disk_reserve_bytes: 64 << 20,
            reference_bytes_min: 256 << 10,
            round_bytes: 8 << 20,
            segment_space_bytes: 64 << 20,
            direct_write_bytes: LARGE_WRITE_BYTES,
            index_interval_bytes: 4096,
            aligned_batch_bytes: 32 << 10,
            chunk_bytes: 2 << 20,
            recent_bytes_max: 48 << 20,
            chunks_kept: 48,
            open_files_max: 1_536,
            logs_at_stop_max: 2_000,
            must_exist: false,
            seed: 0,
            #[cfg(feature = "mutations")]
            mutation: None,
        }
    }
}

/// What opening found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Entries replayed from the write-ahead log.
    pub entries: u64,
    /// Their bytes.
    pub bytes: u64,
    /// A write was cut short by a crash; its whole entries were kept, the rest was never acknowledged.
    pub torn_tail: bool,
    /// Logs that end before a large batch which had not reached its segment whole. It was never called durable.
    pub torn_logs: usize,
    /// End of the last entry that a running node had appended; starts may have added others.
    pub end_lsn: Lsn,
    /// The last stop was clean: nothing had to be replayed.
    pub clean: bool,
}

/// What all logs share.
pub(crate) struct Shared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) options: StorageOptions,
    pub(crate) wal: Wal,
    pub(crate) pool: Arc<ChunkPool>,
    pub(crate) references: References,
    /// Batches that are in segments and still in memory, by log, in the order in which they moved.
    recent: Mutex<VecDeque<(LogId, usize)>>,
    /// Held by whoever writes a checkpoint, before any lock of a log.
    pub(crate) checkpointer: Mutex<Checkpointer>,
    lists: Mutex<Lists>,
    /// A move of the tails that is done bit by bit.
    ease: Mutex<Ease>,
    /// The files of a deleted log are gone, or could not be removed.
    removed_one: Condvar,
    /// Bytes that are only in memory and in the write-ahead log.
    tail_bytes: AtomicU64,
    /// How much had been placed in the write-ahead log when the tails were last moved, and at the last checkpoint.
    moved_at: AtomicU64,
    checkpoint_at: AtomicU64,
    /// The next move of the tails is due when they hold so much memory.
    pass_bytes: AtomicU64,
    /// How far the write-ahead log was written at the last early sync.
    flushed_lsn: AtomicU64,
    removed: Removed,
    /// What the start found in the write-ahead log.
    replayed: u64,
    pub(crate) damages: Damages,
    /// The files of segments that are open.
    pub(crate) open_files: Arc<OpenFiles>,
    /// Where the log ended when upkeep was last forced, and when that was: an idle node is one where it still does.
    forced_lsn: AtomicU64,
    forced_ms: AtomicI64,
    /// An idle node has given back what it does not need.
    rested: AtomicBool,
    /// Where the first deletion ends of those whose files are still there; `u64::MAX` if there are none. And how many there are.
    deleted_lsn: AtomicU64,
    leaving: AtomicUsize,
    /// How many logs and removals wait for a checkpoint.
    unsettled: AtomicUsize,
    /// The disk has no room: appends are refused.
    full: AtomicBool,
    /// Half of what is kept free is taken, too.
    scarce: AtomicBool,
}

/// Which logs something has to be done for: nothing ever walks over all of them to find out.
#[derive(Default)]
struct Lists {
    /// Changed since their row in the checkpoint.
    dirty: Vec<LogId>,
    /// With a tail.
    ripe: Vec<LogId>,
    /// With open files.
    opened: Vec<LogId>,
    /// With segments to be removed.
    prunes: Vec<Prune>,
    /// Deleted, with files to be removed when that is durable. Topic by topic.
    deleted: BTreeMap<LogId, Leaving>,
    /// Whose files are being removed at this moment.
    removing: FxHashSet<LogId>,
    /// Deletions that no checkpoint knows yet, and where at the earliest their entries lie, oldest first.
    deletions: FxHashMap<LogId, Vec<Lsn>>,
    /// Removed; the next checkpoint says so.
    removed: Vec<LogId>,
}

/// A deleted log whose files are still there.
struct Leaving {
    /// None if it was deleted before this start.
    log: Option<Arc<PartitionLog>>,
    lsn: Lsn,
}

impl Lists {
    /// Where the entry of the oldest deletion may lie whose files are not gone: replay must not start behind it.
    fn first_pending_deletion(&self) -> Option<Lsn> {
        let mut done: FxHashMap<LogId, usize> = FxHashMap::default();
        self.removed.iter().for_each(|id| *done.entry(*id).or_default() += 1);
        let pending = self.deletions.iter().filter_map(|(id, lsns)| lsns.get(done.get(id).copied().unwrap_or(0)));
        pending.min().copied()
    }
}

/// See the module.
pub struct Storage {
    shared: Arc<Shared>,
    logs: RwLock<FxHashMap<LogId, Arc<PartitionLog>>>,
    _lock: Box<dyn Any + Send + Sync>,
}

impl Storage {
    /// The log, if there is one.
    pub fn log(&self, id: LogId) -> Option<Arc<PartitionLog>> {
        self.logs.read().get(&id).cloned()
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

    /// Has `waker` called whenever upkeep has committed or synced: a [`Storage::commit`] that was `Busy` meanwhile is to be
    /// tried again. Set once; it must not call back.
    pub fn wake_committers_with(&self, waker: impl Fn() + Send + Sync + 'static) {
        self.shared.wal.wake_committers_with(waker);
    }

    /// Makes durable what was written without a sync: the timer of [`SyncClass::Interval`](crate::SyncClass).
    pub fn sync_written(&self) -> Result<Lsn, Fatal> {
        self.shared.sync_referred()?;
        self.sync_entries()?;
        Ok(self.durable_lsn())
    }

    /// The same for the write-ahead log alone.
    pub fn sync_entries(&self) -> Result<(), Fatal> {
        self.shared.wal.sync_written().map(drop)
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
        let references = &self.shared.references;
        [self.shared.wal.open_disk_call(), references.write_calls.open(), references.sync_calls.open()]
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

    /// Whether appends are refused because the disk has less than `disk_reserve_bytes` free, or a write found no room.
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

impl Shared {
    pub(crate) fn is_scarce(&self) -> bool {
        self.scarce.load(Ordering::Relaxed)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// A log has changed for the first time since its row was written.
    pub(crate) fn note_dirty(&self, id: LogId) {
        self.lists.lock().dirty.push(id);
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    /// A log's tail has grown; `newly_ripe` if it was empty.
    pub(crate) fn note_tail(&self, id: LogId, bytes: u64, newly_ripe: bool) {
        self.tail_bytes.fetch_add(bytes, Ordering::Relaxed);
        if newly_ripe {
            self.note_ripe(id);
        }
    }

    /// A log's tail waits to be moved.
    pub(crate) fn note_ripe(&self, id: LogId) {
        self.lists.lock().ripe.push(id);
    }

    /// A log's tail has shrunk.
    pub(crate) fn note_moved(&self, bytes: u64) {
        self.tail_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// A log has so many batches in memory that are in segments too.
    pub(crate) fn note_recent(&self, id: LogId, count: usize) {
        self.recent.lock().push_back((id, count));
        self.rested.store(false, Ordering::Relaxed);
    }

    /// A log has open files now, which an idle node closes.
    pub(crate) fn note_opened(&self, id: LogId) {
        self.lists.lock().opened.push(id);
        self.rested.store(false, Ordering::Relaxed);
    }

    /// Segments of a log may be removed once `lsn` is durable.
    pub(crate) fn note_prune(&self, log: LogId, lsn: Lsn) {
        self.lists.lock().prunes.push(Prune { log, lsn });
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    /// A log is about to be deleted by an entry at or after `not_before`.
    pub(crate) fn note_deletion(&self, id: LogId, not_before: Lsn) {
        self.lists.lock().deletions.entry(id).or_default().push(not_before);
    }

    /// The oldest deletion of this log is over: a checkpoint knows it, or it did not take place.
    pub(crate) fn end_deletion(&self, id: LogId) {
        let mut lists = self.lists.lock();
        if let Entry::Occupied(mut lsns) = lists.deletions.entry(id) {
            lsns.get_mut().remove(0);
            if lsns.get().is_empty() {
                lsns.remove();
            }
        }
    }

    pub(crate) fn note_removed(&self, id: LogId) {
        self.lists.lock().removed.push(id);
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    /// The files of a log are to be removed once `lsn` is durable.
    fn note_deleted(&self, id: LogId, log: Option<Arc<PartitionLog>>, lsn: Lsn) {
        self.lists.lock().deleted.insert(id, Leaving { log, lsn });
        self.deleted_lsn.fetch_min(lsn, Ordering::Relaxed);
        self.leaving.fetch_add(1, Ordering::Relaxed);
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    fn settled(&self, count: usize) {
        self.unsettled.fetch_sub(count, Ordering::Relaxed);
    }

    /// A failed sync, whatever the reason: the system forgets what it could not write, so the next one would succeed without it.
    pub(crate) fn sync_error(&self, path: &Path, error: &io::Error) -> UpkeepError {
        self.wal.stop(Fatal::io("syncing", path, error)).into()
    }

    /// A failed write: full disks pass, everything else stops the storage.
    pub(crate) fn upkeep_error(&self, doing: &str, path: &Path, error: io::Error) -> UpkeepError {
        match UpkeepError::of(doing, path, &error) {
            UpkeepError::Full => {
                self.full.store(true, Ordering::Relaxed);
                UpkeepError::Full
            }
            UpkeepError::NoDescriptor => UpkeepError::NoDescriptor,
            UpkeepError::Fatal(fatal) => self.wal.stop(fatal).into(),
        }
    }
}
