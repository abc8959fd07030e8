//! Gives an open file its path again, after another program has deleted, renamed or replaced it.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, DiskFile, OpenMode, Presence, create_log_directory};

const COPY_BYTES: usize = 1 << 20;

/// Copies `file` to `path`, and keeps another file there as `NAME.replaced`. No thread may write to `file` meanwhile.
/// The caller syncs the directory.
pub(crate) fn write_back(disk: &dyn Disk, file: &dyn DiskFile, path: &Path, on_progress: &dyn Fn()) -> io::Result<()> {
    let directory = path.parent().expect("a file lies in a directory");
    create_log_directory(disk, directory)?;
    let temporary = directory.join("restored.tmp");
    let copy = || {
        let (copy, mut buffer, mut position) = (disk.open(&temporary, OpenMode::Write)?, vec![0; COPY_BYTES], 0);
        copy.set_length(0)?;
        while let count @ 1.. = file.read_at(&mut buffer, position)? {
            copy.write_at(&[IoSlice::new(&buffer[..count])], position)?;
            position += count as u64;
            // Otherwise the sync would be one long call.
            copy.start_writeback(u64::MAX);
            copy.await_writeback();
            on_progress();
        }
        copy.sync()?;
        if file.presence(path) == Presence::Replaced {
            disk.rename(path, &path.with_added_extension("replaced"))?;
        }
        disk.rename(&temporary, path)
    };
    copy().inspect_err(|_| _ = disk.remove(&temporary))
}
