//! Removes a deleted log's directory.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_state::ids::LogId;

use crate::errors::UpkeepError;
use crate::partition::shared::Shared;

impl Shared {
    /// True if the files of a deleted log can be removed. Takes no lock.
    pub(crate) fn has_removable(&self) -> bool {
        self.deleted_lsn.load(Ordering::Relaxed) <= self.durable_lsn()
    }

    /// Removes a log's directory, and its topic's when it was the last. That is durable after [`Shared::sync_removed`].
    pub(crate) fn remove_directory_of(&self, id: LogId) -> Result<(), UpkeepError> {
        let directory = self.directory_of(id);
        let removed = self.remove_directory(&directory);
        removed.map_err(|error| self.upkeep_error("removing", &directory, error))
    }

    pub(crate) fn remove_directory(&self, directory: &Path) -> io::Result<()> {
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
    pub(crate) fn sync_removed(&self, ids: &[LogId]) -> Result<(), UpkeepError> {
        let topics = self.options.data_directory.join("topics");
        let mut directories: Vec<_> = ids.iter().map(|id| topics.join(id.topic.to_string())).collect();
        directories.sort_unstable();
        directories.dedup();
        let is_gone = AtomicBool::new(false);
        let synced =
            self.disk.for_each(directories.len(), &|index| match self.disk.sync_directory(&directories[index]) {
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
