//! Moves the write-ahead log to the configured directory. Each step is durable before the next:
//!
//! 1. The marker of the data directory names the target as obsolete.
//! 2. The target gets its marker and copies of the files.
//! 3. The switch: the marker of the data directory names the target as the log, and the source as obsolete.
//! 4. The files of the source are removed, then its marker.
//!
//! A start after a crash removes the files of the obsolete directory, and then moves the log if that is still needed.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use super::marker::{Location, OWNER_FILE, Owner, Place, Stamp, TEMPORARY_FILE};
use super::{LOCK_FILE, WalDirectory, absolute, configured, is_ignored, lock, sync_directory};
use crate::disk::{Disk, OpenMode, is_full, sync_ancestors, sync_if_there};
use crate::errors::{StorageError, WalDirectoryError};
use crate::mutation::Mutation;
use crate::options::StorageOptions;
use crate::wal::files::{LOCATION_FILE, is_log_file};

const COPY_BYTES: u64 = 1 << 20;

/// A move of the write-ahead log at a start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalMove {
    /// The directory that held the log.
    pub from: PathBuf,
    /// The directory that holds it.
    pub to: PathBuf,
    /// The size of the copied files.
    pub bytes: u64,
}

impl WalDirectory {
    /// Whether [`WalDirectory::relocate`] has work: a move, or the remains of an interrupted one.
    pub(crate) fn needs_relocation(&self, options: &StorageOptions) -> bool {
        self.is_misplaced(options) || self.location.obsolete.is_some() || (self.has_marker && self.external().is_none())
    }

    /// Moves the log, which the caller has verified. Returns none if no file was copied.
    pub(crate) fn relocate(
        &mut self,
        disk: &dyn Disk,
        options: &StorageOptions,
    ) -> Result<Option<WalMove>, StorageError> {
        self.remove_obsolete(disk, options)?;
        if !self.is_misplaced(options) {
            return Ok(None);
        }
        let moved = self.copy_and_switch(disk, options);
        // Partial copies would keep the target full. They stay if the failed write has switched the marker.
        if matches!(&moved, Err(StorageError::Io { source, .. }) if is_full(source))
            && Location::read(disk, &options.data_directory)?.as_ref() == Some(&self.location)
        {
            self.remove_obsolete(disk, options)?;
        }
        let moved = moved?;
        self.remove_obsolete(disk, options)?;
        Ok((moved.bytes > 0).then_some(moved))
    }

    fn is_misplaced(&self, options: &StorageOptions) -> bool {
        options.may_move_wal && self.external() != configured(options).as_deref()
    }

    fn copy_and_switch(&mut self, disk: &dyn Disk, options: &StorageOptions) -> Result<WalMove, StorageError> {
        let root = &options.data_directory;
        let target = configured(options).map_or(Place::Internal, |path| Place::External { id: self.draw(&path), path });
        let (from, to) = (self.path(options), target.directory(root));
        let target_lock = match target {
            Place::Internal => remove_internal(disk, &to).map(|()| None)?,
            Place::External { .. } => Some(claim(disk, &to, root)?),
        };
        let stamp = Stamp::default();
        self.location.obsolete = Some((target.clone(), stamp));
        if !options.lacks(Mutation::MoveUnannounced) {
            self.has_marker = true;
            self.location.write(disk, root)?;
        }
        if let Place::External { id, .. } = target {
            // The marker has appeared in the target if that is another name of the empty source.
            check_empty(disk, &to, root)?;
            Owner { id, stamp, data_directory: absolute(root) }.write(disk, &to)?;
        }
        let mut bytes = 0;
        for name in list(disk, &from)?.iter().filter(|name| is_log_file(name)) {
            bytes += copy(disk, &from.join(name), &to.join(name), options)?;
        }
        if !options.lacks(Mutation::SwitchBeforeNames) {
            sync_directory(disk, &to)?;
        }
        if options.lacks(Mutation::RemovalBeforeSwitch) {
            remove_log_files(disk, &from)?;
        }
        let source = (self.location.log.clone(), self.location.stamp);
        let switched = Location { obsolete: Some(source), ..Location::at(target, stamp) };
        switched.write(disk, root)?;
        (self.location, self._lock, self.has_marker, self.has_new_path) = (switched, target_lock, true, false);
        Ok(WalMove { from, to, bytes })
    }

    /// Empties the obsolete directory. A log in the data directory needs no marker afterwards.
    fn remove_obsolete(&mut self, disk: &dyn Disk, options: &StorageOptions) -> Result<(), StorageError> {
        let internal = options.data_directory.join("wal");
        match self.location.obsolete.take() {
            Some((Place::Internal, _)) => remove_internal(disk, &internal)?,
            // The volume may be mounted at the configured path by now. If it is at neither, its files stay.
            Some((Place::External { id, path }, stamp)) => {
                for path in [Some(path), configured(options)].into_iter().flatten() {
                    if let Some(_lock) = lock_if_unused(disk, &path, id, stamp)? {
                        remove_external(disk, &path)?;
                    } else {
                        // A killed process may have removed the marker in the page cache only.
                        sync_if_there(disk, &path).map_err(StorageError::io("syncing", &path))?;
                    }
                }
            }
            None => {}
        }
        if self.has_marker && self.external().is_none() {
            [TEMPORARY_FILE, LOCATION_FILE].iter().try_for_each(|name| remove(disk, &internal.join(name)))?;
            sync_directory(disk, &internal)?;
            self.has_marker = false;
        }
        Ok(())
    }
}

/// Locks an obsolete `wal_dir`. Returns none if it is gone, or if a copy of the data directory uses it or has used it.
fn lock_if_unused(
    disk: &dyn Disk,
    directory: &Path,
    id: u64,
    stamp: Stamp,
) -> Result<Option<super::Lock>, StorageError> {
    let is_unchanged =
        || Owner::read(disk, directory).map(|owner| owner.is_some_and(|owner| (owner.id, owner.stamp) == (id, stamp)));
    // Any other directory gets no lock file.
    if !is_unchanged()? {
        return Ok(None);
    }
    let lock = match lock(disk, directory) {
        Err(StorageError::WalDirectory(WalDirectoryError::InUse { .. })) => return Ok(None),
        lock => lock?,
    };
    Ok(is_unchanged()?.then_some(lock))
}

/// Creates and locks an unused `wal_dir`.
fn claim(disk: &dyn Disk, directory: &Path, root: &Path) -> Result<super::Lock, StorageError> {
    disk.create_directory(directory).map_err(StorageError::io("creating", directory))?;
    // An unsuitable directory gets no lock file.
    if Owner::read(disk, directory)?.is_none() {
        check_empty(disk, directory, root)?;
    }
    let lock = lock(disk, directory)?;
    check_empty(disk, directory, root)?;
    // An interrupted start may have created any of them.
    sync_ancestors(disk, directory).map_err(StorageError::io("syncing the parents of", directory))?;
    Ok(lock)
}

pub(super) fn check_empty(disk: &dyn Disk, directory: &Path, root: &Path) -> Result<(), StorageError> {
    let path = directory.to_owned();
    if let Some(Owner { data_directory: owner, .. }) = Owner::read(disk, directory)? {
        return Err(WalDirectoryError::Used { path, data_directory: absolute(root), owner }.into());
    }
    match list(disk, directory)?.into_iter().find(|name| !is_ignored(name)) {
        Some(name) => Err(WalDirectoryError::NotEmpty { path, name }.into()),
        None => Ok(()),
    }
}

/// Whether a `wal_dir` counts as empty after [`remove_external`].
pub(super) fn has_only_log(disk: &dyn Disk, directory: &Path) -> Result<bool, StorageError> {
    Ok(list(disk, directory)?.iter().all(|name| is_log_or_spare(name) || name == OWNER_FILE || is_ignored(name)))
}

fn is_log_or_spare(name: &str) -> bool {
    is_log_file(name) || name.ends_with(".spare")
}

/// Copies a file and syncs the copy. Returns its length.
fn copy(disk: &dyn Disk, from: &Path, to: &Path, options: &StorageOptions) -> Result<u64, StorageError> {
    let source = disk.open(from, OpenMode::Read).map_err(StorageError::io("opening", from))?;
    let length = source.length().map_err(StorageError::io("reading", from))?;
    let target = disk.open(to, OpenMode::Write).map_err(StorageError::io("creating", to))?;
    let mut buffer = vec![0; COPY_BYTES.min(length) as usize];
    for position in (0..length).step_by(COPY_BYTES as usize) {
        let count = source.read_at(&mut buffer, position).map_err(StorageError::io("reading", from))?;
        target.write_at(&[IoSlice::new(&buffer[..count])], position).map_err(StorageError::io("writing", to))?;
    }
    if !options.lacks(Mutation::SwitchBeforeCopies) {
        target.sync().map_err(StorageError::io("syncing", to))?;
    }
    Ok(length)
}

/// Removes the log files of `wal` in the data directory, unless that is a link to a `wal_dir`.
fn remove_internal(disk: &dyn Disk, directory: &Path) -> Result<(), StorageError> {
    match Owner::read(disk, directory)? {
        Some(_) => Err(WalDirectoryError::NotEmpty { path: directory.to_owned(), name: OWNER_FILE.to_owned() }.into()),
        None => remove_log_files(disk, directory),
    }
}

/// The marker goes after the log files: without it, they would count as those of another node.
fn remove_external(disk: &dyn Disk, directory: &Path) -> Result<(), StorageError> {
    remove_log_files(disk, directory)?;
    [TEMPORARY_FILE, LOCK_FILE, OWNER_FILE].iter().try_for_each(|name| remove(disk, &directory.join(name)))?;
    sync_directory(disk, directory)
}

fn remove_log_files(disk: &dyn Disk, directory: &Path) -> Result<(), StorageError> {
    for name in list(disk, directory)?.iter().filter(|name| is_log_or_spare(name)) {
        remove(disk, &directory.join(name))?;
    }
    sync_directory(disk, directory)
}

fn remove(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StorageError::io("removing", path)),
    }
}

fn list(disk: &dyn Disk, directory: &Path) -> Result<Vec<String>, StorageError> {
    let mut names = disk.list(directory).map_err(StorageError::io("listing", directory))?;
    names.sort_unstable();
    Ok(names)
}
