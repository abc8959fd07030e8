//! Rewrites a file that `protoc` or Confluent's registry accepts into one that `protox-parse` accepts, line for line.
//!
//! Options and the names of imports are replaced by their positions in two lists. An edition becomes proto2 with its
//! features as options, which is how Confluent's registry stores the descriptor of an edition.

use indexmap::IndexSet;

use super::assignment::{Assignment, OPTION_DEPTH_MAX};
use super::tokens::{Tokens, is_word, unquoted};
use crate::error::TextError;

/// The words that begin a statement of a message which needs no further label.
const UNLABELED: [&str; 9] =
    ["message", "enum", "oneof", "extend", "extensions", "reserved", "option", "repeated", "required"];

/// Precedes the name of a field's type that begins with the word `map`, which the parser takes for a map.
pub(super) const TYPE_PREFIX: &str = "_not_a_map_.";

#[derive(Default)]
pub(super) struct Rewritten {
    pub(super) text: String,
    pub(super) options: Vec<Assignment>,
    pub(super) imports: IndexSet<String>,
}

pub(super) fn rewrite(source: &str) -> Result<Rewritten, TextError> {
    let (blocks, out) = Default::default();
    let mut rewriter = Rewriter { source, tokens: Tokens(source), copied: 0, syntax: Syntax::Proto2, blocks, out };
    while !rewriter.tokens.peek().is_empty() {
        rewriter.statement()?;
    }
    Ok(rewriter.out)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Proto2,
    Proto3,
    Edition,
}

struct Rewriter<'a> {
    source: &'a str,
    tokens: Tokens<'a>,
    /// The offset up to which the result stands for the source.
    copied: usize,
    syntax: Syntax,
    /// The first word of each open block.
    blocks: Vec<&'a str>,
    out: Rewritten,
}

impl Rewriter<'_> {
    fn statement(&mut self) -> Result<(), TextError> {
        self.align();
        let mut ahead = self.tokens;
        let words = [(); 4].map(|()| ahead.read());
        let has_fields = matches!(self.blocks.last(), Some(&("message" | "extend")));
        match words {
            ["syntax", "=", name, _] if name.contains("proto3") => self.syntax = Syntax::Proto3,
            ["edition", "=", name, ";"] if self.blocks.is_empty() => {
                if !matches!(unquoted(name).as_deref(), Some(b"2023" | b"2024")) {
                    return Err(self.error("the edition is not known; the editions are 2023 and 2024"));
                }
                self.syntax = Syntax::Edition;
                self.replace(3, "syntax='proto2'");
            }
            ["import", ..] if self.blocks.is_empty() => self.import()?,
            ["export" | "local", "message" | "enum", _, "{"] => {
                self.replace(1, "");
                return Ok(());
            }
            ["oneof", _, "{", "}"] => {
                self.replace(4, "");
                return Ok(());
            }
            ["option", ..] => {
                self.replace(1, "option ");
                let option = self.option(false, false)?;
                self.out.text += &option;
            }
            ["map", "<", ..] => {}
            [first, ..]
                if self.syntax == Syntax::Edition && has_fields && is_word(first) && !UNLABELED.contains(&first) =>
            {
                self.out.text += "optional ";
            }
            _ => {}
        }
        match self.rest_of_statement(words[0], matches!(words, ["bytes", ..] | [_, "bytes", _, "="]))? {
            Some('{') => self.blocks.push(words[0]),
            Some('}') => _ = self.blocks.pop(),
            _ => {}
        }
        Ok(())
    }

    /// Returns the sign that ends the statement.
    fn rest_of_statement(&mut self, first: &str, is_bytes: bool) -> Result<Option<char>, TextError> {
        let mut previous = "";
        loop {
            self.align();
            let token = self.tokens.peek();
            let is_reserved = first == "reserved" && matches!(previous, "reserved" | ",");
            match token {
                "[" => {
                    let options = self.bracketed(is_bytes)?;
                    // The printed text has no options of ranges.
                    self.out.text += if first == "extensions" { "" } else { &options };
                }
                _ if is_reserved && let Some(name) = self.reserved_name(token) => self.replace(1, &format!("'{name}'")),
                _ if self.is_at_type_named_map(previous) => self.replace(1, &format!("{TYPE_PREFIX}{token}")),
                _ => self.replace(1, token),
            }
            if matches!(token, ";" | "{" | "}" | "") {
                return Ok(token.chars().next());
            }
            previous = token;
        }
    }

    fn is_at_type_named_map(&self, previous: &str) -> bool {
        let mut ahead = self.tokens;
        matches!(previous, "" | "optional" | "repeated" | "required")
            && ahead.read().split('.').next() == Some("map")
            && is_word(ahead.read())
    }

    /// An edition has these names without quotes. One that no field can have gets underscores for its other signs.
    fn reserved_name(&self, token: &str) -> Option<String> {
        let is_name = token.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
        let name = unquoted(token).or_else(|| (is_name && self.syntax == Syntax::Edition).then(|| token.into()))?;
        Some(name.iter().map(|&byte| if byte.is_ascii_alphanumeric() { char::from(byte) } else { '_' }).collect())
    }

    /// A repeated import is left out.
    fn import(&mut self) -> Result<(), TextError> {
        self.tokens.read();
        self.tokens.accept("option");
        let modifier = ["public", "weak"].into_iter().find(|word| self.tokens.accept(word)).unwrap_or_default();
        let name = unquoted(self.tokens.read()).and_then(|name| String::from_utf8(name).ok());
        let name = name.ok_or_else(|| self.error("an import needs the name of a file in quotes"))?;
        if let (position, true) = self.out.imports.insert_full(name) {
            self.out.text += &format!("import {modifier} '{position}'");
        }
        Ok(())
    }

    fn bracketed(&mut self, is_bytes: bool) -> Result<String, TextError> {
        self.tokens.read();
        let mut options = Vec::new();
        while !self.tokens.accept("]") {
            options.push(self.option(self.blocks.last() != Some(&"enum"), is_bytes)?);
            self.tokens.accept(",");
        }
        Ok(if options.is_empty() { String::new() } else { format!("[{}]", options.join(",")) })
    }

    fn option(&mut self, is_of_field: bool, is_bytes: bool) -> Result<String, TextError> {
        let option = Assignment::parse(&mut self.tokens).ok_or_else(|| {
            self.error(&format!("an option is nested deeper than {OPTION_DEPTH_MAX} levels, or is not `name = value`"))
        })?;
        // These two are parts of the field in a descriptor.
        if is_of_field
            && (option.name == ["json_name"] || (option.name == ["default"] && self.syntax != Syntax::Proto3))
        {
            let text = option.to_string();
            // Confluent's registry prints the default of bytes without quotes.
            let bare = text.strip_prefix("default = ").filter(|value| is_bytes && is_word(value));
            return Ok(bare.map(|value| format!("default = '{value}'")).unwrap_or(text));
        }
        self.out.options.push(option);
        Ok(format!("n={}", self.out.options.len() - 1))
    }

    fn replace(&mut self, count: usize, text: &str) {
        (0..count).for_each(|_| _ = self.tokens.read());
        self.out.text += text;
        self.copied = self.source.len() - self.tokens.0.len();
    }

    /// Appends white space for the source that was passed over, so that errors keep their lines.
    fn align(&mut self) {
        self.tokens.skip_space();
        let end = self.source.len() - self.tokens.0.len();
        self.out
            .text
            .extend(self.source[self.copied..end].chars().map(|passed| if passed == '\n' { '\n' } else { ' ' }));
        self.copied = end;
    }

    fn error(&self, cause: &str) -> TextError {
        TextError { offset: self.copied, cause: cause.to_owned() }
    }
}
