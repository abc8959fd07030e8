//! Takes snapshots of the metadata: on progress since the last one, never because some condition stays true.
//! `chronik_metadata_raft::snapshot` has their contents and the order of writes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_metadata_raft::MetadataRaftError;
use chronik_runtime::config::{Config, SnapshotCompression};
use chronik_runtime::metrics::SnapshotMetrics;
use tracing::{debug, warn};

use super::Metadata;

/// Entries in memory behind a snapshot, for members that are a little behind.
const ENTRIES_KEPT: u64 = 1000;

/// When the last snapshot was taken.
pub(super) struct Snapshots {
    last_index: AtomicU64,
    /// What of the log this process had applied by then.
    last_bytes: AtomicU64,
    entries_between: u64,
    bytes_between: u64,
    /// `chronik.version` has gone down: an earlier version of the program cannot read the log before that, and needs a snapshot in its place.
    wanted: AtomicBool,
}

impl Snapshots {
    /// One is due when the log has grown by so many entries, and by so many bytes.
    pub(super) fn new(last_index: u64, entries_between: u64, bytes_between: u64) -> Self {
        let (last_index, last_bytes) = (AtomicU64::new(last_index), AtomicU64::new(0));
        Snapshots { last_index, last_bytes, entries_between, bytes_between, wanted: AtomicBool::new(false) }
    }

    /// One is due, however little has happened.
    pub(super) fn want(&self) {
        self.wanted.store(true, Ordering::Release);
    }

    /// With so much of the log applied.
    fn is_due(&self, applied_index: u64, applied_bytes: u64) -> bool {
        applied_index >= self.last_index.load(Ordering::Relaxed) + self.entries_between
            && applied_bytes >= self.last_bytes.load(Ordering::Relaxed) + self.bytes_between
    }
}

impl Metadata {
    /// Writes a snapshot if the log has grown enough since the last one. It blocks, so no reactor may call it.
    pub fn snapshot_if_due(&self, counted: &SnapshotMetrics) {
        let is_wanted = self.snapshots.wanted.load(Ordering::Acquire);
        if !is_wanted && !self.snapshots.is_due(self.applied_index(), self.applied_bytes.load(Ordering::Relaxed)) {
            return;
        }
        match self.snapshot(counted) {
            Ok(index) => debug!(index, "metadata snapshot written"),
            // The log is still whole; the next round tries again.
            Err(error) => warn!("a metadata snapshot could not be written: {error}"),
        }
    }

    pub(super) fn snapshot(&self, counted: &SnapshotMetrics) -> Result<u64, MetadataRaftError> {
        // Held to the end: a snapshot from a leader must not come in between.
        let mut raft = self.raft.blocking_lock();
        let is_wanted = self.snapshots.wanted.load(Ordering::Acquire);
        // Another member would be sent what is kept.
        let taken = raft.snapshot(if is_wanted { 0 } else { ENTRIES_KEPT })?;
        if is_wanted {
            self.snapshots.wanted.store(false, Ordering::Release);
        }
        let Some(index) = taken else { return Ok(raft.applied_index()) };
        self.snapshots.last_index.store(index, Ordering::Relaxed);
        counted.taken.add(1);
        counted.last_bytes.store(raft.snapshot_bytes(), Ordering::Relaxed);
        self.snapshots.last_bytes.store(raft.applied_bytes(), Ordering::Relaxed);
        Ok(index)
    }
}

/// Whether the node's configuration wants snapshots compressed; one that is alone has none, and wants it.
pub(super) fn compresses(config: &Config) -> bool {
    config.cluster.as_ref().is_none_or(|cluster| cluster.snapshot_compression == SnapshotCompression::Zstd)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use chronik_runtime::config::ClusterConfig;

    #[test]
    fn snapshots_are_due_when_entries_and_bytes_have_come_together() {
        let snapshots = Snapshots::new(1000, 50, 4096);
        assert!(!snapshots.is_due(1049, 1 << 20), "too few entries");
        assert!(!snapshots.is_due(5000, 4095), "too few bytes");
        assert!(snapshots.is_due(1050, 4096));
        snapshots.last_index.store(1050, Ordering::Relaxed);
        snapshots.last_bytes.store(4096, Ordering::Relaxed);
        assert!(!snapshots.is_due(1099, 1 << 20) && !snapshots.is_due(5000, 8191), "both count from the last one");
    }

    #[test]
    fn snapshots_are_compressed_unless_the_cluster_wants_them_as_they_are() {
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let of = |snapshot_compression| ClusterConfig { snapshot_compression, ..ClusterConfig::new(Vec::new(), nowhere, nowhere) };
        let compresses = |cluster| compresses(&Config { cluster, ..Config::default() });
        assert!(compresses(None) && compresses(Some(of(SnapshotCompression::Zstd))));
        assert!(!compresses(Some(of(SnapshotCompression::None))));
    }
}
