//! A leader asks for another in-sync set (AlterPartition; the order of checks is that of Kafka's
//! `ReplicationControlManager.validateAlterPartitionData`).

use alloc::vec::Vec;

use crate::ids::{BrokerId, PartitionIndex, TopicId};
use crate::metadata::elect::Edit;
use crate::metadata::image::{Image, Partition};
use crate::metadata::quorum::VoterChange;
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision, MetadataError};
use crate::partition::leader::{Outcome, Proposal};
use crate::rule::{Rule, upheld};

/// What one broker asks for the partitions that it leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterPartitions {
    /// Who asks.
    pub broker_id: BrokerId,
    /// Which incarnation of it.
    pub broker_epoch: i64,
    /// Each for itself.
    pub proposals: Vec<(TopicId, PartitionIndex, Proposal)>,
}

/// Why a proposal is not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AlterError {
    /// UNKNOWN_TOPIC_ID: it is gone, or was created anew.
    #[error("no such partition")]
    UnknownPartition,
    /// NOT_CONTROLLER: the asker knows of a later record than the one who is asked, whose metadata is behind.
    #[error("the metadata here is behind the asker's")]
    Behind,
    /// FENCED_LEADER_EPOCH: somebody else leads by now.
    #[error("the leader epoch is over")]
    FencedLeaderEpoch,
    /// INVALID_REQUEST: it never led, or leaves itself out.
    #[error("not a proposal of the leader, or not of replicas")]
    Invalid,
    /// INVALID_UPDATE_VERSION: the record has changed since.
    #[error("the partition epoch is over")]
    InvalidUpdateVersion,
    /// INELIGIBLE_REPLICA: somebody in the set is fenced, on its way out, or another incarnation.
    #[error("broker {0} may not be in sync")]
    IneligibleReplica(BrokerId),
}

impl AlterError {
    /// What the leader makes of it; none if it has to ask again.
    pub fn outcome(self) -> Option<Outcome> {
        match self {
            AlterError::UnknownPartition | AlterError::FencedLeaderEpoch | AlterError::InvalidUpdateVersion => {
                Some(Outcome::Outdated)
            }
            AlterError::Invalid | AlterError::IneligibleReplica(_) => Some(Outcome::Refused),
            AlterError::Behind => None,
        }
    }
}

/// What the leader makes of an answer, where the record that was agreed on comes to it as to everybody: with the metadata.
pub fn outcome_of(answer: &Result<Partition, AlterError>) -> Option<Outcome> {
    match answer {
        Ok(_) => Some(Outcome::Outdated),
        Err(error) => error.outcome(),
    }
}

impl Controller {
    /// Decides upon proposals. Each is answered with the partition as it is then.
    pub fn alter_partitions(
        &self,
        command: &AlterPartitions,
    ) -> Decision<Result<Vec<Result<Partition, AlterError>>, MetadataError>> {
        if let Err(error) = self.check_broker(command.broker_id, command.broker_epoch) {
            return Decision::refuse(error);
        }
        let mut records = Vec::new();
        let mut replies = Vec::with_capacity(command.proposals.len());
        for (topic_id, index, proposal) in &command.proposals {
            let reply = match self.image.partition(*topic_id, *index) {
                None => Err(AlterError::UnknownPartition),
                Some(partition) => alter(&self.image, partition, command.broker_id, proposal),
            };
            if let Ok(altered) = &reply
                && let Some(partition) = self.image.partition(*topic_id, *index).filter(|partition| *partition != altered)
            {
                records.push(Record::PartitionChange(partition.change_to(altered, *topic_id, *index)));
            }
            replies.push(reply);
        }
        Decision { records, reply: Ok(replies) }
    }
}

/// The partition after a proposal, if that may be. One that completes a move may have another leader than the one who asked.
pub(crate) fn alter(
    image: &Image,
    partition: &Partition,
    broker_id: BrokerId,
    proposal: &Proposal,
) -> Result<Partition, AlterError> {
    let standing = |id: BrokerId| image.broker(id).map(|broker| (broker.epoch, broker.may_lead()));
    alter_with(standing, partition, broker_id, proposal)
}

/// The same, where brokers are known by a function: epoch, and whether it may be in sync.
pub fn alter_with(
    standing: impl Fn(BrokerId) -> Option<(i64, bool)>,
    partition: &Partition,
    broker_id: BrokerId,
    proposal: &Proposal,
) -> Result<Partition, AlterError> {
    let members: Vec<BrokerId> = proposal.in_sync.iter().map(|(id, _)| *id).collect();
    if proposal.leader_epoch > partition.leader_epoch || proposal.partition_epoch > partition.partition_epoch {
        return Err(AlterError::Behind);
    }
    if proposal.leader_epoch < partition.leader_epoch && upheld(Rule::UponTheVersionKnown) {
        return Err(AlterError::FencedLeaderEpoch);
    }
    if partition.leader != broker_id && upheld(Rule::OnlyTheLeaderProposes) {
        return Err(AlterError::Invalid);
    }
    if proposal.partition_epoch < partition.partition_epoch && upheld(Rule::UponTheVersionKnown) {
        return Err(AlterError::InvalidUpdateVersion);
    }
    let are_replicas = members.contains(&partition.leader) && members.iter().all(|id| partition.replicas.contains(id));
    if !are_replicas && upheld(Rule::InSyncAreReplicas) {
        return Err(AlterError::Invalid);
    }
    if !are_valid_voters(partition, &members, &proposal.voters) {
        return Err(AlterError::Invalid);
    }
    for (id, epoch) in &proposal.in_sync {
        let Some((registered, is_eligible)) = standing(*id) else { return Err(AlterError::IneligibleReplica(*id)) };
        let is_registered = registered == *epoch || !upheld(Rule::JoinsAsRegistered);
        if !is_registered || partition.offline.contains(id) || (!is_eligible && upheld(Rule::OnlyEligibleJoin)) {
            return Err(AlterError::IneligibleReplica(*id));
        }
    }
    let mut edit = Edit::of(partition);
    edit.set_in_sync(&members);
    edit.change_voters(&proposal.voters);
    edit.recovered();
    Ok(edit.finish().unwrap_or_else(|| partition.clone()))
}

fn are_valid_voters(partition: &Partition, in_sync: &[BrokerId], change: &VoterChange) -> bool {
    match change {
        VoterChange::Keep => true,
        VoterChange::Set { members, reports_needed } => {
            partition.quorum.is_wanted
                && members.is_sorted_by(|one, next| one < next)
                && members.contains(&partition.leader)
                && members.iter().all(|id| in_sync.contains(id) && !partition.adding().contains(id))
                && (1..=members.len()).contains(reports_needed)
                && in_sync.len() >= partition.required_in_sync()
        }
        VoterChange::Clear => in_sync.len() >= partition.required_in_sync(),
    }
}
