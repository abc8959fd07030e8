//! Keeps a single node from deleting records only because its metadata has lost the creation of their partitions.

use chronik_controller::metadata::read_stored;
use chronik_log::Identity;
use chronik_log::directories::{Directories, set_back};
use chronik_log::disk::OpenMode;
use chronik_state::ids::LogId;

use crate::error::StartError;

/// An operator creates this file in `data_dir`. It counts for one start.
const CONSENT_FILE: &str = "accept-data-loss";

/// Call it before the metadata is loaded.
pub(crate) fn check(directories: &Directories, identity: &Identity) -> Result<(), StartError> {
    let first = &directories.open[0];
    let (disk, data_dir) = (first.storage.disk(), first.storage.directory());
    if !directories.has_ledger() {
        return Ok(());
    }
    let consent = first.path.join(CONSENT_FILE);
    if disk.open(&consent, OpenMode::Read).is_ok() {
        return disk.remove(&consent).and_then(|()| disk.sync_directory(data_dir)).map_err(StartError::Mark);
    }
    if !set_back::is_first_marked(disk, data_dir).map_err(StartError::Mark)? {
        return Ok(());
    }
    let image = read_stored(&first.storage, data_dir, identity)?;
    let is_unknown = |id: &LogId| image.partition(id.topic, id.partition).is_none();
    let offline = directories.missing().into_iter().filter(|(_, logs)| logs.iter().any(is_unknown));
    let mut paths = Vec::from_iter(offline.map(|(path, _)| format!("{} (offline: mount it first)", path.display())));
    for (directory, index) in directories.open.iter().zip(0..).skip(1) {
        // The ledger has forgotten the logs that an earlier deletion has left.
        let lost = directory.storage.log_ids().into_iter().filter(|id| is_unknown(id) && directories.keeps(index, *id));
        let logs = lost.filter_map(|id| directory.storage.log(id));
        let filled = logs.filter(|log| log.log_start_offset() < log.log_end_offset());
        paths.extend(filled.map(|log| log.directory().display().to_string()));
    }
    if paths.is_empty() {
        return Ok(());
    }
    Err(StartError::LostPartitions { directories: paths.join("\n"), file: consent.display().to_string() })
}
