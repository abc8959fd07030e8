//! A simulated disk at a mount point, so that it can return at another one.

use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};

use chronik_log::disk::{Disk, DiskSpace, FileHandle, OpenMode};

use crate::disk::SimDisk;

/// The directory of the disk that the mount point shows.
pub(super) const ROOT: &str = "/store";

pub(super) struct Mount {
    pub(super) disk: SimDisk,
    pub(super) at: PathBuf,
}

impl Mount {
    fn inner(&self, path: &Path) -> PathBuf {
        path.strip_prefix(&self.at).map_or(path.to_owned(), |rest| Path::new(ROOT).iter().chain(rest).collect())
    }
}

impl Disk for Mount {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        self.disk.open(&self.inner(path), mode)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(&self.inner(from), &self.inner(to))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.create_directory(&self.inner(path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.disk.list(&self.inner(path))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(&self.inner(path))
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_directory(&self.inner(path))
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_directory(&self.inner(path))
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.disk.space(&self.inner(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        self.disk.lock(&self.inner(path))
    }
}
