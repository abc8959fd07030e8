//! A text that is no query, such as a line of a log. It is searched as it is, and refused only if no record contains it.

use chronik_query::{Query, QueryError};

use super::searcher;
use crate::api::Problem;

pub(super) struct Pasted {
    text: String,
    error: QueryError,
}

impl Pasted {
    /// Replaces `query` with the query for its text, if it cannot be parsed.
    pub(super) fn replace(query: &mut String, now_ms: i64) -> Option<Pasted> {
        let error = Query::parse(query, now_ms).err()?;
        let literal =
            Some(Query::of_text(query).to_string()).filter(|literal| Query::parse(literal, now_ms).is_ok())?;
        Some(Pasted { text: std::mem::replace(query, literal), error })
    }

    /// Returns the error of the query if its text `is_absent` from the records.
    pub(super) fn check(&self, is_absent: bool) -> Result<(), Problem> {
        if is_absent { Err(searcher::wrong_query(&self.error, &self.text)) } else { Ok(()) }
    }

    pub(super) fn warning(&self) -> String {
        format!("the text was searched as it is, because it is not a query: {}", self.error)
    }
}
