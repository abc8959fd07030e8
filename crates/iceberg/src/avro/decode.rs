//! Decodes Avro records by the schema of their writer, within limits of depth and size.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use crate::error::FormatError;

const DEPTH_MAX: usize = 16;
/// The statistics of a column take 18 values.
const RECORD_VALUES_MAX: usize = 1 << 18;
/// A null takes no byte, so the size of a file does not bound the time for it.
const FILE_VALUES_MAX: usize = 1 << 27;

/// A decoded value.
#[derive(Debug)]
pub(crate) enum Value<'a> {
    Null,
    Long(i64),
    Bytes(&'a [u8]),
    List(Vec<Value<'a>>),
    Record(Record<'a>),
}

/// The values of a record, with their field IDs.
#[derive(Debug)]
pub(crate) struct Record<'a>(Vec<(Option<i64>, Value<'a>)>);

/// The bytes that are still to be read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

/// The schema of a file.
#[derive(Default)]
pub(super) struct Layout {
    shapes: Vec<Shape>,
    named: BTreeMap<String, usize>,
    root: usize,
}

/// The encoding of a type. Nested types are indexes into [`Layout::shapes`].
enum Shape {
    Null,
    Long,
    Bytes,
    Fixed(usize),
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Vec<(Option<i64>, usize)>),
}

/// Reads the records of one file.
pub(super) struct Decoder<'l> {
    layout: &'l Layout,
    values: usize,
    values_max: usize,
}

pub(super) fn damaged(reason: &str) -> FormatError {
    FormatError::new(format!("the Avro file is unreadable: {reason}"))
}

impl<'a> Value<'a> {
    pub(crate) fn long(&self) -> Option<i64> {
        if let Value::Long(value) = self { Some(*value) } else { None }
    }

    pub(crate) fn int(&self) -> Option<i32> {
        self.long()?.try_into().ok()
    }

    /// Returns the choice at the index that this number gives.
    pub(crate) fn one_of<T: Copy>(&self, choices: &[T]) -> Option<T> {
        choices.get(usize::try_from(self.long()?).ok()?).copied()
    }

    pub(crate) fn bytes(&self) -> Option<Vec<u8>> {
        if let Value::Bytes(bytes) = self { Some(bytes.to_vec()) } else { None }
    }

    pub(crate) fn text(&self) -> Option<String> {
        String::from_utf8(self.bytes()?).ok()
    }

    pub(crate) fn record(&self) -> Option<&Record<'a>> {
        if let Value::Record(record) = self { Some(record) } else { None }
    }
}

impl<'a> Record<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns none for a field that is missing or null, and an error for one of another type.
    pub(crate) fn optional<'r, T>(
        &'r self,
        id: i32,
        convert: impl FnOnce(&'r Value<'a>) -> Option<T>,
    ) -> Result<Option<T>, FormatError> {
        match self.0.iter().find(|(found, _)| *found == Some(id.into())) {
            None | Some((_, Value::Null)) => Ok(None),
            Some((_, value)) => convert(value).map(Some).ok_or_else(|| damaged(&format!("field {id} is invalid"))),
        }
    }

    pub(crate) fn required<'r, T>(
        &'r self,
        id: i32,
        convert: impl FnOnce(&'r Value<'a>) -> Option<T>,
    ) -> Result<T, FormatError> {
        self.optional(id, convert)?.ok_or_else(|| damaged(&format!("field {id} is missing")))
    }

    /// Returns the items of an optional array.
    pub(crate) fn list<'r, T>(
        &'r self,
        id: i32,
        convert: impl Fn(&'r Value<'a>) -> Option<T>,
    ) -> Result<Vec<T>, FormatError> {
        let items = self.optional(id, |value| match value {
            Value::List(items) => items.iter().map(convert).collect::<Option<Vec<T>>>(),
            _ => None,
        });
        Ok(items?.unwrap_or_default())
    }
}

impl<'a> Input<'a> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], FormatError> {
        self.0.split_off(..length).ok_or_else(|| damaged("it ends too early"))
    }

    pub(super) fn long(&mut self) -> Result<i64, FormatError> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err(damaged("a number is too long"))
    }

    pub(super) fn count(&mut self) -> Result<usize, FormatError> {
        self.long()?.try_into().map_err(|_| damaged("a length is negative"))
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], FormatError> {
        let length = self.count()?;
        self.take(length)
    }

    /// Calls `read` for each item of an array or a map.
    pub(super) fn items(
        &mut self,
        mut read: impl FnMut(&mut Input<'a>) -> Result<(), FormatError>,
    ) -> Result<(), FormatError> {
        loop {
            let count = self.long()?;
            match count {
                0 => return Ok(()),
                // The size of the block follows.
                ..0 => _ = self.long()?,
                _ => {}
            }
            (0..count.unsigned_abs()).try_for_each(|_| read(self))?;
        }
    }
}

impl Layout {
    pub(super) fn parse(schema: &[u8]) -> Option<Layout> {
        let mut layout = Layout::default();
        layout.root = layout.add(&serde_json::from_slice(schema).ok()?)?;
        Some(layout)
    }

    fn add(&mut self, json: &Json) -> Option<usize> {
        let shape = match json.as_str().or(json["type"].as_str()) {
            None => Shape::Union(json.as_array()?.iter().map(|branch| self.add(branch)).collect::<Option<_>>()?),
            Some("null") => Shape::Null,
            Some("int" | "long" | "enum") => Shape::Long,
            Some("bytes" | "string") => Shape::Bytes,
            Some("boolean") => Shape::Fixed(1),
            Some("float") => Shape::Fixed(4),
            Some("double") => Shape::Fixed(8),
            Some("fixed") => Shape::Fixed(json["size"].as_u64()?.try_into().ok()?),
            Some("array") => Shape::Array(self.add(&json["items"])?),
            Some("map") => Shape::Map(self.add(&json["values"])?),
            Some("record") => {
                let field = |field: &Json| Some((field["field-id"].as_i64(), self.add(&field["type"])?));
                Shape::Record(json["fields"].as_array()?.iter().map(field).collect::<Option<_>>()?)
            }
            Some(name) => return self.named.get(name.rsplit('.').next()?).copied(),
        };
        if let Some(name) = json["name"].as_str() {
            self.named.insert(name.rsplit('.').next()?.to_owned(), self.shapes.len());
        }
        self.shapes.push(shape);
        Some(self.shapes.len() - 1)
    }
}

impl<'l> Decoder<'l> {
    pub(super) fn new(layout: &'l Layout) -> Decoder<'l> {
        Decoder { layout, values: 0, values_max: 0 }
    }

    pub(super) fn record<'a>(&mut self, input: &mut Input<'a>) -> Result<Record<'a>, FormatError> {
        self.values_max = FILE_VALUES_MAX.min(self.values + RECORD_VALUES_MAX);
        match self.value(self.layout.root, input, 0)? {
            Value::Record(record) => Ok(record),
            _ => Err(damaged("its schema is no record")),
        }
    }

    fn value<'a>(&mut self, shape: usize, input: &mut Input<'a>, depth: usize) -> Result<Value<'a>, FormatError> {
        self.values += 1;
        if depth > DEPTH_MAX || self.values > self.values_max {
            return Err(damaged("it has too many values, or nests them too deeply"));
        }
        let shape: &'l Shape = &self.layout.shapes[shape];
        Ok(match shape {
            Shape::Null => Value::Null,
            Shape::Long => Value::Long(input.long()?),
            Shape::Bytes => Value::Bytes(input.bytes()?),
            Shape::Fixed(length) => Value::Bytes(input.take(*length)?),
            Shape::Array(item) | Shape::Map(item) => {
                let mut items = Vec::new();
                input.items(|input| {
                    // No known field is such a map, so its keys are not needed.
                    if matches!(shape, Shape::Map(_)) {
                        input.bytes()?;
                    }
                    items.push(self.value(*item, input, depth + 1)?);
                    Ok(())
                })?;
                Value::List(items)
            }
            Shape::Union(branches) => {
                let branch = branches.get(input.count()?).ok_or_else(|| damaged("a union has no such branch"))?;
                self.value(*branch, input, depth + 1)?
            }
            Shape::Record(fields) => {
                let values = fields.iter().map(|&(id, field)| Ok((id, self.value(field, input, depth + 1)?)));
                Value::Record(Record(values.collect::<Result<_, FormatError>>()?))
            }
        })
    }
}
