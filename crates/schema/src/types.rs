//! The type of a record as a finite tree, in the same terms for all formats.

use std::collections::HashMap;

use crate::calendar::Notation;
use crate::error::RecordError;
use crate::limits::{DEPTH_MAX, TREE_STEPS_MAX};

#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    Null,
    Primitive(Primitive),
    /// A value without a fixed shape: its type is open, has no fields, or occurs within itself.
    Json,
    Struct(Struct),
    List(Box<Type>),
    Map(Primitive, Box<Type>),
    Union(Vec<Field>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    Boolean,
    Int,
    Long,
    UnsignedLong,
    Float,
    Double,
    /// Also an enum.
    String,
    Bytes,
    /// A UUID in 16 bytes.
    Uuid,
    /// The unscaled value in big-endian two's complement, or a JSON number.
    Decimal {
        precision: u32,
        scale: i32,
    },
    /// A count of units since 1970 or since midnight.
    Time {
        notation: Notation,
        unit_nanos: i64,
    },
    /// A date or time as text.
    TimeText(Notation),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Struct {
    /// The full name; empty if it has none.
    pub name: String,
    pub fields: Vec<Field>,
    pub meaning: Option<Meaning>,
    /// The former full names of an Avro record.
    pub aliases: Box<[String]>,
    positions: HashMap<String, usize>,
}

/// The single value that the fields of a well-known struct stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// Seconds and nanoseconds since 1970.
    Instant,
    /// Year, month and day.
    Date,
    /// Hours, minutes, seconds and nanoseconds.
    TimeOfDay,
    /// The unscaled value in bytes, and its scale. `declared` is the precision and scale of all values.
    Decimal { scale_position: usize, declared: Option<(u32, i32)> },
}

/// A field of a struct, or a branch of a union.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub name: String,
    /// Earlier names, in Avro.
    pub aliases: Vec<String>,
    /// The field number, in Protobuf.
    pub number: Option<u32>,
    pub kind: Type,
}

impl Type {
    pub fn of_fields(name: &str, fields: Vec<Field>, meaning: Option<Meaning>) -> Self {
        if fields.is_empty() {
            return Self::Json;
        }
        let positions = fields.iter().map(|field| field.name.clone()).zip(0..).collect();
        Self::Struct(Struct { name: name.to_owned(), fields, meaning, aliases: Box::default(), positions })
    }
}

impl Struct {
    pub fn position(&self, name: &str) -> Option<usize> {
        self.positions.get(name).copied()
    }
}

impl Field {
    pub fn new(name: &str, kind: Type) -> Self {
        Self { name: name.to_owned(), aliases: Vec::new(), number: None, kind }
    }
}

/// Limits the work for one tree. A named type is copied to each place that uses it, so a tree can grow exponentially.
#[derive(Default)]
pub(crate) struct Growth {
    steps: usize,
}

impl Growth {
    pub(crate) fn step(&mut self, depth: usize) -> Result<(), RecordError> {
        if depth > 2 * DEPTH_MAX {
            return Err(RecordError::new("the types of the schema are nested too deeply"));
        }
        self.copy("")
    }

    /// Counts a name that the tree gets a copy of.
    pub(crate) fn copy(&mut self, name: &str) -> Result<(), RecordError> {
        self.steps += 1 + name.len() / 64;
        if self.steps > TREE_STEPS_MAX {
            return Err(RecordError::new("the schema has too many fields once its named types are put in place"));
        }
        Ok(())
    }
}
