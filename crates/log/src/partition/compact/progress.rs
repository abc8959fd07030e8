//! The file `compaction` of a log: how far it is compacted. Without the file, the whole log counts as dirty.

use std::io::{self, IoSlice};

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::{CopySource, Expiry, Tombstones};
use parking_lot::MutexGuard;

use super::swap::Rewrite;
use super::{CompactError, Compaction};
use crate::disk::{
    OpenMode, cannot_be_opened, create_log_directory, is_cache_only, unscheduled, write_despite_bad_sector,
};
use crate::errors::ReadError;
use crate::partition::mend::is_damage;
use crate::partition::{PartitionLog, State};

const NAME: &str = "compaction";
const MAGIC: i64 = i64::from_be_bytes(*b"CHKCMPCT");
const FIELDS: usize = 7;
const FIRST_PART_BYTES: usize = FIELDS * 8 + 4;
/// These follow with a checksum of their own. Version 0.7 ignores them, and leaves them out when it writes the file.
const LATER_FIELDS: usize = 3;
const LATER_PART_BYTES: usize = LATER_FIELDS * 8 + 4;
/// The third part. Version 0.15 ignores it in the same way.
const EXPIRY_PART_BYTES: usize = 5 * 8 + 4;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The end of the last complete pass.
    pub(super) clean_offset: Offset,
    /// The highest end of any pass, complete or not.
    pub(super) compacted_end_offset: Offset,
    /// Tombstones and markers before this offset may be gone. It only grows.
    pub(super) purged_offset: Offset,
    pub(super) tombstones: Option<Tombstones>,
    /// See [`Pass::settled_offset`](chronik_state::partition::compaction::Pass::settled_offset).
    pub(super) settled_offset: Offset,
    pub(super) source: Option<CopySource>,
    pub(super) expiry: Expiry,
}

impl Progress {
    /// The log takes batches from another one, which may lack the tombstones and markers before `offset`.
    pub(super) fn inherit_purge(&mut self, offset: Offset, now_ms: TimestampMs) {
        self.purged_offset = self.purged_offset.max(offset);
        if offset > self.expiry.end_offset {
            self.expiry.on_removal(offset, now_ms);
        }
    }
}

impl PartitionLog {
    /// Returns the offset before which this replica has no replaced and no aborted records.
    pub fn clean_offset(&self) -> Result<Offset, ReadError> {
        Ok(self.progress()?.clean_offset.max(self.log_start_offset()))
    }

    /// Returns the offset before which records may have replaced older ones on this replica; 0 if it never compacted the log.
    pub fn compacted_end_offset(&self) -> Result<Offset, ReadError> {
        Ok(self.progress()?.compacted_end_offset)
    }

    /// Returns the offset before which this log may lack tombstones and markers.
    pub fn purged_offset(&self) -> Result<Offset, ReadError> {
        Ok(self.progress()?.purged_offset)
    }

    /// Returns the facts about the tombstones and markers that this replica has removed.
    pub fn expiry(&self) -> Result<Expiry, ReadError> {
        Ok(self.progress()?.expiry)
    }

    /// Durably raises the purged offset, before this replica copies records from a log that has it.
    pub fn raise_purged_offset(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), CompactError> {
        self.rewrite(now_ms).update_progress(|progress| progress.inherit_purge(offset, now_ms))
    }

    /// Returns the log from which this replica has copied compacted batches, if it has.
    pub fn copy_source(&self) -> Result<Option<CopySource>, ReadError> {
        Ok(self.progress()?.source)
    }

    /// Notes the source of compacted batches, before they are stored. Without `is_durable` the next change of the file saves it.
    pub fn note_copy_source(
        &self,
        source: CopySource,
        is_durable: bool,
        now_ms: TimestampMs,
    ) -> Result<(), CompactError> {
        let mut state = self.state.lock();
        let compaction = self.compaction(&mut state)?;
        let source = Some(source.and(compaction.progress.source));
        compaction.is_unsaved |= std::mem::replace(&mut compaction.progress.source, source) != source;
        drop(state);
        if is_durable { self.rewrite(now_ms).update_progress(|_| {}) } else { Ok(()) }
    }

    /// Makes an incomplete copy the partition's log, after an unclean election. Replicas with shorter logs may have values that it lacks,
    /// so they have to copy it.
    pub fn abandon_copy_source(&self, now_ms: TimestampMs) -> Result<(), CompactError> {
        self.rewrite(now_ms).update_progress(|progress| {
            progress.inherit_purge(self.log_end_offset(), now_ms);
            progress.source = None;
        })
    }

    /// Counts the bytes of a compacted log again: after a crash its row may have the size from before a pass. It releases
    /// the lock meanwhile.
    pub(in crate::partition) fn recount_compacted(
        &self,
        state: &mut MutexGuard<'_, State>,
        now_ms: TimestampMs,
    ) -> Result<(), ReadError> {
        if state.opened.is_some() && self.compaction(state)?.progress.compacted_end_offset > 0 {
            let sizes = self.measure_segments(state, Offset::MIN, now_ms);
            self.note_segments(state, &sizes, now_ms);
        }
        Ok(())
    }

    /// Durably removes the file, after the log was reset.
    pub(in crate::partition) fn remove_progress(&self) -> io::Result<()> {
        let (disk, directory) = (&self.shared.disk, self.directory());
        match disk.remove(&directory.join(NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| disk.sync_directory(&directory)),
        }
    }

    pub(super) fn progress(&self) -> Result<Progress, ReadError> {
        if let Some(compaction) = &self.state.lock().compaction {
            return Ok(compaction.progress);
        }
        if is_cache_only() {
            return Err(ReadError::needs_disk());
        }
        Ok(self.compaction(&mut self.state.lock())?.progress)
    }

    /// Returns the log's state of compaction. The first call reads the file, and releases the lock meanwhile.
    pub(super) fn compaction<'a>(&self, state: &'a mut MutexGuard<'_, State>) -> Result<&'a mut Compaction, ReadError> {
        if state.compaction.is_none() {
            let bytes = MutexGuard::unlocked(state, || unscheduled(|| self.read_progress_file()))?;
            // The file changes only after this field is set.
            if state.compaction.is_none() {
                let has_row = bytes.is_some();
                let progress = bytes.and_then(|bytes| self.decode_progress(&bytes, state)).unwrap_or_default();
                state.compaction = Some(Box::new(Compaction { progress, has_row, ..Compaction::default() }));
            }
        }
        Ok(state.compaction.get_or_insert_default())
    }

    fn read_progress_file(&self) -> Result<Option<Vec<u8>>, ReadError> {
        let (path, mut bytes) =
            (self.directory().join(NAME), vec![0; FIRST_PART_BYTES + LATER_PART_BYTES + EXPIRY_PART_BYTES]);
        if let Err(source) = self.shared.disk.open(&path, OpenMode::Read).and_then(|file| file.read_at(&mut bytes, 0)) {
            let is_missing = cannot_be_opened(&source);
            let error = ReadError::Io { path, source };
            return if is_missing || is_damage(&error) { Ok(None) } else { Err(error) };
        }
        Ok(Some(bytes))
    }

    fn decode_progress(&self, bytes: &[u8], state: &State) -> Option<Progress> {
        let (first_part, rest) = bytes.split_at(FIRST_PART_BYTES);
        let (later_part, expiry_part) = rest.split_at(LATER_PART_BYTES);
        let expiry = decode_expiry(expiry_part).unwrap_or_default();
        let (fields, checksum) = first_part.as_chunks();
        let [magic, clean_offset, compacted_end_offset, epoch, first_offset, horizon_ms, purged_offset] =
            std::array::from_fn(|index| i64::from_be_bytes(fields[index]));
        let tombstones = (first_offset >= 0).then_some(Tombstones { first_offset, horizon_ms });
        let is_intact = magic == MAGIC && checksum == crc32c::crc32c(fields.as_flattened()).to_be_bytes();
        // A version without compaction truncates a log and leaves this file.
        let matches_log = (0..=compacted_end_offset).contains(&clean_offset)
            && compacted_end_offset <= self.log_end_offset()
            && epoch == epoch_before(state, compacted_end_offset);
        let (settled_offset, source) = decode_later(later_part).unwrap_or((purged_offset.min(clean_offset), None));
        is_intact.then(|| match matches_log {
            true => Progress {
                clean_offset,
                compacted_end_offset,
                purged_offset,
                tombstones,
                settled_offset,
                source,
                expiry,
            },
            false => Progress { purged_offset, source, expiry, ..Progress::default() },
        })
    }
}

impl Rewrite<'_> {
    /// Makes a change durable, and then visible to other replicas.
    pub(super) fn update_progress(&self, change: impl FnOnce(&mut Progress)) -> Result<(), CompactError> {
        let (log, (mut checkpointer, _swapper)) = (self.log, self.lock_progress()?);
        let before = log.progress()?;
        let mut progress = before;
        change(&mut progress);
        let Compaction { is_unsaved, has_row, .. } = *log.compaction(&mut log.state.lock())?;
        if before == progress && !is_unsaved {
            return Ok(());
        }
        // This also makes the removal of an earlier log with this ID durable, which no start repeats after the row.
        create_log_directory(log.shared.disk.as_ref(), &log.directory()).map_err(|error| self.write_error(&error))?;
        if !has_row {
            self.write_row(checkpointer.as_mut().expect("a log without a row has got this lock"))?;
        }
        let Progress { clean_offset, compacted_end_offset, purged_offset, tombstones, .. } = progress;
        let epoch = epoch_before(&log.state.lock(), compacted_end_offset);
        let (first_offset, horizon_ms) = tombstones.map_or((-1, -1), |left| (left.first_offset, left.horizon_ms));
        let fields = [MAGIC, clean_offset, compacted_end_offset, epoch, first_offset, horizon_ms, purged_offset]
            .map(i64::to_be_bytes);
        let checksum = crc32c::crc32c(fields.as_flattened()).to_be_bytes();
        let later = [encode_later(&progress), encode_expiry(progress.expiry)].concat();

        let (disk, path) = (&log.shared.disk, log.directory().join(NAME));
        let temporary = path.with_extension("tmp");
        let written = disk.open(&temporary, OpenMode::Write).and_then(|file| {
            let parts = [IoSlice::new(fields.as_flattened()), IoSlice::new(&checksum), IoSlice::new(&later)];
            write_despite_bad_sector(file.as_ref(), &parts, 0)?;
            file.sync()?;
            disk.rename(&temporary, &path)
        });
        written.map_err(|error| self.write_error(&error))?;
        self.sync_directory()?;
        let mut state = log.state.lock();
        let compaction = log.compaction(&mut state)?;
        // A follower may have noted a newer source meanwhile.
        let source =
            if compaction.progress.source == before.source { progress.source } else { compaction.progress.source };
        *compaction = Compaction {
            progress: Progress { source, ..progress },
            survey: None,
            is_unsaved: source != progress.source,
            has_row: true,
        };
        Ok(())
    }
}

fn encode_later(progress: &Progress) -> Vec<u8> {
    let (end_offset, epoch) = progress.source.map_or((-1, -1), |source| (source.end_offset, source.leader_epoch));
    let fields = [progress.settled_offset, end_offset, epoch.into()].map(i64::to_be_bytes);
    [fields.as_flattened(), &crc32c::crc32c(fields.as_flattened()).to_be_bytes()].concat()
}

fn decode_later(bytes: &[u8]) -> Option<(Offset, Option<CopySource>)> {
    let (fields, checksum) = bytes.as_chunks();
    let [settled_offset, end_offset, epoch] = std::array::from_fn(|index| i64::from_be_bytes(fields[index]));
    let source = (end_offset >= 0).then_some(CopySource { end_offset, leader_epoch: epoch.try_into().ok()? });
    (checksum == crc32c::crc32c(fields.as_flattened()).to_be_bytes()).then_some((settled_offset, source))
}

fn encode_expiry(expiry: Expiry) -> Vec<u8> {
    let Expiry { end_offset, removed_ms, retention_ms, earlier_retention_ms, raised_ms } = expiry;
    let fields =
        [end_offset, removed_ms, retention_ms.unwrap_or(-1), earlier_retention_ms, raised_ms].map(i64::to_be_bytes);
    [fields.as_flattened(), &crc32c::crc32c(fields.as_flattened()).to_be_bytes()].concat()
}

fn decode_expiry(bytes: &[u8]) -> Option<Expiry> {
    let (fields, checksum) = bytes.as_chunks();
    let [end_offset, removed_ms, retention_ms, earlier_retention_ms, raised_ms] =
        std::array::from_fn(|index| i64::from_be_bytes(fields[index]));
    let retention_ms = (retention_ms >= 0).then_some(retention_ms);
    let expiry = Expiry { end_offset, removed_ms, retention_ms, earlier_retention_ms, raised_ms };
    (checksum == crc32c::crc32c(fields.as_flattened()).to_be_bytes()).then_some(expiry)
}

fn epoch_before(state: &State, offset: Offset) -> i64 {
    state.epochs.epoch_at(offset - 1).unwrap_or(-1).into()
}
