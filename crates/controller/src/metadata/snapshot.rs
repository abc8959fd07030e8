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
/// The memory of an entry beside its data: its place in a queue that doubles, and two allocations.
const ENTRY_OVERHEAD_BYTES: u64 = 256;

/// When the last snapshot was taken.
pub(super) struct Snapshots {
    last_index: AtomicU64,
    /// What of the log this process had applied by then.
    last_bytes: AtomicU64,
    entries_between: u64,
    bytes_between: u64,
    /// The memory for entries: half for those since the last snapshot, and half for those that are kept behind it.
    memory_bytes: u64,
    /// `chronik.version` has gone down: an earlier version of the program cannot read the log before that, and needs a snapshot in its place.
    wanted: AtomicBool,
    /// The last attempt has failed, and was logged.
    has_failed: AtomicBool,
}

impl Snapshots {
    /// One is due when the log has grown by so many entries, and by so many bytes; or when it fills its memory.
    pub(super) fn new(last_index: u64, entries_between: u64, bytes_between: u64, memory_bytes: u64) -> Self {
        let (last_index, last_bytes) = (AtomicU64::new(last_index), AtomicU64::new(0));
        Snapshots { last_index, last_bytes, entries_between, bytes_between, memory_bytes, wanted: AtomicBool::new(false), has_failed: AtomicBool::new(false) }
    }

    /// One is due, however little has happened.
    pub(super) fn want(&self) {
        self.wanted.store(true, Ordering::Release);
    }

    /// With so much of the log applied.
    fn is_due(&self, applied_index: u64, applied_bytes: u64) -> bool {
        let (entries, bytes) = self.growth(applied_index, applied_bytes);
        (entries >= self.entries_between && bytes >= self.bytes_between) || self.fills_memory(entries, bytes)
    }

    /// Returns how many entries stay in memory behind a snapshot that is taken now.
    fn entries_kept(&self, applied_index: u64, applied_bytes: u64) -> u64 {
        let (entries, bytes) = self.growth(applied_index, applied_bytes);
        if self.fills_memory(entries, bytes) { entries.min(ENTRIES_KEPT) } else { ENTRIES_KEPT }
    }

    /// Returns the entries and bytes since the last snapshot.
    fn growth(&self, applied_index: u64, applied_bytes: u64) -> (u64, u64) {
        let entries = applied_index.saturating_sub(self.last_index.load(Ordering::Relaxed));
        (entries, applied_bytes.saturating_sub(self.last_bytes.load(Ordering::Relaxed)))
    }

    fn fills_memory(&self, entries: u64, bytes: u64) -> bool {
        entries * ENTRY_OVERHEAD_BYTES + bytes >= self.memory_bytes / 2
    }
}

impl Metadata {
    /// Writes a snapshot if the log has grown enough since the last one. It blocks, so no reactor may call it.
    pub fn snapshot_if_due(&self, counted: &SnapshotMetrics) {
        let is_wanted = self.snapshots.wanted.load(Ordering::Acquire);
        if !is_wanted && !self.snapshots.is_due(self.applied_index(), self.applied_bytes.load(Ordering::Relaxed)) {
            return;
        }
        let written = self.snapshot(counted);
        let had_failed = self.snapshots.has_failed.swap(written.is_err(), Ordering::Relaxed);
        match written {
            Ok(index) => debug!(index, "metadata snapshot written"),
            // The log is still whole; the next round tries again.
            Err(_) if had_failed => {}
            Err(error) => warn!("a metadata snapshot could not be written: {error}"),
        }
    }

    pub(super) fn snapshot(&self, counted: &SnapshotMetrics) -> Result<u64, MetadataRaftError> {
        // Held to the end: a snapshot from a leader must not come in between.
        let mut raft = self.raft.blocking_lock();
        let is_wanted = self.snapshots.wanted.load(Ordering::Acquire);
        // Another member would be sent what is kept.
        let kept = if is_wanted { 0 } else { self.snapshots.entries_kept(raft.applied_index(), raft.applied_bytes()) };
        let taken = raft.snapshot(kept)?;
        if is_wanted {
            self.snapshots.wanted.store(false, Ordering::Release);
        }
        if taken.is_some() {
            counted.taken.add(1);
            counted.last_bytes.store(raft.snapshot_bytes(), Ordering::Relaxed);
        }
        // Without a new one the last is up to date: the leader has sent it, or it has followed a change of the group.
        let index = taken.unwrap_or_else(|| raft.applied_index());
        self.snapshots.last_index.store(index, Ordering::Relaxed);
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
        let snapshots = Snapshots::new(1000, 50, 4096, 64 << 20);
        assert!(!snapshots.is_due(1049, 1 << 20), "too few entries");
        assert!(!snapshots.is_due(5000, 4095), "too few bytes");
        assert!(snapshots.is_due(1050, 4096));
        snapshots.last_index.store(1050, Ordering::Relaxed);
        snapshots.last_bytes.store(4096, Ordering::Relaxed);
        assert!(!snapshots.is_due(1099, 1 << 20) && !snapshots.is_due(5000, 8191), "both count from the last one");
    }

    #[test]
    fn a_snapshot_comes_early_when_the_entries_fill_their_memory() {
        let snapshots = Snapshots::new(1000, 10_000, 64 << 20, 8 << 20);
        assert!(!snapshots.is_due(13_000, 12_000 * 50) && snapshots.is_due(15_000, 14_000 * 50), "many small entries");
        assert_eq!(snapshots.entries_kept(15_000, 14_000 * 50), ENTRIES_KEPT);
        assert!(!snapshots.is_due(1003, 3 << 20) && snapshots.is_due(1004, 4 << 20), "few large entries");
        assert_eq!(snapshots.entries_kept(1004, 4 << 20), 4, "those before the last snapshot go");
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
