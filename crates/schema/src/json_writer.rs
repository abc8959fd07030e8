//! The visitor that writes a record as JSON, with bytes in base64.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::binary::check_decoded_length;
use crate::error::RecordError;
use crate::json::{separate, write_display, write_float, write_key, write_string};
use crate::limits::PART_BYTES_MAX;
use crate::visitor::{Container, Scalar, Visitor};

/// Takes a Protobuf message or enum, a number in it, and the name of that; `None` for an undeclared field.
pub(crate) type NumberSink<'a> = &'a mut dyn FnMut(&str, i64, Option<&str>);

pub(crate) struct JsonWriter<'a> {
    pub(crate) out: &'a mut String,
    /// The member for undeclared fields. Without it they are left out.
    pub(crate) undeclared_key: Option<&'static str>,
    /// The JSON lacks a part of the record.
    pub(crate) is_lossy: bool,
    pub(crate) numbers: Option<NumberSink<'a>>,
    start: usize,
    bytes_max: usize,
    /// Otherwise U+FFFD replaces the bytes of a string that are not UTF-8.
    refuses_invalid_text: bool,
}

impl<'a> JsonWriter<'a> {
    pub(crate) fn new(out: &'a mut String, bytes_max: usize) -> Self {
        Self {
            start: out.len(),
            out,
            undeclared_key: None,
            is_lossy: false,
            numbers: None,
            bytes_max,
            refuses_invalid_text: false,
        }
    }

    /// Writes a part of a record for another visitor, which could not tell a replaced string from a true one.
    pub(crate) fn for_part(out: &'a mut String, bytes_max: usize) -> Self {
        Self { refuses_invalid_text: true, ..Self::new(out, bytes_max.min(PART_BYTES_MAX)) }
    }

    fn check_text(&self, value: Scalar<'_>) -> Result<(), RecordError> {
        if self.refuses_invalid_text && matches!(value, Scalar::InvalidText(_)) {
            return Err(RecordError::new("the string is not UTF-8"));
        }
        Ok(())
    }

    fn write(&mut self, value: Scalar<'_>) {
        match value {
            Scalar::Null => self.out.push_str("null"),
            Scalar::Boolean(value) => write_display(value, self.out),
            Scalar::Integer(number) => write_display(number, self.out),
            Scalar::Unsigned(number) => write_display(number, self.out),
            Scalar::Float(number) => write_float(number, self.out),
            Scalar::Double(number) => write_float(number, self.out),
            Scalar::Text(text) => write_string(text, self.out),
            Scalar::InvalidText(bytes) => write_string(&String::from_utf8_lossy(bytes), self.out),
            Scalar::Bytes(bytes) => write_string(&BASE64_STANDARD.encode(bytes), self.out),
            Scalar::Json(json) => self.out.push_str(json),
        }
    }

    fn check_length(&self) -> Result<(), RecordError> {
        check_decoded_length(self.out.len() - self.start, self.bytes_max)
    }
}

impl Visitor for JsonWriter<'_> {
    type Place = ();

    fn scalar(&mut self, (): (), value: Scalar<'_>) -> Result<(), RecordError> {
        self.check_text(value)?;
        self.write(value);
        self.check_length()
    }

    fn begin(&mut self, (): (), container: Container) {
        self.out.push(if container == Container::List { '[' } else { '{' });
    }

    fn field(&mut self, (): (), _: usize, name: &str) -> Result<(), RecordError> {
        write_key(name, self.out);
        self.check_length()
    }

    fn undeclared(&mut self, (): (), bytes: &[u8]) {
        if let Some(key) = self.undeclared_key {
            write_key(key, self.out);
            self.write(Scalar::Bytes(bytes));
        } else {
            self.is_lossy = true;
        }
    }

    fn undeclared_number(&mut self, (): (), message: &str, number: u64) {
        if let Some(take) = &mut self.numbers {
            take(message, number as i64, None);
        }
    }

    fn named_number(&mut self, (): (), owner: &str, number: i64, name: &str) {
        if let Some(take) = &mut self.numbers {
            take(owner, number, Some(name));
        }
    }

    fn lacks_part(&mut self, (): ()) {
        self.is_lossy = true;
    }

    fn item(&mut self, (): (), _: usize, key: Option<Scalar<'_>>) -> Result<(), RecordError> {
        separate(self.out);
        if let Some(key) = key {
            self.check_text(key)?;
            let is_quoted = matches!(key, Scalar::Text(_) | Scalar::InvalidText(_) | Scalar::Bytes(_));
            let quote = if is_quoted { "" } else { "\"" };
            self.out.push_str(quote);
            self.write(key);
            self.out.extend([quote, ":"]);
        }
        self.check_length()
    }

    fn end(&mut self, (): (), container: Container, _: usize) -> Result<(), RecordError> {
        self.out.push(if container == Container::List { ']' } else { '}' });
        Ok(())
    }
}
