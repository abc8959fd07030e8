//! The errors of this crate. A bad record is none of them: it becomes a row.

use parquet::errors::ParquetError;

/// A Parquet file cannot be read or written. The files of the table have to stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(pub(crate) String);

/// The reason why this node cannot write rows with the columns of a table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    #[error("the table has version {0} of the type mapping, which this node does not know; upgrade the node")]
    Version(u32),
    #[error("the table property chronik.mapping is missing or damaged; restore it, or rebuild the table")]
    Property,
    #[error("another program has changed the column {column:?}: {change}; undo that, or rebuild the table")]
    Changed { column: String, change: &'static str },
}

impl FileError {
    pub(crate) fn damaged(how: impl std::fmt::Display) -> Self {
        Self(format!("the Parquet file is damaged: {how}"))
    }

    pub(crate) fn other_type(id: i32) -> Self {
        Self(format!("the column with the field ID {id} has another type in the Parquet file than in the table"))
    }
}

impl From<ParquetError> for FileError {
    fn from(error: ParquetError) -> Self {
        Self(error.to_string())
    }
}
