//! The conditions on one scalar. These decide what a query means; the index and the prefilter only save work.

use std::cmp::Ordering;

use regex_lite::{Regex, RegexBuilder};

use super::phrase::Phrase;
use crate::glob::Glob;
use crate::json::Scalar;
use crate::limits::{COMPILED_PATTERN_BYTES_MAX, PATTERN_BYTES_MAX, PATTERN_INPUT_BYTES_MAX};
use crate::number::{self, Number};
use crate::time;
use crate::words::fold;

#[derive(Debug, Clone)]
pub(crate) enum Test {
    /// Words within a text, or an equal number.
    Phrase(Phrase),
    /// The whole value, with its case.
    Equals(Literal),
    /// The whole value. Without case, the glob is folded.
    Glob {
        glob: Glob,
        ignores_case: bool,
    },
    Pattern(Pattern),
    Range(Range),
    Exists,
    Null,
}

/// Buffers that tests reuse.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    pub(crate) number: Vec<u8>,
    pub(crate) folded: Vec<u8>,
}

impl Test {
    /// Compares the whole value with `text`, which may have wildcards.
    pub(crate) fn whole(text: Glob, ignores_case: bool) -> Self {
        match text.as_literal() {
            Some(bytes) if !ignores_case => {
                Self::Equals(Literal { bytes: bytes.to_vec(), number: Number::parse(bytes) })
            }
            _ => Self::Glob { glob: if ignores_case { text.folded() } else { text }, ignores_case },
        }
    }

    /// Returns `None` if the scalar is too large for the test.
    pub(crate) fn passes(&self, scalar: Scalar<'_>, scratch: &mut Scratch) -> Option<bool> {
        let text = match (scalar, self) {
            (Scalar::Null, test) => return Some(matches!(test, Self::Null)),
            (_, Self::Range(range)) => return Some(range.contains(scalar)),
            (Scalar::Number(text), Self::Equals(Literal { number, .. }))
            | (Scalar::Number(text), Self::Phrase(Phrase { number, has_wildcards: false, .. })) => {
                let is_equal =
                    |number: &Number| number::canonical(text, &mut scratch.number) == number.canonical.as_bytes();
                return Some(number.as_ref().is_some_and(is_equal));
            }
            (scalar, _) => text_of(scalar, &mut scratch.number),
        };
        Some(match self {
            Self::Phrase(phrase) => phrase.find(text, &mut scratch.folded).is_some(),
            Self::Equals(literal) => literal.bytes == text,
            Self::Glob { glob, ignores_case: true } => glob.matches(fold(text, &mut scratch.folded)),
            Self::Glob { glob, ignores_case: false } => glob.matches(text),
            Self::Pattern(_) if text.len() > PATTERN_INPUT_BYTES_MAX => return None,
            Self::Pattern(pattern) => pattern.regex.is_match(&String::from_utf8_lossy(text)),
            Self::Exists => true,
            Self::Range(_) | Self::Null => false,
        })
    }
}

fn text_of<'a>(scalar: Scalar<'a>, buffer: &'a mut Vec<u8>) -> &'a [u8] {
    match scalar {
        Scalar::Text(text) => text,
        Scalar::Number(text) => number::canonical(text, buffer),
        Scalar::Bool(true) => b"true",
        Scalar::Bool(false) => b"false",
        Scalar::Null => b"",
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Literal {
    pub(crate) bytes: Vec<u8>,
    /// The bytes as a number, if they are one.
    pub(crate) number: Option<Number>,
}

/// A regular expression, which may match anywhere in a value.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    pub(crate) regex: Regex,
}

impl Pattern {
    /// The error says why the pattern is refused.
    pub(crate) fn new(source: &str) -> Result<Self, String> {
        if source.len() > PATTERN_BYTES_MAX {
            return Err(format!("it is longer than {PATTERN_BYTES_MAX} bytes"));
        }
        let built = RegexBuilder::new(source).size_limit(COMPILED_PATTERN_BYTES_MAX).build();
        built.map(|regex| Self { regex }).map_err(|error| error.to_string())
    }

    /// Returns ASCII text with which every match begins, apart from case; may be empty.
    pub(crate) fn literal_start(&self) -> &str {
        let source = self.regex.as_str();
        if source.contains('|') {
            return "";
        }
        let source = ["(?i)", "^", "\\b"].iter().fold(source, |rest, start| rest.strip_prefix(start).unwrap_or(rest));
        let is_literal = |byte: &u8| byte.is_ascii_alphanumeric() || b" -_:,=/@".contains(byte);
        let length = source.bytes().take_while(is_literal).count();
        // A repetition may make the last character optional, also from behind a `+` or a group of flags.
        let is_optional = source[length..].starts_with(['?', '*', '{', '+', '(']);
        &source[..length.saturating_sub(usize::from(is_optional))]
    }
}

/// An end of a range.
#[derive(Debug, Clone)]
pub(crate) struct Limit<T> {
    pub(crate) value: T,
    pub(crate) is_included: bool,
}

/// The lower and the upper end; at least one is present.
#[derive(Debug, Clone)]
pub(crate) enum Range {
    /// Holds numbers, and texts that are numbers.
    Numbers(Option<Limit<Number>>, Option<Limit<Number>>),
    /// Holds texts that are times, and numbers as milliseconds since 1970.
    Times(Option<Limit<i64>>, Option<Limit<i64>>),
    /// Holds texts, in the order of their bytes.
    Texts(Option<Limit<Vec<u8>>>, Option<Limit<Vec<u8>>>),
}

impl Range {
    /// Chooses the first kind that both ends can be read as. `time_of` gets an end, and whether it is the upper one.
    pub(crate) fn new(
        low: Option<Limit<Vec<u8>>>,
        high: Option<Limit<Vec<u8>>>,
        time_of: &dyn Fn(&Limit<Vec<u8>>, bool) -> Option<i64>,
    ) -> Self {
        fn read<T>(
            limit: Option<&Limit<Vec<u8>>>,
            value_of: impl Fn(&Limit<Vec<u8>>) -> Option<T>,
        ) -> Option<Option<Limit<T>>> {
            let Some(limit) = limit else { return Some(None) };
            value_of(limit).map(|value| Some(Limit { value, is_included: limit.is_included }))
        }
        let number = |limit| read(limit, |limit| Number::parse(&limit.value));
        let time = |limit, is_upper| read(limit, |limit| time_of(limit, is_upper));
        if let (Some(low), Some(high)) = (number(low.as_ref()), number(high.as_ref())) {
            Self::Numbers(low, high)
        } else if let (Some(low), Some(high)) = (time(low.as_ref(), false), time(high.as_ref(), true)) {
            Self::Times(low, high)
        } else {
            Self::Texts(low, high)
        }
    }

    fn contains(&self, scalar: Scalar<'_>) -> bool {
        match (self, scalar) {
            (Self::Numbers(low, high), _) => {
                scalar.number().is_some_and(|text| is_within(low, high, |limit| limit.order_of(text)))
            }
            (Self::Times(low, high), _) => {
                scalar.time_ms().is_some_and(|time| is_within(low, high, |limit| time.cmp(limit)))
            }
            (Self::Texts(low, high), Scalar::Text(text)) => is_within(low, high, |limit| text.cmp(limit)),
            (Self::Texts(..), _) => false,
        }
    }
}

/// `order` compares the value with an end.
fn is_within<T>(low: &Option<Limit<T>>, high: &Option<Limit<T>>, order: impl Fn(&T) -> Ordering) -> bool {
    let passes = |limit: &Option<Limit<T>>, inside: Ordering| {
        limit.as_ref().is_none_or(|limit| match order(&limit.value) {
            Ordering::Equal => limit.is_included,
            order => order == inside,
        })
    };
    passes(low, Ordering::Greater) && passes(high, Ordering::Less)
}

impl<'a> Scalar<'a> {
    /// Returns the digits of a number, or of a text that is one.
    #[inline]
    pub(crate) fn number(self) -> Option<&'a [u8]> {
        match self {
            Self::Number(text) => Some(text),
            Self::Text(text) if number::is_number(text) => Some(text),
            _ => None,
        }
    }

    /// Reads a text as RFC 3339, and a number as milliseconds since 1970.
    pub(crate) fn time_ms(self) -> Option<i64> {
        match self {
            Self::Number(text) => Some(number::approximate(text) as i64),
            Self::Text(text) if text.len() <= 40 => time::absolute(str::from_utf8(text).ok()?),
            _ => None,
        }
    }
}
