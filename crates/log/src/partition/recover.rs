//! A log's row in the checkpoint: taking it, starting from it, and what the write-ahead log adds to it.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{OFFSET_MAX, Offset, TimestampMs};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::producers::{AbortedFile, Producers};
use rustc_hash::FxHashSet;

use super::adopt::ReplayedEnd;
use super::segment::Segment;
use super::transactions::ProducerEntry;
use super::{LogConfig, PartitionLog, State, TailBatch};
use crate::batch::BatchView;
use crate::checkpoint::Row;
use crate::disk::{Disk, sync_if_there};
use crate::errors::{Fatal, ReadError, StorageError, UpkeepError};
use crate::partition::shared::Shared;
use crate::wal::Lsn;
use crate::wal::entry::{COUNT_MAX, EntryKind, read_offset_payload};
use crate::wal::recover::ReplayedEntry;

impl PartitionLog {
    /// The log as its row describes it. Its files are not touched.
    pub(crate) fn from_row(row: &Row, producer_changes: &[Vec<u8>], shared: Arc<Shared>) -> Result<Arc<Self>, String> {
        check_numbers(row)?;
        let log = PartitionLog::new(row.log, LogConfig::untold(), shared);
        let epochs = LeaderEpochs::restore(&row.epochs).map_err(|error| error.to_string())?;
        if epochs.latest().is_some_and(|latest| latest.start_offset > row.log_end) {
            return Err("a leader epoch begins behind its end".to_owned());
        }
        let mut producers = Producers::restore_with_changes(&row.producers, producer_changes).map_err(|error| error.to_string())?;
        producers.mark_stored();
        log.has_transactions.store(producers.aborted_index().is_some(), Ordering::Release);
        log.log_start.store(row.log_start, Ordering::Release);
        log.log_end.store(row.log_end, Ordering::Release);
        log.high_watermark.store(row.high_watermark, Ordering::Release);
        {
            let mut state = log.state.lock();
            state.epochs = Arc::new(epochs);
            state.producers = producers;
            log.count_producers(&mut state);
            state.aborted_files_checksum = super::aborted::checksum_of(&state.aborted_files());
            state.row_lsn = row.lsn;
            state.last_lsn = row.lsn;
            state.segments_end = row.log_end;
            state.segments_bytes = row.bytes;
            state.oldest_max_timestamp = row.oldest_max_timestamp;
            state.active = row.active;
        }
        Ok(log)
    }

    /// Does again what the write-ahead log says was done. Entries that the row already knows are passed over.
    pub(crate) fn replay(&self, entry: ReplayedEntry) -> Result<(), StorageError> {
        let mut state = self.state.lock();
        if entry.header.lsn < state.row_lsn {
            return Ok(());
        }
        self.mark_dirty(&mut state);
        let end_lsn = entry.header.end_lsn();
        match entry.header.kind {
            EntryKind::Batch => self.replay_batch(&mut state, entry, end_lsn)?,
            EntryKind::LogStart => self.replay_log_start(&mut state, &entry, end_lsn)?,
            EntryKind::Truncate => self.replay_truncate(&mut state, &entry, end_lsn)?,
            EntryKind::Reference => self.replay_reference(&mut state, &entry, end_lsn)?,
            EntryKind::Delete | EntryKind::Discard => unreachable!("these entries decide which others are replayed"),
        }
        Ok(())
    }

    /// Replays a batch that the row does not know, without adding it to the tail. Returns its newest timestamp.
    pub(crate) fn replay_omitted(&self, entry: &ReplayedEntry) -> Result<TimestampMs, StorageError> {
        let batch = BatchView::parse(&entry.payload).map_err(|error| self.contradiction(entry, error.to_string()))?;
        let mut state = self.state.lock();
        self.mark_dirty(&mut state);
        self.check_replayed(&mut state, entry, &batch)?;
        self.note_replayed(&mut state, entry, &batch, entry.header.end_lsn());
        Ok(batch.max_timestamp())
    }

    /// Adds such a batch to the tail.
    pub(crate) fn restore_omitted(&self, entry: &ReplayedEntry) -> Result<(), StorageError> {
        let batch = BatchView::parse(&entry.payload).map_err(|error| self.contradiction(entry, error.to_string()))?;
        let mut state = self.state.lock();
        let batch = replayed(&state, entry, &batch, entry.header.end_lsn());
        self.push_tail(&mut state, batch);
        Ok(())
    }

    /// Moves the batches that are restored so far to segments, and frees their memory.
    pub(crate) fn move_restored(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let _writer = self.lock_segments();
        let moved = self.move_tail(OFFSET_MAX, u64::MAX, now_ms, false);
        let mut state = self.state.lock();
        state.recent = Default::default();
        state.tail.shrink_to_fit();
        moved.map(drop)
    }

    /// True if the log's row was taken after the entry at `lsn`.
    pub(crate) fn knows(&self, lsn: Lsn) -> bool {
        lsn < self.state.lock().row_lsn
    }

    /// Part of it is in files that the checkpoint knows.
    pub(crate) fn needs_files(&self) -> bool {
        let state = self.state.lock();
        state.active.is_some() && self.log_start_offset() < state.segments_end
    }

    /// After everything has been replayed: puts the high watermark within what the log holds, and cuts the files where the log was cut.
    pub(crate) fn finish_replay(&self) -> Result<(), StorageError> {
        let bounded = self.high_watermark().min(self.log_end_offset()).max(self.log_start_offset());
        self.high_watermark.store(bounded, Ordering::Release);
        let mut state = self.state.lock();
        match state.replayed_end.take().map(|end| *end) {
            Some(ReplayedEnd::Reference(end)) => self.adopt_segments(&mut state, end)?,
            Some(ReplayedEnd::Cut(cut)) => self.repeat_cut(&mut state, cut)?,
            None => {}
        }
        if state.active.is_none() && self.log_start_offset() < state.segments_end {
            let what = "records of it should be in segments, and there are none".to_owned();
            return Err(StorageError::Damaged { path: self.directory(), position: 0, what });
        }
        Ok(())
    }

    /// Says what the log looks like now, moves its tail to segments that far, and says what has to be synced before the row is
    /// true. Appends go on meanwhile, and belong to the next row. With `may_update` the row may rely on the previous one.
    pub(crate) fn capture(&self, may_update: bool, now_ms: TimestampMs) -> Result<Captured, UpkeepError> {
        // With this row, replay no longer repeats the deletion of an earlier log with this id, so its removal has to be durable.
        let follows_removal = self.shared.lists.lock().removed.contains_key(&self.id);
        let _writer = self.lock_segments();
        self.write_aborted_files();
        let (row, aborted_files) = {
            let mut state = self.state.lock();
            state.dirty = false;
            (self.take_row(&mut state, may_update), state.changed_aborted_files())
        };
        let moved = self.move_tail(row.log_end, u64::MAX, now_ms, false);
        let mut state = self.state.lock();
        moved.inspect_err(|_| {
            state.producers.mark_all_changed();
            self.mark_dirty(&mut state);
        })?;
        if state.deleted {
            return Ok(Captured::default());
        }
        let row = Row { bytes: state.segments_bytes, oldest_max_timestamp: state.oldest_max_timestamp, active: state.active, ..row };
        let mut unsynced = self.unsynced(&state);
        if follows_removal {
            unsynced.directory = Some(self.directory());
        }
        Ok(Captured { row: Some(row), aborted_files, cut: std::mem::take(&mut state.cut), ..unsynced })
    }

    /// The files to be synced before the segments survive a power cut as they are.
    pub(super) fn unsynced(&self, state: &State) -> Captured {
        let active = state.opened.as_ref().and_then(|opened| opened.active.as_ref()).filter(|active| !active.is_named());
        let segments: Vec<_> = state.unsynced.iter().chain(active).cloned().collect();
        let directory = segments.iter().any(|segment| !segment.is_named()).then(|| self.directory());
        Captured { segments, directory, ..Captured::default() }
    }

    /// Notes that what was captured is durable.
    pub(crate) fn settle(&self, captured: &Captured) {
        let synced: FxHashSet<_> = captured.segments.iter().map(Arc::as_ptr).collect();
        self.state.lock().unsynced.retain(|segment| !synced.contains(&Arc::as_ptr(segment)) || segment.may_be_unsynced());
        if let Some(kept) = &captured.aborted_files {
            self.remove_other_aborted_files(kept);
        }
    }

    /// Takes back a capture whose row was not written; also where the capture itself failed. One row too many does no harm.
    pub(crate) fn give_back(&self, captured: Captured) {
        let mut state = self.state.lock();
        state.cut |= captured.cut;
        state.producers.mark_all_changed();
        state.dirty = false;
        self.mark_dirty(&mut state);
    }

    fn take_row(&self, state: &mut State, may_update: bool) -> Row {
        let changes = if may_update { state.producers.changes() } else { None };
        state.producers.mark_stored();
        self.count_producers(state);
        Row {
            log: self.id,
            // Nothing of this log can get a place in the write-ahead log while its state is locked.
            lsn: self.shared.wal.appended_lsn(),
            log_start: self.log_start_offset(),
            log_end: self.log_end_offset(),
            high_watermark: self.high_watermark(),
            bytes: state.segments_bytes,
            oldest_max_timestamp: state.oldest_max_timestamp,
            active: state.active,
            epochs: state.epochs.snapshot(),
            is_update: changes.is_some(),
            producers: changes.unwrap_or_else(|| state.producers.snapshot()),
        }
    }

    fn replay_batch(&self, state: &mut State, entry: ReplayedEntry, end_lsn: u64) -> Result<(), StorageError> {
        let batch = BatchView::parse(&entry.payload).map_err(|error| self.contradiction(&entry, error.to_string()))?;
        self.check_replayed(state, &entry, &batch)?;
        let tail_batch = replayed(state, &entry, &batch, end_lsn);
        self.take_in(state, tail_batch, batch.leader_epoch(), ProducerEntry::of(&batch));
        Ok(())
    }

    /// Notes a replayed batch that lies in a segment.
    pub(super) fn note_replayed(&self, state: &mut State, entry: &ReplayedEntry, batch: &BatchView<'_>, end_lsn: Lsn) {
        let noted = replayed(state, entry, batch, end_lsn);
        self.note_batch(state, &noted, batch.leader_epoch(), ProducerEntry::of(batch));
    }

    /// Whether the batch follows what the log has.
    pub(super) fn check_replayed(&self, state: &mut State, entry: &ReplayedEntry, batch: &BatchView<'_>) -> Result<(), StorageError> {
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        // The first batch of a log that was reset may begin before it (KAFKA-6975).
        let is_reset = start == end && state.tail.is_empty() && state.active.is_none();
        let straddles = is_reset && (batch.base_offset()..=batch.last_offset()).contains(&start);
        let possible = batch.base_offset() >= 0 && batch.last_offset() < OFFSET_MAX;
        if !(batch.base_offset() == end || straddles) || !possible {
            let found = format!("{} to {}", batch.base_offset(), batch.last_offset());
            return Err(self.contradiction(entry, format!("expected a batch with offsets from {end} on, found {found}")));
        }
        // Epochs that had begun when the row was taken, and in which nothing was written.
        if state.epochs.latest().is_some_and(|latest| latest.start_offset >= end) {
            Arc::make_mut(&mut state.epochs).truncate_from_end(end);
        }
        if let Some(latest) = state.epochs.latest().filter(|latest| latest.epoch > batch.leader_epoch()) {
            let found = batch.leader_epoch();
            return Err(self.contradiction(entry, format!("leader epoch {found} follows {}", latest.epoch)));
        }
        Ok(())
    }

    fn replay_log_start(&self, state: &mut State, entry: &ReplayedEntry, end_lsn: u64) -> Result<(), StorageError> {
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        let offset = read_offset_payload(&entry.payload).filter(|offset| (start..=end).contains(offset));
        let offset = offset.ok_or_else(|| self.contradiction(entry, format!("expected a new start offset within {start}..={end}")))?;
        self.apply_log_start(state, offset, end_lsn);
        Ok(())
    }

    /// What the write-ahead log says to do cannot have been done to this log.
    pub(super) fn contradiction(&self, entry: &ReplayedEntry, what: String) -> StorageError {
        let path = self.shared.options.wal_path();
        let log = self.directory();
        let what = format!("the entry at log position {} contradicts those before it: {what} in {}", entry.header.lsn, log.display());
        StorageError::Damaged { path, position: 0, what }
    }

    pub(super) fn upkeep_error(&self, error: ReadError) -> UpkeepError {
        match error {
            ReadError::Io { path, source } => self.shared.upkeep_error("opening", &path, source),
            other => {
                // The next start mends it, if another replica has the records. Without the list it is found again.
                self.note_damage(&other);
                let _ = self.shared.damages.save(self.shared.disk.as_ref(), &self.shared.options.data_directory);
                self.shared.wal.stop(Fatal::damaged(&other)).into()
            }
        }
    }
}

/// A batch as its entry describes it.
fn replayed(state: &State, entry: &ReplayedEntry, batch: &BatchView<'_>, end_lsn: Lsn) -> TailBatch {
    TailBatch {
        base_offset: batch.base_offset(),
        last_offset: batch.last_offset(),
        max_timestamp: batch.max_timestamp(),
        appended_ms: entry.header.appended_ms,
        end_lsn,
        bytes: entry.payload.clone(),
        position: state.next_position(),
    }
}

/// No log is larger.
const BYTES_MAX: u64 = COUNT_MAX / 2;

/// Its checksum says that a row is as it was written, not that it was written by us.
fn check_numbers(row: &Row) -> Result<(), String> {
    let in_order = 0 <= row.log_start && row.log_start <= row.log_end && row.log_end <= OFFSET_MAX && row.high_watermark <= row.log_end;
    let active_fits = row.active.is_none_or(|active| 0 <= active.base && active.base <= row.log_end);
    // Everything is in segments when a row is taken.
    let has_segment = match row.active {
        Some(active) => active.length > 0 || active.base == row.log_end,
        None => row.log_start == row.log_end,
    };
    if !in_order || !active_fits || !has_segment {
        return Err("its offsets contradict each other".to_owned());
    }
    let active_bytes = row.active.map_or(0, |active| active.length.max(active.index_length));
    match row.bytes.max(active_bytes) {
        // Half of it is left for what is yet to come.
        ..=BYTES_MAX => Ok(()),
        bytes => Err(format!("impossible total size of its segments: {bytes} bytes")),
    }
}

/// The base offset that a segment's file is called by, with all its zeros.
pub(super) fn base_of(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(".log").filter(|digits| digits.len() == 20 && digits.bytes().all(|digit| digit.is_ascii_digit()))?;
    digits.parse().ok().filter(|base| *base < OFFSET_MAX)
}

impl State {
    pub(super) fn forget_segments(&mut self) {
        self.active = None;
        self.first_timestamp = None;
        self.index = None;
        self.segments_bytes = 0;
        self.oldest_max_timestamp = -1;
    }
}

/// A log's row, and what has to be synced before it is true.
#[derive(Default)]
pub(crate) struct Captured {
    /// None for a log that has been deleted.
    pub(crate) row: Option<Row>,
    segments: Vec<Arc<Segment>>,
    directory: Option<PathBuf>,
    cut: bool,
    /// The files of the aborted index that the row names, if they have changed.
    aborted_files: Option<Vec<AbortedFile>>,
}

/// Syncs all that the rows of `captured` speak of: files first, then the directories that name them, innermost first.
pub(crate) fn sync_captured<'a>(captured: impl Iterator<Item = &'a Captured> + Clone, shared: &Shared) -> Result<(), UpkeepError> {
    let disk = shared.disk.as_ref();
    let segments: Vec<_> = captured.clone().flat_map(|captured| &captured.segments).collect();
    write_back(&segments, disk);
    let synced = disk.for_each(segments.len(), &|index| shared.sync_beside_rounds(segments[index]));
    synced.map_err(|(index, error)| shared.sync_error(segments[index].path(), &error))?;
    shared.wal.check()?;
    let mut directories: Vec<_> = captured.clone().filter_map(|captured| captured.directory.clone()).collect();
    for _partition_topic_all in 0..3 {
        directories.sort_unstable();
        directories.dedup();
        let synced = disk.for_each(directories.len(), &|index| sync_if_there(disk, &directories[index]));
        synced.map_err(|(index, error)| shared.sync_error(&directories[index], &error))?;
        directories.iter_mut().for_each(|directory| {
            directory.pop();
        });
    }
    captured.flat_map(|captured| &captured.segments).for_each(|segment| segment.note_named());
    Ok(())
}

/// Gives the disk the records of all segments before the first of them is synced. One commit of the file system's journal
/// then covers them all, where each sync would otherwise cause its own.
fn write_back(segments: &[&Arc<Segment>], disk: &dyn Disk) {
    if segments.len() < 2 {
        return;
    }
    // The sync of a round would wait for this writeback.
    let without_rounds = segments.iter().filter(|segment| segment.space_end() == 0);
    let files: Vec<_> = without_rounds.filter_map(|segment| segment.open_data()).filter(|file| file.dirty_bytes() > 0).collect();
    // The syncs report a failed writeback.
    let _ = disk.for_each(files.len(), &|index| {
        files[index].start_writeback(u64::MAX);
        files[index].await_writeback();
        Ok(())
    });
}
