//! The values of a record, as the decoder of its format reports them.

use crate::error::RecordError;

/// A value as it is encoded. Its [`Type`](crate::Type) says what it means.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Scalar<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Unsigned(u64),
    Float(f32),
    Double(f64),
    Text(&'a str),
    /// A string that is not UTF-8.
    InvalidText(&'a [u8]),
    Bytes(&'a [u8]),
    /// Any value as JSON.
    Json(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Container {
    Struct,
    List,
    Map,
}

/// Receives the values of one record in their encoded order. An error ends the decoding.
///
/// A short record can have very many values, so the visitor has to limit them.
pub trait Visitor {
    /// The visitor's note of where a value belongs. The decoder hands it back with the value.
    type Place: Copy;

    /// Returns whether a struct is to be reported as one [`Scalar::Json`]. A recursive type has no end otherwise.
    fn wants_json(&self, _place: Self::Place) -> bool {
        false
    }

    /// Returns whether nothing at this place matters. A JSON value there need not fit its type.
    fn discards(&self, _place: Self::Place) -> bool {
        false
    }

    fn scalar(&mut self, place: Self::Place, value: Scalar<'_>) -> Result<(), RecordError>;

    fn begin(&mut self, _place: Self::Place, _container: Container) {}

    /// Returns the place of a field. Fields can be absent; in JSON they come in any order, and can be repeated.
    fn field(&mut self, place: Self::Place, position: usize, name: &str) -> Result<Self::Place, RecordError>;

    /// Reports encoded fields that the type of the struct lacks.
    fn undeclared(&mut self, _place: Self::Place, _bytes: &[u8]) {}

    /// Reports the name of such a property of a JSON object.
    fn undeclared_name(&mut self, _place: Self::Place, _name: &str) {}

    /// Reports the number of such a field of a Protobuf message, once for each value, also within a [`Scalar::Json`].
    fn undeclared_number(&mut self, _place: Self::Place, _message: &str, _number: u64) {}

    /// Reports the name that a Protobuf message or enum, the `owner`, has for a number: that of a field at the place of its
    /// struct, and that of an enum value, which is empty if it has none. Within a [`Scalar::Json`], the place is that of the JSON.
    fn named_number(&mut self, _place: Self::Place, _owner: &str, _number: i64, _name: &str) {}

    /// Reports that a value lacks a part of its encoding: digits of a JSON number, undeclared fields outside of a struct, or
    /// that a Protobuf field is set to null.
    fn lacks_part(&mut self, _place: Self::Place) {}

    /// Returns the place of the next item of a list, or with `key` of a map.
    fn item(&mut self, place: Self::Place, index: usize, key: Option<Scalar<'_>>) -> Result<Self::Place, RecordError>;

    /// `items` is 0 for a struct.
    fn end(&mut self, place: Self::Place, container: Container, items: usize) -> Result<(), RecordError>;

    /// Returns the place of a union's value.
    fn branch(&mut self, place: Self::Place, _position: usize) -> Self::Place {
        place
    }

    fn end_branch(&mut self, _place: Self::Place, _position: usize) {}
}

impl<'a> Scalar<'a> {
    #[inline]
    pub fn text(bytes: &'a [u8]) -> Self {
        std::str::from_utf8(bytes).map_or(Self::InvalidText(bytes), Self::Text)
    }
}
