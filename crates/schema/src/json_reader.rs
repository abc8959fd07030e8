//! Reads the JSON of a record token by token (RFC 8259). It builds no tree, and keeps the digits of numbers.

use std::borrow::Cow;

use crate::error::RecordError;
use crate::limits::RECURSION_MAX;

/// The kind of the next value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

pub(crate) struct JsonReader<'a> {
    text: &'a str,
    offset: usize,
}

impl Token {
    /// Returns the name that JSON Schema has for the kind.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number => "number",
            Self::String => "string",
            Self::Array => "array",
            Self::Object => "object",
        }
    }
}

impl<'a> JsonReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Result<Self, RecordError> {
        let text = std::str::from_utf8(bytes)
            .map_err(|error| RecordError::new(format!("the record is not UTF-8: {error}")))?;
        Ok(Self { text, offset: 0 })
    }

    pub(crate) fn offset(&self) -> usize {
        self.offset
    }

    #[inline]
    pub(crate) fn peek(&mut self) -> Result<Token, RecordError> {
        Ok(match self.next_byte() {
            Some(b'n') => Token::Null,
            Some(b't' | b'f') => Token::Boolean,
            Some(b'-' | b'0'..=b'9') => Token::Number,
            Some(b'"') => Token::String,
            Some(b'[') => Token::Array,
            Some(b'{') => Token::Object,
            _ => return Err(self.expected("a value")),
        })
    }

    /// Moves to the value of an object's next member, or past the object. `index` counts the members so far.
    #[inline]
    pub(crate) fn next_key(&mut self, index: usize) -> Result<Option<Cow<'a, str>>, RecordError> {
        if !self.has_next(b'{', b'}', index)? {
            return Ok(None);
        }
        let key = self.string()?;
        self.demand(b':').map(|()| Some(key))
    }

    /// Moves to an array's next item, or past the array. `index` counts the items so far.
    #[inline]
    pub(crate) fn has_item(&mut self, index: usize) -> Result<bool, RecordError> {
        self.has_next(b'[', b']', index)
    }

    #[inline]
    pub(crate) fn string(&mut self) -> Result<Cow<'a, str>, RecordError> {
        self.demand(b'"')?;
        let (start, mut has_escapes) = (self.offset, false);
        loop {
            self.offset += plain_length(self.rest());
            match self.rest() {
                [b'"', ..] => break,
                [b'\\', _, ..] => (self.offset, has_escapes) = (self.offset + 2, true),
                _ => return Err(self.expected("the end of the string")),
            }
        }
        self.offset += 1;
        if !has_escapes {
            return Ok(Cow::Borrowed(&self.text[start..self.offset - 1]));
        }
        let text = serde_json::from_str(&self.text[start - 1..self.offset]);
        text.map(Cow::Owned).map_err(|_| self.expected("valid escapes in the string that ends"))
    }

    /// Checks the next value, and returns its text.
    pub(crate) fn skip(&mut self, depth: usize) -> Result<&'a str, RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        let (token, start, mut index) = (self.peek()?, self.offset, 0);
        match token {
            Token::Null | Token::Boolean => {
                let word = ["null", "true", "false"].into_iter().find(|word| self.rest().starts_with(word.as_bytes()));
                self.offset += word.ok_or_else(|| self.expected("a value"))?.len();
            }
            Token::Number => self.skip_number()?,
            Token::String => _ = self.string()?,
            Token::Array | Token::Object => {
                while if token == Token::Array { self.has_item(index)? } else { self.next_key(index)?.is_some() } {
                    self.skip(depth + 1)?;
                    index += 1;
                }
            }
        }
        Ok(&self.text[start..self.offset])
    }

    pub(crate) fn finish(&mut self) -> Result<(), RecordError> {
        if self.next_byte().is_some() { Err(self.expected("the end of the record")) } else { Ok(()) }
    }

    #[inline]
    fn has_next(&mut self, open: u8, close: u8, index: usize) -> Result<bool, RecordError> {
        if index == 0 {
            self.demand(open)?;
        }
        if self.next_byte() == Some(close) {
            self.offset += 1;
            return Ok(false);
        }
        if index > 0 {
            self.demand(b',')?;
        }
        Ok(true)
    }

    fn skip_number(&mut self) -> Result<(), RecordError> {
        self.take(b'-');
        if !self.take(b'0') {
            self.skip_digits()?;
        }
        if self.take(b'.') {
            self.skip_digits()?;
        }
        if self.take(b'e') || self.take(b'E') {
            let _ = self.take(b'+') || self.take(b'-');
            self.skip_digits()?;
        }
        Ok(())
    }

    fn skip_digits(&mut self) -> Result<(), RecordError> {
        let count = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.offset += count;
        if count == 0 { Err(self.expected("a digit")) } else { Ok(()) }
    }

    #[inline]
    fn demand(&mut self, byte: u8) -> Result<(), RecordError> {
        self.next_byte();
        if self.take(byte) { Ok(()) } else { Err(self.expected(format_args!("`{}`", char::from(byte)))) }
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_there = self.text.as_bytes().get(self.offset) == Some(&byte);
        self.offset += usize::from(is_there);
        is_there
    }

    /// Skips white space.
    #[inline]
    fn next_byte(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.offset)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.offset += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.offset..]
    }

    #[cold]
    fn expected(&self, what: impl std::fmt::Display) -> RecordError {
        RecordError::new(format!("the record is not JSON: expected {what} at byte {}", self.offset))
    }
}

/// Returns a JSON number times 10 to the power of `scale`; `None` if that is no integer of 128 bits.
pub fn unscaled(number: &str, scale: i32) -> Option<i128> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let significant = digits.trim_end_matches('0');
    if matches!(significant, "" | "-") {
        return Some(0);
    }
    let zeros =
        i64::from(exponent.parse::<i32>().ok()?) + i64::from(scale) + whole.len() as i64 - significant.len() as i64;
    significant.parse::<i128>().ok()?.checked_mul(10i128.checked_pow(zeros.try_into().ok()?)?)
}

/// Returns the number of bytes before the first quote, backslash or control character. It tests eight at a time.
#[inline]
fn plain_length(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 255;
    // The lowest byte that is below `limit` gets its high bit set.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
    let (words, tail) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = below(word, 0x20) | below(word ^ (ONES * 0x22), 1) | below(word ^ (ONES * 0x5c), 1);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    words.len() * 8 + tail.iter().take_while(|byte| !matches!(byte, ..0x20 | b'"' | b'\\')).count()
}
