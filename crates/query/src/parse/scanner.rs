//! Reads the tokens of a query: keywords, field names, texts and patterns.

use std::ops::Range;

use super::error::QueryError;
use crate::glob::{Glob, Part};

pub(super) struct Scanner<'a> {
    query: &'a str,
    at: usize,
    is_lucene: bool,
}

/// A text with its escapes resolved.
pub(super) struct Text<'a> {
    /// As it stands in the query, with its quotes.
    pub(super) written: &'a str,
    pub(super) glob: Glob,
}

impl Text<'_> {
    pub(super) fn is_quoted(&self) -> bool {
        self.written.starts_with('"')
    }
}

impl<'a> Scanner<'a> {
    pub(super) fn new(query: &'a str, is_lucene: bool) -> Self {
        Self { query, at: 0, is_lucene }
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.query[self.at..]
    }

    /// Skips white space, and returns the next character.
    pub(super) fn after_space(&mut self) -> Option<char> {
        self.at = self.query.len() - self.rest().trim_start().len();
        self.rest().chars().next()
    }

    pub(super) fn is_at_group_end(&mut self) -> bool {
        matches!(self.after_space(), None | Some(')'))
    }

    pub(super) fn is_at_keyword(&mut self, keyword: &str) -> bool {
        self.after_space();
        self.rest().strip_prefix(keyword).is_some_and(|rest| rest.chars().next().is_none_or(ends_text))
    }

    pub(super) fn eat_keyword(&mut self, keyword: &str) -> bool {
        self.is_at_keyword(keyword) && self.eat(keyword)
    }

    pub(super) fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    /// Reads a name and its colon, if they are next. `10:15` and `https://…` have no name.
    pub(super) fn field_name(&mut self) -> Result<Option<String>, QueryError> {
        let start = self.at;
        if self.rest().starts_with(|first: char| first.is_alphabetic() || "\"_@$*".contains(first)) {
            let text = self.text(":")?;
            if !self.rest().starts_with("://") && self.eat(":") {
                return self.name_of(start, &text.glob).map(Some);
            }
        }
        self.at = start;
        Ok(None)
    }

    fn name_of(&self, start: usize, glob: &Glob) -> Result<String, QueryError> {
        match glob.parts() {
            [] => Err(self.error_from(start, "the field has no name", "write the name before the `:`")),
            [Part::Many] => Ok("*".to_owned()),
            [Part::Bytes(name)] => Ok(String::from_utf8_lossy(name).into_owned()),
            [Part::Bytes(name), Part::Many] if name.ends_with(b".") => {
                Ok(format!("{}*", String::from_utf8_lossy(name)))
            }
            _ => Err(self.error_from(start, "the name of the field has a wildcard", "only `parent.*` is possible")),
        }
    }

    /// Reads a text in quotes, or one that ends at white space, a parenthesis, a quote or one of `stops`.
    pub(super) fn text(&mut self, stops: &str) -> Result<Text<'a>, QueryError> {
        let start = self.at;
        let is_quoted = self.eat("\"");
        let mut glob = Glob::default();
        loop {
            let next = self.rest().chars().next();
            let character = match next {
                None if is_quoted => return Err(self.error_from(start, "the quotes are not closed", "add a `\"`")),
                Some('"') if is_quoted => break self.at += 1,
                Some(next) if is_quoted || !(ends_text(next) || stops.contains(next)) => next,
                _ => break,
            };
            self.at += character.len_utf8();
            match character {
                '\\' => self.escape(&mut glob)?,
                '*' if !is_quoted => glob.push(Part::Many),
                '?' if !is_quoted && self.is_lucene => glob.push(Part::One),
                _ => glob.push_bytes(character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        Ok(Text { written: &self.query[start..self.at], glob })
    }

    fn escape(&mut self, glob: &mut Glob) -> Result<(), QueryError> {
        let (start, rest) = (self.at - 1, self.rest());
        let hint = "write `\\\\` for a backslash; the other escapes are `\\n`, `\\r`, `\\t`, `\\xff`, and `\\` before punctuation";
        let Some(character) = rest.chars().next() else {
            return Err(self.error_from(start, "`\\` is at the end", hint));
        };
        self.at += character.len_utf8();
        let digits = rest.get(1..3).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match (character, digits.and_then(|digits| u8::from_str_radix(digits, 16).ok())) {
            _ if self.is_lucene || !character.is_alphanumeric() => {
                glob.push_bytes(&rest.as_bytes()[..character.len_utf8()])
            }
            ('n', _) => glob.push_bytes(b"\n"),
            ('r', _) => glob.push_bytes(b"\r"),
            ('t', _) => glob.push_bytes(b"\t"),
            ('x', Some(byte)) => {
                self.at += 2;
                glob.push_bytes(&[byte]);
            }
            _ => return Err(self.error_from(start, format!("`\\{character}` is not an escape"), hint)),
        }
        Ok(())
    }

    /// Reads the pattern between two slashes, the first of which is next.
    pub(super) fn pattern(&mut self) -> Result<String, QueryError> {
        let start = self.at;
        let hint = "a pattern is `/…/`, with `\\/` for a slash within it; put a path in quotes";
        let mut source = String::new();
        let mut characters = self.rest()[1..].chars();
        let is_closed = loop {
            match characters.next() {
                None => break false,
                Some('/') => break true,
                Some('\\') => match characters.next() {
                    Some('/') => source.push('/'),
                    escaped => source.extend(['\\'].into_iter().chain(escaped)),
                },
                Some(character) => source.push(character),
            }
        };
        self.at = self.query.len() - characters.as_str().len();
        match characters.next() {
            _ if !is_closed => Err(self.error_from(start, "the pattern is not closed", hint)),
            Some(next) if !ends_text(next) => Err(self.error_here("text follows the end of the pattern", hint)),
            _ => Ok(source),
        }
    }

    /// Marks the next character.
    pub(super) fn error_here(&self, message: impl Into<String>, hint: impl Into<String>) -> QueryError {
        self.error_at(self.at..self.at + self.rest().chars().next().map_or(0, char::len_utf8), message, hint)
    }

    /// Marks all that was read since `start`.
    pub(super) fn error_from(&self, start: usize, message: impl Into<String>, hint: impl Into<String>) -> QueryError {
        self.error_at(start..self.at, message, hint)
    }

    pub(super) fn error_at(
        &self,
        span: Range<usize>,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> QueryError {
        QueryError::new(self.query, span, message, hint)
    }
}

fn ends_text(character: char) -> bool {
    character.is_whitespace() || matches!(character, '(' | ')' | '"')
}
