//! Moves a member from its current assignment to its target, so that no partition ever has two owners.

use super::group::ConsumerGroup;
use super::record::{Current, Held, MemberState, contains, partitions};
use crate::group::topics::Assignment;
use crate::rule::{Rule, upheld};

impl ConsumerGroup {
    /// Returns the next state of a member, or `None` if it cannot or need not move. `owned` is `None` if the member
    /// did not report its partitions.
    pub(super) fn next_step(&self, member_id: &str, owned: Option<&Assignment>) -> Option<Current> {
        let (current, target) = (self.current(member_id), self.target(member_id));
        let may_own = |held: &Held| {
            upheld(Rule::RevocationIsConfirmed) && held.keys().any(|id| owned.is_none_or(|owned| contains(owned, id)))
        };
        if self.is_reconciled(member_id) || may_own(&current.revoking) {
            return None;
        }
        let held = current.assigned.iter().map(|(id, since)| (*id, *since));
        let (mut assigned, revoking): (Held, Held) = held.partition(|(id, _)| contains(target, id));
        let previous_epoch = current.epoch;
        if may_own(&revoking) {
            return Some(Current {
                epoch: current.epoch,
                previous_epoch,
                state: MemberState::Revoking,
                assigned,
                revoking,
            });
        }
        let (epoch, mut state) = (self.assignment_epoch(), MemberState::Stable);
        for id in partitions(target).filter(|id| !current.assigned.contains_key(id)) {
            let own = usize::from(current.revoking.contains_key(&id));
            if self.holders.get(&id).is_some_and(|holders| *holders > own) && upheld(Rule::GrantedOnlyWhenFree) {
                state = MemberState::Waiting;
            } else {
                assigned.insert(id, epoch);
            }
        }
        let has_moved = (epoch, state, &assigned) != (current.epoch, current.state, &current.assigned);
        has_moved.then_some(Current { epoch, previous_epoch, state, assigned, revoking: Held::new() })
    }

    /// Returns whether a member with the epoch of its request is still the one that the group knows. The previous
    /// epoch is valid after a lost response, unless the member reports a partition that is no longer its own.
    pub(super) fn accepts_epoch(&self, member_id: &str, epoch: i32, owned: Option<&Assignment>) -> bool {
        let current = self.current(member_id);
        let is_within = |owned| partitions(owned).all(|id| current.assigned.contains_key(&id));
        epoch == current.epoch
            || (epoch < current.epoch && epoch == current.previous_epoch && owned.is_none_or(is_within))
            || !upheld(Rule::OldMemberEpochIsFenced)
    }
}
