//! Text with wildcards.

use crate::meter::Meter;
use crate::words::{character_at, fold};

/// A part of a [`Glob`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Bytes(Vec<u8>),
    /// `*`: any characters, or none.
    Many,
    /// `?`: one character.
    One,
}

/// Literal bytes and wildcards. Neither two `Bytes` nor two `Many` follow each other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Glob {
    parts: Vec<Part>,
}

impl Glob {
    pub(crate) fn literal(bytes: &[u8]) -> Self {
        let mut glob = Self::default();
        glob.push_bytes(bytes);
        glob
    }

    /// Reads a name in which `*` is a wildcard.
    pub(crate) fn with_stars(text: &str) -> Self {
        let mut glob = Self::default();
        for (index, literal) in text.split('*').enumerate() {
            if index > 0 {
                glob.push(Part::Many);
            }
            glob.push_bytes(literal.as_bytes());
        }
        glob
    }

    pub(crate) fn push_bytes(&mut self, bytes: &[u8]) {
        match self.parts.last_mut() {
            Some(Part::Bytes(last)) => last.extend(bytes),
            _ if bytes.is_empty() => {}
            _ => self.parts.push(Part::Bytes(bytes.to_vec())),
        }
    }

    pub(crate) fn push(&mut self, part: Part) {
        match part {
            Part::Bytes(bytes) => self.push_bytes(&bytes),
            Part::Many if self.parts.last() == Some(&Part::Many) => {}
            wildcard => self.parts.push(wildcard),
        }
    }

    pub(crate) fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Returns the bytes, if there is no wildcard.
    pub(crate) fn as_literal(&self) -> Option<&[u8]> {
        match self.parts.as_slice() {
            [] => Some(&[]),
            [Part::Bytes(bytes)] => Some(bytes),
            _ => None,
        }
    }

    /// Whether this is a single `*`.
    pub(crate) fn is_everything(&self) -> bool {
        self.parts == [Part::Many]
    }

    pub(crate) fn folded(&self) -> Self {
        let folded = |part: &Part| match part {
            Part::Bytes(bytes) => Part::Bytes(fold(bytes, &mut Vec::new()).to_vec()),
            wildcard => wildcard.clone(),
        };
        Self { parts: self.parts.iter().map(folded).collect() }
    }

    /// Whether the whole of `text` matches. Only the latest `*` is tried again, so the time is at most the product of
    /// the two lengths.
    pub(crate) fn matches(&self, text: &[u8]) -> bool {
        self.matches_metered(text, &mut Meter::new(&mut |_| false))
    }

    /// As [`Glob::matches`], but false if the meter stops it.
    pub(crate) fn matches_metered(&self, text: &[u8], meter: &mut Meter<'_>) -> bool {
        let after_character = |at: usize| at + character_at(text, at).map_or(1, char::len_utf8);
        let (mut index, mut at) = (0, 0);
        let mut retry = None;
        loop {
            let next = match self.parts.get(index) {
                None if at == text.len() => return true,
                None => None,
                Some(Part::Many) if index + 1 == self.parts.len() => return true,
                Some(Part::Many) => {
                    retry = Some((index + 1, at));
                    Some(at)
                }
                Some(Part::One) => (at < text.len()).then(|| after_character(at)),
                Some(Part::Bytes(bytes)) => text[at..].starts_with(bytes).then_some(at + bytes.len()),
            };
            (index, at) = match (next, &mut retry) {
                (Some(next), _) => (index + 1, next),
                (None, _) if meter.spend(1 + index) => return false,
                (None, Some((index, at))) if *at < text.len() => {
                    *at = if self.parts[*index] == Part::One { after_character(*at) } else { *at + 1 };
                    (*index, *at)
                }
                (None, _) => return false,
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn glob(text: &str) -> Glob {
        let mut glob = Glob::default();
        for byte in text.bytes() {
            glob.push(match byte {
                b'*' => Part::Many,
                b'?' => Part::One,
                byte => Part::Bytes(vec![byte]),
            });
        }
        glob
    }

    #[test]
    fn wildcards_stand_for_characters() {
        for (pattern, text) in [("", ""), ("*", ""), ("a*b", "abab"), ("*ab*c", "aabxc"), ("m?ller", "müller")] {
            assert!(glob(pattern).matches(text.as_bytes()), "{pattern} {text}");
        }
        for (pattern, text) in [("", "a"), ("?", ""), ("a*b", "aba"), ("*??", "ü"), ("ab*ba", "aba")] {
            assert!(!glob(pattern).matches(text.as_bytes()), "{pattern} {text}");
        }
    }
}
