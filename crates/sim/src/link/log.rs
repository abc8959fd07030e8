//! The log of one replica, with one entry for each offset. Deleted and compacted entries stay for the checks.

use std::collections::BTreeMap;

use chronik_state::ids::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use chronik_state::link::{BatchKind, LocalLog};
use chronik_state::partition::epochs::{EpochEnd, LeaderEpochs};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) key: u8,
    pub(super) is_tombstone: bool,
}

/// The progress of compaction on one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cleaning {
    Dirty,
    Cleaned(TimestampMs),
    Superseded,
    /// A tombstone that was removed after `delete.retention.ms`.
    Expired,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub(super) epoch: LeaderEpoch,
    pub(super) begins_batch: bool,
    pub(super) kind: BatchKind,
    /// None in fillers and markers.
    pub(super) message: Option<Message>,
    pub(super) cleaning: Cleaning,
    /// Names the write of a producer. A copy of the offset has the same stamp, also as a filler.
    pub(super) stamp: u64,
    /// The producer of a record or marker in a transaction.
    pub(super) producer: Option<ProducerId>,
    /// The epoch of the source's batch from which the entry was copied.
    pub(super) source_epoch: Option<LeaderEpoch>,
}

impl Entry {
    pub(super) fn has_record(&self) -> bool {
        self.message.is_some() && matches!(self.cleaning, Cleaning::Dirty | Cleaning::Cleaned(_))
    }

    pub(super) fn is_marker(&self) -> bool {
        matches!(self.kind, BatchKind::Abort(_) | BatchKind::Control)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    pub(super) entries: Vec<Entry>,
    pub(super) start: Offset,
    pub(super) high_watermark: Offset,
}

impl Log {
    pub(super) fn end(&self) -> Offset {
        self.entries.len() as Offset
    }

    pub(super) fn at(&self, offset: Offset) -> &Entry {
        &self.entries[offset as usize]
    }

    pub(super) fn stamp(&self, offset: Offset) -> Option<u64> {
        self.entries.get(offset as usize).map(|entry| entry.stamp)
    }

    pub(super) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        (self.start..self.end()).contains(&offset).then(|| self.at(offset).epoch)
    }

    pub(super) fn local(&self) -> LocalLog {
        let (end_offset, high_watermark) = (self.end(), self.high_watermark);
        LocalLog { start_offset: self.start, end_offset, high_watermark, last_epoch: self.epoch_at(end_offset - 1) }
    }

    /// Returns the end of the history that both logs share.
    pub(super) fn shared_end(&self, other: &Log) -> Offset {
        self.entries.iter().zip(&other.entries).take_while(|(a, b)| (a.epoch, a.stamp) == (b.epoch, b.stamp)).count()
            as Offset
    }

    pub(super) fn truncate(&mut self, end: Offset) {
        self.entries.truncate(end as usize);
        (self.start, self.high_watermark) = (self.start.min(end), self.high_watermark.min(end));
    }

    /// Returns the end of the batch that has `offset`.
    pub(super) fn batch_end(&self, offset: Offset) -> Offset {
        (offset + 1..self.end()).find(|next| self.at(*next).begins_batch).unwrap_or(self.end())
    }

    /// Answers OffsetForLeaderEpoch as the leader of `leader_epoch`.
    pub(super) fn epoch_end(&self, leader_epoch: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let mut epochs = LeaderEpochs::default();
        (self.start..self.end()).for_each(|offset| _ = epochs.assign(self.at(offset).epoch, offset));
        epochs.assign(leader_epoch, self.end());
        epochs.end_offset_for(epoch, self.end())
    }

    /// Returns the marker that ends the transaction of the record at `offset`.
    pub(super) fn marker_of(&self, offset: Offset) -> Option<Offset> {
        (offset..self.end())
            .find(|later| self.at(*later).is_marker() && self.at(*later).producer == self.at(offset).producer)
    }

    pub(super) fn is_aborted(&self, offset: Offset) -> bool {
        matches!(self.at(offset).kind, BatchKind::Transactional(_))
            && self.marker_of(offset).is_some_and(|marker| self.at(marker).kind != BatchKind::Control)
    }

    /// Returns the first offset of a transaction that has no marker before `end`, or `end`.
    pub(super) fn stable_end(&self, end: Offset) -> Offset {
        let is_open = |offset: &Offset| {
            matches!(self.at(*offset).kind, BatchKind::Transactional(_))
                && self.marker_of(*offset).is_none_or(|marker| marker >= end)
        };
        (self.start..end).find(is_open).unwrap_or(end)
    }

    /// Returns the record that a `read_committed` consumer gets at `offset`, had retention not deleted it.
    pub(super) fn visible(&self, offset: Offset) -> Option<Message> {
        self.at(offset).message.filter(|_| self.at(offset).has_record() && !self.is_aborted(offset))
    }

    /// Returns the offset of each key's value, as a consumer of these offsets would have it.
    pub(super) fn table(&self, offsets: std::ops::Range<Offset>) -> BTreeMap<u8, Offset> {
        let mut table = BTreeMap::new();
        for offset in offsets {
            match self.visible(offset) {
                Some(Message { key, is_tombstone: true }) => table.remove(&key),
                Some(Message { key, .. }) => table.insert(key, offset),
                None => None,
            };
        }
        table
    }

    /// Removes the superseded records before `end`, and the tombstones that an earlier pass has cleaned before `horizon_ms`.
    pub(super) fn compact(&mut self, end: Offset, horizon_ms: TimestampMs, now_ms: TimestampMs) {
        let mut has_later = [false; 256];
        for offset in (0..end).rev() {
            let Some(Message { key, is_tombstone }) = self.visible(offset) else { continue };
            let cleaning = &mut self.entries[offset as usize].cleaning;
            *cleaning = match *cleaning {
                _ if std::mem::replace(&mut has_later[usize::from(key)], true) => Cleaning::Superseded,
                Cleaning::Cleaned(time_ms) if is_tombstone && time_ms < horizon_ms => Cleaning::Expired,
                Cleaning::Dirty => Cleaning::Cleaned(now_ms),
                other => other,
            };
        }
    }
}
