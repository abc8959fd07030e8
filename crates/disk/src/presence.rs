//! Tells whether a path still leads to an open file.

use std::fs::File;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{StatVfs, fstatvfs, statvfs};

/// The relation of an open file to its path. Writes to a file that is not present succeed, and the next start misses them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The path leads to the file, or the system cannot tell.
    Present,
    /// The file, or a directory above it, was deleted or renamed.
    Missing,
    /// The path leads to another file.
    Replaced,
    /// The path leads to another file system.
    Unmounted,
}

pub(super) fn of(file: &File, path: &Path) -> Presence {
    let Ok(own) = file.metadata() else { return Presence::Present };
    let presence = match path.metadata() {
        Ok(found) if (found.dev(), found.ino()) != (own.dev(), own.ino()) => Presence::Replaced,
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Presence::Missing,
        _ => return Presence::Present,
    };
    // The number of the device is not enough: on overlayfs, a file and its directory may differ in it.
    let identity = |found: StatVfs| (found.f_fsid, found.f_blocks);
    let nearest =
        path.ancestors().find_map(|above| Some((above.metadata().ok()?.dev(), identity(statvfs(above).ok()?))));
    let is_elsewhere =
        nearest.is_some_and(|(device, other)| device != own.dev() && fstatvfs(file).map(identity) != Ok(other));
    if own.nlink() > 0 && is_elsewhere { Presence::Unmounted } else { presence }
}
