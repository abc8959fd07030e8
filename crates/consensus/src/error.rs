//! The reasons for which a member rejects an input.

use thiserror::Error;

/// Why something was not taken.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum NotTaken {
    #[error("this node is not the metadata leader")]
    NotLeader,
    #[error("another membership change is still in progress")]
    ChangePending,
    #[error("the metadata leader is transferring its leadership, or has too many uncommitted entries")]
    Busy,
    #[error("the message is not for this member, or its sender is unknown")]
    Foreign,
    /// Or somebody forged the leader's word.
    #[error("the leader relies on entries that this member has confirmed but no longer has")]
    Lacks,
    #[error("this member has lost entries: it does not stand for election, and votes only for members that have them")]
    Abstains,
    /// A member with an old copy of its disk has helped to elect the sender.
    #[error("the metadata leader lacks entry {0}, which this member knows as committed")]
    Contradicts(u64),
    /// No member says such a thing; the library would panic, or keep it for ever.
    #[error("invalid message: {0}")]
    Unsound(&'static str),
    /// A bug of whoever decided.
    #[error("a record of the change needs a higher chronik.version than the cluster has finalized")]
    AboveLevel,
    #[error("the Raft library rejects it: {0}")]
    Library(String),
}
