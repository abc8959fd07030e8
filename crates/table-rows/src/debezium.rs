//! Recognizes Debezium's records in a table that does not unwrap them, as after its transformation `ExtractNewRecordState`.

use chronik_schema::{Schema, Struct, Type};

use crate::placeholder::{DELETED, properties};
use crate::record::Record;

/// The transformation can add this field to a row, for the `op` of its change event.
pub(crate) const ADDED_OPERATION: &str = "__op";
/// Debezium 3 gives each record headers with this prefix, whichever converter writes it.
const HEADER_PREFIX: &[u8] = b"__debezium.context.";
/// The record that creates a row under its changed primary key has this header.
const OLD_KEY_HEADER: &[u8] = b"__debezium.oldkey";
/// Debezium names the schema of a row `PREFIX.SCHEMA.TABLE.Value`.
const ROW_SUFFIX: &str = ".Value";
const EVENT_FIELDS: [&str; 4] = ["before", "after", "op", "source"];

/// Returns whether the type of a whole value is that of a row, or of a change event.
pub(crate) fn is_value(tree: &Type) -> bool {
    let is_row = |value: &Struct| {
        value.name.ends_with(ROW_SUFFIX) || [DELETED, ADDED_OPERATION].iter().any(|name| value.position(name).is_some())
    };
    has_struct(tree, &is_row) || is_event(tree)
}

pub(crate) fn is_event(tree: &Type) -> bool {
    has_struct(tree, &|value| EVENT_FIELDS.iter().all(|name| value.position(name).is_some()))
}

/// The type of a JSON Schema has no name.
pub(crate) fn has_title_of_row(schema: &Schema) -> bool {
    schema.title().is_some_and(|title| title.ends_with(ROW_SUFFIX))
}

/// Other producers pass these headers on. So they count only in an upsert table, which stands for a table of a database.
pub(crate) fn has_header(record: &Record<'_>) -> bool {
    record.headers.iter().any(|(key, _)| key.starts_with(HEADER_PREFIX))
}

pub(crate) fn has_old_key(record: &Record<'_>) -> bool {
    record.headers.iter().any(|(key, _)| *key == OLD_KEY_HEADER)
}

/// Returns the letter of the operation in the JSON of a row or of a change event, also within Connect's envelope.
pub(crate) fn operation(json: &str) -> Option<u8> {
    let mut found = properties(json);
    if let Some(payload) = found.get("payload").filter(|_| found.contains_key("schema")) {
        found = properties(payload.get());
    }
    let is_event = || EVENT_FIELDS.iter().all(|name| found.contains_key(*name));
    let text = found.get(ADDED_OPERATION).or_else(|| found.get("op").filter(|_| is_event()))?;
    if let [b'"', letter, b'"'] = text.get().as_bytes() { Some(*letter) } else { None }
}

fn has_struct(tree: &Type, is_wanted: &dyn Fn(&Struct) -> bool) -> bool {
    match tree {
        Type::Struct(value) => is_wanted(value),
        Type::Union(branches) => branches.iter().any(|branch| has_struct(&branch.kind, is_wanted)),
        _ => false,
    }
}
