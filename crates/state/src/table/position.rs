//! The place of a table in one partition, and the offsets that it can no longer read.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Accepted, Cause, HOLD_MS, Head, Progress, Stop};
use crate::clock::age_ms;
use crate::ids::{LeaderEpoch, Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// The table has the records of a partition before `offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub offset: Offset,
    /// The leader epoch of the offset before it, or −1. It reveals a truncation (KIP-320).
    pub epoch: LeaderEpoch,
    /// The end of the partition when the table began, until the table gets there; then 0. Compaction may have left gaps
    /// before it.
    pub initial_end: Offset,
    /// The highest timestamp in the batch of the offset before it, or −1. It reveals a log that has repeated its epochs.
    pub batch_ms: TimestampMs,
    /// A hash of the key and the value at the offset before it, or 0. It does the same where producers repeat timestamps.
    pub record_hash: u32,
}

/// Offsets after a position that the log no longer has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gap {
    /// Retention or DeleteRecords has removed so many.
    Deleted(u64),
    /// Compaction has removed `count` of them. `is_copy`: a link or a restore has filled the topic, and leaves such gaps too.
    Compacted { count: u64, delete_retention_ms: i64, is_copy: bool },
}

/// The circumstances in which a writer reads.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The differences between table and topic that an operator has accepted.
    pub accepted: Accepted,
    pub now_ms: TimestampMs,
}

impl Position {
    /// The table has not looked at the partition yet.
    pub const UNKNOWN: Position = Position { offset: 0, epoch: -1, initial_end: -1, batch_ms: -1, record_hash: 0 };

    /// Returns the position of a table that begins with a log of these offsets.
    pub fn first(start_offset: Offset, end_offset: Offset) -> Position {
        Position { initial_end: end_offset, ..Position::UNKNOWN }.moved_to(start_offset, -1)
    }

    /// Returns the position at another offset.
    #[must_use]
    pub fn moved_to(self, offset: Offset, epoch: LeaderEpoch) -> Position {
        let initial_end = if offset < self.initial_end { self.initial_end } else { 0 };
        Position { offset, epoch, initial_end, batch_ms: -1, record_hash: 0 }
    }

    /// Returns whether a log has the table's last record, by the highest timestamp of its batch and its hash, which is 0 if it
    /// is unknown. A log that was set back repeats its epochs.
    pub fn follows(self, batch_ms: TimestampMs, record_hash: u32) -> bool {
        let is_other_record = record_hash != 0 && self.record_hash != 0 && record_hash != self.record_hash;
        (batch_ms == self.batch_ms && !is_other_record) || !upheld(Rule::OtherRecordsShowASetBack)
    }

    /// Returns the position with the end of its partition, if that was unknown when the table began.
    #[must_use]
    pub fn with_end(self, end_offset: Offset) -> Position {
        if self.initial_end == Offset::MAX { Position::first(self.offset, end_offset) } else { self }
    }
}

impl Progress {
    /// Gives each of `count` partitions a position. `head` is the recorded one: before the first commit, it has the log start
    /// offsets at the creation of the table. The table owes a row to each later offset, also in a partition that was added.
    /// A table with the rows of an earlier topic owes one to each offset of the new topic.
    pub fn add_partitions(&mut self, count: usize, head: &Head) {
        if self.positions.is_empty() && head.sequence == 0 && head.topic_id == self.topic_id {
            self.positions.extend(head.offsets.iter().map(|start| Position::first(*start, Offset::MAX)));
        }
        let is_added = (!self.positions.is_empty() || self.rows > 0) && upheld(Rule::AddedPartitionsBeginAtZero);
        let position = if is_added { Position::first(0, 0) } else { Position::UNKNOWN };
        self.positions.resize(self.positions.len().max(count), position);
    }

    /// Returns the partitions in which the table is ahead of the recorded `head`, each with the recorded offset. The writer may
    /// have crashed before its report. Or the cluster runs on a copy of its data, and has other records at these offsets.
    pub fn unrecorded(&self, head: &Head) -> impl Iterator<Item = (usize, Offset)> {
        let compares = head.topic_id == self.topic_id && upheld(Rule::TablesCompareTheirLastBatch);
        self.positions.iter().enumerate().filter_map(move |(partition, position)| {
            let recorded = head.offsets.get(partition).copied().unwrap_or(0);
            (compares && position.batch_ms >= 0 && position.offset > recorded).then_some((partition, recorded))
        })
    }

    /// Returns the partitions whose last batch the logs have to show before the table's files are deleted: without it, they may
    /// be those of another cluster. `None` if `head` has another topic, as in a restored cluster that could not continue it.
    pub fn unproven(&self, head: &Head) -> Option<Vec<usize>> {
        if self.topic_id != head.topic_id {
            return None;
        }
        let is_ahead = |index: &usize| self.positions[*index].offset > head.offsets.get(*index).copied().unwrap_or(0);
        Some((0..self.positions.len()).filter(is_ahead).collect())
    }

    /// Counts the offsets of a gap as missed. An upsert table that may lack a tombstone would keep its row for ever, and stops.
    pub fn pass_gap(&mut self, partition: usize, gap: Gap, reading: Reading) -> Result<(), Stop> {
        let Position { offset, initial_end, .. } = self.positions[partition];
        let behind_ms = age_ms(self.complete_ms, reading.now_ms);
        let (missed, may_lack_tombstone) = match gap {
            Gap::Deleted(count) => (count, true),
            // These tombstones have been held since the table began.
            Gap::Compacted { delete_retention_ms, .. } if offset < initial_end => {
                (0, behind_ms >= delete_retention_ms.max(HOLD_MS))
            }
            // A later record has replaced each of them, so an upsert table lacks nothing else. Compaction overtakes only a
            // table that it no longer waits for, and the present config does not tell how long it kept tombstones then.
            Gap::Compacted { delete_retention_ms, is_copy, .. } if self.mode.is_upsert() => {
                (0, !is_copy || behind_ms >= delete_retention_ms || self.has_changed_branch())
            }
            Gap::Compacted { count, .. } => (count, false),
        };
        if self.mode.is_upsert()
            && may_lack_tombstone
            && !reading.accepted.has(Cause::MissedTombstone)
            && upheld(Rule::MissedTombstonesStopTables)
        {
            return Err(Stop::MissedTombstone { partition, offset });
        }
        self.missed_offsets = self.missed_offsets.saturating_add(missed);
        Ok(())
    }

    /// Stops the table if a partition has got a higher unclean epoch. Lost records from the table's position on leave no trace
    /// in the log, because new ones take their offsets.
    pub fn check_unclean_epochs(&self, present: &BTreeMap<i32, LeaderEpoch>, reading: Reading) -> Result<(), Stop> {
        let Some(known) = self.unclean_epochs.as_ref().filter(|_| !reading.accepted.has(Cause::GivenUp)) else {
            return Ok(());
        };
        match present.iter().find(|(partition, epoch)| known.get(*partition).unwrap_or(&0) < *epoch) {
            Some((&partition, _)) if upheld(Rule::GivenUpRecordsStopTables) => Err(Stop::GivenUp { partition }),
            _ => Ok(()),
        }
    }

    /// The log of a partition has other records than the table from `offset` on.
    pub fn pass_truncation(&mut self, partition: usize, offset: Offset, reading: Reading) -> Result<(), Stop> {
        if !reading.accepted.has(Cause::Truncated) && upheld(Rule::TruncationStopsTables) {
            return Err(Stop::Truncated { partition, offset });
        }
        self.positions[partition] = self.positions[partition].moved_to(offset, -1);
        Ok(())
    }
}
