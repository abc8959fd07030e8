//! Builds the tree of types of an Avro schema.

use indexmap::IndexMap;

use super::logical::Logical;
use super::model::{self, Avro, Kind, Node, NodeId};
use crate::connect;
use crate::error::RecordError;
use crate::json::Json;
use crate::types::{Field, Growth, Primitive, Type};

impl Avro {
    pub(crate) fn tree(&self) -> Result<Type, RecordError> {
        Builder { nodes: &self.nodes, enclosing: Vec::new(), growth: Growth::default() }.build(self.root, 0)
    }
}

struct Builder<'a> {
    nodes: &'a [Node],
    enclosing: Vec<NodeId>,
    growth: Growth,
}

impl Builder<'_> {
    fn build(&mut self, id: NodeId, depth: usize) -> Result<Type, RecordError> {
        self.growth.step(depth)?;
        let node = &self.nodes[id];
        Ok(match &node.kind {
            Kind::Null => Type::Null,
            Kind::Array(item) => Type::List(Box::new(self.build(*item, depth + 1)?)),
            Kind::Map(value) => Type::Map(Primitive::String, Box::new(self.build(*value, depth + 1)?)),
            Kind::Union(branches) => self.union(branches, depth)?,
            Kind::Record { .. } if self.enclosing.contains(&id) => Type::Json,
            Kind::Record { fields, .. } => {
                self.growth.copy(node.branch_name())?;
                self.enclosing.push(id);
                let fields = self.fields(fields, depth)?;
                self.enclosing.pop();
                let mut built = connect::struct_type(node.branch_name(), fields);
                if let (Type::Struct(record), Some(named)) = (&mut built, &node.named) {
                    named.aliases.iter().try_for_each(|alias| self.growth.copy(&alias.0))?;
                    record.aliases = named.aliases.iter().map(|alias| alias.0.clone()).collect();
                }
                built
            }
            _ => Type::Primitive(primitive(node)),
        })
    }

    fn fields(&mut self, fields: &IndexMap<String, model::Field>, depth: usize) -> Result<Vec<Field>, RecordError> {
        let built = fields.iter().map(|(name, field)| {
            field.aliases.iter().chain([name]).try_for_each(|name| self.growth.copy(name))?;
            let aliases = field.aliases.iter().cloned().collect();
            Ok(Field { aliases, ..Field::new(name, self.build(field.node, depth + 1)?) })
        });
        built.collect()
    }

    /// A branch has the full name of its type.
    fn union(&mut self, branches: &[NodeId], depth: usize) -> Result<Type, RecordError> {
        let built = branches.iter().map(|&id| {
            let node = &self.nodes[id];
            let aliases: Vec<_> =
                node.named.iter().flat_map(|named| &named.aliases).map(|alias| alias.0.clone()).collect();
            aliases
                .iter()
                .map(String::as_str)
                .chain([node.branch_name()])
                .try_for_each(|name| self.growth.copy(name))?;
            Ok(Field { aliases, ..Field::new(node.branch_name(), self.build(id, depth + 1)?) })
        });
        built.collect::<Result<_, _>>().map(Type::Union)
    }
}

fn primitive(node: &Node) -> Primitive {
    let plain = match node.kind {
        Kind::Boolean => Primitive::Boolean,
        Kind::Int => Primitive::Int,
        Kind::Long => Primitive::Long,
        Kind::Float => Primitive::Float,
        Kind::Double => Primitive::Double,
        Kind::Bytes | Kind::Fixed(_) => Primitive::Bytes,
        _ => Primitive::String,
    };
    match node.logical {
        Some(Logical::Decimal(decimal)) => {
            Primitive::Decimal { precision: decimal.precision as u32, scale: decimal.scale as i32 }
        }
        Some(Logical::Time { notation, unit_nanos }) => Primitive::Time { notation, unit_nanos: unit_nanos as i64 },
        Some(Logical::Uuid) => Primitive::Uuid,
        None => {
            let name = node.properties.get("connect.name").and_then(Json::as_str);
            connect::logical(plain, name, node.properties.get("connect.parameters"))
        }
    }
}
