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
use crate::metadata::quorum::VoterChange;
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

    /// Returns whether the end of a partition's move would delete one of the `last_copies`. While they are unknown, any tiered partition may have one.
    pub fn move_deletes_last_copy(&self, log: LogId, last_copies: Option<&LastCopies>) -> bool {
        let Some(copies) = last_copies else { return self.tier().log(log).is_some() };
        let deleted = |it: &Partition| it.dropped_last_copy(log, &Vec::from_iter(it.target()), copies);
        self.partition(log.topic, log.partition).and_then(deleted).is_some()
    }

    /// Returns as much of a leader's proposal as ends no such move. A slow follower can leave while the voters stay, which holds the move.
    pub fn proposal_that_keeps_last_copies(
        &self,
        log: LogId,
        proposal: Proposal,
        last_copies: Option<&LastCopies>,
    ) -> Option<Proposal> {
        let moving = self.partition(log.topic, log.partition).filter(|it| it.moving.is_some());
        let Some(partition) = moving.filter(|_| self.move_deletes_last_copy(log, last_copies)) else {
            return Some(proposal);
        };
        let ends_move =
            |it: &Proposal| alter(self, partition, partition.leader, it).is_ok_and(|it| it.moving.is_none());
        if !ends_move(&proposal) {
            return Some(proposal);
        }
        let shrinks = proposal.in_sync.len() < partition.in_sync.len();
        Some(Proposal { voters: VoterChange::Keep, ..proposal }).filter(|kept| shrinks && !ends_move(kept))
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
