//! Removes members that are silent or do not follow a rebalance. Timeouts are not stored: a new coordinator restarts them.

use alloc::vec::Vec;

use super::draft::Draft;
use super::record::MemberState;
use crate::group::timers::Timer;
use crate::group::{Effects, Group, Groups};
use crate::ids::TimestampMs;

/// The pause before a removal that the log refused is tried again.
const RETRY_MS: i32 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::group) enum Timeout {
    /// For the next heartbeat.
    Session,
    /// For a revocation, or for the JoinGroup or SyncGroup of a classic member.
    Rebalance,
}

impl Timeout {
    pub(super) fn of(self, group_id: &str, member_id: &str) -> Timer {
        Timer::Consumer { group_id: group_id.into(), member_id: member_id.into(), timeout: self }
    }
}

impl Groups {
    /// Starts the timeouts of all members of consumer groups, after [`Groups::on_loaded`]. `session_timeout_ms`
    /// returns the setting of a group.
    pub fn resume_consumer_groups(&mut self, session_timeout_ms: &dyn Fn(&str) -> i32, now: TimestampMs) {
        let is_live = |group: &Group| matches!(group, Group::Consumer(group) if !group.members.is_empty());
        let live: Vec<_> = self.groups.iter().filter(|(_, group)| is_live(group)).map(|(id, _)| id.clone()).collect();
        for group_id in &live {
            self.draft(group_id, now, |draft| draft.resume(session_timeout_ms(group_id)));
        }
    }

    pub(in crate::group) fn on_consumer_timeout(
        &mut self,
        group_id: &str,
        member_id: &str,
        timeout: Timeout,
        now: TimestampMs,
        effects: &mut Effects,
    ) {
        let ((), records) = self.draft(group_id, now, |draft| {
            // The log may have refused the decision that started the timeout.
            let Some(member) = draft.group.members.get(member_id) else { return };
            let is_late = member.classic.is_some() || draft.group.current(member_id).state == MemberState::Revoking;
            if timeout == Timeout::Session || is_late {
                draft.restart(timeout, member_id, RETRY_MS);
                draft.remove_member(member_id);
            }
        });
        effects.apply(records);
    }

    pub(super) fn cancel_consumer_timeouts(&mut self, group_id: &str, member_id: &str) {
        for timeout in [Timeout::Session, Timeout::Rebalance] {
            self.timers.cancel(&timeout.of(group_id, member_id));
        }
    }
}

impl Draft<'_> {
    /// Starts the timeouts of all members of a group that was loaded or converted.
    pub(super) fn resume(&mut self, session_timeout_ms: i32) {
        for (member_id, member) in self.group.members.clone() {
            let timeout_ms = member.classic.as_ref().map_or(session_timeout_ms, |classic| classic.session_timeout_ms);
            self.restart(Timeout::Session, &member_id, timeout_ms);
            if self.group.current(&member_id).state == MemberState::Revoking {
                self.restart(Timeout::Rebalance, &member_id, member.rebalance_timeout_ms);
            } else {
                self.cancel(Timeout::Rebalance, &member_id);
            }
        }
    }

    pub(super) fn restart(&mut self, timeout: Timeout, member_id: &str, timeout_ms: i32) {
        self.timers.schedule(timeout.of(self.group_id, member_id), self.now.saturating_add(timeout_ms.into()));
    }

    /// Starts a timeout unless it runs already.
    pub(super) fn start(&mut self, timeout: Timeout, member_id: &str, timeout_ms: i32) {
        if !self.timers.is_scheduled(&timeout.of(self.group_id, member_id)) {
            self.restart(timeout, member_id, timeout_ms);
        }
    }

    pub(super) fn cancel(&mut self, timeout: Timeout, member_id: &str) {
        self.timers.cancel(&timeout.of(self.group_id, member_id));
    }
}
