//! A leader's part in a planned handover. The rules are in [`Drain`](chronik_state::partition::leader::Drain).

use std::sync::atomic::Ordering;

use chronik_runtime::clock::steady_ms;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::leader::Drained;

use super::Partition;
use super::lead::NotCommitted;
use super::role::Role;

impl Partition {
    /// Returns whether appended records may be acknowledged without the followers, and notes that they are. Otherwise their
    /// answer waits for [`Partition::survives_handover`].
    pub fn acknowledge_alone(&self, end_offset: Offset) -> bool {
        let Some(link) = self.link.get() else { return true };
        let mut drain = link.drain.lock();
        !link.queue.is_stopping.load(Ordering::SeqCst) && drain.acknowledge_alone(end_offset, steady_ms)
    }

    /// As [`Partition::committed`], for records with acks=1 of a leader that drains. They need no minimum of replicas.
    pub fn survives_handover(&self, end_offset: Offset, leader_epoch: LeaderEpoch) -> Option<Result<(), NotCommitted>> {
        let mut role = self.role.lock();
        let is_led = self.is_led_since(&role, leader_epoch);
        match &mut *role {
            Role::Leader(leader) if is_led => leader.survives_handover(end_offset, steady_ms()).then_some(Ok(())),
            _ => Some(Err(NotCommitted::NotLeader)),
        }
    }

    /// Begins or continues to drain, if this node leads. `next_in_sync` is the set that the leader proposes with the handover.
    pub fn drain(&self, next_in_sync: Option<&[BrokerId]>) -> Drained {
        // A follower holds its role while it truncates, and the caller may be an event loop.
        let Some(mut role) = self.role.try_lock_for(std::time::Duration::from_millis(1)) else {
            return Drained::Copying;
        };
        match (&mut *role, self.link.get()) {
            (Role::Leader(leader), Some(link)) => link.drain.lock().advance(leader, next_in_sync, steady_ms()),
            _ => Drained::Done,
        }
    }
}
