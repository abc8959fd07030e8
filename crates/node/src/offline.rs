//! The commands that work on a data directory: `chronik-server compact` and `chronik-server repair`.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use chronik_log::disk::RealDisk;
use chronik_log::{Identity, Recovered, Storage, StorageError, StorageOptions, find_wal_directory, wal_file_bytes};
use chronik_replica::repair::offline::{Damage, find_damage};
use chronik_replica::upkeep::compact::{Compaction, WalUse, wal_use};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::settings::Settings;

use crate::error::{CompactError, StartError};
use crate::{control_socket, directory};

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
    let found = Identity::read_any(&RealDisk, data_dir).map_err(StartError::Identity)?;
    let identity = found.ok_or_else(|| CompactError::NotFound(data_dir.clone()))?;
    let began = Instant::now();
    // Opening makes a file of its own.
    let wal_dir = find_wal_directory(&RealDisk, data_dir, config.wal_dir.as_slice()).map_err(StartError::Storage)?;
    let file_bytes = wal_file_bytes(&RealDisk, &wal_dir);
    // Its error explains a missing directory, so it comes first.
    let (storage, recovered) = open_stopped(config)?;
    let file_bytes = file_bytes.map_err(|error| failed(&error))?;
    // Opening a log completes a swap of segments that a crash has interrupted, which an earlier version could not do.
    storage.log_ids().into_iter().filter_map(|id| storage.log(id)).for_each(|log| _ = log.segments(now_ms()));
    storage.close(now_ms()).map_err(|error| failed(&error))?;
    storage.remove_spares().map_err(|error| failed(&error))?;
    let after = wal_use(&storage, data_dir);
    let before = WalUse { file_bytes, replay_bytes: recovered.bytes };
    Ok(Compaction { node_id: identity.node_id, before, after, topics: None, duration: began.elapsed() })
}

/// Checks all records of a stopped node, and returns the damage. With `discards`, empty batches replace the damaged
/// ones.
///
/// # Errors
/// [`CompactError`]; all intact records are there in any case.
pub fn repair_stopped(config: &Config, discards: bool) -> Result<Vec<Damage>, CompactError> {
    let (storage, _) = open_stopped(config)?;
    let found =
        find_damage(&storage, &config.data_dir, discards).map_err(|error| CompactError::Failed(error.to_string()))?;
    storage.close(now_ms()).map_err(|error| CompactError::Failed(error.to_string()))?;
    Ok(found)
}

/// Opens the storage of a node that does not run.
fn open_stopped(config: &Config) -> Result<(Arc<Storage>, Recovered), CompactError> {
    Settings::parse(&config.kafka).map_err(StartError::Settings)?;
    let found = Identity::read_any(&RealDisk, &config.data_dir).map_err(StartError::Identity)?;
    found.ok_or_else(|| CompactError::NotFound(config.data_dir.clone()))?;
    let options = StorageOptions { must_exist: true, may_move_wal: false, ..directory::storage_options(config) };
    match Storage::open(Arc::new(RealDisk), options, now_ms()) {
        Err(StorageError::Locked { .. }) => Err(CompactError::InUse(config.data_dir.clone())),
        opened => Ok(opened.map_err(StartError::Storage)?),
    }
}
