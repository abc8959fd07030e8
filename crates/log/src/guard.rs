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
const SUFFIXES: [&str; 3] = [".wal", ".log", crate::snapshot::SUFFIX];
const NAMES: [&str; 11] = [
    LOCK,
    "checkpoint",
    "location.wal",
    "node.properties",
    "wal.properties",
    "label.1",
    "label.2",
    "ledger.1",
    "ledger.2",
    "vote",
    "committed",
];

/// The disk below all stores of a running node.
pub struct GuardedDisk {
    disk: Arc<dyn Disk>,
    /// The working directory. All paths below are absolute, because the node spells that of `data_dir` in both ways.
    base: PathBuf,
    /// The directories with such files, each with the directory of its store.
    directories: OnceLock<BTreeMap<PathBuf, PathBuf>>,
    /// Never locked while a disk is called.
    held: Mutex<BTreeMap<PathBuf, Option<FileHandle>>>,
}

impl GuardedDisk {
    /// Wraps `disk`. It holds no file yet.
    pub fn new(disk: Arc<dyn Disk>) -> Self {
        GuardedDisk {
            disk,
            base: std::path::absolute(".").unwrap_or_default(),
            directories: OnceLock::new(),
            held: Mutex::default(),
        }
    }

    /// Begins to hold the files of `stores`. To be called once, before other threads use them.
    pub fn guard<'a>(&self, stores: impl Iterator<Item = &'a Storage>) {
        let all =
            stores.flat_map(directories_of).map(|(directory, root)| (self.base.join(directory), self.base.join(root)));
        for directory in self.directories.get_or_init(|| all.collect()).keys() {
            for name in self.disk.list(directory).unwrap_or_default() {
                self.hold(&directory.join(name));
            }
        }
    }

    /// Returns a file of the store in `root` that has left its path.
    pub fn first_displaced(&self, root: &Path) -> Option<PathBuf> {
        self.displaced(&self.base.join(root)).next().map(|(path, _)| path)
    }

    /// Returns whether the store has left `root` as a whole: it was emptied, moved, replaced or unmounted.
    pub fn has_left(&self, root: &Path) -> bool {
        let root = &*self.base.join(root);
        let is_gone = |path: &PathBuf| self.presence(path) != Presence::Present;
        is_gone(&root.join(LOCK))
            && self.files_of(root).iter().map(|(path, _)| path).filter(|path| path.starts_with(root)).all(is_gone)
    }

    /// Writes the displaced files of a halted store back, except those of an unmounted disk. Returns the outcome for each.
    pub fn write_back(&self, root: &Path) -> Vec<(PathBuf, io::Result<()>)> {
        let root = &*self.base.join(root);
        let lost = self.displaced(root).filter(|(path, file)| file.presence(path) != Presence::Unmounted);
        let save = |(path, file): (PathBuf, FileHandle)| {
            let written = write_back(self, file.as_ref(), &path, &|| {});
            let synced = written.and_then(|()| self.sync_directory(path.parent().unwrap_or(root)));
            (path, synced)
        };
        lost.map(save).collect()
    }

    fn displaced(&self, root: &Path) -> impl Iterator<Item = (PathBuf, FileHandle)> + use<'_> {
        self.files_of(root).into_iter().filter(move |(path, _)| self.presence(path) != Presence::Present)
    }

    /// Returns the held files of a store, and opens those for which no descriptor was free.
    fn files_of(&self, root: &Path) -> Vec<(PathBuf, FileHandle)> {
        let paths = Vec::from_iter(self.held.lock().keys().filter(|path| self.root_of(path) == Some(root)).cloned());
        let with_file = |path: PathBuf| {
            let held = self.held.lock().get(&path)?.clone();
            let file = held.or_else(|| {
                let opened = self.disk.open(&path, OpenMode::Read).ok()?;
                Some(Arc::clone(self.held.lock().get_mut(&path)?.get_or_insert(opened)))
            })?;
            Some((path, file))
        };
        paths.into_iter().filter_map(with_file).collect()
    }

    fn presence(&self, path: &Path) -> Presence {
        let held = || self.held.lock().get(path).cloned().flatten();
        let Some(file) = held() else { return Presence::Present };
        let presence = file.presence(path);
        // The node may have changed the name meanwhile.
        if held().is_some_and(|now| Arc::ptr_eq(&now, &file)) { presence } else { Presence::Present }
    }

    /// Returns the directory of the store, if its start needs the file at `path`.
    fn root_of(&self, path: &Path) -> Option<&Path> {
        let (directory, name) = (path.parent()?, path.file_name()?.to_str()?);
        let root = self.directories.get()?.get(directory)?;
        let is_numbered =
            directory != root && name.starts_with('0') && SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
        (is_numbered || NAMES.contains(&name)).then_some(root.as_path())
    }

    fn hold(&self, path: &Path) {
        if self.root_of(path).is_some() {
            let file = self.disk.open(path, OpenMode::Read).ok();
            let _former = self.held.lock().insert(path.to_owned(), file);
        }
    }

    /// Runs a change of names by the node itself, after which `named` lead to files.
    fn change(&self, freed: &[&Path], named: &[&Path], change: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        let before = Vec::from_iter(
            freed.iter().chain(named).filter_map(|path| self.held.lock().remove_entry(&self.base.join(path))),
        );
        change().inspect_err(|_| self.held.lock().extend(before.iter().cloned()))?;
        named.iter().for_each(|path| self.hold(&self.base.join(path)));
        Ok(())
    }
}

impl Disk for GuardedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        let absolute = self.base.join(path);
        if mode == OpenMode::Read || self.root_of(&absolute).is_none() {
            return self.disk.open(path, mode);
        }
        // Writing the held file back would undo the writes to its successor.
        if self.presence(&absolute) != Presence::Present {
            return Err(io::Error::other(DISPLACED));
        }
        let file = self.disk.open(path, mode)?;
        if mode == OpenMode::Write {
            self.hold(&absolute);
        }
        Ok(file)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let roots = BTreeSet::from_iter(self.directories.get().into_iter().flat_map(|all| all.values()));
        // Of nested stores, the last one is the innermost.
        match roots.into_iter().rfind(|root| self.base.join(path).starts_with(root)) {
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
        let _unneeded = self.held.lock().remove(&self.base.join(path));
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
