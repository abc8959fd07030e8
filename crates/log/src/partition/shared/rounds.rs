//! Rounds: the batches of references are written to their segments, and these are synced side by side (ADR 0026).
//!
//! ```text
//!  write   each log's batches, and start their writeback; large ones go past the page cache, on several threads
//!  wait    until the disk has all of them, so that one commit of the file system's journal covers every segment
//!  sync    all segments at the same time (`segment_syncs.rs`); in a stream the references are committed beside that
//! ```

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{Offset, TimestampMs};
use rustc_hash::FxHashMap;

use super::Shared;
use super::references::{Pending, Queue};
use crate::disk::{IoClass, as_class};
use crate::errors::{Fatal, UpkeepError};
use crate::partition::{PartitionLog, Segment};
use crate::wal::SyncClass;
use crate::wal::commit::{Begun, Commit};

/// The most that a round gives the disk at once while small commits wait behind it, a single batch apart.
const PACED_BYTES: u64 = 1 << 20;
/// A thread that serves connections copies no more to the page cache.
const SHORT_ROUND_BYTES: u64 = 512 << 10;
/// A round of replicas that catch up takes this part of `round_bytes`, because it is slow and a producer may come to wait for it.
const CATCH_UP_SHARE: u64 = 2;
/// How often a round on a busy disk takes further batches before it syncs.
const GATHERINGS_MAX: usize = 4;
/// A round that begins so soon after the last one belongs to a stream.
const STREAM_GAP_US: u64 = 20_000;
/// Threads that write past the page cache, however few cores there are. Each needs a chunk of memory.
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
    fn add(&mut self, later: Round) {
        self.batches += later.batches;
        self.bytes += later.bytes;
        for part in later.parts {
            match self.parts.iter_mut().find(|earlier| Arc::ptr_eq(&earlier.log, &part.log)) {
                Some(earlier) => earlier.bytes += part.bytes,
                None => self.parts.push(part),
            }
        }
    }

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
        self.write_all_referred()?;
        self.sync_referred()?;
        self.wal.sync_all()?;
        Ok(())
    }

    /// Writes the batches of all references. The caller does not hold the segments' lock of a log.
    pub(crate) fn write_all_referred(&self) -> Result<(), UpkeepError> {
        self.in_class_of_producers(|| self.write_referred(u64::MAX)).map(drop)
    }

    /// See [`Storage::write_round`](crate::Storage::write_round).
    pub(crate) fn write_round(&self, sync: bool) -> Result<Commit, UpkeepError> {
        let began = self.disk.scheduler().map(|scheduler| scheduler.now_us());
        let is_awaited = self.is_awaited();
        let catches_up = !is_awaited && self.needs_synced_round();
        let (class, share) = if catches_up { (IoClass::Replication, CATCH_UP_SHARE) } else { (IoClass::Commit, 1) };
        let detour = if catches_up { self.detour_for_catch_up() } else { None };
        // Without a detour, requests wait for this thread. It leaves the sync of replicas that catch up to its next round.
        let always_syncs = detour.is_some() || (sync && !is_awaited && !catches_up);
        let is_sync_needed = || always_syncs || self.is_awaited();
        // The backlog of replicas that catch up would soon make producers wait for room.
        if catches_up && self.references.unwritten_bytes() >= self.options.tail_bytes_max * 3 / 8 {
            self.hurry();
        }
        as_class(class, || {
            let mut round = self.write_referred(self.options.round_bytes / share)?;
            if detour.is_some() {
                self.write_for_producers(&mut round)?;
            }
            if !sync && !self.is_sync_due() {
                return Ok(match self.wal.begin_commit(false)? {
                    Begun::Idle => Commit::Idle,
                    Begun::Written => Commit::Done { durable_lsn: self.durable_lsn() },
                    Begun::Busy | Begun::NeedsDisk | Begun::Open(_) => Commit::Busy,
                });
            }
            let is_busy = is_awaited && self.disk.scheduler().is_some_and(|scheduler| scheduler.is_busy());
            if is_busy {
                self.gather(&mut round)?;
            }
            // A block that is written after the sync vouches for the batches. In a stream the next round writes one.
            let ended_us = self.references.round_ended_us.load(Ordering::Relaxed);
            let follows_round = ended_us > 0 && began.is_some_and(|began| began < ended_us + STREAM_GAP_US);
            if round.bytes > 0 && (is_busy || follows_round || self.references.unwritten_bytes() > 0) {
                self.sync_beside_commit(sync, &is_sync_needed)?;
            } else {
                self.sync_segments(&is_sync_needed)?;
                self.wal.commit_in_turn(sync)?;
            }
            round.parts.iter().for_each(|part| part.log.note_round(part.bytes));
            if let Some((scheduler, began)) = self.disk.scheduler().zip(began).filter(|_| is_awaited && round.bytes > 0)
            {
                scheduler.on_round(round.bytes, began);
                self.references.round_ended_us.store(scheduler.now_us(), Ordering::Relaxed);
            }
            Ok(if round.bytes > 0 { Commit::Done { durable_lsn: self.durable_lsn() } } else { Commit::Idle })
        })
    }

    /// Writes the batches of `interval` that got their references before the detour, and their entries. Their producers would
    /// otherwise wait for the sync of replicas that catch up.
    fn write_for_producers(&self, round: &mut Round) -> Result<(), UpkeepError> {
        while self.references.queue.lock().has_unwritten_of_producers() {
            round.add(self.write_referred(self.options.round_bytes / CATCH_UP_SHARE)?);
        }
        let written_lsn = self.wal.written_lsn();
        let lacks_entry = |pending: &Pending| !pending.batch.catches_up && pending.lsn >= written_lsn;
        if self.references.queue.lock().unsynced.iter().any(lacks_entry) {
            self.wal.commit_in_turn(false)?;
        }
        Ok(())
    }

    /// Syncs the segments and commits their references at the same time. Either may be durable first: a batch counts only
    /// when both are, and recovery verifies a reference for which no block vouches.
    fn sync_beside_commit(&self, sync: bool, is_needed: &(dyn Fn() -> bool + Sync)) -> Result<(), Fatal> {
        let step = |index: usize| {
            let done = if index == 0 { self.sync_segments(is_needed) } else { self.wal.commit_in_turn(sync).map(drop) };
            done.map_err(io::Error::other)
        };
        // The first reason stands, and a step that fails has given its own.
        let stop =
            |(_, error): (usize, io::Error)| self.wal.stop(Fatal::io("syncing", &self.options.data_directory, &error));
        self.disk.for_each(2, &step).map_err(stop)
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
        if references.synced_class_lsn() > self.wal.segment_marks.written_lsn() || self.has_unwritten_catch_up() {
            return Ok(false);
        }
        let round = Round::of(&queue, SHORT_ROUND_BYTES);
        drop(queue);
        // Smaller batches before the references count too.
        let mut left = SHORT_ROUND_BYTES;
        let began = self.disk.scheduler().map(|scheduler| (scheduler, scheduler.now_us()));
        for Part { log, until, now_ms, .. } in &round.parts {
            let written = references.write_calls.during(|| log.write_referred(*until, left, *now_ms, false));
            match written.map_err(|error| self.round_error(log, error))? {
                Some(progress) if progress.is_done => left = left.saturating_sub(progress.bytes),
                _ => return Ok(false),
            }
        }
        began.inspect(|(scheduler, began_us)| scheduler.on_cached_write(round.bytes, *began_us));
        self.note_written(&round);
        Ok(round.bytes < SHORT_ROUND_BYTES)
    }

    /// Adds to a round the batches that arrive while the disk writes it. Producers that the last round has answered then
    /// share one sync with the others, and do not take turns with them in two rounds of half the size.
    fn gather(&self, round: &mut Round) -> Result<(), UpkeepError> {
        let references = &self.references;
        let expected_bytes = references.last_round_bytes.load(Ordering::Relaxed) + round.bytes;
        for _ in 0..GATHERINGS_MAX {
            if references.unwritten_bytes() == 0 && round.bytes < expected_bytes / 2 {
                round.parts.first().and_then(|part| part.segment.open_data()).inspect(|file| file.await_writeback());
            }
            if references.unwritten_bytes() == 0 || round.bytes >= self.options.round_bytes {
                break;
            }
            round.add(self.write_referred(self.options.round_bytes - round.bytes)?);
        }
        references.last_round_bytes.store(round.bytes, Ordering::Relaxed);
        Ok(())
    }

    /// See [`Storage::needs_synced_round`](crate::Storage::needs_synced_round).
    pub(crate) fn needs_synced_round(&self) -> bool {
        let _queue = self.references.queue.lock();
        self.references.synced_class_lsn() > self.wal.segment_marks.synced_lsn()
    }

    /// Whether a producer waits for the sync of a reference.
    pub(crate) fn is_awaited(&self) -> bool {
        self.references.queue.lock().awaited_lsn > self.wal.segment_marks.synced_lsn()
    }

    pub(super) fn hurry(&self) {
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
        let writers = parts.iter().filter(is_direct).count().min(DIRECT_WRITERS).max(self.options.writer_threads);
        self.write_side_by_side(parts, writers, &|part| self.write_part(part, u64::MAX).map(drop))
    }

    /// Writes a few logs at a time, so that a small commit finds about [`PACED_BYTES`] in the disk's queue.
    fn write_paced(&self, parts: &[Part]) -> Result<(), UpkeepError> {
        let write = |parts: &[Part]| {
            self.write_side_by_side(parts, self.options.writer_threads, &|part| {
                while !self.write_part(part, PACED_BYTES)? {}
                Ok(())
            })
        };
        let (mut first, mut bytes) = (0, 0);
        for (index, part) in parts.iter().enumerate() {
            bytes += if part.class == SyncClass::Commit { part.bytes } else { 0 };
            if bytes >= PACED_BYTES {
                write(&parts[first..=index])?;
                let files = parts[first..=index].iter().filter_map(|part| part.segment.open_data());
                files.for_each(|file| file.await_writeback());
                (first, bytes) = (index + 1, 0);
            }
        }
        write(&parts[first..])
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

    pub(super) fn advance_marks(&self, queue: &Queue) {
        let first = |pending: &std::collections::VecDeque<Pending>| pending.front().map(|first| first.lsn);
        self.wal.segment_marks.advance(first(&queue.unwritten), first(&queue.unsynced));
    }
}
