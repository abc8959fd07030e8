//! Errors by operation: each says what the caller can do.

use std::io;
use std::path::{Path, PathBuf};

use chronik_state::ids::Offset;
use chronik_state::partition::producers::ProducerError;

use crate::disk::{is_full, lacks_descriptors};

/// The cause of an error about a file that has left its path.
pub(crate) const DISPLACED: &str = "it was deleted, renamed, replaced or unmounted while the node ran";

/// The storage has stopped for good: what is on disk can no longer be known. The node must end; the next start
/// reads what is there.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the storage has stopped: {0}")]
pub struct Fatal(String);

impl Fatal {
    /// Returns the reason for a file that has left its path.
    pub fn displaced(path: &Path) -> Self {
        Fatal(format!(
            "{} is gone: {DISPLACED}\n\n\
             The next start needs this file, so further records would be lost. The log names the files that the node \
             has written back.\n\n\
             Fix: keep other programs out of the node's directories, bring back a moved or unmounted one, and start the \
             node again (docs/operate/disks.md)",
            path.display()
        ))
    }

    /// Returns the reason for an overwritten file that the last checkpoint of a stop has not replaced.
    pub fn overwritten(path: &Path, cause: &UpkeepError) -> Self {
        Fatal(format!(
            "{} was truncated or overwritten, and the node could not replace it: {cause}\n\n\
             The records since the last checkpoint may be lost.\n\n\
             Fix: remove that cause, and run chronik-server repair (docs/operate/disks.md)",
            path.display()
        ))
    }

    pub(crate) fn io(doing: &str, path: &Path, error: &io::Error) -> Self {
        Fatal(format!("{doing} {} failed: {error}", path.display()))
    }

    pub(crate) fn removing(path: &Path, error: &UpkeepError) -> Self {
        match error {
            UpkeepError::Fatal(fatal) => fatal.clone(),
            UpkeepError::Full | UpkeepError::NoDescriptor => Fatal(format!("removing {} failed: {error}", path.display())),
        }
    }

    pub(crate) fn space_lost(directory: &Path) -> Self {
        let directory = directory.display();
        Fatal(format!("writing {directory}: the disk is full, although the file system had reserved space for these records"))
    }

    pub(crate) fn stamping(error: &StorageError) -> Self {
        Fatal(error.to_string())
    }

    pub(crate) fn damaged(error: &ReadError) -> Self {
        Fatal(error.to_string())
    }
}

/// Why an append was refused. Nothing of it is in the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The disk is full; appends work again by themselves when it is not.
    #[error("the disk is full, or has less free space than `disk_reserve`")]
    Full,
    /// See [`UpkeepError::NoDescriptor`].
    #[error("the process has no free file descriptor")]
    NoDescriptor,
    /// The log has been deleted.
    #[error("the log has been deleted")]
    Deleted,
    /// The producer's epoch or sequence does not fit (KIP-98).
    #[error(transparent)]
    Producer(#[from] ProducerError),
    /// See [`Fatal`].
    #[error(transparent)]
    Fatal(#[from] Fatal),
}

impl From<ReserveError> for AppendError {
    fn from(error: ReserveError) -> Self {
        match error {
            ReserveError::Full => AppendError::Full,
            ReserveError::NoDescriptor => AppendError::NoDescriptor,
            ReserveError::Fatal(fatal) => AppendError::Fatal(fatal),
        }
    }
}

/// Why a change of where a log starts or ends was refused.
#[derive(Debug, thiserror::Error)]
pub enum CutError {
    /// The offset is before the log's start or after its end.
    #[error("offset {offset} is outside the log, which has {log_start_offset}..={log_end_offset}")]
    OffsetOutOfRange { offset: Offset, log_start_offset: Offset, log_end_offset: Offset },
    /// The disk is full.
    #[error("the disk is full, or has less free space than `disk_reserve`")]
    Full,
    /// See [`UpkeepError::NoDescriptor`].
    #[error("the process has no free file descriptor")]
    NoDescriptor,
    /// The log has been deleted.
    #[error("the log has been deleted")]
    Deleted,
    /// What is to be kept cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// See [`Fatal`].
    #[error(transparent)]
    Fatal(#[from] Fatal),
}

impl From<ReserveError> for CutError {
    fn from(error: ReserveError) -> Self {
        match error {
            ReserveError::Full => CutError::Full,
            ReserveError::NoDescriptor => CutError::NoDescriptor,
            ReserveError::Fatal(fatal) => CutError::Fatal(fatal),
        }
    }
}

impl From<UpkeepError> for CutError {
    fn from(error: UpkeepError) -> Self {
        match error {
            UpkeepError::Full => CutError::Full,
            UpkeepError::NoDescriptor => CutError::NoDescriptor,
            UpkeepError::Fatal(fatal) => CutError::Fatal(fatal),
        }
    }
}

/// Why upkeep could not do its work.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpkeepError {
    /// The disk is full: appends are refused until there is space. Upkeep tries again.
    #[error("the disk is full, or has less free space than `disk_reserve`")]
    Full,
    /// The process, or the system, has no file descriptor left. Nothing is lost; upkeep tries again.
    #[error("the process has no free file descriptor")]
    NoDescriptor,
    /// See [`Fatal`].
    #[error(transparent)]
    Fatal(#[from] Fatal),
}

impl From<ReserveError> for UpkeepError {
    fn from(error: ReserveError) -> Self {
        match error {
            ReserveError::Full => UpkeepError::Full,
            ReserveError::NoDescriptor => UpkeepError::NoDescriptor,
            ReserveError::Fatal(fatal) => UpkeepError::Fatal(fatal),
        }
    }
}

impl UpkeepError {
    /// A full disk passes, and a lack of descriptors; any other failed write means that the disk cannot be trusted any more.
    pub(crate) fn of(doing: &str, path: &Path, error: &io::Error) -> Self {
        match error {
            error if is_full(error) => UpkeepError::Full,
            error if lacks_descriptors(error) => UpkeepError::NoDescriptor,
            error => Fatal::io(doing, path, error).into(),
        }
    }
}

/// Why a read gave nothing.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is before the log's start or after its end.
    #[error("offset {offset} is outside the log, which has {log_start_offset}..={log_end_offset}")]
    OffsetOutOfRange { offset: Offset, log_start_offset: Offset, log_end_offset: Offset },
    /// The bytes on disk are not what was written. They are never handed out.
    #[error("{} is damaged at byte {position}: {what}", path.display())]
    Corrupt { path: PathBuf, position: u64, what: String },
    /// The log has been deleted.
    #[error("the log has been deleted")]
    Deleted,
    /// The disk failed.
    #[error("reading {} failed: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// Why storage could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// Another process has the data directory.
    #[error("{} is in use by another process", path.display())]
    Locked { path: PathBuf },
    /// Records that were acknowledged can no longer be read: not a torn tail, which a crash leaves and recovery cuts.
    #[error(
        "{} is damaged at byte {position}: {what}\n\n\
         The directory is not opened, because acknowledged records would be lost.\n\n\
         Fix: restore the missing or damaged files as they were when the node last ran{}",
        path.display(),
        way_out(path, *position)
    )]
    Damaged { path: PathBuf, position: u64, what: String },
    /// There was a log here once.
    #[error(
        "{} was the data directory of a node, but its log is missing: it contains neither `checkpoint` nor a file in \
         `wal`\n\n\
         If the node started now, it would have lost all records, while the other nodes rely on its copies. Nothing \
         was changed.\n\n\
         Fix: mount or restore the missing files as they were when the node last ran",
        path.display()
    )]
    Lost { path: PathBuf },
    /// See [`WalDirectoryError`].
    #[error(transparent)]
    WalDirectory(#[from] WalDirectoryError),
    /// The storage stopped while it was opened.
    #[error("{0}")]
    Stopped(String),
    /// The disk failed, or refused.
    #[error("{doing} {} failed: {source}", path.display())]
    Io { doing: &'static str, path: PathBuf, source: io::Error },
}

/// Why the directory of the write-ahead log was refused. `owner` is the data directory that its marker names.
#[derive(Debug, thiserror::Error)]
pub enum WalDirectoryError {
    /// The configured directory held the log, and has no marker.
    #[error(
        "wal_dir {path} {cause}, but the write-ahead log of {data_directory} was there\n\n\
         Its volume is probably not mounted. Without the log the node would lose acknowledged records.\n\n\
         Fix: mount the volume, or set wal_dir to the directory that has its files"
    )]
    Missing { path: PathBuf, data_directory: PathBuf, cause: &'static str },
    /// The key was removed or changed, and the log is not where it was.
    #[error(
        "the write-ahead log of {data_directory} was last in {path}, which {cause}\n\n\
         The log is not in a configured wal_dir either. After a change of wal_dir, the next start needs the previous \
         directory to move the log from there.\n\n\
         Fix: mount the volume at {path} again, or set wal_dir to the directory that has its files"
    )]
    LeftBehind { path: PathBuf, data_directory: PathBuf, cause: &'static str },
    /// Another log is in the place of this node's.
    #[error(
        "wal_dir {path} holds the write-ahead log of another node or cluster, not that of {data_directory}\n\n\
         Its id differs; it was last used with a data directory at {owner}. Volumes may have been exchanged.\n\n\
         Fix: mount this node's volume at {path}, or set wal_dir to the directory that has its files"
    )]
    Exchanged { path: PathBuf, data_directory: PathBuf, owner: PathBuf },
    /// The directory is new to this data directory, and holds a log.
    #[error(
        "wal_dir {path} already holds a write-ahead log, which does not belong to {data_directory}\n\n\
         It was last used with a data directory at {owner}. Either that data directory is not mounted or was \
         emptied, or the log is that of another node or cluster.\n\n\
         Fix: mount the data directory that belongs to this log, or give this node an empty wal_dir. If that data \
         directory is lost for good, remove the files in {path}"
    )]
    Used { path: PathBuf, data_directory: PathBuf, owner: PathBuf },
    /// The directory is new to this data directory, and holds other files.
    #[error(
        "{path} cannot take the write-ahead log: it contains `{name}`\n\n\
         The log needs a directory of its own, which is empty at first and is not a link to the previous one.\n\n\
         Fix: set wal_dir to an empty directory, or to one that does not exist yet"
    )]
    NotEmpty { path: PathBuf, name: String },
    /// The stamps differ.
    #[error(
        "the write-ahead log in {path} {relation} the data directory {data_directory}\n\n\
         One of them was restored from a snapshot or a copy. Together they would lose or mix up acknowledged \
         records.\n\n\
         Fix: mount the volumes with which the node last ran, or restore both from copies of the same moment"
    )]
    OtherTime { path: PathBuf, data_directory: PathBuf, relation: &'static str },
    /// A copy of a data directory would take the log of the original.
    #[error(
        "{data_directory} is a copy of {owner}, whose write-ahead log is in {path}\n\n\
         If the copy used or moved that log, the original could not start again.\n\n\
         Fix: copy {path} as well and set wal_dir to that copy; or, to give up the original, start the node with \
         wal_dir set to {path}"
    )]
    Copied { path: PathBuf, data_directory: PathBuf, owner: PathBuf },
    /// Another process holds the lock.
    #[error(
        "wal_dir {path} is in use by another process\n\n\
         Two nodes that write to the same log would corrupt it.\n\n\
         Fix: give each node its own wal_dir, or stop the other process"
    )]
    InUse { path: PathBuf },
    /// A marker is damaged, or of a later version.
    #[error(
        "{path} cannot be read: {reason}\n\n\
         The file ties the write-ahead log to its data directory.\n\n\
         Fix: restore the file as it was when the node last ran, and start the version that ran then"
    )]
    Unreadable { path: PathBuf, reason: &'static str },
}

impl StorageError {
    /// Returns whether an entry of the write-ahead log is damaged, so that a repair could end the log there.
    pub fn is_damaged_entry(&self) -> bool {
        matches!(self, StorageError::Damaged { path, position, .. } if is_wal_entry(path, *position))
    }

    /// For `map_err`: what was being done to which path.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StorageError {
        let path = path.to_owned();
        move |source| StorageError::Io { doing, path, source }
    }
}

/// Returns the further advice for damage in this file.
fn way_out(path: &Path, position: u64) -> &'static str {
    let advice = " (or give up the entries from there on: chronik-server repair --accept-data-loss)";
    if is_wal_entry(path, position) { advice } else { "" }
}

fn is_wal_entry(path: &Path, position: u64) -> bool {
    position > 0 && path.extension().is_some_and(|extension| extension == "wal")
}

/// Why an entry found no place.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum ReserveError {
    #[error("no disk space left for the write-ahead log")]
    Full,
    #[error("no file descriptor left for the write-ahead log")]
    NoDescriptor,
    #[error(transparent)]
    Fatal(#[from] Fatal),
}
