//! Partitions are moved at an operator's word (AlterPartitionReassignments, KIP-455, KIP-860), refused in Kafka's words. What a move does to a
//! partition's record: [`Edit`].

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId, PartitionIndex};
use crate::metadata::elect::{Edit, Policy};
use crate::metadata::fitness::{DamagedReplicas, LastCopies, MAY_KEEP_ANY};
use crate::metadata::image::Partition;
use crate::metadata::record::{MoveOriginRecord, Record};
use crate::metadata::{Controller, Decision, MetadataError};

/// Where a partition is to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reassignment {
    /// The topic's name.
    pub topic: Arc<str>,
    /// Which partition.
    pub partition: PartitionIndex,
    /// Its brokers, the preferred leader first; none to call off what is under way.
    pub replicas: Option<Vec<BrokerId>>,
    /// They may be more or fewer than before (KIP-860).
    pub may_change_count: bool,
}

impl Controller {
    /// Moves partitions, or begins to: each is there once all its replicas are in sync. Answers stand in the order of the request.
    pub fn reassign_partitions(&self, wanted: &[Reassignment]) -> Decision<Vec<Result<(), MetadataError>>> {
        self.reassign_by_damage(wanted, &DamagedReplicas::new(), &LastCopies::new())
    }

    /// The same, but it refuses to keep only damaged replicas: the others are needed to mend them. Nor does it delete a last copy.
    pub fn reassign_by_damage(
        &self,
        wanted: &[Reassignment],
        damaged: &DamagedReplicas,
        last_copies: &LastCopies,
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        // Each upon what was decided before it: a partition may be named twice.
        let mut decided = self.clone();
        let mut records = Vec::new();
        let reassign = |wanted: &Reassignment| {
            if let Some(record) = decided.reassign(wanted, damaged, last_copies)? {
                // The operator's assignment replaces the one that the cluster would move it back to.
                if let Record::PartitionChange(change) = &record {
                    let log = LogId { topic: change.topic_id, partition: change.partition };
                    let forgotten = Record::MoveOrigin(MoveOriginRecord { log, replicas: Vec::new() });
                    records.extend(self.image.move_origin(log).map(|_| forgotten));
                }
                decided.apply(&record);
                records.push(record);
            }
            Ok(())
        };
        let reply = wanted.iter().map(reassign).collect();
        Decision { records, reply }
    }

    fn reassign(
        &self,
        wanted: &Reassignment,
        damaged: &DamagedReplicas,
        last_copies: &LastCopies,
    ) -> Result<Option<Record>, MetadataError> {
        let Reassignment { topic: name, partition: index, .. } = wanted;
        let unknown = MetadataError::UnknownTopicOrPartition;
        let topic = self.image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
        let partition =
            topic.partitions.get(index).ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
        let kept = wanted.replicas.clone().unwrap_or_else(|| partition.original().collect());
        let log = LogId { topic: topic.id, partition: *index };
        if let Some(id) = partition.dropped_last_copy(log, &kept, last_copies).filter(|_| !kept.is_empty()) {
            return Err(MetadataError::InvalidReplicaAssignment(format!(
                "The object store has lost records of {name}:{index}, and node {id} may have their last copy. \
                 Fix: let that node run until it has uploaded them; `cluster status` names the cause and the other ways"
            )));
        }
        if !kept.is_empty() && partition.keeps_only_damaged(log, &kept, damaged) {
            return Err(MetadataError::InvalidReplicaAssignment(format!(
                "The records of {name}:{index} are damaged on the replicas that stay, so another replica may have the only intact ones. \
                 Fix: start its node and wait for the repair; `cluster status` names the other ways"
            )));
        }
        let mut edit = Edit::of(partition);
        match &wanted.replicas {
            Some(replicas) => {
                self.check_assignment(*index, replicas, None)?;
                self.image.check_disks(replicas.iter().copied().filter(|id| !partition.replicas.contains(id)))?;
                check_count(partition, replicas, wanted.may_change_count)?;
                if let Some(team) = self.image.team_of(topic).filter(|_| replicas.len() < partition.original().count())
                {
                    team.check_replicas(name, replicas.len())?;
                }
                edit.reassign(replicas);
                if edit.is_leaderless() && self.allows_unclean_elections(topic) && !self.compares_logs() {
                    edit.elect(Policy::Unclean, |id| self.image.is_active(id));
                }
            }
            None if partition.moving.is_none() => return Err(MetadataError::NoReassignmentInProgress),
            None if !edit.call_off_move() => {
                return Err(MetadataError::InvalidReplicaAssignment(format!(
                    "Unable to revert partition assignment for {name}:{index} because it would require an unclean leader election."
                )));
            }
            None => {}
        }
        Ok(edit.finish().map(|after| Record::PartitionChange(partition.change_to(&after, topic.id, *index))))
    }
}

impl Partition {
    /// Returns whether a move to `target` would keep only damaged replicas, and delete another. Even one that a move has added may have
    /// copied the records before their damage.
    pub(super) fn keeps_only_damaged(&self, log: LogId, target: &[BrokerId], damaged: &DamagedReplicas) -> bool {
        // A new node has nothing yet. The original replicas stay until it has, but those that an earlier move was adding go at once.
        let has_new_node = target.iter().any(|id| !self.replicas.contains(id));
        let stays = |id: &&BrokerId| target.contains(id) || (has_new_node && !self.adding().contains(id));
        self.replicas.iter().filter(stays).all(|id| damaged.contains(&(log, *id)))
            && self.replicas.iter().any(|id| !stays(&id))
    }

    /// Returns whether the cancellation of its move would delete no replica that the others need.
    pub(super) fn may_return(&self, log: LogId, damaged: &DamagedReplicas, copies: &LastCopies) -> bool {
        let original = Vec::from_iter(self.original());
        !self.keeps_only_damaged(log, &original, damaged) && self.dropped_last_copy(log, &original, copies).is_none()
    }

    /// Returns a node whose last copy of tiered records a move to `target` would delete. A new replica copies what its leader keeps.
    pub(super) fn dropped_last_copy(&self, log: LogId, target: &[BrokerId], copies: &LastCopies) -> Option<BrokerId> {
        let has_new_node = target.iter().any(|id| !self.replicas.contains(id) || self.adding().contains(id));
        let from = |id: &BrokerId| copies.get(&(log, *id)).copied();
        // A replica that lags may end before the records of another.
        let staying = target.iter().filter(|id| self.in_sync.contains(id));
        let kept = staying.chain(has_new_node.then_some(&self.leader)).filter_map(from);
        let kept_from = kept.filter(|from| *from != MAY_KEEP_ANY).min();
        let is_dropped = |id: &&BrokerId| from(id).is_some_and(|own| kept_from.is_none_or(|kept| own < kept));
        self.replicas.iter().filter(|id| !target.contains(id)).find(is_dropped).copied()
    }
}

fn check_count(partition: &Partition, replicas: &[BrokerId], may_change: bool) -> Result<(), MetadataError> {
    let (before, after) = (partition.original().count(), replicas.len());
    if may_change || before == after {
        return Ok(());
    }
    Err(MetadataError::InvalidReplicationFactor(format!("The replication factor is changed from {before} to {after}")))
}
