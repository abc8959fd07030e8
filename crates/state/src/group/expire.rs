//! Offsets that nobody needs any more, and groups that have nothing left (KIP-211).

use alloc::string::String;

use super::event::{Effects, Then};
use super::kind::Kind;
use super::purge::Tombstones;
use super::record::OffsetValue;
use super::timers::Timer;
use super::{Group, Groups};
use crate::ids::TimestampMs;

impl Groups {
    /// A shard without groups has nothing to look after.
    pub(super) fn arrange_expiry(&mut self, now: TimestampMs) {
        if self.groups.is_empty() {
            self.timers.cancel(&Timer::Expiry);
        } else if !self.timers.is_scheduled(&Timer::Expiry) {
            let interval_ms = self.config.offsets_retention_check_interval_ms;
            self.timers.schedule(Timer::Expiry, now.saturating_add(interval_ms));
        }
    }

    pub(super) fn on_expiry_deadline(&mut self, now: TimestampMs, effects: &mut Effects) {
        self.arrange_expiry(now);
        self.expire(now, effects);
    }

    /// Writes the next batch of tombstones, if any are due.
    pub(super) fn expire(&mut self, now: TimestampMs, effects: &mut Effects) {
        let mut batch = self.tombstones();
        for (group_id, group) in &self.groups {
            if self.expire_group(group_id, group.kind(), now, &mut batch).is_none() {
                break;
            }
        }
        if !batch.records.is_empty() {
            effects.append(batch.records, Then::Expire);
        }
    }

    /// None if the batch is full before all is in it.
    fn expire_group(&self, group_id: &str, group: &dyn Kind, now: TimestampMs, batch: &mut Tombstones) -> Option<()> {
        let mut is_needed = !group.may_expire() || self.offsets.pending.of_group(group_id).next().is_some();
        for (topic, partitions) in self.offsets.of_group(group_id).into_iter().flatten() {
            for (partition, offset) in partitions {
                let is_pending = self.offsets.pending.contains(group_id, topic, *partition);
                if !is_pending && !group.is_subscribed_to(topic) && self.has_expired(group, &offset.value, now) {
                    batch.add_offset(group_id, topic, *partition)?;
                } else {
                    is_needed = true;
                }
            }
        }
        if is_needed { Some(()) } else { batch.add_group(group_id, group) }
    }

    fn has_expired(&self, group: &dyn Kind, offset: &OffsetValue, now: TimestampMs) -> bool {
        match (group.retention_start(offset), offset.expire_timestamp_ms) {
            (None, _) => false,
            (Some(_), Some(expires_at)) => now >= expires_at,
            (Some(start), None) => now.saturating_sub(start) >= self.config.offsets_retention_ms,
        }
    }

    pub(super) fn remove_group(&mut self, group_id: &str) {
        let Some(Group::Classic(group)) = self.groups.remove(group_id) else { return };
        let group_id = String::from(group_id);
        for member_id in group.members.into_keys().chain(group.pending_joins) {
            self.timers.cancel(&Timer::Session { group_id: group_id.clone(), member_id });
        }
        self.timers.cancel(&Timer::Join { group_id: group_id.clone() });
        self.timers.cancel(&Timer::Sync { group_id });
    }
}
