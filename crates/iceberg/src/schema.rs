//! The columns of a table, and their JSON (appendix C of the spec).

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::FormatError;

/// The deepest nesting of types whose metadata can be read again: JSON may nest 128 deep, and a struct takes 3 levels.
pub const DEPTH_MAX: usize = 32;
/// The field ID of `file_path` in a file of position deletes.
pub const DELETE_FILE_PATH_ID: i32 = 2_147_483_546;
/// The field ID of `pos` in a file of position deletes.
pub const DELETE_POSITION_ID: i32 = 2_147_483_545;

/// One version of the columns of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename = "struct", rename_all = "kebab-case")]
pub struct Schema {
    #[serde(rename = "schema-id", default)]
    pub id: i32,
    pub fields: Vec<Field>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub identifier_field_ids: Vec<i32>,
}

/// A column, or a part of a nested one. Readers find it in a file by its ID, never by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    pub id: i32,
    pub name: String,
    pub required: bool,
    #[serde(rename = "type")]
    pub kind: Type,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
}

/// The types of format version 2. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Value", try_from = "Value")]
pub enum Type {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time,
    Timestamp,
    Timestamptz,
    String,
    Uuid,
    Fixed(u32),
    Binary,
    Struct(Vec<Field>),
    /// The field is named `element`.
    List(Box<Field>),
    /// The fields are named `key`, which is required, and `value`.
    Map(Box<Field>, Box<Field>),
}

static NAMED: [(&str, Type); 12] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("time", Type::Time),
    ("timestamp", Type::Timestamp),
    ("timestamptz", Type::Timestamptz),
    ("string", Type::String),
    ("uuid", Type::Uuid),
    ("binary", Type::Binary),
];

impl Schema {
    pub fn new(id: i32, fields: Vec<Field>) -> Schema {
        Schema { id, fields, identifier_field_ids: Vec::new() }
    }

    /// Returns the columns of a file of position deletes.
    pub fn position_deletes() -> Schema {
        let path = Field::required(DELETE_FILE_PATH_ID, "file_path", Type::String);
        Schema::new(0, vec![path, Field::required(DELETE_POSITION_ID, "pos", Type::Long)])
    }

    /// Returns the highest ID at any depth; 0 without columns.
    pub fn highest_field_id(&self) -> i32 {
        self.all_fields().map(|field| field.id).max().unwrap_or(0)
    }

    /// Finds a field at any depth.
    pub fn field(&self, id: i32) -> Option<&Field> {
        self.all_fields().find(|field| field.id == id)
    }

    fn all_fields(&self) -> impl Iterator<Item = &Field> {
        let mut open: Vec<&Field> = self.fields.iter().collect();
        std::iter::from_fn(move || {
            let field = open.pop()?;
            open.extend(field.kind.children());
            Some(field)
        })
    }
}

impl Field {
    pub fn optional(id: i32, name: impl Into<String>, kind: Type) -> Field {
        Field { id, name: name.into(), required: false, kind, doc: None }
    }

    pub fn required(id: i32, name: impl Into<String>, kind: Type) -> Field {
        Field { required: true, ..Field::optional(id, name, kind) }
    }
}

impl Type {
    /// Returns the fields directly below a struct, list or map.
    pub fn children(&self) -> Vec<&Field> {
        match self {
            Type::Struct(fields) => fields.iter().collect(),
            Type::List(element) => vec![element],
            Type::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    fn primitive(name: &str) -> Option<Type> {
        if let Some(length) = name.strip_prefix("fixed[") {
            return Some(Type::Fixed(length.strip_suffix(']')?.trim().parse().ok()?));
        }
        if let Some(digits) = name.strip_prefix("decimal(") {
            let (precision, scale) = digits.strip_suffix(')')?.split_once(',')?;
            return Some(Type::Decimal {
                precision: precision.trim().parse().ok()?,
                scale: scale.trim().parse().ok()?,
            });
        }
        NAMED.iter().find(|(known, _)| *known == name).map(|(_, kind)| kind.clone())
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Type::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Type::Fixed(length) => write!(f, "fixed[{length}]"),
            Type::Struct(fields) => {
                let fields: Vec<String> = fields.iter().map(|it| format!("{}: {}", it.name, it.kind)).collect();
                write!(f, "struct<{}>", fields.join(", "))
            }
            Type::List(element) => write!(f, "list<{}>", element.kind),
            Type::Map(key, value) => write!(f, "map<{}, {}>", key.kind, value.kind),
            _ => f.write_str(NAMED.iter().find(|(_, kind)| kind == self).expect("the other types have names").0),
        }
    }
}

impl From<Type> for Value {
    fn from(kind: Type) -> Value {
        match kind {
            Type::Struct(fields) => json!({ "type": "struct", "fields": fields }),
            Type::List(element) => json!({
                "type": "list",
                "element-id": element.id, "element": element.kind, "element-required": element.required,
            }),
            Type::Map(key, value) => json!({
                "type": "map",
                "key-id": key.id, "key": key.kind,
                "value-id": value.id, "value": value.kind, "value-required": value.required,
            }),
            primitive => primitive.to_string().into(),
        }
    }
}

impl TryFrom<Value> for Type {
    type Error = FormatError;

    fn try_from(mut json: Value) -> Result<Type, FormatError> {
        if let Some(name) = json.as_str() {
            let unknown = || FormatError::new(format!("the type `{name:.40}` is not supported"));
            return Type::primitive(name).ok_or_else(unknown);
        }
        match json["type"].as_str() {
            Some("struct") => serde_json::from_value(json["fields"].take())
                .map(Type::Struct)
                .map_err(|error| FormatError::new(error.to_string())),
            Some("list") => Ok(Type::List(take_part(&mut json, "element")?)),
            Some("map") => Ok(Type::Map(take_part(&mut json, "key")?, take_part(&mut json, "value")?)),
            _ => Err(FormatError::new("a nested type is no struct, list or map")),
        }
    }
}

fn take_part(json: &mut Value, name: &str) -> Result<Box<Field>, FormatError> {
    let id = json[format!("{name}-id")].as_i64().and_then(|id| i32::try_from(id).ok());
    let id = id.ok_or_else(|| FormatError::new(format!("a nested type has no `{name}-id`")))?;
    let required = name == "key" || json[format!("{name}-required")] == true;
    Ok(Box::new(Field { required, ..Field::optional(id, name, json[name].take().try_into()?) }))
}
