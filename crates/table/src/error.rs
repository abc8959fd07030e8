//! The failures of a command, and those of a writer's turn.

use chronik_iceberg::FormatError;
use chronik_state::table::{Reason, Stop};
use chronik_table_rows::FileError;
use chronik_tier::StoreError;

use crate::catalog::{CatalogError, CommitError};

/// The reason why a table was not loaded or changed. Each has a whole message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// No table has this name.
    #[error("{0}")]
    Unknown(String),
    /// The state of the table does not allow it.
    #[error("{0}")]
    Refused(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// The reason why a turn has ended early.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// The writer tries again.
    Wait(String),
    /// The same, after a commit that may or may not have been applied.
    Commit(String),
    /// The same, on a node that has the standing of a copy.
    WaitAsCopy(Reason),
    /// The table needs an operator.
    Stop(Reason),
    /// A record of a mirror may have a schema that the link has not copied yet.
    LacksSchemas,
}

impl Trouble {
    /// The table stops, and `table resume` then accepts no loss.
    pub(crate) fn stop(text: &str) -> Trouble {
        Trouble::Stop(Reason::plain(text))
    }

    /// The table cannot be continued in its present state.
    pub(crate) fn invalid(reason: impl std::fmt::Display) -> Trouble {
        Trouble::stop(&format!(
            "{reason}. Correct that and run `table resume`, or replace all rows with `table rebuild`"
        ))
    }
}

impl From<Stop> for Trouble {
    fn from(stop: Stop) -> Trouble {
        Trouble::Stop(stop.into())
    }
}

impl From<TableError> for Trouble {
    fn from(error: TableError) -> Trouble {
        Trouble::Wait(error.to_string())
    }
}

impl From<StoreError> for Trouble {
    fn from(error: StoreError) -> Trouble {
        Trouble::Wait(error.to_string())
    }
}

impl From<FileError> for Trouble {
    fn from(error: FileError) -> Trouble {
        Trouble::Wait(error.to_string())
    }
}

impl From<FormatError> for Trouble {
    fn from(error: FormatError) -> Trouble {
        Trouble::invalid(error)
    }
}

impl From<CatalogError> for Trouble {
    fn from(error: CatalogError) -> Trouble {
        match error {
            CatalogError::Invalid(_) => Trouble::invalid(error),
            _ => Trouble::Wait(error.to_string()),
        }
    }
}

impl From<CommitError> for Trouble {
    fn from(error: CommitError) -> Trouble {
        match error {
            CommitError::Failed(error @ CatalogError::Invalid(_)) => error.into(),
            error => Trouble::Commit(error.to_string()),
        }
    }
}
