//! The names of fields. The parts of a record outside its value begin with `_`, so that every field of the value keeps
//! its own name.

use super::error::Error;
use super::node::Node;
use crate::parse::Name;
use crate::query::clause::Refusal;
use crate::query::{Coordinate, Field, Target};

pub(super) const TIMESTAMP: &str = "@timestamp";
pub(super) const KEY: &str = "_key";
pub(super) const HEADERS: &str = "_headers";
/// The whole value; in `_source`, a value that is not an object.
pub(super) const VALUE: &str = "_value";
pub(super) const PARTITION: &str = "_partition";
pub(super) const OFFSET: &str = "_offset";

pub(super) fn resolve(written: &str) -> Result<Name, Refusal> {
    let without_keyword = written.strip_suffix(".keyword");
    let name = without_keyword.unwrap_or(written);
    let refusal = |message: String, hint| Err(Refusal { message, hint });
    let target = match (name, name.split_once('.')) {
        (TIMESTAMP, _) => Target::Position(Coordinate::Timestamp),
        (PARTITION, _) => Target::Position(Coordinate::Partition),
        (OFFSET, _) => Target::Position(Coordinate::Offset),
        ("*" | "_all", _) => Target::Content(Field::Any),
        (KEY, _) => Target::Content(Field::Key),
        (VALUE, _) => Target::Content(Field::Below(String::new())),
        (HEADERS, _) | (_, Some((HEADERS, "*"))) => Target::Content(Field::AnyHeader),
        ("_id" | "_index" | "_score" | "_routing", _) => {
            let message =
                format!("the field [{name}] is not supported; use [{PARTITION}], [{OFFSET}] and the index of the path");
            return refusal(message, "name another field");
        }
        _ if name.strip_suffix(".*").unwrap_or(name).contains('*') => {
            return refusal(format!("the field [{name}] has a wildcard other than a final [.*]"), "name each field");
        }
        (_, Some((HEADERS, header))) => Target::Content(Field::Header(header.to_owned())),
        _ => Target::Content(Field::of_value(name)),
    };
    let name = Name::of(target);
    Ok(Name { is_whole: name.is_whole || without_keyword.is_some(), ..name })
}

/// Resolves the `field` of an object.
pub(super) fn field_of(options: &Node<'_>) -> Result<Name, Error> {
    let field = options.required("field")?;
    field.refused(resolve(&field.text()?))
}

/// Resolves a list of names with boosts (`title^2`); without one, all fields.
pub(super) fn fields_of(list: Option<Node<'_>>) -> Result<Vec<Name>, Error> {
    let name = |node: &Node<'_>| node.refused(resolve(node.text()?.split('^').next().unwrap_or_default()));
    let elements = list.iter().flat_map(Node::elements).take(crate::limits::CLAUSES_MAX + 1);
    let names: Vec<Name> = elements.map(|node| name(&node)).collect::<Result<_, _>>()?;
    Ok(if names.is_empty() { vec![Name::ANY] } else { names })
}
