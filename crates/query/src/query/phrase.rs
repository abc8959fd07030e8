//! Words that must follow each other in a text.

use std::collections::VecDeque;
use std::ops::Range;

use crate::glob::{Glob, Part};
use crate::json::Scalar;
use crate::limits::PHRASE_WORDS_MAX;
use crate::meter::Meter;
use crate::number::Number;
use crate::words::{Class, Words, character_at, class_of, fold, tokens};

/// Bounds the cost of comparing the anchor at each position.
const ANCHOR_BYTES_MAX: usize = 16;

/// One word or several. A wildcard stands for characters within a word.
#[derive(Debug, Clone)]
pub(crate) struct Phrase {
    pub(crate) written: Glob,
    /// Folded; at least one.
    pub(crate) words: Vec<Glob>,
    /// The text as a number, if it is one.
    pub(crate) number: Option<Number>,
    pub(crate) has_wildcards: bool,
    /// Folded. If there are any, they are compared with the [`tokens`] of a text, in place of the words.
    pub(crate) tokens: Vec<Glob>,
    /// ASCII that the first word contains; may be empty.
    anchor: Vec<u8>,
}

impl Phrase {
    /// Returns `None` if the text has no word. The error names the limit that it exceeds.
    pub(crate) fn new(written: Glob) -> Result<Option<Self>, String> {
        let mut words = split(&written.folded());
        // A `*` beside punctuation at either end asks for nothing: `*@example.com`.
        while words.len() > 1 && words.last().is_some_and(Glob::is_everything) {
            words.pop();
        }
        let leading = words.iter().take_while(|word| word.is_everything()).count();
        words.drain(..leading);
        if words.len() > PHRASE_WORDS_MAX {
            return Err(format!("the phrase has more than {PHRASE_WORDS_MAX} words"));
        }
        let Some(first) = words.first() else { return Ok(None) };
        let anchor = first.parts().iter().find_map(|part| match part {
            Part::Bytes(bytes) => Some(bytes.iter().copied().take_while(u8::is_ascii).take(ANCHOR_BYTES_MAX).collect()),
            _ => None,
        });
        let literal = written.as_literal();
        let (number, has_wildcards) = (literal.and_then(Number::parse), literal.is_none());
        Ok(Some(Self { anchor: anchor.unwrap_or_default(), words, number, has_wildcards, written, tokens: Vec::new() }))
    }

    /// Makes the phrase compare whole tokens, as Elasticsearch does. A wildcard then stands for characters within a token.
    pub(crate) fn by_tokens(mut self) -> Self {
        self.tokens = match self.written.as_literal() {
            Some(text) => tokens(text).map(|token| Glob::literal(&text[token]).folded()).collect(),
            None => Vec::from_iter(Self::fits_token(&self.written).then(|| self.written.folded())),
        };
        self
    }

    /// Whether one token could match a text with wildcards.
    pub(crate) fn fits_token(text: &Glob) -> bool {
        let fits = |character: char| class_of(character) == Class::Joining || "._'".contains(character);
        text.parts().iter().all(|part| match part {
            Part::Bytes(bytes) => String::from_utf8_lossy(bytes).chars().all(fits),
            _ => true,
        })
    }

    /// Returns the position of the first occurrence in `text`; `None` also if the meter stops the work.
    pub(crate) fn find(&self, text: &[u8], buffer: &mut Vec<u8>, meter: &mut Meter<'_>) -> Option<Range<usize>> {
        let anchor = find_without_case(text, &self.anchor)?;
        if !self.tokens.is_empty() {
            return self.find_tokens(text, buffer, meter);
        }
        let mut words = Words::near(text, anchor);
        while !meter.has_stopped() {
            let first = words.next()?;
            if !matches(&self.words[0], &text[first.clone()], buffer, meter) {
                continue;
            }
            let mut following = words.clone();
            let end = self.words[1..].iter().try_fold(first.end, |_, wanted| {
                following.next().filter(|word| matches(wanted, &text[word.clone()], buffer, meter)).map(|word| word.end)
            });
            if let Some(end) = end {
                return Some(first.start..end);
            }
        }
        None
    }

    fn find_tokens(&self, text: &[u8], buffer: &mut Vec<u8>, meter: &mut Meter<'_>) -> Option<Range<usize>> {
        // For Elasticsearch a time is a date, which has no tokens.
        if !self.has_wildcards && Scalar::Text(text).time_ms().is_some() {
            return None;
        }
        let mut latest: VecDeque<Range<usize>> = VecDeque::new();
        for token in tokens(text) {
            let end = token.end;
            latest.push_back(token);
            if latest.len() == self.tokens.len() {
                if self.tokens.iter().zip(&latest).all(|(wanted, at)| matches(wanted, &text[at.clone()], buffer, meter))
                {
                    return Some(latest[0].start..end);
                }
                latest.pop_front();
            }
            if meter.has_stopped() {
                break;
            }
        }
        None
    }
}

#[inline]
fn matches(wanted: &Glob, word: &[u8], buffer: &mut Vec<u8>, meter: &mut Meter<'_>) -> bool {
    meter.spend(1 + word.len());
    match wanted.as_literal() {
        Some(literal) if literal.is_ascii() => literal.eq_ignore_ascii_case(word),
        _ => wanted.matches_metered(fold(word, buffer), meter),
    }
}

/// Splits at the separators of the word rule. A wildcard joins its neighbours.
fn split(text: &Glob) -> Vec<Glob> {
    let mut words = vec![Glob::default()];
    for part in text.parts() {
        let Part::Bytes(bytes) = part else {
            words.last_mut().into_iter().for_each(|word| word.push(part.clone()));
            continue;
        };
        let mut at = 0;
        while at < bytes.len() {
            let character = character_at(bytes, at);
            let end = at + character.map_or(1, char::len_utf8);
            match character.map_or(Class::Separator, class_of) {
                Class::Joining => words.last_mut().into_iter().for_each(|word| word.push_bytes(&bytes[at..end])),
                Class::Single => words.extend([Glob::literal(&bytes[at..end]), Glob::default()]),
                Class::Separator => words.push(Glob::default()),
            }
            at = end;
        }
    }
    words.retain(|word| !word.parts().is_empty());
    words
}

#[inline]
fn find_without_case(text: &[u8], ascii: &[u8]) -> Option<usize> {
    let Some(&first) = ascii.first() else { return Some(0) };
    let starts = &text[..(text.len() + 1).checked_sub(ascii.len())?];
    let is_at = |at: &usize| text[*at..*at + ascii.len()].eq_ignore_ascii_case(ascii);
    if starts.len() < 16 {
        return (0..starts.len()).find(|at| starts[*at] | 0x20 == first && is_at(at));
    }
    memchr::memchr2_iter(first, first.to_ascii_uppercase(), starts).find(is_at)
}
