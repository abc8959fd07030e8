//! Rounds: the batches of references are written to their segments, and these are synced side by side (ADR 0026).
//!
//! ```text
//!  write   each log's batches, and start their writeback; large ones go past the page cache, on several threads
//!  wait    until the disk has all of them, so that one commit of the file system's journal covers every segment
//!  sync    all segments and the write-ahead log, at the same time
//! ```

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_state::ids::{Offset, TimestampMs};
use parking_lot::Mutex;
use rustc_hash::{FxHashMap, FxHashSet};

use super::Shared;
use super::references::{Pending, Queue};
use crate::disk::{IoClass, as_class};
use crate::errors::{Fatal, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::{PartitionLog, Segment};
use crate::wal::SyncClass;
use crate::wal::commit::{Begun, Commit};

/// The most that a round gives the disk at once while small commits wait behind it, a single batch apart.
const PACED_BYTES: u64 = 1 << 20;
/// A thread that serves connections copies no more to the page cache.
const SHORT_ROUND_BYTES: u64 = 512 << 10;
/// A round of replicas that catch up takes this part of `round_bytes`, because it is slow and a producer may come to wait for it.
const CATCH_UP_SHARE: u64 = 4;
/// Threads that write past the page cache. Each needs a chunk of memory.
const DIRECT_WRITERS: usize = 4;

/// The oldest unwritten batches.
#[derive(Default)]
struct Round {
    parts: Vec<Part>,
    batches: usize,
    bytes: u64,
}

/// The batches of one log in a round.
struct Part {
    log: Arc<PartitionLog>,
    segment: Arc<Segment>,
    until: Offset,
    bytes: u64,
    class: SyncClass,
    now_ms: TimestampMs,
}

impl Round {
    fn of(queue: &Queue, bytes_max: u64) -> Round {
        let (mut round, mut places) = (Round::default(), FxHashMap::default());
        for Pending { batch, class, appended_ms, .. } in &queue.unwritten {
            let place = *places.entry(Arc::as_ptr(&batch.log)).or_insert(round.parts.len());
            if place == round.parts.len() {
                let (log, segment) = (Arc::clone(&batch.log), Arc::clone(&batch.segment));
                round.parts.push(Part { log, segment, until: 0, bytes: 0, class: *class, now_ms: *appended_ms });
            }
            let part = &mut round.parts[place];
            (part.until, part.bytes) = (batch.end_offset, part.bytes + batch.bytes);
            round.batches += 1;
            round.bytes += batch.bytes;
            if round.bytes >= bytes_max {
                break;
            }
        }
        round
    }
}

impl Shared {
    /// Makes everything appended so far durable. The caller holds no lock of a log.
    pub(crate) fn sync_all(&self) -> Result<(), UpkeepError> {
        self.in_class_of_producers(|| self.write_referred(u64::MAX))?;
        self.sync_referred()?;
        self.wal.sync_all()?;
        Ok(())
    }

    /// See [`Storage::write_round`](crate::Storage::write_round).
    pub(crate) fn write_round(&self, sync: bool) -> Result<Commit, UpkeepError> {
        let began = self.disk.scheduler().map(|scheduler| scheduler.begin_round());
        let is_awaited = self.is_awaited();
        let catches_up =
            !is_awaited && self.references.queue.lock().synced_class_lsn > self.wal.segment_marks.synced_lsn();
        let (class, share) = if catches_up { (IoClass::Replication, CATCH_UP_SHARE) } else { (IoClass::Commit, 1) };
        // The backlog of replicas that catch up would soon make producers wait for room.
        if catches_up && self.references.unwritten_bytes() >= self.options.tail_bytes_max * 3 / 8 {
            self.hurry();
        }
        as_class(class, || {
            let round = self.write_referred(self.options.round_bytes / share)?;
            if !sync && !self.is_sync_due() {
                return Ok(match self.wal.begin_commit(false)? {
                    Begun::Idle => Commit::Idle,
                    Begun::Written => Commit::Done { durable_lsn: self.durable_lsn() },
                    Begun::Busy | Begun::NeedsDisk | Begun::Open(_) => Commit::Busy,
                });
            }
            // A block that is written after the sync vouches for the batches. While more wait, the next round writes one.
            let has_more = self.references.unwritten_bytes() > 0;
            self.sync_segments(has_more.then_some(sync))?;
            if !has_more {
                self.wal.commit_in_turn(sync)?;
            }
            round.parts.iter().for_each(|part| part.log.note_round(part.bytes));
            if let Some((scheduler, began)) = self.disk.scheduler().zip(began).filter(|_| is_awaited && round.bytes > 0)
            {
                scheduler.end_round(began, round.bytes, round.parts.len());
            }
            Ok(if round.bytes > 0 { Commit::Done { durable_lsn: self.durable_lsn() } } else { Commit::Idle })
        })
    }

    /// See [`Storage::write_short_round`](crate::Storage::write_short_round).
    pub(crate) fn write_short_round(&self) -> Result<bool, UpkeepError> {
        let references = &self.references;
        if references.unwritten_bytes() >= SHORT_ROUND_BYTES || self.open_files.are_too_many() {
            return Ok(false);
        }
        let Some(_writing) = references.writing.try_lock() else { return Ok(false) };
        self.wal.check()?;
        let queue = references.queue.lock();
        if queue.synced_class_lsn > self.wal.segment_marks.written_lsn() {
            return Ok(false);
        }
        let round = Round::of(&queue, SHORT_ROUND_BYTES);
        drop(queue);
        // Smaller batches before the references count too.
        let mut left = SHORT_ROUND_BYTES;
        for Part { log, until, now_ms, .. } in &round.parts {
            let written = references.write_calls.during(|| log.write_referred(*until, left, *now_ms, false));
            match written.map_err(|error| self.round_error(log, error))? {
                Some(progress) if progress.is_done => left = left.saturating_sub(progress.bytes),
                _ => return Ok(false),
            }
        }
        self.note_written(&round);
        Ok(round.bytes < SHORT_ROUND_BYTES)
    }

    /// Syncs the batches of references that are written.
    pub(crate) fn sync_referred(&self) -> Result<(), Fatal> {
        self.in_class_of_producers(|| self.sync_segments(None))
    }

    /// Whether a written batch waits for its sync.
    pub(crate) fn is_sync_due(&self) -> bool {
        let queue = self.references.queue.lock();
        queue.unsynced.front().is_some_and(|first| first.lsn < queue.synced_class_lsn)
    }

    /// Whether a producer waits for the sync of a reference.
    fn is_awaited(&self) -> bool {
        self.references.queue.lock().awaited_lsn > self.wal.segment_marks.synced_lsn()
    }

    /// Background work takes no turns while it does the work of a round that producers wait for.
    fn in_class_of_producers<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.is_awaited() { as_class(IoClass::Commit, work) } else { work() }
    }

    fn hurry(&self) {
        self.disk.scheduler().inspect(|scheduler| scheduler.hurry());
    }

    fn write_referred(&self, bytes_max: u64) -> Result<Round, UpkeepError> {
        let references = &self.references;
        let _writing = references.writing.lock();
        self.wal.check()?;
        let round = Round::of(&references.queue.lock(), bytes_max);
        references.write_calls.during(|| self.write_parts(&round.parts))?;
        self.note_written(&round);
        Ok(round)
    }

    fn write_parts(&self, parts: &[Part]) -> Result<(), UpkeepError> {
        if self.disk.scheduler().is_some_and(|scheduler| scheduler.has_small_commits()) {
            return self.write_paced(parts);
        }
        let is_direct =
            |part: &&Part| part.class == SyncClass::Commit && part.bytes >= self.options.direct_write_bytes as u64;
        let writers = parts.iter().filter(is_direct).count().clamp(1, DIRECT_WRITERS);
        let (next, failed) = (AtomicUsize::new(0), Mutex::new(Ok(())));
        let write = |_| {
            while let Some(part) = parts.get(next.fetch_add(1, Ordering::Relaxed)) {
                if let Err(error) = self.write_part(part, u64::MAX) {
                    *failed.lock() = Err(error);
                    break;
                }
            }
            Ok(())
        };
        let written = self.disk.for_each(writers, &write);
        written.map_err(|(_, error)| self.wal.stop(Fatal::io("writing", &self.options.data_directory, &error)))?;
        failed.into_inner()
    }

    /// Writes one log after the other, so that a small commit finds about [`PACED_BYTES`] in the disk's queue.
    fn write_paced(&self, parts: &[Part]) -> Result<(), UpkeepError> {
        let (mut first, mut bytes) = (0, 0);
        for (index, part) in parts.iter().enumerate() {
            while !self.write_part(part, PACED_BYTES)? {}
            bytes += if part.class == SyncClass::Commit { part.bytes } else { 0 };
            if bytes >= PACED_BYTES {
                let files = parts[first..=index].iter().filter_map(|part| part.segment.open_data());
                files.for_each(|file| file.await_writeback());
                (first, bytes) = (index + 1, 0);
            }
        }
        Ok(())
    }

    /// Returns whether all of the part is written.
    fn write_part(&self, part: &Part, bytes_max: u64) -> Result<bool, UpkeepError> {
        let written = part.log.write_referred(part.until, bytes_max, part.now_ms, true);
        let progress = written.map_err(|error| self.round_error(&part.log, error))?;
        if part.class == SyncClass::Commit {
            part.segment.start_writeback(1);
        }
        self.references.write_calls.note_progress();
        Ok(progress.is_some_and(|progress| progress.is_done))
    }

    fn round_error(&self, log: &PartitionLog, error: UpkeepError) -> UpkeepError {
        match error {
            // Retention would wait for these batches, so nothing could make room for them.
            UpkeepError::Full => self.wal.stop(Fatal::space_lost(&self.directory_of(log.id()))).into(),
            error => error,
        }
    }

    fn note_written(&self, round: &Round) {
        if round.batches == 0 {
            return;
        }
        let references = &self.references;
        let mut queue = references.queue.lock();
        let Queue { unwritten, unsynced, .. } = &mut *queue;
        unsynced.extend(unwritten.drain(..round.batches));
        self.advance_marks(&queue);
        references.unsynced_bytes.fetch_add(round.bytes, Ordering::SeqCst);
        references.unwritten_bytes.fetch_sub(round.bytes, Ordering::SeqCst);
        drop(queue);
        self.wal.wake_committers();
    }

    /// Syncs the written batches. With `commit` it commits the write-ahead log meanwhile, and with `Some(true)` syncs it.
    fn sync_segments(&self, commit: Option<bool>) -> Result<(), Fatal> {
        let references = &self.references;
        let _syncing = references.syncing.try_lock().unwrap_or_else(|| {
            if self.is_awaited() {
                self.hurry();
            }
            references.syncing.lock()
        });
        self.wal.check()?;
        let queue = references.queue.lock();
        let mut seen = FxHashSet::default();
        let segments = queue.unsynced.iter().map(|pending| &pending.batch.segment);
        let mut segments: Vec<_> = segments.filter(|segment| seen.insert(Arc::as_ptr(segment))).cloned().collect();
        let count = queue.unsynced.len();
        drop(queue);
        if self.options.lacks(Mutation::ReferenceBeforeSegments) {
            segments.clear();
        } else if self.options.lacks(Mutation::RoundBeforeAllSegments) {
            segments.truncate(1);
        }
        references.sync_calls.during(|| self.sync_side_by_side(&segments, commit))?;
        if count == 0 {
            return Ok(());
        }
        let mut queue = references.queue.lock();
        let bytes = queue.unsynced.drain(..count).map(|pending| pending.batch.bytes).sum();
        references.unsynced_bytes.fetch_sub(bytes, Ordering::SeqCst);
        self.advance_marks(&queue);
        drop(queue);
        self.wal.wake_committers();
        Ok(())
    }

    fn sync_side_by_side(&self, segments: &[Arc<Segment>], commit: Option<bool>) -> Result<(), Fatal> {
        if self.is_awaited() {
            segments.iter().filter_map(|segment| segment.open_data()).for_each(|file| file.await_writeback());
        }
        let sync = |index: usize| {
            let Some(segment) = segments.get(index) else {
                return self.wal.commit_in_turn(commit == Some(true)).map(drop).map_err(io::Error::other);
            };
            self.write_back(segment);
            segment.sync_records(self.disk.as_ref()).inspect(|()| self.references.sync_calls.note_progress())
        };
        let synced = self.disk.for_each(segments.len() + usize::from(commit.is_some()), &sync);
        synced.map_err(|(index, error)| {
            let path = segments.get(index).map_or(self.options.data_directory.as_path(), |segment| segment.path());
            self.wal.stop(Fatal::io("syncing", path, &error))
        })
    }

    /// Writes a backlog of `interval` back in steps, which show that the disk answers.
    fn write_back(&self, segment: &Segment) {
        let Some(file) = segment.open_data() else { return };
        for _ in 0..file.dirty_bytes() / PACED_BYTES {
            if self.references.unsynced_bytes() >= self.options.checkpoint_distance_bytes / 2 {
                self.hurry();
            }
            file.start_writeback(PACED_BYTES);
            self.references.sync_calls.note_progress();
        }
        if self.references.unsynced_bytes() >= self.options.checkpoint_distance_bytes / 2 {
            self.hurry();
        }
    }

    fn advance_marks(&self, queue: &Queue) {
        let first = |pending: &std::collections::VecDeque<Pending>| pending.front().map(|first| first.lsn);
        self.wal.segment_marks.advance(first(&queue.unwritten), first(&queue.unsynced));
    }
}
