//! Converts JSON to Avro's binary encoding. It takes the JSON of `decode`, and unions in Avro's form `{"int": 1}`.

use indexmap::IndexMap;

use super::logical::Logical;
use super::model::{Avro, Field, Kind, Node, NodeId};
use crate::binary::{Input, write_zigzag};
use crate::comparison::Budget;
use crate::error::{RecordError, shorten};
use crate::framing::Guid;
use crate::json::{Json, Object, TYPE_KEY, Value};
use crate::limits::{DECODED_BYTES_MAX, RECURSION_MAX};

impl Avro {
    pub(crate) fn encode(&self, json: &Json, budget: Budget, out: &mut Vec<u8>) -> Result<(), RecordError> {
        let root = &self.nodes[self.root];
        // Confluent's serializers write a record of the type `bytes` without its length.
        if matches!(root.kind, Kind::Bytes) {
            out.extend(bytes(root, root.logical, json).ok_or_else(|| json.mismatch(&expected(root)))?);
            return Ok(());
        }
        Encoder { nodes: &self.nodes, budget, is_default: false, out }.value(self.root, json, 0)
    }
}

/// Returns the position of the branch that a value is encoded by.
pub(super) fn chosen_branch(nodes: &[Node], branches: &[NodeId], json: &str) -> Option<usize> {
    let (budget, mut out) = (Budget::for_input(json.len()), Vec::new());
    Encoder { nodes, budget, is_default: false, out: &mut out }.union(branches, &Json::parse(json).ok()?, 0).ok()?;
    Input(&out).zigzag().ok()?.try_into().ok()
}

struct Encoder<'a> {
    nodes: &'a [Node],
    /// Trying the branches of nested unions can take exponential time.
    budget: Budget,
    /// The default of a field is a value of the underlying type, not of the logical type.
    is_default: bool,
    out: &'a mut Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, id: NodeId, json: &Json, depth: usize) -> Result<(), RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        let node = &self.nodes[id];
        let branches = if let Kind::Union(branches) = &node.kind { branches.len() } else { 0 };
        let cost =
            1 + json.as_digits().map_or(0, str::len) / 64 + (branches + json.as_object().map_or(0, Object::len)) / 8;
        if self.budget.spend(cost).is_err() || self.out.len() > DECODED_BYTES_MAX {
            return Err(RecordError::new("the record is too large, or too many branches of its unions fit in part"));
        }
        match (&node.kind, &json.value) {
            (Kind::Union(branches), _) => self.union(branches, json, depth),
            (Kind::Record { fields, .. }, Value::Object(object)) => {
                self.record(node.branch_name(), fields, object, depth)
            }
            (Kind::Array(item), Value::Array(items)) => self.block(items.len(), |encoder, index| {
                encoder.value(*item, &items[index], depth + 1).map_err(|error| error.within(index))
            }),
            (Kind::Map(value), Value::Object(map)) => self.block(map.len(), |encoder, index| {
                let (key, json) = map.get_index(index).expect("the index is below the length");
                encoder.with_length(key.as_bytes());
                encoder.value(*value, json, depth + 1).map_err(|error| error.within(key))
            }),
            _ => self.scalar(node, json).ok_or_else(|| json.mismatch(&expected(node))),
        }
    }

    fn scalar(&mut self, node: &Node, json: &Json) -> Option<()> {
        let logical = node.logical.filter(|_| !self.is_default);
        match &node.kind {
            Kind::Null if json.is_null() => {}
            Kind::Boolean => self.out.push(json.as_bool()?.into()),
            Kind::Int => write_zigzag(i32::try_from(integer(logical, json)?).ok()?.into(), self.out),
            Kind::Long => write_zigzag(integer(logical, json)?, self.out),
            Kind::Float => {
                let number = json.as_float::<f32>().filter(|number| number.is_finite() || json.as_str().is_some())?;
                self.out.extend(number.to_le_bytes());
            }
            Kind::Double => self.out.extend(json.as_float::<f64>()?.to_le_bytes()),
            Kind::String => self.with_length(json.as_str()?.as_bytes()),
            Kind::Bytes => self.with_length(&bytes(node, logical, json)?),
            Kind::Fixed(size) => self.out.extend(bytes(node, logical, json).filter(|bytes| bytes.len() == *size)?),
            Kind::Enum { symbols, .. } => write_zigzag(symbols.get_index_of(json.as_str()?)? as i64, self.out),
            _ => return None,
        }
        Some(())
    }

    fn record(
        &mut self,
        type_name: &str,
        fields: &IndexMap<String, Field>,
        object: &Object,
        depth: usize,
    ) -> Result<(), RecordError> {
        let is_known =
            |key: &str| fields.contains_key(key) || (key == TYPE_KEY && object[key].as_str() == Some(type_name));
        if let Some(unknown) = object.keys().find(|key| !self.is_default && !is_known(key)) {
            return Err(RecordError::new("the schema has no such field").within(unknown));
        }
        for (name, field) in fields {
            let was_default = self.is_default;
            self.is_default |= !object.contains_key(name);
            let result = match object.get(name).or(field.default.as_ref()) {
                Some(json) => self.value(field.node, json, depth + 1),
                None => Err(RecordError::new("the field is missing, and has no default")),
            };
            self.is_default = was_default;
            result.map_err(|error| error.within(name))?;
        }
        Ok(())
    }

    /// Takes the branch that an object names by its only key or by [`TYPE_KEY`], otherwise the first branch that fits.
    fn union(&mut self, branches: &[NodeId], json: &Json, depth: usize) -> Result<(), RecordError> {
        let nodes = self.nodes;
        let wrapped = json.as_object().filter(|object| object.len() == 1 && !self.is_default).and_then(|object| {
            let (name, inner) = object.first()?;
            Some((branches.iter().position(|&branch| nodes[branch].branch_name() == name)?, inner))
        });
        let mut order: Vec<usize> = (0..branches.len()).collect();
        // A float would round a number that another branch keeps.
        order.sort_by_key(|&index| !self.is_default && matches!(nodes[branches[index]].kind, Kind::Float));
        if let Some(name) = json.get(TYPE_KEY).and_then(Json::as_str) {
            order.sort_by_key(|&index| nodes[branches[index]].branch_name() != name);
        }
        let start = self.out.len();
        let mut deepest: Option<RecordError> = None;
        for (index, json) in wrapped.into_iter().chain(order.into_iter().map(|index| (index, json))) {
            write_zigzag(index as i64, self.out);
            let Err(error) = self.value(branches[index], json, depth + 1) else { return Ok(()) };
            self.out.truncate(start);
            if self.budget.is_spent() {
                return Err(error);
            }
            if error.path.len() > deepest.as_ref().map_or(0, |deepest| deepest.path.len()) {
                deepest = Some(error);
            }
        }
        Err(deepest.unwrap_or_else(|| {
            let names: Vec<String> = branches.iter().take(10).map(|&branch| expected(&nodes[branch])).collect();
            json.mismatch(&names.join(" or "))
        }))
    }

    fn block(
        &mut self,
        count: usize,
        mut item: impl FnMut(&mut Self, usize) -> Result<(), RecordError>,
    ) -> Result<(), RecordError> {
        if count > 0 {
            write_zigzag(count as i64, self.out);
            (0..count).try_for_each(|index| item(self, index))?;
        }
        self.out.push(0);
        Ok(())
    }

    fn with_length(&mut self, bytes: &[u8]) {
        write_zigzag(bytes.len() as i64, self.out);
        self.out.extend(bytes);
    }
}

fn integer(logical: Option<Logical>, json: &Json) -> Option<i64> {
    let (Some(Logical::Time { notation, unit_nanos }), Some(text)) = (logical, json.as_str()) else {
        return json.as_number();
    };
    let nanos = notation.parse(text).filter(|nanos| nanos % unit_nanos == 0)?;
    (nanos / unit_nanos).try_into().ok()
}

fn bytes(node: &Node, logical: Option<Logical>, json: &Json) -> Option<Vec<u8>> {
    let size = if let Kind::Fixed(size) = node.kind { Some(size) } else { None };
    match logical {
        Some(Logical::Decimal(decimal)) => decimal.parse(json.as_digits()?, size),
        Some(Logical::Uuid) => Some(json.as_str()?.parse::<Guid>().ok()?.0.to_vec()),
        _ => json.as_str()?.chars().map(|character| u8::try_from(character).ok()).collect(),
    }
}

fn expected(node: &Node) -> String {
    let logical_name = node.properties.get("logicalType").and_then(Json::as_str);
    match (node.logical, &node.kind) {
        (Some(Logical::Decimal(decimal)), _) => {
            format!("a decimal of at most {} digits, {} of them after the point", decimal.precision, decimal.scale)
        }
        (Some(_), _) => logical_name.unwrap_or_default().to_owned(),
        (None, Kind::Fixed(size)) => format!("a string of {size} characters up to U+00FF"),
        (None, Kind::Bytes) => "a string of characters up to U+00FF".to_owned(),
        (None, Kind::Enum { .. }) => format!("a symbol of {}", shorten(node.branch_name())),
        (None, _) => shorten(node.branch_name()).to_owned(),
    }
}
