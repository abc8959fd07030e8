//! A long replay notes the offsets and producers of its batches, and omits their bytes from the tails (ADR 0072).
//!
//! It cannot write them to segments on its way: the files are in the state of the crash, which only the last entry explains.
//! So a further reading restores the tails afterwards, and moves them to segments as a running node would.

use chronik_state::ids::{LogId, TimestampMs};
use rustc_hash::FxHashMap;

use super::Logs;
use super::entries::{Entries, LastEntries};
use crate::errors::{StorageError, UpkeepError};
use crate::mutation::Mutation;
use crate::partition::PartitionLog;
use crate::partition::shared::Shared;
use crate::wal::Lsn;
use crate::wal::entry::EntryKind;
use crate::wal::recover::ReplayedEntry;

/// The logs whose tails are omitted.
#[derive(Default)]
pub(crate) struct Omitted(FxHashMap<LogId, OmittedTail>);

struct OmittedTail {
    first_lsn: Lsn,
    max_timestamp: TimestampMs,
}

impl Omitted {
    /// Replays an entry, and keeps none of its memory.
    pub(super) fn replay(
        &mut self,
        shared: &Shared,
        log: &PartitionLog,
        last: &LastEntries,
        mut entry: ReplayedEntry,
    ) -> Result<(), StorageError> {
        let lsn = entry.header.lsn;
        match entry.header.kind {
            _ if log.knows(lsn) => {}
            EntryKind::Batch if is_needed(shared, log, last, lsn) => {
                let mut copy = shared.wal.batch_memory(entry.payload.len(), None);
                copy.fill(&entry.payload);
                entry.payload = copy.freeze();
                log.replay(entry)?;
            }
            EntryKind::Batch => {
                let max_timestamp = log.replay_omitted(&entry)?;
                let tail = self.0.entry(log.id()).or_insert(OmittedTail { first_lsn: lsn, max_timestamp });
                tail.max_timestamp = tail.max_timestamp.max(max_timestamp);
            }
            EntryKind::Reference => {
                log.replay(entry)?;
                if let Some(tail) = self.0.remove(&log.id()) {
                    log.note_omitted_before_reference(tail.max_timestamp);
                }
            }
            _ => log.replay(entry)?,
        }
        Ok(())
    }

    /// Gives the logs their tails, and moves these to segments whenever they fill the memory of the replay.
    pub(crate) fn restore(
        self,
        shared: &Shared,
        logs: &Logs,
        entries: &Entries,
        now_ms: TimestampMs,
    ) -> Result<(), StorageError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let omitting: Vec<_> = self.0.keys().map(|id| &logs[id]).collect();
        let (mut held_bytes, mut batches) = (shared.pool.live_bytes(), 0);
        entries.for_each(&shared.wal, &mut |entry| {
            let header = &entry.header;
            if header.kind != EntryKind::Batch || self.0.get(&header.log).is_none_or(|tail| header.lsn < tail.first_lsn)
            {
                return Ok(());
            }
            logs[&header.log].restore_omitted(&entry)?;
            batches += 1;
            let bytes = shared.pool.live_bytes().saturating_sub(held_bytes) + batches * size_of::<ReplayedEntry>();
            if bytes >= shared.options.replay_bytes_max {
                match shared
                    .write_side_by_side(&omitting, shared.options.writer_threads, &|log| log.move_restored(now_ms))
                {
                    Err(UpkeepError::Fatal(fatal)) => return Err(StorageError::Stopped(fatal.to_string())),
                    // A node has to start on a full disk, where the batches stay in memory.
                    Ok(()) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => {}
                }
                shared.recent.lock().clear();
                (held_bytes, batches) = (shared.pool.live_bytes(), 0);
            }
            Ok(())
        })
    }
}

/// Returns whether the batch at `lsn` has to be in the tail during the replay.
fn is_needed(shared: &Shared, log: &PartitionLog, last: &LastEntries, lsn: Lsn) -> bool {
    let is_replayed = |entry: Option<Lsn>| entry.is_some_and(|lsn| !log.knows(lsn));
    let is_verified =
        last.reference > last.vouched_reference && is_replayed(last.reference) && Some(lsn) > last.vouched_reference;
    // A damaged segment of the metadata log would fail a write, and the node mends it only after the storage has opened.
    log.id() == LogId::METADATA
        || is_verified && !shared.options.lacks(Mutation::OmittedBeforeReference)
        || is_replayed(last.truncation) && !shared.options.lacks(Mutation::OmittedBeforeCut)
}
