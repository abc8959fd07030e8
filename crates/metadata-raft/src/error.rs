//! The errors of reading and writing the metadata log.

use std::io;

use chronik_consensus::BadState;
use chronik_log::snapshot::SnapshotError;
use chronik_log::vote::VoteError;
use chronik_log::{AppendError, ReadError};
use chronik_state::ids::Offset;
use thiserror::Error;

use crate::codec::CodecError;

/// Why the Raft member cannot be opened. The node does not guess.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The snapshot is damaged.
    #[error("{0}")]
    Snapshot(#[from] SnapshotError),
    /// The log is damaged.
    #[error("the metadata log cannot be read: {0}")]
    Read(#[from] ReadError),
    /// Its bytes are not whole.
    #[error("the metadata log cannot be read: {0}")]
    Io(#[from] io::Error),
    /// A batch is not one.
    #[error("the metadata log cannot be read at offset {offset}: {reason}")]
    Batch { offset: Offset, reason: String },
    /// A record is not one, or of a later version.
    #[error(
        "the metadata log cannot be decoded at offset {offset}: {source}\n\nFix: start this data directory with the version of the program that wrote it, or a later one"
    )]
    Record { offset: Offset, source: CodecError },
    /// Part of the metadata is gone.
    #[error(
        "the metadata log holds offsets {log_start_offset} to {log_end_offset}, but the newest snapshot ends at offset {snapshot_end_offset}: the entries between them are missing\n\nWithout them the node would delete topics that it does not know, with their records, so nothing was changed.\n\nFix: restore the directory `metadata` of the data directory as it was when the node last ran"
    )]
    Missing { log_start_offset: Offset, log_end_offset: Offset, snapshot_end_offset: Offset },
    /// The newest snapshot does not say who belongs to the group.
    #[error(
        "the metadata snapshot does not contain the members of the metadata Raft group: {0}\n\nFix: restore the directory `metadata` of the data directory as it was when the node last ran"
    )]
    Membership(String),
    /// The vote cannot be read.
    #[error("{0}")]
    Vote(#[from] VoteError),
    /// The vote is gone.
    #[error(
        "the file `metadata/vote` of the data directory is missing\n\nIt records the Raft vote of this node. Without it the node could vote twice, and two metadata leaders could be elected, so the node does not start. An older copy of the file has the same risk.\n\nFix: restore the file as it was when the node last ran"
    )]
    NoVote,
    /// The log cannot be what the group agreed on.
    #[error(
        "{0}\n\nWith this log the node could help to elect a metadata leader that lacks committed changes, so it does not start.\n\nFix: restore its files as they were when it last ran, or start it with an empty data directory and run chronik-server cluster replace-node (docs/operate/members.md)"
    )]
    Group(#[from] BadState),
    /// The log could not be cut to what the snapshot says.
    #[error("{0}")]
    Journal(#[from] JournalError),
}

/// Why entries could not be written. None of them may be acknowledged.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The log refuses it.
    #[error("the metadata log cannot be written: {0}")]
    Append(#[from] AppendError),
    /// What the entries take the place of could not be removed.
    #[error("the end of the metadata log cannot be truncated: {0}")]
    Cut(#[from] chronik_log::CutError),
    /// What stands beside them cannot be read.
    #[error("{0}")]
    Read(Box<OpenError>),
    /// A bug: entries are missing in between.
    #[error("entry {found} cannot be written at the position of entry {expected}")]
    Gap { expected: u64, found: u64 },
}

impl From<OpenError> for JournalError {
    fn from(error: OpenError) -> Self {
        JournalError::Read(Box::new(error))
    }
}
