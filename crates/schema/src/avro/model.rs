//! A parsed Avro schema: a graph of types in one vector. A named type has one node, however often it is used.

use indexmap::{IndexMap, IndexSet};

use super::logical::Logical;
use crate::json::{Json, Object};

pub(super) type NodeId = usize;

#[derive(Debug)]
pub(crate) struct Avro {
    pub(super) nodes: Vec<Node>,
    pub(super) root: NodeId,
    /// The outermost types of the dependencies. They are printed by name.
    pub(super) referenced: Vec<NodeId>,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    /// Records, enums and fixed types have a name.
    pub(super) named: Option<Named>,
    /// The attributes that Avro does not define, with those of the logical type.
    pub(super) properties: Object,
    pub(super) logical: Option<Logical>,
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(NodeId),
    Map(NodeId),
    Union(Vec<NodeId>),
    Record { fields: IndexMap<String, Field>, is_error: bool },
    Enum { symbols: IndexSet<String>, default: Option<String> },
    Fixed(usize),
}

#[derive(Debug)]
pub(super) struct Named {
    pub(super) name: Name,
    pub(super) doc: Option<String>,
    pub(super) aliases: IndexSet<Name>,
}

/// A full name: the namespace, if there is one, a dot, and the simple name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Name(pub(super) String);

#[derive(Debug)]
pub(super) struct Field {
    pub(super) node: NodeId,
    pub(super) doc: Option<String>,
    pub(super) default: Option<Json>,
    /// "descending" or "ignore"; `None` is ascending.
    pub(super) order: Option<&'static str>,
    pub(super) aliases: IndexSet<String>,
    pub(super) properties: Object,
}

impl Avro {
    pub(crate) fn has_top_level_field(&self, name: &str) -> bool {
        matches!(&self.nodes[self.root].kind, Kind::Record { fields, .. } if fields.contains_key(name))
    }
}

impl Node {
    pub(super) fn plain(kind: Kind) -> Self {
        Self { kind, named: None, properties: Object::new(), logical: None }
    }

    /// Returns the name that tells the branches of a union apart.
    pub(super) fn branch_name(&self) -> &str {
        self.named.as_ref().map_or(self.kind.name(), |named| &named.name.0)
    }
}

impl Kind {
    pub(super) fn primitive(name: &str) -> Option<Self> {
        let all =
            [Self::Null, Self::Boolean, Self::Int, Self::Long, Self::Float, Self::Double, Self::Bytes, Self::String];
        all.into_iter().find(|kind| kind.name() == name)
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record { .. } => "record",
            Self::Enum { .. } => "enum",
            Self::Fixed(_) => "fixed",
        }
    }
}

impl Name {
    /// Qualifies `name` by `namespace`, unless it has a dot.
    pub(super) fn new(name: &str, namespace: &str) -> Self {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace, name));
        Self(if namespace.is_empty() { simple.to_owned() } else { format!("{namespace}.{simple}") })
    }

    pub(super) fn namespace(&self) -> &str {
        self.0.rsplit_once('.').map_or("", |(namespace, _)| namespace)
    }

    pub(super) fn simple(&self) -> &str {
        self.0.rsplit_once('.').map_or(&self.0, |(_, simple)| simple)
    }

    /// Returns the name as it is written inside `namespace`.
    pub(super) fn relative_to(&self, namespace: &str) -> &str {
        let simple = self.simple();
        let is_keyword = Kind::primitive(simple).is_some()
            || matches!(simple, "array" | "map" | "union" | "record" | "enum" | "fixed");
        if self.namespace() == namespace && !is_keyword { simple } else { &self.0 }
    }
}
