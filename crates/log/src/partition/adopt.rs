//! Recovery of references: their batches are found in the segments, or the log ends before them.
//!
//! Replay goes by numbers first. Only the last entry that says where the segments end is carried out in the files.

use std::io;
use std::path::PathBuf;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::damage::is_file_lost;
use rustc_hash::FxHashSet;

use super::cut::Cut;
use super::{PartitionLog, Segment, State};
use crate::batch::{BatchView, total_bytes};
use crate::disk::{FileHandle, OpenMode, cannot_be_opened, is_bad_sector};
use crate::errors::{ReserveError, StorageError};
use crate::mutation::Mutation;
use crate::wal::Lsn;
use crate::wal::entry::EntryKind;
use crate::wal::recover::ReplayedEntry;
use crate::wal::reference::Reference;

/// The bytes after a verified batch that are read with it.
const PREFETCH_BYTES: u64 = 1 << 20;

/// The last replayed entry that says where the segments of a log end.
#[derive(Debug, Clone, Copy)]
pub(super) enum ReplayedEnd {
    Cut(Cut),
    Reference(ReferredEnd),
}

/// The active segment as the last replayed reference left it.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReferredEnd {
    cut: Cut,
    first_append_ms: TimestampMs,
    /// No batch of the segment is newer.
    max_timestamp: TimestampMs,
}

/// Memory and knowledge that the verifications of one start share.
#[derive(Default)]
pub(crate) struct Verifier {
    /// The last batch was written at least in part, and is not intact. It may have been acknowledged.
    pub(crate) has_found_damage: bool,
    buffer: Vec<u8>,
    synced: FxHashSet<PathBuf>,
}

impl PartitionLog {
    /// Whether the segment holds the batch of a reference, and the tail before it. They are durable then.
    ///
    /// Also true if the file has lost more than a crash can take, or cannot be read. The batch may have been acknowledged, so it counts as damaged.
    pub(crate) fn verify_reference(
        &self,
        entry: &ReplayedEntry,
        verifier: &mut Verifier,
    ) -> Result<bool, StorageError> {
        let Reference { header, place } = self.decode_reference(entry)?;
        let lacks = |mutation| self.shared.options.lacks(mutation);
        let segment = Segment::new(&self.directory(), place.base, &self.shared.open_files);
        let failed = |error| StorageError::io("verifying", segment.path())(error);
        let is_first = !verifier.synced.contains(segment.path());
        let file = self.open_synced(&segment, verifier).map_err(failed)?;

        let state = self.state.lock();
        let tail = state.tail.iter().filter(|batch| batch.base_offset >= place.base);
        let tail_bytes: usize = tail.clone().map(|batch| batch.bytes.len()).sum();
        let batch_bytes = total_bytes(&header).map_err(|error| self.contradiction(entry, error.to_string()))?;
        let end = u64::from(place.end);
        let Some(start) = end.checked_sub((tail_bytes + batch_bytes) as u64) else {
            return Err(self.contradiction(entry, format!("its batch cannot end at byte {end} of a segment")));
        };
        // The disk may be full, and the entry that discards a torn reference needs space. A failure only leaves it reserved.
        let _ = file.as_ref().filter(|_| is_first).map(|file| file.unreserve());
        let length = file.as_ref().map(|file| file.length()).transpose().map_err(failed)?;
        verifier.has_found_damage = length > Some(end - batch_bytes as u64);
        let Some(file) = file.filter(|_| length >= Some(end)) else { return Ok(is_file_lost(length, start)) };
        verifier.buffer.resize(tail_bytes + batch_bytes, 0);
        if !file.is_cached(start, end - start) {
            // The next references of the log lie behind this one.
            super::page_cache::prefetch(file.as_ref(), start..length.unwrap_or(end).min(end + PREFETCH_BYTES));
        }
        match file.read_at(&mut verifier.buffer, start) {
            Err(error) if is_bad_sector(&error) => {
                self.note_damage(&segment.io(error));
                return Ok(true);
            }
            read => read.map_err(failed)?,
        };

        let (mut before, batch) = verifier.buffer.split_at(tail_bytes);
        let has_tail = { tail }.all(|expected| before.split_off(..expected.bytes.len()) == Some(&expected.bytes));
        // After a cut, or a torn reference, another whole batch may lie at this place.
        let is_same = batch.starts_with(&header) || lacks(Mutation::ReusedSpaceUnchecked);
        let is_whole =
            BatchView::parse(batch).and_then(BatchView::verify).is_ok() || lacks(Mutation::ReferencesUnchecked);
        let is_intact = (has_tail || lacks(Mutation::TailUnchecked)) && is_same && is_whole;
        verifier.has_found_damage = !is_intact && batch.iter().any(|byte| *byte != 0);
        Ok(is_intact)
    }

    /// Writes down that the log's entries from `lsn` on do not count: later blocks will vouch for all references before them.
    pub(crate) fn discard_from(&self, lsn: Lsn) -> Result<(), ReserveError> {
        self.log_decision(&mut self.state.lock(), EntryKind::Discard, &lsn.to_le_bytes()).map(drop)
    }

    /// Takes in the batch that a reference speaks of: it and all before it lie in segments.
    pub(super) fn replay_reference(
        &self,
        state: &mut State,
        entry: &ReplayedEntry,
        end_lsn: Lsn,
    ) -> Result<(), StorageError> {
        let Reference { header, place } = self.decode_reference(entry)?;
        let batch = BatchView::of_header(&header).expect("the reference was decoded");
        self.check_replayed(state, entry, &batch)?;
        let offset = batch.last_offset() + 1;
        self.note_replayed(state, entry, &batch, end_lsn);
        let (first_append_ms, max_timestamp) =
            state.replayed_times(place.base).unwrap_or((entry.header.appended_ms, -1));
        let times = state.tail.drain(..).map(|earlier| earlier.max_timestamp).chain([batch.max_timestamp()]);
        let max_timestamp = times.fold(max_timestamp, TimestampMs::max);
        self.shared.note_moved(std::mem::take(&mut state.tail_bytes));
        state.segments_end = offset;
        state.referring.last_lsn = end_lsn;
        let cut = Cut { offset, base: place.base, position: place.end };
        state.replayed_end =
            Some(Box::new(ReplayedEnd::Reference(ReferredEnd { cut, first_append_ms, max_timestamp })));
        Ok(())
    }

    /// Notes the newest timestamp of omitted batches that lie before the reference which was just replayed.
    pub(crate) fn note_omitted_before_reference(&self, max_timestamp: TimestampMs) {
        if let Some(ReplayedEnd::Reference(end)) = self.state.lock().replayed_end.as_deref_mut() {
            end.max_timestamp = end.max_timestamp.max(max_timestamp);
        }
    }

    /// Finds the segments up to the last batch that a reference spoke of. They may be gone, if the log begins behind them.
    pub(super) fn adopt_segments(&self, state: &mut State, end: ReferredEnd) -> Result<(), StorageError> {
        let later = self.open_for_cut(state, end.cut.base).map_err(|error| self.unreadable(error))?;
        self.add_missing_for(state, end.cut);
        let opened = state.opened.as_mut().expect("just opened");
        let is_there = opened.sealed.iter().any(|segment| segment.base == end.cut.base);
        let mut removed = if is_there {
            self.cut_segments(state, end.cut, end.first_append_ms, Some(end.max_timestamp))
                .map_err(|error| self.unreadable(error))?
        } else {
            let gone = opened.stale.drain(..).chain(opened.sealed.drain(..)).collect();
            state.forget_segments();
            gone
        };
        removed.extend(later);
        for segment in removed {
            segment.remove(self.shared.disk.as_ref()).map_err(StorageError::io("removing", segment.path()))?;
        }
        Ok(())
    }

    fn decode_reference(&self, entry: &ReplayedEntry) -> Result<Reference, StorageError> {
        Reference::decode(&entry.payload)
            .ok_or_else(|| self.contradiction(entry, "expected a batch and its place".to_owned()))
    }

    /// None if the file is missing, or cannot be opened.
    fn open_synced(&self, segment: &Segment, verifier: &mut Verifier) -> io::Result<Option<FileHandle>> {
        let file = match self.shared.disk.open(segment.path(), OpenMode::Existing) {
            Err(error) if cannot_be_opened(&error) => return Ok(None),
            file => file?,
        };
        // After a kill the bytes may be in the page cache only.
        if verifier.synced.insert(segment.path().to_owned()) && !self.shared.options.lacks(Mutation::VerifiedUnsynced) {
            file.sync()?;
        }
        Ok(Some(file))
    }
}

impl State {
    /// The time of the first append to a segment and its newest timestamp, if replay has met that segment before.
    fn replayed_times(&self, base: Offset) -> Option<(TimestampMs, TimestampMs)> {
        match self.replayed_end.as_deref() {
            Some(ReplayedEnd::Reference(end)) if end.cut.base == base => Some((end.first_append_ms, end.max_timestamp)),
            _ => self
                .active
                .filter(|active| active.base == base)
                .map(|active| (active.first_append_ms, active.max_timestamp)),
        }
    }
}
