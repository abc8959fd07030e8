//! The errors of parsing a schema and of converting a record.

use std::fmt;

use crate::limits::SCHEMA_BYTES_MAX;

/// The reason why a schema is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    #[error("the schema has {bytes} bytes, and the limit is {SCHEMA_BYTES_MAX}; move types into references")]
    TooLarge { bytes: usize },
    #[error("{place}{cause}")]
    Invalid { place: Place, cause: String },
}

/// The place of an error, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The name of the reference that has the error, if the schema itself does not.
    pub reference: Option<String>,
    /// Line and column, both counted from 1.
    pub position: Option<(usize, usize)>,
}

impl SchemaError {
    pub(crate) fn new(cause: impl Into<String>) -> Self {
        Self::Invalid { place: Place::default(), cause: cause.into() }
    }

    pub(crate) fn at(position: Option<(usize, usize)>, cause: impl Into<String>) -> Self {
        Self::Invalid { place: Place { reference: None, position }, cause: cause.into() }
    }

    pub(crate) fn in_reference(mut self, name: &str) -> Self {
        if let Self::Invalid { place, .. } = &mut self {
            place.reference = Some(name.to_owned());
        }
        self
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(reference) = &self.reference {
            write!(f, "reference {reference}: ")?;
        }
        self.position.map_or(Ok(()), |(line, column)| write!(f, "line {line}, column {column}: "))
    }
}

/// An error at a byte offset of a text that the caller has.
#[derive(Debug)]
pub(crate) struct TextError {
    pub(crate) offset: usize,
    pub(crate) cause: String,
}

impl TextError {
    pub(crate) fn locate(self, text: &str) -> SchemaError {
        let before = &text[..text.floor_char_boundary(self.offset)];
        let last_line = before.rsplit('\n').next().unwrap_or_default();
        SchemaError::at(Some((before.matches('\n').count() + 1, last_line.chars().count() + 1)), self.cause)
    }
}

/// The reason why a record does not fit its schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}{}{cause}", if path.is_empty() { "" } else { ": " })]
pub struct RecordError {
    /// The field, such as `/items/2/price`; empty for the record as a whole.
    pub path: String,
    pub cause: String,
}

impl RecordError {
    pub fn new(cause: impl Into<String>) -> Self {
        Self { path: String::new(), cause: cause.into() }
    }

    /// Puts the name or index of the enclosing field in front of the path.
    pub(crate) fn within(mut self, step: impl fmt::Display) -> Self {
        self.path = format!("/{}{}", shorten(&step.to_string()), self.path);
        self
    }

    pub(crate) fn too_deep() -> Self {
        Self::new("the record is nested too deeply")
    }
}

/// Returns the beginning of a text from the user that a message quotes.
pub(crate) fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(200)]
}
