//! The part of a search that another node carries out. It needs level 8.

use bytes::Bytes;
use prost::Message;

use super::Origin;

/// A request about the partitions that the receiver leads.
#[derive(Clone, PartialEq, Message)]
pub struct SearchRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(string, tag = "2")]
    pub cluster_id: String,
    /// The receiver checks the rights of this client.
    #[prost(message, optional, tag = "3")]
    pub origin: Option<Origin>,
    /// A message of the crate `search`.
    #[prost(bytes = "bytes", tag = "4")]
    pub body: Bytes,
}

/// The answer to a [`SearchRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct SearchResponse {
    /// Absent if the receiver has not carried out the request.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub body: Option<Bytes>,
}
