//! Cutting a log at either end, and deleting it. Each is an entry of the write-ahead log first; files go only
//! when that entry is durable.

use std::path::PathBuf;
use std::sync::Arc;

use chronik_state::ids::{OFFSET_MAX, Offset, TimestampMs};
use chronik_state::partition::compaction::truncation_drops_log;
use parking_lot::MutexGuard;

use super::adopt::ReplayedEnd;
use super::mend::is_damage;
use super::segment::{Bounds, ReadContext, Segment, SegmentError, SegmentView};
use super::sizes::SegmentSizes;
use super::{Opened, PartitionLog, State};
use crate::checkpoint::ActiveRow;
use crate::disk::{cannot_be_opened, sync_if_there};
use crate::errors::{AppendError, CutError, Fatal, ReadError, ReserveError, StorageError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::shared::Shared;
use crate::wal::entry::{EntryKind, offset_payload};
use crate::wal::recover::ReplayedEntry;
use crate::wal::{Lsn, NewEntry, SyncClass};

impl PartitionLog {
    /// Raises the log's start (retention, DeleteRecords): records before `offset` are gone, their segments follow when
    /// this is durable. Returns the LSN to wait for. An offset at or before the start changes nothing; one behind the
    /// log's end counts as the end.
    pub fn advance_log_start(&self, offset: Offset) -> Result<Lsn, AppendError> {
        let mut state = self.state.lock();
        if state.deleted {
            return Err(AppendError::Deleted);
        }
        let offset = offset.min(self.log_end_offset());
        if offset <= self.log_start_offset() {
            return Ok(state.log_start_lsn);
        }
        let lsn = self.log_decision(&mut state, EntryKind::LogStart, &offset_payload(offset))?;
        self.apply_log_start(&mut state, offset, lsn);
        Ok(lsn)
    }

    /// Appends an entry that changes nothing. Once it is durable, a start cannot take damage to what was durable before this
    /// call for a torn write. Returns its position; none if the disk has no room to spare.
    pub fn seal_durable(&self) -> Option<Lsn> {
        if self.shared.is_scarce() {
            return None;
        }
        let mut state = self.state.lock();
        self.log_decision(&mut state, EntryKind::LogStart, &offset_payload(self.log_start_offset())).ok()
    }

    /// Appends a cut at the log's end, which changes nothing. A replay without the log's row cannot repeat it, so the start fails
    /// instead of taking the log for empty.
    pub(crate) fn attest_row(&self) -> Result<Lsn, ReserveError> {
        let mut state = self.state.lock();
        let cut = state.cut_in_tail(self.log_end_offset());
        self.log_decision(&mut state, EntryKind::Truncate, &cut.encode())
    }

    /// Cuts the log's end: the batch that holds `offset`, and all after it, are gone. Returns when that is durable,
    /// for a follower that must not forget it (KIP-101). For slow paths: it waits for the disk.
    ///
    /// A cut into records that this replica has compacted leaves the log empty at its start offset.
    pub fn truncate_to(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), CutError> {
        self.truncate_durably(offset, now_ms)?;
        self.rebuild_transactions_if_small(now_ms);
        Ok(())
    }

    fn truncate_durably(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), CutError> {
        let _suspension = self.suspend_references()?;
        let mut checkpointer = self.shared.checkpointer.lock();
        let _swapper = self.swapper.lock();
        {
            let _writer = self.lock_segments();
            let start = self.log_start_offset();
            match offset >= start && truncation_drops_log(offset, self.compacted_end_offset()?) {
                true => _ = self.reset_as_writer(start)?,
                false => self.truncate_as_writer(offset, now_ms)?,
            }
        }
        // With its own row at once, so that no replay has to cut the files again. Should the disk be full, the next checkpoint does it.
        match checkpointer.write_one(&self.shared, self, now_ms) {
            Err(UpkeepError::Fatal(fatal)) => Err(fatal.into()),
            Ok(()) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => Ok(()),
        }
    }

    /// Marks the log as deleted and returns the LSN at which it is; its files go when that is durable.
    pub(crate) fn delete(&self) -> Result<Lsn, ReserveError> {
        let mut state = self.state.lock();
        if state.deleted {
            return Ok(state.last_lsn);
        }
        // Before the entry gets its place: no checkpoint may go past it before the files are gone.
        let not_before = self.shared.wal.appended_lsn();
        self.shared.note_deletion(self.id, not_before);
        let lsn = match self.log_decision(&mut state, EntryKind::Delete, &[]) {
            Ok(lsn) => lsn,
            Err(error) => {
                self.shared.end_deletion(self.id);
                return Err(error);
            }
        };
        state.deleted = true;
        state.recent.clear();
        state.tail.clear();
        self.shared.note_moved(std::mem::take(&mut state.tail_bytes));
        Ok(lsn)
    }

    /// Removes all files of a deleted log.
    pub(crate) fn remove_files(&self) -> Result<(), UpkeepError> {
        let _swapper = self.swapper.lock();
        let _writer = self.lock_segments();
        let _opener = self.opener.lock();
        let (opened, bytes) = {
            let mut state = self.state.lock();
            (state.opened.take(), state.segments_bytes)
        };
        // Else each would be opened only to be removed.
        let held = match self.shared.is_large(bytes) {
            true => self.shared.hold(opened.iter().flat_map(Opened::all)),
            false => Vec::new(),
        };
        drop(opened);
        self.shared.remove_directory_of(self.id)?;
        self.shared.release(held);
        Ok(())
    }

    /// Removes segments that lie before the log's start.
    pub(crate) fn prune(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        self.vouch_before_start()?;
        let _locks = (self.shared.checkpointer.lock(), self.swapper.lock());
        let Some(sizes) = self.prepare_prune(now_ms)? else { return Ok(()) };
        let writer = self.lock_segments();
        let mut removed = Vec::new();
        let mut state = self.state.lock();
        // The log's start may have been raised while the lock was released.
        let is_unchecked = self.shared.options.lacks(Mutation::PruneBeforeDurableStart);
        if !self.open_unless_deleted(&mut state, now_ms)? || !(is_unchecked || self.may_prune(&state)) {
            return Ok(());
        }
        self.take_pruned(&mut state, &sizes, now_ms, &mut removed);
        if !state.tail.is_empty() && state.roll_next && state.segments_end <= self.log_start_offset() && state.active.is_some() {
            // Its active segment goes once the records that follow lie in another.
            self.shared.note_prune(self.id, state.log_start_lsn);
        }
        // The segments' lock suspends references. It is kept only if a roll could create a file with a name that is being removed.
        let may_collide = state.active.is_none_or(|active| removed.iter().any(|segment| segment.base >= active.base));
        drop(state);
        let _writer = may_collide.then_some(writer);
        let disk = self.shared.disk.as_ref();
        let held = self.shared.hold(removed.iter());
        for segment in &removed {
            segment.remove(disk).map_err(|error| self.shared.upkeep_error("removing", segment.path(), error))?;
        }
        if !removed.is_empty() {
            let directory = self.directory();
            sync_if_there(disk, &directory).map_err(|error| self.shared.sync_error(&directory, &error))?;
        }
        drop(removed);
        self.shared.release(held);
        Ok(())
    }

    /// Opens the log, and measures the segments that will stay. Returns none if nothing may be removed now.
    fn prepare_prune(&self, now_ms: TimestampMs) -> Result<Option<SegmentSizes>, UpkeepError> {
        let mut state = self.state.lock();
        if !self.may_prune(&state) || !self.open_unless_deleted(&mut state, now_ms)? {
            return Ok(None);
        }
        let (start, opened) = (self.log_start_offset(), state.opened.as_ref().expect("just opened"));
        let removes_any = !opened.stale.is_empty() || opened.all().nth(1).is_some_and(|second| second.base <= start);
        Ok(Some(if removes_any { self.measure_segments(&mut state, start, now_ms) } else { SegmentSizes::default() }))
    }

    /// Returns whether no recovery can need the segments before the log's start. If not, the log is listed for a later try.
    fn may_prune(&self, state: &State) -> bool {
        if state.deleted || state.log_start_lsn > self.shared.durable_lsn() {
            // Deleted: all of it goes. Raised again meanwhile: that is on the list too.
            return false;
        }
        let awaits_checkpoint = state.cut || self.verifies_before_start(state);
        if awaits_checkpoint {
            self.shared.note_prune(self.id, state.log_start_lsn);
        }
        !awaits_checkpoint
    }

    fn open_unless_deleted(&self, state: &mut MutexGuard<'_, State>, now_ms: TimestampMs) -> Result<bool, UpkeepError> {
        let opened = self.ensure_open(state, now_ms);
        if state.deleted { Ok(false) } else { opened.map(|()| true).map_err(|error| self.upkeep_error(error)) }
    }

    /// What a start further on changes.
    pub(super) fn apply_log_start(&self, state: &mut State, offset: Offset, end_lsn: Lsn) {
        use std::sync::atomic::Ordering;
        self.log_start.store(offset, Ordering::Release);
        Arc::make_mut(&mut state.epochs).truncate_from_start(offset);
        state.producers.advance_log_start(offset);
        state.last_lsn = end_lsn;
        state.log_start_lsn = end_lsn;
        if self.high_watermark() < offset {
            self.note_high_watermark(offset);
        }
        self.shared.note_prune(self.id, end_lsn);
    }

    /// Cuts again where the log was cut before the crash, in numbers only: see [`Self::repeat_cut`].
    pub(super) fn replay_truncate(&self, state: &mut State, entry: &ReplayedEntry, end_lsn: Lsn) -> Result<(), StorageError> {
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        let cut = Cut::decode(&entry.payload);
        if let Some(reset) = cut.filter(|cut| cut.base == RESET && (0..OFFSET_MAX).contains(&cut.offset)) {
            self.reset_numbers(state, reset.offset, end_lsn);
            state.replayed_end = Some(Box::new(ReplayedEnd::Cut(reset)));
            return Ok(());
        }
        let cut = cut.filter(|cut| (start..=end).contains(&cut.offset));
        let cut = cut.ok_or_else(|| self.contradiction(entry, format!("a cut within {start}..={end} was expected")))?;
        if self.cut_numbers(state, cut, end_lsn) {
            state.replayed_end = Some(Box::new(ReplayedEnd::Cut(cut)));
            if cut.base == NOTHING {
                state.forget_segments();
            }
        }
        let end = state.tail.back().map_or(state.segments_end, |batch| batch.last_offset + 1);
        if end != cut.offset {
            return Err(self.contradiction(entry, format!("a cut at {} was to leave whole batches, which end at {end}", cut.offset)));
        }
        Ok(())
    }

    /// Does in the files what replayed cuts did. Only the last one: an earlier one may need what it removed.
    pub(super) fn repeat_cut(&self, state: &mut State, cut: Cut) -> Result<(), StorageError> {
        if cut.base == RESET {
            self.remove_progress().map_err(StorageError::io("resetting", &self.directory()))?;
        }
        let mut removed = self.open_for_cut(state, cut.base).map_err(|error| self.unreadable(error))?;
        self.add_missing_for(state, cut);
        removed.extend(self.cut_segments(state, cut, 0, Some(-1)).map_err(|error| self.unreadable(error))?);
        for segment in removed {
            segment.remove(self.shared.disk.as_ref()).map_err(StorageError::io("removing", segment.path()))?;
        }
        Ok(())
    }

    /// What is to be cut again cannot be read.
    pub(super) fn unreadable(&self, error: ReadError) -> StorageError {
        match error {
            ReadError::Io { path, source } => StorageError::Io { doing: "truncating", path, source },
            ReadError::Corrupt { path, position, what } => StorageError::Damaged { path, position, what },
            other => StorageError::Damaged { path: self.directory(), position: 0, what: other.to_string() },
        }
    }

    /// Finds the segments that are still there: some may be gone already, as they were to go. Returns those that begin behind `last_base`.
    /// They are left over from before the cut, and say nothing of where the others end.
    pub(super) fn open_for_cut(&self, state: &mut State, last_base: Offset) -> Result<Vec<Arc<Segment>>, ReadError> {
        if state.opened.is_some() {
            return Ok(Vec::new());
        }
        let directory = self.directory();
        let mut bases = self.segment_bases().map_err(|source| ReadError::Io { path: directory.clone(), source })?;
        let later = bases.split_off(bases.partition_point(|base| *base <= last_base));
        self.open_as_sealed(state, &bases);
        Ok(later.into_iter().map(|base| Arc::new(Segment::new(&directory, base, &self.shared.open_files))).collect())
    }

    /// Opens a closed log with these segments, of which none is active.
    pub(super) fn open_as_sealed(&self, state: &mut State, bases: &[Offset]) {
        state.active = None;
        state.opened = Some(self.opened(bases, None));
        self.shared.note_opened(self.id);
    }

    /// Reads the segments before the cut is decided and changes their files after it, both without the lock of the state.
    fn truncate_as_writer(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), CutError> {
        let mut state = self.state.lock();
        let opened = self.ensure_open(&mut state, now_ms);
        self.check_bounds(&state, offset)?;
        opened?;
        let (cut, kept) = if offset >= state.segments_end {
            (state.cut_in_tail(offset), None)
        } else {
            let opened = state.opened.clone().expect("just opened");
            let segments = Uncut { opened, active: state.active_bounds(), context: self.context(&state, now_ms) };
            let planned = MutexGuard::unlocked(&mut state, || self.plan_cut(&segments, offset));
            self.check_bounds(&state, offset)?;
            planned?
        };
        let cut = cut.not_before(self.log_start_offset());
        let lsn = self.log_decision(&mut state, EntryKind::Truncate, &cut.encode())?;
        let removed = self.apply_cut(&mut state, cut, kept, now_ms, lsn);
        let removed = removed.map_err(|error| self.shared.wal.stop(Fatal::damaged(&error)))?;
        drop(state);
        // Before anything is written over what was cut.
        self.shared.wal.sync_all()?;
        let disk = self.shared.disk.as_ref();
        for segment in &removed {
            segment.remove(disk).map_err(|error| self.stop("removing", segment, &error))?;
        }
        if !removed.is_empty() {
            let directory = self.directory();
            sync_if_there(disk, &directory).map_err(|error| self.shared.wal.stop(Fatal::io("syncing", &directory, &error)))?;
        }
        Ok(())
    }

    /// Returns a cut into the segments, and the bounds of the segment that ends the log after it, if one is left.
    fn plan_cut(&self, segments: &Uncut, offset: Offset) -> Result<(Cut, Option<Bounds>), CutError> {
        let cut = match self.find_cut(segments, offset) {
            Err(CutError::Read(error)) if is_damage(&error) => {
                self.note_damage(&error);
                self.find_cut_before_damage(segments, offset).ok_or(error)?
            }
            cut => cut?,
        };
        let cut = cut.not_before(self.log_start_offset());
        let is_kept = |segment: &&Arc<Segment>| segment.base < cut.base || segment.base == cut.base && cut.position > 0;
        let Some(last) = segments.opened.all().rfind(is_kept) else { return Ok((cut, None)) };
        Ok((cut, Some(last.bounds_after_cut(self.length_after(last, cut)?, cut.offset, &segments.context)?)))
    }

    /// The cut as a place in the segments, which replay would not find again once they have been written over.
    fn find_cut(&self, segments: &Uncut, offset: Offset) -> Result<Cut, CutError> {
        let (opened, context) = (&segments.opened, &segments.context);
        let Some((segment, next_base)) = opened.holding(offset) else {
            if offset > self.log_start_offset() {
                let what = format!("the segment that held offset {offset} is missing");
                return Err(ReadError::Corrupt { path: self.directory(), position: 0, what }.into());
            }
            return Ok(Cut { offset, base: NOTHING, position: 0 });
        };
        let view = SegmentView::of(segment, next_base, segments.active, context)?;
        let place = match view.locate(offset, context) {
            Err(SegmentError::Index) => {
                let view = self.repair_index_as_writer(&view, context)?;
                view.locate(offset, context).map_err(|error| error.into_read(&view))?
            }
            other => other.map_err(|error| error.into_read(&view))?,
        };
        let place = place.expect("the segment holds the offset");
        let (offset, base) = (place.base_offset, view.segment.base);
        let before = opened.all().take_while(|segment| segment.base < base).last().cloned();
        match before.filter(|_| place.position == 0) {
            // Nothing is left of this one, and the one before it is written on: where, replay could not tell from its file.
            Some(before) => {
                let before = SegmentView::of(before, Some(base), segments.active, context)?;
                before.segment.check_cut(before.bounds.length, offset, context)?;
                Ok(Cut { offset, base: before.segment.base, position: before.bounds.length as u32 })
            }
            None => {
                // Before it is decided: a cut that is on record and cannot be done would end every start.
                view.segment.check_cut(place.position, offset, context)?;
                Ok(Cut { offset, base, position: place.position as u32 })
            }
        }
    }

    /// Finds a cut without reading the records that it removes. `None` if the segment that would end the log is damaged before it.
    fn find_cut_before_damage(&self, segments: &Uncut, offset: Offset) -> Option<Cut> {
        if offset <= self.log_start_offset() {
            return Some(Cut { offset, base: NOTHING, position: 0 });
        }
        let ((segment, _), context) = (segments.opened.holding(offset - 1)?, &segments.context);
        let (length, mut cut) = (self.file_length(&segment).ok()?, None);
        let _ = segment.verify(0, length, length, context, segment.base, |batch| {
            if batch.last_offset + 1 == offset {
                cut = Some(Cut { offset, base: segment.base, position: (batch.position + batch.bytes) as u32 });
            }
        });
        cut
    }

    /// Cuts; returns the segments whose files are to go. Readers use the `kept` bounds while the index is cut.
    fn apply_cut(&self, state: &mut MutexGuard<'_, State>, cut: Cut, kept: Option<Bounds>, now_ms: TimestampMs, end_lsn: Lsn) -> Result<Vec<Arc<Segment>>, ReadError> {
        if !self.cut_numbers(state, cut, end_lsn) {
            return Ok(Vec::new());
        }
        // No segment is left, so this makes no file call.
        let Some(kept) = kept else { return self.cut_segments(state, cut, now_ms, None) };
        let (removed, active) = state.cut_list(cut);
        let Some(active) = active else { return Ok(removed) };
        self.continue_segment(state, active.base, kept, now_ms);
        // The log has no size until its segments are counted, so that comes before the sync.
        let sizes = self.measure_segments(state, Offset::MIN, now_ms);
        self.note_segments(state, &sizes, now_ms);
        let context = self.context(state, now_ms);
        let cut_index = || active.cut_index(kept, &context).and_then(|bounds| self.sync_cut_index(&active).map(|()| bounds));
        let bounds = MutexGuard::unlocked(state, cut_index)?;
        self.continue_segment(state, active.base, bounds, now_ms);
        self.note_segments(state, &sizes, now_ms);
        Ok(removed)
    }

    /// All of a cut that needs no file. Whether it reaches into segments.
    fn cut_numbers(&self, state: &mut State, cut: Cut, end_lsn: Lsn) -> bool {
        state.recent.clear();
        while state.tail.back().is_some_and(|batch| batch.last_offset >= cut.offset || cut.base == NOTHING) {
            let batch = state.tail.pop_back().expect("there is a last one");
            state.tail_bytes -= batch.bytes.len() as u64;
            self.shared.note_moved(batch.bytes.len() as u64);
        }
        // In a replay: the row names an empty active segment, which this cut has removed.
        let drops_active = cut.offset == state.segments_end
            && state.active.is_some_and(|active| active.base == cut.offset && (0..active.base).contains(&cut.base));
        let into_segments = cut.offset < state.segments_end || cut.base == NOTHING || drops_active;
        if into_segments {
            state.segments_end = cut.offset;
        }
        self.set_log_end(cut.offset);
        state.cut = true;
        state.last_lsn = end_lsn;
        Arc::make_mut(&mut state.epochs).truncate_from_end(cut.offset);
        state.producers.truncate_to(cut.offset);
        state.truncations = state.truncations.wrapping_add(1);
        if self.high_watermark() > cut.offset {
            self.note_high_watermark(cut.offset);
        }
        into_segments
    }

    /// Makes the segment that is cut the active one; those after it go.
    ///
    /// With `max_timestamp` the last segment need not be readable: its damage is noted, and it goes on without an index.
    pub(super) fn cut_segments(&self, state: &mut State, cut: Cut, now_ms: TimestampMs, max_timestamp: Option<TimestampMs>) -> Result<Vec<Arc<Segment>>, ReadError> {
        let (removed, active) = state.cut_list(cut);
        let Some(active) = active else { return Ok(removed) };
        let length = self.length_after(&active, cut)?;
        let context = self.context(state, now_ms);
        let expected = Bounds { length, index_length: 0, end: cut.offset, max_timestamp: -1 };
        let indexed = self.lacks_bytes(&active, length).map_or_else(|| active.cut_index(expected, &context), Err);
        let bounds = match (indexed, max_timestamp) {
            (Err(error), Some(max_timestamp)) => {
                self.tolerate(error)?;
                state.roll_next = true;
                let emptied = active.index(context.disk.as_ref()).and_then(|index| index.set_length(0));
                emptied.or_else(|error| self.tolerate(active.io(error)))?;
                Bounds { max_timestamp, ..expected }
            }
            (bounds, _) => bounds?,
        };
        self.sync_cut_index(&active)?;
        self.continue_segment(state, active.base, bounds, now_ms);
        self.note_segments(state, &SegmentSizes::default(), now_ms);
        Ok(removed)
    }

    /// Entries of what was cut must not come back after a crash, as entries of what will be written there.
    fn sync_cut_index(&self, active: &Segment) -> Result<(), ReadError> {
        match active.index(self.shared.disk.as_ref()) {
            Err(error) if cannot_be_opened(&error) => Ok(()),
            index => index.and_then(|index| index.sync()).map_err(|error| active.io(error)),
        }
    }

    /// Lets the log go on at the end of `bounds`, in the segment at `base`.
    fn continue_segment(&self, state: &mut State, base: Offset, bounds: Bounds, now_ms: TimestampMs) {
        let Bounds { length, index_length, max_timestamp, .. } = bounds;
        state.active = Some(ActiveRow { base, length, index_length, max_timestamp, first_append_ms: now_ms });
        state.index = Some(super::index::IndexBuilder::new(base, self.shared.options.index_interval_bytes, max_timestamp));
    }

    /// Returns the length of the last segment that `cut` keeps.
    fn length_after(&self, last: &Segment, cut: Cut) -> Result<u64, ReadError> {
        if cut.position > 0 && last.base == cut.base { Ok(u64::from(cut.position)) } else { self.file_length(last) }
    }

    fn file_length(&self, segment: &Segment) -> Result<u64, ReadError> {
        segment.length(self.shared.disk.as_ref())
    }

    fn take_pruned(&self, state: &mut State, sizes: &SegmentSizes, now_ms: TimestampMs, removed: &mut Vec<Arc<Segment>>) {
        let log_start = self.log_start_offset();
        let opened = state.opened.as_mut().expect("opened by the caller");
        removed.append(&mut opened.stale);
        while opened.all().nth(1).is_some_and(|second| second.base <= log_start) {
            removed.extend(opened.sealed.pop_front());
        }
        let all_gone = state.tail.is_empty() && log_start >= state.segments_end && state.roll_next;
        if all_gone && opened.sealed.len() <= 1 {
            removed.extend(opened.sealed.pop_front());
            removed.extend(opened.active.take());
            state.forget_segments();
        }
        state.unsynced.retain(|segment| !removed.iter().any(|gone| Arc::ptr_eq(gone, segment)));
        if removed.is_empty() {
            return;
        }
        self.mark_dirty(state);
        self.note_segments(state, sizes, now_ms);
    }

    /// Writes one of the log's own decisions, with the space that is kept for such.
    pub(super) fn log_decision(&self, state: &mut State, kind: EntryKind, payload: &[u8]) -> Result<Lsn, ReserveError> {
        self.mark_dirty(state);
        let entry = NewEntry {
            kind,
            log: self.id,
            now_ms: 0,
            payload_bytes: payload.len(),
            class: SyncClass::Commit,
            privileged: true,
            lies_at: None,
        };
        let reserved = self.shared.wal.reserve(&entry)?;
        let lsn = self.shared.wal.write(reserved, &entry, payload, |_| {}).end_lsn;
        state.last_lsn = lsn;
        Ok(lsn)
    }

    fn check_bounds(&self, state: &State, offset: Offset) -> Result<(), CutError> {
        if state.deleted {
            return Err(CutError::Deleted);
        }
        let (log_start_offset, log_end_offset) = (self.log_start_offset(), self.log_end_offset());
        if offset < log_start_offset || offset > log_end_offset {
            return Err(CutError::OffsetOutOfRange { offset, log_start_offset, log_end_offset });
        }
        Ok(())
    }

    pub(super) fn stop(&self, doing: &str, segment: &Segment, error: &std::io::Error) -> Fatal {
        self.shared.wal.stop(Fatal::io(doing, segment.path(), error))
    }
}

impl State {
    /// Returns the cut at an offset that is in no segment.
    fn cut_in_tail(&self, offset: Offset) -> Cut {
        let cut_batch = self.tail.iter().find(|batch| batch.last_offset >= offset);
        Cut {
            offset: cut_batch.map_or(offset, |batch| batch.base_offset),
            base: self.active.map_or(-1, |active| active.base),
            position: self.active.map_or(0, |active| active.length as u32),
        }
    }

    /// Cuts the list of segments. Returns those whose files are to go, and the new active one.
    fn cut_list(&mut self, cut: Cut) -> (Vec<Arc<Segment>>, Option<Arc<Segment>>) {
        let opened = self.opened.as_mut().expect("opened by the caller");
        let mut segments: Vec<_> = opened.sealed.drain(..).chain(opened.active.take()).collect();
        let kept = segments.partition_point(|segment| segment.base <= cut.base);
        let mut removed = segments.split_off(kept);
        self.segments_end = cut.offset;
        self.forget_segments();
        if cut.position == 0 && segments.last().is_some_and(|last| last.base == cut.base) {
            removed.extend(segments.pop());
        }
        self.unsynced.retain(|segment| !removed.iter().any(|gone| Arc::ptr_eq(gone, segment)));
        let last = segments.pop();
        let opened = self.opened.as_mut().expect("opened by the caller");
        opened.sealed = segments.into();
        let Some(last) = last else { return (removed, None) };
        // A fresh view of the file: what was known of it as a sealed one no longer holds.
        last.supersede();
        let active = Arc::new(last.anew());
        self.unsynced.retain(|segment| !Arc::ptr_eq(segment, &last));
        self.unsynced.push(Arc::clone(&active));
        self.opened.as_mut().expect("opened by the caller").active = Some(Arc::clone(&active));
        (removed, Some(active))
    }
}

/// The segments in which a cut is looked for. The segments' lock and the checkpoint's keep them as they are.
struct Uncut {
    opened: Opened,
    active: Option<Bounds>,
    context: ReadContext,
}

/// Where a log was cut: the payload of its entry, all of which the entry's checksum covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cut {
    /// The log's new end.
    pub(super) offset: Offset,
    /// The segment that holds the new end, −1 if that is only in the tail, [`NOTHING`], or [`RESET`].
    pub(super) base: Offset,
    /// Where in it the new end lies.
    pub(super) position: u32,
}

/// In place of a base offset: no batch is left.
const NOTHING: Offset = -2;
/// In place of a base offset: no batch is left, and the log begins at its new end too, wherever it was.
pub(super) const RESET: Offset = -3;

impl Cut {
    /// A batch that began before the log's start goes whole, and leaves a gap: what is before it goes too, as nobody
    /// can read it, and the log begins anew where it starts.
    fn not_before(self, log_start: Offset) -> Self {
        if self.offset >= log_start { self } else { Cut { offset: log_start, base: NOTHING, position: 0 } }
    }

    pub(super) fn encode(self) -> [u8; 20] {
        let mut bytes = [0; 20];
        bytes[0..8].copy_from_slice(&self.offset.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.base.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.position.to_le_bytes());
        bytes
    }

    fn decode(payload: &[u8]) -> Option<Self> {
        let payload: &[u8; 20] = payload.try_into().ok()?;
        Some(Cut {
            offset: i64::from_le_bytes(payload[0..8].try_into().ok()?),
            base: i64::from_le_bytes(payload[8..16].try_into().ok()?),
            position: u32::from_le_bytes(payload[16..20].try_into().ok()?),
        })
    }
}

/// Segments to be removed when something is durable.
#[derive(Debug, Clone)]
pub(crate) struct Prune {
    pub(crate) log: chronik_state::ids::LogId,
    pub(crate) lsn: Lsn,
}

impl Shared {
    /// Where the files of a log lie.
    pub(crate) fn directory_of(&self, log: chronik_state::ids::LogId) -> PathBuf {
        self.options.data_directory.join("topics").join(log.topic.to_string()).join(log.partition.to_string())
    }
}
