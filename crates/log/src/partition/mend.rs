//! Damaged batches are written anew from what another replica has.
//!
//! Below the high watermark every replica holds the same batches, byte for byte, unless the log is compacted (`compact/copy.rs`).
//! So the batch that another replica has at an offset fits exactly
//! where the damaged one lies. It is verified first and then written over the damage: nothing is cut, deleted or moved, and a crash in between
//! leaves a batch that is damaged, as it was before.
//!
//! ```text
//!   segment   │ batch 0..9 │ batch 10..19 │ ▒▒▒▒▒▒▒▒▒▒▒▒ │ batch 30..39 │
//!                                          ▲ place: byte position, offset 20
//! ```

use std::io::{self, IoSlice};
use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};

use super::files::retry_replaced;
use super::recover::base_of;
use super::segment::{ReadContext, Segment};
use super::{Opened, PartitionLog};
use crate::batch::{ValidBatch, batches};
use crate::disk::is_bad_sector;
use crate::errors::{Fatal, ReadError, UpkeepError};

/// Where a batch of a segment begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// First offset of the segment.
    pub base: Offset,
    /// First offset of the batch.
    pub offset: Offset,
    /// In bytes.
    pub(crate) position: u64,
}

impl Place {
    /// The first batch of the segment that begins at `base`.
    pub fn start_of(base: Offset) -> Self {
        Place { base, offset: base, position: 0 }
    }
}

/// Result of checking some of a segment's batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked {
    /// The batch that should begin there is damaged.
    Damaged(Place),
    /// All that was looked at is as it was written; the rest begins there.
    Until(Place),
    /// So is all up to the segment's end, or the segment is gone.
    Whole,
}

/// Why a damaged batch was not mended. The log is as it was.
#[derive(Debug, thiserror::Error)]
pub enum MendError {
    /// What was given does not fit.
    #[error("the records of the other replica do not fit in the place of the damaged ones")]
    Unlike,
    /// The log was cut, and written again, since the damage was found.
    #[error("no batch begins at the damaged position any more")]
    Moved,
    /// The segment has to be copied, which is not possible now.
    #[error(transparent)]
    Postponed(super::CompactError),
    /// The segment cannot be written.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// See [`Fatal`].
    #[error(transparent)]
    Fatal(#[from] Fatal),
}

/// A segment and how far it should go.
pub(super) struct Extent {
    pub(super) segment: Arc<Segment>,
    /// One past its last offset.
    pub(super) end: Offset,
    pub(super) length: u64,
    pub(super) is_sealed: bool,
    pub(super) context: ReadContext,
}

impl PartitionLog {
    /// Whether records of this log are damaged that another replica may have.
    pub fn is_damaged(&self) -> bool {
        self.shared.damages.is_damaged(self.id)
    }

    /// Whether records of this log are damaged, be they anywhere else or not.
    pub fn has_damage(&self) -> bool {
        self.shared.damages.has(self.id)
    }

    /// Verifies batches from `place` on, about `bytes_max` bytes of them.
    ///
    /// # Errors
    /// What keeps the segment from being read at all.
    pub fn check(&self, place: Place, bytes_max: u64, now_ms: TimestampMs) -> Result<Checked, ReadError> {
        retry_replaced(|| self.check_once(place, bytes_max, now_ms))
    }

    /// Verifies the `copy` of a read at `offset`, and returns the offset of its first damaged batch. Reads trust a recent
    /// verification; after damage they repeat it.
    pub fn verify_copy(&self, copy: &[u8], offset: Offset, now_ms: TimestampMs) -> Result<(), Offset> {
        let mut next_offset = offset;
        for batch in batches(copy) {
            // A batch's checksum leaves out its base offset and its epoch. The first batch may begin before the read.
            let is_in_place = |valid: &ValidBatch<'_>| {
                let base_offset = valid.base_offset();
                let follows = base_offset == next_offset
                    || (next_offset == offset && (base_offset..=valid.last_offset()).contains(&offset));
                follows && self.epoch_at(base_offset).is_none_or(|epoch| epoch == valid.leader_epoch())
            };
            let Some(valid) = batch.and_then(|batch| batch.verify()).ok().filter(is_in_place) else {
                self.note_damaged_batch(next_offset, now_ms);
                return Err(next_offset);
            };
            next_offset = valid.last_offset() + 1;
        }
        Ok(())
    }

    fn note_damaged_batch(&self, offset: Offset, now_ms: TimestampMs) {
        let base = self.segments(now_ms).unwrap_or_default().into_iter().rfind(|base| *base <= offset);
        if let Some(extent) = base.and_then(|base| self.extent(base, now_ms).ok()?) {
            extent.segment.forget_verification();
            self.shared.damages.note(self.id, extent.segment.base);
        }
    }

    fn check_once(&self, place: Place, bytes_max: u64, now_ms: TimestampMs) -> Result<Checked, ReadError> {
        let Some(extent) = self.extent(place.base, now_ms)? else { return Ok(Checked::Whole) };
        if place.position > extent.length {
            return Ok(Checked::Until(Place::start_of(place.base)));
        }
        let mut next = place;
        let stop = place.position.saturating_add(bytes_max.max(1)).min(extent.length);
        let verified =
            extent.segment.verify(place.position, stop, extent.length, &extent.context, place.offset, |batch| {
                next = Place { position: batch.position + batch.bytes, offset: batch.last_offset + 1, ..place };
            });
        let is_damaged = match verified {
            Ok(_) if next.position < extent.length => return Ok(Checked::Until(next)),
            Ok(_) => next.offset < extent.end,
            Err(error) if is_damage(&error) => true,
            Err(error) => return Err(error),
        };
        // Compaction or a truncation may have moved the batches since the place was found.
        let has_moved = || extent.segment.check_cut(place.position, place.offset, &extent.context).is_err();
        if is_damaged && next == place && place.position > 0 && has_moved() {
            return Ok(Checked::Until(Place::start_of(place.base)));
        }
        // It may have been removed, or cut, while it was read.
        let is_there = is_damaged && self.has(&extent);
        Ok(if is_there { Checked::Damaged(next) } else { Checked::Whole })
    }

    /// Writes `bytes`, batches that another replica has from `place.offset` on, over what is damaged, and no more of them than are needed. They are on
    /// the disk when this returns.
    ///
    /// # Errors
    /// [`MendError`]
    pub fn mend(&self, place: Place, bytes: &[u8], now_ms: TimestampMs) -> Result<(), MendError> {
        // The segment is not written, sealed or cut meanwhile.
        let _writer = self.lock_segments();
        let Some(extent) = self.extent(place.base, now_ms)? else { return Ok(()) };
        self.ensure_file(&extent.segment)?;
        if extent.segment.check_cut(place.position, place.offset, &extent.context).is_err() {
            return Err(MendError::Moved);
        }
        let (mut position, mut offset, mut taken) = (place.position, place.offset, 0);
        let is_whole = |position: u64, offset: Offset| {
            let next = || extent.segment.verify(position, position + 1, extent.length, &extent.context, offset, |_| {});
            position < extent.length && next().is_ok()
        };
        for batch in batches(bytes) {
            if offset >= extent.end || (taken > 0 && is_whole(position, offset)) {
                break;
            }
            let Ok(batch) = batch else { break };
            let checked = extent.segment.check(position, batch.bytes(), offset, &extent.context);
            let is_unlike = checked.is_err() || batch.last_offset() >= extent.end;
            // The logs may diverge here, or the batch may belong to a following segment that is missing.
            if taken > 0 && (is_unlike || (position >= extent.length && !self.fits_into(&extent, position, &batch))) {
                break;
            }
            if is_unlike {
                return Err(MendError::Unlike);
            }
            taken += batch.bytes().len();
            position += batch.bytes().len() as u64;
            offset = batch.last_offset() + 1;
        }
        // An intact batch among those to be overwritten: only one of the two replicas has compacted these offsets.
        let indexed = extent.segment.indexed_before(position, extent.length, &extent.context);
        if indexed.is_some_and(|(at, offset)| at > place.position && is_whole(at, offset)) {
            return Err(MendError::Unlike);
        }
        let ends_there = position == extent.length || extent.is_sealed;
        if offset == extent.end && !ends_there
            || position > extent.length && !extent.is_sealed
            || taken == 0 && offset < extent.end
        {
            return Err(MendError::Unlike);
        }
        let disk = self.shared.disk.as_ref();
        let failed = |error| MendError::Read(extent.segment.io(error));
        let _rewriting = self.rewriting();
        let writing = extent.segment.write(disk).map_err(failed)?;
        writing.data.write_at(&[IoSlice::new(&bytes[..taken])], place.position).map_err(failed)?;
        if offset == extent.end && position < extent.length {
            // What is behind its last batch was never written by this node.
            writing.data.set_length(position).map_err(failed)?;
        }
        drop(writing);
        if position > extent.length {
            extent.segment.forget();
        }
        extent.segment.sync(disk).map_err(|error| match self.shared.sync_error(extent.segment.path(), &error) {
            UpkeepError::Fatal(fatal) => MendError::Fatal(fatal),
            UpkeepError::Full | UpkeepError::NoDescriptor => failed(error),
        })
    }

    /// The segments there are, each by its first offset.
    pub fn segments(&self, now_ms: TimestampMs) -> Result<Vec<Offset>, ReadError> {
        self.prepare_open();
        let mut state = self.state.lock();
        if state.deleted || (state.opened.is_none() && state.active.is_none()) {
            return Ok(Vec::new());
        }
        let opened = self.ensure_open_untouched(&mut state, now_ms);
        if state.deleted {
            return Ok(Vec::new());
        }
        opened?;
        Ok(state.opened.iter().flat_map(Opened::all).map(|segment| segment.base).collect())
    }

    /// Notes the segment that `error` speaks of, if its bytes are damaged.
    pub(super) fn note_damage(&self, error: &ReadError) {
        let (ReadError::Corrupt { path, .. } | ReadError::Io { path, .. }) = error else { return };
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(base) = name.and_then(base_of).filter(|_| is_damage(error)) {
            self.shared.damages.note(self.id, base);
        }
    }

    /// None for a segment that is gone, or all of whose records are before the log's start.
    pub(super) fn extent(&self, base: Offset, now_ms: TimestampMs) -> Result<Option<Extent>, ReadError> {
        self.prepare_open();
        let mut state = self.state.lock();
        let opened = self.ensure_open_untouched(&mut state, now_ms);
        if state.deleted {
            return Ok(None);
        }
        let context = self.context(&state, now_ms);
        let active = state.active_bounds();
        opened?;
        let mut segments =
            state.opened.iter().flat_map(Opened::all).skip_while(|segment| segment.base != base).cloned();
        let (Some(segment), next) = (segments.next(), segments.next().map(|next| next.base)) else { return Ok(None) };
        drop(segments);
        drop(state);
        let (end, length) = match (next, active) {
            (Some(next), _) => match segment.length(context.disk.as_ref()) {
                Err(error) if is_damage(&error) => (next, 0),
                length => (next, length?),
            },
            (None, Some(active)) => (active.end, active.length),
            (None, None) => return Ok(None),
        };
        let is_sealed = next.is_some();
        Ok((end > self.log_start_offset()).then_some(Extent { segment, end, length, is_sealed, context }))
    }

    fn has(&self, extent: &Extent) -> bool {
        let state = self.state.lock();
        let is_there = state
            .opened
            .as_ref()
            .is_none_or(|opened| opened.all().any(|segment| Arc::ptr_eq(segment, &extent.segment)));
        !state.deleted && extent.end > self.log_start_offset() && is_there
    }
}

/// Whether the bytes on the disk are at fault, and not the way to them.
pub(super) fn is_damage(error: &ReadError) -> bool {
    match error {
        ReadError::Corrupt { .. } => true,
        ReadError::Io { source, .. } => is_bad_sector(source) || source.kind() == io::ErrorKind::UnexpectedEof,
        ReadError::OffsetOutOfRange { .. } | ReadError::Deleted => false,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use chronik_state::ids::{LogId, TopicId};

    use super::*;
    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, ReadRequest, Storage, StorageOptions, SyncClass};

    const BATCHES: i64 = 8;

    /// Two segments, the second of which is still written.
    fn filled(directory: &Path, value: &[u8]) -> (Arc<Storage>, Arc<PartitionLog>) {
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory), 0).unwrap();
        let config = LogConfig { segment_bytes: 700, ..LogConfig::default() };
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, config).unwrap();
        for _ in 0..BATCHES {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(value), &[]);
            let append = Append { leader_epoch: 1, now_ms: 1, sync: SyncClass::Commit, privileged: false };
            log.append(builder.build().as_valid(), append).unwrap();
        }
        storage.upkeep(2, true).unwrap();
        (storage, log)
    }

    fn bytes_from(log: &PartitionLog, offset: Offset) -> Vec<u8> {
        let request = ReadRequest { offset, max_bytes: 1 << 20, end_offset: i64::MAX, at_least_one: true, now_ms: 3 };
        log.read(request).unwrap().to_vec().unwrap()
    }

    fn first_damage(log: &PartitionLog, base: Offset) -> Option<Place> {
        match log.check(Place::start_of(base), u64::MAX, 3).unwrap() {
            Checked::Damaged(place) => Some(place),
            _ => None,
        }
    }

    #[test]
    fn damage_anywhere_in_a_segment_is_mended_from_another_replica() {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (_storage, log) = filled(directories[0].path(), &[1; 100]);
        let (_other_storage, other) = filled(directories[1].path(), &[1; 100]);
        let segments = log.segments(3).unwrap();
        assert_eq!(segments.len(), 2, "{segments:?}");
        for base in segments {
            let path = log.directory().join(format!("{base:020}.log"));
            let good = std::fs::read(&path).unwrap();
            for at in (0..good.len()).step_by(7) {
                let mut bad = good.clone();
                bad[at] ^= 4;
                std::fs::write(&path, bad).unwrap();
                let place = first_damage(&log, base).unwrap_or_else(|| panic!("byte {at} of segment {base}"));
                log.mend(place, &bytes_from(&other, place.offset), 3).unwrap();
                assert!(std::fs::read(&path).unwrap() == good, "byte {at} of segment {base}");
            }
        }
    }

    #[test]
    fn a_segment_that_was_cut_short_is_mended() {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (_storage, log) = filled(directories[0].path(), &[1; 100]);
        let (_other_storage, other) = filled(directories[1].path(), &[1; 100]);
        let path = log.directory().join(format!("{:020}.log", 0));
        let good = std::fs::read(&path).unwrap();
        std::fs::write(&path, &good[..good.len() / 2]).unwrap();
        while let Some(place) = first_damage(&log, 0) {
            log.mend(place, &bytes_from(&other, place.offset), 3).unwrap();
        }
        assert!(std::fs::read(&path).unwrap() == good);
    }

    /// A follower whose log was cut, and which has fetched other records since.
    #[test]
    fn damage_is_not_mended_where_other_records_lie_by_now() {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (storage, log) = filled(directories[0].path(), &[1; 100]);
        let (_other_storage, other) = filled(directories[1].path(), &[1; 100]);
        let path = log.directory().join(format!("{:020}.log", 0));
        let mut bad = std::fs::read(&path).unwrap();
        let second = bad.len() / 2;
        bad[second] ^= 1;
        std::fs::write(&path, &bad).unwrap();
        let place = first_damage(&log, 0).unwrap();
        assert!(place.offset > 0, "{place:?}");
        log.truncate_to(0, 3).unwrap();
        for _ in 0..BATCHES {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&[2; 77]), &[]);
            let append = Append { leader_epoch: 2, now_ms: 3, sync: SyncClass::Commit, privileged: false };
            log.append(builder.build().as_valid(), append).unwrap();
        }
        storage.upkeep(4, true).unwrap();
        let written = std::fs::read(&path).unwrap();
        assert!(matches!(log.mend(place, &bytes_from(&other, place.offset), 4), Err(MendError::Moved)));
        assert!(std::fs::read(&path).unwrap() == written, "nothing was written");
    }

    #[test]
    fn records_that_do_not_fit_are_not_taken() {
        let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (_storage, log) = filled(directories[0].path(), &[1; 100]);
        let (_other_storage, other) = filled(directories[1].path(), &[1; 100]);
        let path = log.directory().join(format!("{:020}.log", 0));
        let mut bad = std::fs::read(&path).unwrap();
        bad[80] ^= 1;
        std::fs::write(&path, &bad).unwrap();
        let place = first_damage(&log, 0).unwrap();
        let mut damaged = bytes_from(&other, 0);
        damaged[90] ^= 1;
        for unfit in [bytes_from(&other, 1), damaged, Vec::new()] {
            assert!(matches!(log.mend(place, &unfit, 3), Err(MendError::Unlike)));
            assert!(std::fs::read(&path).unwrap() == bad, "nothing was written");
        }
    }
}
