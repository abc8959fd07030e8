//! Frees the inode that a start needs, once the second copies have given up theirs (ADR 0059).
//!
//! Only a running node can delete topics. An index is built again from its segment as soon as there is room.

use std::path::{Path, PathBuf};

use chronik_state::ids::LogId;

use crate::disk::Disk;

/// Removes one index, if that gives the write-ahead log the inode that it lacks. The start reports a lack that remains.
pub(super) fn free_for_start(disk: &dyn Disk, root: &Path, wal_directory: &Path) {
    let (Ok(own), Ok(of_wal)) = (disk.space(root), disk.space(wal_directory)) else { return };
    if of_wal.usable_inodes != Some(0) || of_wal.device != own.device {
        return;
    }
    let entries = |directory: PathBuf| {
        disk.list(&directory).unwrap_or_default().into_iter().map(move |name| directory.join(name))
    };
    let topics = entries(root.join("topics")).filter(|topic| !topic.ends_with(LogId::METADATA.topic.to_string()));
    let mut files = topics.flat_map(entries).flat_map(entries);
    if let Some(index) = files.find(|file| file.extension().is_some_and(|extension| extension == "index")) {
        let _ = disk.remove(&index);
    }
}
