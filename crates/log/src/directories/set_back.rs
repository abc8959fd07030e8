//! The empty files `metadata/set-back-STORE` and `metadata/lost-end-STORE` in `data_dir`: a store has given up records.
//! `metadata/set-back-TOPIC-PARTITION` says that of one log.
//!
//! A file stays until the metadata has the loss.

use std::io;
use std::path::Path;

use chronik_state::ids::LogId;
use chronik_state::stores::{FIRST_STORE_ID, StoreId};

use super::{LEDGER, codec, twin};
use crate::disk::{Disk, OpenMode};
use crate::storage::Storage;

pub(super) const DIRECTORY: &str = "metadata";

/// The reason for a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// An operator has accepted an older disk or a repair.
    Accepted,
    /// A start has found the end of the write-ahead log unreadable or missing.
    LostEnd,
}

impl Cause {
    fn prefix(self) -> &'static str {
        match self {
            Cause::Accepted => "set-back-",
            Cause::LostEnd => "lost-end-",
        }
    }
}

/// Creates the file of a store durably.
///
/// # Errors
/// The disk has failed.
pub(super) fn mark(disk: &dyn Disk, data_dir: &Path, store: StoreId, cause: Cause) -> io::Result<()> {
    let directory = data_dir.join(DIRECTORY);
    disk.open(&directory.join(name(cause.prefix(), store)), OpenMode::Write)
        .and_then(|_| disk.sync_directory(&directory))
}

/// Creates the file of `data_dir` itself, before its storage is open.
///
/// # Errors
/// The disk has failed.
pub fn mark_first(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    mark(disk, data_dir, FIRST_STORE_ID, Cause::Accepted)
}

/// Creates the file of one log durably.
///
/// # Errors
/// The disk has failed.
pub fn mark_log(disk: &dyn Disk, data_dir: &Path, log: LogId) -> io::Result<()> {
    let directory = data_dir.join(DIRECTORY);
    disk.open(&directory.join(log_name(log)), OpenMode::Write).and_then(|_| disk.sync_directory(&directory))
}

/// Returns the marked replicas, and those in the marked stores; `None` without a mark. `first` is the storage of `data_dir`.
///
/// # Errors
/// The marks or the ledger cannot be read.
pub fn logs(first: &Storage, data_dir: &Path, cause: Cause) -> io::Result<Option<Vec<LogId>>> {
    let marks = marks(first.disk(), data_dir, cause)?;
    if marks.is_empty() {
        return Ok(None);
    }
    let ledger = twin::read(first.disk(), &data_dir.join(LEDGER))?.and_then(|bytes| codec::decode_ledger(&bytes));
    let replicas = match ledger {
        Some(ledger) => Vec::from_iter(ledger.replicas.iter().map(|(log, store)| (*log, *store))),
        None => first.log_ids().into_iter().map(|log| (log, FIRST_STORE_ID)).collect(),
    };
    let is_marked = |(log, store): &(LogId, StoreId)| {
        marks.contains(&name(cause.prefix(), *store)) || marks.contains(&log_name(*log))
    };
    Ok(Some(replicas.into_iter().filter(is_marked).map(|(log, _)| log).collect()))
}

/// Returns whether `data_dir` itself has a mark, so that its metadata may lack entries.
///
/// # Errors
/// The marks cannot be read.
pub fn is_first_marked(disk: &dyn Disk, data_dir: &Path) -> io::Result<bool> {
    let names = disk.list(&data_dir.join(DIRECTORY))?;
    Ok([Cause::Accepted, Cause::LostEnd].iter().any(|cause| names.contains(&name(cause.prefix(), FIRST_STORE_ID))))
}

/// Removes all marks of this cause.
///
/// # Errors
/// The disk has failed.
pub fn forget(disk: &dyn Disk, data_dir: &Path, cause: Cause) -> io::Result<()> {
    let directory = data_dir.join(DIRECTORY);
    for name in marks(disk, data_dir, cause)? {
        disk.remove(&directory.join(name))?;
        disk.sync_directory(&directory)?;
    }
    Ok(())
}

/// Returns whether a store has lost the end of its log, and no operator has accepted a loss of that store.
pub(super) fn has_unaccepted_loss(disk: &dyn Disk, data_dir: &Path) -> io::Result<bool> {
    let accepted = marks(disk, data_dir, Cause::Accepted)?;
    let is_accepted =
        |mark: &String| accepted.contains(&mark.replace(Cause::LostEnd.prefix(), Cause::Accepted.prefix()));
    Ok(!marks(disk, data_dir, Cause::LostEnd)?.iter().all(is_accepted))
}

fn marks(disk: &dyn Disk, data_dir: &Path, cause: Cause) -> io::Result<Vec<String>> {
    Ok(disk.list(&data_dir.join(DIRECTORY))?.into_iter().filter(|name| name.starts_with(cause.prefix())).collect())
}

pub(super) fn name(prefix: &str, store: StoreId) -> String {
    format!("{prefix}{:032x}", u128::from_be_bytes(store))
}

fn log_name(log: LogId) -> String {
    format!("{}-{}", name(Cause::Accepted.prefix(), log.topic.0), log.partition)
}
