//! The commands and the status of links (docs/format.md). They are protobuf messages in a tagged field of the API that needs
//! the same right:
//!
//! | API | request | response |
//! |---|---|---|
//! | AlterPartitionReassignments, without topics | [`LinkCommand`] | [`LinkReply`] |
//! | DescribeCluster, which each node answers itself | [`LinkQuery`] | [`LinkReport`] |
//!
//! Another broker ignores the field, changes nothing, and answers without it. Topic ids have 16 bytes.

use kafka_wire_core::{TaggedField, TaggedFields};
use prost::{Enumeration, Message};

const TAG: u32 = 10_020;

/// Returns the tagged fields of a request or response that carries one of these messages.
pub fn to_fields(message: &impl Message) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, message.encode_to_vec().into())]).unwrap_or_default()
}

/// Returns the message in the fields; none if it is absent or cannot be decoded.
pub fn from_fields<M: Message + Default>(fields: &TaggedFields) -> Option<M> {
    M::decode(&fields.iter().find(|field| field.tag() == TAG)?.data()[..]).ok()
}

/// The same change of several mirrors, each for itself.
#[derive(Clone, PartialEq, Message)]
pub struct LinkCommand {
    #[prost(enumeration = "Action", tag = "1")]
    pub action: i32,
    #[prost(message, repeated, tag = "2")]
    pub topics: Vec<TopicCommand>,
    /// Checks the command, and changes nothing.
    #[prost(bool, tag = "3")]
    pub dry_run: bool,
    /// For [`Action::Report`] and [`Action::Restore`].
    #[prost(message, repeated, tag = "4")]
    pub reports: Vec<PartitionReport>,
}

/// The verb of a [`LinkCommand`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Action {
    Unknown = 0,
    Pause = 1,
    Resume = 2,
    Promote = 3,
    Failover = 4,
    Resync = 5,
    Reverse = 6,
    /// Only from a node: the leaders of mirror partitions store their state.
    Report = 7,
    /// From a restore: the reports are [`SavedRecord`]s. The reply has one result. It needs ClusterAction too.
    Restore = 8,
}

/// One topic of a command.
#[derive(Clone, PartialEq, Message)]
pub struct TopicCommand {
    /// The command fails unless the name and the id belong to the same topic.
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes = "vec", tag = "2")]
    pub topic_id: Vec<u8>,
    /// For [`Action::Reverse`], the opened topic. For [`Action::Resync`], the successor of a source that is gone.
    #[prost(message, optional, tag = "3")]
    pub source: Option<SourceTopic>,
    /// For [`Action::Reverse`]: one for each partition, or none to copy the topic again.
    #[prost(message, repeated, tag = "4")]
    pub kept: Vec<Kept>,
    /// For [`Action::Reverse`]: the time at which the source was opened.
    #[prost(sint64, tag = "5")]
    pub opened_ms: i64,
    /// For [`Action::Reverse`]: the leader epoch in which each partition was compared.
    #[prost(sint32, repeated, tag = "6")]
    pub leader_epochs: Vec<i32>,
}

/// A topic of another cluster.
#[derive(Clone, PartialEq, Message)]
pub struct SourceTopic {
    #[prost(string, tag = "1")]
    pub link: String,
    #[prost(string, tag = "2")]
    pub cluster_id: String,
    #[prost(string, tag = "3")]
    pub name: String,
    #[prost(bytes = "vec", tag = "4")]
    pub topic_id: Vec<u8>,
    /// 0 where it is not needed.
    #[prost(sint32, tag = "5")]
    pub partitions: i32,
}

/// The part of a partition that a reversal keeps.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Kept {
    #[prost(sint64, tag = "1")]
    pub offset: i64,
    #[prost(sint32, tag = "2")]
    pub source_epoch: i32,
    #[prost(sint32, tag = "3")]
    pub leader_epoch: i32,
}

/// The state that the leader of a mirror partition asks to commit.
#[derive(Clone, PartialEq, Message)]
pub struct PartitionReport {
    #[prost(sint32, tag = "1")]
    pub leader_epoch: i32,
    /// As it stands in the metadata log.
    #[prost(bytes = "vec", tag = "2")]
    pub record: Vec<u8>,
}

/// The results of a command, in the order of its topics. An error of the whole command is that of the response.
#[derive(Clone, PartialEq, Message)]
pub struct LinkReply {
    #[prost(message, repeated, tag = "1")]
    pub results: Vec<TopicResult>,
}

/// The result for one topic.
#[derive(Clone, PartialEq, Message)]
pub struct TopicResult {
    /// Kafka's.
    #[prost(sint32, tag = "1")]
    pub error_code: i32,
    #[prost(string, tag = "2")]
    pub error_message: String,
    /// False if the command repeats an earlier one.
    #[prost(bool, tag = "3")]
    pub has_changed: bool,
}

/// Asks a node for its view of the links.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct LinkQuery {
    /// Asks for [`LinkReport::copied_keys`] in the place of the links and topics.
    #[prost(bool, tag = "1")]
    pub only_copied_keys: bool,
    /// Asks for [`LinkReport::saved`] in their place. Its records are left out if they have this fingerprint.
    #[prost(fixed64, optional, tag = "2")]
    pub saved_fingerprint: Option<u64>,
}

/// One node's view of the links.
#[derive(Clone, PartialEq, Message)]
pub struct LinkReport {
    #[prost(sint32, tag = "1")]
    pub node_id: i32,
    /// The links in this node's configuration.
    #[prost(message, repeated, tag = "2")]
    pub links: Vec<LinkState>,
    /// The mirrors and former mirrors, and the selected topics without a mirror, as far as the caller may describe them.
    #[prost(message, repeated, tag = "3")]
    pub topics: Vec<TopicState>,
    /// The ACLs and quotas that the links of this cluster have created.
    #[prost(string, repeated, tag = "4")]
    pub copied_keys: Vec<String>,
    /// None from versions before 0.14.
    #[prost(message, optional, tag = "5")]
    pub saved: Option<SavedState>,
}

/// The metadata of links and tables, for a backup.
#[derive(Clone, PartialEq, Message)]
pub struct SavedState {
    /// Of the records, without the fields that change with each commit of a table or report of a mirror. Never 0.
    #[prost(fixed64, tag = "1")]
    pub fingerprint: u64,
    /// The records are from this entry of the metadata log, or a later one.
    #[prost(uint64, tag = "2")]
    pub metadata_index: u64,
    /// The cluster has the level for [`Action::Restore`].
    #[prost(bool, tag = "3")]
    pub can_restore: bool,
    /// The place of the tables; empty if that is the node's data directory.
    #[prost(string, tag = "4")]
    pub tables_url: String,
    /// As far as the caller may describe their topics.
    #[prost(message, repeated, tag = "5")]
    pub records: Vec<SavedRecord>,
    /// The IDs of the clusters whose topics this one has restored under their names. Versions up to 0.20.5 send none.
    #[prost(string, repeated, tag = "6")]
    pub predecessors: Vec<String>,
}

/// One record of a [`SavedState`].
#[derive(Clone, PartialEq, Message)]
pub struct SavedRecord {
    /// One of the constants of this type.
    #[prost(string, tag = "1")]
    pub kind: String,
    /// Empty for an ACL or a quota.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// As it stands in the metadata log.
    #[prost(bytes = "vec", tag = "3")]
    pub record: Vec<u8>,
}

impl SavedRecord {
    /// A topic that is a mirror, or was one.
    pub const MIRROR: &str = "mirror";
    /// A partition of it.
    pub const PARTITION: &str = "partition";
    /// The cluster from which a link has copied an ACL.
    pub const ACL: &str = "acl";
    /// The same for a quota.
    pub const QUOTA: &str = "quota";
    /// The table of a topic, which may be gone.
    pub const TABLE: &str = "table";
}

/// One link on one node.
#[derive(Clone, PartialEq, Message)]
pub struct LinkState {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, repeated, tag = "2")]
    pub bootstrap: Vec<String>,
    #[prost(uint64, tag = "3")]
    pub copied_bytes: u64,
    /// This node is the metadata leader, and has ended a round of the link. Only then the fields below are set.
    #[prost(bool, tag = "4")]
    pub has_round: bool,
    #[prost(string, tag = "5")]
    pub source_cluster_id: String,
    /// The reason why the link copies nothing.
    #[prost(message, optional, tag = "6")]
    pub trouble: Option<Trouble>,
    /// The groups, ACLs and quotas that the last round could not copy, each as a sentence.
    #[prost(string, repeated, tag = "7")]
    pub notes: Vec<String>,
    /// Set by every node from version 0.12 on.
    #[prost(message, optional, tag = "8")]
    pub scope: Option<LinkScope>,
}

/// The keys of a link that choose what it copies.
#[derive(Clone, PartialEq, Message)]
pub struct LinkScope {
    #[prost(string, repeated, tag = "1")]
    pub topics: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub exclude: Vec<String>,
    #[prost(string, tag = "3")]
    pub prefix: String,
    #[prost(uint64, tag = "4")]
    pub partitions_max: u64,
    #[prost(bool, tag = "5")]
    pub has_schemas: bool,
    #[prost(bool, tag = "6")]
    pub has_groups: bool,
    #[prost(bool, tag = "7")]
    pub has_acls: bool,
    #[prost(bool, tag = "8")]
    pub has_quotas: bool,
}

/// A reason why records are not copied.
#[derive(Clone, PartialEq, Message)]
pub struct Trouble {
    #[prost(enumeration = "Cause", tag = "1")]
    pub cause: i32,
    /// A sentence without a full stop. It may contain text of the source.
    #[prost(string, tag = "2")]
    pub detail: String,
}

/// The kind of a [`Trouble`], the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Cause {
    Unknown = 0,
    /// The link reaches another cluster than that of its mirrors, or this cluster.
    OtherCluster = 1,
    /// The source is too old, or this cluster lacks the level of links.
    Unsupported = 2,
    SourceGone = 3,
    Diverged = 4,
    /// The source refuses the login, or a right.
    Denied = 5,
    /// A batch is too large, or is damaged.
    Unreadable = 6,
    /// The leader of a mirror partition lacks the link in its configuration.
    NotConfigured = 7,
    /// This cluster refuses the topic, or cannot store its records.
    Refused = 8,
    NameTaken = 9,
    /// The source, or a leader of it, does not answer.
    Unreachable = 10,
    Stale = 11,
    /// The source has deleted records before they were copied.
    Overtaken = 12,
    /// An open transaction of the source has held the copy back for long.
    OpenTransaction = 13,
    /// The source's topic was opened from this cluster's.
    Reversible = 14,
    /// The mirror has deleted records that its source still has.
    Shortened = 15,
    /// The source is read-only, and the promotion was cancelled or takes long. The copy goes on.
    SourceClosed = 16,
}

impl Cause {
    /// Returns the name of the state in `link status`, in metrics and in the HTTP API.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Unknown => "UNKNOWN",
            Cause::OtherCluster => "OTHER_CLUSTER",
            Cause::Unsupported => "UNSUPPORTED",
            Cause::SourceGone => "SOURCE_GONE",
            Cause::Diverged => "DIVERGED",
            Cause::Denied => "DENIED",
            Cause::Unreadable => "UNREADABLE",
            Cause::NotConfigured => "NOT_CONFIGURED",
            Cause::Refused => "REFUSED",
            Cause::NameTaken => "NAME_TAKEN",
            Cause::Unreachable => "UNREACHABLE",
            Cause::Stale => "STALE",
            Cause::Overtaken => "OVERTAKEN",
            Cause::OpenTransaction => "OPEN_TRANSACTION",
            Cause::Reversible => "REVERSIBLE",
            Cause::Shortened => "SHORTENED",
            Cause::SourceClosed => "SOURCE_CLOSED",
        }
    }
}

/// The stage in the life of a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Phase {
    /// The link has no mirror of this name.
    NotCopied = 0,
    Copying = 1,
    Paused = 2,
    Promoting = 3,
    Promoted = 4,
    FailedOver = 5,
}

impl Phase {
    /// Returns the name of the state of a topic without a [`Trouble`].
    pub fn name(self) -> &'static str {
        match self {
            Phase::NotCopied => "NOT_COPIED",
            Phase::Copying => "COPYING",
            Phase::Paused => "PAUSED",
            Phase::Promoting => "PROMOTING",
            Phase::Promoted => "PROMOTED",
            Phase::FailedOver => "FAILED_OVER",
        }
    }
}

/// One topic of a link.
#[derive(Clone, PartialEq, Message)]
pub struct TopicState {
    /// The name in this cluster.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Empty with [`Phase::NotCopied`].
    #[prost(bytes = "vec", tag = "2")]
    pub topic_id: Vec<u8>,
    /// With [`Phase::NotCopied`] it has only the link.
    #[prost(message, required, tag = "3")]
    pub source: SourceTopic,
    #[prost(enumeration = "Phase", tag = "4")]
    pub phase: i32,
    /// The start of the phase.
    #[prost(sint64, tag = "5")]
    pub since_ms: i64,
    #[prost(sint32, tag = "6")]
    pub partition_count: i32,
    /// Of a mirror, the partitions that this node leads. Of an opened topic, all that it had when it opened.
    #[prost(message, repeated, tag = "7")]
    pub partitions: Vec<PartitionState>,
    /// From here on: the findings of the metadata leader.
    #[prost(message, optional, tag = "8")]
    pub trouble: Option<Trouble>,
    /// The topic that has the name of the source now, with [`Cause::SourceGone`] or [`Cause::OtherCluster`].
    #[prost(message, optional, tag = "9")]
    pub successor: Option<SourceTopic>,
    /// The reason why a promotion has not ended.
    #[prost(string, tag = "10")]
    pub obstacle: String,
    /// Of the last round, or of the promotion. None if this node has run neither since it became the metadata leader.
    #[prost(message, optional, tag = "11")]
    pub remarks: Option<Remarks>,
}

/// The differences from the source that the clients of a topic will meet here, each as a sentence.
#[derive(Clone, PartialEq, Message)]
pub struct Remarks {
    /// The groups that may skip or repeat records.
    #[prost(string, repeated, tag = "1")]
    pub group_conflicts: Vec<String>,
    /// The ACLs and quotas that clients may lack after the promotion.
    #[prost(string, repeated, tag = "2")]
    pub omissions: Vec<String>,
    /// The differences that are usually intended.
    #[prost(string, repeated, tag = "3")]
    pub notes: Vec<String>,
}

/// One partition of a mirror, or of an opened topic.
#[derive(Clone, PartialEq, Message)]
pub struct PartitionState {
    #[prost(sint32, tag = "1")]
    pub index: i32,
    /// From here to `trouble`: only of a mirror.
    #[prost(sint64, tag = "2")]
    pub high_watermark: i64,
    /// The source's high watermark in its last answer; none before this leader has one.
    #[prost(sint64, optional, tag = "3")]
    pub source_end_offset: Option<i64>,
    /// The copy has every record that the source had so long ago. 0 while it keeps up; none until it has reached an end of the source.
    #[prost(uint64, optional, tag = "4")]
    pub behind_ms: Option<u64>,
    /// The time since the source's last answer to this leader.
    #[prost(uint64, optional, tag = "5")]
    pub silence_ms: Option<u64>,
    /// The epoch of the source leader that was found to continue the copy.
    #[prost(sint32, optional, tag = "6")]
    pub checked_epoch: Option<i32>,
    #[prost(sint64, tag = "7")]
    pub missed_offsets: i64,
    /// The worst one.
    #[prost(message, optional, tag = "8")]
    pub trouble: Option<Trouble>,
    /// From here on: only of an opened topic. The first leader epoch whose records come from producers.
    #[prost(sint32, optional, tag = "9")]
    pub opened_epoch: Option<i32>,
    #[prost(message, repeated, tag = "10")]
    pub marks: Vec<Mark>,
}

/// From `start_offset` on, the leader of `leader_epoch` has appended batches that the source wrote in `source_epoch`.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Mark {
    #[prost(sint32, tag = "1")]
    pub leader_epoch: i32,
    #[prost(sint64, tag = "2")]
    pub start_offset: i64,
    #[prost(sint32, tag = "3")]
    pub source_epoch: i32,
    #[prost(bool, tag = "4")]
    pub has_batches: bool,
}
