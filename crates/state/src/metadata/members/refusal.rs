//! The answer to a command that changes nothing.

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::LogId;

/// A refused command, in words for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}: {why}. Fix: {fix}")]
pub struct Refusal {
    pub kind: RefusalKind,
    pub what: String,
    pub why: String,
    pub fix: String,
    /// With [`RefusalKind::DataLoss`]: the partitions that would lose records.
    pub partitions: Vec<LogId>,
}

/// The cause of a refusal, as far as a program acts on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalKind {
    /// The cluster has no node of that number.
    UnknownNode,
    /// A safety check failed.
    Unsafe,
    /// The command would lose records, and the operator has not accepted that.
    DataLoss,
}

impl Refusal {
    /// Returns a refusal by a safety check.
    pub fn new(what: impl Into<String>, why: impl Into<String>, fix: impl Into<String>) -> Self {
        let (what, why, fix) = (what.into(), why.into(), fix.into());
        Refusal { kind: RefusalKind::Unsafe, what, why, fix, partitions: Vec::new() }
    }
}
