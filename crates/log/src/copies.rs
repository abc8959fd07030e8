//! A second copy of each file that a node needs for its start and cannot fetch from a replica (ADR 0059).
//!
//! Every change of `NAME` is repeated in `.NAME.copy` beside it. The copy is read in the place of an unreadable
//! sector only while it is *current*: as long as the file, and not older. A version without copies, or an operator,
//! may have changed the file alone. The copy also replaces a file that another program has emptied (ADR 0120).

use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use chronik_state::ids::LogId;

use crate::disk::{Disk, DiskFile, DiskSpace, FileHandle, OpenMode, Scheduler, lacks_descriptors};

mod file;
mod reconcile;

use file::CopiedFile;

const SUFFIX: &str = ".copy";
/// The files with a copy outside of the metadata, and their names while they are written.
const NAMES: [&str; 7] =
    ["node.properties", "node.tmp", "checkpoint", "checkpoint.new", "location.wal", "wal.properties", "marker.tmp"];

/// `echo > FILE` leaves one byte.
const EMPTIED_BYTES_MAX: u64 = 1;

/// These files of the metadata change every second, and a start can do without them.
pub(crate) const WAL_END_PREFIX: &str = "wal-end-";

/// An event that the operator should know of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyEvent {
    /// The file has an unreadable sector, and its copy has supplied the bytes.
    Used(PathBuf),
    /// A start has found the file empty, missing or damaged, and has put its copy in its place.
    Refilled(PathBuf),
    /// The file has no copy until it is replaced or the node starts again.
    Missing { path: PathBuf, cause: String },
}

type Report = Arc<dyn Fn(CopyEvent) + Send + Sync>;

/// A disk that keeps the copies of one data directory, and leaves them out of listings. Taking the directory's lock
/// restores unreadable files and renews their copies.
pub struct CopyingDisk {
    disk: Arc<dyn Disk>,
    root: PathBuf,
    metadata: PathBuf,
    metadata_log: PathBuf,
    report: Report,
    may_lack_inodes: AtomicBool,
}

impl CopyingDisk {
    /// Wraps `disk`. It accesses no file yet.
    pub fn new(disk: Arc<dyn Disk>, data_directory: &Path, report: impl Fn(CopyEvent) + Send + Sync + 'static) -> Self {
        let LogId { topic, partition } = LogId::METADATA;
        CopyingDisk {
            disk,
            root: data_directory.to_owned(),
            metadata: data_directory.join("metadata"),
            metadata_log: data_directory.join("topics").join(topic.to_string()).join(partition.to_string()),
            report: Arc::new(report),
            may_lack_inodes: AtomicBool::new(false),
        }
    }

    /// Returns the path of the copy, if the file is one that has a copy.
    fn copy_of(&self, path: &Path) -> Option<PathBuf> {
        let (directory, name) = (path.parent()?, path.file_name()?.to_str()?);
        let has_copy = NAMES.contains(&name)
            || directory == self.metadata && !name.starts_with(WAL_END_PREFIX)
            || directory == self.metadata_log && name.ends_with(".log");
        has_copy.then(|| directory.join(format!(".{name}{SUFFIX}")))
    }

    fn remove_copy(&self, copy: &Path) -> io::Result<()> {
        self.disk
            .remove(copy)
            .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    /// Repeats a change of two names for their copies. If that fails, neither name keeps a copy of other contents.
    fn follow(&self, paths: [&Path; 2], change: impl Fn(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
        match paths.map(|path| self.copy_of(path)) {
            [Some(one), Some(other)] if change(&one, &other).is_ok() => Ok(()),
            copies => copies.iter().flatten().try_for_each(|copy| self.remove_copy(copy)),
        }
    }
}

impl Disk for CopyingDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        let file = self.disk.open(path, mode)?;
        let Some(copy_path) = self.copy_of(path) else { return Ok(file) };
        let is_read_only = mode == OpenMode::Read;
        let copy = match is_read_only {
            true => self.disk.open(&copy_path, mode),
            false if self.lacks_inodes() => Err(io::ErrorKind::StorageFull.into()),
            false => self.disk.open(&copy_path, OpenMode::Write),
        };
        match copy {
            // A start reads the identity before it takes the lock.
            Ok(copy) if is_read_only && is_identity(path) && is_emptied(file.as_ref(), copy.as_ref())? => Ok(copy),
            Ok(copy) => Ok(Arc::new(CopiedFile::new(file, copy, path, Arc::clone(&self.report)))),
            Err(_) if is_read_only => Ok(file),
            Err(error) if lacks_descriptors(&error) => Err(error),
            Err(error) => {
                (self.report)(CopyEvent::Missing { path: path.to_owned(), cause: error.to_string() });
                self.remove_copy(&copy_path).map(|()| file)
            }
        }
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = self.disk.list(path)?;
        names.retain(|name| original_of(name).is_none_or(|original| self.copy_of(&path.join(original)).is_none()));
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)?;
        self.follow([from, to], |from, to| self.disk.rename(from, to))
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.disk.exchange(one, other)?;
        // An error would tell the caller that the files have their old names. A copy that stays is older than its file.
        let _ = self.follow([one, other], |one, other| self.disk.exchange(one, other));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.copy_of(path).map_or(Ok(()), |copy| self.remove_copy(&copy))?;
        self.disk.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_directory(path)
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
        let lock = self.disk.lock(path)?;
        if path.parent() == Some(self.root.as_path()) {
            self.reconcile()?;
        }
        Ok(lock)
    }
}

/// Returns the name of the file of which `name` is the copy.
fn original_of(name: &str) -> Option<&str> {
    name.strip_prefix('.')?.strip_suffix(SUFFIX)
}

/// Returns whether `copy` has had every change of `file`, as far as that shows without a read.
fn is_current(file: &dyn DiskFile, copy: &dyn DiskFile) -> io::Result<bool> {
    let length = file.length()?;
    Ok(length == copy.length()? && (length == 0 || file.modified_ms()? <= copy.modified_ms()?))
}

fn is_identity(path: &Path) -> bool {
    path.ends_with("location.wal") || path.extension().is_some_and(|extension| extension == "properties")
}

fn is_emptied(file: &dyn DiskFile, copy: &dyn DiskFile) -> io::Result<bool> {
    Ok(file.length()? <= EMPTIED_BYTES_MAX && copy.length()? > EMPTIED_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;
    use crate::disk::RealDisk;
    use crate::vote::{self, Vote};

    #[test]
    fn a_copy_that_an_earlier_version_has_left_behind_is_not_used_but_renewed() {
        let root = tempfile::tempdir().unwrap();
        let disk = CopyingDisk::new(Arc::new(RealDisk), root.path(), drop);
        let path = root.path().join("metadata/vote");
        let copy = disk.copy_of(&path).unwrap();
        let open = |path: &Path| RealDisk.open(path, OpenMode::Read).unwrap();
        let has_copy = || is_current(open(&path).as_ref(), open(&copy).as_ref()).unwrap();
        vote::write(&disk, root.path(), Vote { term: 1, voted_for: 1 }).unwrap();
        assert!(has_copy());
        std::fs::File::open(&copy).unwrap().set_modified(SystemTime::now() - Duration::from_secs(1)).unwrap();
        vote::write(&RealDisk, root.path(), Vote { term: 2, voted_for: 1 }).unwrap();
        assert!(!has_copy());
        drop(disk.lock(&root.path().join("lock")).unwrap());
        assert!(has_copy() && std::fs::read(&copy).unwrap() == std::fs::read(&path).unwrap());
    }
}
