//! The rules of backup and restore that could lose, repeat or reveal records (ADR 0039, 0077).

pub mod anonymous;
pub mod check;
pub mod copy;
pub mod deletion;
pub mod descent;
pub mod dispute;
pub mod due;
pub mod exposure;
pub mod gains;
pub mod hold;
pub mod journal;
pub mod later;
mod lineage;
pub mod liveness;
mod open_transactions;
pub mod order;
pub mod point;
pub mod policies;
mod predecessors;
pub mod reach;
pub mod readers;
pub mod sources;
#[cfg(test)]
mod tests;
mod users;
pub mod writer;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::ops::Range;

use crate::ids::{OFFSET_MAX, Offset, ProducerId, TimestampMs};
use crate::metadata::configs::ConfigMap;
use crate::metadata::{Image, MetadataError, topic_name};

pub use lineage::{LINEAGE_CONFIG, Lineage};
pub use open_transactions::{DroppedSearch, OPEN_TRANSACTIONS_CONFIG, OpenTransactions};

/// The config of a topic whose restore is not complete. Its value names the restore.
pub const RESTORE_CONFIG: &str = "chronik.restore.unfinished";
/// Ends the value of [`RESTORE_CONFIG`] in a restore that a node runs at its start.
pub const AUTOMATIC: &str = "restore_if_empty";

/// The most offsets that one request restores to a partition. Each 2³¹ offsets cost a segment, even without records.
pub const REQUEST_OFFSETS_MAX: i64 = 1 << 34;
/// The most batches. It bounds the time for which a request holds the partition and its reactor.
pub const REQUEST_BATCHES_MAX: usize = 4096;

/// Checks [`RESTORE_CONFIG`] among the new configs of a topic. Only a new topic can get it, and its value never changes.
pub(crate) fn check_restore_config(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    lineage::check_config(image, topic, configs)?;
    open_transactions::check_config(image, topic, configs)?;
    deletion::check_config(image, topic, configs)?;
    let Some(value) = configs.get(RESTORE_CONFIG) else { return Ok(()) };
    let is_changed = image.topic(topic).is_some_and(|topic| topic.configs.get(RESTORE_CONFIG) != Some(value));
    if is_changed || topic_name::is_internal(topic) {
        return Err(MetadataError::InvalidConfig(format!(
            "Only a restore sets {RESTORE_CONFIG}, when it creates a topic."
        )));
    }
    match image.is_level_5() {
        true => Ok(()),
        false => Err(MetadataError::InvalidConfig(
            "A restore needs chronik.version 5. Upgrade all nodes and finalize the upgrade.".into(),
        )),
    }
}

/// Checks a config that only a restore sets, from `level` on. Afterwards it can only be deleted.
fn check_note(
    image: &Image,
    topic: &str,
    configs: &ConfigMap,
    (name, level): (&str, i16),
    is_valid: impl Fn(&str) -> bool,
) -> Result<(), MetadataError> {
    let Some(value) = configs.get(name) else { return Ok(()) };
    let objection = if image.topic(topic).and_then(|topic| topic.configs.get(name)) == Some(value) {
        return Ok(());
    } else if !configs.contains_key(RESTORE_CONFIG) || !is_valid(value) {
        format!("Only a restore sets {name}.")
    } else if image.chronik_version() < level {
        format!("{name} needs chronik.version {level}. Upgrade all nodes, then run: chronik-server cluster upgrade")
    } else {
        return Ok(());
    };
    Err(MetadataError::InvalidConfig(objection))
}

/// Returns how many of the restored `batches` a log has already, or `None` if the others do not continue it exactly.
pub fn batches_present(batches: &[Range<Offset>], log_end_offset: Offset) -> Option<usize> {
    let (start, end) = (batches.first()?.start, batches.last()?.end);
    let is_contiguous = batches.windows(2).all(|pair| pair[0].end == pair[1].start);
    if !is_contiguous || start < 0 || end >= OFFSET_MAX || end - start > REQUEST_OFFSETS_MAX {
        return None;
    }
    match end <= log_end_offset {
        true => Some(batches.len()),
        false => batches.iter().position(|batch| batch.start == log_end_offset),
    }
}

/// Returns the offset up to which a backup has to read, after a fetch has reported `high_watermark`.
///
/// Compaction may remove a record before the backup reads it, in favour of one after `planned_end`. Without that record the key
/// would be missing, so the backup of a compacted partition reads on until it has caught up.
pub fn end_of_backup(planned_end: Offset, high_watermark: Offset, is_compacted: bool) -> Offset {
    if is_compacted { planned_end.max(high_watermark) } else { planned_end }
}

/// Returns the run of an earlier backup's chunks that a backup of `offsets` can keep. It has no hole, and includes the start.
///
/// The caller compares the last batch with the leader's, since an unclean election may have replaced it. A compacted partition
/// keeps nothing: a tombstone or marker may have come and gone since, and its key or aborted record would return.
pub fn reusable_chunks(chunks: &[Range<Offset>], offsets: &Range<Offset>, is_compacted: bool) -> Range<usize> {
    let first = chunks.partition_point(|chunk| chunk.end <= offsets.start);
    let mut next = offsets.start;
    let continues =
        |chunk: &&Range<Offset>| chunk.start <= core::mem::replace(&mut next, chunk.end) && chunk.end <= offsets.end;
    first..first + if is_compacted { 0 } else { chunks[first..].iter().take_while(continues).count() }
}

/// Returns the parts of `offsets` outside of those that another backup has.
pub fn uncovered(offsets: &[Range<Offset>], covered: &Range<Offset>) -> Vec<Range<Offset>> {
    if covered.is_empty() {
        return offsets.to_vec();
    }
    let around =
        |range: &Range<Offset>| [range.start..range.end.min(covered.start), range.start.max(covered.end)..range.end];
    offsets.iter().flat_map(around).filter(|range| !range.is_empty()).collect()
}

/// The transaction markers of one partition.
#[derive(Debug, Default)]
pub struct Markers {
    results: BTreeMap<(ProducerId, Offset), bool>,
    /// The ends of the restores through which the log has come. Each cluster hands out its own producer IDs.
    restored_ends: Vec<Offset>,
}

impl Markers {
    pub fn insert(&mut self, producer_id: ProducerId, offset: Offset, is_commit: bool) {
        self.results.insert((producer_id, offset), is_commit);
    }

    /// Notes that the log was restored up to `end_offset`, which has aborted its open transactions.
    pub fn on_restore(&mut self, end_offset: Offset) {
        self.restored_ends.push(end_offset);
    }

    /// Adds all markers and restores of `other`.
    pub fn extend(&mut self, other: &Markers) {
        self.results.extend(&other.results);
        self.restored_ends.extend(&other.restored_ends);
    }

    /// Adds a producer's newest marker. It replaces the one before it if both have the same result, which changes no answer of
    /// [`Markers::is_committed`] for an end after it. So the size grows only with aborts.
    pub fn push(&mut self, producer_id: ProducerId, offset: Offset, is_commit: bool) {
        match self.results.range((producer_id, Offset::MIN)..=(producer_id, Offset::MAX)).next_back() {
            Some((&(_, last_offset), _)) if last_offset >= offset => return,
            Some((&last, &was_commit)) if was_commit == is_commit && offset < self.end_of_cluster(last.1) => {
                self.results.remove(&last);
            }
            _ => {}
        }
        self.insert(producer_id, offset, is_commit);
    }

    /// Returns the producer, offset and result of each marker, in that order.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, Offset, bool)> {
        self.results.iter().map(|((producer_id, offset), is_commit)| (*producer_id, *offset, *is_commit))
    }

    pub fn remove(&mut self, producer_id: ProducerId, offset: Offset) {
        self.results.remove(&(producer_id, offset));
    }

    /// Returns whether a restore up to `end_offset` includes the transactional batch at `offset`. The producer's next marker
    /// must have been inserted. A transaction that is open at the end counts as aborted.
    pub fn is_committed(&self, producer_id: ProducerId, offset: Offset, end_offset: Offset) -> bool {
        let next = self.results.range((producer_id, offset)..=(producer_id, Offset::MAX)).next();
        let end_offset = end_offset.min(self.end_of_cluster(offset));
        next.is_some_and(|((_, marker_offset), is_commit)| *is_commit && *marker_offset < end_offset)
    }

    /// Returns whether a restore up to `end_offset` drops the transactional batch at `offset`, although its cluster may have
    /// committed it later. The producer's next marker must have been inserted, if it is known.
    pub fn is_open(&self, producer_id: ProducerId, offset: Offset, end_offset: Offset) -> bool {
        let next = self.results.range((producer_id, offset)..=(producer_id, Offset::MAX)).next();
        let end_of_cluster = self.end_of_cluster(offset);
        let next = next.filter(|((_, marker_offset), _)| *marker_offset < end_of_cluster);
        end_of_cluster > end_offset
            && next.is_none_or(|((_, marker_offset), is_commit)| *is_commit && *marker_offset >= end_offset)
    }

    /// Returns the end of the offsets that the same cluster has written as `offset`.
    fn end_of_cluster(&self, offset: Offset) -> Offset {
        self.restored_ends.iter().copied().filter(|end| *end > offset).min().unwrap_or(Offset::MAX)
    }
}

/// Returns the offset at which a group continues. One beyond the restored end would skip new records.
pub fn restored_group_offset(committed: Offset, end_offset: Offset) -> Offset {
    committed.min(end_offset)
}

/// The backups of one job that are complete, or those that are not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series<Job> {
    pub job: Job,
    pub is_complete: bool,
}

impl<Job: Eq> Series<Job> {
    /// Returns whether a backup of this series stands for an `earlier` one. An incomplete one stands for no complete one.
    pub fn replaces(&self, earlier: &Series<Job>) -> bool {
        self.job == earlier.job && (self.is_complete || !earlier.is_complete)
    }
}

/// Returns the indexes of the backups to delete. `backups` has the series and time of each, oldest first.
///
/// A backup stays until `keep` later ones replace it, and at least one. So the backups of a new, empty cluster, or of a few topics,
/// never displace the last complete one.
pub fn expired_backups<Job: Ord>(
    backups: &[(Series<Job>, TimestampMs)],
    keep: usize,
    before_ms: TimestampMs,
) -> Vec<usize> {
    let mut later = BTreeMap::new();
    let is_expired = |index: &usize| {
        let (Series { job, is_complete }, time_ms) = &backups[*index];
        let (complete, all) = later.entry(job).or_insert((0, 0));
        let replacements = if *is_complete { *complete } else { *all };
        (*complete, *all) = (*complete + usize::from(*is_complete), *all + 1);
        replacements >= keep.max(1) && *time_ms < before_ms
    };
    let mut expired: Vec<usize> = (0..backups.len()).rev().filter(is_expired).collect();
    expired.reverse();
    expired
}
