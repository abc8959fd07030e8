//! The visitor that writes an Avro record as JSON.
//!
//! Unlike in Avro's own JSON encoding, a union is its bare value, and decimals, dates and times are readable. A branch
//! is named only if its value could be taken for that of another branch.

use indexmap::IndexMap;

use super::encode::chosen_branch;
use super::logical::Logical;
use super::model::{Field, Kind, Node, NodeId};
use crate::error::RecordError;
use crate::framing::Guid;
use crate::json::{name_type, write_display, write_key, write_string};
use crate::json_writer::JsonWriter;
use crate::visitor::{Container, Scalar, Visitor};

pub(super) struct ToJson<'a> {
    pub(super) nodes: &'a [Node],
    /// Also wraps values that are no records, as in `{"long":1}`. That changes their paths, so a search does without it.
    pub(super) is_exact: bool,
    pub(super) json: JsonWriter<'a>,
}

/// The type of a value, and the offset at which its JSON begins.
type Place = (NodeId, usize);

impl ToJson<'_> {
    fn child(&self, id: NodeId, position: usize) -> Place {
        let child = match &self.nodes[id].kind {
            Kind::Record { fields, .. } => fields[position].node,
            Kind::Union(branches) => branches[position],
            Kind::Array(item) | Kind::Map(item) => *item,
            _ => unreachable!("the decoder follows the same types"),
        };
        (child, self.json.out.len())
    }
}

impl Visitor for ToJson<'_> {
    type Place = Place;

    fn scalar(&mut self, (id, _): Place, value: Scalar<'_>) -> Result<(), RecordError> {
        let node = &self.nodes[id];
        match (value, node.logical) {
            (Scalar::Bytes(bytes), _) => write_bytes(node, bytes, self.json.out),
            (Scalar::Integer(number), Some(Logical::Time { notation, unit_nanos }))
                if notation.write(i128::from(number) * unit_nanos, self.json.out) =>
            {
                Ok(())
            }
            _ => self.json.scalar((), value),
        }
    }

    fn begin(&mut self, _: Place, container: Container) {
        self.json.begin((), container);
    }

    fn field(&mut self, (id, _): Place, position: usize, name: &str) -> Result<Place, RecordError> {
        self.json.field((), position, name).map(|()| self.child(id, position))
    }

    fn item(&mut self, (id, _): Place, index: usize, key: Option<Scalar<'_>>) -> Result<Place, RecordError> {
        self.json.item((), index, key).map(|()| self.child(id, index))
    }

    fn end(&mut self, _: Place, container: Container, items: usize) -> Result<(), RecordError> {
        self.json.end((), container, items)
    }

    fn branch(&mut self, (id, _): Place, position: usize) -> Place {
        self.child(id, position)
    }

    fn end_branch(&mut self, (id, start): Place, index: usize) {
        let nodes = self.nodes;
        let Kind::Union(branches) = &nodes[id].kind else { return };
        let node = &nodes[branches[index]];
        let has_rivals =
            || branches.iter().filter(|&&branch| !matches!(nodes[branch].kind, Kind::Null)).nth(1).is_some();
        match &node.kind {
            Kind::Record { fields, .. } => {
                let looks_wrapped = fields.len() == 1
                    && branches.iter().any(|&branch| fields.contains_key(nodes[branch].branch_name()));
                if looks_wrapped || branches[..index].iter().any(|&earlier| takes_fields(&nodes[earlier], fields)) {
                    name_type(node.branch_name(), start, self.json.out);
                }
            }
            Kind::Null | Kind::Boolean | Kind::Array(_) => {}
            kind if self.is_exact
                && (matches!(kind, Kind::Map(_)) || has_rivals())
                && chosen_branch(nodes, branches, &self.json.out[start..]) != Some(index) =>
            {
                let value = self.json.out.split_off(start);
                self.json.out.push('{');
                write_key(node.branch_name(), self.json.out);
                self.json.out.extend([&value, "}"]);
            }
            _ => {}
        }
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
