//! Reads and rewrites one surviving data directory.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_consensus::{Payload, SavedSnapshot};
use chronik_log::directories::{Directories, DirectoryError, Opening, open_first};
use chronik_log::disk::{Disk, RealDisk};
use chronik_log::vote::{self, Vote};
use chronik_log::{
    AcceptedLoss, CopyingDisk, Identity, PartitionLog, Storage, StorageError, StorageOptions, WalDirectoryError,
    find_wal_directory, mark,
};
use chronik_metadata_raft::{Journal, Saved, check_whole, decision, lost_entry, offset_of};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::metadata::members::Refusal;
use chronik_state::metadata::members::recover::{LogEnd, Survivor};

use super::{OtherDirectories, RecoverError};
use crate::metadata::{directory_id, log_config};

/// Ranks a replica on a missing disk behind every log.
const WORST_END: LogEnd = LogEnd { last_epoch: Some(-1), offset: 0 };

/// A data directory, locked until this is dropped.
pub(super) struct Directory {
    path: PathBuf,
    identity: Identity,
    storage: Arc<Storage>,
    journal: Journal,
    stores: Directories,
    /// A copy on a disk that has returned counts in the place of its unfinished rebuild.
    has_new_ledger: bool,
    pub(super) snapshot: SavedSnapshot,
    pub(super) survivor: Survivor,
    /// The index of the snapshot of an interrupted recovery.
    pub(super) mark: Option<u64>,
}

impl Directory {
    pub(super) fn open(path: &Path, others: OtherDirectories<'_>) -> Result<Self, RecoverError> {
        let wal_directories = others.wal;
        let disk = Arc::new(CopyingDisk::new(Arc::new(RealDisk), path, drop));
        let identity = Identity::read_any(disk.as_ref(), path).map_err(failed(path))?;
        let identity = identity.ok_or_else(|| RecoverError::NotFound(path.to_owned()))?;
        let wal_directory = find_wal_directory(disk.as_ref(), path, wal_directories).map_err(failed(path))?;
        let wal_directory = Some(wal_directory).filter(|found| wal_directories.contains(found));
        // Closing writes all records to their segments, so that an operator can copy an unassigned log.
        let options = StorageOptions {
            must_exist: true,
            wal_directory,
            may_move_wal: false,
            // The operator has not confirmed anything yet.
            accepted_loss: AcceptedLoss::Nothing,
            logs_at_stop_max: usize::MAX,
            ..StorageOptions::new(path)
        };
        let (storage, _) = match open_first(disk, options, now_ms()) {
            Err(StorageError::Locked { .. }) => {
                let why = "a node or another command runs in it, or it is given twice";
                let fix = "stop all nodes of the cluster, and give each directory once";
                return Err(Refusal::new(format!("{} is in use", path.display()), why, fix).into());
            }
            Err(StorageError::WalDirectory(error)) => {
                let what = error.to_string().lines().next().unwrap_or_default().to_owned();
                let why = "the node has a wal_dir, and its newest records and metadata are only in that log";
                let fix = match error {
                    WalDirectoryError::Copied { .. } => "copy the wal_dir as well, and give that copy as --wal-dir",
                    _ => {
                        "give the directory with which the node last ran as --wal-dir, or leave this data directory out"
                    }
                };
                return Err(Refusal::new(what, why, fix).into());
            }
            opened => opened.map_err(failed(path))?,
        };
        let saved = chronik_metadata_raft::saved(storage.disk(), path).map_err(failed(path))?;
        let Some(Saved { snapshot, .. }) = saved.filter(|_| !identity.founded_alone) else {
            let what = format!("{} holds no metadata of a cluster", path.display());
            let why = "it belongs to a single node, has never joined, or has lost its directory `metadata`";
            return Err(Refusal::new(what, why, "leave it out; a single node starts without a recovery").into());
        };
        let journal = Journal::new(storage.create(LogId::METADATA, log_config()).map_err(failed(path))?);
        let (image, last_entry) = replay(&snapshot, &journal, path)?;
        let stores = open_stores(path, &storage, &identity, others)?;
        let has_new_ledger = stores.choose_copies(&image, identity.node_id);
        let missing = Vec::from_iter(stores.missing().into_iter().flat_map(|(_, logs)| logs));
        let logs = stores.logs().into_iter().map(|(id, log)| (id, end_of(&log)));
        let survivor = Survivor {
            id: identity.node_id,
            directory_id: directory_id(&identity.directory_id),
            cluster_id: identity.cluster_id.clone(),
            image,
            last_entry,
            voters: snapshot.membership.voters.clone(),
            logs: logs.chain(missing.iter().map(|log| (*log, WORST_END))).collect(),
            is_torn: storage.is_torn() || !missing.is_empty(),
            lost_entry: lost_entry::read(storage.disk(), path).map_err(failed(path))?,
            is_contradicted: mark::CONTRADICTED.peek(storage.disk(), path).map_err(failed(path))?.is_some(),
        };
        let mark = mark::RECOVERS.peek(storage.disk(), path).map_err(failed(path))?.map(|index| index as u64);
        Ok(Directory {
            path: path.to_owned(),
            identity,
            storage,
            journal,
            stores,
            has_new_ledger,
            snapshot,
            survivor,
            mark,
        })
    }

    /// Makes the logs durable on which the decision rests, and keeps the node from starting.
    pub(super) fn begin(&self, snapshot: &SavedSnapshot) -> Result<(), RecoverError> {
        for store in &self.stores.open {
            store.storage.sync_written().map_err(failed(&store.path))?;
        }
        if self.has_new_ledger {
            self.stores.save_choice().map_err(failed(&self.path))?;
        }
        mark::RECOVERS.leave(self.storage.disk(), &self.path, snapshot.index as i64).map_err(failed(&self.path))
    }

    pub(super) fn write_snapshot(&self, snapshot: &SavedSnapshot) -> Result<(), RecoverError> {
        chronik_metadata_raft::snapshot::write(self.storage.disk(), &self.path, snapshot, false)
            .map_err(failed(&self.path))
    }

    /// Makes all other files fit the snapshot. `metadata/committed` stays: a snapshot overrides a lower index.
    pub(super) fn join(&self, snapshot: &SavedSnapshot, image: &Image) -> Result<(), RecoverError> {
        let (disk, path, id) = (self.storage.disk(), &self.path, self.survivor.id);
        // A leader below min.insync.replicas does not advance its high watermark by itself.
        let led = image.partitions().filter(|(_, partition)| partition.eligible_leaders.contains(&id));
        let logs = self.stores.logs();
        led.filter_map(|(log, _)| logs.get(&log)).for_each(|log| log.declare_committed());
        self.journal.begin_behind(snapshot.index).map_err(failed(path))?;
        for store in &self.stores.open {
            store.storage.close(now_ms()).map_err(failed(&store.path))?;
        }
        vote::write(disk, path, Vote { term: snapshot.term, voted_for: 0 }).map_err(failed(path))?;
        // A node that waited for the lost majority has left this mark, and would be refused as a stale directory.
        mark::REGISTERS.take(disk, path).map_err(failed(path))?;
        mark::LOST_ENTRY
            .iter()
            .chain([&mark::CONTRADICTED])
            .try_for_each(|mark| mark.take(disk, path).map(drop))
            .map_err(failed(path))?;
        // After a crash the node would not stay the eligible leader of topics with chronik.sync=interval.
        let epoch = image.broker(id).expect("a survivor is a member").epoch;
        mark::CLEAN.leave(disk, path, epoch).map_err(failed(path))?;
        let cluster_id = image.cluster_id().expect("a recovery names its cluster");
        self.identity.join(disk, path, cluster_id).map_err(failed(path))
    }

    pub(super) fn finish(&self) -> Result<(), RecoverError> {
        mark::RECOVERS.take(self.storage.disk(), &self.path).map(drop).map_err(failed(&self.path))
    }
}

/// Opens the node's further stores. The given ones of other nodes are left alone.
fn open_stores(
    path: &Path,
    first: &Arc<Storage>,
    identity: &Identity,
    others: OtherDirectories<'_>,
) -> Result<Directories, RecoverError> {
    let prepare = |path: &Path| {
        let disk: Arc<dyn Disk> = Arc::new(CopyingDisk::new(Arc::new(RealDisk), path, drop));
        (
            disk,
            StorageOptions {
                accepted_loss: AcceptedLoss::Nothing,
                logs_at_stop_max: usize::MAX,
                ..StorageOptions::new(path)
            },
        )
    };
    let owner = directory_id(&identity.directory_id);
    let opening =
        Opening { owner, paths: others.stores, prepare: &prepare, new_id: None, timeout: None, now_ms: now_ms() };
    let stores = match Directories::open(path.to_owned(), Arc::clone(first), &opening) {
        Err(error @ DirectoryError::Copied { .. }) => {
            let what = error.to_string().lines().next().unwrap_or_default().to_owned();
            let fix = "copy all directories of the node, and give each further copy as --store-dir";
            return Err(Refusal::new(what, "the command would change the replicas of the original", fix).into());
        }
        opened => opened.map_err(failed(path))?,
    };
    let Some((missing, logs)) = stores.missing().pop().filter(|_| !others.may_miss_stores) else { return Ok(stores) };
    let reason =
        stores.offline.iter().find(|(path, _)| *path == missing).map_or("it was not given", |(_, reason)| reason);
    let what =
        format!("{} has {} replicas of node {}, and cannot be read", missing.display(), logs.len(), identity.node_id);
    let fix =
        "mount that disk, or give all further directories as --store-dir. If it is lost, add --without-lost-disks";
    Err(Refusal::new(what, reason, fix).into())
}

/// Applies all entries after the snapshot. Returns the image, with the term and the index of the last entry.
fn replay(snapshot: &SavedSnapshot, journal: &Journal, path: &Path) -> Result<(Image, (u64, u64)), RecoverError> {
    let mut image = decision::image(&snapshot.data).map_err(failed(path))?;
    let (mut last_entry, first) = ((snapshot.term, snapshot.index), snapshot.index + 1);
    // The log is older than the snapshot if the node stopped while it installed that.
    if journal.next_index() <= first || journal.term_of(first).is_some_and(|term| term < snapshot.term) {
        return Ok((image, last_entry));
    }
    check_whole(journal.log(), offset_of(first).max(0)).map_err(failed(path))?;
    for entry in journal.read(first, now_ms()).map_err(failed(path))? {
        if let Payload::Data(data) = &entry.payload {
            decision::decode(data).map_err(failed(path))?.iter().for_each(|record| image.apply(record));
        }
        last_entry = (entry.term, entry.index);
    }
    Ok((image, last_entry))
}

/// An epoch in which the node led without writing does not count.
fn end_of(log: &PartitionLog) -> LogEnd {
    let offset = log.log_end_offset();
    LogEnd { last_epoch: log.epoch_at(offset - 1), offset }
}

fn failed<E: Display>(path: &Path) -> impl FnOnce(E) -> RecoverError {
    move |error| RecoverError::Disk { path: path.to_owned(), reason: error.to_string() }
}
