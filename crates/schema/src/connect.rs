//! The types of Kafka Connect and Debezium, and the schema that Connect's `JsonConverter` puts into each record:
//! `{"schema":…,"payload":…}`.

use crate::calendar::{NANOS_PER_DAY, Notation};
use crate::json::{Json, Value};
use crate::json_reader::JsonReader;
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX, SCHEMA_BYTES_MAX};
use crate::types::{Field, Meaning, Primitive, Type};

pub(crate) const ZONED_TIMESTAMP: &str = "io.debezium.time.ZonedTimestamp";

/// The precision of a decimal that declares none: the most that SQL engines take.
const DEFAULT_PRECISION: u32 = 38;

/// A null without a schema, with generous spacing.
const NULL_BYTES_MAX: usize = 128;

/// The schema in a record of Connect's `JsonConverter`.
#[derive(Debug)]
pub struct ConnectSchema {
    /// The bytes before the payload. They are the same in all records with this schema.
    pub prefix: Vec<u8>,
    pub tree: Type,
    /// Connect reads a payload of `null` as null. Otherwise it fails, or takes a default.
    pub is_nullable: bool,
}

impl ConnectSchema {
    /// Returns `None` for a value in another format.
    pub fn read(value: &[u8]) -> Option<Self> {
        if !value.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start().starts_with(b"\"schema\"") {
            return None;
        }
        let mut reader = JsonReader::new(value).ok()?;
        reader.next_key(0).ok()??;
        let schema = reader.skip(0).ok().filter(|schema| schema.len() <= SCHEMA_BYTES_MAX)?;
        reader.next_key(1).ok()?.filter(|key| key == "payload")?;
        let prefix = &value[..reader.offset()];
        // A fault in the payload makes the record bad, and not one of another format.
        if reader.skip(0).is_ok() {
            reader.next_key(2).ok().filter(Option::is_none)?;
        }
        let schema = Json::parse(schema).ok()?;
        let has_default = schema.get("default").is_some_and(|default| default.value != Value::Null);
        let is_nullable = schema.get("optional").and_then(Json::as_bool) == Some(true) && !has_default;
        Some(Self { tree: tree(&schema, 0)?, prefix: prefix.to_vec(), is_nullable })
    }

    /// For a value whose payload comes before its schema, returns the prefix that the usual order would have, and the payload.
    pub fn reordered(value: &[u8]) -> Option<(Vec<u8>, &[u8])> {
        let [payload, schema] = two_properties(value, ["payload", "schema"])?;
        (schema.len() <= SCHEMA_BYTES_MAX)
            .then(|| (format!(r#"{{"schema":{schema},"payload":"#).into_bytes(), payload.as_bytes()))
    }

    /// Returns the schema with this prefix.
    pub fn of_prefix(prefix: &[u8]) -> Option<Self> {
        Self::read(&[prefix, b"null}"].concat())
    }

    /// Returns whether the value is Connect's form of a null without a schema.
    pub fn is_null(value: &[u8]) -> bool {
        value.len() <= NULL_BYTES_MAX && Self::schemaless_payload(value) == Some(b"null")
    }

    /// Returns the JSON of the payload, if the schema beside it is null.
    pub fn schemaless_payload(value: &[u8]) -> Option<&[u8]> {
        let reordered = || two_properties(value, ["payload", "schema"]).map(|[payload, schema]| [schema, payload]);
        let [schema, payload] = two_properties(value, ["schema", "payload"]).or_else(reordered)?;
        (schema == "null").then_some(payload.as_bytes())
    }

    /// Returns the JSON of the payload, if the value has the schema with this prefix.
    pub fn payload<'a>(prefix: &[u8], value: &'a [u8]) -> Option<&'a [u8]> {
        value.strip_prefix(prefix)?.trim_ascii_end().strip_suffix(b"}")
    }
}

/// Returns the values of an object that has exactly these properties, in this order.
fn two_properties<'a>(value: &'a [u8], names: [&str; 2]) -> Option<[&'a str; 2]> {
    // Most values differ at once, and need no check of their UTF-8.
    let first = value.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start().strip_prefix(b"\"")?;
    let mut reader = first.starts_with(names[0].as_bytes()).then(|| JsonReader::new(value).ok())??;
    let mut property = |index: usize| {
        reader.next_key(index).ok()?.filter(|key| key == names[index])?;
        reader.skip(0).ok()
    };
    let found = [property(0)?, property(1)?];
    (reader.next_key(2).ok()?.is_none() && reader.finish().is_ok()).then_some(found)
}

pub(crate) fn plain(name: &str) -> Option<Primitive> {
    Some(match name {
        "boolean" => Primitive::Boolean,
        "int8" | "int16" | "int32" => Primitive::Int,
        "int64" => Primitive::Long,
        "float" | "float32" => Primitive::Float,
        "double" | "float64" => Primitive::Double,
        "string" => Primitive::String,
        "bytes" => Primitive::Bytes,
        _ => return None,
    })
}

/// Returns the type that the name of a Connect schema gives a plain type.
pub(crate) fn logical(plain: Primitive, name: Option<&str>, parameters: Option<&Json>) -> Primitive {
    let name = name.unwrap_or_default();
    let (notation, unit_nanos) = match (plain, name) {
        (Primitive::String, ZONED_TIMESTAMP) => return Primitive::TimeText(Notation::Utc),
        (Primitive::Bytes, "org.apache.kafka.connect.data.Decimal") => {
            return parameters.and_then(decimal).unwrap_or(plain);
        }
        (Primitive::Int, "org.apache.kafka.connect.data.Date" | "io.debezium.time.Date") => {
            (Notation::Date, NANOS_PER_DAY as i64)
        }
        (Primitive::Int, "org.apache.kafka.connect.data.Time" | "io.debezium.time.Time") => (Notation::Time, 1_000_000),
        (Primitive::Long, "io.debezium.time.MicroTime") => (Notation::Time, 1000),
        (Primitive::Long, "io.debezium.time.NanoTime") => (Notation::Time, 1),
        (Primitive::Long, "org.apache.kafka.connect.data.Timestamp") => (Notation::Utc, 1_000_000),
        (Primitive::Long, "io.debezium.time.Timestamp") => (Notation::Local, 1_000_000),
        (Primitive::Long, "io.debezium.time.MicroTimestamp") => (Notation::Local, 1000),
        (Primitive::Long, "io.debezium.time.NanoTimestamp") => (Notation::Local, 1),
        _ => return plain,
    };
    Primitive::Time { notation, unit_nanos }
}

/// Returns a struct, with the meaning that Debezium gives its name.
pub(crate) fn struct_type(name: &str, fields: Vec<Field>) -> Type {
    let is_decimal = name == "io.debezium.data.VariableScaleDecimal"
        && fields.iter().map(|field| &field.kind).eq(&[Primitive::Int, Primitive::Bytes].map(Type::Primitive));
    Type::of_fields(name, fields, is_decimal.then_some(Meaning::Decimal { scale_position: 0, declared: None }))
}

fn decimal(parameters: &Json) -> Option<Primitive> {
    let digits = |name| parameters.get(name).and_then(Json::as_digits);
    let precision = digits("connect.decimal.precision").map_or(Ok(DEFAULT_PRECISION), str::parse).ok()?;
    Some(Primitive::Decimal { precision, scale: digits("scale")?.parse().ok()? })
}

fn tree(schema: &Json, depth: usize) -> Option<Type> {
    let inner = |key| tree(schema.get(key)?, depth + 1);
    let name = schema.get("name").and_then(Json::as_str);
    Some(match schema.get("type")?.as_str().filter(|_| depth <= DEPTH_MAX)? {
        "struct" => {
            let fields = schema.get("fields")?.as_array()?.iter().map(|field| {
                let name = field.get("field")?.as_str().filter(|name| name.len() <= NAME_BYTES_MAX)?;
                Some(Field::new(name, tree(field, depth + 1)?))
            });
            struct_type(name.unwrap_or_default(), fields.collect::<Option<_>>()?)
        }
        "array" => Type::List(Box::new(inner("items")?)),
        "map" if inner("keys")? == Type::Primitive(Primitive::String) => {
            Type::Map(Primitive::String, Box::new(inner("values")?))
        }
        // A map with other keys is an array of pairs.
        "map" => Type::Json,
        other => Type::Primitive(logical(plain(other)?, name, schema.get("parameters"))),
    })
}
