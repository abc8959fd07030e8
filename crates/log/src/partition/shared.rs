//! The state that all logs of a node share: the write-ahead log, memory, and the lists of pending upkeep.
//!
//! The logs add to it, and `storage` works it off.

mod catch_up_space;
pub(crate) mod checkpointer;
mod detour;
pub(crate) mod ease;
pub(crate) mod references;
pub(crate) mod release;
pub(crate) mod remove;
mod rounds;
mod segment_syncs;
mod stalls;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_state::ids::LogId;
use chronik_state::partition::producers::ProducerMemory;
use parking_lot::{Condvar, Mutex};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::chunk::ChunkPool;
use crate::damage::Damages;
use crate::disk::Disk;
use crate::errors::{Fatal, UpkeepError};
use crate::options::StorageOptions;
use crate::partition::{OpenFiles, PartitionLog, Prune};
use crate::wal::{Lsn, Wal};
use checkpointer::Checkpointer;
use ease::Ease;
use references::References;
use release::Removed;
use stalls::Stalls;

/// What all logs share.
pub(crate) struct Shared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) options: StorageOptions,
    pub(crate) wal: Wal,
    pub(crate) pool: Arc<ChunkPool>,
    pub(crate) references: References,
    pub(crate) stalls: Stalls,
    /// Batches that are in segments and still in memory, by log, in the order in which they moved.
    pub(crate) recent: Mutex<VecDeque<(LogId, usize)>>,
    /// Held by whoever writes a checkpoint, before any lock of a log.
    pub(crate) checkpointer: Mutex<Checkpointer>,
    pub(crate) lists: Mutex<Lists>,
    /// A move of the tails that is done bit by bit.
    pub(crate) ease: Mutex<Ease>,
    /// The files of a deleted log are gone, or could not be removed.
    pub(crate) removed_one: Condvar,
    /// Bytes that are only in memory and in the write-ahead log.
    pub(crate) tail_bytes: AtomicU64,
    /// How much had been placed in the write-ahead log when the tails were last moved, and at the last checkpoint.
    pub(crate) moved_at: AtomicU64,
    pub(crate) checkpoint_at: AtomicU64,
    /// The next move of the tails is due when they hold so much memory.
    pub(crate) pass_bytes: AtomicU64,
    /// The free space of the fuller disk beyond its reserve, at the last look.
    pub(crate) free_bytes: AtomicU64,
    /// Wakes the requests that wait for room.
    pub(crate) room_waker: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// A row may hold only the producers that have changed.
    pub(crate) allows_producer_changes: AtomicBool,
    /// The next checkpoint has to replace its own file, and the overwritten ones of the write-ahead log.
    pub(crate) has_overwritten_file: AtomicBool,
    /// The producers of all logs, counted once for each log.
    pub(crate) producers: AtomicUsize,
    pub(crate) removed: Removed,
    /// What the start found in the write-ahead log.
    pub(crate) replayed: u64,
    pub(crate) damages: Damages,
    /// The logs that are being copied to another disk, each with the number of rewrites of its segments meanwhile.
    pub(crate) departing: Mutex<BTreeMap<LogId, u32>>,
    /// The files of segments that are open.
    pub(crate) open_files: Arc<OpenFiles>,
    /// Where the log ended when upkeep was last forced, and when that was: an idle node is one where it still does.
    pub(crate) forced_lsn: AtomicU64,
    pub(crate) forced_ms: AtomicI64,
    /// When forced upkeep last found that the log had grown.
    pub(crate) grown_ms: AtomicI64,
    /// An idle node has given back what it does not need.
    pub(crate) rested: AtomicBool,
    /// Where the first deletion ends of those whose files are still there; `u64::MAX` if there are none. And how many there are.
    pub(crate) deleted_lsn: AtomicU64,
    pub(crate) leaving: AtomicUsize,
    /// How many logs and removals wait for a checkpoint.
    pub(crate) unsettled: AtomicUsize,
    /// The disk has no room: appends are refused.
    pub(crate) full: AtomicBool,
    /// Half of what is kept free is taken, too.
    pub(crate) scarce: AtomicBool,
    pub(crate) catch_up_space: catch_up_space::CatchUpSpace,
    /// See `PartitionLog::disk_is_filling`.
    pub(crate) filling: AtomicBool,
    /// See `PartitionLog::has_open_loss`.
    pub(crate) has_open_loss: AtomicBool,
}

impl Shared {
    pub(crate) fn is_scarce(&self) -> bool {
        self.scarce.load(Ordering::Relaxed)
    }

    pub(crate) fn producer_memory(&self) -> ProducerMemory {
        ProducerMemory { producers: self.producers.load(Ordering::Relaxed), bytes_max: self.options.producer_bytes_max }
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
        self.lists.lock().opened.insert(id);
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
        *self.lists.lock().removed.entry(id).or_default() += 1;
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    /// The files of a log are to be removed once `lsn` is durable.
    pub(crate) fn note_deleted(&self, id: LogId, log: Option<Arc<PartitionLog>>, lsn: Lsn) {
        self.lists.lock().deleted.insert(id, Leaving { log, lsn });
        self.deleted_lsn.fetch_min(lsn, Ordering::Relaxed);
        self.leaving.fetch_add(1, Ordering::Relaxed);
        self.unsettled.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn settled(&self, count: usize) {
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

/// Which logs something has to be done for: nothing ever walks over all of them to find out.
#[derive(Default)]
pub(crate) struct Lists {
    /// Changed since their row in the checkpoint.
    pub(crate) dirty: Vec<LogId>,
    /// With a tail.
    pub(crate) ripe: Vec<LogId>,
    /// With open files.
    pub(crate) opened: FxHashSet<LogId>,
    /// With segments to be removed.
    pub(crate) prunes: Vec<Prune>,
    /// Deleted, with files to be removed when that is durable. Topic by topic.
    pub(crate) deleted: BTreeMap<LogId, Leaving>,
    /// Whose files are being removed at this moment.
    pub(crate) removing: FxHashSet<LogId>,
    /// Deletions that no checkpoint knows yet, and where at the earliest their entries lie, oldest first.
    deletions: FxHashMap<LogId, Vec<Lsn>>,
    /// Removed so many times; the next checkpoint says so.
    pub(crate) removed: BTreeMap<LogId, usize>,
}

impl Lists {
    /// Where the entry of the oldest deletion may lie whose files are not gone: replay must not start behind it.
    pub(crate) fn first_pending_deletion(&self) -> Option<Lsn> {
        let pending =
            self.deletions.iter().filter_map(|(id, lsns)| lsns.get(self.removed.get(id).copied().unwrap_or(0)));
        pending.min().copied()
    }
}

/// A deleted log whose files are still there.
pub(crate) struct Leaving {
    /// None if it was deleted before this start.
    pub(crate) log: Option<Arc<PartitionLog>>,
    pub(crate) lsn: Lsn,
}

impl Shared {
    /// Memory that tails hold at most: what has been placed in the write-ahead log since they were last moved, and the
    /// batches that were set aside then.
    pub(crate) fn tail_memory(&self) -> u64 {
        if self.tail_bytes.load(Ordering::Relaxed) == 0 {
            return self.set_aside_bytes();
        }
        self.wal.placed_bytes().saturating_sub(self.moved_at.load(Ordering::Relaxed)) + self.set_aside_bytes()
    }

    /// What replay would have to read.
    pub(crate) fn checkpoint_distance(&self) -> u64 {
        self.wal.placed_bytes().saturating_sub(self.checkpoint_at.load(Ordering::Relaxed))
    }

    /// A write found no room, whatever the file system says is free.
    pub(crate) fn found_no_room(&self) {
        self.removed.release_all();
        self.free_bytes.store(0, Ordering::Relaxed);
        self.full.store(true, Ordering::Relaxed);
    }

    /// Of [`Shared::tail_memory`] and [`Shared::checkpoint_distance`] what has come in since the start. What that found is put away in time, and
    /// nobody who wants to append waits for it.
    pub(crate) fn since_start(&self) -> (u64, u64) {
        let found = |since: &AtomicU64| if since.load(Ordering::Relaxed) == 0 { self.replayed } else { 0 };
        let tail = self.tail_memory().saturating_sub(found(&self.moved_at));
        (tail, self.checkpoint_distance().saturating_sub(found(&self.checkpoint_at)))
    }

    /// Calls `write` for the items in their order, on up to `threads` threads. After an error no further item is begun.
    pub(crate) fn write_side_by_side<T: Sync>(
        &self,
        items: &[T],
        threads: usize,
        write: &(dyn Fn(&T) -> Result<(), UpkeepError> + Sync),
    ) -> Result<(), UpkeepError> {
        let (next, failed) = (AtomicUsize::new(0), Mutex::new(None));
        let work = |_| {
            while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                if let Err(error) = write(item) {
                    next.store(items.len(), Ordering::Relaxed);
                    *failed.lock() = Some(error);
                }
            }
            Ok(())
        };
        let written = self.disk.for_each(threads.min(items.len()), &work);
        written.map_err(|(_, error)| self.wal.stop(Fatal::io("writing", &self.options.data_directory, &error)))?;
        let Some(error) = failed.into_inner() else { return Ok(()) };
        // An error that passes must not hide another thread's fatal one.
        self.wal.check()?;
        Err(error)
    }

    /// Closes files of segments if too many are open. Other work than a round calls [`Shared::limit_open_beside_rounds`].
    pub(crate) fn limit_open(&self) -> Result<(), UpkeepError> {
        if !self.open_files.need_syncs() {
            return Ok(());
        }
        let closed = self.open_files.sync_and_close(self.disk.as_ref(), &|_| false);
        closed.map_err(|(path, error)| self.sync_error(&path, &error))
    }
}
