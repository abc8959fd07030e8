//! `cluster recover`: turns the data directories of stopped nodes into a new cluster (docs/operate/recover.md).
//!
//! Each step is done in all directories before the next begins:
//!
//! 1. The mark `recovers` is written. No node starts while it is there.
//! 2. The new snapshot replaces the old one. From the first such snapshot on, a repeated command copies it instead of
//!    deciding again.
//! 3. The metadata log, the vote, the marks and the cluster id are made to fit the snapshot.
//! 4. The mark is removed.

mod directory;

use std::path::PathBuf;

use chronik_consensus::{Membership, SavedSnapshot};
use chronik_metadata_raft::decision;
use chronik_runtime::ids::readable_id;
use chronik_state::metadata::Image;
use chronik_state::metadata::members::Refusal;
use chronik_state::metadata::members::recover::{Recovery, recover};
use thiserror::Error;

use directory::Directory;

/// An error that keeps a recovery from starting or finishing.
#[derive(Debug, Error)]
pub enum RecoverError {
    #[error("{} is not the data directory of a node", .0.display())]
    NotFound(PathBuf),
    #[error("{0}")]
    Refused(#[from] Refusal),
    #[error("{}: {reason}", path.display())]
    Disk { path: PathBuf, reason: String },
}

/// The directories of the surviving nodes beside their `data_dir`, in any order.
#[derive(Clone, Copy)]
pub struct OtherDirectories<'a> {
    /// These are searched for the write-ahead logs before the paths that the nodes used last.
    pub wal: &'a [PathBuf],
    /// The further directories of `data_dirs`; empty for the paths that the nodes used last.
    pub stores: &'a [PathBuf],
    /// The recovery goes on without stores that cannot be read.
    pub may_miss_stores: bool,
}

/// Locked data directories, and the cluster that they are to become.
pub struct PreparedRecovery {
    directories: Vec<Directory>,
    snapshot: SavedSnapshot,
    /// The metadata of the new cluster.
    pub image: Image,
    /// None if an interrupted command has decided already.
    pub decision: Option<Recovery>,
}

impl PreparedRecovery {
    /// Locks and reads the directories. That replays their write-ahead logs, and changes no record and no metadata.
    ///
    /// # Errors
    /// A directory cannot be read, or a safety check fails.
    pub fn open(paths: &[PathBuf], others: OtherDirectories<'_>) -> Result<Self, RecoverError> {
        let mut directories = paths.iter().map(|path| Directory::open(path, others)).collect::<Result<Vec<_>, _>>()?;
        directories.sort_by_key(|directory| directory.survivor.id);
        if let Some(begun) = directories.iter().find(|directory| directory.mark == Some(directory.snapshot.index)) {
            let (snapshot, image) = (begun.snapshot.clone(), begun.survivor.image.clone());
            check_same_directories(&directories, &snapshot, &image)?;
            // The nodes of the others may have run since.
            directories.retain(|directory| directory.mark.is_some());
            return Ok(PreparedRecovery { directories, snapshot, image, decision: None });
        }
        let survivors: Vec<_> = directories.iter().map(|directory| directory.survivor.clone()).collect();
        let decided = recover(&survivors, &readable_id())?;
        let image = decided.image.clone();
        let membership = Membership::of(image.brokers().filter_map(|broker| broker.raft_id()));
        let data = decision::encode(&image.to_records()).into();
        let snapshot = SavedSnapshot { index: decided.index, term: decided.term, membership, data };
        Ok(PreparedRecovery { directories, snapshot, image, decision: Some(decided) })
    }

    /// Rewrites the directories.
    ///
    /// # Errors
    /// A disk failed. A recovery of the same directories continues the work.
    pub fn write(&self) -> Result<(), RecoverError> {
        let each = || self.directories.iter();
        each().try_for_each(|directory| directory.begin(&self.snapshot))?;
        each().try_for_each(|directory| directory.write_snapshot(&self.snapshot))?;
        each().try_for_each(|directory| directory.join(&self.snapshot, &self.image))?;
        each().try_for_each(Directory::finish)
    }
}

/// A directory that is left out could never get the snapshot that counts it as a voter.
fn check_same_directories(directories: &[Directory], snapshot: &SavedSnapshot, image: &Image) -> Result<(), Refusal> {
    let members = || image.brokers().filter(|broker| broker.raft_id().is_some());
    let given = directories.iter().map(|directory| (directory.survivor.id, directory.survivor.directory_id));
    let takes_part = |directory: &Directory| match directory.mark {
        Some(index) => index == snapshot.index,
        None => image.cluster_id() == Some(&directory.survivor.cluster_id),
    };
    if given.eq(members().map(|broker| (broker.id, broker.directory_id))) && directories.iter().all(takes_part) {
        return Ok(());
    }
    let ids: Vec<_> = members().map(|broker| broker.id).collect();
    Err(Refusal::new(
        "an interrupted recovery cannot continue with these directories",
        format!("it began with the directories of nodes {ids:?}"),
        "give exactly those directories, or restore all of them from their backups and begin again",
    ))
}
