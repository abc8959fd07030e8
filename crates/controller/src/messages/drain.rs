//! The metadata leader asks a node to drain before a planned handover. Versions before 0.12 answer UNIMPLEMENTED.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DrainRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(string, tag = "2")]
    pub cluster_id: String,
    #[prost(message, repeated, tag = "3")]
    pub leaderships: Vec<Leadership>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Leadership {
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub partition: i32,
    #[prost(int32, tag = "3")]
    pub leader_epoch: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DrainResponse {
    /// All leaderships of the request may end.
    #[prost(bool, tag = "1")]
    pub is_drained: bool,
}
