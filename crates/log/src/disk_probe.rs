//! A small synced write, which shows whether the disk of a file answers.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, OpenMode};

/// Returns when the disk has answered.
///
/// # Errors
/// The disk has answered with an error.
pub fn probe_disk(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    file.write_durable(&[IoSlice::new(&[0])], 0)
}
