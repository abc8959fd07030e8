//! The reasons why the topic cannot be read or written.

use chronik_schema_registry::{ApiError, Code};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StoreError {
    /// Another attempt may succeed, for example with the next leader.
    #[error("{0}")]
    Unavailable(String),
    /// The operator has to act, or a restore has to end.
    #[error("{0}")]
    Unusable(String),
    /// A link keeps the topic closed to changes.
    #[error("{0}")]
    ReadOnly(String),
}

impl StoreError {
    pub(crate) fn unavailable(cause: impl ToString) -> Self {
        StoreError::Unavailable(cause.to_string())
    }

    pub(crate) fn stopping() -> Self {
        StoreError::unavailable("the node is stopping")
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(cause) => Code::Timeout.because(format!(
                "The schema registry is not available: {cause}. Repeat the request; chronik-server cluster status shows \
                 the state of the topic __schemas."
            )),
            StoreError::Unusable(cause) => Code::Store.because(format!("The schema registry cannot be used: {cause}.")),
            StoreError::ReadOnly(cause) => {
                Code::NotPermitted.because(format!("The schema registry accepts no changes: {cause}."))
            }
        }
    }
}
