//! Batches that are written to the disk once: the write-ahead log gets a reference, the segment the batch (ADR 0026).
//!
//! ```text
//!  append     offset, memory, and a reference that says where in the active segment the batch will end
//!  round      tail → segment, sync, commit of the write-ahead log                    (`shared/rounds.rs`)
//!  recovery   verifies references that no block vouches for; a torn one ends its log (`partition/adopt.rs`)
//! ```
//!
//! - An append counts when its entry and the batches of all earlier references of its log are durable. Other logs do not wait.
//! - A reference fixes the place of its batch and of the tail before it: the segment does not roll before they are written.
//! - A segment takes references only into reserved space, and only when its name and all earlier segments are durable.
//! - Bytes that a reference points to are cut or removed only when a durable block vouches for that reference.

use std::sync::Arc;

use chronik_state::ids::{LogId, Offset, TimestampMs};

use super::append::Append;
use super::materialise::{Mover, Progress, is_late};
use super::{PartitionLog, Segment, State, sync_captured};
use crate::batch::ValidBatch;
use crate::disk::OpenMode;
use crate::errors::{Fatal, ReserveError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::shared::references::Referred;
use crate::wal::entry::{EntryKind, offset_payload};
use crate::wal::reference::{Place, REFERENCE_BYTES, Reference};
use crate::wal::{Lsn, NewEntry, SyncClass, Written};

/// Space is reserved for so many times the bytes that wait to be written.
const AHEAD_FACTOR: u64 = 4;
/// One reservation takes at most this part of the free space beyond `disk_reserve_bytes`.
const FREE_SHARE: u64 = 16;
/// A log that got no space does not ask again for so long.
const REFUSED_FOR_MS: i64 = 1_000;
/// A reservation that is used up sooner is followed by a larger one, and one that lasts four times as long by a smaller one.
const RESERVED_FOR_MS: i64 = 2_000;
/// The bytes of a log with `interval` are counted over this time, which covers a few syncs.
const COUNTED_MS: i64 = 1_000;

/// The part of a log's state that concerns references.
#[derive(Default)]
pub(super) struct Referring {
    /// End of the log's last reference.
    pub(super) last_lsn: Lsn,
    /// The batches of its references up to here were synced beside a stalled call, ahead of their turn.
    synced_lsn: Lsn,
    /// The mark of the synced references when such a sync skipped the log's segment. The stall is over when it moves.
    skipped_at: Option<Lsn>,
    /// The log does not ask for space before this time.
    asks_from_ms: TimestampMs,
    /// The time and the size of the last reservation.
    reserved_ms: TimestampMs,
    ahead_bytes: u32,
    /// The log's bytes in a round, as a moving average. With `interval`, its bytes since `counted_from_ms`.
    stream_bytes: u32,
    counted_from_ms: TimestampMs,
    /// The limit that a commit of this log has last exceeded twice over; 0 while its stream goes through the write-ahead log.
    stream_limit_bytes: u32,
    /// The second before that had enough bytes to be written once.
    was_filled: bool,
    /// A batch found no place in the active segment.
    has_overflowed: bool,
    /// The last reference waits for no sync, so no write of the tail may wait for the disk.
    pub(super) is_cached: bool,
}

/// A batch that is about to be appended.
pub(super) struct Incoming {
    pub(super) bytes: u64,
    pub(super) last_offset: Offset,
    pub(super) max_timestamp: TimestampMs,
    pub(super) catches_up: bool,
}

impl PartitionLog {
    /// Whether a large batch of the log is in memory only, and waits for a round.
    pub fn has_unwritten_references(&self) -> bool {
        self.state.lock().referring.last_lsn > self.shared.written_lsn()
    }

    /// Writes such batches and their entries now, and syncs no segment. For slow paths: it waits for the disk.
    ///
    /// # Errors
    /// As those of [`Storage::commit_segments`](crate::Storage::commit_segments).
    pub fn write_references(&self) -> Result<(), UpkeepError> {
        if self.has_unwritten_references() {
            self.shared.write_all_referred()?;
            self.shared.wal.commit_in_turn(false)?;
        }
        Ok(())
    }

    /// Whether an entry of this log that ends at `lsn` has to wait for the sync of segments: recovery discards the entries
    /// behind a torn reference of the same log. References of other logs do not matter.
    pub fn needs_segments_before(&self, lsn: Lsn) -> bool {
        self.state.lock().referring.last_lsn.min(lsn) > self.shared.wal.segment_marks.synced_lsn()
    }

    /// Returns whether a power cut would tear none of the log's references. Acknowledgements do not go by this.
    pub(crate) fn has_durable_references(&self) -> bool {
        !self.may_tear(&self.state.lock())
    }

    /// Counts a batch that has gone to the write-ahead log, if a power cut may take it with an earlier reference.
    pub(super) fn count_if_trailing(&self, state: &State, bytes: u64) {
        if self.may_tear(state) && !self.shared.options.lacks(Mutation::TrailingUncounted) {
            self.shared.references.count_trailing(bytes);
        }
    }

    fn may_tear(&self, state: &State) -> bool {
        state.referring.last_lsn > state.referring.synced_lsn && self.needs_segments(state, SyncClass::Commit)
    }

    /// Returns whether the log has references that a sync beside a stalled call cannot make durable.
    pub(crate) fn has_stalled_references(&self) -> bool {
        let state = self.state.lock();
        state.referring.skipped_at == Some(self.shared.wal.segment_marks.synced_lsn())
            || self.needs_segments(&state, SyncClass::Interval)
    }

    /// Notes that such a sync has made the references up to `lsn` durable.
    pub(super) fn note_synced_beside_stall(&self, lsn: Lsn) {
        let referring = &mut self.state.lock().referring;
        (referring.synced_lsn, referring.skipped_at) = (lsn, None);
    }

    /// Notes that such a sync has skipped the log's segment. `mark` is that of the synced references.
    pub(super) fn note_skipped(&self, mark: Lsn) {
        self.state.lock().referring.skipped_at = Some(mark);
    }

    /// Whether the log's last append has to wait for segments, beside its entry.
    pub(super) fn needs_segments(&self, state: &State, class: SyncClass) -> bool {
        let marks = &self.shared.wal.segment_marks;
        state.referring.last_lsn
            > match class {
                SyncClass::Commit => marks.synced_lsn(),
                SyncClass::Interval => marks.written_lsn(),
            }
    }

    /// The segment that a batch is to be written to directly. None if its entry is to hold it whole.
    pub(super) fn segment_for(&self, state: &mut State, batch: &Incoming, append: &Append) -> Option<Arc<Segment>> {
        if !self.is_worth_reference(state, batch, append) {
            return None;
        }
        let segment = state.segment_with_space(batch, append.now_ms);
        // Smaller segments would roll, and be synced, for every few batches.
        let lasts =
            state.config.segment_bytes / AHEAD_FACTOR >= batch.bytes.max(self.shared.options.reference_bytes_min);
        let is_short = |segment: &Arc<Segment>| {
            let wanted_end = state.tail_end() + batch.bytes + u64::from(state.referring.ahead_bytes / 2);
            segment.space_end() < wanted_end.min(state.segment_bytes_max())
        };
        let wants_space = segment.as_ref().is_none_or(is_short);
        state.referring.has_overflowed |= segment.is_none();
        if wants_space && lasts && append.now_ms >= state.referring.asks_from_ms {
            state.referring.asks_from_ms = TimestampMs::MAX;
            self.shared.references.ask_for_space(self.id);
        }
        segment
    }

    /// Copies the batch to memory of its own, and appends its reference to the write-ahead log. Returns none if a detour has
    /// begun meanwhile.
    pub(super) fn append_reference(
        &self,
        state: &mut State,
        segment: Arc<Segment>,
        batch: &ValidBatch<'_>,
        incoming: &Incoming,
        patch: impl FnOnce(&mut [u8]),
        append: &Append,
    ) -> Result<Option<Written>, ReserveError> {
        let (wal, bytes) = (&self.shared.wal, batch.bytes());
        let mut memory = wal.batch_memory(bytes.len(), self.lies_at(state, bytes.len()));
        memory.fill(bytes);
        patch(memory.bytes_mut());
        let end = u32::try_from(state.tail_end() + incoming.bytes).expect("it fits into the segment");
        let header = *memory.bytes_mut().first_chunk().expect("a batch has a header");
        let reference = Reference { header, place: Place { base: segment.base, end } };
        let entry = NewEntry {
            kind: EntryKind::Reference,
            log: self.id,
            now_ms: append.now_ms,
            payload_bytes: REFERENCE_BYTES,
            class: append.sync,
            privileged: append.privileged,
            lies_at: None,
        };
        let log = self.this.upgrade().expect("its owner calls this");
        let (end_offset, catches_up) = (incoming.last_offset + 1, incoming.catches_up);
        let referred = Referred { log, segment, end_offset, bytes: incoming.bytes, catches_up };
        let Some(reserved) = self.shared.reserve_reference(&entry, referred)? else { return Ok(None) };
        let end_lsn = wal.write(reserved, &entry, &reference.encode(), |_| {}).end_lsn;
        state.referring.last_lsn = end_lsn;
        state.referring.is_cached = append.sync == SyncClass::Interval;
        Ok(Some(Written { payload: memory.freeze(), end_lsn }))
    }

    /// Moves about `bytes_max` of the tail before `until` to the segment. Without `may_wait` it returns none if another
    /// thread is writing the log's segments, or the active one has to be written back.
    pub(crate) fn write_referred(
        &self,
        until: Offset,
        bytes_max: u64,
        now_ms: TimestampMs,
        may_wait: bool,
    ) -> Result<Option<Progress>, UpkeepError> {
        // The thread that has moved them may hold the lock for long, to sync a new segment.
        if self.state.lock().tail.front().is_none_or(|first| first.base_offset >= until) {
            return Ok(Some(Progress { bytes: 0, is_done: true }));
        }
        let writer = if may_wait { Some(self.segments_writer.lock()) } else { self.segments_writer.try_lock() };
        if may_wait {
            self.restore_active()?;
        } else if writer.is_some() && self.displaced_active().is_some() {
            return Ok(None);
        }
        writer.map(|_writer| self.move_batches(until, bytes_max, now_ms, false, Mover::Round)).transpose()
    }

    /// Notes that a round has synced so many bytes of this log.
    pub(crate) fn note_round(&self, bytes: u64) {
        let referring = &mut self.state.lock().referring;
        referring.stream_bytes = u64::from(referring.stream_bytes).midpoint(bytes).try_into().unwrap_or(u32::MAX);
    }

    /// Makes the active segment ready for references. Without space or descriptors, batches go on being written twice.
    pub(crate) fn reserve_space(&self, now_ms: TimestampMs) -> Result<(), Fatal> {
        let reserved = self.try_reserve_space(now_ms);
        self.state.lock().referring.asks_from_ms = if reserved == Ok(true) { 0 } else { now_ms + REFUSED_FOR_MS };
        match reserved {
            Err(UpkeepError::Fatal(fatal)) => Err(fatal),
            Ok(_) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => Ok(()),
        }
    }

    /// Gives back the space behind the end of the active segment. False if the log has had a reference since `idle_lsn`.
    pub(crate) fn release_space(&self, idle_lsn: Lsn) -> bool {
        let _upkeep = self.upkeep.lock();
        let state = self.state.lock();
        if state.referring.last_lsn > idle_lsn || self.needs_segments(&state, SyncClass::Commit) {
            return false;
        }
        let Some(active) = state.active else { return true };
        state.active_segment().inspect(|segment| segment.set_space_end(0));
        drop(state);
        let segment = Segment::new(&self.directory(), active.base, &self.shared.open_files);
        // If this fails, the space comes back when the segment is sealed.
        let _ = self.shared.disk.open(segment.path(), OpenMode::Existing).and_then(|file| file.unreserve());
        true
    }

    /// Whether recovery would still look for batches before the log's start, and end the log if they were gone.
    pub(super) fn verifies_before_start(&self, state: &State) -> bool {
        state.referring.last_lsn.min(state.log_start_lsn) > self.shared.wal.segment_marks.recorded_lsn()
            && !self.shared.options.lacks(Mutation::PruneBeforeMark)
    }

    /// Writes a block that vouches for those batches. Its entry repeats the log's start, and so changes nothing.
    pub(super) fn vouch_before_start(&self) -> Result<(), UpkeepError> {
        let mut state = self.state.lock();
        if !state.deleted && self.verifies_before_start(&state) {
            self.log_decision(&mut state, EntryKind::LogStart, &offset_payload(self.log_start_offset()))?;
            drop(state);
            self.shared.wal.sync_all()?;
        }
        Ok(())
    }

    /// Whether one sync covers so much of this log that a second write would cost more than a sync of its segment.
    fn is_worth_reference(&self, state: &mut State, batch: &Incoming, append: &Append) -> bool {
        let (shared, bytes) = (&self.shared, batch.bytes);
        if bytes < shared.reference_bytes_floor(append.sync)
            || !shared.wal.allows_references()
            || self.is_suspended()
            || shared.is_detoured(append.sync, batch.catches_up)
            || shared.bypasses_rounds()
            || (batch.catches_up && shared.is_catch_up_detoured(&shared.references.queue.lock()))
            || self.id == LogId::METADATA
        {
            return false;
        }
        let bytes_min = shared.reference_bytes_min(append.sync);
        if batch.catches_up
            || bytes
                >= bytes_min.clamp(shared.reference_bytes_min(SyncClass::Interval), shared.options.reference_bytes_min)
        {
            return true;
        }
        let is_streaming = match append.sync {
            SyncClass::Commit => bytes >= bytes_min || state.fills_commit(bytes, bytes_min, shared.wal.written_lsn()),
            SyncClass::Interval => state.referring.fills_interval(bytes, bytes_min, append.now_ms),
        };
        // More open segments than descriptors would be synced one by one, to be closed.
        is_streaming && shared.takes_reference(bytes) && !shared.open_files.are_too_many()
    }

    fn try_reserve_space(&self, now_ms: TimestampMs) -> Result<bool, UpkeepError> {
        let mut state = self.state.lock();
        // The tail of a segment that takes references belongs to the rounds, unless it begins the next segment.
        let has_overflowed = std::mem::take(&mut state.referring.has_overflowed);
        let moves_tail = has_overflowed || state.active_segment().is_none_or(|segment| segment.space_end() == 0);
        drop(state);
        // Rounds go on while space is added: they neither roll nor cut a segment.
        let (moved_bytes, _upkeep) = if moves_tail {
            let segments = self.lock_segments();
            (self.move_tail(self.log_end_offset(), u64::MAX, now_ms, false)?.bytes, segments.admit_rounds())
        } else {
            (0, self.upkeep.lock())
        };
        let state = self.state.lock();
        let Some(segment) = state.active_segment().filter(|_| !state.deleted).cloned() else { return Ok(false) };
        let unsynced = self.unsynced(&state);
        drop(state);
        let Some(end) = self.allocate_ahead(&segment, moved_bytes, now_ms) else { return Ok(false) };
        if segment.space_end() == 0 && !self.shared.options.lacks(Mutation::ReferenceToNewSegment) {
            sync_captured(std::iter::once(&unsynced), &self.shared)?;
            self.settle(&unsynced);
        }
        segment.set_space_end(end);
        Ok(true)
    }

    /// Reserves space behind the tail, in proportion to the log's load, and returns where it ends. None if the disk gives none.
    fn allocate_ahead(&self, segment: &Segment, written_bytes: u64, now_ms: TimestampMs) -> Option<u64> {
        let (options, disk) = (&self.shared.options, self.shared.disk.as_ref());
        let state = self.state.lock();
        let (tail_end, length_max) = (state.tail_end(), state.segment_bytes_max());
        let before = u64::from(state.referring.ahead_bytes);
        let wanted = match (now_ms - state.referring.reserved_ms) / RESERVED_FOR_MS {
            ..1 => 4 * before,
            1..4 => before,
            4.. => before / 2,
        };
        let needed = (written_bytes + state.tail_bytes).max(options.reference_bytes_min).saturating_mul(AHEAD_FACTOR);
        drop(state);
        let free = disk.space(&options.data_directory).ok()?.usable_bytes.saturating_sub(options.disk_reserve_bytes);
        let allowed = (free / FREE_SHARE).min(u32::MAX.into());
        // All logs together leave half of the free space.
        let share = free / (2 * self.shared.references.logs_with_space() + 1);
        let ahead = wanted.min(share).min(allowed).max(needed).min(options.segment_space_bytes);
        if ahead > allowed {
            return None;
        }
        let end = (tail_end + ahead).min(length_max).max(segment.space_end());
        self.shared.references.note_space(self.id);
        segment.data(disk).and_then(|file| file.reserve(end)).ok()?;
        let referring = &mut self.state.lock().referring;
        (referring.ahead_bytes, referring.reserved_ms) = (ahead as u32, now_ms);
        Some(end)
    }
}

impl Referring {
    /// Counts a batch of `interval`, and returns whether the log has had `bytes_min` in this second or in the last one.
    fn fills_interval(&mut self, bytes: u64, bytes_min: u64, now_ms: TimestampMs) -> bool {
        let age = now_ms.saturating_sub(self.counted_from_ms) / COUNTED_MS;
        if age != 0 {
            self.was_filled = age == 1 && u64::from(self.stream_bytes) >= bytes_min;
            (self.stream_bytes, self.counted_from_ms) = (0, now_ms);
        }
        self.stream_bytes = self.stream_bytes.saturating_add(bytes as u32);
        self.was_filled || u64::from(self.stream_bytes) >= bytes_min
    }
}

impl State {
    /// Whether the next commit holds twice `bytes_min` of this log, or one did and recent rounds have held `bytes_min`: a load
    /// near the limit keeps to one way. Rounds that began under a lower limit do not count, or they would never end.
    fn fills_commit(&mut self, bytes: u64, bytes_min: u64, written_lsn: Lsn) -> bool {
        if u64::from(self.referring.stream_bytes.min(self.referring.stream_limit_bytes)) < bytes_min {
            self.referring.stream_limit_bytes = 0;
            let first = self.tail.get(self.tail.partition_point(|batch| batch.end_lsn <= written_lsn));
            let waiting = first.map_or(0, |first| self.next_position() - first.position + bytes);
            if waiting / 2 < bytes_min {
                return false;
            }
            self.referring.stream_bytes = waiting.try_into().unwrap_or(u32::MAX);
            self.referring.stream_limit_bytes = bytes_min.try_into().unwrap_or(u32::MAX);
        }
        true
    }

    /// The active segment, if the tail and then `batch` belong there and fit into its reserved space.
    fn segment_with_space(&self, batch: &Incoming, now_ms: TimestampMs) -> Option<Arc<Segment>> {
        let (segment, active, first_timestamp) = (self.active_segment()?, self.active?, self.first_timestamp?);
        let fits = self.tail_end() + batch.bytes <= segment.space_end().min(self.segment_bytes_max())
            && batch.last_offset - active.base <= i64::from(i32::MAX);
        let unplaced = self.tail.iter().rev().take_while(|earlier| earlier.end_lsn > self.referring.last_lsn);
        let mut times =
            unplaced.map(|earlier| (earlier.max_timestamp, earlier.appended_ms)).chain([(batch.max_timestamp, now_ms)]);
        let rolls = |times| is_late(times, (first_timestamp, active.first_append_ms), self.config.segment_ms);
        (fits && !self.roll_next && !times.any(rolls)).then(|| Arc::clone(segment))
    }
}
