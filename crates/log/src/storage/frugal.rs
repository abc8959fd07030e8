//! A disk for a process that may run out of file descriptors: then the files of segments are closed, and it is tried again.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::disk::{Disk, DiskSpace, FileHandle, OpenMode, Scheduler, lacks_descriptors};
use crate::partition::OpenFiles;

/// See the module.
pub(crate) struct FrugalDisk {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) open_files: Arc<OpenFiles>,
}

impl FrugalDisk {
    fn spare<T>(&self, work: impl Fn(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        match work(self.disk.as_ref()) {
            Err(error) if lacks_descriptors(&error) => {
                self.open_files.close_all();
                work(self.disk.as_ref())
            }
            other => other,
        }
    }
}

// Every method, those with a default too: the disk below may do better.
impl Disk for FrugalDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        self.spare(|disk| disk.open(path, mode))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.spare(|disk| disk.list(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.disk.exchange(one, other)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.spare(|disk| disk.sync_directory(path))
    }

    fn for_each(
        &self,
        count: usize,
        step: &(dyn Fn(usize) -> io::Result<()> + Sync),
    ) -> Result<(), (usize, io::Error)> {
        self.disk.for_each(count, step)
    }

    fn scheduler(&self) -> Option<&Arc<Scheduler>> {
        self.disk.scheduler()
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.disk.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        self.spare(|disk| disk.lock(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    /// A vote on a full disk depends on it.
    #[test]
    fn files_are_exchanged_by_the_disk_below() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["one", "other"].map(|name| directory.path().join(name));
        paths.iter().for_each(|path| std::fs::write(path, path.to_str().unwrap()).unwrap());
        let below = RealDisk.exchange(&paths[0], &paths[1]);
        let disk = FrugalDisk { disk: Arc::new(RealDisk), open_files: OpenFiles::new(9) };
        assert_eq!(disk.exchange(&paths[0], &paths[1]).is_ok(), below.is_ok());
        // There and back.
        assert_eq!(std::fs::read(&paths[0]).unwrap(), paths[0].to_str().unwrap().as_bytes());
    }
}
