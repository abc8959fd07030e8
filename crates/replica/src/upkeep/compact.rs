//! Empties the write-ahead log on request (`chronik-server compact`).

use std::path::Path;
use std::time::{Duration, Instant};

use chronik_log::{Storage, UpkeepError, wal_file_bytes};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;

use crate::cleaner::TopicsCompacted;

/// The result of `chronik-server compact` on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// The node that owns the log.
    pub node_id: i32,
    /// The size of the write-ahead log before the compaction.
    pub before: WalUse,
    /// And after.
    pub after: WalUse,
    /// `None` for a stopped node, and for a cluster whose `chronik.version` is below 4.
    pub topics: Option<TopicsCompacted>,
    /// The duration of the compaction.
    pub duration: Duration,
}

/// The size of a write-ahead log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalUse {
    /// Bytes of its files, those that wait for their turn among them.
    pub file_bytes: u64,
    /// Bytes that a start would have to replay.
    pub replay_bytes: u64,
}

impl std::ops::AddAssign for WalUse {
    fn add_assign(&mut self, other: WalUse) {
        self.file_bytes += other.file_bytes;
        self.replay_bytes += other.replay_bytes;
    }
}

/// Moves all records of a running node from its write-ahead log to segments.
pub(super) fn compact(storage: &Storage, config: &Config) -> Result<Compaction, UpkeepError> {
    let began = Instant::now();
    let before = wal_use(storage);
    storage.compact(now_ms())?;
    let after = wal_use(storage);
    Ok(Compaction { node_id: config.node_id, before, after, topics: None, duration: began.elapsed() })
}

/// Returns the size of the write-ahead log of one store.
pub fn wal_use(storage: &Storage) -> WalUse {
    // Numbers to be told: a disk that does not tell them says so where it matters.
    let directory = storage.wal_directory().map_or_else(|| storage.directory().join("wal"), Path::to_owned);
    let file_bytes = wal_file_bytes(storage.disk(), &directory).unwrap_or(0);
    WalUse { file_bytes, replay_bytes: storage.replay_bytes() }
}
