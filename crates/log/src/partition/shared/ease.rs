//! The progress of upkeep in small steps, which `storage/incremental_flush.rs` takes.

use std::sync::atomic::Ordering;

use chronik_state::ids::{LogId, Offset, TimestampMs};

use crate::options::StorageOptions;
use crate::partition::shared::Shared;

/// Where more comes in than this in a second, passes are made in one go: the disk has no time to lose between steps.
const FAST_BYTES_PER_S: u64 = 64 << 20;
/// A fast load on many logs is moved up to so many times later: each write to a segment costs two incomplete blocks and an index entry.
const WIDE_FACTOR: u64 = 2;

/// Under such a load, writes go past the page cache from this part of `direct_write_bytes` on.
const FAST_DIRECT_SHARE: u64 = 4;
/// Batches of references that are not durable yet, from which the disk counts as loaded.
const LOADED_BYTES: u64 = 4 << 20;

/// What has been begun.
#[derive(Default)]
pub(crate) struct Ease {
    pub(crate) pass: Option<Pass>,
    /// When the last pass began.
    pub(crate) began_ms: TimestampMs,
    /// So much came in before the last pass that it was made in one go.
    pub(crate) is_fast: bool,
    /// Passes that have ended since a checkpoint was wanted.
    pub(crate) drain_passes: u32,
}

impl Ease {
    /// Notes how much has come in since the last pass began, and decides when the next one is due.
    pub(crate) fn begin(&mut self, shared: &Shared, now_ms: TimestampMs) {
        self.is_fast = is_fast(shared.tail_memory(), now_ms - self.began_ms);
        self.began_ms = now_ms;
        shared.is_fast.store(self.is_fast, Ordering::Relaxed);
        let StorageOptions { materialise_bytes, step_bytes_min, .. } = shared.options;
        let logs = if self.is_fast { shared.lists.lock().ripe.len() as u64 } else { 1 };
        let bytes = (logs * step_bytes_min).clamp(materialise_bytes, WIDE_FACTOR * materialise_bytes);
        shared.pass_bytes.store(bytes, Ordering::Relaxed);
    }
}

/// A move of all tails, as they were when it began.
pub(crate) struct Pass {
    /// Logs whose turn is to come.
    pub(crate) logs: Vec<LogId>,
    /// The one whose turn it is, and how far it is moved.
    pub(crate) current: Option<(LogId, Offset)>,
    /// What had been placed in the write-ahead log.
    pub(crate) placed: u64,
}

/// Whether so much in so short a time is moved in one go.
pub(crate) fn is_fast(bytes: u64, elapsed_ms: i64) -> bool {
    bytes.saturating_mul(1_000) / elapsed_ms.max(1) as u64 > FAST_BYTES_PER_S
}

impl Shared {
    /// Whether the write-ahead log's next file should be made ready: when it is asked for, and `before_checkpoint` if there is none. But where
    /// the checkpoint is due for what has come in, it gives a file back.
    pub(crate) fn wants_spare(&self, before_checkpoint: bool) -> bool {
        let gives_none = self.checkpoint_distance() < self.options.checkpoint_distance_bytes;
        let is_wanted = self.wal.wants_spare() || before_checkpoint && gives_none && self.wal.needs_spare();
        is_wanted && (!self.is_loaded() || self.wal.is_half_used())
    }

    /// Whether producers need the disk's bandwidth, and gain little from the zeros of a file that their load hardly fills.
    fn is_loaded(&self) -> bool {
        let references = &self.references;
        references.unwritten_bytes() + references.unsynced_bytes() >= LOADED_BYTES
            || self.disk.scheduler().is_some_and(|scheduler| scheduler.is_busy())
    }

    /// The size from which a write to a segment goes past the page cache. A disk that takes a fast load has operations to spare.
    pub(crate) fn direct_write_bytes(&self) -> u64 {
        self.options.direct_write_bytes as u64
            / if self.is_fast.load(Ordering::Relaxed) { FAST_DIRECT_SHARE } else { 1 }
    }

    /// The memory of the tails from which a pass is due.
    pub(crate) fn pass_bytes(&self) -> u64 {
        self.pass_bytes.load(Ordering::Relaxed)
    }

    /// Notes that a pass begins that is made in one go.
    pub(crate) fn begin_whole_pass(&self, now_ms: TimestampMs) {
        self.end_pass();
        self.ease.lock().begin(self, now_ms);
    }

    /// Gives what is left of a pass back to those whose tails wait.
    pub(crate) fn end_pass(&self) {
        if let Some(pass) = self.ease.lock().pass.take() {
            let mut lists = self.lists.lock();
            lists.ripe.extend(pass.current.map(|(id, _)| id));
            lists.ripe.extend(pass.logs);
        }
    }
}
