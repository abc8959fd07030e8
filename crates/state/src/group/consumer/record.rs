//! The records of a consumer group, with the content of Kafka's `ConsumerGroup*Key` and `ConsumerGroup*Value`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::group::topics::Assignment;
use crate::group::{GroupRecord, Protocol};
use crate::ids::{LogId, TimestampMs};

/// One record of a group. The string is the rest of its key, and `None` is a tombstone. The group shares the values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConsumerRecord {
    /// Its tombstone removes the group.
    Epoch(Option<GroupEpoch>),
    TargetEpoch(Option<TargetEpoch>),
    /// By member ID.
    Member(String, Option<Arc<Member>>),
    /// By member ID.
    Target(String, Option<Arc<Assignment>>),
    /// By member ID.
    Current(String, Option<Arc<Current>>),
    /// By pattern.
    Pattern(String, Option<Arc<PatternTopics>>),
}

/// `ConsumerGroupMetadataValue`
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupEpoch {
    pub epoch: i32,
    /// Of the subscribed topics.
    pub metadata_hash: i64,
}

/// `ConsumerGroupTargetAssignmentMetadataValue`
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TargetEpoch {
    pub epoch: i32,
    /// When the assignor ran; 0 if it has not.
    pub timestamp_ms: TimestampMs,
}

/// `ConsumerGroupMemberMetadataValue`
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Member {
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topics: Arc<BTreeSet<String>>,
    /// Empty if the member has no pattern.
    pub pattern: String,
    pub rebalance_timeout_ms: i32,
    pub assignor: Option<String>,
    /// Present if the member uses JoinGroup, SyncGroup and Heartbeat.
    pub classic: Option<ClassicMember>,
}

/// The JoinGroup fields that a conversion to a classic group needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClassicMember {
    pub session_timeout_ms: i32,
    pub protocols: Vec<Protocol>,
}

/// Partitions, each with the member epoch in which the member got it (KIP-1251).
pub type Held = BTreeMap<LogId, i32>;

/// `ConsumerGroupCurrentMemberAssignmentValue`
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Current {
    pub epoch: i32,
    /// The epoch that the member still has if the last response was lost.
    pub previous_epoch: i32,
    pub state: MemberState,
    pub assigned: Held,
    /// The member must give these up, and has not confirmed that yet.
    pub revoking: Held,
}

/// The progress of a member towards its target. The numbers are stored.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum MemberState {
    /// The member has the target of its epoch.
    #[default]
    Stable = 0,
    /// The member must revoke partitions before it gets the next epoch.
    Revoking = 1,
    /// Other members still hold partitions of the target.
    Waiting = 2,
}

/// `ConsumerGroupRegularExpressionValue`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PatternTopics {
    pub topics: BTreeSet<String>,
    /// Identifies the metadata that was searched.
    pub version: i64,
    pub timestamp_ms: TimestampMs,
}

/// The bytes of a topic ID and the lengths that follow it.
const TOPIC_BYTES: usize = 24;

impl ConsumerRecord {
    pub(in crate::group) fn is_tombstone(&self) -> bool {
        use ConsumerRecord::*;
        matches!(
            self,
            Epoch(None) | TargetEpoch(None) | Member(_, None) | Target(_, None) | Current(_, None) | Pattern(_, None)
        )
    }

    /// Returns about the size of the fields of variable length.
    pub(in crate::group) fn bytes(&self) -> usize {
        let of_target =
            |target: &Assignment| target.values().map(|partitions| TOPIC_BYTES + 4 * partitions.len()).sum();
        let of_current = |current: &Current| held_bytes(&current.assigned) + held_bytes(&current.revoking);
        match self {
            Self::Epoch(_) | Self::TargetEpoch(_) => 0,
            Self::Member(key, value) => key.len() + value.as_deref().map_or(0, Member::bytes),
            Self::Target(key, value) => key.len() + value.as_deref().map_or(0, of_target),
            Self::Current(key, value) => key.len() + value.as_deref().map_or(0, of_current),
            Self::Pattern(key, value) => key.len() + value.as_deref().map_or(0, |value| names_bytes(&value.topics)),
        }
    }

    pub(super) fn of_group(self, group_id: &str) -> GroupRecord {
        GroupRecord::Consumer { group_id: group_id.into(), record: self }
    }

    pub(super) fn member_tombstones(member_id: &str) -> [Self; 3] {
        [
            Self::Current(member_id.into(), None),
            Self::Target(member_id.into(), None),
            Self::Member(member_id.into(), None),
        ]
    }
}

impl Member {
    pub(super) fn protocols(&self) -> &[Protocol] {
        self.classic.as_ref().map_or(&[], |classic| &classic.protocols)
    }

    pub(super) fn bytes(&self) -> usize {
        let optional = [&self.instance_id, &self.rack_id, &self.assignor].into_iter().flatten();
        let texts = optional.chain([&self.client_id, &self.client_host, &self.pattern]).map(String::len);
        let protocols = self.protocols().iter().map(|protocol| 4 + protocol.name.len() + protocol.metadata.len());
        texts.chain(protocols).sum::<usize>() + names_bytes(&self.topics)
    }
}

impl Current {
    /// Returns the partitions that the member may read.
    pub(super) fn assignment(&self) -> Assignment {
        let mut assignment = Assignment::new();
        for id in self.assigned.keys() {
            assignment.entry(id.topic).or_default().insert(id.partition);
        }
        assignment
    }
}

/// Returns the partitions of an assignment one by one.
pub(super) fn partitions(assignment: &Assignment) -> impl Iterator<Item = LogId> {
    assignment.iter().flat_map(|(&topic, indexes)| indexes.iter().map(move |&partition| LogId { topic, partition }))
}

pub(super) fn contains(assignment: &Assignment, id: &LogId) -> bool {
    assignment.get(&id.topic).is_some_and(|indexes| indexes.contains(&id.partition))
}

fn names_bytes(names: &BTreeSet<String>) -> usize {
    names.iter().map(|name| name.len() + 2).sum()
}

fn held_bytes(held: &Held) -> usize {
    let mut last = None;
    let topics = held.keys().filter(|id| last.replace(id.topic) != Some(id.topic)).count();
    TOPIC_BYTES * topics + 8 * held.len()
}
