//! The one error of this crate.

/// A file is damaged or uses a feature that is not supported, or an update does not fit its table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(String);

impl FormatError {
    pub fn new(reason: impl Into<String>) -> FormatError {
        FormatError(reason.into())
    }

    pub(crate) fn partitioned() -> FormatError {
        FormatError::new("another program has partitioned the table, and partitions are not supported")
    }
}
