//! Committed offsets: committing, fetching, deleting.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::classic::{ClassicGroup, GroupState};
use super::event::Effects;
use super::message::{CommitPartition, CommitRequest, FetchedOffset, GroupError, PartitionResults, Reply, Ticket};
use super::pending::Pending;
use super::purge::Purge;
use super::record::{GroupRecord, GroupValue, OffsetValue, offset_bytes};
use super::{Group, Groups};
use crate::ids::{Offset, PartitionIndex, TimestampMs};
use crate::rule::{Rule, upheld};

/// By group, topic and partition.
#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Offsets {
    pub(super) by_group: BTreeMap<String, GroupOffsets>,
    pub(super) pending: Pending,
}

pub(super) type GroupOffsets = BTreeMap<String, BTreeMap<PartitionIndex, CommittedOffset>>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CommittedOffset {
    pub(super) value: OffsetValue,
    /// Where its record stands in the log.
    pub(super) record_offset: Offset,
}

impl Groups {
    /// Returns the names of the groups that have committed offsets.
    pub fn with_offsets(&self) -> impl Iterator<Item = &str> {
        self.offsets.by_group.keys().map(String::as_str)
    }
}

impl Offsets {
    pub(super) fn of_group(&self, group_id: &str) -> Option<&GroupOffsets> {
        self.by_group.get(group_id)
    }

    /// Returns the committed and the pending offsets of a group.
    pub(super) fn stored_of(&self, group_id: &str) -> impl Iterator<Item = &GroupOffsets> {
        self.of_group(group_id).into_iter().chain(self.pending.of_group(group_id))
    }

    /// Returns the committed and the pending offsets of all groups.
    pub(super) fn stored(&self) -> impl Iterator<Item = (&String, &GroupOffsets)> {
        self.by_group.iter().chain(self.pending.iter())
    }

    fn fetch(&self, group_id: &str, topic: &str, partition: PartitionIndex) -> FetchedOffset {
        let committed = self.get(group_id, topic, partition);
        FetchedOffset {
            partition,
            offset: committed.map_or(-1, |offset| offset.value.offset),
            leader_epoch: committed.map_or(-1, |offset| offset.value.leader_epoch),
            metadata: committed.map(|offset| offset.value.metadata.clone()).unwrap_or_default(),
            is_unstable: self.pending.contains(group_id, topic, partition) && upheld(Rule::PendingOffsetsAreUnstable),
        }
    }

    pub(super) fn get(&self, group_id: &str, topic: &str, partition: PartitionIndex) -> Option<&CommittedOffset> {
        self.by_group.get(group_id)?.get(topic)?.get(&partition)
    }

    fn put(&mut self, group_id: &str, topic: &str, partition: PartitionIndex, offset: CommittedOffset) {
        let topics = self.by_group.entry(group_id.to_string()).or_default();
        topics.entry(topic.to_string()).or_default().insert(partition, offset);
    }

    fn remove(&mut self, group_id: &str, topic: &str, partition: PartitionIndex) {
        self.pending.remove(group_id, topic, partition);
        let Some(topics) = self.by_group.get_mut(group_id) else { return };
        if let Some(partitions) = topics.get_mut(topic) {
            partitions.remove(&partition);
            if partitions.is_empty() {
                topics.remove(topic);
            }
        }
        if topics.is_empty() {
            self.by_group.remove(group_id);
        }
    }
}

impl Groups {
    /// OffsetCommit.
    pub fn on_commit(&mut self, ticket: Ticket, request: &CommitRequest, now: TimestampMs) -> Effects {
        let mut effects = Effects::default();
        let (records, results) = match self.decide_commit(request, now) {
            Ok(decided) => decided,
            Err(error) => {
                effects.answer(ticket, Reply::Commit(Err(error)));
                return effects;
            }
        };
        if let Some(mut session) = self.session(&request.group_id, now, &mut effects) {
            // Committing is a sign of life.
            if matches!(session.group.state, GroupState::Stable | GroupState::PreparingRebalance) {
                session.restart_session(&request.member_id);
            }
        }
        effects.apply(records);
        effects.answer(ticket, Reply::Commit(Ok(results)));
        effects
    }

    /// OffsetDelete: for topics that the group does not read any more (KIP-496).
    pub fn on_delete_offsets(
        &mut self,
        ticket: Ticket,
        group_id: &str,
        topics: &[(String, Vec<PartitionIndex>)],
    ) -> Effects {
        let mut effects = Effects::default();
        match self.decide_deletion(group_id, topics) {
            Err(error) => effects.answer(ticket, Reply::DeleteOffsets(Err(error))),
            Ok((purge, results)) => self.purge(purge, Some((ticket, Reply::DeleteOffsets(Ok(results)))), &mut effects),
        }
        effects
    }

    /// Partitions are gone, and with them what groups had committed there. For a whole topic, name all its partitions. What stands in
    /// the log at `before` or behind it was committed later, for a topic that has the name of the one that is gone.
    pub fn on_partitions_deleted(&mut self, topic: &str, partitions: &[PartitionIndex], before: Offset) -> Effects {
        let mut effects = Effects::default();
        let partitions = partitions.iter().copied().collect();
        self.purge(Purge::Partitions { topic: topic.to_string(), partitions, before }, None, &mut effects);
        effects
    }

    /// Whether there is still something of what [`Groups::on_partitions_deleted`] is to forget.
    pub fn has_committed(&self, topic: &str, partitions: &[PartitionIndex], before: Offset) -> bool {
        let of_topic = self.offsets.stored().filter_map(|(_, topics)| topics.get(topic)).flatten();
        of_topic.into_iter().any(|(partition, committed)| committed.record_offset < before && partitions.contains(partition))
    }

    /// Returns the records that move the group's offsets back to `end_of` their partitions. New records take the offsets
    /// of a lost end, and a group beyond it would skip them.
    pub fn rewind_to_ends(&self, group_id: &str, end_of: &dyn Fn(&str, PartitionIndex) -> Option<Offset>) -> Vec<GroupRecord> {
        let mut records = Vec::new();
        for (topic, partitions) in self.offsets.of_group(group_id).into_iter().flatten() {
            for (&partition, committed) in partitions {
                let Some(offset) = end_of(topic, partition).filter(|end| *end < committed.value.offset) else { continue };
                let value = Some(OffsetValue { offset, leader_epoch: -1, ..committed.value.clone() });
                records.push(GroupRecord::Offset { group_id: group_id.into(), topic: topic.clone(), partition, value });
            }
        }
        records
    }

    /// Of which partitions groups have offsets, by topic.
    pub fn committed_partitions(&self) -> BTreeMap<String, BTreeSet<PartitionIndex>> {
        let mut found: BTreeMap<String, BTreeSet<PartitionIndex>> = BTreeMap::new();
        for (topic, committed) in self.offsets.stored().flat_map(|(_, topics)| topics) {
            match found.get_mut(topic) {
                Some(partitions) => partitions.extend(committed.keys()),
                None => drop(found.insert(topic.clone(), committed.keys().copied().collect())),
            }
        }
        found
    }

    /// OffsetFetch of named partitions, in the order asked. A group that does not exist has committed nothing. What is
    /// named twice is answered once: nobody means it, and metadata makes answers much larger than questions.
    pub fn fetch_offsets(
        &self,
        group_id: &str,
        topics: &[(String, Vec<PartitionIndex>)],
    ) -> Vec<(String, Vec<FetchedOffset>)> {
        let mut seen = BTreeSet::new();
        let mut found = Vec::with_capacity(topics.len());
        for (topic, partitions) in topics {
            let fetch = |partition: &PartitionIndex| self.offsets.fetch(group_id, topic, *partition);
            let is_first = |partition: &&PartitionIndex| seen.insert((topic.as_str(), **partition));
            found.push((topic.clone(), partitions.iter().filter(is_first).map(fetch).collect()));
        }
        found
    }

    /// OffsetFetch of everything the group has committed, in order.
    pub fn fetch_all_offsets(&self, group_id: &str) -> Vec<(String, Vec<FetchedOffset>)> {
        let fetch_topic = |topic, partitions: &BTreeMap<PartitionIndex, CommittedOffset>| -> Vec<FetchedOffset> {
            partitions.keys().map(|partition| self.offsets.fetch(group_id, topic, *partition)).collect()
        };
        let topics = self.offsets.of_group(group_id).into_iter().flatten();
        topics.map(|(topic, partitions)| (topic.clone(), fetch_topic(topic, partitions))).collect()
    }

    /// The one way in which what the log says gets into memory.
    pub(super) fn apply(&mut self, record: &GroupRecord, record_offset: Offset) {
        match record {
            GroupRecord::Consumer { group_id, record } => self.apply_consumer(group_id, record),
            GroupRecord::Share { group_id, record } => self.apply_share(group_id, record),
            GroupRecord::Group { group_id, value: Some(value) } => self.apply_group(group_id, value),
            GroupRecord::Group { group_id, value: None } if self.classic(group_id).is_some() => self.remove_group(group_id),
            GroupRecord::Streams { group_id, record } => self.apply_streams(group_id, record),
            GroupRecord::Group { .. } => {}
            GroupRecord::Offset { group_id, topic, partition, value: Some(value) } => {
                let group = || Group::Classic(Box::new(ClassicGroup::new()));
                self.groups.entry(group_id.clone()).or_insert_with(group);
                let offset = CommittedOffset { value: value.clone(), record_offset };
                self.offsets.put(group_id, topic, *partition, offset);
            }
            GroupRecord::Offset { group_id, topic, partition, value: None } => {
                self.offsets.remove(group_id, topic, *partition);
            }
        }
    }

    fn apply_group(&mut self, group_id: &str, value: &GroupValue) {
        let group = Group::Classic(Box::new(ClassicGroup::from_record(value)));
        self.groups.insert(group_id.to_string(), group);
    }

    pub(super) fn validate_commit(&self, request: &CommitRequest) -> Result<(), GroupError> {
        match self.kind(&request.group_id) {
            Some(group) => group.validate_commit(request).map_err(|error| match error {
                // TxnOffsetCommit knows the errors of KIP-848 from version 6 on.
                GroupError::StaleMemberEpoch if request.is_transactional && !request.knows_group_id_not_found => {
                    GroupError::IllegalGeneration
                }
                error => error,
            }),
            None if request.generation_id < 0 => Ok(()),
            None if request.knows_group_id_not_found => Err(GroupError::GroupIdNotFound),
            None => Err(GroupError::IllegalGeneration),
        }
    }

    pub(super) fn commit(&self, request: &CommitRequest, now: TimestampMs) -> (Vec<GroupRecord>, PartitionResults) {
        let mut records = Vec::new();
        let mut results = Vec::new();
        for (topic, partitions) in &request.topics {
            let mut topic_results = Vec::new();
            for commit in partitions {
                let accepted = self.has_acceptable_metadata(commit);
                topic_results.push((commit.partition, (!accepted).then_some(GroupError::OffsetMetadataTooLarge)));
                if accepted {
                    records.push(commit_record(request, topic, commit, now));
                }
            }
            results.push((topic.clone(), topic_results));
        }
        (records, results)
    }

    /// A commit is written whole or not at all, so it must fit into one batch. Looked at before any record is made,
    /// because each of them repeats the names.
    pub(super) fn commit_bytes(&self, request: &CommitRequest) -> usize {
        let of_topic = |(topic, partitions): &(String, Vec<CommitPartition>)| -> usize {
            let metadata_bytes = |commit: &CommitPartition| commit.metadata.as_ref().map_or(0, String::len);
            let bytes = |commit| offset_bytes(&request.group_id, topic, metadata_bytes(commit));
            partitions.iter().filter(|commit| self.has_acceptable_metadata(commit)).map(bytes).sum()
        };
        request.topics.iter().map(of_topic).sum()
    }

    fn has_acceptable_metadata(&self, commit: &CommitPartition) -> bool {
        let length = commit.metadata.as_ref().map_or(0, |metadata| metadata.encode_utf16().count());
        length <= self.config.offset_metadata_length_max
    }

    fn decide_deletion(
        &self,
        group_id: &str,
        topics: &[(String, Vec<PartitionIndex>)],
    ) -> Result<(Purge, PartitionResults), GroupError> {
        if group_id.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let group = self.kind(group_id).ok_or(GroupError::GroupIdNotFound)?;
        group.validate_offset_delete()?;
        let mut deleted: BTreeMap<String, BTreeSet<PartitionIndex>> = BTreeMap::new();
        let mut results = Vec::new();
        for (topic, partitions) in topics {
            let error = group.is_subscribed_to(topic).then_some(GroupError::GroupSubscribedToTopic);
            results.push((topic.clone(), partitions.iter().map(|partition| (*partition, error)).collect()));
            if error.is_none() {
                deleted.entry(topic.clone()).or_default().extend(partitions);
            }
        }
        Ok((Purge::Offsets { group_id: group_id.to_string(), topics: deleted }, results))
    }
}

fn commit_record(request: &CommitRequest, topic: &str, commit: &CommitPartition, now: TimestampMs) -> GroupRecord {
    let value = OffsetValue {
        offset: commit.offset,
        leader_epoch: commit.leader_epoch,
        metadata: commit.metadata.clone().unwrap_or_default(),
        commit_timestamp_ms: now,
        expire_timestamp_ms: request.retention_time_ms.map(|retention_ms| now.saturating_add(retention_ms)),
    };
    GroupRecord::Offset {
        group_id: request.group_id.clone(),
        topic: topic.to_string(),
        partition: commit.partition,
        value: Some(value),
    }
}
