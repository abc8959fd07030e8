//! Removing files: only when the decision that they are not needed is durable.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_state::ids::{LogId, TimestampMs};

use super::{Shared, Storage};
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

    /// Makes sure that nothing of an earlier log with this id is left.
    pub(super) fn finish_deleting(&self, id: LogId) -> Result<(), UpkeepError> {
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

    fn remove_deleted(&self, ids: &[LogId]) -> Result<(), UpkeepError> {
        let shared = &self.shared;
        for id in ids {
            let mut lists = shared.lists.lock();
            // Somebody else may have been faster.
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
                    lists.removed.push(*id);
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

impl Shared {
    /// True if the files of a deleted log can be removed. Takes no lock.
    pub(super) fn has_removable(&self) -> bool {
        self.deleted_lsn.load(Ordering::Relaxed) <= self.durable_lsn()
    }

    /// Removes a log's directory, and its topic's when it was the last. That is durable after [`Shared::sync_removed`].
    pub(crate) fn remove_directory_of(&self, id: LogId) -> Result<(), UpkeepError> {
        let directory = self.directory_of(id);
        let removed = self.remove_directory(&directory);
        removed.map_err(|error| self.upkeep_error("removing", &directory, error))
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        let disk = self.disk.as_ref();
        match disk.list(directory) {
            // It never had a file, or a crash came right after this.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            names => {
                names?.iter().try_for_each(|name| disk.remove(&directory.join(name)))?;
                disk.remove_directory(directory)?;
            }
        }
        match disk.remove_directory(directory.parent().expect("a log's directory lies in its topic's")) {
            Err(error) if matches!(error.kind(), io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::NotFound) => Ok(()),
            other => other,
        }
    }

    /// Makes the removal of these logs durable, with one sync for each topic that has others left, and one for those that have none.
    pub(super) fn sync_removed(&self, ids: &[LogId]) -> Result<(), UpkeepError> {
        let topics = self.options.data_directory.join("topics");
        let mut directories: Vec<_> = ids.iter().map(|id| topics.join(id.topic.to_string())).collect();
        directories.sort_unstable();
        directories.dedup();
        let is_gone = AtomicBool::new(false);
        let synced = self.disk.for_each(directories.len(), &|index| match self.disk.sync_directory(&directories[index]) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                is_gone.store(true, Ordering::Relaxed);
                Ok(())
            }
            other => other,
        });
        synced.map_err(|(index, error)| self.sync_error(&directories[index], &error))?;
        if is_gone.into_inner() {
            self.disk.sync_directory(&topics).map_err(|error| self.sync_error(&topics, &error))?;
        }
        Ok(())
    }
}
