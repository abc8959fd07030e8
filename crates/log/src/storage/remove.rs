//! Removing files: only when the decision that they are not needed is durable.

use std::sync::atomic::Ordering;

use chronik_state::ids::{LogId, TimestampMs};

use super::Storage;
use crate::errors::UpkeepError;
use crate::wal::Lsn;

/// So many deleted logs lose their files in one step: that takes some milliseconds.
const STEP_LOGS: usize = 128;

impl Storage {
    /// Removes the files of some deleted logs, and the segments before the start of others, as far as that is durable. True if more of the
    /// former is due.
    pub(super) fn sweep(&self, now_ms: TimestampMs) -> Result<bool, UpkeepError> {
        let more = self.sweep_deleted()?;
        let durable = self.durable_lsn();
        let due: Vec<_> = self.shared.lists.lock().prunes.extract_if(.., |prune| prune.lsn <= durable).collect();
        for (index, prune) in due.iter().enumerate() {
            let pruned = self.log(prune.log).map_or(Ok(()), |log| log.prune(now_ms));
            if let Err(error) = pruned {
                self.shared.lists.lock().prunes.extend_from_slice(&due[index..]);
                return Err(error);
            }
            self.shared.settled(1);
        }
        Ok(more)
    }

    /// How many deleted logs still have their files.
    pub fn leaving_logs(&self) -> usize {
        self.shared.leaving.load(Ordering::Relaxed)
    }

    /// Returns whether a deleted log with this id still has its files, so that [`Storage::create`] would wait for the disk.
    pub fn is_deleting(&self, id: LogId) -> bool {
        if self.log(id).is_some() {
            return false;
        }
        let lists = self.shared.lists.lock();
        lists.removing.contains(&id) || lists.deleted.contains_key(&id)
    }

    /// Makes sure that nothing of an earlier log with this id is left. It waits for the disk.
    pub fn finish_deleting(&self, id: LogId) -> Result<(), UpkeepError> {
        let mut lists = self.shared.lists.lock();
        while lists.removing.contains(&id) {
            self.shared.removed_one.wait(&mut lists);
        }
        let waits = lists.deleted.contains_key(&id);
        drop(lists);
        if waits {
            self.shared.sync_all()?;
            self.remove_deleted(&[id])?;
        }
        Ok(())
    }

    /// Takes one step; true if another is due.
    pub(super) fn sweep_deleted(&self) -> Result<bool, UpkeepError> {
        if !self.shared.has_removable() {
            return Ok(false);
        }
        let durable = self.durable_lsn();
        let due: Vec<_> = {
            let lists = self.shared.lists.lock();
            lists.deleted.iter().filter(|(_, leaving)| leaving.lsn <= durable).map(|(id, _)| *id).take(STEP_LOGS).collect()
        };
        self.remove_deleted(&due)?;
        Ok(self.shared.has_removable())
    }

    /// `ids` are sorted.
    fn remove_deleted(&self, ids: &[LogId]) -> Result<(), UpkeepError> {
        let shared = &self.shared;
        shared.recent.lock().retain(|(id, _)| ids.binary_search(id).is_err());
        for id in ids {
            let mut lists = shared.lists.lock();
            // Another thread may have been faster. A new log with this id must not begin before that one is done.
            while lists.removing.contains(id) {
                shared.removed_one.wait(&mut lists);
            }
            let Some(leaving) = lists.deleted.remove(id) else { continue };
            lists.removing.insert(*id);
            drop(lists);
            let removed = match &leaving.log {
                Some(log) => log.remove_files(),
                None => shared.remove_directory_of(*id),
            };
            let mut lists = shared.lists.lock();
            lists.removing.remove(id);
            match &removed {
                // Before another log of this name can be made, whose row is to come after this. As much is unsettled as before.
                Ok(()) => {
                    *lists.removed.entry(*id).or_default() += 1;
                    lists.opened.remove(id);
                    shared.damages.forget_log(*id);
                    shared.leaving.fetch_sub(1, Ordering::Relaxed);
                }
                Err(_) => drop(lists.deleted.insert(*id, leaving)),
            }
            shared.removed_one.notify_all();
            drop(lists);
            removed?;
        }
        let lists = shared.lists.lock();
        let first = lists.deleted.values().map(|leaving| leaving.lsn).min().unwrap_or(Lsn::MAX);
        shared.deleted_lsn.store(first, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chronik_state::ids::TopicId;

    use super::*;
    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, StorageOptions, SyncClass};

    #[test]
    fn a_node_that_never_rests_forgets_its_deleted_logs() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
        for partition in 0..3 {
            let log = storage.create(LogId { topic: TopicId([7; 16]), partition }, LogConfig::default()).unwrap();
            let mut builder = BatchBuilder::new();
            builder.record(1, None, None, &[]);
            log.append(builder.build().as_valid(), append).unwrap();
            storage.upkeep(0, true).unwrap();
            assert_eq!(storage.shared.lists.lock().opened.len(), 1);
            assert_eq!(storage.shared.recent.lock().len(), 1);
            storage.delete(log.id()).unwrap();
            storage.finish_deleting(log.id()).unwrap();
        }
    }

    #[test]
    fn a_removal_waits_for_the_thread_that_has_begun_it() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        storage.shared.lists.lock().removing.insert(LogId::METADATA);
        std::thread::scope(|scope| {
            let second = scope.spawn(|| storage.remove_deleted(&[LogId::METADATA]).unwrap());
            while !storage.shared.removed_one.notify_one() {
                assert!(!second.is_finished());
                std::thread::yield_now();
            }
            storage.shared.lists.lock().removing.clear();
            storage.shared.removed_one.notify_all();
        });
    }
}
