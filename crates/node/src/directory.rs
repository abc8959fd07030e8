//! Opens the data directory, and gives a new one its identity.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chronik_controller::control::Contradicted;
use chronik_controller::metadata;
use chronik_log::directories::{
    Directories, Opening, Prepare, check_data_dir, check_new_node, lost_records, open_first,
};
use chronik_log::disk::{Disk, OpenMode, ScheduledDisk};
use chronik_log::{
    AcceptedLoss, CopyEvent, CopyingDisk, Identity, IdentityError, Recovered, Storage, StorageOptions, WalLoss,
    WalMove, mark,
};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::{Config, KAFKA_VARIABLES_FILE};
use chronik_runtime::ids::{random_id, readable_id};
use chronik_state::discovery::UNNUMBERED;
use chronik_state::health::LostRecords;
use chronik_state::ids::LogId;
use tracing::{error, info, warn};

use crate::discovery::discovers;
use crate::error::StartError;

/// Whose directory it is, and its log. In a new one the log comes first: where it says whose it is, there must be a log.
pub(crate) fn open_directory(
    disk: Arc<dyn Disk>,
    config: &Config,
) -> Result<(Identity, Arc<Storage>, Recovered), StartError> {
    check_data_dir(disk.as_ref(), &config.data_dir)?;
    let found = match Identity::read_any(disk.as_ref(), &config.data_dir)? {
        Some(found) if found.node_id == UNNUMBERED => Some(Identity { node_id: config.node_id, ..found }),
        _ => Identity::read(disk.as_ref(), &config.data_dir, config.node_id)?,
    };
    if found.is_none() {
        check_new_node(disk.as_ref(), &config.data_dir, &config.data_dirs)?;
    }
    let options = StorageOptions { must_exist: found.is_some(), ..storage_options(config) };
    let (storage, recovered) = open_first(disk, options, now_ms())?;
    report_loss(&recovered);
    if let Some(WalMove { from, to, bytes }) = &recovered.moved_wal {
        info!(from = %from.display(), to = %to.display(), bytes, "moved the write-ahead log, because wal_dir has changed");
    }
    if let Some(found) = &found {
        check_marks(&storage, config, found)?;
        accept_kafka_variables(storage.disk(), config)?;
    }
    storage.load_damaged_segments();
    // A cluster of several gets its id when it is founded, a follower from its leader.
    let is_alone = config.cluster.is_none() && !config.follows();
    let identity = match found {
        Some(found) if is_alone && found.cluster_id.is_empty() => {
            // A follower that never heard of a leader, and is to be one.
            let cluster_id = readable_id();
            found.join(storage.disk(), &config.data_dir, &cluster_id)?;
            Identity { cluster_id, ..found }
        }
        Some(found) => found,
        None => {
            let cluster_id =
                if is_alone { config.new_cluster_id.clone().unwrap_or_else(readable_id) } else { String::new() };
            let fresh = Identity {
                cluster_id,
                node_id: config.node_id,
                directory_id: readable_id(),
                founded_alone: config.cluster.is_none(),
            };
            let is_empty = storage.log_ids().is_empty() && metadata::is_untouched(storage.disk(), &config.data_dir)?;
            if is_empty {
                // Before the identity: after a crash the directory must not look like one of an earlier release.
                accept_kafka_variables(storage.disk(), config)?;
            }
            // With discovery, the directory gets its node ID when it joins: until then the operator can correct `node_id`.
            let node_id = if discovers(config) { UNNUMBERED } else { config.node_id };
            Identity { node_id, ..fresh.clone() }.format(storage.disk(), &config.data_dir, is_empty)?;
            fresh
        }
    };
    Ok((identity, storage, recovered))
}

/// Opens the directories of `data_dirs` beside the `first`, each with its own scheduler, and logs those that are offline.
pub(crate) fn open_stores(
    disk: &Arc<dyn Disk>,
    config: &Config,
    identity: &Identity,
    first: &Arc<Storage>,
) -> Result<Directories, StartError> {
    let prepare = |path: &Path| {
        let disk: Arc<dyn Disk> = Arc::new(ScheduledDisk::new(with_copies(Arc::clone(disk), path)));
        (disk, StorageOptions { data_directory: path.to_owned(), wal_directory: None, ..storage_options(config) })
    };
    let opening = Opening { new_id: Some(&random_id), ..opening(config, identity, &prepare) };
    let directories = Directories::open(config.absolute_data_dir(), Arc::clone(first), &opening)?;
    directories.open.iter().for_each(|directory| report_loss(&directory.recovered));
    for directory in &directories.open {
        if let Err(error) = directory.storage.remove_unfinished_copies() {
            error!("the files of an unfinished move in {} cannot be removed: {error}", directory.path.display());
        }
    }
    for (path, reason) in directories.unavailable() {
        error!("the directory {path} is offline until the node restarts: {reason}. See docs/operate/disks.md");
    }
    let has_last_copy = |logs: Vec<LogId>| has_last_copy(config, identity, first, &logs);
    lost_records::mark(first, has_last_copy, || judge_loss(config, identity, first)).map_err(StartError::Mark)?;
    Ok(directories)
}

/// Returns whether one of these logs had no other replica in sync before this start. Unreadable metadata show no such replica.
fn has_last_copy(config: &Config, identity: &Identity, first: &Storage, logs: &[LogId]) -> bool {
    if config.cluster.is_none() {
        return !config.follows();
    }
    metadata::read_stored(first, &config.data_dir, identity).ok().is_none_or(|image| {
        let partitions = logs.iter().filter_map(|log| image.partition(log.topic, log.partition));
        LostRecords::in_partitions(partitions, config.node_id) == LostRecords::LastCopy
    })
}

fn judge_loss(config: &Config, identity: &Identity, first: &Storage) -> LostRecords {
    if config.follows() {
        return LostRecords::Replicated;
    }
    let image = config.cluster.as_ref().and_then(|_| metadata::read_stored(first, &config.data_dir, identity).ok());
    image.map_or(LostRecords::LastCopy, |image| LostRecords::of(&image, config.node_id))
}

/// Returns the input for the stores of a stopped node.
pub(crate) fn opening<'a>(config: &'a Config, identity: &Identity, prepare: &'a Prepare<'a>) -> Opening<'a> {
    let (owner, timeout) =
        (metadata::directory_id(&identity.directory_id), Some(Duration::from_millis(config.disk_timeout_ms)));
    Opening { owner, paths: &config.data_dirs, prepare, new_id: None, timeout, now_ms: now_ms() }
}

fn report_loss(recovered: &Recovered) {
    if let Some(WalLoss { path, position, what }) = &recovered.wal_loss {
        error!(
            file = %path.display(),
            position,
            "{what}. The disk has failed, or is an older copy. This node has lost the records from there on, and fetches \
             them if another replica has them. Check the disk"
        );
    }
}

/// Records that Kafka's variables apply to later starts too.
fn accept_kafka_variables(disk: &dyn Disk, config: &Config) -> Result<(), IdentityError> {
    let path = config.data_dir.join(KAFKA_VARIABLES_FILE);
    if !config.accepts_kafka_variables || disk.open(&path, OpenMode::Read).is_ok() {
        return Ok(());
    }
    let created = disk.open(&path, OpenMode::Write).and_then(|_| disk.sync_directory(&config.data_dir));
    created.map_err(|source| IdentityError::Io { path, source })
}

/// Fails if the directory has a mark that keeps its node from starting.
pub(crate) fn check_marks(storage: &Storage, config: &Config, identity: &Identity) -> Result<(), StartError> {
    let peek = |mark: mark::Mark| mark.peek(storage.disk(), &config.data_dir).map_err(StartError::Mark);
    if peek(mark::RECOVERS)?.is_some() {
        return Err(StartError::InterruptedRecovery);
    }
    let Some(index) = peek(mark::CONTRADICTED)? else { return Ok(()) };
    // Only for the advice.
    let image = metadata::read_stored(storage, &config.data_dir, identity).unwrap_or_default();
    let node_id = identity.node_id;
    Err(StartError::Contradicted(Contradicted { index, node_id, bootstrap_option: image.bootstrap_option(node_id) }))
}

/// Returns a disk that keeps a second copy of the files that a start needs.
pub(crate) fn with_copies(disk: Arc<dyn Disk>, directory: &Path) -> Arc<dyn Disk> {
    // A full disk affects all files alike.
    let is_told = AtomicBool::new(false);
    Arc::new(CopyingDisk::new(disk, directory, move |event| match event {
        CopyEvent::Used(path) => {
            warn!(file = %path.display(), "the disk cannot read a sector; the node uses the second copy of the file");
        }
        CopyEvent::Refilled(path) => {
            warn!(file = %path.display(), "the file is empty, missing or damaged; the node uses its second copy")
        }
        CopyEvent::Missing { path, cause } if !is_told.swap(true, Ordering::Relaxed) => {
            warn!(file = %path.display(), "a file has no second copy, and the next start tries again: {cause}");
        }
        CopyEvent::Missing { .. } => {}
    }))
}

/// The number of a follower that was not given one, above those that people give: no two nodes of one leader may have the same. It stays
/// with the data directory.
pub(crate) fn drawn_node_id() -> i32 {
    const FIRST: u32 = 1001;
    const COUNT: u32 = 1_000_000;
    let chance = u32::from_le_bytes(*random_id().first_chunk().expect("an id has 16 bytes"));
    (FIRST + chance % COUNT) as i32
}

pub(crate) fn storage_options(config: &Config) -> StorageOptions {
    let shares = config.memory.shares();
    let stores = 1 + config.data_dirs.iter().filter(|path| **path != config.absolute_data_dir()).count();
    let defaults = StorageOptions::new(&config.data_dir);
    StorageOptions {
        // Appends must not wait for a checkpoint that is not due yet.
        wal_bytes_max: defaults.wal_bytes_max.max(config.checkpoint_distance_bytes.saturating_mul(2)),
        wal_directory: config.wal_dir.clone(),
        // Read-only followers would delete the records that their leader has lost.
        accepted_loss: if config.followers().is_empty() { defaults.accepted_loss } else { AcceptedLoss::Nothing },
        writer_threads: config.reactor_count().div_ceil(2 * stores),
        wal_file_bytes: config.wal_file_bytes,
        checkpoint_distance_bytes: config.checkpoint_distance_bytes,
        checkpoint_distance_is_fixed: config.checkpoint_distance_is_fixed,
        disk_reserve_bytes: config.disk_reserve_bytes,
        open_files_max: config.segment_descriptors_max.div_ceil(stores),
        seed: u64::from_le_bytes(*random_id().first_chunk().expect("an id has 16 bytes")),
        ..defaults
    }
    .with_memory(shares.log_bytes / stores, shares.producer_bytes / stores)
}
