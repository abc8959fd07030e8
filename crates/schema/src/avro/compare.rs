//! Decides whether a reader can read every record of a writer, as Java's `SchemaCompatibility` does.
//!
//! Logical types do not count there, so a decimal may change its scale.

use std::collections::HashMap;

use indexmap::{IndexMap, IndexSet};

use super::model::{Avro, Field, Kind, Node, NodeId};
use crate::comparison::{Comparison, Incompatibility, Reasons, TooComplex, add};
use crate::error::shorten;

impl Avro {
    pub(crate) fn compare(&self, writer: &Self, comparison: Comparison) -> Result<Reasons, TooComplex> {
        let mut resolver = Resolver { readers: &self.nodes, writers: &writer.nodes, comparison, known: HashMap::new() };
        resolver.pair("", self.root, writer.root)
    }
}

struct Resolver<'a> {
    readers: &'a [Node],
    writers: &'a [Node],
    comparison: Comparison<'a>,
    /// The results by reader and writer. A pair in progress has no reasons, which ends a recursive type.
    known: HashMap<(NodeId, NodeId), Reasons>,
}

type Fields = IndexMap<String, Field>;

impl Resolver<'_> {
    fn pair(&mut self, step: &str, reader: NodeId, writer: NodeId) -> Result<Reasons, TooComplex> {
        if is_promotable(&self.readers[reader].kind, &self.writers[writer].kind) {
            return self.comparison.budget.spend(1).map(|()| Vec::new());
        }
        self.comparison.enter(step)?;
        let reasons = match self.known.get(&(reader, writer)) {
            Some(reasons) => self.comparison.repeat(reasons)?,
            None => {
                self.known.insert((reader, writer), Vec::new());
                let reasons = self.resolve(reader, writer)?;
                self.known.insert((reader, writer), self.comparison.repeat(&reasons)?);
                reasons
            }
        };
        self.comparison.leave();
        Ok(reasons)
    }

    fn resolve(&mut self, reader_id: NodeId, writer_id: NodeId) -> Result<Reasons, TooComplex> {
        let (reader, writer) = (&self.readers[reader_id], &self.writers[writer_id]);
        let mut reasons = Vec::new();
        if reader.kind.name() == writer.kind.name() && !names_match(reader, writer) {
            reasons.push(self.name_mismatch(reader, writer));
        }
        match (&reader.kind, &writer.kind) {
            (Kind::Array(reader), Kind::Array(writer)) => return self.pair("items", *reader, *writer),
            (Kind::Map(reader), Kind::Map(writer)) => return self.pair("values", *reader, *writer),
            (Kind::Fixed(reader), Kind::Fixed(writer)) => reasons.extend(self.sizes(*reader, *writer)),
            (Kind::Enum { default: Some(_), .. }, Kind::Enum { .. }) => {}
            (Kind::Enum { symbols: reader, .. }, Kind::Enum { symbols: writer, .. }) => {
                self.comparison.budget.spend(writer.len())?;
                reasons.extend(self.symbols(reader, writer));
            }
            (Kind::Record { fields: reader, .. }, Kind::Record { fields: writer, .. }) => {
                add(&mut reasons, self.fields(reader, writer, writer_id)?);
            }
            (_, Kind::Union(branches)) => return self.writer_branches(reader_id, branches),
            (Kind::Union(branches), _) => {
                if !self.has_branch(branches, writer_id)? {
                    reasons.push(self.missing_branch("", writer));
                }
            }
            _ => reasons.push(self.type_mismatch(reader, writer)),
        }
        Ok(reasons)
    }

    fn writer_branches(&mut self, reader: NodeId, branches: &[NodeId]) -> Result<Reasons, TooComplex> {
        let mut reasons = Vec::new();
        for (index, &branch) in branches.iter().enumerate() {
            let step = index.to_string();
            let found = self.pair(&step, reader, branch)?;
            if !found.is_empty() && matches!(self.readers[reader].kind, Kind::Union(_)) {
                add(&mut reasons, [self.missing_branch(&step, &self.writers[branch])]);
            } else {
                add(&mut reasons, found);
            }
        }
        Ok(reasons)
    }

    fn has_branch(&mut self, branches: &[NodeId], writer_id: NodeId) -> Result<bool, TooComplex> {
        let writer = &self.writers[writer_id];
        self.comparison.budget.spend(branches.len() / 8)?;
        for &branch in branches {
            let reader = &self.readers[branch];
            let is_candidate = reader.kind.name() == writer.kind.name() && names_match(reader, writer);
            if is_promotable(&reader.kind, &writer.kind)
                || (is_candidate && self.pair("", branch, writer_id)?.is_empty())
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn fields(&mut self, reader: &Fields, writer: &Fields, writer_id: NodeId) -> Result<Reasons, TooComplex> {
        let mut reasons = Vec::new();
        for (index, (name, field)) in reader.iter().enumerate() {
            self.comparison.budget.spend(1 + field.aliases.len())?;
            let mut sources = [name].into_iter().chain(&field.aliases).filter_map(|name| writer.get(name));
            let found = match (sources.next(), sources.next()) {
                (Some(source), None) => self.pair(&format!("fields/{index}/type"), field.node, source.node)?,
                (Some(_), Some(_)) => vec![self.ambiguous_field(index, name)],
                (None, _) if field.default.is_some() => continue,
                // Java compares such an enum with the whole record, and so reports a mismatch of types.
                (None, _) if matches!(self.readers[field.node].kind, Kind::Enum { default: Some(_), .. }) => {
                    let (kind, detail) =
                        ("TYPE_MISMATCH", mismatch(&self.readers[field.node], &self.writers[writer_id]));
                    vec![self.missing_default(kind, &format!("fields/{index}/type"), name, detail)]
                }
                (None, _) => {
                    let (kind, detail) = ("READER_FIELD_MISSING_DEFAULT_VALUE", shorten(name).to_owned());
                    vec![self.missing_default(kind, &format!("fields/{index}"), name, detail)]
                }
            };
            add(&mut reasons, found);
        }
        Ok(reasons)
    }

    fn sizes(&mut self, size: usize, written: usize) -> Option<Incompatibility> {
        let Comparison { reader, writer, .. } = self.comparison;
        let description =
            format!("The fixed type has {size} bytes in the {reader} schema and {written} in the {writer}");
        let detail = format!("expected: {written}, found: {size}");
        (size != written).then(|| self.reason("FIXED_SIZE_MISMATCH", "size", description, detail))
    }

    fn symbols(&mut self, known: &IndexSet<String>, written: &IndexSet<String>) -> Option<Incompatibility> {
        let mut missing: Vec<&str> = written.difference(known).map(String::as_str).collect();
        missing.sort_unstable();
        let Comparison { reader, writer, .. } = self.comparison;
        let list = format!("[{}]", shorten(&missing.join(", ")));
        let description = format!("The enum of the {reader} schema has no default, and lacks {list} of the {writer}");
        (!missing.is_empty()).then(|| self.reason("MISSING_ENUM_SYMBOLS", "symbols", description, list))
    }

    fn name_mismatch(&mut self, node: &Node, written: &Node) -> Incompatibility {
        let Comparison { reader, writer, .. } = self.comparison;
        let (name, written) = (node.branch_name(), written.branch_name());
        let description =
            format!("The type {written} of the {writer} schema is {name} in the {reader}, without an alias");
        self.reason("NAME_MISMATCH", "name", description, format!("expected: {written}"))
    }

    fn type_mismatch(&mut self, node: &Node, written: &Node) -> Incompatibility {
        let Comparison { reader, writer, .. } = self.comparison;
        let (name, other) = (node.branch_name(), written.branch_name());
        let description =
            format!("The type {name} of the {reader} schema cannot read the type {other} of the {writer}");
        self.reason("TYPE_MISMATCH", "", description, mismatch(node, written))
    }

    fn missing_branch(&mut self, step: &str, written: &Node) -> Incompatibility {
        let Comparison { reader, writer, .. } = self.comparison;
        let name = written.branch_name();
        let description = format!("No branch of the union in the {reader} schema can read {name} of the {writer}");
        let detail = format!("reader union lacking writer type: {}", written.kind.name().to_ascii_uppercase());
        self.reason("MISSING_UNION_BRANCH", step, description, detail)
    }

    fn missing_default(&mut self, kind: &str, step: &str, name: &str, detail: String) -> Incompatibility {
        let (Comparison { reader, writer, .. }, name) = (&self.comparison, shorten(name));
        let description = format!("The field '{name}' of the {reader} schema needs a default: the {writer} lacks it");
        self.reason(kind, step, description, detail)
    }

    fn ambiguous_field(&mut self, index: usize, name: &str) -> Incompatibility {
        let (Comparison { reader, writer, .. }, name) = (&self.comparison, shorten(name));
        let description = format!(
            "The name and aliases of the field '{name}' of the {reader} schema match two fields of the {writer}"
        );
        self.reason("AMBIGUOUS_FIELD_ALIAS", &format!("fields/{index}"), description, name.to_owned())
    }

    fn reason(&mut self, kind: &str, step: &str, description: String, detail: String) -> Incompatibility {
        Incompatibility { detail: Some(detail), ..self.comparison.reason(kind, step, description) }
    }
}

/// Returns whether two primitive types are equal, or the reader's holds every value of the writer's.
fn is_promotable(reader: &Kind, writer: &Kind) -> bool {
    matches!(
        (reader, writer),
        (Kind::Null, Kind::Null)
            | (Kind::Boolean, Kind::Boolean)
            | (Kind::Int, Kind::Int)
            | (Kind::Long, Kind::Int | Kind::Long)
            | (Kind::Float, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float | Kind::Double)
            | (Kind::Bytes | Kind::String, Kind::Bytes | Kind::String)
    )
}

/// Namespaces count only in aliases.
fn names_match(reader: &Node, writer: &Node) -> bool {
    let (Some(reader), Some(writer)) = (&reader.named, &writer.named) else { return true };
    reader.name.simple() == writer.name.simple() || reader.aliases.contains(&writer.name)
}

fn mismatch(reader: &Node, writer: &Node) -> String {
    let (reader, writer) = (reader.kind.name().to_ascii_uppercase(), writer.kind.name().to_ascii_uppercase());
    format!("reader type: {reader} not compatible with writer type: {writer}")
}
