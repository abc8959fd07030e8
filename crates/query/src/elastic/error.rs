//! Errors in the form that Elasticsearch's clients read.

use serde_json::{Value, json};

use crate::topics::UnknownTopic;

/// A request that is refused, or a search that has no valid response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Error {
    /// The status of the HTTP response.
    pub status: u16,
    /// The type of the exception.
    pub kind: &'static str,
    /// The error, its place in the request, and its fix.
    pub reason: String,
}

impl Error {
    /// Returns the error for a request that is not supported.
    pub fn illegal(reason: impl Into<String>) -> Self {
        Self { status: 400, kind: "illegal_argument_exception", reason: reason.into() }
    }

    pub(super) fn parsing(reason: impl Into<String>) -> Self {
        Self { status: 400, kind: "parsing_exception", reason: reason.into() }
    }

    /// Returns the body of the response.
    pub fn body(&self) -> Value {
        let cause = json!({"type": self.kind, "reason": self.reason});
        json!({"error": {"root_cause": [cause], "type": self.kind, "reason": self.reason}, "status": self.status})
    }
}

impl From<UnknownTopic> for Error {
    fn from(UnknownTopic(name): UnknownTopic) -> Self {
        Self { status: 404, kind: "index_not_found_exception", reason: format!("no such index [{name}]") }
    }
}
