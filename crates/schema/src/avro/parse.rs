//! Builds the graph of types from the JSON of a schema and of its dependencies.

use std::collections::{BTreeMap, HashMap, HashSet};

use indexmap::{IndexMap, IndexSet};

use super::defaults;
use super::logical::Logical;
use super::model::{Avro, Field, Kind, Name, Named, Node, NodeId};
use crate::error::{SchemaError, TextError, shorten};
use crate::json::{Json, Object, Value};
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX};
use crate::source::{Dependency, Validation};

/// Attributes that are never properties of a type, even of one that does not use them.
const TYPE_KEYS: &[&str] =
    &["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];
const FIELD_KEYS: &[&str] = &["name", "type", "doc", "default", "order", "aliases"];

impl Avro {
    pub(crate) fn parse(text: &str, dependencies: &[Dependency], validation: Validation) -> Result<Self, SchemaError> {
        let mut parser = Parser::default();
        let mut referenced = Vec::new();
        for Dependency { name, text } in dependencies {
            referenced.push(parser.document(text).map_err(|error| error.locate(text).in_reference(name))?);
        }
        parser.is_strict = validation == Validation::Strict;
        let root = parser.document(text).map_err(|error| error.locate(text))?;
        Ok(Self { nodes: parser.nodes, root, referenced })
    }
}

#[derive(Default)]
struct Parser {
    nodes: Vec<Node>,
    names: HashMap<Name, NodeId>,
    is_strict: bool,
    /// The types that are used before their definition, with the offset of the first use.
    undefined: BTreeMap<NodeId, usize>,
    /// A first definition, a later one of the same name, and the offset of the later one.
    repeated: Vec<(NodeId, NodeId, usize)>,
    /// The records of the current document.
    records: Vec<NodeId>,
}

impl Parser {
    fn document(&mut self, text: &str) -> Result<NodeId, TextError> {
        let root = self.schema(&Json::parse(text)?, "", 1)?;
        if let Some((&id, &offset)) = self.undefined.first_key_value() {
            let name = self.nodes[id].branch_name();
            return Err(TextError { offset, cause: format!("the type {name} is not defined here or in a reference") });
        }
        for (first, second, offset) in std::mem::take(&mut self.repeated) {
            if !self.is_same_definition(first, second) {
                let name = self.nodes[first].branch_name();
                return Err(TextError { offset, cause: format!("the type {name} has another definition already") });
            }
        }
        let records = std::mem::take(&mut self.records);
        if self.is_strict {
            defaults::check(&self.nodes, &records)?;
        }
        Ok(root)
    }

    fn schema(&mut self, json: &Json, namespace: &str, depth: usize) -> Result<NodeId, TextError> {
        if depth > DEPTH_MAX {
            return Err(json.error(format!("the types are nested deeper than {DEPTH_MAX} levels")));
        }
        let kind = match &json.value {
            Value::String(name) => return self.by_name(json, name, namespace),
            Value::Array(branches) => self.union(branches, namespace, depth)?,
            Value::Object(_) => match required_text(json, "type")? {
                "record" | "error" | "enum" | "fixed" => return self.definition(json, namespace, depth),
                "array" => Kind::Array(self.schema(required(json, "items")?, namespace, depth + 1)?),
                "map" => Kind::Map(self.schema(required(json, "values")?, namespace, depth + 1)?),
                name => match Kind::primitive(name) {
                    Some(kind) => kind,
                    None => return self.by_name(required(json, "type")?, name, namespace),
                },
            },
            _ => return Err(json.error(format!("expected a type, found {}", json.summary()))),
        };
        Ok(self.add(with_properties(kind, json)))
    }

    fn by_name(&mut self, json: &Json, name: &str, namespace: &str) -> Result<NodeId, TextError> {
        if let Some(kind) = Kind::primitive(name) {
            return Ok(self.add(Node::plain(kind)));
        }
        let full = limited_name(json, name, namespace)?;
        if let Some(&id) = self.names.get(&full).or_else(|| self.names.get(&Name::new(name, ""))) {
            return Ok(id);
        }
        let id = self.reserve(&full);
        self.names.insert(full, id);
        self.undefined.insert(id, json.offset);
        Ok(id)
    }

    fn union(&mut self, branches: &[Json], namespace: &str, depth: usize) -> Result<Kind, TextError> {
        let mut ids = Vec::new();
        let mut names = HashSet::new();
        for branch in branches {
            if branch.as_array().is_some() {
                return Err(branch.error("a union may not contain a union"));
            }
            let id = self.schema(branch, namespace, depth + 1)?;
            let name = self.nodes[id].branch_name();
            if !names.insert(name.to_owned()) {
                return Err(branch.error(format!("the union contains {name} twice")));
            }
            ids.push(id);
        }
        Ok(Kind::Union(ids))
    }

    fn definition(&mut self, json: &Json, namespace: &str, depth: usize) -> Result<NodeId, TextError> {
        let named = self.named(json, namespace)?;
        let first = self.names.get(&named.name).copied();
        let id = first.filter(|id| self.undefined.remove(id).is_some()).unwrap_or_else(|| self.reserve(&named.name));
        let first = *self.names.entry(named.name.clone()).or_insert(id);
        if first != id {
            self.repeated.push((first, id, json.offset));
        }
        let kind = match required_text(json, "type")? {
            "enum" => self.enumeration(json)?,
            "fixed" => fixed(json)?,
            keyword => {
                self.records.push(id);
                Kind::Record { fields: self.fields(json, named.name.namespace(), depth)?, is_error: keyword == "error" }
            }
        };
        self.nodes[id] = Node { named: Some(named), ..with_properties(kind, json) };
        Ok(first)
    }

    fn named(&self, json: &Json, namespace: &str) -> Result<Named, TextError> {
        let place = required(json, "name")?;
        let namespace = json.get("namespace").and_then(Json::as_str).unwrap_or(namespace);
        let name = limited_name(place, required_text(json, "name")?, namespace)?;
        name.0.split('.').try_for_each(|part| self.check_name(place, part))?;
        if Kind::primitive(&name.0).is_some() {
            return Err(place.error(format!("{} is the name of a primitive type", name.0)));
        }
        let mut aliases = IndexSet::new();
        for (place, alias) in strings(json.get("aliases"), "aliases")? {
            let alias = limited_name(place, alias, name.namespace())?;
            self.check_name(place, alias.simple())?;
            aliases.insert(alias);
        }
        Ok(Named { name, doc: doc(json), aliases })
    }

    fn enumeration(&self, json: &Json) -> Result<Kind, TextError> {
        let mut symbols = IndexSet::new();
        for (place, symbol) in strings(Some(required(json, "symbols")?), "symbols")? {
            self.check_name(place, symbol)?;
            if !symbols.insert(symbol.to_owned()) {
                return Err(place.error(format!("the enum has the symbol {} twice", shorten(symbol))));
            }
        }
        let default = json.get("default").and_then(|place| Some((place, place.as_str()?)));
        match default {
            Some((place, symbol)) if !symbols.contains(symbol) => {
                Err(place.error(format!("the default {} is not a symbol of the enum", place.summary())))
            }
            _ => Ok(Kind::Enum { symbols, default: default.map(|(_, symbol)| symbol.to_owned()) }),
        }
    }

    fn fields(&mut self, json: &Json, namespace: &str, depth: usize) -> Result<IndexMap<String, Field>, TextError> {
        let list = required(json, "fields")?;
        let mut fields = IndexMap::new();
        for json in list.as_array().ok_or_else(|| list.error("\"fields\" must be an array"))? {
            let name = required_text(json, "name")?;
            self.check_name(required(json, "name")?, name)?;
            let node = self.schema(required(json, "type")?, namespace, depth + 1)?;
            if fields.insert(name.to_owned(), field(json, node, &self.nodes[node].kind)?).is_some() {
                return Err(json.error(format!("the record has the field {} twice", shorten(name))));
            }
        }
        Ok(fields)
    }

    fn check_name(&self, place: &Json, name: &str) -> Result<(), TextError> {
        check_length(place, name)?;
        let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if is_valid || !self.is_strict {
            return Ok(());
        }
        let rule = "a name has only ASCII letters, digits and `_`, and does not begin with a digit";
        Err(place.error(format!("{:?} is not a valid name: {rule}", shorten(name))))
    }

    /// Adds the node of a named type whose definition is not parsed yet.
    fn reserve(&mut self, name: &Name) -> NodeId {
        let named = Named { name: name.clone(), doc: None, aliases: IndexSet::new() };
        self.add(Node { named: Some(named), ..Node::plain(Kind::Null) })
    }

    fn add(&mut self, node: Node) -> NodeId {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Documentation and aliases do not count, as in Java.
    fn is_same_definition(&self, a: NodeId, b: NodeId) -> bool {
        let same = |a: NodeId, b: NodeId| {
            a == b || (self.nodes[a].named.is_none() && self.nodes[b].named.is_none() && self.is_same_definition(a, b))
        };
        let same_field = |((a_name, a), (b_name, b)): ((&String, &Field), (&String, &Field))| {
            (a_name, &a.default, a.order, &a.properties) == (b_name, &b.default, b.order, &b.properties)
                && same(a.node, b.node)
        };
        let (a, b) = (&self.nodes[a], &self.nodes[b]);
        a.properties == b.properties
            && match (&a.kind, &b.kind) {
                (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => same(*a, *b),
                (Kind::Union(a), Kind::Union(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(*a, *b)),
                (Kind::Record { fields: a, .. }, Kind::Record { fields: b, .. }) => {
                    a.len() == b.len() && a.iter().zip(b).all(same_field)
                }
                (Kind::Enum { symbols: a, .. }, Kind::Enum { symbols: b, .. }) => a.iter().eq(b),
                (Kind::Fixed(a), Kind::Fixed(b)) => a == b,
                (a, b) => a.name() == b.name(),
            }
    }
}

fn field(json: &Json, node: NodeId, kind: &Kind) -> Result<Field, TextError> {
    let order = match json.get("order").map(|order| (order, order.as_str().map(str::to_ascii_lowercase))) {
        None => None,
        Some((place, order)) => match order.as_deref() {
            Some("ascending") => None,
            Some("descending") => Some("descending"),
            Some("ignore") => Some("ignore"),
            _ => return Err(place.error("\"order\" must be \"ascending\", \"descending\" or \"ignore\"")),
        },
    };
    let aliases = strings(json.get("aliases"), "aliases")?;
    aliases.iter().try_for_each(|(place, alias)| check_length(place, alias))?;
    Ok(Field {
        node,
        doc: doc(json),
        default: json.get("default").map(|default| defaults::read(default, kind)),
        order,
        aliases: aliases.into_iter().map(|(_, alias)| alias.to_owned()).collect(),
        properties: properties(json, FIELD_KEYS),
    })
}

fn fixed(json: &Json) -> Result<Kind, TextError> {
    let place = required(json, "size")?;
    let size = place.as_number::<i32>().and_then(|size| usize::try_from(size).ok());
    size.map(Kind::Fixed).ok_or_else(|| place.error("\"size\" must be a number of bytes"))
}

fn with_properties(kind: Kind, json: &Json) -> Node {
    let mut properties = properties(json, TYPE_KEYS);
    if matches!(kind, Kind::Enum { .. }) {
        properties.shift_remove("default");
    }
    Node { logical: Logical::of(&kind, &properties), kind, named: None, properties }
}

fn properties(json: &Json, reserved: &[&str]) -> Object {
    let members = json.as_object().into_iter().flatten().filter(|(key, _)| !reserved.contains(&key.as_str()));
    members.map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn doc(json: &Json) -> Option<String> {
    json.get("doc")?.as_str().map(str::to_owned)
}

fn limited_name(place: &Json, name: &str, namespace: &str) -> Result<Name, TextError> {
    let name = Name::new(name, namespace);
    check_length(place, &name.0).map(|()| name)
}

fn check_length(place: &Json, name: &str) -> Result<(), TextError> {
    if name.len() > NAME_BYTES_MAX {
        return Err(place.error(format!("the name has more than {NAME_BYTES_MAX} bytes")));
    }
    Ok(())
}

fn strings<'a>(list: Option<&'a Json>, key: &str) -> Result<Vec<(&'a Json, &'a str)>, TextError> {
    let Some(list) = list else { return Ok(Vec::new()) };
    let error = |place: &Json| place.error(format!("\"{key}\" must be an array of strings"));
    let items = list.as_array().ok_or_else(|| error(list))?;
    items.iter().map(|item| Ok((item, item.as_str().ok_or_else(|| error(item))?))).collect()
}

fn required<'a>(json: &'a Json, key: &str) -> Result<&'a Json, TextError> {
    json.get(key).ok_or_else(|| json.error(format!("\"{key}\" is missing")))
}

fn required_text<'a>(json: &'a Json, key: &str) -> Result<&'a str, TextError> {
    let value = required(json, key)?;
    value.as_str().ok_or_else(|| value.error(format!("\"{key}\" must be a string, and is {}", value.summary())))
}
