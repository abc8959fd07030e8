//! Holds a descriptor of each file that a start needs, to notice its loss and to write it back.
//!
//! The node's own renames and removals pass through this disk, so any other change of these names is another program's.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use chronik_state::ids::LogId;
use parking_lot::Mutex;

use crate::disk::{Disk, DiskSpace, FileHandle, OpenMode, Presence, Scheduler};
use crate::errors::DISPLACED;
use crate::storage::Storage;
use crate::write_back::write_back;

const LOCK: &str = "lock";
const CHECKPOINT: &str = "checkpoint";
const NAMES: [&str; 8] =
    [LOCK, CHECKPOINT, "node.properties", "wal.properties", "ledger.1", "ledger.2", "vote", "committed"];

/// The disk below all stores of a running node.
pub struct GuardedDisk {
    disk: Arc<dyn Disk>,
    /// The directories with such files, each with the directory of its store.
    directories: OnceLock<BTreeMap<PathBuf, PathBuf>>,
    /// Never locked while a disk is called.
    held: Mutex<BTreeMap<PathBuf, FileHandle>>,
}

impl GuardedDisk {
    /// Wraps `disk`. It holds no file yet.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        GuardedDisk { disk, directories: OnceLock::new(), held: Mutex::default() }
    }

    /// Begins to hold the files of `stores`. To be called once, before other threads use them.
    pub fn guard<'a>(&self, stores: impl Iterator<Item = &'a Storage>) {
        for directory in self.directories.get_or_init(|| stores.flat_map(directories_of).collect()).keys() {
            for name in self.disk.list(directory).unwrap_or_default() {
                self.hold(&directory.join(name));
            }
        }
    }

    /// Returns a file of the store in `root` that has left its path.
    pub fn first_displaced(&self, root: &Path) -> Option<PathBuf> {
        self.displaced(root).next().map(|(path, _)| path)
    }

    /// Returns whether the store has left `root` as a whole: it was emptied, moved, replaced or unmounted.
    pub fn has_left(&self, root: &Path) -> bool {
        match self.presence(&root.join(LOCK)) {
            Presence::Present => false,
            Presence::Missing => self.presence(&root.join(CHECKPOINT)) != Presence::Present,
            Presence::Replaced | Presence::Unmounted => true,
        }
    }

    /// Writes the displaced files of a halted store back, except those of an unmounted disk. Returns the outcome for each.
    pub fn write_back(&self, root: &Path) -> Vec<(PathBuf, io::Result<()>)> {
        let lost = self.displaced(root).filter(|(path, file)| file.presence(path) != Presence::Unmounted);
        let save = |(path, file): (PathBuf, FileHandle)| {
            let written = write_back(self, file.as_ref(), &path);
            let synced = written.and_then(|()| self.sync_directory(path.parent().unwrap_or(root)));
            (path, synced)
        };
        lost.map(save).collect()
    }

    fn displaced(&self, root: &Path) -> impl Iterator<Item = (PathBuf, FileHandle)> {
        let held = self.held.lock().clone();
        held.into_iter()
            .filter(move |(path, _)| self.root_of(path) == Some(root) && self.presence(path) != Presence::Present)
    }

    fn presence(&self, path: &Path) -> Presence {
        let held = || self.held.lock().get(path).cloned();
        let Some(file) = held() else { return Presence::Present };
        let presence = file.presence(path);
        // The node may have changed the name meanwhile.
        if held().is_some_and(|now| Arc::ptr_eq(&now, &file)) { presence } else { Presence::Present }
    }

    /// Returns the directory of the store, if its start needs the file at `path`.
    fn root_of(&self, path: &Path) -> Option<&Path> {
        let (directory, name) = (path.parent()?, path.file_name()?.to_str()?);
        let root = self.directories.get()?.get(directory)?;
        // An operator's own `.log` may lie in any other directory.
        let is_segment = name.ends_with(".log") && directory.starts_with(root.join("topics"));
        let is_needed =
            is_segment || NAMES.contains(&name) || name.ends_with(".wal") || name.ends_with(crate::snapshot::SUFFIX);
        is_needed.then_some(root.as_path())
    }

    /// Without a free descriptor, the file stays unguarded.
    fn hold(&self, path: &Path) {
        if self.root_of(path).is_some()
            && let Ok(file) = self.disk.open(path, OpenMode::Read)
        {
            let _former = self.held.lock().insert(path.to_owned(), file);
        }
    }

    /// Runs a change of names by the node itself, after which `named` lead to files.
    fn change(&self, freed: &[&Path], named: &[&Path], change: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        let before = Vec::from_iter(freed.iter().chain(named).filter_map(|path| self.held.lock().remove_entry(*path)));
        change().inspect_err(|_| self.held.lock().extend(before.iter().cloned()))?;
        named.iter().for_each(|path| self.hold(path));
        Ok(())
    }
}

impl Disk for GuardedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        if mode == OpenMode::Read || self.root_of(path).is_none() {
            return self.disk.open(path, mode);
        }
        // Writing the held file back would undo the writes to its successor.
        if self.presence(path) != Presence::Present {
            return Err(io::Error::other(DISPLACED));
        }
        let file = self.disk.open(path, mode)?;
        if mode == OpenMode::Write {
            self.hold(path);
        }
        Ok(file)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let roots = BTreeSet::from_iter(self.directories.get().into_iter().flat_map(|all| all.values()));
        // Of nested stores, the last one is the innermost.
        match roots.into_iter().rfind(|root| path.starts_with(root)) {
            Some(root) if self.has_left(root) => Err(io::Error::other(DISPLACED)),
            _ => self.disk.create_directory(path),
        }
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.disk.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(&[from], &[to], &|| self.disk.rename(from, to))
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        self.change(&[], &[one, other], &|| self.disk.exchange(one, other))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let _unneeded = self.held.lock().remove(path);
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
        self.disk.lock(path)
    }
}

fn directories_of(storage: &Storage) -> [(PathBuf, PathBuf); 5] {
    let (root, shared) = (storage.directory(), &storage.shared);
    [
        root.to_owned(),
        root.join("wal"),
        shared.options.wal_path(),
        root.join("metadata"),
        shared.directory_of(LogId::METADATA),
    ]
    .map(|directory| (directory, root.to_owned()))
}
