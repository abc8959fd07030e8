//! Finds the directory of the write-ahead log, and refuses one that does not belong to the data directory (ADR 0049).
//!
//! A start calls [`WalDirectory::find`], then [`WalDirectory::relocate`] if the log is to move, and
//! [`WalDirectory::stamp`] once the log is recovered. A start that is refused thus changes no marker, and the next one
//! succeeds with the right volume.

use std::any::Any;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use crate::disk::{Disk, is_full, lacks_descriptors};
use crate::errors::{StorageError, WalDirectoryError};
use crate::mutation::Mutation;
use crate::options::StorageOptions;

mod marker;
mod relocate;

use marker::{Location, Owner, Place, Stamp};
pub use relocate::WalMove;

const LOCK_FILE: &str = "lock";

type Lock = Box<dyn Any + Send + Sync>;

/// The directory that holds the log, locked if it is a `wal_dir`.
pub(crate) struct WalDirectory {
    /// Its `log` has the path at which the log was found, and its `stamp` is the one that was found there.
    location: Location,
    /// The data directory has a marker.
    has_marker: bool,
    /// That marker names another path.
    has_new_path: bool,
    /// A write of the marker in the `wal_dir` has failed.
    is_stamp_unknown: bool,
    /// The source of ids and nonces.
    seed: u64,
    _lock: Option<Lock>,
}

/// Returns the directory with the write-ahead log of a stopped node: the one of `candidates` that belongs to
/// `data_directory`, or else the one that the node used last.
///
/// # Errors
/// A marker cannot be read.
pub fn find_wal_directory(
    disk: &dyn Disk,
    data_directory: &Path,
    candidates: &[PathBuf],
) -> Result<PathBuf, StorageError> {
    let log = Location::read(disk, data_directory)?.map_or(Place::Internal, |location| location.log);
    if let Place::External { id, .. } = log {
        for candidate in candidates {
            if has_id(disk, candidate, id)? {
                return Ok(candidate.clone());
            }
        }
    }
    Ok(log.directory(data_directory))
}

/// Returns the reason why a start would not find its write-ahead log, or could not move it to `wal_directory`. It only reads, so
/// the node may run.
///
/// # Errors
/// A marker cannot be read.
pub fn preview_wal_directory(disk: &dyn Disk, options: &StorageOptions) -> Result<Option<String>, StorageError> {
    let (root, wanted) = (&options.data_directory, configured(options));
    let location = Location::read(disk, root)?;
    let path = find_wal_directory(disk, root, wanted.as_slice())?;
    if let Some(Location { log: Place::External { id, .. }, .. }) = &location
        && !has_id(disk, &path, *id)?
    {
        return Ok(Some(format!("{} lacks the write-ahead log of its last run", path.display())));
    }
    if let Some(Location { log: Place::External { .. }, stamp, next_stamp, .. }) = &location
        && let Some(owner) = Owner::read(disk, &path)?.filter(|owner| owner.stamp != *stamp && Some(owner.stamp) != *next_stamp)
        // A running node may have stamped both in between.
        && Location::read(disk, root)?.is_some_and(|again| again.stamp == *stamp && again.next_stamp == *next_stamp)
    {
        return Ok(Some(format!("{} {} the data directory", path.display(), relation(owner.stamp, *stamp))));
    }
    // A start removes the remains of an interrupted move.
    let is_settled = location.is_none_or(|location| location.obsolete.is_none());
    match wanted.filter(|wanted| is_settled && *wanted != path).map(|wanted| relocate::check_empty(disk, &wanted, root))
    {
        Some(Err(StorageError::WalDirectory(refusal))) => Ok(refusal.to_string().lines().next().map(str::to_owned)),
        _ => Ok(None),
    }
}

/// Returns the former `wal_dir` that a start would leave empty, by moving the log elsewhere.
///
/// # Errors
/// A marker or that directory cannot be read.
pub fn vacated_wal_directory(disk: &dyn Disk, options: &StorageOptions) -> Result<Option<PathBuf>, StorageError> {
    let (root, wanted) = (&options.data_directory, configured(options));
    let path = find_wal_directory(disk, root, wanted.as_slice())?;
    let moves = path != Place::Internal.directory(root) && wanted.as_ref() != Some(&path);
    Ok((moves && relocate::has_only_log(disk, &path)?).then_some(path))
}

/// Returns the words between a `wal_dir` and a data directory whose stamps differ.
fn relation(of_wal: Stamp, of_data: Stamp) -> &'static str {
    match of_wal.generation.cmp(&of_data.generation) {
        std::cmp::Ordering::Less => "is older than",
        std::cmp::Ordering::Equal => "was last used with another copy of",
        std::cmp::Ordering::Greater => "is newer than",
    }
}

impl WalDirectory {
    /// Finds the log of the data directory, which the caller has locked.
    pub(crate) fn find(disk: &dyn Disk, options: &StorageOptions, seed: u64) -> Result<Self, StorageError> {
        let root = &options.data_directory;
        let marker = Location::read(disk, root)?;
        let has_marker = marker.is_some();
        let location = marker.unwrap_or(Location::at(Place::Internal, Stamp::default()));
        let mut found =
            WalDirectory { location, has_marker, has_new_path: false, is_stamp_unknown: false, seed, _lock: None };
        if let Place::External { id, path } = found.location.log.clone() {
            found.attach(disk, options, id, path)?;
        }
        if has_marker && !options.lacks(Mutation::MarkersUnsynced) {
            // A killed process may have left a marker whose name is in the page cache only.
            sync_directory(disk, &root.join("wal"))?;
            found.external().map_or(Ok(()), |path| sync_directory(disk, path))?;
        }
        Ok(found)
    }

    /// Returns the directory that holds the log.
    pub(crate) fn path(&self, options: &StorageOptions) -> PathBuf {
        self.location.log.directory(&options.data_directory)
    }

    /// Returns that directory if it is a `wal_dir`.
    pub(crate) fn external(&self) -> Option<&Path> {
        match &self.location.log {
            Place::Internal => None,
            Place::External { path, .. } => Some(path),
        }
    }

    /// Gives both markers a new stamp, after which earlier copies of either directory are refused. A full disk or a
    /// lack of descriptors leaves the stamp as it is: neither must keep a node from starting or stopping.
    pub(crate) fn stamp(&mut self, disk: &dyn Disk, options: &StorageOptions) -> Result<(), StorageError> {
        match self.write_stamp(disk, options) {
            // Under the old path there may be a copy with the same stamp.
            Err(StorageError::Io { source, .. })
                if (is_full(&source) || lacks_descriptors(&source)) && !self.has_new_path =>
            {
                Ok(())
            }
            written => written,
        }
    }

    fn write_stamp(&mut self, disk: &dyn Disk, options: &StorageOptions) -> Result<(), StorageError> {
        let Place::External { id, path } = self.location.log.clone() else { return Ok(()) };
        if self.is_stamp_unknown {
            return Ok(());
        }
        let root = &options.data_directory;
        let stamp = Stamp { generation: self.location.stamp.generation.saturating_add(1), nonce: self.draw(&path) };
        if !options.lacks(Mutation::StampUnannounced) {
            Location { next_stamp: Some(stamp), ..self.location.clone() }.write(disk, root)?;
        }
        self.has_new_path = false;
        if let Err(error) = (Owner { id, stamp, data_directory: absolute(root) }).write(disk, &path) {
            // The file has either stamp, and only a start finds out which.
            self.is_stamp_unknown = true;
            return Err(error);
        }
        self.location.stamp = stamp;
        self.location.write(disk, root)
    }

    /// Locks the `wal_dir` with this id, at the configured path or else at the recorded one, and checks its stamp.
    fn attach(
        &mut self,
        disk: &dyn Disk,
        options: &StorageOptions,
        id: u64,
        recorded: PathBuf,
    ) -> Result<(), StorageError> {
        let data_directory = absolute(&options.data_directory);
        let configured = configured(options);
        let path = match &configured {
            Some(path) if has_id(disk, path, id)? => path.clone(),
            _ => recorded.clone(),
        };
        let is_configured = configured.as_ref() == Some(&path);
        // The lock is a file, and must not appear in the mount point of a missing volume.
        let lock = Owner::read(disk, &path)?.map(|_| lock(disk, &path)).transpose()?;
        let owner = Owner::read(disk, &path)?;
        let owner = match owner {
            Some(owner) if owner.id == id || options.lacks(Mutation::WalIdUnchecked) => owner,
            Some(owner) if is_configured => {
                return Err(WalDirectoryError::Exchanged { path, data_directory, owner: owner.data_directory }.into());
            }
            _ => {
                let cause = if owner.is_some() { "holds another log" } else { describe_missing(disk, &path)? };
                return Err(match is_configured {
                    true => WalDirectoryError::Missing { path, data_directory, cause },
                    false => WalDirectoryError::LeftBehind { path, data_directory, cause },
                }
                .into());
            }
        };
        let Location { stamp, next_stamp, .. } = self.location;
        if owner.stamp != stamp && Some(owner.stamp) != next_stamp && !options.lacks(Mutation::WalStampUnchecked) {
            let relation = relation(owner.stamp, stamp);
            return Err(WalDirectoryError::OtherTime { path, data_directory, relation }.into());
        }
        // Only the start of a node with this `wal_dir` may take the log from the original.
        let may_take = is_configured && options.may_move_wal;
        if !may_take
            && owner.data_directory != data_directory
            && is_same_directory(disk, &path, &recorded, id)
            && is_original(disk, &owner)
        {
            return Err(WalDirectoryError::Copied { path, data_directory, owner: owner.data_directory }.into());
        }
        self.has_new_path = path != recorded;
        self.location.log = Place::External { id, path };
        (self.location.stamp, self.location.next_stamp) = (owner.stamp, None);
        self._lock = lock;
        Ok(())
    }

    /// Returns a number that is random if the seed is.
    fn draw(&mut self, path: &Path) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, self.location.stamp.nonce, path).hash(&mut hasher);
        self.seed = hasher.finish();
        self.seed
    }
}

/// Returns the absolute `wal_dir`, unless it is the default.
fn configured(options: &StorageOptions) -> Option<PathBuf> {
    let path = absolute(options.wal_directory.as_ref()?);
    (path != absolute(&options.data_directory).join("wal")).then_some(path)
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn has_id(disk: &dyn Disk, directory: &Path, id: u64) -> Result<bool, StorageError> {
    Ok(Owner::read(disk, directory)?.is_some_and(|owner| owner.id == id))
}

/// Whether the data directory that `owner` names still uses this log, and is not the caller's under another name: the
/// caller holds the lock of its own. A directory that cannot be examined counts as the original.
fn is_original(disk: &dyn Disk, owner: &Owner) -> bool {
    let may_use_log = Location::read(disk, &owner.data_directory).map_or(
        true,
        |location| matches!(location, Some(Location { log: Place::External { id, .. }, .. }) if id == owner.id),
    );
    may_use_log && !is_locked(disk, &owner.data_directory)
}

/// Whether `other` is a name of the `wal_dir` that the caller has locked, and not a copy of it.
fn is_same_directory(disk: &dyn Disk, locked: &Path, other: &Path, id: u64) -> bool {
    locked == other || (has_id(disk, other, id).unwrap_or(false) && is_locked(disk, other))
}

pub(crate) fn is_locked(disk: &dyn Disk, directory: &Path) -> bool {
    disk.lock(&directory.join(LOCK_FILE)).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}

fn describe_missing(disk: &dyn Disk, directory: &Path) -> Result<&'static str, StorageError> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok("does not exist"),
        Err(error) => Err(StorageError::io("listing", directory)(error)),
        Ok(names) if names.iter().all(|name| is_ignored(name)) => Ok("is empty"),
        Ok(_) => Ok("has no file `wal.properties`"),
    }
}

/// Whether a directory with this entry still counts as empty. File systems add hidden entries such as `.snapshot`.
fn is_ignored(name: &str) -> bool {
    name.starts_with('.') || ["lost+found", LOCK_FILE, marker::TEMPORARY_FILE].contains(&name)
}

fn lock(disk: &dyn Disk, directory: &Path) -> Result<Lock, StorageError> {
    let path = directory.join(LOCK_FILE);
    disk.lock(&path).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => WalDirectoryError::InUse { path: directory.to_owned() }.into(),
        _ => StorageError::io("locking", &path)(error),
    })
}

fn sync_directory(disk: &dyn Disk, directory: &Path) -> Result<(), StorageError> {
    disk.sync_directory(directory).map_err(StorageError::io("syncing", directory))
}
