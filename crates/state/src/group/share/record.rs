//! The records of a share group in `__consumer_offsets`, and their effect on the group.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use crate::group::topics::Assignment;
use crate::group::{Group, Groups};
use crate::ids::TimestampMs;

/// One record of a share group. The string is a member id; `None` is a tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShareRecord {
    /// Its tombstone removes the group.
    Epoch(Option<GroupEpoch>),
    TargetEpoch(Option<TargetEpoch>),
    Member(String, Option<ShareMember>),
    Target(String, Option<Assignment>),
    Current(String, Option<CurrentAssignment>),
}

/// Advances when members, subscriptions or subscribed topics change.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct GroupEpoch {
    pub epoch: i32,
    pub metadata_hash: i64,
}

/// The group epoch for which the target assignment was computed, and when.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct TargetEpoch {
    pub epoch: i32,
    pub timestamp_ms: TimestampMs,
}

/// A member and its subscription.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ShareMember {
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topics: BTreeSet<String>,
}

/// The epoch and the partitions that a member was last sent.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct CurrentAssignment {
    pub epoch: i32,
    /// Still valid, because the response with `epoch` may have been lost.
    pub previous_epoch: i32,
    pub partitions: Assignment,
}

impl ShareRecord {
    pub(super) fn member_tombstones(member_id: &str) -> [ShareRecord; 3] {
        [
            Self::Current(member_id.into(), None),
            Self::Target(member_id.into(), None),
            Self::Member(member_id.into(), None),
        ]
    }

    pub(in crate::group) fn is_tombstone(&self) -> bool {
        use ShareRecord::*;
        matches!(self, Epoch(None) | TargetEpoch(None) | Member(_, None) | Target(_, None) | Current(_, None))
    }

    /// Returns the approximate size of the fields of variable length.
    pub(in crate::group) fn bytes(&self) -> usize {
        let assigned = |topics: &Assignment| topics.values().map(|partitions| 20 + 4 * partitions.len()).sum::<usize>();
        let described = |member: &ShareMember| {
            let texts = member.topics.iter().chain(&member.rack_id).chain([&member.client_id, &member.client_host]);
            texts.map(|text| 2 + text.len()).sum::<usize>()
        };
        match self {
            Self::Epoch(_) | Self::TargetEpoch(_) => 0,
            Self::Member(id, member) => id.len() + member.as_ref().map_or(0, described),
            Self::Target(id, target) => id.len() + target.as_ref().map_or(0, assigned),
            Self::Current(id, current) => {
                id.len() + current.as_ref().map_or(0, |current| assigned(&current.partitions))
            }
        }
    }
}

impl Groups {
    pub(in crate::group) fn apply_share(&mut self, group_id: &str, record: &ShareRecord) {
        if !record.is_tombstone() && !matches!(self.groups.get(group_id), Some(Group::Share(_))) {
            self.groups.insert(group_id.into(), Group::Share(Box::default()));
        }
        let Some(Group::Share(group)) = self.groups.get_mut(group_id) else { return };
        match record {
            ShareRecord::Epoch(None) => self.remove_group(group_id),
            ShareRecord::Epoch(Some(epoch)) => group.epoch = *epoch,
            ShareRecord::TargetEpoch(epoch) => group.target_epoch = epoch.unwrap_or_default(),
            ShareRecord::Member(id, member) => put(&mut group.members, id, member.as_ref()),
            ShareRecord::Target(id, target) => put(&mut group.targets, id, target.as_ref()),
            ShareRecord::Current(id, current) => put(&mut group.current, id, current.as_ref()),
        }
        if let ShareRecord::Member(member_id, None) = record {
            self.timers.cancel(&super::heartbeat::session_timer(group_id, member_id));
        }
    }
}

fn put<T: Clone>(values: &mut BTreeMap<String, T>, member_id: &str, value: Option<&T>) {
    match value {
        Some(value) => values.insert(member_id.into(), value.clone()),
        None => values.remove(member_id),
    };
}
