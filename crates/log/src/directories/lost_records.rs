//! The files of [`LostRecords`] in `data_dir`. Only an operator deletes them. They are empty because the disk may be full.

use std::io;

use chronik_state::health::LostRecords;
use chronik_state::ids::LogId;

use super::set_back;
use crate::disk::{OpenMode, is_full};
use crate::storage::Storage;

/// Creates a file durably if a store has lost the end of its log without an operator's consent, unless the disk has no room
/// even for its name. `first` is the storage of `data_dir`. An accepted loss counts too if it `has_last_copy`: no replica
/// brings its records back, groups may skip new ones, and an earlier retention could delete more.
///
/// # Errors
/// The disk has failed otherwise.
pub fn mark(
    first: &Storage,
    has_last_copy: impl FnOnce(Vec<LogId>) -> bool,
    judge: impl FnOnce() -> LostRecords,
) -> io::Result<()> {
    let (disk, data_dir) = (first.disk(), first.directory());
    let has_given_up = set_back::logs(first, data_dir, set_back::Cause::Accepted)?.is_some_and(has_last_copy);
    if !has_given_up && !set_back::has_unaccepted_loss(disk, data_dir)? {
        return Ok(());
    }
    match disk.open(&data_dir.join(judge().file()), OpenMode::Write).and_then(|_| disk.sync_directory(data_dir)) {
        Err(error) if is_full(&error) => Ok(()),
        marked => marked,
    }
}

/// Returns the worst loss that has its file.
///
/// # Errors
/// The directory cannot be read.
pub fn find(first: &Storage) -> io::Result<Option<LostRecords>> {
    let names = first.disk().list(first.directory())?;
    Ok(LostRecords::ALL.into_iter().find(|lost| names.iter().any(|name| name == lost.file())))
}
