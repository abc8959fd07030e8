//! The empty file `metadata/torn`: this disk may have lost writes that the node had confirmed.
//!
//! A damaged last write looks like one that a power cut has interrupted, and a start hides both from the next start. So
//! the file is created first, and stays until the metadata leader knows (`docs/adr/0057-lost-writes.md`). It is empty
//! because the disk may be full.

use std::io;
use std::path::Path;

use crate::disk::{Disk, OpenMode, is_full};

const DIRECTORY: &str = "metadata";
const NAME: &str = "torn";

/// Creates the file durably, unless the disk has no room even for its name.
///
/// # Errors
/// The disk has failed otherwise.
pub fn mark(disk: &dyn Disk, data_directory: &Path) -> io::Result<()> {
    let directory = data_directory.join(DIRECTORY);
    match disk.open(&directory.join(NAME), OpenMode::Write).and_then(|_| disk.sync_directory(&directory)) {
        Err(error) if is_full(&error) => Ok(()),
        marked => marked,
    }
}

pub(crate) fn is_marked(disk: &dyn Disk, data_directory: &Path) -> io::Result<bool> {
    Ok(disk.list(&data_directory.join(DIRECTORY))?.iter().any(|name| name == NAME))
}

pub(crate) fn unmark(disk: &dyn Disk, data_directory: &Path) -> io::Result<()> {
    let directory = data_directory.join(DIRECTORY);
    match disk.remove(&directory.join(NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| disk.sync_directory(&directory)),
    }
}
