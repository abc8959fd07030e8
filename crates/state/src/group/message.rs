//! What is asked of a group and what it answers: Kafka's requests without their bytes and versions.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::classic::GroupState;
use crate::ids::{LeaderEpoch, Offset, PartitionIndex, TopicId};

/// The generation of a caller that is no member (KIP-211: "simple" groups and administrators).
pub const NO_GENERATION: i32 = -1;

const MESSAGE_BYTES_MAX: usize = 4_096;

/// Names one waiting request to the driver, which chose it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(pub u64);

/// Why a group refuses; each stands for the Kafka error of the same name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum GroupError {
    #[error("the coordinator cannot write to its log at the moment")]
    CoordinatorNotAvailable,
    #[error("another node is the coordinator of this group")]
    NotCoordinator,
    #[error("the group name is empty")]
    InvalidGroupId,
    #[error("the session timeout is outside the allowed range")]
    InvalidSessionTimeout,
    #[error("too many offsets in one commit")]
    InvalidCommitOffsetSize,
    #[error("the group has no such member")]
    UnknownMemberId,
    #[error("the generation of the group is a different one")]
    IllegalGeneration,
    #[error("the group uses a different protocol")]
    InconsistentGroupProtocol,
    #[error("the group is rebalancing: join it again")]
    RebalanceInProgress,
    #[error("join again with the member ID in this response")]
    MemberIdRequired,
    #[error("another member uses this group instance ID now")]
    FencedInstanceId,
    #[error("the group has reached its maximum size")]
    GroupMaxSizeReached,
    #[error("the group does not exist")]
    GroupIdNotFound,
    #[error("the group still has members")]
    NonEmptyGroup,
    #[error("the group is subscribed to this topic")]
    GroupSubscribedToTopic,
    #[error("the offset metadata is too long")]
    OffsetMetadataTooLarge,
    #[error("the request is malformed")]
    UnknownServerError,
    #[error("the request is invalid")]
    InvalidRequest,
    #[error("the request version is too old for this type of group")]
    UnsupportedVersion,
    #[error("the member epoch is fenced: give up all partitions and join again")]
    FencedMemberEpoch,
    #[error("the member epoch is stale: retry after the next heartbeat")]
    StaleMemberEpoch,
    #[error("another member still uses this group instance ID")]
    UnreleasedInstanceId,
    #[error("the server has no such assignor")]
    UnsupportedAssignor,
    #[error("the subscription pattern is invalid")]
    InvalidRegularExpression,
    #[error("the topology is invalid")]
    StreamsInvalidTopology,
    #[error("the topology changed without a new topology epoch")]
    StreamsInvalidTopologyEpoch,
    #[error("the topology epoch is older than that of the group")]
    StreamsTopologyFenced,
}

impl GroupError {
    /// Adds the message for the client. It is cut short, since it may quote names that fill a whole protocol string.
    pub fn because(self, message: impl Into<String>) -> Refusal {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        Refusal { error: self, message }
    }
}

/// An error for a response that has room for a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    pub error: GroupError,
    pub message: String,
}

impl Refusal {
    pub(super) fn unknown_member(group_id: &str, member_id: &str) -> Self {
        GroupError::UnknownMemberId.because(format!("Member {member_id} is not a member of group {group_id}."))
    }

    /// `kind` is `consumer`, `share` or `streams`.
    pub(super) fn fenced_epoch(kind: &str, sent: i32, known: i32) -> Self {
        let relation = if sent > known { "greater" } else { "smaller" };
        GroupError::FencedMemberEpoch.because(format!(
            "The {kind} group member has a {relation} member epoch ({sent}) than the one known by the group coordinator \
             ({known}). The member must abandon all its partitions and rejoin."
        ))
    }
}

impl From<GroupError> for Refusal {
    fn from(error: GroupError) -> Self {
        error.because(error.to_string())
    }
}

/// One way to assign, and what a member has to say under it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Protocol {
    /// Name of the assignor, such as `range`.
    pub name: String,
    /// Opaque here, but for the topics of a `consumer` subscription.
    pub metadata: Vec<u8>,
}

/// JoinGroup.
#[derive(Clone, Debug)]
pub struct JoinRequest {
    /// Which group.
    pub group_id: String,
    /// Empty for a member that has none yet.
    pub member_id: String,
    /// Of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// As the client calls itself.
    pub client_id: String,
    /// Where it calls from.
    pub client_host: String,
    /// `consumer`, `connect`, ….
    pub protocol_type: String,
    /// In the order in which the member prefers them.
    pub protocols: Vec<Protocol>,
    /// After so much silence the member is gone.
    pub session_timeout_ms: i32,
    /// So long it may take to rejoin.
    pub rebalance_timeout_ms: i32,
    /// True where a new member must first be told its id and join again with it (KIP-394: version 4 and up).
    pub requires_known_member_id: bool,
    /// True where a leader may be told to keep the assignment (KIP-814: version 9 and up).
    pub supports_skipping_assignment: bool,
    /// Random; becomes part of the member id if one is to be made.
    pub fresh_id: u128,
}

/// JoinGroup's answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinReply {
    /// Why it failed.
    pub error: Option<GroupError>,
    /// −1 if it failed.
    pub generation_id: i32,
    /// Of the whole group.
    pub protocol_type: Option<String>,
    /// The one that was voted for.
    pub protocol_name: Option<String>,
    /// Empty if there is none.
    pub leader: String,
    /// The leader need not assign (KIP-814).
    pub skip_assignment: bool,
    /// Whom this answer is for.
    pub member_id: String,
    /// For the leader alone: everybody.
    pub members: Vec<JoinedMember>,
}

impl JoinReply {
    /// The answer to a join that failed.
    pub fn refused(error: GroupError, member_id: &str) -> Self {
        JoinReply {
            error: Some(error),
            generation_id: NO_GENERATION,
            protocol_type: None,
            protocol_name: None,
            leader: String::new(),
            skip_assignment: false,
            member_id: String::from(member_id),
            members: Vec::new(),
        }
    }
}

/// What a leader is told of each member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JoinedMember {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub metadata: Vec<u8>,
}

/// SyncGroup.
#[derive(Clone, Debug)]
pub struct SyncRequest {
    /// Which group.
    pub group_id: String,
    /// As JoinGroup gave it.
    pub generation_id: i32,
    /// As JoinGroup gave it.
    pub member_id: String,
    /// Of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// If given, must be the group's (KIP-559).
    pub protocol_type: Option<String>,
    /// If given, must be the group's (KIP-559).
    pub protocol_name: Option<String>,
    /// From the leader: member id and its share.
    pub assignments: Vec<(String, Vec<u8>)>,
}

/// SyncGroup's answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncReply {
    pub error: Option<GroupError>,
    pub protocol_type: Option<String>,
    pub protocol_name: Option<String>,
    pub assignment: Vec<u8>,
}

impl SyncReply {
    /// The answer to a sync that failed.
    pub fn refused(error: GroupError) -> Self {
        SyncReply { error: Some(error), protocol_type: None, protocol_name: None, assignment: Vec::new() }
    }
}

/// Heartbeat.
#[derive(Clone, Debug)]
pub struct HeartbeatRequest {
    pub group_id: String,
    pub generation_id: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
}

/// Somebody who leaves, or is made to leave.
#[derive(Clone, Debug)]
pub struct LeavingMember {
    /// Empty if only the instance id is known, as an administrator does it.
    pub member_id: String,
    /// Of a static member (KIP-345).
    pub group_instance_id: Option<String>,
}

/// LeaveGroup's answer: for the whole, or per member in the order asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaveReply {
    pub error: Option<GroupError>,
    pub members: Vec<LeftMember>,
}

/// What became of one that was to leave.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeftMember {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub error: Option<GroupError>,
}

/// OffsetCommit, for partitions that exist.
#[derive(Clone, Debug)]
pub struct CommitRequest {
    /// Which group; one that does not exist is made if the caller is no member.
    pub group_id: String,
    /// [`NO_GENERATION`] from a caller that is no member.
    pub generation_id: i32,
    /// Empty from a caller that is no member.
    pub member_id: String,
    /// Of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// Versions 2 to 4 may say how long the offsets shall live.
    pub retention_time_ms: Option<i64>,
    /// From version 9 on a missing group is GROUP_ID_NOT_FOUND, before that ILLEGAL_GENERATION.
    pub knows_group_id_not_found: bool,
    /// By topic name.
    pub topics: Vec<(String, Vec<CommitPartition>)>,
    /// The IDs of `topics`, in the same order. A member with an older epoch may commit its own partitions (KIP-1251).
    pub topic_ids: Vec<TopicId>,
    /// True for TxnOffsetCommit.
    pub is_transactional: bool,
}

impl CommitRequest {
    /// Returns whether the request names no member.
    pub(super) fn is_anonymous(&self) -> bool {
        self.generation_id < 0 && self.member_id.is_empty() && self.group_instance_id.is_none()
    }
}

/// Where a group has come to in one partition.
#[derive(Clone, Debug)]
pub struct CommitPartition {
    pub partition: PartitionIndex,
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub metadata: Option<String>,
}

/// A result for each partition, by topic, in the order asked.
pub type PartitionResults = Vec<(String, Vec<(PartitionIndex, Option<GroupError>)>)>;

/// OffsetFetch's answer for one group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedOffset {
    pub partition: PartitionIndex,
    /// −1 if nothing is committed.
    pub offset: Offset,
    /// −1 if unknown.
    pub leader_epoch: LeaderEpoch,
    pub metadata: String,
    /// An open transaction has another offset for the partition.
    pub is_unstable: bool,
}

/// A group as ListGroups shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedGroup {
    pub group_id: String,
    pub protocol_type: String,
    pub state: GroupState,
    pub group_type: GroupType,
}

/// A group in numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupCensus<'a> {
    pub group_id: &'a str,
    pub group_type: GroupType,
    pub state: GroupState,
    pub members: usize,
    /// How many rebalances it has been through.
    pub generation_id: i32,
}

/// By which protocol a group is run (KIP-848).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupType {
    /// Join, sync, heartbeat: the clients assign.
    Classic,
    /// The coordinator assigns partitions (KIP-848).
    Consumer,
    /// The members share partitions and acknowledge single records (KIP-932).
    Share,
    /// The coordinator assigns the tasks of Kafka Streams (KIP-1071).
    Streams,
}

impl GroupType {
    /// As ListGroups names it.
    pub fn name(self) -> &'static str {
        match self {
            GroupType::Classic => "classic",
            GroupType::Consumer => "consumer",
            GroupType::Share => "share",
            GroupType::Streams => "streams",
        }
    }
}

/// A group as DescribeGroups shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupDescription {
    pub state: GroupState,
    pub protocol_type: String,
    /// Empty while the group is not stable.
    pub protocol_name: String,
    pub members: Vec<MemberDescription>,
}

/// A member as DescribeGroups shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberDescription {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// Empty while the group is not stable.
    pub metadata: Vec<u8>,
    pub assignment: Vec<u8>,
}

/// The answer to one ticket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    Join(JoinReply),
    Sync(SyncReply),
    Heartbeat(Result<(), GroupError>),
    StreamsHeartbeat(Result<super::streams::HeartbeatReply, Refusal>),
    ConsumerHeartbeat(Result<super::consumer::Outcome, Refusal>),
    Leave(LeaveReply),
    ShareHeartbeat(Result<super::share::ShareHeartbeatReply, Refusal>),
    AlterShareOffsets(Result<(), Refusal>),
    Commit(Result<PartitionResults, GroupError>),
    DeleteOffsets(Result<PartitionResults, GroupError>),
    DeleteGroup(Result<(), GroupError>),
}

impl Reply {
    /// The same kind of answer, saying that it failed.
    pub(super) fn refused(&self, error: GroupError) -> Reply {
        match self {
            Reply::Join(_) => Reply::Join(JoinReply::refused(error, "")),
            Reply::Sync(_) => Reply::Sync(SyncReply::refused(error)),
            Reply::Heartbeat(_) => Reply::Heartbeat(Err(error)),
            Reply::StreamsHeartbeat(_) => Reply::StreamsHeartbeat(Err(error.into())),
            Reply::ConsumerHeartbeat(_) => Reply::ConsumerHeartbeat(Err(error.into())),
            Reply::Leave(_) => Reply::Leave(LeaveReply { error: Some(error), members: Vec::new() }),
            Reply::ShareHeartbeat(_) => Reply::ShareHeartbeat(Err(error.into())),
            Reply::AlterShareOffsets(_) => Reply::AlterShareOffsets(Err(error.into())),
            Reply::Commit(_) => Reply::Commit(Err(error)),
            Reply::DeleteOffsets(_) => Reply::DeleteOffsets(Err(error)),
            Reply::DeleteGroup(_) => Reply::DeleteGroup(Err(error)),
        }
    }
}
