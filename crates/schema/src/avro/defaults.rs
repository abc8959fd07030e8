//! Checks the default values of fields by the rules of Java Avro.

use super::model::{Kind, Node, NodeId};
use crate::comparison::Budget;
use crate::error::{TextError, shorten};
use crate::json::{Json, Value};
use crate::limits::RECURSION_MAX;

/// Returns the default of a field as it is kept. A float or double may be written as a string.
pub(super) fn read(default: &Json, kind: &Kind) -> Json {
    let number = default.as_str().filter(|_| matches!(kind, Kind::Float | Kind::Double));
    match number.and_then(|text| text.parse::<f64>().ok()).filter(|number| number.is_finite()) {
        Some(number) => Json { offset: default.offset, value: Value::Number(format!("{number:?}")) },
        None => default.clone(),
    }
}

/// Fails for the first field of `records` whose default is not a value of its type.
pub(super) fn check(nodes: &[Node], records: &[NodeId]) -> Result<(), TextError> {
    let mut checker = Checker { nodes, budget: Budget::new() };
    for &record in records {
        let Kind::Record { fields, .. } = &nodes[record].kind else { continue };
        for (name, field) in fields {
            let Some(default) = &field.default else { continue };
            let is_float = matches!(nodes[field.node].kind, Kind::Float | Kind::Double);
            if (is_float && default.as_float::<f64>().is_some()) || checker.fits(field.node, default, 0) {
                continue;
            }
            let (name, expected) = (shorten(name), nodes[field.node].branch_name());
            return Err(default.error(if checker.budget.is_spent() {
                format!("the default of the field {name} takes too long to check")
            } else {
                format!("the default of the field {name}, {}, is not a value of its type {expected}", default.summary())
            }));
        }
    }
    Ok(())
}

struct Checker<'a> {
    nodes: &'a [Node],
    budget: Budget,
}

impl Checker<'_> {
    fn fits(&mut self, node: NodeId, json: &Json, depth: usize) -> bool {
        if depth > RECURSION_MAX || self.budget.spend(1).is_err() {
            return false;
        }
        match (&self.nodes[node].kind, &json.value) {
            (Kind::Null, Value::Null)
            | (Kind::Boolean, Value::Bool(_))
            | (Kind::Float | Kind::Double, Value::Number(_))
            | (Kind::String | Kind::Bytes | Kind::Enum { .. } | Kind::Fixed(_), Value::String(_)) => true,
            (Kind::Int, _) => json.as_number::<i32>().is_some(),
            (Kind::Long, _) => json.as_number::<i64>().is_some(),
            (Kind::Array(item), Value::Array(items)) => items.iter().all(|json| self.fits(*item, json, depth + 1)),
            (Kind::Map(value), Value::Object(map)) => map.values().all(|json| self.fits(*value, json, depth + 1)),
            (Kind::Union(branches), _) => branches.iter().any(|&branch| self.fits(branch, json, depth + 1)),
            (Kind::Record { fields, .. }, Value::Object(object)) => fields.iter().all(|(name, field)| {
                object.get(name).or(field.default.as_ref()).is_some_and(|json| self.fits(field.node, json, depth + 1))
            }),
            _ => false,
        }
    }
}
