//! References whose batches are not durable in their segments yet. `rounds.rs` writes and syncs them.
//!
//! The rules are in `partition/reference.rs`. Locks are taken in this order: a log's `upkeep`, `writing`, a log's segments, its
//! state, `queue`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::ids::{LogId, Offset, TimestampMs};
use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use super::detour::Detours;
use crate::disk::DiskCalls;
use crate::errors::ReserveError;
use crate::partition::shared::Shared;
use crate::partition::{PartitionLog, Segment};
use crate::wal::{Lsn, NewEntry, Reserved, SyncClass};

/// Parts of `reference_bytes_min`. With `interval` many batches of a log share a sync, and a reference
/// takes an eighth of the smallest batch that gets one.
const INTERVAL_SHARE: u64 = 4;
const FLOOR_SHARE: u64 = 64;
const INTERVAL_FLOOR_SHARE: u64 = 256;

/// A batch that the write-ahead log only refers to.
pub(crate) struct Referred {
    pub(crate) log: Arc<PartitionLog>,
    pub(crate) segment: Arc<Segment>,
    pub(crate) end_offset: Offset,
    pub(crate) bytes: u64,
    /// Its replica catches up, so no producer waits for it.
    pub(crate) catches_up: bool,
}

/// The references of all logs.
#[derive(Default)]
pub(crate) struct References {
    pub(crate) queue: Mutex<Queue>,
    pub(super) unwritten_bytes: AtomicU64,
    pub(super) unsynced_bytes: AtomicU64,
    /// Counts the bytes of *trailing* batches: entries behind an unsynced reference of their log, which recovery discards with it.
    trailing_bytes: AtomicU64,
    /// That count when the oldest unsynced reference was appended.
    safe_trailing_bytes: AtomicU64,
    /// The end of the last reference that waits for a sync. It changes only under the lock of the queue.
    synced_class_lsn: AtomicU64,
    pub(super) last_round_bytes: AtomicU64,
    pub(super) last_synced_segments: AtomicU64,
    /// The end of the last round that producers waited for, by the scheduler's clock; 0 before the first.
    pub(super) round_ended_us: AtomicU64,
    pub(crate) wants_space: AtomicBool,
    pub(super) detours: Detours,
    /// Held while batches are written, and while they are synced: both may happen at the same time.
    pub(crate) writing: Mutex<()>,
    pub(super) syncing: Mutex<()>,
    pub(crate) write_calls: DiskCalls,
    pub(crate) sync_calls: DiskCalls,
}

impl References {
    /// Bytes of batches that are in memory only.
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        self.unwritten_bytes.load(Ordering::SeqCst)
    }

    /// Bytes of batches that are written and wait for a sync.
    pub(crate) fn unsynced_bytes(&self) -> u64 {
        self.unsynced_bytes.load(Ordering::Relaxed)
    }

    /// Returns the bytes of these batches and of the trailing ones, which a power cut may take although they are written.
    pub(crate) fn bytes_at_risk(&self) -> u64 {
        let unsynced_bytes = self.unsynced_bytes();
        if unsynced_bytes == 0 {
            return 0;
        }
        let safe_bytes = self.safe_trailing_bytes.load(Ordering::SeqCst);
        unsynced_bytes + (self.trailing_bytes.load(Ordering::SeqCst) - safe_bytes)
    }

    /// Returns the number of segments in the last sync.
    pub(crate) fn last_synced_segments(&self) -> u64 {
        self.last_synced_segments.load(Ordering::Relaxed)
    }

    pub(crate) fn count_trailing(&self, bytes: u64) {
        self.trailing_bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    /// Takes the oldest `count` unsynced references out of the queue, because their batches are durable.
    pub(super) fn note_synced(&self, queue: &mut Queue, count: usize) {
        let bytes = queue.unsynced.drain(..count).map(|pending| pending.batch.bytes).sum();
        let oldest = queue.unsynced.front().or(queue.unwritten.front());
        let safe_bytes = oldest.map_or(self.trailing_bytes.load(Ordering::SeqCst), |oldest| oldest.trailing_bytes);
        self.safe_trailing_bytes.store(safe_bytes, Ordering::SeqCst);
        self.unsynced_bytes.fetch_sub(bytes, Ordering::SeqCst);
    }

    /// Returns the end of the last reference that waits for a sync. The rounds sync all references up to it.
    pub(crate) fn synced_class_lsn(&self) -> Lsn {
        self.synced_class_lsn.load(Ordering::Acquire)
    }

    pub(crate) fn ask_for_space(&self, log: LogId) {
        let mut queue = self.queue.lock();
        queue.wanting_space.push(log);
        self.wants_space.store(true, Ordering::Relaxed);
    }

    pub(crate) fn note_space(&self, log: LogId) {
        self.queue.lock().having_space.insert(log);
    }

    pub(crate) fn logs_with_space(&self) -> u64 {
        self.queue.lock().having_space.len() as u64
    }

    pub(crate) fn clear(&self) {
        let mut queue = self.queue.lock();
        *queue = Queue::default();
        self.synced_class_lsn.store(0, Ordering::Release);
    }

    pub(crate) fn take_wanting_space(&self) -> Vec<LogId> {
        let mut queue = self.queue.lock();
        self.wants_space.store(false, Ordering::Relaxed);
        std::mem::take(&mut queue.wanting_space)
    }
}

#[derive(Default)]
pub(crate) struct Queue {
    /// Both in the order of their entries; the unsynced ones are older.
    pub(super) unwritten: VecDeque<Pending>,
    pub(super) unsynced: VecDeque<Pending>,
    /// The end of the last reference whose sync a producer waits for.
    pub(super) awaited_lsn: Lsn,
    /// Logs whose segment has no reserved space, or little.
    wanting_space: Vec<LogId>,
    /// Logs whose active segment may have reserved space.
    pub(crate) having_space: FxHashSet<LogId>,
}

pub(crate) struct Pending {
    pub(super) batch: Referred,
    pub(super) lsn: Lsn,
    pub(super) class: SyncClass,
    pub(super) appended_ms: TimestampMs,
    /// The count of trailing bytes at its append.
    trailing_bytes: u64,
}

impl Shared {
    /// Everything before this survives a power cut, the batches of references included.
    pub(crate) fn durable_lsn(&self) -> Lsn {
        // In this order: a reference lowers the marks before it can be written.
        let entries_lsn = self.wal.durable_lsn();
        entries_lsn.min(self.wal.segment_marks.synced_lsn())
    }

    /// Everything before this survives the end of the process, the batches of references included.
    pub(crate) fn written_lsn(&self) -> Lsn {
        let entries_lsn = self.wal.written_lsn();
        entries_lsn.min(self.wal.segment_marks.written_lsn())
    }

    /// The bytes of a log from which they are written once: in one commit, or with `interval` in one second.
    pub(crate) fn reference_bytes_min(&self, class: SyncClass) -> u64 {
        let bytes = self.options.reference_bytes_min;
        match class {
            SyncClass::Commit => self.disk.scheduler().and_then(|disk| disk.write_once_bytes()).unwrap_or(bytes),
            SyncClass::Interval => bytes / INTERVAL_SHARE,
        }
    }

    /// Smaller batches never get a reference, however many of them arrive.
    pub(crate) fn reference_bytes_floor(&self, class: SyncClass) -> u64 {
        self.options.reference_bytes_min / if class == SyncClass::Interval { INTERVAL_FLOOR_SHARE } else { FLOOR_SHARE }
    }

    /// Whether a request has to wait for a round. All large ones have the same limit, so that none starves; small ones never wait.
    pub(crate) fn needs_round_for(&self, bytes: u64) -> bool {
        self.is_large_request(bytes) && self.references.unwritten_bytes() >= self.unwritten_bytes_max()
    }

    pub(super) fn unwritten_bytes_max(&self) -> u64 {
        self.options.tail_bytes_max / 2
    }

    /// Whether requests have to wait for a sync of segments, because a power cut could take too much.
    pub(crate) fn needs_flush(&self) -> bool {
        self.references.bytes_at_risk() >= self.options.checkpoint_distance_bytes
    }

    /// Batches that wait for no room go through the write-ahead log beyond their share.
    pub(crate) fn takes_reference(&self, bytes: u64) -> bool {
        let references = &self.references;
        self.is_large_request(bytes)
            || references.unwritten_bytes() < self.options.tail_bytes_max / 4
                && references.unsynced_bytes() < 2 * self.options.checkpoint_distance_bytes
    }

    fn is_large_request(&self, bytes: u64) -> bool {
        bytes >= self.reference_bytes_min(SyncClass::Interval)
    }

    /// Gives a reference its place in the write-ahead log, and its batch one in the queue. Returns none if a detour has begun.
    pub(crate) fn reserve_reference(
        &self,
        entry: &NewEntry,
        batch: Referred,
    ) -> Result<Option<Reserved>, ReserveError> {
        let mut queue = self.references.queue.lock();
        if self.is_detoured(entry.class, batch.catches_up) || (batch.catches_up && self.is_catch_up_detoured(&queue)) {
            return Ok(None);
        }
        let reserved = self.wal.reserve(entry)?;
        self.references.unwritten_bytes.fetch_add(batch.bytes, Ordering::SeqCst);
        let (lsn, class, appended_ms) = (reserved.lsn(), entry.class, entry.now_ms);
        if class == SyncClass::Commit {
            self.references.synced_class_lsn.store(reserved.end_lsn(), Ordering::Release);
            if !batch.catches_up {
                queue.awaited_lsn = reserved.end_lsn();
            }
        }
        if batch.catches_up {
            self.references.detours.catch_up_lsn.store(reserved.end_lsn(), Ordering::SeqCst);
        }
        let trailing_bytes = self.references.trailing_bytes.load(Ordering::SeqCst);
        queue.unwritten.push_back(Pending { batch, lsn, class, appended_ms, trailing_bytes });
        Ok(Some(reserved))
    }
}
