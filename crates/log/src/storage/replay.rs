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
use crate::wal::recover::ReplayedEntry;

pub(super) type Logs = FxHashMap<LogId, Arc<PartitionLog>>;

/// Replays `entries`, verifying the references from `segments_lsn` on. Returns how many logs end at a torn reference.
pub(super) fn replay(
    shared: &Arc<Shared>,
    logs: &mut Logs,
    mut entries: Vec<ReplayedEntry>,
    segments_lsn: Lsn,
    on_damaged_batch: &dyn Fn() -> Result<(), StorageError>,
) -> Result<usize, StorageError> {
    remove_discarded(&mut entries);
    let last_reference = entries.iter().rfind(|entry| entry.header.kind == EntryKind::Reference);
    let references_end = last_reference.map_or(0, |entry| entry.header.end_lsn());
    let deleted = deletions(logs, &entries);
    let is_later = |entry: &&ReplayedEntry| {
        deleted.get(&entry.header.log).is_some_and(|deleted_at| entry.header.lsn > *deleted_at)
    };
    let begun_anew: FxHashSet<LogId> = entries.iter().filter(is_later).map(|entry| entry.header.log).collect();
    // The directory is the new log's by then, durably.
    let refers = |entry: &&ReplayedEntry| entry.header.kind == EntryKind::Reference && is_later(entry);
    let has_files: FxHashSet<LogId> = entries.iter().filter(refers).map(|entry| entry.header.log).collect();
    let (mut touched, mut torn, mut verifier) = (Vec::new(), BTreeMap::new(), Verifier::default());
    for entry in entries {
        let (id, lsn) = (entry.header.log, entry.header.lsn);
        match deleted.get(&id).map(|deleted_at| lsn.cmp(deleted_at)) {
            // Entries before a deletion are skipped: the files of the log may be gone.
            Some(Ordering::Less) => {}
            Some(Ordering::Equal) => {
                // A log of the same name that came after it is all in entries that follow.
                logs.remove(&id);
                shared.note_deletion(id, lsn);
                if begun_anew.contains(&id) {
                    if !has_files.contains(&id) {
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
                } else {
                    log.replay(entry)?;
                }
                touched.push(id);
            }
        }
    }
    touched.sort_unstable();
    touched.dedup();
    // The segment of a torn reference may be removed only when its entry is discarded: after another crash, the next start
    // would take the missing file for damage, and the acknowledged batches before the reference with it.
    let waits = |id: &LogId| torn.contains_key(id) && !shared.options.lacks(Mutation::RemovalBeforeDiscard);
    let (later, first): (Vec<_>, Vec<_>) = touched.into_iter().partition(waits);
    let finish = |ids: Vec<LogId>| ids.iter().filter_map(|id| logs.get(id)).try_for_each(|log| log.finish_replay());
    finish(first)?;
    record_torn(shared, logs, &torn)?;
    finish(later)?;
    // Not before: a block must not vouch for a torn reference while the entry that discards it may still be lost.
    shared.wal.segment_marks.start_at(references_end, segments_lsn);
    logs.values().for_each(|log| log.rebuild_transactions_if_small(0));
    Ok(torn.len())
}

/// Where each log's last deletion lies that its row does not know.
fn deletions(logs: &Logs, entries: &[ReplayedEntry]) -> FxHashMap<LogId, Lsn> {
    let headers = entries.iter().map(|entry| &entry.header).filter(|header| header.kind == EntryKind::Delete);
    let unknown = headers.filter(|header| logs.get(&header.log).is_none_or(|log| !log.knows(header.lsn)));
    unknown.map(|header| (header.log, header.lsn)).collect()
}

/// Takes out the entries that an earlier start has discarded, and those that say so.
fn remove_discarded(entries: &mut Vec<ReplayedEntry>) {
    let mut discarded_from = FxHashMap::default();
    entries.reverse();
    entries.retain(|ReplayedEntry { header, payload }| {
        if header.kind == EntryKind::Discard {
            let lsn = payload.first_chunk().map_or(header.lsn, |bytes| Lsn::from_le_bytes(*bytes));
            let from = discarded_from.entry(header.log).or_insert(header.lsn);
            *from = lsn.min(*from);
        }
        discarded_from.get(&header.log).is_none_or(|from| header.lsn < *from)
    });
    entries.reverse();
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
