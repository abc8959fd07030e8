//! Commands that change the members of a cluster, and their progress (docs/format.md).
//!
//! Kafka has no API for them. They are protobuf messages in a tagged field of the API that needs the same right:
//!
//! | API | request | response |
//! |---|---|---|
//! | AlterPartitionReassignments, without topics | [`MemberCommand`] | [`MemberReport`] |
//! | DescribeQuorum | an empty [`MemberCommand`] | [`MemberReport`] |
//! | DescribeCluster, which each node answers itself | an empty [`MemberCommand`] | [`MemberReport`] with the nodes and its own observations |
//!
//! Another broker ignores the field, changes nothing, and answers without it.

use kafka_wire_core::{TaggedField, TaggedFields};
use prost::{Enumeration, Message};

/// Kafka's own tags count from 0.
const TAG: u32 = 10_010;

/// A command of an operator. Sending it again changes nothing more.
#[derive(Clone, PartialEq, Message)]
pub struct MemberCommand {
    #[prost(enumeration = "Action", tag = "1")]
    pub action: i32,
    #[prost(sint32, tag = "2")]
    pub node_id: i32,
    /// For [`Action::AddNode`].
    #[prost(message, optional, tag = "3")]
    pub addresses: Option<Addresses>,
    #[prost(string, optional, tag = "4")]
    pub rack: Option<String>,
    #[prost(bool, tag = "5")]
    pub force: bool,
    #[prost(bool, tag = "6")]
    pub fewer_copies: bool,
    #[prost(bool, tag = "7")]
    pub accept_data_loss: bool,
    /// Checks and plans, and changes nothing.
    #[prost(bool, tag = "8")]
    pub dry_run: bool,
    /// The rate at which each node sends moving replicas, until the work ends.
    #[prost(uint64, optional, tag = "9")]
    pub throttle_bytes_per_second: Option<u64>,
    /// For [`Action::Rebalance`]: partitions with fewer replicas get this many.
    #[prost(uint32, tag = "10")]
    pub copies: u32,
}

/// The verb of a [`MemberCommand`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Action {
    Describe = 0,
    AddNode = 1,
    RemoveNode = 2,
    CancelRemoval = 3,
    ReplaceNode = 4,
    Rebalance = 5,
    CancelRebalance = 6,
}

/// The advertised addresses of a node.
#[derive(Clone, PartialEq, Message)]
pub struct Addresses {
    #[prost(message, required, tag = "1")]
    pub kafka: Address,
    #[prost(message, required, tag = "2")]
    pub wal: Address,
    #[prost(message, required, tag = "3")]
    pub raft: Address,
}

/// A host, without brackets for IPv6, and a port.
#[derive(Clone, PartialEq, Message)]
pub struct Address {
    #[prost(string, tag = "1")]
    pub host: String,
    #[prost(uint32, tag = "2")]
    pub port: u32,
}

/// The members after the command. With a `refusal`, no other field is set.
#[derive(Clone, PartialEq, Message)]
pub struct MemberReport {
    #[prost(message, optional, tag = "1")]
    pub refusal: Option<MemberRefusal>,
    /// By ascending number.
    #[prost(message, repeated, tag = "2")]
    pub nodes: Vec<MemberNode>,
    #[prost(sint32, tag = "3")]
    pub metadata_leader: i32,
    /// The command has changed something, or would without `dry_run`. False if it repeats an earlier one.
    #[prost(bool, tag = "4")]
    pub has_changed: bool,
    #[prost(bool, tag = "5")]
    pub is_rebalancing: bool,
    /// The rate at which each node sends moving replicas.
    #[prost(uint64, tag = "6")]
    pub throttle_bytes_per_second: u64,
    #[prost(uint64, tag = "7")]
    pub partitions_done: u64,
    #[prost(uint64, tag = "8")]
    pub partitions_left: u64,
    #[prost(uint64, tag = "9")]
    pub bytes_left: u64,
    /// Conditions that hold up the work, each as a sentence.
    #[prost(string, repeated, tag = "10")]
    pub obstacles: Vec<String>,
    /// With `dry_run`: the first moves of the plan. The totals above count all of them.
    #[prost(message, repeated, tag = "11")]
    pub moves: Vec<MemberMove>,
    /// With `dry_run`: the time that the busiest sender needs at the throttle.
    #[prost(uint64, tag = "12")]
    pub estimate_ms: u64,
    #[prost(string, tag = "13")]
    pub cluster_id: String,
    /// The settings of the metadata leader that a new node should share, as TOML.
    #[prost(string, tag = "14")]
    pub shared_settings: String,
    /// The last command, which this metadata leader has served a moment ago, has cancelled a rebalance.
    #[prost(bool, tag = "15")]
    pub is_rebalance_cancelled: bool,
    /// The number of rebalances that this process has cancelled as the metadata leader.
    #[prost(uint64, tag = "16")]
    pub cancelled_rebalances: u64,
    /// From here on: the observations of the node that answers DescribeCluster.
    #[prost(message, repeated, tag = "20")]
    pub unreachable: Vec<UnreachableNode>,
    #[prost(message, repeated, tag = "21")]
    pub delays: Vec<FollowerDelay>,
    #[prost(message, repeated, tag = "22")]
    pub foreign: Vec<ForeignNode>,
    #[prost(message, optional, tag = "23")]
    pub hidden: Option<HiddenTopics>,
    #[prost(message, repeated, tag = "24")]
    pub round_trips: Vec<RoundTrip>,
    #[prost(uint64, tag = "25")]
    pub election_timeout_ms: u64,
    /// The sites that the answering node names with `replication_mode = "async"`, and has no link for.
    #[prost(string, repeated, tag = "40")]
    pub unlinked_sites: Vec<String>,
}

/// An unfenced node whose `wal` address cannot be reached.
#[derive(Clone, PartialEq, Message)]
pub struct UnreachableNode {
    #[prost(sint32, tag = "1")]
    pub id: i32,
    /// `host:port`
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(string, tag = "3")]
    pub reason: String,
}

/// The longest time that a follower takes to confirm records, in a typical second.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct FollowerDelay {
    #[prost(sint32, tag = "1")]
    pub id: i32,
    #[prost(uint64, tag = "2")]
    pub delay_ms: u64,
}

/// The shortest recent round trip to a node of another site.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct RoundTrip {
    #[prost(sint32, tag = "1")]
    pub id: i32,
    #[prost(uint64, tag = "2")]
    pub duration_us: u64,
}

/// A node of another cluster that takes the answering node for a member of its own.
#[derive(Clone, PartialEq, Message)]
pub struct ForeignNode {
    #[prost(string, tag = "1")]
    pub cluster_id: String,
    #[prost(sint32, tag = "2")]
    pub id: i32,
    /// The IP address from which it connects.
    #[prost(string, tag = "3")]
    pub host: String,
}

/// The topics that the client may not describe.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct HiddenTopics {
    #[prost(uint32, tag = "1")]
    pub topics: u32,
    /// Without a leader, or below `min.insync.replicas`.
    #[prost(uint32, tag = "2")]
    pub unavailable_partitions: u32,
    #[prost(uint32, tag = "3")]
    pub under_replicated_partitions: u32,
}

/// A command that was not carried out.
#[derive(Clone, PartialEq, Message)]
pub struct MemberRefusal {
    #[prost(enumeration = "Cause", tag = "1")]
    pub cause: i32,
    #[prost(string, tag = "2")]
    pub what: String,
    #[prost(string, tag = "3")]
    pub why: String,
    #[prost(string, tag = "4")]
    pub fix: String,
    /// With [`Cause::DataLoss`]: the partitions that would lose records, as `topic-index`.
    #[prost(string, repeated, tag = "5")]
    pub partitions: Vec<String>,
}

/// The kind of a [`MemberRefusal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Cause {
    /// A safety check failed.
    Unsafe = 0,
    UnknownNode = 1,
    DataLoss = 2,
    /// No metadata leader has answered. The command may have been committed, and can be sent again.
    Unavailable = 3,
    /// The node runs alone, or with a configured leader.
    NoCluster = 4,
}

/// One node of a [`MemberReport`].
#[derive(Clone, PartialEq, Message)]
pub struct MemberNode {
    #[prost(sint32, tag = "1")]
    pub id: i32,
    #[prost(message, required, tag = "2")]
    pub addresses: Addresses,
    #[prost(string, optional, tag = "3")]
    pub rack: Option<String>,
    #[prost(enumeration = "Stage", tag = "4")]
    pub stage: i32,
    #[prost(enumeration = "RaftRole", tag = "5")]
    pub raft_role: i32,
    /// It is registered and not fenced.
    #[prost(bool, tag = "6")]
    pub is_up: bool,
    #[prost(uint64, tag = "7")]
    pub replicas: u64,
    #[prost(uint64, tag = "8")]
    pub leaders: u64,
    /// `local` and `remotes` of its `[cluster.datacenters]`.
    #[prost(string, optional, tag = "9")]
    pub site: Option<String>,
    #[prost(string, repeated, tag = "10")]
    pub remote_sites: Vec<String>,
}

/// The change of a node's membership that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Stage {
    Member = 0,
    Joining = 1,
    Replacing = 2,
    Leaving = 3,
    Away = 4,
    Returning = 5,
}

/// The part of a node in the Raft group of the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum RaftRole {
    /// It has no data directory in the group.
    Absent = 0,
    Voter = 1,
    /// It gets the log, and will vote when it has caught up.
    Learner = 2,
    /// It gets the log, and the group has enough voters.
    Observer = 3,
}

/// One move of a plan.
#[derive(Clone, PartialEq, Message)]
pub struct MemberMove {
    #[prost(string, tag = "1")]
    pub topic: String,
    #[prost(sint32, tag = "2")]
    pub partition: i32,
    #[prost(sint32, repeated, tag = "3")]
    pub from: Vec<i32>,
    #[prost(sint32, repeated, tag = "4")]
    pub to: Vec<i32>,
    #[prost(uint64, tag = "5")]
    pub copied_bytes: u64,
}

impl MemberCommand {
    /// Returns the tagged fields of a request that carries it.
    pub fn to_fields(&self) -> TaggedFields {
        to_fields(self)
    }

    /// Returns the command of a request; none if the field is absent or cannot be decoded.
    pub fn from_fields(fields: &TaggedFields) -> Option<Self> {
        from_fields(fields)
    }
}

impl MemberReport {
    /// Returns the tagged fields of a response that carries it.
    pub fn to_fields(&self) -> TaggedFields {
        to_fields(self)
    }

    /// Returns the report of a response; none if the field is absent or cannot be decoded.
    pub fn from_fields(fields: &TaggedFields) -> Option<Self> {
        from_fields(fields)
    }
}

pub(crate) fn to_fields(message: &impl Message) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, message.encode_to_vec().into())])
        .expect("one field is in order")
}

pub(crate) fn from_fields<M: Message + Default>(fields: &TaggedFields) -> Option<M> {
    M::decode(&fields.iter().find(|field| field.tag() == TAG)?.data()[..]).ok()
}
