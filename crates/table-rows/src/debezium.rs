//! Recognizes Debezium's records in a table that does not unwrap them, as after its transformation `ExtractNewRecordState`.

use chronik_schema::{Field, Type};

use crate::record::Record;

/// Debezium 3 gives each record headers with this prefix, whichever converter writes it.
const HEADER_PREFIX: &[u8] = b"__debezium.context.";
/// The transformation adds these to a row.
const ADDED_FIELDS: [&str; 2] = ["__deleted", "__op"];
const EVENT_FIELDS: [&str; 4] = ["before", "after", "op", "source"];

/// Returns whether a struct has the columns of a database's table. Debezium names it `PREFIX.SCHEMA.TABLE.Value`.
pub(crate) fn is_row(name: &str, fields: &[Field]) -> bool {
    name.ends_with(".Value") || fields.iter().any(|field| ADDED_FIELDS.contains(&field.name.as_str()))
}

/// Returns whether a type is that of such a row, or of a change event.
pub(crate) fn is_value(kind: &Type) -> bool {
    match kind {
        Type::Struct(value) => {
            is_row(&value.name, &value.fields) || EVENT_FIELDS.iter().all(|name| value.position(name).is_some())
        }
        Type::Union(branches) => branches.iter().any(|branch| is_value(&branch.kind)),
        _ => false,
    }
}

impl Record<'_> {
    /// Returns whether the headers name Debezium as the producer.
    pub fn has_header_of_debezium(&self) -> bool {
        self.headers.iter().any(|(key, _)| key.starts_with(HEADER_PREFIX))
    }
}
