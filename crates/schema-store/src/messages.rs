//! The requests to the leader of the topic. They need level 8 (docs/format.md).
//!
//! Between nodes they travel like Kafka requests, after an API key that Kafka does not have. So they reach the leader of a
//! cluster and a configured leader alike.

use bytes::Bytes;
use prost::{Enumeration, Message};

/// The first bytes of a request and of a response.
const API_KEY: [u8; 2] = 10_054_i16.to_be_bytes();

/// Returns whether a request of another node is for [`SchemaStore::serve_node`](crate::SchemaStore::serve_node).
pub fn is_log_frame(frame: &[u8]) -> bool {
    frame.starts_with(&API_KEY)
}

pub(crate) fn encode(message: &impl Message) -> Bytes {
    [&API_KEY[..], &message.encode_to_vec()].concat().into()
}

pub(crate) fn decode<M: Message + Default>(frame: &Bytes) -> Option<M> {
    is_log_frame(frame).then(|| M::decode(frame.slice(API_KEY.len()..)).ok())?
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LogRequest {
    #[prost(enumeration = "Action", tag = "1")]
    pub(crate) action: i32,
    /// The sender.
    #[prost(int32, tag = "2")]
    pub(crate) node_id: i32,
    /// With the next two fields, the position of the sender's copy.
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) topic_id: Vec<u8>,
    #[prost(int64, tag = "4")]
    pub(crate) end_offset: i64,
    #[prost(sint32, tag = "5")]
    pub(crate) last_epoch: i32,
    /// The batch to append.
    #[prost(bytes = "bytes", tag = "6")]
    pub(crate) batch: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Action {
    /// Returns committed batches after the position.
    Read = 0,
    /// Appends the batch if the log ends at the position.
    Append = 1,
    /// Repeats an append whose result is unknown. It also succeeds if the batch follows the position already.
    AppendAgain = 2,
    /// Creates the topic unless it exists.
    Create = 3,
    /// Succeeds if the topic does not exist.
    ConfirmAbsence = 4,
    /// As `Read`, from this node's replica in any role, which may be behind. Never sent to another node.
    ReadReplica = 5,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LogResponse {
    #[prost(enumeration = "Status", tag = "1")]
    pub(crate) status: i32,
    /// The cause of [`Status::Unavailable`].
    #[prost(string, tag = "2")]
    pub(crate) cause: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) batches: Bytes,
    /// With the next field, the position after `batches`.
    #[prost(int64, tag = "4")]
    pub(crate) end_offset: i64,
    #[prost(sint32, tag = "5")]
    pub(crate) last_epoch: i32,
    /// No committed record followed `batches` when they had been read.
    #[prost(bool, tag = "6")]
    pub(crate) is_complete: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Status {
    /// The result of an append is unknown.
    Unavailable = 0,
    Done = 1,
    /// The log does not contain the position: the copy has records that the log has lost.
    Diverged = 2,
    /// The batch was not appended.
    Conflict = 3,
}

impl From<Status> for LogResponse {
    fn from(status: Status) -> Self {
        LogResponse { status: status.into(), ..LogResponse::default() }
    }
}
