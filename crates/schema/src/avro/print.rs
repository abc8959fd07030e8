//! Prints a schema as Java's `Schema.toString` does: a type is defined at its first use, and named after that.
//!
//! Avro's Parsing Canonical Form is not used, because it drops defaults, aliases and logical types.

use std::collections::HashSet;

use super::model::{Avro, Field, Kind, Named, Node, NodeId};
use crate::error::SchemaError;
use crate::json::{Json, Object, Style, separate, write_display, write_float, write_key, write_string};
use crate::limits::DEPTH_MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Plain,
    /// Properties and aliases are sorted, and defaults of floats have a fraction.
    Normalized,
    /// With the definitions of all referenced types.
    Resolved,
    /// Normalized and resolved.
    Expanded,
}

impl Avro {
    /// Fails if the definitions, moved to their first use, are nested too deeply to be parsed again.
    pub(crate) fn print(&self, form: Form) -> Result<String, SchemaError> {
        let known =
            self.referenced.iter().copied().filter(|_| matches!(form, Form::Plain | Form::Normalized)).collect();
        let style = Style { sorts_keys: matches!(form, Form::Normalized | Form::Expanded), number: write_as_java };
        let mut printer = Printer { nodes: &self.nodes, known, style, out: String::new() };
        printer.schema(self.root, "", 1)?;
        Ok(printer.out)
    }
}

struct Printer<'a> {
    nodes: &'a [Node],
    known: HashSet<NodeId>,
    style: Style,
    out: String,
}

impl Printer<'_> {
    fn schema(&mut self, id: NodeId, namespace: &str, depth: usize) -> Result<(), SchemaError> {
        if depth > DEPTH_MAX {
            return Err(SchemaError::new(format!("the types are nested deeper than {DEPTH_MAX} levels")));
        }
        let node = &self.nodes[id];
        match (&node.kind, &node.named) {
            (_, Some(named)) if !self.known.insert(id) => {
                write_string(named.name.relative_to(namespace), &mut self.out)
            }
            (Kind::Union(branches), _) => {
                self.out.push('[');
                for &branch in branches {
                    separate(&mut self.out);
                    self.schema(branch, namespace, depth + 1)?;
                }
                self.out.push(']');
            }
            (Kind::Array(_) | Kind::Map(_), _) | (_, Some(_)) => self.object(node, namespace, depth)?,
            (kind, None) if node.properties.is_empty() => write_string(kind.name(), &mut self.out),
            _ => self.object(node, namespace, depth)?,
        }
        Ok(())
    }

    fn object(&mut self, node: &Node, outer: &str, depth: usize) -> Result<(), SchemaError> {
        self.out.push('{');
        let is_error = matches!(node.kind, Kind::Record { is_error: true, .. });
        self.text("type", Some(if is_error { "error" } else { node.kind.name() }));
        let namespace = node.named.as_ref().map_or(outer, |named| named.name.namespace());
        if let Some(Named { name, doc, .. }) = &node.named {
            self.text("name", Some(name.simple()));
            self.text("namespace", (namespace != outer).then_some(namespace));
            self.text("doc", doc.as_deref().filter(|doc| !(self.style.sorts_keys && doc.is_empty())));
        }
        self.content(&node.kind, namespace, depth)?;
        self.properties(&node.properties, node.logical.is_some());
        if let Some(named) = &node.named {
            let mut aliases: Vec<_> = named.aliases.iter().collect();
            if self.style.sorts_keys {
                aliases.sort();
            }
            self.aliases(aliases.into_iter().map(|alias| alias.relative_to(namespace)).collect());
        }
        self.out.push('}');
        Ok(())
    }

    fn content(&mut self, kind: &Kind, namespace: &str, depth: usize) -> Result<(), SchemaError> {
        match kind {
            Kind::Array(inner) | Kind::Map(inner) => {
                write_key(if matches!(kind, Kind::Array(_)) { "items" } else { "values" }, &mut self.out);
                self.schema(*inner, namespace, depth + 1)?;
            }
            Kind::Record { fields, .. } => {
                self.out.push_str(",\"fields\":[");
                for (name, field) in fields {
                    self.field(name, field, namespace, depth)?;
                }
                self.out.push(']');
            }
            Kind::Enum { symbols, default } => {
                self.list("symbols", symbols.iter().map(String::as_str));
                self.text("default", default.as_deref());
            }
            Kind::Fixed(size) => write_display(format_args!(",\"size\":{size}"), &mut self.out),
            _ => {}
        }
        Ok(())
    }

    fn field(&mut self, name: &str, field: &Field, namespace: &str, depth: usize) -> Result<(), SchemaError> {
        separate(&mut self.out);
        self.out.push('{');
        self.text("name", Some(name));
        write_key("type", &mut self.out);
        self.schema(field.node, namespace, depth + 1)?;
        self.text("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            write_key("default", &mut self.out);
            let is_float = matches!(self.nodes[field.node].kind, Kind::Float | Kind::Double);
            match default.as_number().filter(|_| is_float && self.style.sorts_keys) {
                Some(number) => write_java_double(number, &mut self.out),
                None => default.write(self.style, &mut self.out),
            }
        }
        self.text("order", field.order);
        let mut aliases: Vec<_> = field.aliases.iter().map(String::as_str).collect();
        if self.style.sorts_keys {
            aliases.sort_unstable();
        }
        self.aliases(aliases);
        self.properties(&field.properties, false);
        self.out.push('}');
        Ok(())
    }

    /// The normalized form begins with the attributes of the logical type, as Confluent's does.
    fn properties(&mut self, properties: &Object, is_logical: bool) {
        let mut members: Vec<(&String, &Json)> = properties.iter().collect();
        if self.style.sorts_keys {
            let is_first = |key: &str| is_logical && matches!(key, "logicalType" | "precision" | "scale");
            members.sort_by_key(|&(key, _)| (!is_first(key), key));
        }
        for (key, value) in members {
            write_key(key, &mut self.out);
            value.write(self.style, &mut self.out);
        }
    }

    fn aliases(&mut self, aliases: Vec<&str>) {
        if !aliases.is_empty() {
            self.list("aliases", aliases.into_iter());
        }
    }

    fn list<'t>(&mut self, key: &str, items: impl Iterator<Item = &'t str>) {
        write_key(key, &mut self.out);
        self.out.push('[');
        for item in items {
            separate(&mut self.out);
            write_string(item, &mut self.out);
        }
        self.out.push(']');
    }

    fn text(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            write_key(key, &mut self.out);
            write_string(text, &mut self.out);
        }
    }
}

/// Java keeps integers of any length, and reads every other number as a double.
fn write_as_java(digits: &str, out: &mut String) {
    match digits.parse() {
        Ok(number) if digits.contains(['.', 'e', 'E']) => write_java_double(number, out),
        _ => out.push_str(if digits == "-0" { "0" } else { digits }),
    }
}

fn write_java_double(number: f64, out: &mut String) {
    if number == 0.0 || !number.is_finite() || (1e-3..1e7).contains(&number.abs()) {
        return write_float(number, out);
    }
    let text = format!("{number:E}");
    out.push_str(&if text.contains('.') { text } else { text.replace('E', ".0E") });
}
