//! Finds the changes that replace a running leader, which has to [drain](crate::partition::leader::Drain) first.

use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::metadata::alter_partition::alter_with;
use crate::metadata::record::{NO_LEADER, Record};
use crate::metadata::{Image, Partition};
use crate::partition::leader::Proposal;

/// A leadership that is to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Handover {
    pub leader: BrokerId,
    pub log: LogId,
    pub leader_epoch: LeaderEpoch,
}

impl Image {
    /// Returns the leaderships of active brokers that these records end.
    pub fn handovers(&self, records: &[Record]) -> impl Iterator<Item = Handover> {
        records.iter().filter_map(|record| {
            let Record::PartitionChange(change) = record else { return None };
            let Partition { leader, leader_epoch, .. } = *self.partition(change.topic_id, change.partition)?;
            let log = LogId { topic: change.topic_id, partition: change.partition };
            (change.leader != leader && self.is_active(leader)).then_some(Handover { leader, log, leader_epoch })
        })
    }
}

impl Partition {
    /// Returns whether its leader's proposal lets another replica lead: it ends a move, or gives up the voters for a successor.
    pub fn is_handed_over_by(&self, proposal: &Proposal) -> bool {
        let standing = |id| proposal.in_sync.iter().find(|(member, _)| *member == id).map(|(_, epoch)| (*epoch, true));
        alter_with(standing, self, self.leader, proposal)
            .is_ok_and(|after| ![self.leader, NO_LEADER].contains(&after.leader))
    }
}
