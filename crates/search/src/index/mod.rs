//! The search index of this node's replicas.
//!
//! One thread, the indexer, loads, builds, merges and deletes the runs. Searches only look them up here. A run names offsets, so it
//! stays valid through compaction, retention and tiering. It is used only while the log confirms its last leader epoch.

mod build;
mod indexer;
mod partition;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chronik_query::{Decoder, Run};
use chronik_replica::partition::Partition;
use chronik_state::ids::LogId;
use parking_lot::RwLock;

pub(crate) use self::indexer::Indexer;
use self::partition::PartitionIndex;

/// Reads values that were written with a schema.
pub type SharedDecoder = Arc<dyn Decoder + Send + Sync>;

/// The runs of all indexed replicas.
#[derive(Default)]
pub(crate) struct Index {
    partitions: RwLock<BTreeMap<LogId, Arc<PartitionIndex>>>,
    /// A run is used only with the decoder that has built it.
    pub(crate) decoder: OnceLock<SharedDecoder>,
}

/// How far the index of a replica is behind its log.
#[derive(Debug, Clone, Copy)]
pub struct IndexLag {
    /// The replica.
    pub log: LogId,
    /// The stable offsets that no run covers.
    pub offsets: u64,
    /// The time since the index covered all stable offsets, or since the indexer found the replica.
    pub time: Duration,
}

impl Index {
    /// Returns the runs that the log of `partition` confirms, in order.
    pub(crate) fn runs(&self, partition: &Partition) -> Vec<Arc<Run>> {
        self.find(partition).map(|index| index.confirmed_runs(partition)).unwrap_or_default()
    }

    /// Takes a bad run out of use. The indexer deletes it, and builds it again.
    pub(crate) fn discard(&self, partition: &Partition, run: &Run, why: &dyn std::fmt::Display) {
        if let Some(index) = self.find(partition) {
            index.discard(run, why);
        }
    }

    pub(crate) fn decoder(&self) -> Option<&dyn Decoder> {
        self.decoder.get().map(|decoder| &**decoder as &dyn Decoder)
    }

    /// Returns the lag of each indexed replica.
    pub(crate) fn lags(&self) -> Vec<IndexLag> {
        let partitions: Vec<_> = self.partitions.read().values().cloned().collect();
        partitions.iter().filter_map(|index| index.lag()).collect()
    }

    fn find(&self, partition: &Partition) -> Option<Arc<PartitionIndex>> {
        self.partitions.read().get(&partition.id).filter(|index| index.belongs_to(partition)).cloned()
    }
}

/// Returns how many of `offsets` the runs cover. They must not overlap.
pub(crate) fn covered_offsets(runs: &[Arc<Run>], offsets: &std::ops::Range<i64>) -> u64 {
    let covered =
        |run: &Arc<Run>| run.info().offsets.end.min(offsets.end) - run.info().offsets.start.max(offsets.start);
    runs.iter().map(|run| covered(run).max(0).unsigned_abs()).sum()
}

/// Returns the size of the runs' files.
pub(crate) fn size_bytes(runs: &[Arc<Run>]) -> u64 {
    runs.iter().map(|run| run.size_bytes()).sum()
}
