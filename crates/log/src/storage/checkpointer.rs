//! Writing checkpoints: rows for the logs that have changed, when everything they say is durable.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_state::ids::{LogId, TimestampMs};
use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use super::Storage;
use crate::checkpoint::{GroupInfo, RowChange};
use crate::errors::{ReserveError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::shared::checkpointer::Checkpointer;
use crate::partition::{Captured, PartitionLog, sync_captured};

impl Storage {
    /// Sets whether a row may hold only the producers that have changed. Versions before 0.13 cannot read such a checkpoint.
    pub fn allow_producer_changes(&self, are_allowed: bool) {
        self.shared.allows_producer_changes.store(are_allowed, Ordering::Relaxed);
    }

    /// Returns whether the checkpoint file has to be written anew for an earlier version.
    pub(super) fn has_forbidden_rows(&self, checkpointer: &Checkpointer) -> bool {
        checkpointer.file.has_updates() && !self.shared.allows_producer_changes.load(Ordering::Relaxed)
    }

    /// Moves everything to segments, syncs them, and writes down that replay may start behind it.
    pub(super) fn checkpoint(&self, now_ms: TimestampMs, clean: bool) -> Result<(), UpkeepError> {
        let shared = &self.shared;
        shared.end_pass();
        let mut checkpointer = shared.checkpointer.lock();
        checkpointer.ensure_file().map_err(|error| checkpointer.error(shared, error))?;
        // A change that only this checkpoint finds stays noted, so that the node reports it.
        let was_known = self.has_overwritten_file();
        checkpointer.check_file(shared);
        // On a full disk a later checkpoint does it: this one makes room.
        if let Err(ReserveError::Fatal(fatal)) = shared.wal.downgrade().and_then(|()| shared.wal.leave_overwritten()) {
            return Err(fatal.into());
        }
        // In this order: whoever gets a place before this is on the list already.
        let placed = shared.wal.placed_bytes();
        let appended = shared.wal.appended_lsn();
        let added_bytes = shared.added_distance();
        let (mut dirty, removed, replay_lsn) = {
            let mut lists = shared.lists.lock();
            let replay_lsn = lists.first_pending_deletion().unwrap_or(appended).min(appended);
            (std::mem::take(&mut lists.dirty), std::mem::take(&mut lists.removed), replay_lsn)
        };
        let removed = Vec::from_iter(removed.into_iter().flat_map(|(id, count)| std::iter::repeat_n(id, count)));
        let settled = dirty.len() + removed.len();
        // A truncation lists its log again.
        dirty.sort_unstable();
        dirty.dedup();
        let all =
            self.has_overwritten_file() || checkpointer.file.wants_rewrite() || self.has_forbidden_rows(&checkpointer);
        let logs = self.log_list(if all { self.log_ids() } else { dirty });
        let info = GroupInfo { replay_lsn, clean };
        let mut captured = Vec::with_capacity(logs.len());
        let written = self.write_rows(&mut checkpointer, &logs, &mut captured, &removed, info, all, now_ms);
        if let Err(error) = written {
            captured.resize_with(logs.len(), Captured::default);
            logs.iter().zip(captured).for_each(|(log, captured)| log.give_back(captured));
            removed.into_iter().for_each(|id| shared.note_removed(id));
            shared.settled(settled);
            return Err(error);
        }
        logs.iter().zip(&captured).for_each(|(log, captured)| log.settle(captured));
        removed.into_iter().for_each(|id| shared.end_deletion(id));
        shared.checkpoint_at.store(placed, Ordering::Relaxed);
        shared.moved_at.fetch_max(placed, Ordering::Relaxed);
        // Not before: the distance that appends may use shrinks with this count.
        shared.settled(settled);
        drop(checkpointer);
        shared.wal.recycle(replay_lsn, added_bytes)?;
        if was_known && shared.wal.overwritten().is_none() {
            shared.has_overwritten_file.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "one step of `checkpoint`, in a function of its own to be undone as a whole"
    )]
    fn write_rows(
        &self,
        checkpointer: &mut Checkpointer,
        logs: &[Arc<PartitionLog>],
        captured: &mut Vec<Captured>,
        removed: &[LogId],
        info: GroupInfo,
        all: bool,
        now_ms: TimestampMs,
    ) -> Result<(), UpkeepError> {
        let has_rows = !all && self.shared.allows_producer_changes.load(Ordering::Relaxed);
        // A removal also takes the row that a new log with the same id has got meanwhile.
        let without_row: FxHashSet<LogId> = removed.iter().copied().collect();
        let may_update = |id: LogId| has_rows && !without_row.contains(&id);
        for group in logs.chunks(self.shared.options.checkpoint_logs) {
            if !captured.is_empty() {
                // The syncs of thousands of logs take seconds, in which producers would fill the memory.
                self.materialise(self.shared.pass_bytes(), now_ms)?;
                self.limit_memory(now_ms);
                self.shared.room_waker.get().inspect(|wake| wake());
            }
            self.capture_durably(group, &may_update, captured, now_ms)?;
        }
        let mut rows: Vec<_> = removed.iter().copied().map(RowChange::Removed).collect();
        rows.extend(captured.iter_mut().filter_map(|one| one.row.take()).map(|row| RowChange::Set(Box::new(row))));
        self.shared.sync_removed(removed)?;
        // A row may speak of entries after `replay_lsn`: they too must not be lost any more.
        self.shared.wal.sync_all()?;
        checkpointer.write(&self.shared, info, &rows, all)
    }

    /// Adds one capture for each of `logs`, also after an error, and syncs their segments.
    fn capture_durably(
        &self,
        logs: &[Arc<PartitionLog>],
        may_update: &(dyn Fn(LogId) -> bool + Sync),
        captured: &mut Vec<Captured>,
        now_ms: TimestampMs,
    ) -> Result<(), UpkeepError> {
        let (shared, first) = (&self.shared, captured.len());
        let slots: Vec<_> = logs.iter().map(|log| (log, Mutex::new(Captured::default()))).collect();
        let written = shared.write_side_by_side(&slots, shared.options.writer_threads, &|(log, slot)| {
            *slot.lock() = log.capture(may_update(log.id()), now_ms)?;
            shared.stalls.upkeep_steps.fetch_add(1, Ordering::Relaxed);
            Ok(())
        });
        captured.extend(slots.into_iter().map(|(_, slot)| slot.into_inner()));
        written?;
        if shared.options.lacks(Mutation::CheckpointBeforeSegments) {
            return Ok(());
        }
        sync_captured(captured[first..].iter(), shared)
    }
}
