//! Putting the write-ahead log away now, of a node that runs and of one that does not (`chronik-server compact`).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_log::disk::RealDisk;
use chronik_log::{Identity, Recovered, Storage, StorageError, StorageOptions, UpkeepError, wal_file_bytes};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::settings::Settings;
use thiserror::Error;

use crate::local;
use crate::node::Node;
use crate::start::{self, StartError};

/// What came of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// Whose log it is.
    pub node_id: i32,
    /// What the write-ahead log took before.
    pub before: WalUse,
    /// And after.
    pub after: WalUse,
    /// `None` for a stopped node, and for a cluster whose `chronik.version` is below 4.
    pub topics: Option<TopicsCompacted>,
    /// How long it took.
    pub duration: Duration,
}

/// The replicas of compacted topics on a node, after their compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicsCompacted {
    /// Their number.
    pub partitions: u64,
    /// How many of them could not be compacted.
    pub failed_partitions: u64,
    /// The bytes that were removed.
    pub removed_bytes: u64,
    /// Their size now.
    pub bytes: u64,
    /// The part of it that is too new, or belongs to an open transaction.
    pub dirty_bytes: u64,
}

/// What a write-ahead log takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalUse {
    /// Bytes of its files, those that wait for their turn among them.
    pub file_bytes: u64,
    /// Bytes that a start would have to replay.
    pub replay_bytes: u64,
}

/// Why nothing came of it.
#[derive(Debug, Error)]
pub enum CompactError {
    /// No node has ever been there.
    #[error("{} is not the data directory of a node", .0.display())]
    NotFound(PathBuf),
    /// A node runs, and does not listen to this user.
    #[error("the node that runs in {} accepts commands only from its own user and from root", .0.display())]
    Denied(PathBuf),
    /// A process has the directory, and cannot be asked.
    #[error("{} is in use by a process that does not accept commands", .0.display())]
    InUse(PathBuf),
    /// The node that was asked said no, or nothing.
    #[error("{0}")]
    Failed(String),
    /// The directory could not be opened.
    #[error("{0}")]
    Open(#[from] StartError),
}

/// Has the node that runs in `data_dir` put its write-ahead log away; nothing if none runs there.
///
/// # Errors
/// [`CompactError`]; what had been acknowledged is there in any case.
pub fn compact_running(data_dir: &Path) -> Result<Option<Compaction>, CompactError> {
    local::ask(data_dir)
}

/// Puts away the write-ahead log of a node that does not run. Its partitions' own sizes and ages of segments are not looked at, as the
/// metadata is not: what is moved goes to the segment that was written last.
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
    let file_bytes = wal_file_bytes(&RealDisk, data_dir).map_err(|error| failed(&error))?;
    let (storage, recovered) = open_stopped(config)?;
    // Opening a log completes a swap of segments that a crash has interrupted, which an earlier version could not do.
    storage.log_ids().into_iter().filter_map(|id| storage.log(id)).for_each(|log| _ = log.segments(now_ms()));
    storage.close(now_ms()).map_err(|error| failed(&error))?;
    storage.remove_spares().map_err(|error| failed(&error))?;
    let after = wal_use(&storage, data_dir);
    let before = WalUse { file_bytes, replay_bytes: recovered.bytes };
    Ok(Compaction { node_id: identity.node_id, before, after, topics: None, duration: began.elapsed() })
}

/// Opens the storage of a node that does not run.
pub(crate) fn open_stopped(config: &Config) -> Result<(Arc<Storage>, Recovered), CompactError> {
    Settings::parse(&config.kafka).map_err(StartError::Settings)?;
    let found = Identity::read_any(&RealDisk, &config.data_dir).map_err(StartError::Identity)?;
    found.ok_or_else(|| CompactError::NotFound(config.data_dir.clone()))?;
    let options = StorageOptions { must_exist: true, ..start::storage_options(config) };
    match Storage::open(Arc::new(RealDisk), options, now_ms()) {
        Err(StorageError::Locked { .. }) => Err(CompactError::InUse(config.data_dir.clone())),
        opened => Ok(opened.map_err(StartError::Storage)?),
    }
}

/// The same of this node, by its upkeep thread.
pub(crate) fn compact(node: &Node) -> Result<Compaction, UpkeepError> {
    let began = Instant::now();
    let before = wal_use(&node.storage, &node.config.data_dir);
    node.storage.compact(now_ms())?;
    let after = wal_use(&node.storage, &node.config.data_dir);
    Ok(Compaction { node_id: node.config.node_id, before, after, topics: None, duration: began.elapsed() })
}

fn wal_use(storage: &Storage, data_dir: &Path) -> WalUse {
    // Numbers to be told: a disk that does not tell them says so where it matters.
    let file_bytes = wal_file_bytes(storage.disk(), data_dir).unwrap_or(0);
    WalUse { file_bytes, replay_bytes: storage.replay_bytes() }
}
