//! A small synced write, which shows whether the disk of a file answers.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, OpenMode};

/// The file for probes in `data_dir`.
pub const DATA_PROBE: &str = "metadata/probe";
/// The same in `wal_dir`. With a hidden file, a former `wal_dir` still counts as empty.
pub const WAL_PROBE: &str = ".probe";

/// Returns when the disk has answered.
///
/// # Errors
/// The disk has answered with an error.
pub fn probe_disk(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Write)?;
    file.write_durable(&[IoSlice::new(&[0])], 0)
}
