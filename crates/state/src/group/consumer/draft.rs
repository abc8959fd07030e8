//! A decision in the making, and the steps that all requests share.
//!
//! Each step sees the records of the steps before it. The draft undoes them when it is dropped, so the group changes
//! only when the log has accepted the whole decision.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::group::ConsumerGroup;
use super::message::Context;
use super::record::{ConsumerRecord, Current, GroupEpoch, Member, TargetEpoch};
use crate::group::kind::Kind;
use crate::group::timers::Timers;
use crate::group::topics::{Assignment, metadata_hash};
use crate::group::{Group, GroupError, GroupRecord, Groups, Refusal};
use crate::ids::TimestampMs;

pub(super) struct Draft<'a> {
    pub(super) group_id: &'a str,
    pub(super) group: &'a mut ConsumerGroup,
    pub(super) timers: &'a mut Timers,
    pub(super) now: TimestampMs,
    batch_bytes_max: usize,
    change: Change,
    records: Vec<GroupRecord>,
    undo: Vec<ConsumerRecord>,
}

/// The effect of the steps so far on the target assignment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    None,
    /// The next target may wait for the assignment interval.
    Members,
    /// The target may hold topics that a member no longer subscribes to.
    Subscription,
}

impl Groups {
    /// Runs `steps` on the consumer group, or on a new one, and returns their result with the records to append.
    pub(super) fn draft<T>(
        &mut self,
        group_id: &str,
        now: TimestampMs,
        steps: impl FnOnce(&mut Draft<'_>) -> T,
    ) -> (T, Vec<GroupRecord>) {
        let mut new = ConsumerGroup::default();
        let group = match self.groups.get_mut(group_id) {
            Some(Group::Consumer(group)) => group.as_mut(),
            _ => &mut new,
        };
        let (timers, batch_bytes_max) = (&mut self.timers, self.config.batch_bytes_max);
        let mut draft = Draft {
            group_id,
            group,
            timers,
            now,
            batch_bytes_max,
            change: Change::None,
            records: Vec::new(),
            undo: Vec::new(),
        };
        (steps(&mut draft), core::mem::take(&mut draft.records))
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        while let Some(record) = self.undo.pop() {
            self.group.apply(record);
        }
    }
}

impl Draft<'_> {
    pub(super) fn write(&mut self, record: ConsumerRecord) {
        self.undo.push(self.group.apply(record.clone()));
        self.records.push(record.of_group(self.group_id));
    }

    pub(super) fn write_current(&mut self, member_id: &str, current: Current) {
        self.write(ConsumerRecord::Current(member_id.into(), Some(Arc::new(current))));
    }

    /// Adds or updates a member.
    pub(super) fn put_member(&mut self, member_id: &str, member: Member, context: &Context) -> Result<(), Refusal> {
        let former = self.group.members.get(member_id).cloned();
        let size_max = context.settings.size_max;
        let change = match former.as_deref() {
            Some(former) if *former == member => return Ok(()),
            Some(former) if former.topics != member.topics || former.pattern != member.pattern => Change::Subscription,
            Some(former) if former.assignor == member.assignor => Change::None,
            None if self.group.members.len() >= size_max => {
                let message =
                    format!("The group already has {size_max} members, the limit of group.consumer.max.size.");
                return Err(GroupError::GroupMaxSizeReached.because(message));
            }
            _ => Change::Members,
        };
        if member.bytes() > self.batch_bytes_max {
            let message = format!("The subscription is larger than {} bytes.", self.batch_bytes_max);
            return Err(GroupError::InvalidRequest.because(message));
        }
        self.change = self.change.max(change);
        self.write(ConsumerRecord::Member(member_id.into(), Some(Arc::new(member))));
        if let Some(former) = former {
            self.release_pattern(&former.pattern);
        }
        Ok(())
    }

    /// Gives the place and the partitions of a static member to its next incarnation. No other member notices.
    pub(super) fn replace_member(&mut self, old_id: &str, new_id: &str) -> Result<(), Refusal> {
        if self.group.members.contains_key(new_id) {
            return Err(
                GroupError::InvalidRequest.because("The member ID and the instance ID belong to different members.")
            );
        }
        let (member, target) = (self.group.members.get(old_id).cloned(), self.group.targets.get(old_id).cloned());
        let current = Current { epoch: 0, previous_epoch: 0, ..self.group.current(old_id).clone() };
        ConsumerRecord::member_tombstones(old_id).into_iter().for_each(|record| self.write(record));
        self.write(ConsumerRecord::Member(new_id.into(), member));
        self.write(ConsumerRecord::Target(new_id.into(), target));
        self.write_current(new_id, current);
        Ok(())
    }

    /// Removes a member and frees its partitions. The next heartbeat of another member assigns them.
    pub(super) fn remove_member(&mut self, member_id: &str) {
        let Some(member) = self.group.members.get(member_id).cloned() else { return };
        ConsumerRecord::member_tombstones(member_id).into_iter().for_each(|record| self.write(record));
        self.release_pattern(&member.pattern);
        self.bump_epoch(self.group.epoch.map_or(0, |value| value.metadata_hash));
        if self.group.members.is_empty() {
            // The empty assignment is complete, and its timestamp starts the retention of the offsets.
            self.complete_target();
        }
    }

    /// Notes that a pattern matches other topics than before.
    pub(super) fn pattern_changed(&mut self) {
        self.change = self.change.max(Change::Members);
    }

    /// Brings the group epoch and the target assignment up to date with the members and the topics.
    pub(super) fn refresh(&mut self, context: &Context) {
        let hash = metadata_hash(&context.image, self.group.subscribed.keys().map(String::as_str));
        if self.change != Change::None || self.group.epoch.is_none_or(|value| value.metadata_hash != hash) {
            self.bump_epoch(hash);
        }
        if self.group.epoch() > self.group.assignment_epoch() && self.is_assignment_due(context) {
            for (member_id, target) in self.group.changed_targets(context) {
                self.write(ConsumerRecord::Target(member_id, Some(Arc::new(target))));
            }
            self.complete_target();
        }
    }

    /// Moves a member one step towards its target. Returns whether its assigned partitions changed.
    pub(super) fn reconcile(&mut self, member_id: &str, owned: Option<&Assignment>) -> bool {
        let Some(next) = self.group.next_step(member_id, owned) else { return false };
        let has_changed = !next.assigned.keys().eq(self.group.current(member_id).assigned.keys());
        self.write_current(member_id, next);
        has_changed
    }

    /// Members that join within the assignment interval share one run of the assignor (KIP-1263).
    fn is_assignment_due(&self, context: &Context) -> bool {
        let last_ms = self.group.target_epoch.map_or(0, |target| target.timestamp_ms);
        // The clock of the previous coordinator may have been ahead.
        let has_waited = self.now.abs_diff(last_ms) >= context.settings.assignment_interval_ms.unsigned_abs().into();
        has_waited || last_ms == 0 || self.change == Change::Subscription || self.group.members.len() == 1
    }

    fn complete_target(&mut self) {
        let target = TargetEpoch { epoch: self.group.epoch(), timestamp_ms: self.now };
        self.write(ConsumerRecord::TargetEpoch(Some(target)));
    }

    fn bump_epoch(&mut self, metadata_hash: i64) {
        self.write(ConsumerRecord::Epoch(Some(GroupEpoch {
            epoch: self.group.epoch().saturating_add(1),
            metadata_hash,
        })));
    }

    fn release_pattern(&mut self, pattern: &str) {
        if self.group.patterns.contains_key(pattern)
            && self.group.members.values().all(|member| member.pattern != pattern)
        {
            self.write(ConsumerRecord::Pattern(pattern.into(), None));
        }
    }
}
