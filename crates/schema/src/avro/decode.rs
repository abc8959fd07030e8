//! Reads Avro's binary encoding in one pass, and reports the values to a visitor.

use super::model::{Avro, Kind, Node, NodeId};
use super::to_json::ToJson;
use crate::binary::{Input, check_decoded_length, decoded_length_max};
use crate::error::RecordError;
use crate::json_writer::JsonWriter;
use crate::limits::RECURSION_MAX;
use crate::visitor::{Container, Scalar, Visitor};

impl Avro {
    pub(crate) fn decode(&self, payload: &[u8], is_exact: bool, out: &mut String) -> Result<(), RecordError> {
        let place = (self.root, out.len());
        let json = JsonWriter::new(out, decoded_length_max(payload));
        self.visit(payload, &mut ToJson { nodes: &self.nodes, is_exact, json }, place)
    }

    pub(crate) fn visit<V: Visitor>(
        &self,
        payload: &[u8],
        visitor: &mut V,
        place: V::Place,
    ) -> Result<(), RecordError> {
        // Confluent's serializers write a record of the type `bytes` without its length.
        if matches!(self.nodes[self.root].kind, Kind::Bytes) {
            return visitor.scalar(place, Scalar::Bytes(payload));
        }
        let mut decoder = Decoder { nodes: &self.nodes, input: Input(payload), bytes_max: decoded_length_max(payload) };
        decoder.value(self.root, visitor, place, 0)?;
        match decoder.input.0.len() {
            0 => Ok(()),
            left => Err(RecordError::new(format!("{left} bytes follow the end of the record"))),
        }
    }
}

struct Decoder<'a> {
    nodes: &'a [Node],
    input: Input<'a>,
    /// The length that the record may have as JSON.
    bytes_max: usize,
}

impl<'a> Decoder<'a> {
    fn value<V: Visitor>(
        &mut self,
        id: NodeId,
        visitor: &mut V,
        place: V::Place,
        depth: usize,
    ) -> Result<(), RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        match &self.nodes[id].kind {
            Kind::Array(item) => self.blocks(*item, Container::List, visitor, place, depth),
            Kind::Map(value) => self.blocks(*value, Container::Map, visitor, place, depth),
            Kind::Union(branches) => {
                let position = self.index(branches.len(), "union")?;
                let branch = visitor.branch(place, position);
                self.value(branches[position], visitor, branch, depth + 1)?;
                visitor.end_branch(place, position);
                Ok(())
            }
            Kind::Record { .. } if visitor.wants_json(place) => {
                visitor.scalar(place, Scalar::Json(&self.json(id, depth)?))
            }
            Kind::Record { fields, .. } => {
                visitor.begin(place, Container::Struct);
                for (position, (name, field)) in fields.iter().enumerate() {
                    let inner = visitor.field(place, position, name).map_err(|error| error.within(name))?;
                    self.value(field.node, visitor, inner, depth + 1).map_err(|error| error.within(name))?;
                }
                visitor.end(place, Container::Struct, 0)
            }
            kind => visitor.scalar(place, self.scalar(kind)?),
        }
    }

    fn json(&mut self, id: NodeId, depth: usize) -> Result<String, RecordError> {
        let mut text = String::new();
        let json = JsonWriter::for_part(&mut text, self.bytes_max);
        self.value(id, &mut ToJson { nodes: self.nodes, is_exact: false, json }, (id, 0), depth)?;
        Ok(text)
    }

    #[inline]
    fn scalar(&mut self, kind: &'a Kind) -> Result<Scalar<'a>, RecordError> {
        Ok(match kind {
            Kind::Boolean => Scalar::Boolean(self.input.array()? == [1]),
            Kind::Int | Kind::Long => {
                let number = self.input.zigzag()?;
                if matches!(kind, Kind::Int) && i32::try_from(number).is_err() {
                    return Err(RecordError::new(format!("{number} is too large for an int")));
                }
                Scalar::Integer(number)
            }
            Kind::Float => Scalar::Float(f32::from_le_bytes(self.input.array()?)),
            Kind::Double => Scalar::Double(f64::from_le_bytes(self.input.array()?)),
            Kind::String => Scalar::text(self.bytes()?),
            Kind::Bytes => Scalar::Bytes(self.bytes()?),
            Kind::Fixed(size) => Scalar::Bytes(self.input.bytes(*size as u64)?),
            Kind::Enum { symbols, .. } => Scalar::Text(&symbols[self.index(symbols.len(), "enum")?]),
            _ => Scalar::Null,
        })
    }

    /// Arrays and maps are blocks of items. A negative count is followed by the length of its block.
    fn blocks<V: Visitor>(
        &mut self,
        item: NodeId,
        container: Container,
        visitor: &mut V,
        place: V::Place,
        depth: usize,
    ) -> Result<(), RecordError> {
        visitor.begin(place, container);
        let mut index = 0;
        loop {
            let count = self.input.zigzag()?;
            if count == 0 {
                return visitor.end(place, container, index);
            }
            if count < 0 {
                self.input.zigzag()?;
            }
            // Each item adds a byte of JSON or more.
            check_decoded_length(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX), self.bytes_max)?;
            for _ in 0..count.unsigned_abs() {
                let key = if container == Container::Map { Some(self.bytes()?) } else { None };
                let within = |error: RecordError| match key {
                    Some(key) => error.within(String::from_utf8_lossy(key)),
                    None => error.within(index),
                };
                let inner = visitor.item(place, index, key.map(Scalar::text)).map_err(within)?;
                self.value(item, visitor, inner, depth + 1).map_err(within)?;
                index += 1;
            }
        }
    }

    fn index(&mut self, count: usize, what: &str) -> Result<usize, RecordError> {
        let index = self.input.zigzag()?;
        let valid = usize::try_from(index).ok().filter(|&index| index < count);
        valid.ok_or_else(|| RecordError::new(format!("the {what} has no index {index}")))
    }

    fn bytes(&mut self) -> Result<&'a [u8], RecordError> {
        let length = self.input.zigzag()?;
        self.input.bytes(length as u64)
    }
}
