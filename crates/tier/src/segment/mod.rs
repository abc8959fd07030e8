//! Tiered segments in the object store: their names and bytes (docs/format.md), and how they are written and read.

pub mod beats;
mod check;
mod cost;
mod format;
pub mod names;
mod owner;
mod parts;
mod read;
#[cfg(test)]
mod tests;
mod upload;
mod upload_budget;

use chronik_log::ReadError;
use chronik_state::tier::owner::NotOwner;
use chronik_state::tier::{KEEPS_OLD_COPY, LACKS_SEGMENT_OF, MAY_BE_UPLOADED, MAY_HAVE_LAST_COPY};

pub use check::{Loss, check, looks_whole};
pub use cost::Cost;
pub use format::{Chunk, ChunkEntry, Index};
pub use owner::claim;
pub use parts::PartsUpload;
pub use read::{read_checked, read_chunk, read_index, read_producers};
pub use upload::{Replacement, Retry, SegmentUpload, Uploaded};
pub use upload_budget::UploadBudget;

use crate::{ErrorKind, StoreError};

/// A failure of tiering. The work is retried.
#[derive(Debug, thiserror::Error)]
pub enum TierError {
    #[error("{0}")]
    Store(#[from] StoreError),
    #[error("the object {0} is damaged or has an unknown version")]
    Damaged(String),
    #[error(
        "the store has lost records of which this node {MAY_HAVE_LAST_COPY} ({loss}), and the node cannot upload them \
         again: {reason}. It keeps its disk from offset {offset} on. If that lasts, restore the object, or make this node the leader, \
         save the records, and give up those before offset {end_offset} with DeleteRecords{}",
        with_intact(*.intact_offsets)
    )]
    LastCopy { loss: String, reason: String, offset: i64, end_offset: i64, intact_offsets: i64 },
    #[error(
        "the store has lost records ({loss}). {MAY_BE_UPLOADED} within a minute, so start any \
         that is stopped, and see that all nodes have the same store. Otherwise restore the object, or give up the records before offset {end_offset} with DeleteRecords{}",
        with_intact(*.intact_offsets)
    )]
    Lost { loss: String, end_offset: i64, intact_offsets: i64 },
    #[error("{KEEPS_OLD_COPY} {directory} stays, and is uploaded once that works: {cause}")]
    InOldCopy { directory: String, cause: Box<TierError> },
    #[error("{KEEPS_OLD_COPY} {directory} stays until the store has shown its records: {cause}")]
    OldCopyUnchecked { directory: String, cause: String },
    #[error("{LACKS_SEGMENT_OF} node {leader} ({key})")]
    OfOtherNode { key: String, leader: i32 },
    #[error("it has only a part of their segment")]
    PartialCopy,
    #[error("the store did not answer in time")]
    TimedOut,
    #[error("{0}")]
    NotOwner(#[from] NotOwner),
    #[error(
        "the object {key} is missing. Either this is not the store that has the cluster's segments: give all nodes the \
         same [tier] url, and a directory as one shared file system. Or the object was deleted, if all nodes miss it: write it once, with the contents {contents:?}"
    )]
    OwnerMissing { key: String, contents: String },
    #[error("this cluster has not taken the segments over from the former one; the log of the node has the reason")]
    TakeoverHeld,
    #[error("the file {file} in data_dir cannot be read or written: {0}", file = beats::FILE)]
    BeatsFile(std::io::Error),
    #[error("the local log cannot be read: {0}")]
    Log(#[from] ReadError),
    #[error("the local batch at offset {0} is damaged, and is not uploaded before its repair")]
    DamagedBatch(i64),
    #[error("the local log has changed during the upload")]
    LogChanged,
}

/// Ends the advice for a loss that has `count` offsets of the partition before it.
fn with_intact(count: i64) -> String {
    if count > 0 {
        format!(". That also deletes the {count} offsets before the loss, which may be intact")
    } else {
        String::new()
    }
}

impl TierError {
    /// Returns whether an object lies in a storage class that cannot be read.
    pub fn is_archived(&self) -> bool {
        matches!(self, TierError::Store(error) if error.is_archived())
    }

    /// Returns whether an object is missing or damaged, so that a retry will not help.
    pub fn is_loss(&self) -> bool {
        matches!(self, TierError::Damaged(_) | TierError::Store(StoreError { kind: ErrorKind::NotFound, .. }))
    }
}
