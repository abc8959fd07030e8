//! The requests of backups to one node: the steps of a point, and the state of the journal (docs/format.md).
//!
//! They travel in a tagged field of ListTransactions. Another broker ignores the field, and answers without it.

use kafka_wire_core::{TaggedField, TaggedFields};
use prost::{Enumeration, Message};

const TAG: u32 = 10_077;

#[derive(Clone, PartialEq, Message)]
pub struct BackupQuery {
    #[prost(enumeration = "Action", tag = "1")]
    pub action: i32,
    /// Names the hold.
    #[prost(fixed64, tag = "2")]
    pub token: u64,
    #[prost(int64, tag = "3")]
    pub hold_ms: i64,
    /// The partitions of [`Action::Expiries`] and [`Action::Save`].
    #[prost(message, repeated, tag = "4")]
    pub logs: Vec<LogEnd>,
}

/// A partition, and for [`Action::Save`] the end of its wanted records. For [`Action::Expiries`] the end of a mirror, or 0.
#[derive(Clone, PartialEq, Message)]
pub struct LogEnd {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub index: i32,
    #[prost(int64, tag = "3")]
    pub end_offset: i64,
}

/// The tombstones and markers that one replica has removed. Times travel as ages, so that the clocks need not agree.
#[derive(Clone, PartialEq, Message)]
pub struct LogExpiry {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub index: i32,
    #[prost(int64, tag = "3")]
    pub end_offset: i64,
    #[prost(int64, tag = "4")]
    pub removed_age_ms: i64,
    #[prost(int64, optional, tag = "5")]
    pub retention_ms: Option<i64>,
    #[prost(int64, tag = "6")]
    pub earlier_retention_ms: i64,
    #[prost(int64, tag = "7")]
    pub raised_age_ms: i64,
}

/// Offsets of one replica whose damaged records an operator has given up.
#[derive(Clone, PartialEq, Message)]
pub struct GivenUpOffsets {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub index: i32,
    #[prost(int64, tag = "3")]
    pub start_offset: i64,
    #[prost(int64, tag = "4")]
    pub end_offset: i64,
}

/// [`Action::Status`], [`Action::Expiries`] and [`Action::Repairs`] need Describe on the cluster, and all others need ClusterAction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Action {
    Unknown = 0,
    Hold = 1,
    Offsets = 2,
    Ends = 3,
    Confirm = 4,
    /// Returns, as the end of each compacted log, the offset before which records may have replaced older ones.
    Compaction = 5,
    Status = 6,
    /// Returns the partitions of the topics that are being deleted: the end of the log, and a start before it if a transaction is open.
    FinalEnds = 7,
    /// Returns the expiries of the node's replicas of these partitions.
    Expiries = 8,
    /// Returns when the node's journal has these partitions up to their ends, or after `hold_ms`.
    Save = 9,
    /// Returns, as the end of each log, the highest offset of a DeleteRecords that the node remembers.
    Deletions = 10,
    /// Returns the offsets that `repair` has given up in the node's replicas.
    Repairs = 11,
}

#[derive(Clone, PartialEq, Message)]
pub struct BackupReply {
    /// The partitions that the node leads, and for which the action has succeeded.
    #[prost(message, repeated, tag = "1")]
    pub topics: Vec<LedTopic>,
    #[prost(message, repeated, tag = "2")]
    pub offsets: Vec<CommittedTopic>,
    /// The hold was granted, and no commit has begun since.
    #[prost(bool, tag = "3")]
    pub is_unbroken: bool,
    /// For [`Action::Status`]: the topics whose restore is not complete, as far as the caller may describe them.
    #[prost(string, repeated, tag = "20")]
    pub restoring_topics: Vec<String>,
    /// The last entry of the metadata log that the node has applied.
    #[prost(uint64, tag = "4")]
    pub metadata_index: u64,
    /// None without `backup.continuous`.
    #[prost(message, optional, tag = "5")]
    pub status: Option<JournalStatus>,
    #[prost(message, repeated, tag = "6")]
    pub expiries: Vec<LogExpiry>,
    /// For [`Action::Status`], if this process has restored the cluster at its start.
    #[prost(message, optional, tag = "21")]
    pub restore: Option<RestoreOutcome>,
    /// For [`Action::Offsets`]. Version 0.20.5 does not have it.
    #[prost(message, optional, tag = "22")]
    pub closed: Option<ClosedTopics>,
    /// For [`Action::Status`]: the node's clock. Version 0.20.5 does not have it.
    #[prost(int64, optional, tag = "23")]
    pub now_ms: Option<i64>,
    /// For [`Action::Repairs`], as far as the caller may describe the topics.
    #[prost(message, repeated, tag = "24")]
    pub given_up: Vec<GivenUpOffsets>,
}

/// The IDs of the topics whose closing a node had applied before it read the offsets.
#[derive(Clone, PartialEq, Message)]
pub struct ClosedTopics {
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub ids: Vec<Vec<u8>>,
    /// Those of them in which an open transaction has offsets.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub pending_ids: Vec<Vec<u8>>,
}

/// The faults that a restore at the start of a node has found.
#[derive(Clone, PartialEq, Message)]
pub struct RestoreOutcome {
    /// The reasons why it is incomplete.
    #[prost(string, repeated, tag = "1")]
    pub lacks: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub warnings: Vec<String>,
    /// The time since its end.
    #[prost(int64, tag = "3")]
    pub age_ms: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LedTopic {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    pub partitions: Vec<LedPartition>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct LedPartition {
    #[prost(int32, tag = "1")]
    pub index: i32,
    #[prost(int32, tag = "2")]
    pub leader_epoch: i32,
    #[prost(int64, tag = "3")]
    pub start_offset: i64,
    #[prost(int64, tag = "4")]
    pub end_offset: i64,
    /// The last stable offset, if an open transaction keeps it below the high watermark. Nodes up to 0.20.5 do not tell it.
    #[prost(int64, optional, tag = "5")]
    pub stable_offset: Option<i64>,
}

/// The offsets of one group in one topic.
#[derive(Clone, PartialEq, Message)]
pub struct CommittedTopic {
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(message, repeated, tag = "3")]
    pub partitions: Vec<CommittedPartition>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CommittedPartition {
    #[prost(int32, tag = "1")]
    pub index: i32,
    #[prost(int64, tag = "2")]
    pub offset: i64,
    #[prost(string, tag = "3")]
    pub metadata: String,
}

/// The continuous backup as one node sees it. Only the metadata leader knows more than the URL and the interval.
#[derive(Clone, PartialEq, Message)]
pub struct JournalStatus {
    #[prost(string, tag = "1")]
    pub url: String,
    #[prost(int64, tag = "2")]
    pub interval_ms: i64,
    /// For how long this node has been the writer.
    #[prost(int64, optional, tag = "3")]
    pub writing_ms: Option<i64>,
    /// The age of the last exact point that is stored, or was found unchanged.
    #[prost(int64, optional, tag = "4")]
    pub lag_ms: Option<i64>,
    /// A time at which `--until` chooses that point.
    #[prost(int64, optional, tag = "5")]
    pub point_ms: Option<i64>,
    /// A time at which `--until` and `--newest` choose the last point. None while the last entry has no base.
    #[prost(int64, optional, tag = "40")]
    pub newest_ms: Option<i64>,
    /// The time of the oldest base.
    #[prost(int64, optional, tag = "6")]
    pub oldest_ms: Option<i64>,
    /// The reason why the last point is not stored, or is not exact.
    #[prost(string, optional, tag = "7")]
    pub trouble: Option<String>,
    /// The trouble lasts until an operator acts.
    #[prost(bool, tag = "8")]
    pub is_stopped: bool,
    /// The failure of the last base or expiry.
    #[prost(string, optional, tag = "9")]
    pub base_failure: Option<String>,
    /// The last loss or truncation of records, for an hour.
    #[prost(string, optional, tag = "10")]
    pub gap: Option<String>,
    /// Without `lag_ms`: the time for which no point is known to restore. It goes on across restarts and leaders.
    #[prost(int64, optional, tag = "20")]
    pub uncovered_ms: Option<i64>,
    /// The time at which the base and the entries of the newest point were last read, and found intact.
    #[prost(int64, optional, tag = "21")]
    pub checked_ms: Option<i64>,
    /// The reason why they cannot be read.
    #[prost(string, optional, tag = "22")]
    pub check_failure: Option<String>,
    /// The damaged object that the newest point needs, until a new base has replaced it.
    #[prost(string, optional, tag = "23")]
    pub damage: Option<String>,
    /// The claim of a running cluster that has lost the journal.
    #[prost(string, optional, tag = "24")]
    pub dispute: Option<String>,
    /// The store's refusal to delete expired objects.
    #[prost(string, optional, tag = "25")]
    pub expiry_refusal: Option<String>,
    /// The random ID in the entries of this node's writer. The next metadata leader knows its predecessor by it.
    #[prost(fixed64, optional, tag = "26")]
    pub writer_id: Option<u64>,
    /// The topics that were deleted a moment ago, and those whose gap is not stored yet.
    #[prost(message, repeated, tag = "27")]
    pub deletions: Vec<DeletedTopic>,
    /// DeleteTopics closes its topics, and waits for the journal.
    #[prost(bool, tag = "28")]
    pub drains_deletions: bool,
    /// The ID of this node's data directory, if it keeps notes of its entries. Every node answers for itself.
    #[prost(fixed64, optional, tag = "29")]
    pub disk_id: Option<u64>,
    /// The note on that disk. A new metadata leader compares it with the last entry.
    #[prost(fixed64, optional, tag = "30")]
    pub note: Option<u64>,
    /// The node knows of a time without the journal, and has seen no point since. Absent before version 0.20.4.
    #[prost(bool, tag = "31")]
    pub has_paused: bool,
    /// A former URL, and the reason why the journal there does not name the present one. Absent before version 0.20.5.
    #[prost(string, optional, tag = "32")]
    pub former_failure: Option<String>,
    /// The pin for which the last expiry has kept points. Absent up to version 0.20.5.
    #[prost(string, optional, tag = "33")]
    pub expiry_hold: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct DeletedTopic {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    /// A time at which `--until` chooses a point with all its records.
    #[prost(int64, optional, tag = "2")]
    pub point_ms: Option<i64>,
    /// Without such a point: the missing records, in words.
    #[prost(string, optional, tag = "3")]
    pub gap: Option<String>,
    /// Only `--newest` chooses that point.
    #[prost(bool, tag = "4")]
    pub is_inexact: bool,
}

/// Returns the tagged fields that carry a query or a reply.
pub fn to_fields(message: &impl Message) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(TAG, message.encode_to_vec().into())]).unwrap_or_default()
}

/// Returns none if the field is absent or cannot be decoded.
pub fn from_fields<M: Message + Default>(fields: &TaggedFields) -> Option<M> {
    M::decode(&fields.iter().find(|field| field.tag() == TAG)?.data()[..]).ok()
}
