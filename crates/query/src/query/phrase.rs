//! Words that must follow each other in a text.

use std::ops::Range;

use crate::glob::{Glob, Part};
use crate::limits::PHRASE_WORDS_MAX;
use crate::number::Number;
use crate::words::{Class, Words, character_at, class_of, fold};

/// One word or several. A wildcard stands for characters within a word.
#[derive(Debug, Clone)]
pub(crate) struct Phrase {
    pub(crate) written: Glob,
    /// Folded; at least one.
    pub(crate) words: Vec<Glob>,
    /// The text as a number, if it is one.
    pub(crate) number: Option<Number>,
    pub(crate) has_wildcards: bool,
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
            Part::Bytes(bytes) => Some(bytes.iter().copied().take_while(u8::is_ascii).collect()),
            _ => None,
        });
        let literal = written.as_literal();
        let (number, has_wildcards) = (literal.and_then(Number::parse), literal.is_none());
        Ok(Some(Self { anchor: anchor.unwrap_or_default(), words, number, has_wildcards, written }))
    }

    /// Returns the position of the first occurrence in `text`.
    pub(crate) fn find(&self, text: &[u8], buffer: &mut Vec<u8>) -> Option<Range<usize>> {
        let mut words = Words::near(text, find_without_case(text, &self.anchor)?);
        let mut matches = |wanted: &Glob, word: &[u8]| match wanted.as_literal() {
            Some(literal) if literal.is_ascii() => literal.eq_ignore_ascii_case(word),
            _ => wanted.matches(fold(word, buffer)),
        };
        loop {
            let first = words.next()?;
            if !matches(&self.words[0], &text[first.clone()]) {
                continue;
            }
            let mut following = words.clone();
            let end = self.words[1..].iter().try_fold(first.end, |_, wanted| {
                following.next().filter(|word| matches(wanted, &text[word.clone()])).map(|word| word.end)
            });
            if let Some(end) = end {
                return Some(first.start..end);
            }
        }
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
