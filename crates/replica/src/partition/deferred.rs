//! Ends a replica's role at once, where its next role has to wait for the disk (ADR 0119).

use std::sync::Arc;

use chronik_state::ids::{BrokerId, LeaderEpoch};
use chronik_state::link::Cut;
use chronik_state::partition::leader::AgreedPartition;

use super::queue::ReplicationQueue;
use super::role::Role;
use super::{Aftermath, Assignment, Partition};

/// Whether an assignment may block its thread.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    Blocks,
    /// It has the result of the replica's last preparation, if that has failed.
    Defers(Option<FailedPreparation>),
}

/// The work before a deferred role.
pub(crate) enum RoleWait {
    /// The running step of the replica.
    Step,
    Preparation(Arc<Preparation>),
}

/// The changes of a log that an assignment needs. They give the replica no role: the assignment may be outdated by then.
pub(crate) struct Preparation {
    partition: Arc<Partition>,
    /// The leader epoch of the role that has ended.
    ended_epoch: LeaderEpoch,
    broker_id: BrokerId,
    broker_epoch: i64,
    leader: BrokerId,
    agreed: AgreedPartition,
    unclean_epoch: LeaderEpoch,
    cut: Option<Cut>,
    queue: Arc<ReplicationQueue>,
}

/// A preparation that has left work undone. The same assignment does not repeat it.
#[derive(Clone, Copy)]
pub(crate) struct FailedPreparation {
    assigned: (BrokerId, LeaderEpoch, Option<Cut>),
    /// The leader with which the replica goes on: none, unless the work was optional.
    leader: BrokerId,
}

impl Pace {
    /// Returns the leader with which the replica goes on, if the preparation for `assignment` has failed.
    pub(super) fn leader_after_failure(self, assignment: &Assignment<'_>) -> Option<BrokerId> {
        let Pace::Defers(Some(failed)) = self else { return None };
        (failed.assigned == (assignment.leader, assignment.agreed.leader_epoch, assignment.cut))
            .then_some(failed.leader)
    }
}

impl Preparation {
    /// Prepares the log, unless the replica has got a role or was retired meanwhile. It waits for the disk.
    pub(crate) fn run(&self) -> Option<FailedPreparation> {
        let Preparation { broker_id, broker_epoch, leader, unclean_epoch, cut, .. } = *self;
        let (partition, agreed, queue) = (&self.partition, self.agreed.clone(), &self.queue);
        let assignment = Assignment { broker_id, broker_epoch, leader, agreed, unclean_epoch, cut, queue };
        let mut role = partition.role.lock();
        partition.await_disk(&mut role);
        let is_due = matches!(*role, Role::Nobody { is_behind: true, .. }) && role.leader_epoch() == self.ended_epoch;
        if !is_due || !partition.prepares_at_disk(&role, &assignment) {
            return None;
        }
        let (next_leader, restarted) = partition.without_role(&mut role, || partition.prepare_log(&assignment, false));
        if let Role::Nobody { durable_end_offset, .. } = &mut *role {
            *durable_end_offset = restarted.unwrap_or(partition.log.log_end_offset().min(*durable_end_offset));
        }
        let failed = FailedPreparation { assigned: (leader, self.agreed.leader_epoch, cut), leader: next_leader };
        partition.prepares_at_disk(&role, &assignment).then_some(failed)
    }
}

impl Partition {
    /// As [`Partition::retire`]. If a step is running, it only ends the role, and returns false.
    pub(crate) fn try_retire(self: &Arc<Self>) -> bool {
        let mut role = self.role.lock();
        let is_free = !role.is_at_disk();
        if is_free {
            role.retire();
        } else {
            role.end();
        }
        drop(role);
        self.finish(Aftermath { wake: true, ready: true, propose: None });
        is_free
    }

    /// Returns whether the replica runs a step at the disk.
    pub(crate) fn has_step(&self) -> bool {
        self.role.lock().is_at_disk()
    }

    /// Blocks until that step has ended.
    pub(crate) fn await_step(&self) {
        self.await_disk(&mut self.role.lock());
    }

    /// Runs `step` as a step of this follower.
    #[cfg(test)]
    pub(crate) fn run_step(&self, step: impl FnOnce()) {
        self.without_role(&mut self.role.lock(), step);
    }

    /// Ends `role` if the other role in `assignment` needs work at the disk first, and returns that work.
    pub(super) fn defer(
        self: &Arc<Self>,
        role: &mut Role,
        assignment: &Assignment<'_>,
        pace: Pace,
    ) -> Option<RoleWait> {
        if matches!(pace, Pace::Blocks) || role.leader_epoch() > assignment.agreed.leader_epoch {
            return None;
        }
        if role.is_at_disk() {
            role.end();
            return Some(RoleWait::Step);
        }
        if pace.leader_after_failure(assignment).is_some() || !self.prepares_at_disk(role, assignment) {
            return None;
        }
        role.end();
        Some(RoleWait::Preparation(Arc::new(Preparation {
            partition: Arc::clone(self),
            ended_epoch: role.leader_epoch(),
            broker_id: assignment.broker_id,
            broker_epoch: assignment.broker_epoch,
            leader: assignment.leader,
            agreed: assignment.agreed.clone(),
            unclean_epoch: assignment.unclean_epoch,
            cut: assignment.cut,
            queue: Arc::clone(assignment.queue),
        })))
    }
}
