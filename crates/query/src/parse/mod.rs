//! The parser of the query language (`docs/operate/search-language.md`), and of Lucene's syntax for `query_string`.
//!
//! ```text
//! query   = all { "OR" all }
//! all     = unary { ["AND"] unary }
//! unary   = ("NOT" | "-") unary | [name ":"] ("(" query ")" | value)
//! value   = text | "/" pattern "/" | "~" quoted | "=" text | (">" | ">=" | "<" | "<=") text
//!         | ("[" | "{") text "TO" text ("]" | "}") | "IN" "[" { text } "]"
//! ```

mod error;
mod lucene;
mod scanner;
#[cfg(test)]
mod tests;
mod value;

pub use self::error::QueryError;
pub(crate) use self::lucene::Lucene;
use self::scanner::Scanner;
use crate::limits::{DEPTH_MAX, QUERY_BYTES_MAX};
use crate::query::{ClauseCount, Expr, Field, Query, Target};

impl Query {
    /// Parses the query language. An empty query matches every record. Relative times count from `now_ms`.
    ///
    /// # Errors
    ///
    /// The text is not a query, or exceeds a [limit](crate::limits).
    pub fn parse(text: &str, now_ms: i64) -> Result<Self, QueryError> {
        let mut parser = Parser::new(text, now_ms, None)?;
        let root = parser.whole_text()?;
        Ok(Self { root, warnings: parser.warnings })
    }
}

/// A field as a query names it.
#[derive(Debug, Clone)]
pub(crate) struct Name {
    pub(crate) target: Target,
    /// Whether text is compared with the whole value.
    pub(crate) is_whole: bool,
}

impl Name {
    pub(crate) const ANY: Self = Self { target: Target::Content(Field::Any), is_whole: false };

    pub(crate) fn of(target: Target) -> Self {
        Self { is_whole: !matches!(&target, Target::Content(field) if !field.is_whole()), target }
    }
}

struct Parser<'a> {
    scanner: Scanner<'a>,
    now_ms: i64,
    lucene: Option<&'a Lucene<'a>>,
    depth: usize,
    count: ClauseCount,
    warnings: Vec<String>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, now_ms: i64, lucene: Option<&'a Lucene<'a>>) -> Result<Self, QueryError> {
        let scanner = Scanner::new(text, lucene.is_some());
        if text.len() > QUERY_BYTES_MAX {
            let message = format!("the query is longer than {QUERY_BYTES_MAX} bytes");
            let excess = text.floor_char_boundary(QUERY_BYTES_MAX)..text.len();
            return Err(QueryError::new(text, excess, message, "split it into several searches"));
        }
        Ok(Self { scanner, now_ms, lucene, depth: 0, count: ClauseCount::default(), warnings: Vec::new() })
    }

    fn whole_text(&mut self) -> Result<Expr, QueryError> {
        if self.scanner.after_space().is_none() {
            return Ok(Expr::EVERYTHING);
        }
        let root = self.group(None)?;
        match self.scanner.after_space() {
            None => Ok(root),
            Some(_) => Err(self.scanner.error_here("this `)` has no `(`", "remove it, or put the text in quotes")),
        }
    }

    /// Parses up to a `)` or the end. `scope` is the field before the `(`.
    fn group(&mut self, scope: Option<&Name>) -> Result<Expr, QueryError> {
        if let Some(lucene) = self.lucene {
            return self.lucene_group(lucene, scope);
        }
        let mut alternatives = vec![self.conjunction(scope)?];
        while self.scanner.eat_keyword("OR") {
            alternatives.push(self.conjunction(scope)?);
        }
        Ok(Expr::any(alternatives))
    }

    fn conjunction(&mut self, scope: Option<&Name>) -> Result<Expr, QueryError> {
        let mut parts = vec![self.unary(scope)?];
        while !self.scanner.is_at_group_end() && !self.scanner.is_at_keyword("OR") {
            self.scanner.eat_keyword("AND");
            parts.push(self.unary(scope)?);
        }
        Ok(Expr::all(parts))
    }

    fn unary(&mut self, scope: Option<&Name>) -> Result<Expr, QueryError> {
        self.scanner.after_space();
        let start = self.scanner.at();
        // After a field, `-5` is a number.
        let is_minus = |next: char| !(next.is_whitespace() || (scope.is_some() && next.is_ascii_digit()));
        let has_minus = self.scanner.rest().strip_prefix('-').is_some_and(|rest| rest.starts_with(is_minus));
        if self.scanner.eat_keyword("NOT") || (has_minus && self.scanner.eat("-")) {
            return self.nested(start, |parser| parser.unary(scope)).map(Expr::negated);
        }
        self.primary(scope)
    }

    fn primary(&mut self, scope: Option<&Name>) -> Result<Expr, QueryError> {
        if self.scanner.is_at_group_end() || ["AND", "OR"].iter().any(|word| self.scanner.is_at_keyword(word)) {
            let hint = "add a word or `field:value`; to search for AND, OR or NOT, put the word in quotes";
            return Err(self.scanner.error_here("a condition is missing", hint));
        }
        let start = self.scanner.at();
        let written = self.scanner.field_name()?;
        if let Some(written) = &written
            && self.scanner.rest().chars().next().is_none_or(|next| next.is_whitespace() || next == ')')
            && self.lucene.is_none()
        {
            let hint = format!("write `{written}:value` without a space, or put the text in quotes");
            return Err(self.scanner.error_from(start, format!("the field `{written}` has no value"), hint));
        }
        let name = match (written, self.lucene) {
            (Some(written), Some(lucene)) if written == "_exists_" => return self.lucene_exists(lucene, start),
            (Some(written), Some(lucene)) => Some(self.refused_from(start, (lucene.name_of)(&written))?),
            (written, _) => written.map(|written| Name::of(Target::named(&written))),
        };
        let name = name.as_ref().or(scope);
        if self.scanner.after_space() == Some('(') {
            return self.parenthesised(name);
        }
        let clause = self.value(name)?;
        self.counted(start, clause)
    }

    fn parenthesised(&mut self, scope: Option<&Name>) -> Result<Expr, QueryError> {
        let start = self.scanner.at();
        self.scanner.eat("(");
        let inner = self.nested(start, |parser| parser.group(scope))?;
        if !self.scanner.eat(")") {
            return Err(self.scanner.error_at(start..start + 1, "this `(` is not closed", "add a `)`"));
        }
        Ok(inner)
    }

    fn nested(
        &mut self,
        start: usize,
        parse: impl FnOnce(&mut Self) -> Result<Expr, QueryError>,
    ) -> Result<Expr, QueryError> {
        if self.depth == DEPTH_MAX {
            let message = format!("the query has more than {DEPTH_MAX} levels");
            return Err(self.scanner.error_from(start, message, "remove parentheses and negations"));
        }
        self.depth += 1;
        let inner = parse(self);
        self.depth -= 1;
        inner
    }

    fn counted(&mut self, start: usize, clause: Expr) -> Result<Expr, QueryError> {
        match self.count.add(&clause) {
            Ok(()) => Ok(clause),
            Err(message) => Err(self.scanner.error_from(start, message, "split it into several searches")),
        }
    }
}
