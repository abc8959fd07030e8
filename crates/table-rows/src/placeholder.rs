//! Recognizes the placeholder that Debezium sends for a large value that an update has not changed.
//!
//! Text and bytes have the placeholder itself. An array of them has it as its only item, and a map as its only key and value.
//! An array of UUIDs has the UUID of that name. An array of numbers, decimals or times has one item for each of its bytes.
//!
//! A field of nested structs, or a property of nested objects, has its counterpart in the earlier row. A part of a list, a map
//! or a union has none, so a placeholder there is a stray one, and makes the record bad.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chronik_schema::{Framed, RecordError, Scalar};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::chunk::from_big_endian;
use crate::layout::ROOT_ID;
use crate::limits::DEPTH_MAX;

/// The default of Debezium's `unavailable.value.placeholder`.
pub(crate) const PLACEHOLDER: &str = "__debezium_unavailable_value";
/// Marks a delete event that Debezium's `ExtractNewRecordState` has rewritten. Its other fields have defaults, not values.
pub(crate) const DELETED: &str = "__deleted";
const AS_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
const AS_HEX: &str = "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565";
const AS_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";
/// No form of it is longer in JSON.
const JSON_BYTES_MAX: usize = 2048;
/// The memory of the paths to the placeholders in one JSON value.
const PATHS_BYTES_MAX: usize = 256 << 10;

/// A value for which a row has only the placeholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unchanged {
    /// The field ID of a column, or of a field that has only structs around it.
    pub(crate) column: i32,
    /// The properties that lead to the value in the column's JSON; none for the whole column.
    pub(crate) path: Vec<String>,
}

impl Unchanged {
    /// Returns whether this is the value `outer`, or a property of it at any depth.
    pub fn lies_in(&self, outer: &Unchanged) -> bool {
        self.column == outer.column && self.path.starts_with(&outer.path)
    }
}

/// Returns whether JSON without a schema has [`DELETED`], also within Connect's envelope.
pub(crate) fn marks_deletion(json: &str) -> bool {
    let path = || ["payload", DELETED].map(str::to_owned);
    let is_true = |path: &[String]| matches!(property(json, path), Some("true" | "\"true\""));
    json.contains(DELETED) && (is_true(&path()[1..]) || is_true(&path()))
}

/// Returns whether a value in `_raw` is JSON with [`DELETED`], which its schema may lack.
pub(crate) fn raw_marks_deletion(value: &[u8]) -> bool {
    let json = Framed::read(value, None).map_or(value, |framed| framed.body());
    str::from_utf8(json).is_ok_and(marks_deletion)
}

/// Gets the scalars of a row, column by column.
#[derive(Default)]
pub(crate) struct Placeholders {
    found: Vec<Unchanged>,
    column: i32,
    seen: Seen,
    /// The innermost list or map, while it is open.
    items: Option<Seen>,
    /// The present column contains a placeholder.
    has_part: bool,
    has_stray: bool,
    /// The next scalar describes a decimal, and is no item.
    skips_next: bool,
}

/// The placeholders in one JSON value.
#[derive(Default)]
struct Search {
    paths: Vec<Vec<String>>,
    paths_bytes: usize,
    has_stray: bool,
}

/// The beginning of a value.
#[derive(Clone, Copy, Default)]
enum Seen {
    #[default]
    Nothing,
    Texts(usize),
    /// `factor` is the scale of a decimal, as a power of ten.
    Numbers {
        count: usize,
        factor: f64,
    },
    Other,
}

impl Placeholders {
    /// Notes a field within the present column.
    pub(crate) fn field(&mut self, name: &str) {
        self.skips_next = describes_decimal(name);
    }

    pub(crate) fn begin_items(&mut self) {
        self.items = Some(Seen::Nothing);
    }

    pub(crate) fn end_items(&mut self) {
        self.has_part |= self.items.take().is_some_and(Seen::is_placeholder);
        self.skips_next = false;
    }

    /// Takes the only scalar of a column.
    pub(crate) fn whole(&mut self, column: i32, value: Scalar<'_>) {
        self.move_to(column);
        self.skips_next = false;
        match value {
            Scalar::Text(json) | Scalar::Json(json) if begins_as_json(json) => {
                let Search { paths, has_stray, .. } = Search::of(json);
                self.found.extend(paths.into_iter().map(|path| Unchanged { column, path }));
                self.has_stray |= has_stray;
            }
            Scalar::Text(_) | Scalar::Bytes(_) => self.seen = Seen::Nothing.after(value),
            _ => {}
        }
    }

    /// Takes one of the scalars of a column.
    pub(crate) fn part(&mut self, column: i32, value: Scalar<'_>) {
        self.move_to(column);
        self.has_part |= match value {
            Scalar::Text(text) | Scalar::Json(text) => has_placeholder(text),
            Scalar::Bytes(bytes) => bytes == PLACEHOLDER.as_bytes(),
            _ => false,
        };
        if !std::mem::take(&mut self.skips_next) {
            self.seen = self.seen.after(value);
            self.items = self.items.map(|items| items.after(value));
        }
    }

    pub(crate) fn finish(mut self) -> Result<Vec<Unchanged>, RecordError> {
        self.move_to(ROOT_ID);
        if self.has_stray {
            return Err(RecordError::new(
                "Debezium has left out an unchanged value in a place that the table cannot find in the earlier row, such as an item of a list or map",
            ));
        }
        Ok(self.found)
    }

    /// Ends the present column, unless it is `next`.
    fn move_to(&mut self, next: i32) {
        if self.column == next {
            return;
        }
        if self.seen.is_placeholder() {
            self.found.push(Unchanged { column: self.column, path: Vec::new() });
        } else {
            self.has_stray |= self.has_part;
        }
        (self.column, self.seen, self.has_part) = (next, Seen::Nothing, false);
    }
}

impl Search {
    fn of(json: &str) -> Self {
        let mut search = Self::default();
        if begins_as_json(json) {
            search.visit(json.trim_ascii(), &mut Vec::new(), 0);
        }
        search
    }

    /// `path` is shorter than `depth` within an array or a string.
    fn visit(&mut self, json: &str, path: &mut Vec<String>, depth: usize) {
        let has_text = [PLACEHOLDER, AS_BASE64, AS_HEX, AS_UUID].into_iter().any(|form| json.contains(form));
        let may_have_numbers = || json.contains('[') && json.split(',').nth(PLACEHOLDER.len() - 1).is_some();
        // Some writers escape ASCII, such as the `=` of Base64.
        let has_escapes = || json.split("\\u00").skip(1).any(|rest| rest.starts_with(['2', '3', '4', '5', '6', '7']));
        if self.has_stray || !(has_text || may_have_numbers() || has_escapes()) {
            return;
        }
        if depth > DEPTH_MAX {
            self.has_stray = has_text;
            return;
        }
        let members = if json.starts_with('{') { properties(json) } else { BTreeMap::new() };
        if (members.is_empty() || members.contains_key(PLACEHOLDER)) && is_placeholder_json(json) {
            self.paths_bytes += path.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>();
            self.has_stray = path.len() < depth || self.paths_bytes > PATHS_BYTES_MAX;
            self.paths.push(path.clone());
        } else if json.starts_with('[') {
            for item in serde_json::from_str::<Vec<&RawValue>>(json).unwrap_or_default() {
                self.visit(item.get(), path, depth + 1);
            }
        } else if json.starts_with('"') {
            let text = serde_json::from_str::<String>(json).unwrap_or_default();
            self.visit(text.trim_ascii(), path, depth + 1);
        } else {
            for (name, value) in members {
                path.push(name);
                self.visit(value.get(), path, depth + 1);
                path.pop();
            }
        }
    }
}

impl Seen {
    fn is_placeholder(self) -> bool {
        match self {
            Seen::Texts(count) => count <= 2,
            Seen::Numbers { count, .. } => count == PLACEHOLDER.len(),
            Seen::Nothing | Seen::Other => false,
        }
    }

    fn after(self, value: Scalar<'_>) -> Seen {
        match (self, value) {
            (Seen::Other, _) => Seen::Other,
            (_, Scalar::Text(PLACEHOLDER | AS_BASE64 | AS_HEX | AS_UUID)) => self.after_text(),
            (_, Scalar::Bytes(bytes)) if bytes == PLACEHOLDER.as_bytes() => self.after_text(),
            // PostgreSQL's hstore, which is JSON in a string by default.
            (_, Scalar::Text(text)) if text.len() < 3 * PLACEHOLDER.len() && text.contains(PLACEHOLDER) => {
                if text.starts_with('{') { self.after(Scalar::Json(text)) } else { Seen::Other }
            }
            (_, Scalar::Json(json)) if json.starts_with('{') && !json.contains(PLACEHOLDER) => Seen::Other,
            (_, Scalar::Json(json)) if json.len() <= JSON_BYTES_MAX => {
                serde_json::from_str::<Value>(json).map_or(Seen::Other, |json| self.after_json(&json))
            }
            (_, Scalar::Bytes(unscaled)) => {
                from_big_endian(unscaled).map_or(Seen::Other, |number| self.after_number(number as f64, true))
            }
            (_, Scalar::Integer(number)) => self.after_number(number as f64, false),
            (_, Scalar::Float(number)) => self.after_number(number.into(), false),
            (_, Scalar::Double(number)) => self.after_number(number, false),
            _ => Seen::Other,
        }
    }

    fn after_json(self, json: &Value) -> Seen {
        match json {
            Value::String(text) => match (self.after(Scalar::Text(text)), BASE64_STANDARD.decode(text)) {
                (Seen::Other, Ok(bytes)) => self.after(Scalar::Bytes(&bytes)),
                (seen, _) => seen,
            },
            Value::Number(number) => number.as_f64().map_or(Seen::Other, |number| self.after(Scalar::Double(number))),
            Value::Array(items) => items.iter().fold(self, Seen::after_json),
            Value::Object(members) => members.iter().fold(self, |seen, (name, value)| match name.as_str() {
                PLACEHOLDER => seen.after_json(value),
                "value" if members.contains_key("scale") => seen.after_json(value),
                name if describes_decimal(name) => seen,
                _ => Seen::Other,
            }),
            Value::Null | Value::Bool(_) => Seen::Other,
        }
    }

    fn after_text(self) -> Seen {
        match self {
            Seen::Nothing => Seen::Texts(1),
            Seen::Texts(count) => Seen::Texts(count + 1),
            _ => Seen::Other,
        }
    }

    fn after_number(self, number: f64, has_scale: bool) -> Seen {
        let byte = |index: usize| PLACEHOLDER.as_bytes().get(index).map_or(f64::NAN, |byte| f64::from(*byte));
        let (count, factor) = match self {
            Seen::Nothing if has_scale => (0, 10f64.powf((number / byte(0)).log10().round())),
            Seen::Nothing => (0, 1.0),
            Seen::Numbers { count, factor } => (count, factor),
            _ => return Seen::Other,
        };
        if (number / factor - byte(count)).abs() < 1e-12 {
            Seen::Numbers { count: count + 1, factor }
        } else {
            Seen::Other
        }
    }
}

/// Returns whether an undecoded JSON value, or undecoded fields of Protobuf, have the placeholder.
pub(crate) fn encodes_placeholder(bytes: &[u8]) -> bool {
    let with_length = |part: &[u8]| usize::from(part[0]) == PLACEHOLDER.len() && part.ends_with(PLACEHOLDER.as_bytes());
    bytes.windows(PLACEHOLDER.len() + 1).any(with_length)
        || str::from_utf8(bytes).is_ok_and(|json| has_placeholder(json.trim_matches('"')))
}

/// Returns whether a text is the placeholder, or is JSON that has it at any depth.
pub(crate) fn has_placeholder(text: &str) -> bool {
    let search = Search::of(text);
    search.has_stray || !search.paths.is_empty() || matches!(text, PLACEHOLDER | AS_BASE64 | AS_HEX | AS_UUID)
}

/// Returns the value at the end of a path of properties, as a part of the text.
pub(crate) fn property<'a>(json: &'a str, path: &[String]) -> Option<&'a str> {
    path.iter().try_fold(json, |object, name| properties(object).remove(name).map(RawValue::get))
}

/// Returns the properties of an object, as parts of its text; none for other text.
pub(crate) fn properties(json: &str) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}

fn begins_as_json(text: &str) -> bool {
    text.trim_ascii_start().starts_with(['"', '[', '{'])
}

fn is_placeholder_json(json: &str) -> bool {
    begins_as_json(json) && Seen::Nothing.after(Scalar::Json(json)).is_placeholder()
}

fn describes_decimal(name: &str) -> bool {
    matches!(name, "scale" | "precision")
}
