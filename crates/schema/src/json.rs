//! JSON that keeps the order of keys, the digits of numbers and the offset of each value.
//!
//! `serde_json` keeps the first two only with features that would change the output of every other crate.

use std::fmt::Write;

use indexmap::IndexMap;

use crate::error::{RecordError, TextError, shorten};
use crate::limits::RECURSION_MAX;

/// The member of a record's JSON that names its type, where its fields do not.
pub(crate) const TYPE_KEY: &str = "@type";

#[derive(Clone, Debug)]
pub(crate) struct Json {
    /// The offset of the value's first byte in its text.
    pub(crate) offset: usize,
    pub(crate) value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Box<Object>),
}

pub(crate) type Object = IndexMap<String, Json>;

/// How [`Json::write`] prints.
#[derive(Clone, Copy)]
pub(crate) struct Style {
    pub(crate) sorts_keys: bool,
    pub(crate) number: fn(&str, &mut String),
}

impl Style {
    pub(crate) const AS_WRITTEN: Self = Self { sorts_keys: false, number: |digits, out| out.push_str(digits) };
}

impl PartialEq for Json {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Json {
    /// Parses a document. Comments are skipped, as Java Avro skips them; of two equal keys the last counts.
    pub(crate) fn parse(text: &str) -> Result<Self, TextError> {
        let mut parser = Parser { text, offset: 0 };
        let json = parser.value(0)?;
        parser.skip_space()?;
        if parser.offset < text.len() { Err(parser.expected("the end of the text")) } else { Ok(json) }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Json> {
        self.as_object()?.get(key)
    }

    pub(crate) fn as_object(&self) -> Option<&Object> {
        if let Value::Object(object) = &self.value { Some(object) } else { None }
    }

    pub(crate) fn as_array(&self) -> Option<&[Json]> {
        if let Value::Array(items) = &self.value { Some(items) } else { None }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = &self.value { Some(text) } else { None }
    }

    pub(crate) fn as_bool(&self) -> Option<bool> {
        if let Value::Bool(value) = self.value { Some(value) } else { None }
    }

    /// Returns the number if `T` holds it. An integer type takes no fraction and no exponent.
    pub(crate) fn as_number<T: std::str::FromStr>(&self) -> Option<T> {
        if let Value::Number(digits) = &self.value { digits.parse().ok() } else { None }
    }

    /// Returns the text of a number or a string.
    pub(crate) fn as_digits(&self) -> Option<&str> {
        if let Value::Number(text) | Value::String(text) = &self.value { Some(text) } else { None }
    }

    /// Returns a number, or one of the strings that [`write_float`] writes for numbers that JSON lacks.
    pub(crate) fn as_float<T: std::str::FromStr>(&self) -> Option<T> {
        match self.as_str() {
            Some(text @ ("NaN" | "Infinity" | "-Infinity")) => text.parse().ok(),
            _ => self.as_number(),
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(crate) fn error(&self, cause: impl Into<String>) -> TextError {
        TextError { offset: self.offset, cause: cause.into() }
    }

    /// Returns the error for a record that has this value in the place of `expected`.
    pub(crate) fn mismatch(&self, expected: &str) -> RecordError {
        RecordError::new(format!("expected {expected}, found {}", self.summary()))
    }

    /// Describes the value for a message.
    pub(crate) fn summary(&self) -> String {
        match &self.value {
            Value::Array(_) => "an array".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            Value::String(text) => format!("{:?}", shorten(text)),
            Value::Number(digits) => shorten(digits).to_owned(),
            Value::Null | Value::Bool(_) => self.print(Style::AS_WRITTEN),
        }
    }

    pub(crate) fn print(&self, style: Style) -> String {
        let mut out = String::new();
        self.write(style, &mut out);
        out
    }

    /// Appends the value without white space.
    pub(crate) fn write(&self, style: Style, out: &mut String) {
        match &self.value {
            Value::Null => out.push_str("null"),
            Value::Bool(value) => write_display(value, out),
            Value::Number(digits) => (style.number)(digits, out),
            Value::String(text) => write_string(text, out),
            Value::Array(items) => {
                out.push('[');
                for item in items {
                    separate(out);
                    item.write(style, out);
                }
                out.push(']');
            }
            Value::Object(object) => {
                let mut members: Vec<_> = object.iter().collect();
                if style.sorts_keys {
                    members.sort_by_key(|(key, _)| *key);
                }
                out.push('{');
                for (key, value) in members {
                    write_key(key, out);
                    value.write(style, out);
                }
                out.push('}');
            }
        }
    }
}

/// Appends a comma, unless an array or object has just begun.
pub(crate) fn separate(out: &mut String) {
    if !matches!(out.as_bytes().last(), Some(b'[' | b'{')) {
        out.push(',');
    }
}

/// Puts [`TYPE_KEY`] first in the object that begins at `start` and ends `out`.
pub(crate) fn name_type(name: &str, start: usize, out: &mut String) {
    let members = out.split_off(start + 1);
    write_key(TYPE_KEY, out);
    write_string(name, out);
    out.extend([if members == "}" { "" } else { "," }, &members]);
}

/// Begins the next member of an object.
pub(crate) fn write_key(key: &str, out: &mut String) {
    separate(out);
    write_string(key, out);
    out.push(':');
}

/// Appends a string with the escapes that Java's Jackson writes.
pub(crate) fn write_string(text: &str, out: &mut String) {
    out.push('"');
    let mut rest = text;
    while let Some(index) = rest.bytes().position(needs_escape) {
        out.push_str(&rest[..index]);
        match rest.as_bytes()[index] {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            0x08 => out.push_str("\\b"),
            0x0c => out.push_str("\\f"),
            byte => write_display(format_args!("\\u{byte:04X}"), out),
        }
        rest = &rest[index + 1..];
    }
    out.push_str(rest);
    out.push('"');
}

/// Appends the shortest digits that give the same `f32` or `f64` again.
pub(crate) fn write_float<T: Into<f64> + Copy + std::fmt::Debug>(number: T, out: &mut String) {
    match number.into() {
        f64::INFINITY => out.push_str("\"Infinity\""),
        f64::NEG_INFINITY => out.push_str("\"-Infinity\""),
        wide if wide.is_nan() => out.push_str("\"NaN\""),
        _ => write_display(format_args!("{number:?}"), out),
    }
}

pub(crate) fn write_display(value: impl std::fmt::Display, out: &mut String) {
    write!(out, "{value}").expect("a string takes any text");
}

fn needs_escape(byte: u8) -> bool {
    byte < 0x20 || byte == b'"' || byte == b'\\'
}

struct Parser<'a> {
    text: &'a str,
    offset: usize,
}

impl Parser<'_> {
    fn value(&mut self, depth: usize) -> Result<Json, TextError> {
        self.skip_space()?;
        let offset = self.offset;
        if depth > RECURSION_MAX {
            return Err(TextError { offset, cause: format!("the JSON is nested deeper than {RECURSION_MAX} levels") });
        }
        let value = match self.rest().bytes().next() {
            Some(b'{') => self.object(depth)?,
            Some(b'[') => self.array(depth)?,
            Some(b'"') => Value::String(self.string()?),
            Some(b'-' | b'0'..=b'9') => self.number()?,
            _ if self.take("null") => Value::Null,
            _ if self.take("true") => Value::Bool(true),
            _ if self.take("false") => Value::Bool(false),
            _ => return Err(self.expected("a JSON value")),
        };
        Ok(Json { offset, value })
    }

    fn object(&mut self, depth: usize) -> Result<Value, TextError> {
        let mut object = Box::<Object>::default();
        self.offset += 1;
        while self.has_next("}", object.is_empty())? {
            let key = self.string()?;
            self.skip_space()?;
            if !self.take(":") {
                return Err(self.expected("`:`"));
            }
            object.insert(key, self.value(depth + 1)?);
        }
        Ok(Value::Object(object))
    }

    fn array(&mut self, depth: usize) -> Result<Value, TextError> {
        let mut items = Vec::new();
        self.offset += 1;
        while self.has_next("]", items.is_empty())? {
            items.push(self.value(depth + 1)?);
        }
        Ok(Value::Array(items))
    }

    /// Moves to the next item of an array or object, or past its end.
    fn has_next(&mut self, end: &str, is_first: bool) -> Result<bool, TextError> {
        self.skip_space()?;
        if self.take(end) {
            return Ok(false);
        }
        if !is_first && !self.take(",") {
            return Err(self.expected(&format!("`,` or `{end}`")));
        }
        self.skip_space().map(|()| true)
    }

    fn string(&mut self) -> Result<String, TextError> {
        let start = self.offset;
        if !self.take("\"") {
            return Err(self.expected("a key in double quotes"));
        }
        let mut has_escapes = false;
        loop {
            self.offset += self.rest().bytes().position(needs_escape).unwrap_or(self.rest().len());
            if self.take("\"") {
                break;
            }
            if !self.take("\\") {
                return Err(self.expected("the end of the string"));
            }
            has_escapes = true;
            self.offset += self.rest().chars().next().map_or(0, char::len_utf8);
        }
        let quoted = &self.text[start..self.offset];
        if !has_escapes {
            return Ok(quoted[1..quoted.len() - 1].to_owned());
        }
        serde_json::from_str(quoted)
            .map_err(|_| TextError { offset: start, cause: "the string has an invalid escape".to_owned() })
    }

    fn number(&mut self) -> Result<Value, TextError> {
        let start = self.offset;
        self.take("-");
        if !self.take("0") {
            self.digits()?;
        }
        if self.take(".") {
            self.digits()?;
        }
        if self.take("e") || self.take("E") {
            let _ = self.take("+") || self.take("-");
            self.digits()?;
        }
        Ok(Value::Number(self.text[start..self.offset].to_owned()))
    }

    fn digits(&mut self) -> Result<(), TextError> {
        let count = self.rest().bytes().take_while(u8::is_ascii_digit).count();
        self.offset += count;
        if count == 0 { Err(self.expected("a digit")) } else { Ok(()) }
    }

    fn skip_space(&mut self) -> Result<(), TextError> {
        loop {
            self.offset += self.rest().bytes().take_while(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t')).count();
            if self.take("//") {
                self.offset += self.rest().find('\n').unwrap_or(self.rest().len());
            } else if self.take("/*") {
                self.offset += 2 + self.rest().find("*/").ok_or_else(|| self.expected("a comment that ends"))?;
            } else {
                return Ok(());
            }
        }
    }

    fn take(&mut self, token: &str) -> bool {
        let is_there = self.rest().starts_with(token);
        self.offset += if is_there { token.len() } else { 0 };
        is_there
    }

    fn rest(&self) -> &str {
        &self.text[self.offset..]
    }

    fn expected(&self, what: &str) -> TextError {
        let found = self.rest().chars().next().map_or("the end of the text".to_owned(), |next| format!("{next:?}"));
        TextError { offset: self.offset, cause: format!("expected {what}, found {found}") }
    }
}
