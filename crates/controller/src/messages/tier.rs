//! The requests of tiering between nodes.

use chronik_metadata_raft::codec::TierChange;
use prost::Message;

/// The leader of a partition asks the metadata leader for a change. From level 5 on.
#[derive(Clone, PartialEq, Message)]
pub struct AlterTierRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(string, tag = "2")]
    pub cluster_id: String,
    #[prost(message, required, tag = "3")]
    pub change: TierChange,
}

/// The metadata leader's response to a change of tiered segments.
#[derive(Clone, PartialEq, Message)]
pub struct AlterTierResponse {
    /// False if the change was refused; absent if its fate is unknown.
    #[prost(bool, optional, tag = "1")]
    pub is_committed: Option<bool>,
    #[prost(uint64, tag = "2")]
    pub applied_index: u64,
}

/// Names a metadata snapshot in the object store.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct StoredSnapshot {
    /// Its last entry of the metadata log.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(fixed32, tag = "2")]
    pub checksum: u32,
    #[prost(uint32, tag = "3")]
    pub bytes: u32,
}
