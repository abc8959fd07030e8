//! The log of a replica, in memory.

use std::collections::BTreeMap;

use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::tier::{LocalLog, Span};

/// A record. A leader writes each offset once, so its epoch stands for the contents.
pub(super) type Entry = (Offset, LeaderEpoch);

#[derive(Clone, Default)]
pub(super) struct Replica {
    pub(super) start: Offset,
    pub(super) high_watermark: Offset,
    pub(super) records: BTreeMap<Offset, LeaderEpoch>,
    pub(super) epochs: LeaderEpochs,
}

impl Replica {
    pub(super) fn empty_at(offset: Offset) -> Self {
        Replica { start: offset, high_watermark: offset, ..Replica::default() }
    }

    pub(super) fn end(&self) -> Offset {
        self.start + self.records.len() as Offset
    }

    pub(super) fn view(&self) -> LocalLog<'_> {
        LocalLog {
            start_offset: self.start,
            end_offset: self.end(),
            high_watermark: self.high_watermark,
            epochs: &self.epochs,
        }
    }

    /// Returns the sealed files, which end at the multiples of `length`.
    pub(super) fn files(&self, length: Offset) -> Vec<Span> {
        let bases = (self.start / length..self.end() / length).map(|number| number * length);
        bases
            .map(|base_offset| Span {
                base_offset,
                end_offset: base_offset + length,
                bytes: length as u64,
                newest_ms: 0,
            })
            .collect()
    }

    pub(super) fn append(&mut self, epoch: LeaderEpoch) {
        let offset = self.end();
        self.epochs.assign(epoch, offset);
        self.records.insert(offset, epoch);
    }

    pub(super) fn delete_before(&mut self, offset: Offset) {
        self.records = self.records.split_off(&offset);
        self.epochs.truncate_from_start(offset);
        self.start = offset;
    }

    /// Truncates until the last record has the leader's epoch, and copies the rest.
    pub(super) fn follow(&mut self, leader: &Replica, epochs: &LeaderEpochs) {
        while self
            .records
            .last_key_value()
            .is_some_and(|(at, epoch)| *at >= leader.end() || epochs.epoch_at(*at) != Some(*epoch))
        {
            self.records.pop_last();
        }
        self.epochs.truncate_from_end(self.end());
        if !(leader.start..=leader.end()).contains(&self.end()) {
            *self = Replica::empty_at(leader.start);
        }
        leader.records.range(self.end()..).for_each(|(_, epoch)| self.append(*epoch));
        self.high_watermark = leader.high_watermark.max(self.start);
    }
}
