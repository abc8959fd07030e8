//! Forgetting offsets, in as many batches as it takes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::Groups;
use super::event::{Effects, Then};
use super::kind::Kind;
use super::message::{Reply, Ticket};
use super::record::GroupRecord;
use crate::ids::{Offset, PartitionIndex};

/// What is to be forgotten. Each step looks at what is left of it.
#[derive(Debug)]
pub(super) enum Purge {
    /// What one group has committed for these.
    Offsets { group_id: String, topics: BTreeMap<String, BTreeSet<PartitionIndex>> },
    /// What all groups have committed for these.
    Partitions { topic: String, partitions: BTreeSet<PartitionIndex>, before: Offset },
    /// A group with all that it has committed.
    Group { group_id: String },
}

/// The tombstones of one batch. Adding gives None when it is full.
pub(super) struct Tombstones {
    pub(super) records: Vec<GroupRecord>,
    bytes_left: usize,
}

impl Groups {
    /// Takes the next step, or answers if nothing is left.
    pub(super) fn purge(&mut self, purge: Purge, answer: Option<(Ticket, Reply)>, effects: &mut Effects) {
        let records = self.next_tombstones(&purge);
        if records.is_empty() {
            effects.replies.extend(answer);
        } else {
            effects.append(records, Then::Purge(purge, answer));
        }
    }

    /// An empty batch.
    pub(super) fn tombstones(&self) -> Tombstones {
        Tombstones { records: Vec::new(), bytes_left: self.config.batch_bytes_max }
    }

    fn next_tombstones(&self, purge: &Purge) -> Vec<GroupRecord> {
        let mut batch = self.tombstones();
        match purge {
            Purge::Offsets { group_id, topics } => self.forget_offsets(group_id, topics, &mut batch),
            Purge::Partitions { topic, partitions, before } => self.forget_partitions(topic, partitions, *before, &mut batch),
            Purge::Group { group_id } => self.forget_group(group_id, &mut batch),
        };
        batch.records
    }

    /// None if the batch is full before all is in it.
    fn forget_offsets(
        &self,
        group_id: &str,
        topics: &BTreeMap<String, BTreeSet<PartitionIndex>>,
        batch: &mut Tombstones,
    ) -> Option<()> {
        for (topic, committed) in self.offsets.stored_of(group_id).flatten() {
            let Some(partitions) = topics.get(topic) else { continue };
            for partition in partitions.iter().filter(|partition| committed.contains_key(partition)) {
                batch.add_offset(group_id, topic, *partition)?;
            }
        }
        Some(())
    }

    fn forget_partitions(
        &self,
        topic: &str,
        partitions: &BTreeSet<PartitionIndex>,
        before: Offset,
        batch: &mut Tombstones,
    ) -> Option<()> {
        for (group_id, topics) in self.offsets.stored() {
            let Some(committed) = topics.get(topic) else { continue };
            // A tombstone would also delete a later offset of the same partition.
            let is_old = |partition: &&PartitionIndex| {
                let mut stored = self.offsets.stored_of(group_id).filter_map(|topics| topics.get(topic)?.get(partition));
                stored.all(|offset| offset.record_offset < before)
            };
            for partition in committed.keys().filter(|partition| partitions.contains(partition)).filter(is_old) {
                batch.add_offset(group_id, topic, *partition)?;
            }
        }
        Some(())
    }

    /// Offsets first: whoever reads the log half way still finds a group to hang them on.
    fn forget_group(&self, group_id: &str, batch: &mut Tombstones) -> Option<()> {
        for (topic, partitions) in self.offsets.stored_of(group_id).flatten() {
            for partition in partitions.keys() {
                batch.add_offset(group_id, topic, *partition)?;
            }
        }
        self.kind(group_id).map_or(Some(()), |group| batch.add_group(group_id, group))
    }
}

impl Tombstones {
    pub(super) fn add_offset(&mut self, group_id: &str, topic: &str, partition: PartitionIndex) -> Option<()> {
        self.add(alloc::vec![GroupRecord::Offset {
            group_id: group_id.to_string(),
            topic: topic.to_string(),
            partition,
            value: None,
        }])
    }

    /// The tombstones of a group go into one batch, so that the log never holds a part of a group.
    pub(super) fn add_group(&mut self, group_id: &str, group: &dyn Kind) -> Option<()> {
        self.add(group.tombstones(group_id))
    }

    fn add(&mut self, records: Vec<GroupRecord>) -> Option<()> {
        let bytes: usize = records.iter().map(GroupRecord::bytes).sum();
        // The first always fits: else nothing would ever be forgotten.
        if bytes > self.bytes_left && !self.records.is_empty() {
            return None;
        }
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.records.extend(records);
        Some(())
    }
}
