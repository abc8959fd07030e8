//! Replay: which entries of the write-ahead log count, and the log that each of them goes to.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use chronik_state::ids::LogId;
use rustc_hash::{FxHashMap, FxHashSet};

use crate::errors::{ReserveError, StorageError};
use crate::mutation::Mutation;
use crate::partition::shared::Shared;
use crate::partition::{LogConfig, PartitionLog, Verifier};
use crate::wal::Lsn;
use crate::wal::entry::EntryKind;
use omitted::Omitted;

mod entries;
mod omitted;

pub(super) use entries::Entries;

pub(super) type Logs = FxHashMap<LogId, Arc<PartitionLog>>;

/// Replays `entries`, verifying the references from `segments_lsn` on. Returns the torn references at which logs end,
/// and the tails that have to be restored before a log is used.
pub(super) fn replay(
    shared: &Arc<Shared>,
    logs: &mut Logs,
    entries: &mut Entries,
    segments_lsn: Lsn,
    on_damaged_batch: &dyn Fn() -> Result<(), StorageError>,
) -> Result<(Vec<Lsn>, Omitted), StorageError> {
    let survey = entries.take_survey(&shared.wal, segments_lsn)?;
    let deletions = survey.logs.iter().filter_map(|(id, last)| Some((*id, last.deletion?)));
    let deleted: FxHashMap<_, _> =
        deletions.filter(|(id, lsn)| logs.get(id).is_none_or(|log| !log.knows(*lsn))).collect();
    let (mut touched, mut torn, mut verifier) = (FxHashSet::default(), BTreeMap::new(), Verifier::default());
    let mut omitted = Omitted::default();
    entries.for_each(&shared.wal, &mut |entry| {
        let (id, lsn, last) = (entry.header.log, entry.header.lsn, &survey.logs[&entry.header.log]);
        match deleted.get(&id).map(|deleted_at| lsn.cmp(deleted_at)) {
            // Entries before a deletion are skipped: the files of the log may be gone.
            Some(Ordering::Less) => {}
            Some(Ordering::Equal) => {
                // A log of the same name that came after it is all in entries that follow.
                logs.remove(&id);
                shared.note_deletion(id, lsn);
                if last.any > lsn {
                    // With a reference, the directory is durably that of the new log.
                    if last.reference < Some(lsn) {
                        shared.remove_directory_of(id).map_err(|error| StorageError::Stopped(error.to_string()))?;
                    }
                    shared.note_removed(id);
                } else {
                    // There may be very many of them, and clients wait for this start.
                    shared.note_deleted(id, None, lsn);
                }
            }
            _ if torn.contains_key(&id) => {}
            _ => {
                let log =
                    logs.entry(id).or_insert_with(|| PartitionLog::new(id, LogConfig::untold(), Arc::clone(shared)));
                let is_doubtful = entry.header.kind == EntryKind::Reference && lsn >= segments_lsn && !log.knows(lsn);
                if is_doubtful && !log.verify_reference(&entry, &mut verifier)? {
                    if verifier.has_found_damage {
                        on_damaged_batch()?;
                    }
                    torn.insert(id, lsn);
                } else if entries.is_long {
                    omitted.replay(shared, log, last, entry)?;
                } else {
                    log.replay(entry)?;
                }
                touched.insert(id);
            }
        }
        Ok(())
    })?;
    let mut touched: Vec<_> = touched.into_iter().collect();
    touched.sort_unstable();
    // The segment of a torn reference may be removed only when its entry is discarded: after another crash, the next start
    // would take the missing file for damage, and the acknowledged batches before the reference with it.
    let waits = |id: &LogId| torn.contains_key(id) && !shared.options.lacks(Mutation::RemovalBeforeDiscard);
    let (later, first): (Vec<_>, Vec<_>) = touched.into_iter().partition(waits);
    let finish = |ids: Vec<LogId>| ids.iter().filter_map(|id| logs.get(id)).try_for_each(|log| log.finish_replay());
    finish(first)?;
    record_torn(shared, logs, &torn)?;
    finish(later)?;
    // Not before: a block must not vouch for a torn reference while the entry that discards it may still be lost.
    shared.wal.segment_marks.start_at(survey.references_end, segments_lsn);
    Ok((torn.into_values().collect(), omitted))
}

/// Makes durable that these logs end at their torn references.
fn record_torn(shared: &Shared, logs: &Logs, torn: &BTreeMap<LogId, Lsn>) -> Result<(), StorageError> {
    if torn.is_empty() || shared.options.lacks(Mutation::TornUnrecorded) {
        return Ok(());
    }
    // The disk may be full, and these logs have reserved space.
    torn.keys().for_each(|id| _ = logs[id].release_space(Lsn::MAX));
    let appended = torn.iter().try_for_each(|(id, lsn)| logs[id].discard_from(*lsn));
    match appended.and_then(|()| Ok(shared.wal.sync_all()?)) {
        Ok(_) => Ok(()),
        Err(ReserveError::Full) => {
            Err(StorageError::io("writing", &shared.options.wal_path())(io::ErrorKind::StorageFull.into()))
        }
        Err(error) => Err(StorageError::Stopped(error.to_string())),
    }
}
