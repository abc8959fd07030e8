//! Moving the tail from memory into segments, in large writes, so that the write-ahead log can be recycled and
//! consumers are served by `sendfile`.

use std::cell::Cell;
use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{Offset, TimestampMs};
use parking_lot::MutexGuard;

use super::index::IndexBuilder;
use super::mend::is_damage;
use super::segment::Segment;
use super::{PartitionLog, State, TailBatch};
use crate::checkpoint::ActiveRow;
use crate::disk::{change_despite_bad_sector, is_full, total_bytes, unscheduled, write_despite_bad_sector};
use crate::errors::{ReadError, UpkeepError};
use crate::gather::write_gathered;
use crate::mutation::Mutation;

/// How far a move of a tail has come.
pub(crate) struct Progress {
    pub(crate) bytes: u64,
    /// Nothing is left of what was to be moved.
    pub(crate) is_done: bool,
}

/// The most that is written at once.
const WRITE_BYTES: u64 = 4 << 20;
/// The most batches that are written at once.
const WRITE_BATCHES: usize = 1024;
/// Writes that went to the page cache are given to the disk when a segment has so much of them, and not all at once by the
/// next checkpoint. Less would cost an operation for a few bytes.
const WRITEBACK_BYTES: u64 = 128 << 10;
/// The same for the single pages between direct writes. Each takes an operation, and a commit may wait behind all of them.
const SCATTERED_WRITEBACK_BYTES: u64 = 16 << 10;
/// Positions in the index have 32 bits.
const POSITION_MAX: u64 = u32::MAX as u64;

/// Some batches, and the segment they go to.
struct Move {
    segment: Arc<Segment>,
    active: ActiveRow,
    index: IndexBuilder,
    batches: Vec<TailBatch>,
    /// They go to the page cache, however many they are.
    is_cached: bool,
}

/// The work that moves batches to their segment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mover {
    Round,
    Background,
}

impl PartitionLog {
    /// Returns the bytes that are in no segment yet.
    pub(crate) fn tail_bytes(&self) -> u64 {
        self.state.lock().tail_bytes
    }

    /// Moves about `bytes_max` of the batches before `until`, for a pass that has taken the log from the list of those with a
    /// tail. Once all of them are moved, the log is in that list again if it has a tail.
    pub(crate) fn materialise_some(
        &self,
        until: Offset,
        bytes_max: u64,
        now_ms: TimestampMs,
    ) -> Result<Progress, UpkeepError> {
        let writer = self.lock_segments();
        let progress = self.move_tail(until, bytes_max, now_ms, true)?;
        drop(writer);
        let segments = self.state.lock().unsynced.clone();
        // Rounds write back a segment that takes references, and their sync would wait for this writeback.
        let without_rounds = segments.iter().filter(|segment| segment.space_end() == 0);
        let bytes_min = self.writeback_bytes_min(progress.bytes);
        without_rounds.for_each(|segment| segment.start_writeback(bytes_min));
        Ok(progress)
    }

    /// Returns the dirty bytes from which a segment is written back after a step. On a busy disk, fewer calls matter more.
    fn writeback_bytes_min(&self, step_bytes: u64) -> u64 {
        let is_busy = self.shared.disk.scheduler().is_some_and(|scheduler| scheduler.is_busy());
        if step_bytes >= self.direct_bytes_min(true) && !is_busy { SCATTERED_WRITEBACK_BYTES } else { WRITEBACK_BYTES }
    }

    /// Moves the tail if a roll or retention waits for it.
    pub(crate) fn materialise_if_overdue(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        if !self.state.lock().is_tail_overdue(now_ms) {
            return Ok(());
        }
        let _writer = self.lock_segments();
        self.move_tail(self.log_end_offset(), u64::MAX, now_ms, false).map(drop)
    }

    /// Moves the tail, unless that would wait for other work on the log's segments. Returns whether it has done so.
    pub(crate) fn try_materialise(&self, now_ms: TimestampMs) -> Result<bool, UpkeepError> {
        let Some(_writer) = self.try_lock_segments() else { return Ok(false) };
        self.move_tail(self.log_end_offset(), u64::MAX, now_ms, false).map(|_| true)
    }

    /// Moves the batches before `until`, and no others. The caller holds the segments' lock.
    pub(super) fn move_tail(
        &self,
        until: Offset,
        bytes_max: u64,
        now_ms: TimestampMs,
        is_taken: bool,
    ) -> Result<Progress, UpkeepError> {
        self.restore_active()?;
        self.move_batches(until, bytes_max, now_ms, is_taken, Mover::Background)
    }

    /// As [`Self::move_tail`], with `limit_open` to close files after each write.
    pub(super) fn move_batches(
        &self,
        until: Offset,
        bytes_max: u64,
        now_ms: TimestampMs,
        is_taken: bool,
        mover: Mover,
    ) -> Result<Progress, UpkeepError> {
        self.shared.wal.check()?;
        let mut bytes = 0;
        loop {
            let mut state = self.state.lock();
            match state.tail.front() {
                None => state.ripe &= !is_taken,
                Some(first) if first.base_offset >= until => {
                    if is_taken {
                        self.shared.note_ripe(self.id);
                    }
                    return Ok(Progress { bytes, is_done: true });
                }
                Some(_) if bytes >= bytes_max => return Ok(Progress { bytes, is_done: false }),
                Some(_) => {}
            }
            let left = WRITE_BYTES.min(bytes_max.saturating_sub(bytes));
            let Some(mut step) = self.plan(&mut state, until, left, now_ms)? else {
                return Ok(Progress { bytes, is_done: true });
            };
            drop(state);
            let Some(entries) = self.write(&mut step, is_taken, mover)? else { continue };
            bytes += self.publish(&mut self.state.lock(), step, entries, now_ms);
            if is_taken {
                self.shared.stalls.upkeep_steps.fetch_add(1, Ordering::Relaxed);
            }
            self.note_answer(mover);
            match mover {
                Mover::Round => self.shared.limit_open()?,
                Mover::Background => self.shared.limit_open_beside_rounds()?,
            }
        }
    }

    /// Lets go of the oldest `count` batches that are in segments anyway.
    pub(crate) fn forget_recent(&self, count: usize) {
        let state = &mut *self.state.lock();
        let count = count.min(state.recent.len());
        state.recent.drain(..count);
        // Otherwise each partition keeps room for the largest burst that it ever had.
        let batches = state.recent.len() + state.tail.len();
        for queue in [&mut state.recent, &mut state.tail].into_iter().filter(|queue| queue.capacity() > 4 * batches) {
            queue.shrink_to(2 * batches);
        }
    }

    /// Returns the next batches, about `bytes_max` of them and at least one, and rolls if they need it. It releases the lock
    /// for its file calls: the tail may grow meanwhile, or go with a deletion.
    fn plan(
        &self,
        state: &mut MutexGuard<'_, State>,
        until: Offset,
        bytes_max: u64,
        now_ms: TimestampMs,
    ) -> Result<Option<Move>, UpkeepError> {
        if state.deleted || state.tail.is_empty() {
            return Ok(None);
        }
        let inspected = self.inspect_active(state, now_ms);
        let Some(&TailBatch { base_offset, appended_ms, end_lsn, .. }) = state.tail.front() else { return Ok(None) };
        inspected.map_err(|error| self.upkeep_error(error))?;
        // References have said where the batches up to here lie, whatever the configuration says by now.
        let placed_lsn =
            if self.shared.options.lacks(Mutation::RollBeforeReference) { 0 } else { state.referring.last_lsn };
        if end_lsn > placed_lsn && state.must_roll() {
            let rolled = self.roll_at(state, base_offset, appended_ms);
            rolled.map_err(|error| self.shared.upkeep_error("rolling", &self.directory(), error))?;
            if state.deleted {
                return Ok(None);
            }
        }
        let active = state.active.expect("a segment was rolled to");
        let opened = state.opened.as_ref().expect("opened above");
        let segment = Arc::clone(opened.active.as_ref().expect("a segment was rolled to"));
        let first_timestamp = state.first_timestamp.or_else(|| first_time_of(&state.tail)).unwrap_or(-1);
        let room = state.segment_bytes_max().saturating_sub(active.length);
        let (mut batches, mut taken) = (Vec::new(), 0);
        for batch in state.tail.iter().take(WRITE_BATCHES).take_while(|batch| batch.base_offset < until) {
            let bytes = batch.bytes.len() as u64;
            let far = batch.last_offset - active.base > i64::from(i32::MAX);
            let late = batch.is_late(first_timestamp, active.first_append_ms, state.config.segment_ms);
            // The last batch may pass `bytes_max`. A write that stopped short of it could be too small to go past the page cache.
            if !batches.is_empty() && (taken >= bytes_max || taken + bytes > room || far || late) {
                break;
            }
            taken += bytes;
            batches.push(batch.clone());
        }
        let index = state.index.expect("set with the active segment");
        Ok(Some(Move {
            segment,
            active,
            index,
            batches,
            is_cached: state.referring.is_cached && state.tail[0].end_lsn <= state.referring.last_lsn,
        }))
    }

    /// Returns the new entries of the index; none if the batches have to go to a new segment instead.
    fn write(&self, step: &mut Move, is_in_pass: bool, mover: Mover) -> Result<Option<Vec<u8>>, UpkeepError> {
        let failed = |error| self.shared.upkeep_error("writing", step.segment.path(), error);
        let disk = self.shared.disk.as_ref();
        let buffers: Vec<IoSlice<'_>> = step.batches.iter().map(|batch| IoSlice::new(&batch.bytes)).collect();
        let files = step.segment.write(disk).map_err(failed)?;
        self.note_answer(mover);
        let is_direct = !step.is_cached && total_bytes(&buffers) >= self.direct_bytes_min(is_in_pass);
        let write = || match is_direct {
            true => write_gathered(files.data.as_ref(), &self.shared.pool, &buffers, step.active.length, &|| {
                self.note_answer(mover)
            }),
            false => files.data.write_cached(&buffers, step.active.length),
        };
        let (start, rolls) = (step.active.length, Cell::new(false));
        let may_overwrite = |_: &mut [u8], block: u64| {
            if block >= start {
                return true;
            }
            let is_tolerated = self.note_bad_sector(&step.segment, block);
            // The error may pass, so the records on that sector are left alone if possible.
            rolls.set(is_tolerated && self.state.lock().try_roll_next());
            is_tolerated && !rolls.get()
        };
        let written = change_despite_bad_sector(
            files.data.as_ref(),
            start..start + total_bytes(&buffers),
            &write,
            &may_overwrite,
        );
        if rolls.get() {
            return Ok(None);
        }
        written.map_err(failed)?;
        self.note_answer(mover);
        let mut entries = Vec::new();
        let mut position = step.active.length;
        for batch in &step.batches {
            let bytes = batch.bytes.len() as u64;
            step.index.batch(batch.base_offset, position, bytes, batch.max_timestamp, &mut entries);
            position += bytes;
        }
        if !entries.is_empty() {
            let written =
                write_despite_bad_sector(files.index.as_ref(), &[IoSlice::new(&entries)], step.active.index_length);
            // References wait for these batches, or later ones, which have space. Without entries they are searched from the one before.
            if written.as_ref().is_err_and(is_full) && self.shared.references.unwritten_bytes() > 0 {
                entries.clear();
            } else {
                written.map_err(failed)?;
            }
        }
        Ok(Some(entries))
    }

    /// Keeps several slow writes of a round from counting as one that hangs.
    fn note_answer(&self, mover: Mover) {
        if mover == Mover::Round {
            self.shared.references.write_calls.note_progress();
        }
    }

    /// Returns the size from which a write is direct. A pass is due when the write-ahead log holds that size for each log,
    /// with its own headers and padding, so its tails are somewhat smaller.
    fn direct_bytes_min(&self, is_in_pass: bool) -> u64 {
        let bytes = self.shared.options.direct_write_bytes as u64;
        if is_in_pass { bytes - bytes / 4 } else { bytes }
    }

    /// Notes that the records in the block at `position` cannot be read. Returns whether the log can go on.
    pub(super) fn note_bad_sector(&self, segment: &Segment, position: u64) -> bool {
        segment.forget();
        self.tolerate(segment.corrupt(position, "the disk cannot read this sector")).is_ok()
    }

    fn publish(&self, state: &mut State, step: Move, entries: Vec<u8>, now_ms: TimestampMs) -> u64 {
        if state.deleted {
            // While it was being written. The tail went with the deletion, the files go when that is durable.
            return 0;
        }
        let bytes: u64 = step.batches.iter().map(|batch| batch.bytes.len() as u64).sum();
        let active = state.active.as_mut().expect("only the holder of the segments' lock changes it");
        active.length += bytes;
        active.index_length += entries.len() as u64;
        for batch in &step.batches {
            active.max_timestamp = active.max_timestamp.max(batch.max_timestamp);
        }
        if step.active.length == 0 || state.first_timestamp.is_none() {
            state.first_timestamp = first_time_of(&step.batches);
        }
        state.index = Some(step.index);
        if step.batches.iter().any(|batch| batch.bytes.len() == crate::batch::HEADER_BYTES) {
            step.segment.note_empty_batch();
        }
        step.segment.note_written(step.active.length, active.length, now_ms);
        if state.active.is_some_and(|active| state.segments_bytes == 0 || active.length == state.segments_bytes + bytes)
        {
            let newest = state.active.expect("checked").max_timestamp;
            state.oldest_max_timestamp = if newest < 0 { now_ms } else { newest };
        }
        state.segments_bytes += bytes;
        state.segments_end = step.batches.last().expect("a move has batches").last_offset + 1;
        let moved = state.tail.drain(..step.batches.len());
        state.recent.extend(moved);
        self.shared.note_recent(self.id, step.batches.len());
        state.tail_bytes -= bytes;
        if !state.unsynced.iter().any(|segment| Arc::ptr_eq(segment, &step.segment)) {
            state.unsynced.push(step.segment);
        }
        self.shared.note_moved(bytes);
        bytes
    }

    /// Opens the log, and reads from its active segment what decides a roll. It releases the lock meanwhile.
    fn inspect_active(&self, state: &mut MutexGuard<'_, State>, now_ms: TimestampMs) -> Result<(), ReadError> {
        self.ensure_open(state, now_ms)?;
        self.roll_if_short(state)?;
        let is_unknown = state.first_timestamp.is_none() && state.active.is_some_and(|active| active.length > 0);
        if let Some(segment) = state.active_segment().filter(|_| is_unknown).cloned() {
            let first = MutexGuard::unlocked(state, || unscheduled(|| self.first_timestamp_of(&segment)))?;
            state.first_timestamp = first;
        }
        Ok(())
    }

    /// Returns the producer's time of the segment's first batch, fillers without a time apart.
    fn first_timestamp_of(&self, segment: &Segment) -> Result<Option<TimestampMs>, ReadError> {
        match segment.first_timestamp(self.shared.disk.as_ref()).map_err(|error| segment.io(error)) {
            // New records do not depend on old ones that cannot be read: the time at which they were written counts.
            Err(error) if is_damage(&error) => {
                self.note_damage(&error);
                Ok(Some(-1))
            }
            first => first,
        }
    }
}

impl State {
    pub(super) fn segment_bytes_max(&self) -> u64 {
        self.config.segment_bytes.min(POSITION_MAX)
    }

    /// Returns whether `roll_next` would keep the whole tail out of the active segment.
    pub(super) fn may_roll(&self) -> bool {
        self.is_tail_unplaced() && self.active.is_some_and(|active| active.length > 0)
    }

    fn is_tail_unplaced(&self) -> bool {
        self.tail.front().is_none_or(|first| first.end_lsn > self.referring.last_lsn)
    }

    /// Sends the tail to a new segment. Returns false if a reference has fixed its place in the active one.
    fn try_roll_next(&mut self) -> bool {
        let is_free = self.is_tail_unplaced();
        self.roll_next |= is_free;
        is_free
    }

    /// Returns whether the tail would end a segment, or has records that retention would delete.
    fn is_tail_overdue(&self, now_ms: TimestampMs) -> bool {
        let Some((first, last)) = self.tail.front().zip(self.tail.back()) else { return false };
        let (length, began_ms) =
            self.active.map_or((0, first.appended_ms), |active| (active.length, active.first_append_ms));
        let (config, first_ms) = (&self.config, first_time_of(&self.tail).unwrap_or(-1));
        let ends_segment = self.roll_next
            || length + self.tail_bytes > self.segment_bytes_max()
            || now_ms.saturating_sub(began_ms) > config.segment_ms
            || last.is_late(self.first_timestamp.unwrap_or(first_ms), began_ms, config.segment_ms);
        let oldest_ms = if first_ms < 0 { first.appended_ms } else { first_ms };
        let is_too_large = u64::try_from(config.retention_bytes).is_ok_and(|bytes| self.tail_bytes > bytes);
        ends_segment || config.delete && (is_too_large || config.is_expired(oldest_ms, now_ms))
    }

    /// True when the first batch of the tail does not belong into the active segment.
    fn must_roll(&self) -> bool {
        let Some(active) = &self.active else { return true };
        let Some(first) = self.tail.front() else { return false };
        if active.length == 0 {
            return false;
        }
        let grown = active.length + first.bytes.len() as u64;
        self.roll_next
            || grown > self.segment_bytes_max()
            || first.is_late(self.first_timestamp.unwrap_or(-1), active.first_append_ms, self.config.segment_ms)
            || first.last_offset - active.base > i64::from(i32::MAX)
    }
}

impl TailBatch {
    fn is_late(&self, first_timestamp: TimestampMs, first_append_ms: TimestampMs, segment_ms: i64) -> bool {
        is_late((self.max_timestamp, self.appended_ms), (first_timestamp, first_append_ms), segment_ms)
    }
}

/// Returns the time that a segment would take from these batches.
fn first_time_of<'a>(batches: impl IntoIterator<Item = &'a TailBatch>) -> Option<TimestampMs> {
    let dates = |batch: &&TailBatch| super::segment::can_date_segment(batch.bytes.len(), batch.max_timestamp);
    batches.into_iter().find(dates).map(|batch| batch.max_timestamp)
}

/// Whether a batch comes too late for the segment that began with `first`. Each is given by its newest timestamp and the time of
/// its append; the latter counts if the first batch has no timestamp.
pub(super) fn is_late(batch: (TimestampMs, TimestampMs), first: (TimestampMs, TimestampMs), segment_ms: i64) -> bool {
    let (newest, first) = if first.0 < 0 { (batch.1, first.1) } else { (batch.0, first.0) };
    newest.saturating_sub(first) > segment_ms
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chronik_state::ids::{LogId, TopicId};

    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, Storage, StorageOptions, SyncClass};

    #[test]
    fn a_step_of_large_batches_is_one_write_that_may_pass_the_page_cache() {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions::new(directory.path());
        let (step_bytes, direct_bytes) = (options.step_bytes_min, options.direct_write_bytes);
        let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
        for _ in 0..5 {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&vec![7; 100 << 10]), &[]);
            log.append(builder.build().as_valid(), append).unwrap();
        }
        let step = log.plan(&mut log.state.lock(), 5, step_bytes, 0).unwrap().unwrap();
        assert_eq!(step.batches.len(), 3);
        assert!(step.batches.iter().map(|batch| batch.bytes.len()).sum::<usize>() >= direct_bytes);
    }

    #[test]
    fn direct_steps_leave_few_pages_for_one_writeback() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
        for step in 1..=12 {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&vec![7; 200_000]), &[]);
            log.append(builder.build().as_valid(), append).unwrap();
            storage.commit().unwrap();
            assert!(log.materialise_some(step, u64::MAX, 0).unwrap().bytes > 200_000);
            let bytes = log.state.lock().active_segment().unwrap().open_data().unwrap().dirty_bytes();
            assert!(bytes < 4 * 4096, "{bytes} bytes after step {step}");
        }
    }

    #[test]
    fn a_pass_of_small_batches_is_due_when_its_writes_may_pass_the_page_cache() {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions::new(directory.path());
        let options = StorageOptions { materialise_bytes: options.step_bytes_min, ..options };
        let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
        while log.shared.tail_memory() < log.shared.pass_bytes() {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&[7; 1024]), &[]);
            log.append(builder.build().as_valid(), append).unwrap();
        }
        assert!(log.tail_bytes() >= log.direct_bytes_min(true), "{} bytes", log.tail_bytes());
    }

    #[test]
    fn a_partition_keeps_no_room_for_a_burst_that_has_left_the_memory() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
        for _ in 0..5000 {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, None, &[]);
            log.append(builder.build().as_valid(), append).unwrap();
        }
        storage.upkeep(0, true).unwrap();
        log.forget_recent(4990);
        let state = log.state.lock();
        assert_eq!(state.recent.len(), 10);
        assert!(state.recent.capacity() <= 40 && state.tail.capacity() <= 40);
    }
}
