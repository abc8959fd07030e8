//! The writer of the checkpoint file.

use std::io;

use chronik_state::ids::TimestampMs;

use crate::checkpoint::{CheckpointFile, GroupInfo, RowChange};
use crate::errors::UpkeepError;
use crate::partition::shared::Shared;
use crate::partition::{Captured, PartitionLog, sync_captured};
use crate::wal::Lsn;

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

    /// Gives one log a new row, for someone who has just changed what replay could not repeat.
    pub(crate) fn write_one(
        &mut self,
        shared: &Shared,
        log: &PartitionLog,
        now_ms: TimestampMs,
    ) -> Result<(), UpkeepError> {
        let mut captured = log.capture(now_ms)?;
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
        self.file.append(info, &rows).map_err(|error| self.error(shared, error))
    }

    pub(crate) fn write(
        &mut self,
        shared: &Shared,
        info: GroupInfo,
        rows: &[RowChange],
        all: bool,
    ) -> Result<(), UpkeepError> {
        let written = if all { self.file.rewrite(info, rows) } else { self.file.append(info, rows) };
        written.map_err(|error| self.error(shared, error))?;
        self.replay_lsn = info.replay_lsn;
        Ok(())
    }

    pub(crate) fn error(&self, shared: &Shared, error: io::Error) -> UpkeepError {
        shared.upkeep_error("writing", self.file.path(), error)
    }
}
