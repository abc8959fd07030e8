//! Queries to the share coordinator on another node. They need level 4.

use prost::{Enumeration, Message};

/// A query to the share coordinator of a group.
#[derive(Clone, PartialEq, Message)]
pub struct ShareStateRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(string, tag = "2")]
    pub cluster_id: String,
    #[prost(string, tag = "3")]
    pub group_id: String,
    #[prost(bool, tag = "4")]
    pub lists: bool,
    #[prost(message, repeated, tag = "5")]
    pub commands: Vec<ShareStateItem>,
    /// The query is for the leader of the partitions in `commands`, which answers with their locks. Needs level 13.
    #[prost(bool, tag = "6")]
    pub asks_leader: bool,
}

/// The entries of the share partitions that a [`ShareStateRequest`] named.
#[derive(Clone, PartialEq, Message)]
pub struct ShareStateResponse {
    /// False if the sender has to find the coordinator and ask again.
    #[prost(bool, tag = "1")]
    pub is_committed: bool,
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<ShareStateItem>,
}

/// A command for a share partition, or its entry.
#[derive(Clone, PartialEq, Message)]
pub struct ShareStateItem {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub partition: i32,
    /// Encoded as the value of a record of `__share_group_state`.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub entry: Option<Vec<u8>>,
    #[prost(enumeration = "ShareStateAction", tag = "4")]
    pub action: i32,
    /// Of a claim.
    #[prost(int32, tag = "5")]
    pub leader_epoch: i32,
    /// In the answer of a leader.
    #[prost(uint32, tag = "6")]
    pub locked_records: u32,
    /// In the answer of a leader: why it cannot write dead letters.
    #[prost(string, optional, tag = "7")]
    pub hold: Option<String>,
    /// In a query for the leader: the group's first unfinished offset. The leader counts the loss if its log starts later.
    #[prost(int64, optional, tag = "8")]
    pub first_offset: Option<i64>,
    /// In a query for the leader: the offset from which it counts `unseen_records`.
    #[prost(int64, optional, tag = "9")]
    pub unseen_offset: Option<i64>,
    /// In the answer of a leader whose partition has transactions: the records that the group can get.
    #[prost(int64, optional, tag = "10")]
    pub unseen_records: Option<i64>,
    /// In a query for the leader: the first undelivered offset whose deletion would count as a loss.
    #[prost(int64, optional, tag = "11")]
    pub unchecked_offset: Option<i64>,
    /// Of a claim: the epoch of the last unclean election. In a query for the leader: the same, if the progress is older.
    #[prost(int32, tag = "12")]
    pub unclean_epoch: i32,
    /// Of a claim: the offset at which that epoch begins.
    #[prost(int64, optional, tag = "13")]
    pub unclean_offset: Option<i64>,
}

/// The kind of a command for a share partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum ShareStateAction {
    Claim = 0,
    Write = 1,
    Reset = 2,
    Delete = 3,
}
