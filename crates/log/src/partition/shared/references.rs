//! References whose batches are not durable in their segments yet, and the rounds that write and sync them.
//!
//! The rules are in `partition/reference.rs`. Locks are taken in this order: `writing`, a log's segments, its state, `queue`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::ids::{LogId, Offset, TimestampMs};
use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use crate::disk::DiskCalls;
use crate::errors::{Fatal, ReserveError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::shared::Shared;
use crate::partition::{PartitionLog, Segment};
use crate::wal::{Lsn, NewEntry, Reserved, SyncClass};

/// Without a sync of its own, a batch of this part of `reference_bytes_min` is worth a reference.
const UNSYNCED_SHARE: u64 = 4;

/// A batch that the write-ahead log only refers to.
pub(crate) struct Referred {
    pub(crate) log: Arc<PartitionLog>,
    pub(crate) segment: Arc<Segment>,
    pub(crate) end_offset: Offset,
    pub(crate) bytes: u64,
}

/// The references of all logs.
#[derive(Default)]
pub(crate) struct References {
    pub(crate) queue: Mutex<Queue>,
    unwritten_bytes: AtomicU64,
    unsynced_bytes: AtomicU64,
    pub(crate) wants_space: AtomicBool,
    /// Held while batches are written, and while they are synced: both may happen at the same time.
    pub(crate) writing: Mutex<()>,
    syncing: Mutex<()>,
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

    pub(crate) fn ask_for_space(&self, log: LogId) {
        let mut queue = self.queue.lock();
        queue.wanting_space.push_back(log);
        self.wants_space.store(true, Ordering::Relaxed);
    }

    pub(crate) fn note_space(&self, log: LogId) {
        self.queue.lock().having_space.insert(log);
    }

    pub(crate) fn clear(&self) {
        *self.queue.lock() = Queue::default();
    }

    pub(crate) fn next_wanting_space(&self) -> Option<LogId> {
        let mut queue = self.queue.lock();
        let log = queue.wanting_space.pop_front();
        self.wants_space.store(!queue.wanting_space.is_empty(), Ordering::Relaxed);
        log
    }

    /// The logs of the oldest unwritten batches, about `bytes_max` of them, and the number of these batches.
    fn due(&self, bytes_max: u64) -> (Vec<Due>, usize) {
        let queue = self.queue.lock();
        let (mut logs, mut count, mut bytes) = (Vec::<Due>::new(), 0, 0);
        for Pending { batch, class, appended_ms, .. } in &queue.unwritten {
            match logs.iter_mut().rfind(|due| Arc::ptr_eq(&due.log, &batch.log)) {
                Some(due) => due.until = batch.end_offset,
                None => logs.push(Due {
                    log: Arc::clone(&batch.log),
                    until: batch.end_offset,
                    class: *class,
                    now_ms: *appended_ms,
                }),
            }
            count += 1;
            bytes += batch.bytes;
            if bytes >= bytes_max {
                break;
            }
        }
        (logs, count)
    }
}

#[derive(Default)]
pub(crate) struct Queue {
    /// Both in the order of their entries; the unsynced ones are older.
    pub(crate) unwritten: VecDeque<Pending>,
    unsynced: VecDeque<Pending>,
    /// Logs that wrote a large batch twice, because their segment had no reserved space.
    wanting_space: VecDeque<LogId>,
    /// Logs whose active segment may have reserved space.
    pub(crate) having_space: FxHashSet<LogId>,
}

pub(crate) struct Pending {
    batch: Referred,
    pub(crate) lsn: Lsn,
    pub(crate) class: SyncClass,
    appended_ms: TimestampMs,
}

/// The part of a log that one round writes.
struct Due {
    pub(crate) log: Arc<PartitionLog>,
    until: Offset,
    pub(crate) class: SyncClass,
    now_ms: TimestampMs,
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

    /// The size from which a single batch of this class is written once.
    pub(crate) fn reference_bytes_min(&self, class: SyncClass) -> u64 {
        self.options.reference_bytes_min / if class == SyncClass::Interval { UNSYNCED_SHARE } else { 1 }
    }

    /// Whether a request has to wait for a round. All large ones have the same limit, so that none starves; small ones never wait.
    pub(crate) fn needs_round_for(&self, bytes: u64) -> bool {
        self.is_large_request(bytes) && self.references.unwritten_bytes() >= self.options.tail_bytes_max / 2
    }

    /// Small batches stay well below that limit, and go through the write-ahead log beyond their share.
    pub(crate) fn takes_reference(&self, bytes: u64) -> bool {
        self.is_large_request(bytes) || self.references.unwritten_bytes() < self.options.tail_bytes_max / 4
    }

    fn is_large_request(&self, bytes: u64) -> bool {
        bytes >= self.reference_bytes_min(SyncClass::Interval)
    }

    /// Gives a reference its place in the write-ahead log, and its batch one in the queue.
    pub(crate) fn reserve_reference(&self, entry: &NewEntry, batch: Referred) -> Result<Reserved, ReserveError> {
        let mut queue = self.references.queue.lock();
        let reserved = self.wal.reserve(entry)?;
        self.references.unwritten_bytes.fetch_add(batch.bytes, Ordering::SeqCst);
        let (lsn, class, appended_ms) = (reserved.lsn(), entry.class, entry.now_ms);
        queue.unwritten.push_back(Pending { batch, lsn, class, appended_ms });
        Ok(reserved)
    }

    /// Makes everything appended so far durable. The caller holds no lock of a log.
    pub(crate) fn sync_all(&self) -> Result<(), UpkeepError> {
        self.write_referred(u64::MAX)?;
        self.sync_referred()?;
        self.wal.sync_all()?;
        Ok(())
    }

    /// Syncs the batches of references that are written.
    pub(crate) fn sync_referred(&self) -> Result<(), Fatal> {
        let _syncing = self.references.syncing.lock();
        self.wal.check()?;
        let queue = self.references.queue.lock();
        let mut seen = FxHashSet::default();
        let segments = queue.unsynced.iter().map(|pending| &pending.batch.segment);
        let segments: Vec<_> = segments.filter(|segment| seen.insert(Arc::as_ptr(segment))).cloned().collect();
        let count = queue.unsynced.len();
        drop(queue);
        if !self.options.lacks(Mutation::ReferenceBeforeSegments) {
            let sync = |index: usize| segments[index].sync_records(self.disk.as_ref());
            let synced = self.references.sync_calls.during(|| self.disk.for_each(segments.len(), &sync));
            synced.map_err(|(index, error)| self.wal.stop(Fatal::io("syncing", segments[index].path(), &error)))?;
        }
        let mut queue = self.references.queue.lock();
        let bytes = queue.unsynced.drain(..count).map(|pending| pending.batch.bytes).sum();
        self.references.unsynced_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.advance_marks(&queue);
        Ok(())
    }

    pub(crate) fn write_referred(&self, bytes_max: u64) -> Result<(), UpkeepError> {
        let references = &self.references;
        let _writing = references.writing.lock();
        self.wal.check()?;
        let (logs, count) = references.due(bytes_max);
        for Due { log, until, class, now_ms } in logs {
            match references.write_calls.during(|| log.write_referred(until, class, now_ms)) {
                // Retention would wait for these batches, so nothing could make room for them.
                Err(UpkeepError::Full) => {
                    return Err(self.wal.stop(Fatal::space_lost(&self.directory_of(log.id()))).into());
                }
                written => written?,
            }
        }
        let mut queue = references.queue.lock();
        let Queue { unwritten, unsynced, .. } = &mut *queue;
        let bytes = unwritten.iter().take(count).map(|pending| pending.batch.bytes).sum();
        unsynced.extend(unwritten.drain(..count));
        self.advance_marks(&queue);
        references.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed);
        references.unwritten_bytes.fetch_sub(bytes, Ordering::SeqCst);
        Ok(())
    }

    /// Whether a written batch waits for its sync, or recovery would have to verify more than it replays at other times.
    pub(crate) fn is_sync_due(&self) -> bool {
        let queue = self.references.queue.lock();
        self.references.unsynced_bytes() >= self.options.checkpoint_distance_bytes / 2
            || queue.unsynced.iter().any(|pending| pending.class == SyncClass::Commit)
    }

    fn advance_marks(&self, queue: &Queue) {
        let first = |pending: &VecDeque<Pending>| pending.front().map(|first| first.lsn);
        self.wal.segment_marks.advance(first(&queue.unwritten), first(&queue.unsynced));
    }
}
