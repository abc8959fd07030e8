//! ConsumerGroupDescribe.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::record::Member;
use crate::group::kind::Kind;
use crate::group::topics::Assignment;
use crate::group::{GroupState, GroupType, Groups, Refusal};
use crate::metadata::configs::ConsumerGroupSettings;

/// A consumer group as ConsumerGroupDescribe shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Description {
    pub state: GroupState,
    pub group_epoch: i32,
    pub assignment_epoch: i32,
    pub assignor: String,
    /// In the order of their IDs.
    pub members: Vec<DescribedMember>,
}

/// A member as ConsumerGroupDescribe shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DescribedMember {
    pub member_id: String,
    pub member_epoch: i32,
    pub member: Arc<Member>,
    pub assignment: Assignment,
    pub target: Assignment,
}

impl Groups {
    /// Describes a consumer group. Fails with GROUP_ID_NOT_FOUND if the group is missing or has another type.
    pub fn describe_consumer_group(
        &self,
        group_id: &str,
        settings: &ConsumerGroupSettings,
    ) -> Result<Description, Refusal> {
        let group = self.consumer_group(group_id).ok_or_else(|| self.not_found(group_id, GroupType::Consumer))?;
        let members = group.members.iter().map(|(member_id, member)| DescribedMember {
            member_id: member_id.clone(),
            member_epoch: group.current(member_id).epoch,
            member: Arc::clone(member),
            assignment: group.current(member_id).assignment(),
            target: group.target(member_id).clone(),
        });
        Ok(Description {
            state: group.state(),
            group_epoch: group.epoch(),
            assignment_epoch: group.assignment_epoch(),
            assignor: group.assignor(settings).into(),
            members: members.collect(),
        })
    }
}
