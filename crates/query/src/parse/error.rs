//! The error of a query that cannot be parsed.

use std::ops::Range;

/// Says what is wrong with a query, where, and how to correct it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} (at character {character}): {hint}")]
pub struct QueryError {
    /// The wrong bytes of the query; empty where a part is missing.
    pub span: Range<usize>,
    /// The start of `span` in characters, from 1.
    pub character: usize,
    /// The mistake in the query.
    pub message: String,
    /// The fix.
    pub hint: String,
}

impl QueryError {
    pub(super) fn new(query: &str, span: Range<usize>, message: impl Into<String>, hint: impl Into<String>) -> Self {
        let character = query[..span.start].chars().count() + 1;
        Self { span, character, message: message.into(), hint: hint.into() }
    }

    /// Returns two lines for a terminal: the query around the error, and marks under the wrong part.
    pub fn excerpt(&self, query: &str) -> String {
        const CONTEXT: usize = 50;
        let skipped = (self.character - 1).saturating_sub(CONTEXT);
        let printable = |character: char| if character.is_control() { ' ' } else { character };
        let line: String = query.chars().skip(skipped).take(2 * CONTEXT).map(printable).collect();
        let marks = query.get(self.span.clone()).map_or(1, |wrong| wrong.chars().count().clamp(1, CONTEXT));
        format!("{line}\n{}{}", " ".repeat(self.character - 1 - skipped), "^".repeat(marks))
    }
}
