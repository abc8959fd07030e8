//! A small synced write to `metadata/probe`, which shows whether the disk of the data directory answers.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, OpenMode};

/// Returns when the disk has answered.
///
/// # Errors
/// The disk has answered with an error.
pub fn probe_disk(disk: &dyn Disk, data_directory: &Path) -> io::Result<()> {
    let file = disk.open(&data_directory.join("metadata/probe"), OpenMode::Write)?;
    file.write_durable(&[IoSlice::new(&[0])], 0)
}
