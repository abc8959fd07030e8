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

/// What the records so far have shown of their producer.
#[derive(Clone, Copy, Default)]
pub(crate) struct Signs {
    is_debezium: bool,
    /// Documents of MongoDB and events of an outbox may lack any field of the one before.
    has_documents: bool,
    /// A value has had the field `_id`, as a document has.
    has_document_id: bool,
    /// The headers have named a database with columns, one of which may be `_id`.
    is_relational: bool,
}

impl Signs {
    /// Returns whether Debezium reads the records from a table of a database.
    pub(crate) fn show_columns(self) -> bool {
        self.is_debezium && !self.has_documents && (self.is_relational || !self.has_document_id)
    }

    /// Other producers pass Debezium's headers on. So they count only in an upsert table, which stands for a table of a database.
    pub(crate) fn note_headers(&mut self, record: &Record<'_>, is_upsert: bool) {
        self.is_debezium |= is_upsert && record.headers.iter().any(|(key, _)| key.starts_with(HEADER_PREFIX));
        match header(record, CONNECTOR_HEADER) {
            Some(name) if name == b"mongodb" || header(record, EVENT_ID_HEADER).is_some() => self.has_documents = true,
            Some(_) => self.is_relational = true,
            None => {}
        }
    }

    /// Takes the type of a whole value. That of a JSON Schema has no name, but its `schema` may have a title.
    pub(crate) fn note_type(&mut self, tree: &Type, schema: Option<&Schema>) {
        let is_row = |value: &Struct| {
            value.name.ends_with(ROW_SUFFIX) || has_added_field(value.fields.iter().map(|field| field.name.as_str()))
        };
        let has_title = schema.and_then(Schema::title).is_some_and(|title| title.ends_with(ROW_SUFFIX));
        self.is_debezium |= has_title || has_struct(tree, &is_row) || is_event(tree);
        self.has_document_id |= has_struct(tree, &|value| value.position(DOCUMENT_ID).is_some());
    }

    /// Takes JSON whose schema may lack Debezium's fields. It parses only what has their names, and only until it knows.
    pub(crate) fn note_json(&mut self, json: &[u8]) {
        let Some(json) = (!self.is_debezium && !self.has_documents).then(|| str::from_utf8(json).ok()).flatten() else {
            return;
        };
        let may_be_event = || ["\"before", "\"source", "\"op\""].iter().all(|name| json.contains(name));
        if json.contains(DELETED) || json.contains(ADDED_OPERATION) || may_be_event() {
            let found = payload(json);
            self.has_document_id |= found.contains_key(DOCUMENT_ID);
            let is_marked = found.contains_key(DELETED) || operation_in(&found).is_some();
            self.is_debezium = is_marked && found.keys().any(|name| is_of_row(name));
        }
    }
}

fn has_added_field<'a>(mut names: impl Iterator<Item = &'a str> + Clone) -> bool {
    names.clone().any(|name| [DELETED, ADDED_OPERATION].contains(&name)) && names.any(is_of_row)
}

/// The deletion of a document may have only the added fields, and so shows nothing.
fn is_of_row(name: &str) -> bool {
    !name.starts_with("__")
}

pub(crate) fn is_event(tree: &Type) -> bool {
    has_struct(tree, &|value| has_event_fields(value.fields.iter().map(|field| field.name.as_str())))
}

fn has_event_fields<'a>(names: impl Iterator<Item = &'a str> + Clone) -> bool {
    EVENT_FIELDS.iter().all(|wanted| names.clone().any(|name| name == *wanted)) || flatten_delimiter(names).is_some()
}

/// Returns the text with which Connect's transformation `Flatten` has joined the names of a change event, as in `after.id`.
fn flatten_delimiter<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Option<&'a str> {
    names.clone().find(|name| *name == "op")?;
    let delimiter = names.clone().find_map(|name| name.strip_prefix("source")?.strip_suffix("connector"))?;
    names
        .clone()
        .any(|name| is_joined(name, "after", delimiter) || is_joined(name, "before", delimiter))
        .then_some(delimiter)
}

fn is_joined(name: &str, outer: &str, delimiter: &str) -> bool {
    name.strip_prefix(outer).is_some_and(|rest| rest.starts_with(delimiter))
}

/// Returns whether the value at the end of a `path` of names is a part of a change event's `before`. `row` gives the row's names.
pub(crate) fn lies_in_before(path: &[&str], row: impl FnOnce() -> Vec<String>) -> bool {
    let is_flattened = || {
        let names = row();
        let delimiter = flatten_delimiter(names.iter().map(String::as_str));
        delimiter.is_some_and(|delimiter| path.iter().any(|name| is_joined(name, "before", delimiter)))
    };
    path.iter().rev().skip(1).any(|name| *name == "before")
        || (path.iter().any(|name| name.starts_with("before")) && is_flattened())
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
    let is_event = || has_event_fields(found.keys().map(String::as_str));
    let text = found.get(ADDED_OPERATION).or_else(|| found.get("op").filter(|_| is_event()))?;
    if let [b'"', letter, b'"'] = text.get().as_bytes() { Some(*letter) } else { None }
}

/// Returns the properties of an object, also within Connect's envelope.
pub(crate) fn payload(json: &str) -> BTreeMap<String, &RawValue> {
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
