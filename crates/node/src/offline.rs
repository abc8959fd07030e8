//! The commands that work on a data directory: `chronik-server compact` and `chronik-server repair`.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use chronik_controller::metadata::{note_possible_loss, read_stored};
use chronik_log::directories::{Directories, Directory, Opening, check_new_node, open_first, set_back};
use chronik_log::disk::{Disk, RealDisk};
use chronik_log::{
    AcceptedLoss, Identity, Recovered, Storage, StorageError, StorageOptions, WalLoss, find_wal_directory,
    preview_wal_directory, vacated_wal_directory, wal_file_bytes,
};
use chronik_replica::repair::offline::{Announce, BeforeDiscard, Consent, Damage, find_damage};
use chronik_replica::upkeep::compact::{Compaction, WalUse, wal_use};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::settings::Settings;
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::topic_name::TRANSACTION_STATE;

use crate::error::{CompactError, StartError};
use crate::{control_socket, directory};

/// The damaged records that `repair` gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUp {
    /// The command only lists the damaged records.
    Nothing,
    /// Records that never had another copy, and those that the running node has found on no other replica and in no object store.
    Lost,
    /// Also records that another replica may have.
    All,
}

/// The findings of `repair`.
#[derive(Debug)]
pub struct Examined {
    /// The segments with damaged records.
    pub damaged: Vec<Damage>,
    /// The errors of the parts that could not be read or repaired.
    pub failures: Vec<String>,
    /// The damage at which each such write-ahead log ends now.
    pub wal_losses: Vec<WalLoss>,
    /// The topics with records in the object store, which is not read.
    pub tiered_topics: usize,
    /// The node has last run as the leader of read-only followers.
    pub has_followers: bool,
}

/// Asks the node that runs in `data_dir` to move its write-ahead log into segments. Returns none if no node runs there.
///
/// # Errors
/// [`CompactError`]; what had been acknowledged is there in any case.
pub fn compact_running(data_dir: &Path) -> Result<Option<Compaction>, CompactError> {
    control_socket::ask(data_dir)
}

/// Moves the write-ahead log of a stopped node into segments. The metadata is not read, so the topics' segment sizes
/// and ages do not apply: records go to the newest segment.
///
/// # Errors
/// [`CompactError`]; what had been acknowledged is there in any case.
pub fn compact_stopped(config: &Config) -> Result<Compaction, CompactError> {
    let data_dir = &config.data_dir;
    let failed = |error: &dyn std::error::Error| CompactError::Failed(error.to_string());
    let (disk, identity) = identify(config)?;
    let began = Instant::now();
    // Opening makes a file of its own.
    let wal_dir =
        find_wal_directory(disk.as_ref(), data_dir, config.wal_dir.as_slice()).map_err(StartError::Storage)?;
    let file_bytes = wal_file_bytes(&RealDisk, &wal_dir);
    // Its error explains a missing directory, so it comes first.
    let (storage, recovered) = open_stopped(disk, config, AcceptedLoss::Nothing)?;
    let file_bytes = file_bytes.map_err(|error| failed(&error))?;
    let stores = open_stores(config, &identity, &storage, AcceptedLoss::Nothing)?;
    let (mut before, mut after) = (WalUse { file_bytes, replay_bytes: recovered.bytes }, WalUse::default());
    for Directory { storage, recovered, .. } in &stores.open[1..] {
        before += WalUse { replay_bytes: recovered.bytes, ..wal_use(storage) };
    }
    let mut unopened = Vec::new();
    for Directory { storage, .. } in &stores.open {
        // Opening a log completes a swap of segments that a crash has interrupted, which an earlier version could not do.
        let logs = storage.log_ids().into_iter().filter_map(|id| storage.log(id));
        unopened.extend(logs.filter_map(|log| log.segments(now_ms()).err()));
        storage.close(now_ms()).map_err(|error| failed(&error))?;
        storage.remove_spares().map_err(|error| failed(&error))?;
        after += wal_use(storage);
    }
    if let Some(first) = unopened.first() {
        return Err(CompactError::Failed(format!("{} of the partitions could not be opened: {first}", unopened.len())));
    }
    if let Some(failure) = unread(&stores).next() {
        return Err(CompactError::Failed(failure));
    }
    Ok(Compaction { node_id: identity.node_id, before, after, topics: None, duration: began.elapsed() })
}

/// Checks all records and the metadata of a stopped node. Empty batches replace the records that it gives up, and
/// the write-ahead log then ends before its damage.
///
/// # Errors
/// [`CompactError`]; all intact records of segments are there in any case.
pub fn repair_stopped(config: &Config, give_up: GiveUp, announce: &Announce<'_>) -> Result<Examined, CompactError> {
    let discards = give_up != GiveUp::Nothing;
    let (disk, identity) = identify(config)?;
    let open = |accepted_loss| open_stopped(Arc::clone(&disk), config, accepted_loss);
    let mut opened = open(AcceptedLoss::Nothing);
    // Each note comes first, because the next opening hides the damage.
    if discards && opened.as_ref().is_err_and(is_damaged_entry) {
        set_back::mark_first(disk.as_ref(), &config.data_dir).map_err(StartError::Mark)?;
        opened = open(AcceptedLoss::LastCommit);
        if opened.as_ref().is_err_and(is_damaged_entry) {
            note_possible_loss(disk.as_ref(), &config.data_dir).map_err(|error| StartError::Metadata(error.into()))?;
            opened = open(AcceptedLoss::AllAfterDamage);
        }
    }
    let (storage, recovered) = opened?;
    let accepted_loss = if discards { AcceptedLoss::AllAfterDamage } else { AcceptedLoss::Nothing };
    let stores = open_stores(config, &identity, &storage, accepted_loss)?;
    let image = read_stored(&storage, &config.data_dir, &identity);
    let before_discard: &BeforeDiscard<'_> = &|log| {
        let topic = image.as_ref().ok().and_then(|image| image.topic_by_id(log.id().topic));
        let has_decisions = topic.is_some_and(|topic| topic.stores_schemas() || &*topic.name == TRANSACTION_STATE);
        if has_decisions || log.oldest_open_transaction().is_some() {
            // The next start then ends the transactions, and skips schema IDs, as after a lost end.
            set_back::mark_log(disk.as_ref(), &config.data_dir, log.id())?;
        }
        let mut discarder = log.discarder();
        if image.as_ref().is_ok_and(|image| image.tier().log(log.id()).is_some()) {
            discarder.include_tiered_records();
        }
        Ok(discarder)
    };
    let may_have_copy = &|log: LogId, offset: Offset| {
        let is_only_replica = image.as_ref().is_ok_and(|image| match image.partition(log.topic, log.partition) {
            Some(partition) => *partition.replicas == [identity.node_id],
            None => image.brokers().count() <= 1,
        });
        let tiered = image.as_ref().ok().and_then(|image| image.tier().log(log));
        let has_old_copy = stores.open.iter().filter(|store| store.storage.log(log).is_some()).count() > 1;
        give_up == GiveUp::Lost
            && (!is_only_replica || has_old_copy || tiered.is_some_and(|tiered| offset < tiered.end_offset()))
    };
    let consent = discards.then_some(Consent { may_have_copy, before_discard, announce });
    let (mut damaged, mut failures) = find_damage(&storage, &config.data_dir, consent.as_ref());
    let mut wal_losses = Vec::from_iter(recovered.wal_loss);
    for Directory { path, storage, recovered, .. } in &stores.open[1..] {
        let (found, failed) = find_damage(storage, path, consent.as_ref());
        damaged.extend(found);
        failures.extend(failed.into_iter().chain(storage.close(now_ms()).err().map(|error| error.to_string())));
        wal_losses.extend(recovered.wal_loss.clone());
    }
    failures.extend(unread(&stores));
    let tiered_topics = image.as_ref().map_or(0, |image| image.tier().topic_count());
    let own = chronik_controller::metadata::directory_id(&identity.directory_id);
    let has_followers =
        image.as_ref().is_ok_and(|image| image.succession().last() == Some(&own) && image.brokers().count() > 1);
    failures.extend(image.err().map(|error| error.to_string()));
    failures.extend(directory::check_marks(&storage, config, &identity).err().map(|error| error.to_string()));
    failures.extend(storage.close(now_ms()).err().map(|error| error.to_string()));
    Ok(Examined { damaged, failures, wal_losses, tiered_topics, has_followers })
}

/// Returns one sentence for each directory that the next start could not use.
pub fn unusable_directories(config: &Config) -> Vec<String> {
    let Ok(found) = Identity::read_any(&RealDisk, &config.data_dir) else { return Vec::new() };
    let options = StorageOptions { wal_directory: config.wal_dir.clone(), ..StorageOptions::new(&config.data_dir) };
    if let Ok(Some(reason)) = preview_wal_directory(&RealDisk, &options) {
        return vec![format!("the node would not start: {reason}")];
    }
    let prepare = |path: &Path| (Arc::new(RealDisk) as Arc<dyn Disk>, StorageOptions::new(path));
    let previewed = match found {
        Some(identity) => {
            let vacated = vacated_wal_directory(&RealDisk, &options).ok().flatten();
            let start = Opening { new_id: Some(&Default::default), ..directory::opening(config, &identity, &prepare) };
            start.preview(&RealDisk, &config.absolute_data_dir(), vacated.as_deref())
        }
        None => check_new_node(&RealDisk, &config.data_dir, &config.data_dirs).map(|()| Vec::new()),
    };
    match previewed {
        Ok(offline) => {
            offline.iter().map(|(path, reason)| format!("{} would be offline: {reason}", path.display())).collect()
        }
        Err(error) => {
            error.to_string().lines().take(1).map(|line| format!("the node would not start: {line}")).collect()
        }
    }
}

fn is_damaged_entry(error: &CompactError) -> bool {
    matches!(error, CompactError::Open(StartError::Storage(error)) if error.is_damaged_entry())
}

/// Returns the disk of the data directory, and its identity.
fn identify(config: &Config) -> Result<(Arc<dyn Disk>, Identity), CompactError> {
    let disk = directory::with_copies(Arc::new(RealDisk), &config.data_dir);
    let found = Identity::read_any(disk.as_ref(), &config.data_dir).map_err(StartError::Identity)?;
    Ok((disk, found.ok_or_else(|| CompactError::NotFound(config.data_dir.clone()))?))
}

/// Opens the further stores of a node that does not run.
fn open_stores(
    config: &Config,
    identity: &Identity,
    first: &Arc<Storage>,
    accepted_loss: AcceptedLoss,
) -> Result<Directories, StartError> {
    let prepare = |path: &Path| {
        let options = StorageOptions {
            data_directory: path.to_owned(),
            wal_directory: None,
            accepted_loss,
            logs_at_stop_max: usize::MAX,
            ..directory::storage_options(config)
        };
        (directory::with_copies(Arc::new(RealDisk), path), options)
    };
    Ok(Directories::open(
        config.absolute_data_dir(),
        Arc::clone(first),
        &directory::opening(config, identity, &prepare),
    )?)
}

fn unread(stores: &Directories) -> impl Iterator<Item = String> {
    stores.unavailable().into_iter().map(|(path, reason)| format!("the directory {path} cannot be read: {reason}"))
}

/// Opens the storage of a node that does not run.
fn open_stopped(
    disk: Arc<dyn Disk>,
    config: &Config,
    accepted_loss: AcceptedLoss,
) -> Result<(Arc<Storage>, Recovered), CompactError> {
    Settings::parse(&config.kafka).map_err(StartError::Settings)?;
    let options = StorageOptions {
        must_exist: true,
        may_move_wal: false,
        accepted_loss,
        // Closing leaves nothing to the next start, however long it takes.
        logs_at_stop_max: usize::MAX,
        ..directory::storage_options(config)
    };
    match open_first(disk, options, now_ms()) {
        Err(StorageError::Locked { .. }) => Err(CompactError::InUse(config.data_dir.clone())),
        opened => Ok(opened.map_err(StartError::Storage)?),
    }
}
