//! A move that adds no replica, or leaves only one, ends only after one that stays has verified its log.
//!
//! A new replica reads every record from its leader, so two copies were intact lately. An in-sync replica proves nothing: its records
//! may have been damaged long ago, and the disk of an idle one may have failed unnoticed. Nothing of this is stored: a node finds its
//! work in the image, and repeats its report until the move has ended.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId};
use crate::metadata::alter_partition::alter;
use crate::metadata::elect::Edit;
use crate::metadata::fitness::LastCopies;
use crate::metadata::offline::{ReplicaChange, ReplicaEvent};
use crate::metadata::{Controller, Decision, Image, Partition};
use crate::partition::leader::Proposal;

/// A node has read all records of its replica, and its disk has answered a write since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verified {
    pub log: LogId,
    pub broker: BrokerId,
    /// The report holds only for this version of the partition, so a late one ends no later move.
    pub partition_epoch: i32,
}

impl Verified {
    /// Returns a request that changes nothing, for a metadata leader of an earlier version. That one knows no reports, and ends the
    /// move with any edit of the partition.
    pub fn as_change(self) -> ReplicaChange {
        ReplicaChange { log: self.log, partition_epoch: self.partition_epoch, event: ReplicaEvent::Return }
    }
}

impl Partition {
    /// Returns whether the move under way removes a replica, and adds none or leaves only one. That includes the way back from a move
    /// that has a complete copy.
    pub(super) fn needs_verification(&self) -> bool {
        let adds_none = || !self.target().any(|id| self.adding().contains(&id));
        !self.removing().is_empty() && (self.target().count() == 1 || adds_none())
    }

    /// Returns whether this replica has to verify its log.
    pub fn is_verified_by(&self, broker: BrokerId) -> bool {
        self.needs_verification() && self.in_sync.contains(&broker) && !self.removing().contains(&broker)
    }

    /// Returns whether a report would end the move now.
    pub fn awaits_verification(&self) -> bool {
        let has_arrived = self.target().all(|id| self.in_sync.contains(&id));
        self.needs_verification() && has_arrived && self.voters().is_none() && !self.recovering
    }
}

impl Image {
    /// Returns whether the move of a partition would delete a log. A node whose directory was given up has none.
    pub fn move_deletes_log(&self, partition: &Partition) -> bool {
        partition.removing().iter().any(|id| self.broker(*id).is_some_and(|node| node.raft_id().is_some()))
    }

    /// Returns whether the end of a partition's move would delete one of the `last_copies`.
    pub fn move_deletes_last_copy(&self, log: LogId, last_copies: &LastCopies) -> bool {
        let deleted =
            |partition: &Partition| partition.dropped_last_copy(log, &Vec::from_iter(partition.target()), last_copies);
        self.partition(log.topic, log.partition).and_then(deleted).is_some()
    }

    /// Returns whether a proposal of the leader would end such a move. While the `last_copies` are unknown, any tiered partition may have one.
    pub fn proposal_deletes_last_copy(
        &self,
        log: LogId,
        proposal: &Proposal,
        last_copies: Option<&LastCopies>,
    ) -> bool {
        // A leader that recovers has to propose before it serves.
        let partition = self.partition(log.topic, log.partition).filter(|it| it.moving.is_some() && !it.recovering);
        let ends_move = |it: &Partition| alter(self, it, it.leader, proposal).is_ok_and(|after| after.moving.is_none());
        partition.is_some_and(ends_move)
            && last_copies.map_or(self.tier().log(log).is_some(), |copies| self.move_deletes_last_copy(log, copies))
    }

    /// Returns each report that would end a move now. The time grows with all partitions.
    pub fn awaited_verifications(&self) -> impl Iterator<Item = Verified> {
        self.partitions().filter(|(_, partition)| partition.awaits_verification()).flat_map(|(log, partition)| {
            partition.target().map(move |broker| Verified { log, broker, partition_epoch: partition.partition_epoch })
        })
    }
}

impl Controller {
    /// Ends the moves that have waited for these reports.
    pub fn end_verified_moves(&self, reports: impl IntoIterator<Item = Verified>) -> Decision<()> {
        let record = |Verified { log, broker, partition_epoch }| {
            let is_meant = |held: &&Partition| held.partition_epoch == partition_epoch && held.is_verified_by(broker);
            let mut edit = Edit::of(self.image.partition(log.topic, log.partition).filter(is_meant)?);
            edit.note_verified();
            Some((log, edit.into_record(log)?))
        };
        let records: BTreeMap<_, _> = reports.into_iter().filter_map(record).collect();
        Decision { records: records.into_values().collect(), reply: () }
    }
}
