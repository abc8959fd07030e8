//! The disk of this machine.

use std::any::Any;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::{Disk, DiskSpace, FileHandle, OpenMode, portable, posix, workers};

/// Files by way of the operating system.
#[derive(Debug, Default, Clone, Copy)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        #[cfg(target_os = "linux")]
        if !chronik_platform::is_portable() {
            return super::linux::open(path, mode);
        }
        portable::open(path, mode)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        Ok(rustix::fs::renameat_with(rustix::fs::CWD, one, rustix::fs::CWD, other, rustix::fs::RenameFlags::EXCHANGE)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        Ok(portable::full_sync(&File::open(path)?)?)
    }

    fn for_each(
        &self,
        count: usize,
        step: &(dyn Fn(usize) -> io::Result<()> + Sync),
    ) -> Result<(), (usize, io::Error)> {
        workers::for_each(count, step)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(DiskSpace {
            device: std::fs::metadata(path).ok().as_ref().map(std::os::unix::fs::MetadataExt::dev),
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
            usable_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
            usable_inodes: (stat.f_files > 0 && (stat.f_favail > 0 || refuses_files(path))).then_some(stat.f_favail),
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        let file = posix::options(OpenMode::Write).open(path)?;
        rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive)?;
        Ok(Box::new(file))
    }
}

/// Some network file systems report no free inode although they have no limit. A file without a name shows the truth.
#[cfg(target_os = "linux")]
fn refuses_files(directory: &Path) -> bool {
    use rustix::fs::{Mode, OFlags};
    let created = rustix::fs::open(directory, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty());
    created.is_err_and(|error| super::is_full(&error.into()))
}

#[cfg(not(target_os = "linux"))]
fn refuses_files(_directory: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::Presence;

    const SIDES: &[fn(&Path, OpenMode) -> io::Result<FileHandle>] = &[
        portable::open,
        #[cfg(target_os = "linux")]
        crate::linux::open,
    ];

    #[test]
    fn the_files_of_both_sides_keep_the_same_contract() {
        let content: Vec<u8> = (0..9_000).map(|index| (index % 251) as u8).collect();
        // More buffers than one call takes.
        let buffers: Vec<_> = content.chunks(3).map(IoSlice::new).collect();
        for open in SIDES {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("file");
            assert!(open(&path, OpenMode::Read).is_err() && open(&path, OpenMode::Existing).is_err());
            open(&path, OpenMode::Write).unwrap().write_durable(&buffers, 5).unwrap();
            assert!(open(&path, OpenMode::Read).unwrap().write_at(&buffers, 0).is_err());
            let (file, mut read) = (open(&path, OpenMode::Write).unwrap(), vec![0; 10_000]);
            file.allocate(100).unwrap();
            assert_eq!(file.read_at(&mut read, 5).unwrap(), content.len());
            assert!(read.starts_with(&content));
            file.allocate(1 << 20).unwrap();
            assert_eq!(file.length().unwrap(), 1 << 20);
            assert!(file.has_name().unwrap() && file.modified_ms().unwrap().is_some());
            assert_eq!(file.presence(&path), Presence::Present);
            RealDisk.remove(&path).unwrap();
            RealDisk.sync_directory(directory.path()).unwrap();
            assert!(!file.has_name().unwrap());
            assert_eq!(file.presence(&path), Presence::Missing);
            open(&path, OpenMode::Write).unwrap();
            assert_eq!(file.presence(&path), Presence::Replaced);
        }
    }

    #[test]
    fn every_step_is_taken_once_and_an_error_comes_with_its_number() {
        for count in [0, 1, 7, 1000] {
            let taken: Vec<AtomicUsize> = (0..count).map(|_| AtomicUsize::new(0)).collect();
            let done = RealDisk.for_each(count, &|index| {
                taken[index].fetch_add(1, Ordering::Relaxed);
                Ok(())
            });
            assert!(done.is_ok() && taken.iter().all(|times| times.load(Ordering::Relaxed) == 1), "of {count}");
        }
        let taken = AtomicUsize::new(0);
        let failed = RealDisk.for_each(1_000_000, &|index| {
            taken.fetch_add(1, Ordering::Relaxed);
            if index == 20 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        });
        assert!(matches!(failed, Err((20, error)) if error.kind() == io::ErrorKind::StorageFull));
        assert!(taken.into_inner() < 1_000_000);
    }
}
