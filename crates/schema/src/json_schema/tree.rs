//! Builds the tree of types of a JSON Schema.
//!
//! A schema states rules, not types. The tree has one branch for each kind of JSON value that the rules admit, so the
//! first byte of a value chooses its branch. Alternatives that are objects become one struct with all their properties.

use indexmap::IndexMap;

use super::model::{Combinator, JsonSchema, NodeId, Rule, Shape};
use crate::calendar::Notation;
use crate::connect;
use crate::error::RecordError;
use crate::json::Json;
use crate::types::{Field, Growth, Primitive, Type};

/// A set of kinds of values. Null is not among them: every type takes it.
type Kinds = u8;

const BOOLEAN: Kinds = 1;
const INTEGER: Kinds = 2;
const FRACTION: Kinds = 4;
const NUMBER: Kinds = INTEGER | FRACTION;
const STRING: Kinds = 8;
const ARRAY: Kinds = 16;
const OBJECT: Kinds = 32;
const ALL: Kinds = 63;

impl JsonSchema {
    pub(crate) fn title(&self) -> Option<&str> {
        let branches = self.document.get("oneOf").and_then(Json::as_array).unwrap_or_default();
        [&self.document].into_iter().chain(branches).find_map(|schema| schema.get("title")?.as_str())
    }

    pub(crate) fn tree(&self) -> Result<Type, RecordError> {
        Builder { schema: self, enclosing: Vec::new(), growth: Growth::default() }.build(&[self.root], false)
    }
}

/// Returns the type that the annotations of a schema give it.
pub(super) fn annotated(json: &Json) -> Option<Primitive> {
    let text = |key| json.get(key).and_then(Json::as_str);
    match (text("format"), text("title")) {
        (Some("date-time"), _) | (_, Some(connect::ZONED_TIMESTAMP)) => Some(Primitive::TimeText(Notation::Utc)),
        (Some("date"), _) => Some(Primitive::TimeText(Notation::Date)),
        (_, name) => {
            Some(connect::logical(connect::plain(text("connect.type")?)?, name, json.get("connect.parameters")))
        }
    }
}

struct Builder<'a> {
    schema: &'a JsonSchema,
    /// The rules of each array and object around the present type.
    enclosing: Vec<Vec<NodeId>>,
    growth: Growth,
}

/// The rules that apply to one value.
#[derive(Default)]
struct Rules {
    /// Each with the kinds that it describes, and its annotation.
    found: Vec<(NodeId, Kinds, Option<Primitive>)>,
    /// Some are alternatives, so a value need not meet them all.
    is_choice: bool,
    path: Vec<NodeId>,
}

impl<'a> Builder<'a> {
    /// Returns the type of a value that meets all of `schemas`, or with `is_choice` any of them.
    fn build(&mut self, schemas: &[NodeId], is_choice: bool) -> Result<Type, RecordError> {
        self.growth.step(self.enclosing.len())?;
        let mut rules = Rules::default();
        let kinds = self.gather_all(schemas, is_choice, None, &mut rules)?;
        if kinds == ALL {
            return Ok(Type::Json);
        }
        let mut branches = Vec::new();
        let names =
            [(BOOLEAN, "boolean"), (NUMBER, "number"), (STRING, "string"), (ARRAY, "array"), (OBJECT, "object")];
        for (kind, name) in names.into_iter().filter(|(kind, _)| kinds & kind != 0) {
            let branch = match kind {
                ARRAY | OBJECT => self.container(kind, &rules)?,
                _ => Type::Primitive(primitive(kinds & kind, &rules)),
            };
            branches.push(Field::new(name, branch));
        }
        Ok(if branches.len() > 1 { Type::Union(branches) } else { branches.pop().map_or(Type::Json, |only| only.kind) })
    }

    fn gather_all(
        &mut self,
        ids: &[NodeId],
        is_choice: bool,
        annotated: Option<Primitive>,
        rules: &mut Rules,
    ) -> Result<Kinds, RecordError> {
        let mut kinds = if is_choice { 0 } else { ALL };
        for &id in ids {
            let admitted = self.gather(id, annotated, rules)?;
            rules.is_choice |= is_choice && kinds & admitted != 0;
            kinds = if is_choice { kinds | admitted } else { kinds & admitted };
        }
        Ok(kinds)
    }

    /// Adds the rules of a schema, and returns the kinds that it admits.
    fn gather(&mut self, id: NodeId, outer: Option<Primitive>, rules: &mut Rules) -> Result<Kinds, RecordError> {
        self.growth.step(rules.path.len())?;
        if rules.path.contains(&id) {
            return Ok(ALL);
        }
        rules.path.push(id);
        let node = &self.schema.nodes[id];
        let annotated = node.annotated.or(outer);
        let kinds = match &node.rule {
            Rule::Any | Rule::External(_) | Rule::Not(_) => ALL,
            Rule::Never => 0,
            Rule::Reference(target) => self.gather(*target, annotated, rules)?,
            Rule::Combined(combinator, members) => {
                self.gather_all(members, *combinator != Combinator::All, annotated, rules)?
            }
            Rule::Conditional { then, otherwise, .. } => {
                self.gather_all(&[*then, *otherwise], true, annotated, rules).map(|_| ALL)?
            }
            Rule::Values(values) => {
                (0..values.len() / 256).try_for_each(|_| self.growth.step(0))?;
                let kinds = values.iter().fold(0, |kinds, value| kinds | kind_of_value(value));
                rules.found.push((id, kinds, annotated));
                kinds
            }
            Rule::Typed(typed) => {
                let kinds = kinds_of_shape(&typed.shape);
                rules.found.push((id, kinds, annotated));
                let has_properties = matches!(&typed.shape, Shape::Object(object) if !object.properties.is_empty());
                if typed.is_demanded || has_properties { kinds } else { ALL }
            }
        };
        rules.path.pop();
        Ok(kinds)
    }

    fn container(&mut self, kind: Kinds, rules: &Rules) -> Result<Type, RecordError> {
        let mut ids: Vec<NodeId> = Vec::new();
        for (id, kinds, _) in &rules.found {
            if kinds & kind != 0 && !ids.contains(id) {
                ids.push(*id);
            }
        }
        if self.enclosing.contains(&ids) {
            return Ok(Type::Json);
        }
        let schema = self.schema;
        let shape = |id: &NodeId| if let Rule::Typed(typed) = schema.rule(*id) { Some(&typed.shape) } else { None };
        let shapes: Vec<_> = ids.iter().map(shape).collect();
        self.enclosing.push(ids);
        let built = self.contents(kind, &shapes, rules.is_choice);
        self.enclosing.pop();
        built
    }

    /// `shapes` has `None` for an `enum`.
    fn contents(&mut self, kind: Kinds, shapes: &[Option<&'a Shape>], is_choice: bool) -> Result<Type, RecordError> {
        let mut properties: IndexMap<&str, Vec<NodeId>> = IndexMap::new();
        let (mut rest, mut is_uniform) = (Vec::new(), true);
        for shape in shapes {
            match shape {
                Some(Shape::Array(array)) if array.prefix.is_empty() => rest.push(array.rest.node),
                Some(Shape::Object(object)) => {
                    for (name, node) in &object.properties {
                        self.growth.copy(name)?;
                        properties.entry(name).or_default().push(*node);
                    }
                    is_uniform &= object.patterns.is_empty();
                    rest.push(object.rest.node);
                }
                _ => is_uniform = false,
            }
        }
        if !properties.is_empty() || !is_uniform {
            let fields = properties.iter().map(|(name, nodes)| Ok(Field::new(name, self.build(nodes, is_choice)?)));
            return Ok(Type::of_fields("", fields.collect::<Result<_, RecordError>>()?, None));
        }
        Ok(match self.build(&rest, is_choice)? {
            item if kind == ARRAY => Type::List(Box::new(item)),
            Type::Json => Type::Json,
            value => Type::Map(Primitive::String, Box::new(value)),
        })
    }
}

/// An annotation counts if all rules for these kinds have it.
fn primitive(kinds: Kinds, rules: &Rules) -> Primitive {
    let mut annotations = rules.found.iter().filter(|(_, own, _)| own & kinds != 0).map(|(_, _, annotated)| *annotated);
    let common = annotations.next().flatten().filter(|first| annotations.all(|other| other == Some(*first)));
    match (kinds, common) {
        (BOOLEAN, _) => Primitive::Boolean,
        (_, Some(common @ Primitive::Decimal { .. }))
        | (STRING, Some(common @ (Primitive::Bytes | Primitive::TimeText(_))))
        | (INTEGER, Some(common @ (Primitive::Int | Primitive::Time { .. })))
        | (NUMBER, Some(common @ Primitive::Float)) => common,
        (STRING, _) => Primitive::String,
        (INTEGER, _) => Primitive::Long,
        _ => Primitive::Double,
    }
}

fn kinds_of_shape(shape: &Shape) -> Kinds {
    match shape {
        Shape::Null => 0,
        Shape::Boolean => BOOLEAN,
        Shape::Number { is_integer: true, .. } => INTEGER,
        Shape::Number { .. } => NUMBER,
        Shape::String { .. } => STRING,
        Shape::Array(_) => ARRAY,
        Shape::Object(_) => OBJECT,
    }
}

fn kind_of_value(canonical: &str) -> Kinds {
    match canonical.bytes().next() {
        Some(b'n') => 0,
        Some(b't' | b'f') => BOOLEAN,
        Some(b'"') => STRING,
        Some(b'[') => ARRAY,
        Some(b'{') => OBJECT,
        _ if canonical.parse::<i64>().is_ok() => INTEGER,
        _ => FRACTION,
    }
}
