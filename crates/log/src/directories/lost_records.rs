//! The empty file `records-lost` in `data_dir`: a start has given up the end of a write-ahead log without an operator's consent.
//!
//! The status reports that until an operator deletes the file. It is empty because the disk may be full.

use std::io;
use std::path::Path;

use chronik_state::health::LOST_RECORDS_FILE;

use super::set_back;
use crate::disk::{Disk, OpenMode};

/// Creates the file durably if the marks of [`set_back`] show such a loss. It outlasts them.
///
/// # Errors
/// The disk has failed.
pub fn mark(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    if !set_back::has_unaccepted_loss(disk, data_dir)? {
        return Ok(());
    }
    disk.open(&data_dir.join(LOST_RECORDS_FILE), OpenMode::Write).and_then(|_| disk.sync_directory(data_dir))
}

/// Returns whether the file may exist.
pub fn is_marked(disk: &dyn Disk, data_dir: &Path) -> bool {
    !disk
        .open(&data_dir.join(LOST_RECORDS_FILE), OpenMode::Read)
        .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Removes the file.
///
/// # Errors
/// The disk has failed.
pub fn forget(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    disk.remove(&data_dir.join(LOST_RECORDS_FILE)).and_then(|()| disk.sync_directory(data_dir))
}
