//! Replicas whose disk has failed on a node that runs on (KIP-112, KIP-858).
//!
//! ```text
//!            Fail                         Release: another replica leads
//!   online ───────▶ offline, a candidate ───────────────────────────────▶ offline, of no weight
//!     ▲                    │ Return: its disk is back                        │ Return: empty, on another disk
//!     └────────────────────┴─────────────────────────────────────────────────┘
//! ```
//! For its partition, the failure is a crash with a torn log: a disk that fails may have lost its last writes.
//! *Close* takes a replica offline as a clean stop would, for its move to another disk. Its disk can still fail afterwards.

use alloc::collections::BTreeMap;

use crate::ids::{BrokerId, LogId};
use crate::metadata::elect::Edit;
use crate::metadata::record::NO_LEADER;
use crate::metadata::{Controller, Decision, Image, MetadataError, Partition};
use crate::rule::{Rule, upheld};

/// A node's request for one of its replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaChange {
    pub log: LogId,
    /// The request holds only for this version of the partition, so a late one changes nothing.
    pub partition_epoch: i32,
    pub event: ReplicaEvent,
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaEvent {
    Fail = 1,
    Release = 2,
    Return = 3,
    /// Travels as a failure with a mark, which versions up to 0.20.5 skip.
    Close = 4,
}

impl ReplicaEvent {
    /// Returns whether the replica has ended its role, and the metadata does not know that yet.
    pub fn takes_offline(self) -> bool {
        matches!(self, ReplicaEvent::Fail | ReplicaEvent::Close)
    }
}

impl Image {
    /// Returns whether the broker is active, and has the disk of its replica of the partition.
    pub fn is_online(&self, partition: &Partition, broker: BrokerId) -> bool {
        self.is_active(broker) && !partition.is_offline(broker)
    }
}

impl Partition {
    pub(crate) fn is_offline(&self, broker: BrokerId) -> bool {
        self.offline.contains(&broker) && upheld(Rule::ElectionsSkipOfflineReplicas)
    }

    /// Returns whether an election would take this replica's log for evidence of the committed records.
    pub fn relies_on(&self, broker: BrokerId) -> bool {
        self.in_sync.contains(&broker) || self.is_candidate(broker) || self.is_voter(broker)
    }

    /// Returns whether an election would take a replica's log for whole beside other copies. A failure of its disk ends that.
    pub(crate) fn trusts_end_of(&self, broker: BrokerId) -> bool {
        let is_member = self.voters().is_some_and(|voters| voters.members.contains(&broker));
        (is_member || self.eligible_leaders.contains(&broker)) && !self.is_only_on(broker)
    }

    /// Returns whether an offline replica has weight, and the partition can do without it.
    pub(crate) fn can_release(&self, broker: BrokerId) -> bool {
        let has_source = ![NO_LEADER, broker].contains(&self.leader) || !upheld(Rule::LastCopiesAwaitTheirDisk);
        // With fewer voters, no clean election could follow a crash of the leader.
        let others = self.replicas.iter().filter(|id| **id != broker && self.is_voter(**id)).count();
        let can_elect = self.voters().is_none_or(|voters| others >= voters.reports_needed);
        self.offline.contains(&broker) && self.relies_on(broker) && has_source && can_elect
    }

    /// Returns whether an operator's unclean election has chosen this offline replica, which then starts empty.
    pub(crate) fn is_given_up_on(&self, broker: BrokerId) -> bool {
        let is_unclean = self.recovering && self.unclean_epoch == self.leader_epoch;
        self.leader == broker && self.offline.contains(&broker) && is_unclean
    }
}

impl Controller {
    /// Carries out a node's requests for its replicas. The node learns the results from the metadata.
    pub fn change_replicas(
        &self,
        id: BrokerId,
        epoch: i64,
        changes: &[ReplicaChange],
    ) -> Decision<Result<(), MetadataError>> {
        if let Err(error) = self.check_broker(id, epoch) {
            return Decision::refuse(error);
        }
        let is_active = |other| self.image.is_active(other);
        let record = |&ReplicaChange { log, partition_epoch, event }: &ReplicaChange| {
            let is_meant = |held: &&Partition| held.partition_epoch == partition_epoch && held.replicas.contains(&id);
            let partition = self.image.partition(log.topic, log.partition).filter(is_meant)?;
            let mut edit = Edit::of(partition);
            match event {
                ReplicaEvent::Fail | ReplicaEvent::Close if self.image.is_level_11() => {
                    let is_whole = event == ReplicaEvent::Close && upheld(Rule::ClosedReplicasStayWhole);
                    edit.take_offline(id, is_whole, is_active);
                }
                ReplicaEvent::Release if partition.can_release(id) => edit.release(id),
                ReplicaEvent::Return => edit.bring_online(id, is_active),
                ReplicaEvent::Fail | ReplicaEvent::Close | ReplicaEvent::Release => {}
            }
            Some((log, edit.into_record(log)?))
        };
        let records: BTreeMap<_, _> = changes.iter().filter_map(record).collect();
        Decision { records: records.into_values().collect(), reply: Ok(()) }
    }
}
