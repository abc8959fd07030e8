//! The members of share groups and their assignments (KIP-932). The delivery of records is in [`crate::share`].
//!
//! Several members may read a partition at once, so a member gets its target assignment with its next heartbeat and
//! revokes nothing first.

mod assignor;
mod heartbeat;
mod record;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

pub use heartbeat::{ShareHeartbeat, ShareHeartbeatReply};
pub use record::{CurrentAssignment, GroupEpoch, ShareMember, ShareRecord, TargetEpoch};

use super::kind::Kind;
use super::topics::Assignment;
use super::{
    CommitRequest, Effects, Group, GroupError, GroupRecord, GroupState, GroupType, Groups, Refusal, Reply, Ticket,
};

/// The name of the only assignor.
pub const ASSIGNOR: &str = "simple";

/// A share group: the latest value of each of its records. The maps are keyed by member id.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ShareGroup {
    pub epoch: GroupEpoch,
    pub target_epoch: TargetEpoch,
    pub members: BTreeMap<String, ShareMember>,
    pub current: BTreeMap<String, CurrentAssignment>,
    targets: BTreeMap<String, Assignment>,
}

impl ShareGroup {
    /// A share group is empty or stable.
    pub fn state(&self) -> GroupState {
        if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }
}

impl Groups {
    /// Returns a share group, or GROUP_ID_NOT_FOUND.
    pub fn share_group(&self, group_id: &str) -> Result<&ShareGroup, Refusal> {
        match self.groups.get(group_id) {
            Some(Group::Share(group)) => Ok(group),
            _ => Err(self.not_found(group_id, GroupType::Share)),
        }
    }

    /// Checks that an operator may change the offsets of a share group: it exists and has no members.
    pub fn check_share_group_empty(&self, group_id: &str) -> Result<(), Refusal> {
        match self.share_group(group_id)?.members.is_empty() {
            true => Ok(()),
            false => Err(GroupError::NonEmptyGroup.because("The group is not empty. Stop its consumers first.")),
        }
    }

    /// The same check before AlterShareGroupOffsets, which creates a missing group if it `has_offsets` to store.
    pub fn on_alter_share_offsets(&mut self, ticket: Ticket, group_id: &str, has_offsets: bool) -> Effects {
        let mut effects = Effects::default();
        let result = if group_id.is_empty() {
            Err(GroupError::InvalidGroupId.into())
        } else if self.groups.contains_key(group_id) {
            self.check_share_group_empty(group_id)
        } else {
            if has_offsets {
                effects.apply(of_group(group_id, vec![ShareRecord::Epoch(Some(GroupEpoch::default()))]));
            }
            Ok(())
        };
        effects.answer(ticket, Reply::AlterShareOffsets(result));
        effects
    }
}

impl Kind for ShareGroup {
    fn group_type(&self) -> GroupType {
        GroupType::Share
    }

    fn state(&self) -> GroupState {
        ShareGroup::state(self)
    }

    fn member_count(&self) -> usize {
        self.members.len()
    }

    fn epoch(&self) -> i32 {
        self.epoch.epoch
    }

    fn is_subscribed_to(&self, topic: &str) -> bool {
        self.members.values().any(|member| member.topics.contains(topic))
    }

    fn validate_commit(&self, _: &CommitRequest) -> Result<(), GroupError> {
        Err(GroupError::GroupIdNotFound)
    }

    fn validate_fetch(&self, _: Option<&str>, _: i32) -> Result<(), GroupError> {
        Err(GroupError::GroupIdNotFound)
    }

    fn validate_offset_delete(&self) -> Result<(), GroupError> {
        Err(GroupError::GroupIdNotFound)
    }

    fn tombstones(&self, group_id: &str) -> Vec<GroupRecord> {
        let members = self.members.keys().flat_map(|member_id| ShareRecord::member_tombstones(member_id));
        of_group(group_id, members.chain([ShareRecord::TargetEpoch(None), ShareRecord::Epoch(None)]).collect())
    }

    /// The progress of the group is stored elsewhere, and stays until an operator deletes the group.
    fn may_expire(&self) -> bool {
        false
    }
}

fn of_group(group_id: &str, records: Vec<ShareRecord>) -> Vec<GroupRecord> {
    records.into_iter().map(|record| GroupRecord::Share { group_id: group_id.into(), record }).collect()
}
