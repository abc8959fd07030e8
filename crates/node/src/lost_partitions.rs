//! Refuses the start of a single node that would make the loss of a log's end worse.

use std::collections::BTreeSet;

use chronik_controller::metadata::read_stored;
use chronik_log::Identity;
use chronik_log::directories::{Directories, set_back};
use chronik_log::disk::OpenMode;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::metadata::topic_name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};

use crate::error::StartError;

/// An operator creates this file in `data_dir`. It counts for one start.
const CONSENT_FILE: &str = "accept-data-loss";

/// Call it before the metadata is loaded.
pub(crate) fn check(
    directories: &Directories,
    identity: &Identity,
    lost: Option<&BTreeSet<LogId>>,
) -> Result<(), StartError> {
    let first = &directories.open[0];
    let (disk, data_dir) = (first.storage.disk(), first.storage.directory());
    if !directories.has_ledger() {
        return Ok(());
    }
    let consent = first.path.join(CONSENT_FILE);
    if disk.open(&consent, OpenMode::Read).is_ok() {
        return disk.remove(&consent).and_then(|()| disk.sync_directory(data_dir)).map_err(StartError::Mark);
    }
    let Some(lost) = lost else { return Ok(()) };
    let (image, file) = (read_stored(&first.storage, data_dir, identity)?, consent.display().to_string());
    let needed = needed_directories(directories, &image, lost);
    if set_back::is_first_marked(disk, data_dir).map_err(StartError::Mark)?
        && let Some(mut directories) = unknown_partitions(directories, &image)
    {
        // The consent covers both.
        directories
            .extend(needed.iter().map(|path| format!("\n{path} (offline, and needed for groups and transactions)")));
        return Err(StartError::LostPartitions { directories, file });
    }
    if needed.is_empty() { Ok(()) } else { Err(StartError::OfflineAfterLoss { directories: needed.join(", "), file }) }
}

/// Returns the offline directories without which groups and transactions cannot be compared with the `lost` logs.
fn needed_directories(directories: &Directories, image: &Image, lost: &BTreeSet<LogId>) -> Vec<String> {
    let is_needed = |id: &LogId| {
        let has_groups = |name: &&str| image.topic(name).is_some_and(|topic| topic.id == id.topic || lost.contains(id));
        image.topic(TRANSACTION_STATE).is_some() || [CONSUMER_OFFSETS, SHARE_GROUP_STATE].iter().any(has_groups)
    };
    let needed = directories.missing().into_iter().filter(|(_, logs)| !lost.is_empty() && logs.iter().any(is_needed));
    needed.map(|(path, _)| path.display().to_string()).collect()
}

/// Returns a line for each directory with records of a partition whose creation the metadata has lost.
fn unknown_partitions(directories: &Directories, image: &Image) -> Option<String> {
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
    (!paths.is_empty()).then(|| paths.join("\n"))
}
