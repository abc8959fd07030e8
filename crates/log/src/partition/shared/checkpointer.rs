//! The writer of the checkpoint file, and the distance between checkpoints.

use std::io;
use std::sync::atomic::Ordering;

use chronik_state::ids::TimestampMs;

use crate::checkpoint::{CheckpointFile, GroupInfo, RowChange, Written};
use crate::errors::UpkeepError;
use crate::partition::shared::Shared;
use crate::partition::{Captured, PartitionLog, sync_captured};
use crate::wal::Lsn;

/// Unless it is fixed, the distance of checkpoints grows with the changed logs to so many times `checkpoint_distance_bytes`.
const GROWTH_MIN: u64 = 8;
/// It has grown that far at this part of `checkpoint_logs`.
const GROWN_SHARE: usize = 4;
/// The distance and the age of checkpoints grow by this factor at most, and the distance to no more files than this.
const GROWTH_MAX: usize = 32;
/// The distance grows to no more than this part of the free space: the write-ahead log can reach a few times the distance.
const FREE_SHARE: u64 = 8;

impl Shared {
    /// Scales the distance or the age of checkpoints by the changed logs, each of which costs a checkpoint a sync.
    fn scale_by_changed_logs(&self, base: u64) -> u64 {
        let unit = self.options.checkpoint_logs;
        let logs = self.unsettled.load(Ordering::Relaxed).clamp(unit, GROWTH_MAX * unit);
        (base.saturating_mul(logs as u64) / unit as u64).max(base)
    }

    /// Returns the distance at which a checkpoint is due. A long one saves a sync for each changed log. With few logs that is
    /// less than its cost: zeros for more files, and a longer replay.
    pub(crate) fn due_distance(&self) -> u64 {
        let (base, grown) = (self.options.checkpoint_distance_bytes, self.grown_distance());
        // The margin for a catch-up is two files, and a checkpoint gives the others back.
        if self.is_nearly_full() {
            return base.min(self.options.wal_file_bytes);
        }
        let grown_logs = self.options.checkpoint_logs.div_ceil(GROWN_SHARE);
        let logs = self.unsettled.load(Ordering::Relaxed).max(1);
        if logs >= grown_logs {
            return grown;
        }
        (base.saturating_mul(GROWTH_MIN * logs as u64) / grown_logs as u64).clamp(base, grown)
    }

    /// Returns the distance for many changed logs, which is at least `checkpoint_distance_bytes`.
    fn grown_distance(&self) -> u64 {
        let base = self.options.checkpoint_distance_bytes;
        if self.options.checkpoint_distance_is_fixed {
            return base;
        }
        let free_share = self.free_bytes.load(Ordering::Relaxed) / FREE_SHARE;
        let wanted = self.scale_by_changed_logs(base).max(base.saturating_mul(GROWTH_MIN));
        wanted.min(GROWTH_MAX as u64 * self.options.wal_file_bytes).min(free_share).max(base)
    }

    /// Returns the age at which a checkpoint is due. Under load, which is a pass since the last checkpoint, the distance
    /// decides, and the age only bounds the time for which deletions can wait.
    pub(crate) fn due_age_ms(&self, age_min_ms: u64) -> u64 {
        match self.checkpoint_distance() >= self.options.materialise_bytes {
            true => age_min_ms * GROWTH_MAX as u64,
            false => self.scale_by_changed_logs(age_min_ms),
        }
    }

    /// Returns the part of the distance for many logs that exceeds `checkpoint_distance_bytes`. It also applies to few logs, so
    /// that a quiet moment neither removes prewritten files nor makes appends wait sooner.
    pub(crate) fn added_distance(&self) -> u64 {
        self.grown_distance() - self.options.checkpoint_distance_bytes
    }
}

/// The checkpoint file, and where replay would start.
pub(crate) struct Checkpointer {
    pub(crate) file: CheckpointFile,
    pub(crate) replay_lsn: Lsn,
}

impl Checkpointer {
    pub(crate) fn new(file: CheckpointFile, replay_lsn: Lsn) -> Self {
        Checkpointer { file, replay_lsn }
    }

    /// Writes an empty checkpoint if there is no file yet.
    pub(crate) fn ensure_file(&mut self) -> io::Result<()> {
        if self.file.exists() {
            return Ok(());
        }
        self.file.rewrite(GroupInfo { replay_lsn: self.replay_lsn, clean: false }, &[])
    }

    /// Makes a rewrite due if another program has changed the file. An append would hide that it is shorter.
    pub(crate) fn check_file(&self, shared: &Shared) {
        if self.file.written().and_then(Written::path_if_changed).is_some() {
            shared.has_overwritten_file.store(true, Ordering::Relaxed);
        }
    }

    /// Gives one log a new row, for someone who has just changed what replay could not repeat.
    pub(crate) fn write_one(
        &mut self,
        shared: &Shared,
        log: &PartitionLog,
        now_ms: TimestampMs,
    ) -> Result<(), UpkeepError> {
        let mut captured = log.capture(false, now_ms)?;
        let written = self.write_row(shared, &mut captured);
        if written.is_ok() {
            log.settle(&captured);
        }
        // It stays on the list of those that need a row.
        log.give_back(if written.is_ok() { Captured::default() } else { captured });
        written
    }

    fn write_row(&mut self, shared: &Shared, captured: &mut Captured) -> Result<(), UpkeepError> {
        sync_captured(std::iter::once(&*captured), shared)?;
        shared.wal.sync_all()?;
        self.ensure_file().map_err(|error| self.error(shared, error))?;
        let rows: Vec<_> = captured.row.take().into_iter().map(|row| RowChange::Set(Box::new(row))).collect();
        let info = GroupInfo { replay_lsn: self.replay_lsn, clean: false };
        self.write(shared, info, &rows, false)
    }

    pub(crate) fn write(
        &mut self,
        shared: &Shared,
        info: GroupInfo,
        rows: &[RowChange],
        all: bool,
    ) -> Result<(), UpkeepError> {
        self.check_file(shared);
        let written = if all { self.file.rewrite(info, rows) } else { self.file.append(info, rows) };
        written.map_err(|error| self.error(shared, error))?;
        self.replay_lsn = info.replay_lsn;
        Ok(())
    }

    pub(crate) fn error(&self, shared: &Shared, error: io::Error) -> UpkeepError {
        shared.upkeep_error("writing", self.file.path(), error)
    }
}
