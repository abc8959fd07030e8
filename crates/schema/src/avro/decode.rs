//! Converts Avro's binary encoding to JSON in one pass.
//!
//! Unlike in Avro's own JSON encoding, a union is its bare value, and decimals, dates and times are readable. A branch
//! is named only if its value could be taken for that of another branch.

use indexmap::IndexMap;

use super::encode::chosen_branch;
use super::logical::Logical;
use super::model::{Avro, Field, Kind, Node, NodeId};
use crate::binary::{Input, check_decoded_length, decoded_length_max};
use crate::error::RecordError;
use crate::framing::Guid;
use crate::json::{name_type, separate, write_display, write_float, write_key, write_string};
use crate::limits::RECURSION_MAX;

impl Avro {
    pub(crate) fn decode(&self, payload: &[u8], is_exact: bool, out: &mut String) -> Result<(), RecordError> {
        let root = &self.nodes[self.root];
        // Confluent's serializers write a record of the type `bytes` without its length.
        if matches!(root.kind, Kind::Bytes) {
            return write_bytes(root, payload, out);
        }
        let mut decoder = Decoder {
            nodes: &self.nodes,
            is_exact,
            input: Input(payload),
            start: out.len(),
            bytes_max: decoded_length_max(payload),
            out,
        };
        decoder.value(self.root, 0)?;
        match decoder.input.0.len() {
            0 => Ok(()),
            left => Err(RecordError::new(format!("{left} bytes follow the end of the record"))),
        }
    }
}

struct Decoder<'a> {
    nodes: &'a [Node],
    /// Also wraps values that are no records, as in `{"long":1}`. That changes their paths, so a search does without it.
    is_exact: bool,
    input: Input<'a>,
    start: usize,
    bytes_max: usize,
    out: &'a mut String,
}

impl<'a> Decoder<'a> {
    fn value(&mut self, id: NodeId, depth: usize) -> Result<(), RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        check_decoded_length(self.out.len() - self.start, self.bytes_max)?;
        let node = &self.nodes[id];
        match &node.kind {
            Kind::Array(item) => self.blocks(*item, false, depth),
            Kind::Map(value) => self.blocks(*value, true, depth),
            Kind::Union(branches) => self.union(branches, depth),
            Kind::Record { fields, .. } => {
                self.out.push('{');
                for (name, field) in fields {
                    write_key(name, self.out);
                    self.value(field.node, depth + 1).map_err(|error| error.within(name))?;
                }
                self.out.push('}');
                Ok(())
            }
            _ => self.scalar(node),
        }
    }

    fn union(&mut self, branches: &[NodeId], depth: usize) -> Result<(), RecordError> {
        let (index, start, nodes) = (self.index(branches.len(), "union")?, self.out.len(), self.nodes);
        self.value(branches[index], depth + 1)?;
        let node = &nodes[branches[index]];
        let has_rivals =
            || branches.iter().filter(|&&branch| !matches!(nodes[branch].kind, Kind::Null)).nth(1).is_some();
        match &node.kind {
            Kind::Record { fields, .. } => {
                let looks_wrapped = fields.len() == 1
                    && branches.iter().any(|&branch| fields.contains_key(nodes[branch].branch_name()));
                if looks_wrapped || branches[..index].iter().any(|&earlier| takes_fields(&nodes[earlier], fields)) {
                    name_type(node.branch_name(), start, self.out);
                }
            }
            Kind::Null | Kind::Boolean | Kind::Array(_) => {}
            kind if self.is_exact
                && (matches!(kind, Kind::Map(_)) || has_rivals())
                && chosen_branch(nodes, branches, &self.out[start..]) != Some(index) =>
            {
                let value = self.out.split_off(start);
                self.out.push('{');
                write_key(node.branch_name(), self.out);
                self.out.extend([&value, "}"]);
            }
            _ => {}
        }
        Ok(())
    }

    fn scalar(&mut self, node: &Node) -> Result<(), RecordError> {
        match &node.kind {
            Kind::Boolean => write_display(self.input.array()? == [1], self.out),
            Kind::Int | Kind::Long => self.integer(node)?,
            Kind::Float => write_float(f32::from_le_bytes(self.input.array()?), self.out),
            Kind::Double => write_float(f64::from_le_bytes(self.input.array()?), self.out),
            Kind::String => write_string(&String::from_utf8_lossy(self.bytes()?), self.out),
            Kind::Bytes => write_bytes(node, self.bytes()?, self.out)?,
            Kind::Fixed(size) => write_bytes(node, self.input.bytes(*size as u64)?, self.out)?,
            Kind::Enum { symbols, .. } => write_string(&symbols[self.index(symbols.len(), "enum")?], self.out),
            _ => self.out.push_str("null"),
        }
        Ok(())
    }

    fn integer(&mut self, node: &Node) -> Result<(), RecordError> {
        let number = self.input.zigzag()?;
        if matches!(node.kind, Kind::Int) && i32::try_from(number).is_err() {
            return Err(RecordError::new(format!("{number} is too large for an int")));
        }
        let is_written = match node.logical {
            Some(Logical::Time { notation, unit_nanos }) => notation.write(i128::from(number) * unit_nanos, self.out),
            _ => false,
        };
        if !is_written {
            write_display(number, self.out);
        }
        Ok(())
    }

    /// Arrays and maps are blocks of items. A negative count is followed by the length of its block.
    fn blocks(&mut self, item: NodeId, is_map: bool, depth: usize) -> Result<(), RecordError> {
        self.out.push(if is_map { '{' } else { '[' });
        let mut index = 0u64;
        loop {
            let count = self.input.zigzag()?;
            if count == 0 {
                self.out.push(if is_map { '}' } else { ']' });
                return Ok(());
            }
            if count < 0 {
                self.input.zigzag()?;
            }
            // Each item adds a byte of JSON or more.
            check_decoded_length(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX), self.bytes_max)?;
            for _ in 0..count.unsigned_abs() {
                if is_map {
                    let key = String::from_utf8_lossy(self.bytes()?);
                    write_key(&key, self.out);
                    self.value(item, depth + 1).map_err(|error| error.within(&key))?;
                } else {
                    separate(self.out);
                    self.value(item, depth + 1).map_err(|error| error.within(index))?;
                }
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

/// Returns whether an object with the names of `written` can be a value of `node`.
fn takes_fields(node: &Node, written: &IndexMap<String, Field>) -> bool {
    let Kind::Record { fields, .. } = &node.kind else { return matches!(node.kind, Kind::Map(_)) };
    written.keys().rev().all(|name| fields.contains_key(name))
        && fields.iter().all(|(name, field)| field.default.is_some() || written.contains_key(name))
}

/// Plain bytes are the characters U+0000 to U+00FF, as in Avro's JSON encoding.
fn write_bytes(node: &Node, bytes: &[u8], out: &mut String) -> Result<(), RecordError> {
    match (node.logical, bytes.try_into()) {
        (Some(Logical::Decimal(decimal)), _) => decimal.write(bytes, out)?,
        (Some(Logical::Uuid), Ok(uuid)) => write_display(format_args!("\"{}\"", Guid(uuid)), out),
        _ => write_string(&bytes.iter().copied().map(char::from).collect::<String>(), out),
    }
    Ok(())
}
