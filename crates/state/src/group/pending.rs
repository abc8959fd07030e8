//! Offsets that a producer commits inside a transaction (KIP-98, KIP-447). They count from its commit marker on.

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::Groups;
use super::message::{CommitRequest, GroupError, PartitionResults};
use super::offsets::{CommittedOffset, GroupOffsets};
use super::record::GroupRecord;
use crate::ids::{Offset, PartitionIndex, ProducerId, TimestampMs};
use crate::rule::{Rule, upheld};

/// The offsets of open transactions.
#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Pending {
    by_group: BTreeMap<String, BTreeMap<ProducerId, GroupOffsets>>,
    groups_of: BTreeMap<ProducerId, BTreeSet<String>>,
}

impl Pending {
    /// Returns the offsets of each open transaction of a group.
    pub(super) fn of_group(&self, group_id: &str) -> impl Iterator<Item = &GroupOffsets> {
        self.by_group.get(group_id).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &GroupOffsets)> {
        self.by_group.iter().flat_map(|(group_id, open)| open.values().map(move |offsets| (group_id, offsets)))
    }

    pub(super) fn contains(&self, group_id: &str, topic: &str, partition: PartitionIndex) -> bool {
        self.of_group(group_id)
            .filter_map(|offsets| offsets.get(topic))
            .any(|of_topic| of_topic.contains_key(&partition))
    }

    /// A tombstone also deletes pending offsets, as compaction would.
    pub(super) fn remove(&mut self, group_id: &str, topic: &str, partition: PartitionIndex) {
        let open = self.by_group.get_mut(group_id).into_iter().flat_map(BTreeMap::values_mut);
        open.filter_map(|offsets| offsets.get_mut(topic)).for_each(|of_topic| _ = of_topic.remove(&partition));
    }

    fn take(&mut self, group_id: &str, producer_id: ProducerId) -> Option<GroupOffsets> {
        let open = self.by_group.get_mut(group_id)?;
        let offsets = open.remove(&producer_id);
        if open.is_empty() {
            self.by_group.remove(group_id);
        }
        offsets
    }
}

impl Groups {
    /// TxnOffsetCommit. The driver appends the records as one batch of the producer's transaction, and passes each to
    /// [`Groups::stage`] before any other event.
    pub fn decide_commit(
        &self,
        request: &CommitRequest,
        now: TimestampMs,
    ) -> Result<(Vec<GroupRecord>, PartitionResults), GroupError> {
        if !request.is_transactional || upheld(Rule::TransactionalCommitChecksMember) {
            self.validate_commit(request)?;
        }
        if self.commit_bytes(request) > self.config.batch_bytes_max {
            return Err(GroupError::InvalidCommitOffsetSize);
        }
        Ok(self.commit(request, now))
    }

    /// Applies a record of a transactional batch, after its append or in a replay.
    pub fn stage(&mut self, producer_id: ProducerId, record: &GroupRecord, record_offset: Offset) {
        let GroupRecord::Offset { group_id, topic, partition, value: Some(value) } = record else { return };
        let pending = &mut self.offsets.pending;
        pending.groups_of.entry(producer_id).or_default().insert(group_id.clone());
        let offsets = pending.by_group.entry(group_id.clone()).or_default().entry(producer_id).or_default();
        offsets
            .entry(topic.clone())
            .or_default()
            .insert(*partition, CommittedOffset { value: value.clone(), record_offset });
    }

    /// Returns the topics in which open transactions have offsets, some of them several times.
    pub fn pending_topics(&self) -> impl Iterator<Item = &str> {
        let topics = self.offsets.pending.iter().flat_map(|(_, offsets)| offsets.iter());
        topics.filter(|(_, partitions)| !partitions.is_empty()).map(|(topic, _)| topic.as_str())
    }

    /// A marker was appended.
    pub fn on_marker(&mut self, producer_id: ProducerId, commit: bool, now: TimestampMs) {
        self.replay_marker(producer_id, commit);
        self.arrange_expiry(now);
    }

    /// Applies a stored marker.
    pub fn replay_marker(&mut self, producer_id: ProducerId, commit: bool) {
        for group_id in self.offsets.pending.groups_of.remove(&producer_id).unwrap_or_default() {
            let offsets = self.offsets.pending.take(&group_id, producer_id).filter(|_| commit);
            for (topic, partitions) in offsets.unwrap_or_default() {
                partitions
                    .into_iter()
                    .for_each(|(partition, staged)| self.commit_staged(&group_id, &topic, partition, staged));
            }
        }
    }

    /// The later record wins, not the later marker, because compaction keeps the later record.
    fn commit_staged(&mut self, group_id: &str, topic: &str, partition: PartitionIndex, staged: CommittedOffset) {
        let committed = self.offsets.get(group_id, topic, partition);
        if committed.is_none_or(|committed| committed.record_offset < staged.record_offset)
            || !upheld(Rule::LaterOffsetRecordWins)
        {
            let record = GroupRecord::Offset {
                group_id: group_id.into(),
                topic: topic.into(),
                partition,
                value: Some(staged.value),
            };
            self.apply(&record, staged.record_offset);
        }
    }
}
