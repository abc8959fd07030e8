//! Recognizes Debezium's records in a table that does not unwrap them, as after its transformation `ExtractNewRecordState`.

use std::collections::BTreeMap;

use chronik_schema::{Schema, Struct, Type};
use serde_json::value::RawValue;

use crate::placeholder::{DELETED, properties};
use crate::record::Record;

/// The transformation can add this field or header to a row, for the `op` of its change event.
pub(crate) const ADDED_OPERATION: &str = "__op";
/// Debezium 3 gives each record headers with this prefix, whichever converter writes it.
const HEADER_PREFIX: &[u8] = b"__debezium.context.";
const CONNECTOR_HEADER: &[u8] = b"__debezium.context.connectorName";
/// The outbox router gives each event this header.
const EVENT_ID_HEADER: &[u8] = b"id";
const DOCUMENT_ID: &str = "_id";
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

/// Returns whether a record is a document of MongoDB or an event of an outbox. Either may lack any field of the one before it.
pub(crate) fn is_document(record: &Record<'_>) -> bool {
    header(record, CONNECTOR_HEADER).is_some_and(|name| name == b"mongodb" || header(record, EVENT_ID_HEADER).is_some())
}

/// The same by the type of a value.
pub(crate) fn is_document_type(tree: &Type) -> bool {
    has_struct(tree, &|value| value.position(DOCUMENT_ID).is_some())
}

/// Returns whether JSON is a row or a change event, whatever its schema declares. Most other JSON is not parsed.
pub(crate) fn is_json(json: &str) -> bool {
    (json.contains("\"__") || json.contains("\"before\"")) && {
        let found = payload(json);
        !found.contains_key(DOCUMENT_ID) && (found.contains_key(DELETED) || operation_in(&found).is_some())
    }
}

/// Returns the letter of the operation by the headers of a record, or else by its `json`.
pub(crate) fn operation(record: &Record<'_>, json: Option<&str>) -> Option<u8> {
    match header(record, ADDED_OPERATION.as_bytes()) {
        Some([letter]) => Some(*letter),
        _ if header(record, OLD_KEY_HEADER).is_some() => Some(b'c'),
        _ => operation_in(&payload(json?)),
    }
}

fn operation_in(found: &BTreeMap<String, &RawValue>) -> Option<u8> {
    let is_event = || EVENT_FIELDS.iter().all(|name| found.contains_key(*name));
    let text = found.get(ADDED_OPERATION).or_else(|| found.get("op").filter(|_| is_event()))?;
    if let [b'"', letter, b'"'] = text.get().as_bytes() { Some(*letter) } else { None }
}

/// Returns the properties of an object, also within Connect's envelope.
fn payload(json: &str) -> BTreeMap<String, &RawValue> {
    let found = properties(json);
    match found.get("payload").filter(|_| found.contains_key("schema")) {
        Some(&payload) => properties(payload.get()),
        None => found,
    }
}

/// Connect's JSON converter puts a header in quotes.
fn header<'a>(record: &Record<'a>, name: &[u8]) -> Option<&'a [u8]> {
    let value = record.headers.iter().rfind(|(key, _)| *key == name)?.1.unwrap_or_default();
    Some(if let [b'"', text @ .., b'"'] = value { text } else { value })
}

fn has_struct(tree: &Type, is_wanted: &dyn Fn(&Struct) -> bool) -> bool {
    match tree {
        Type::Struct(value) => is_wanted(value),
        Type::Union(branches) => branches.iter().any(|branch| has_struct(&branch.kind, is_wanted)),
        _ => false,
    }
}
