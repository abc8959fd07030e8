//! The reasons why a search is refused.

use std::time::Duration;

use chronik_query::{CursorError, QueryError, RequestError, elastic};

/// A request is malformed or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuestionError {
    /// The query cannot be parsed.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// It asks for too much.
    #[error(transparent)]
    Limit(#[from] RequestError),
    /// It is not in the Elasticsearch subset.
    #[error(transparent)]
    Elastic(#[from] elastic::Error),
}

/// A search has not begun. Failures after that are missing ranges of its answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SearchError {
    /// The node lacks the current topics or ACLs.
    #[error("the node has not received the metadata of its cluster yet: try again, or ask another node")]
    Starting,
    /// Too many searches wait for a thread.
    #[error("too many searches are waiting on this node: try again in a few seconds")]
    Busy,
    /// The caller has exceeded its fetch quota, and has to wait for this time.
    #[error("the searches of this user have exceeded its consumer_byte_rate: try again in {} ms", .0.as_millis())]
    Throttled(Duration),
    /// See [`QuestionError`].
    #[error(transparent)]
    Question(#[from] QuestionError),
    /// The cursor belongs to another search.
    #[error(transparent)]
    Cursor(#[from] CursorError),
}
