//! Decides when a replica gets its next run, and builds and merges its runs.

use std::cell::Cell;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_log::Lsn;
use chronik_query::{Batch, Decoder, Item, Run, RunBuilder, RunError, RunOptions, merge_runs, runs_to_merge};
use chronik_replica::partition::Partition;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::Offset;
use chronik_state::metadata::configs::SyncPolicy;

use super::partition::{PartitionIndex, last_epoch};
use super::size_bytes;
use crate::reader::{ReadableLog, Reader};

/// New records get a run when they have this size, or when the last run is this old.
const DUE_BYTES: u64 = 4 << 20;
const DUE_AFTER: Duration = Duration::from_secs(10);
/// The pause of a replica after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// A run ends early if it has waited this long for the object store.
const STORE_TIMEOUT: Duration = Duration::from_secs(30);
/// A smaller index of a compacted log is not worth building again.
const SHRINK_BYTES_MIN: u64 = 1 << 20;

/// The parts that building a run needs.
pub(super) struct Tools<'a> {
    pub(super) shutdown: &'a Shutdown,
    pub(super) decoder: Option<&'a dyn Decoder>,
}

/// The indexer's work on one replica.
pub(super) struct Builder {
    pub(super) partition: Arc<Partition>,
    pub(super) index: Arc<PartitionIndex>,
    /// When the last run reached the stable end, and that end.
    built: Option<(Instant, Offset)>,
    failed: Option<Instant>,
    /// A stable end, and the position of the write-ahead log that makes its records durable.
    unsynced: Option<(Offset, Lsn)>,
    synced_end: Offset,
    /// The size of the index when it first covered the whole log.
    whole_bytes: Option<u64>,
}

impl Builder {
    pub(super) fn new(partition: Arc<Partition>, index: Arc<PartitionIndex>) -> Self {
        Builder { partition, index, built: None, failed: None, unsynced: None, synced_end: 0, whole_bytes: None }
    }

    /// Builds one run if that is due, and merges runs. Returns whether more is due at once.
    ///
    /// # Errors
    /// A file cannot be written. The replica then pauses.
    pub(super) fn step(&mut self, tools: &Tools<'_>) -> Result<bool, RunError> {
        self.forget_compacted_records();
        self.index.prune(&self.partition);
        let log = &self.partition.log;
        let pauses = self.failed.is_some_and(|failed| failed.elapsed() < RETRY_AFTER)
            || self.partition.settings().is_restoring
            || (self.partition.settings().compact && log.has_damage())
            || log.space_is_scarce()
            || log.transactions_need_rebuild();
        if pauses {
            return Ok(false);
        }
        let result = self.extend(tools).and_then(|is_behind| self.merge(tools).map(|()| is_behind));
        result.inspect_err(|_| self.failed = Some(Instant::now()))
    }

    /// The runs of a compacted log keep the terms of removed records, and would grow without bound. A repair may also bring back
    /// records that had been removed when a run was built.
    fn forget_compacted_records(&mut self) {
        if !self.partition.settings().compact {
            return;
        }
        let bytes_max = self.partition.log.size_bytes().max(SHRINK_BYTES_MIN);
        let index_bytes = size_bytes(&self.index.confirmed_runs(&self.partition));
        let has_grown = self.whole_bytes.is_some_and(|whole| index_bytes > bytes_max.max(2 * whole));
        if has_grown || self.partition.log.has_damage() {
            self.index.retire(|_| true);
            (self.built, self.whole_bytes) = (None, None);
        }
    }

    /// Returns whether further offsets wait.
    fn extend(&mut self, tools: &Tools<'_>) -> Result<bool, RunError> {
        let (now, end) = (Instant::now(), self.durable_end());
        let runs = self.index.confirmed_runs(&self.partition);
        let Some(gap) = first_gap(&runs, self.partition.start_offset()..end) else {
            self.index.note_caught_up(now);
            // Loaded runs may describe many removed records.
            self.whole_bytes.get_or_insert(0);
            return Ok(false);
        };
        let is_due = self.built.is_none_or(|(time, built_end)| gap.start < built_end || time.elapsed() >= DUE_AFTER)
            || self.partition.behind(gap.start).bytes >= DUE_BYTES;
        if !is_due {
            return Ok(false);
        }
        let Some((offsets, bytes)) = build(&self.partition, gap, end, tools) else {
            self.failed = Some(Instant::now());
            return Ok(false);
        };
        self.index.store(&offsets, &bytes)?;
        self.built = (offsets.end == end).then_some((now, end));
        if offsets.end == end {
            self.index.note_caught_up(now);
            self.whole_bytes.get_or_insert(size_bytes(&runs) + bytes.len() as u64);
        }
        Ok(offsets.end < end)
    }

    /// Returns the end of the stable records that survive a power failure. Other records could take the offsets of lost ones.
    fn durable_end(&mut self) -> Offset {
        let stable_end = self.partition.last_stable_offset();
        if self.partition.settings().confirms() == SyncPolicy::Commit {
            return stable_end;
        }
        let (end, lsn) = *self.unsynced.get_or_insert_with(|| (stable_end, self.partition.log.last_lsn()));
        if self.partition.log.is_durable_at(lsn) {
            (self.synced_end, self.unsynced) = (end, None);
        }
        self.synced_end.min(stable_end)
    }

    fn merge(&self, tools: &Tools<'_>) -> Result<(), RunError> {
        while !tools.shutdown.is_stopping() {
            let runs = self.index.confirmed_runs(&self.partition);
            let Some(group) = runs_to_merge(&runs.iter().map(|run| run.info()).collect::<Vec<_>>()) else { break };
            let group: Vec<&Run> = runs[group].iter().map(|run| &**run).collect();
            let offsets = group[0].info().offsets.start..group[group.len() - 1].info().offsets.end;
            match merge_runs(&group, RunOptions::default()) {
                Ok(bytes) => self.index.store(&offsets, &bytes)?,
                Err(error) => {
                    let bad = group.iter().find(|run| run.verify().is_err()).unwrap_or(&group[0]);
                    self.index.discard(bad, &error);
                }
            }
        }
        Ok(())
    }
}

/// Returns the first of `offsets` that no run covers, up to the next run.
fn first_gap(runs: &[Arc<Run>], offsets: Range<Offset>) -> Option<Range<Offset>> {
    let mut gap = offsets;
    for covered in runs.iter().map(|run| &run.info().offsets) {
        if covered.start > gap.start {
            gap.end = gap.end.min(covered.start);
            break;
        }
        gap.start = gap.start.max(covered.end);
    }
    (!gap.is_empty()).then_some(gap)
}

/// Returns the offsets and the file of a run from the start of `gap` on; `None` if the first records cannot be read at present.
fn build(
    partition: &Partition,
    gap: Range<Offset>,
    stable_end: Offset,
    tools: &Tools<'_>,
) -> Option<(Range<Offset>, Vec<u8>)> {
    let (id, epochs, began) = (partition.id, partition.epochs(), Instant::now());
    let own = tools.decoder.and_then(|decoder| decoder.for_topic(id.topic.0));
    let decoder = own.as_deref().or(tools.decoder);
    let mut builder = RunBuilder::new(id.topic.0, id.partition, gap.start, decoder, RunOptions::default());
    let (mut added_end, mut is_cut_short) = (gap.start, false);
    let mut add = |item: Item<'_>| {
        let (Item::Batch(Batch { offsets, .. }) | Item::Unreadable(offsets, _)) = &item;
        // Compaction can extend a batch into the next run.
        let offsets = offsets.start..offsets.end.min(gap.end);
        added_end = offsets.end;
        match item {
            Item::Batch(batch) => builder.add(&Batch { offsets, ..batch }),
            Item::Unreadable(..) => builder.add_unreadable(offsets),
        }
        is_cut_short = builder.is_full() || tools.shutdown.is_stopping();
        if is_cut_short { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let (gives_up, density) = (|| tools.shutdown.is_stopping() || began.elapsed() >= STORE_TIMEOUT, Cell::new(0));
    let read = Reader::new(&gives_up).read(&ReadableLog::new(partition, stable_end, &density), gap.clone(), &mut add);
    let end = if read.is_ok() && !is_cut_short { gap.end } else { added_end };
    // The epoch from before the read: if a truncation has replaced the records meanwhile, the log does not confirm the run.
    (end > gap.start && !tools.shutdown.is_stopping())
        .then(|| (gap.start..end, builder.finish(end, last_epoch(&epochs, end))))
}
