//! Reads a document as a record. Unknown fields are errors: a misspelt one would otherwise be a record without it.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chronik_client::records::{Header, Record};
use chronik_query::export::Contents;
use chronik_schema::{KEY_HEADER, VALUE_HEADER};
use chronik_units::suggest::closest;
use chronik_units::time;
use serde_json::value::RawValue;
use serde_json::{Map, Value as Json};

use super::fields::Fields;
use crate::record_text::encode::{Encoder, Encoders};

const FIELDS: [&str; 8] =
    ["topic", "partition", "offset", "timestamp", "key", "value", "headers", "key_base64 or value_base64"];

/// The fields of a record of the search API, besides its place and time.
const EXPORTED_FIELDS: [&str; 5] = ["key", "value", "headers", "headers_left_out", "highlights"];

/// Numbers of 8 to 12 digits: seconds, or dates without separators. `consume` writes such times as text.
const NOT_MILLISECONDS: std::ops::Range<i64> = 10_000_000..1_000_000_000_000;

const KEY: Names = Names { plain: "key", base64: "key_base64", schema_id: "key_schema_id", flag: "--encode-key" };
const VALUE: Names = Names { plain: "value", base64: "value_base64", schema_id: "value_schema_id", flag: "--encode" };

/// The fields for the key or the value, and the option that encodes it.
struct Names {
    plain: &'static str,
    base64: &'static str,
    schema_id: &'static str,
    flag: &'static str,
}

/// The fields of a document that make a record; topic and offset are left to the new place.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Document {
    pub(crate) partition: Option<i32>,
    pub(crate) timestamp_ms: Option<i64>,
    /// The topic and the offset that it was exported from.
    pub(crate) origin: Option<(String, i64)>,
    pub(crate) contents: Contents,
}

impl Document {
    /// Reads one line. An error says what is wrong with it. A key or value that has an encoder is JSON of any type.
    pub(crate) fn read(line: &[u8], encoders: &Encoders) -> Result<Document, String> {
        let Fields { mut fields, repeated } = serde_json::from_slice(line).map_err(|error| {
            if error.is_data() {
                return "a JSON document, but not an object like {\"key\":\"k\",\"value\":\"v\"}".to_owned();
            }
            let column = error.column();
            let text = error.to_string();
            let reason = text.split(" at line ").next().unwrap_or_default();
            format!("not a JSON document: {reason} (column {column})")
        })?;
        if let Some(name) = repeated {
            return Err(format!("`{name}` is given twice"));
        }
        let has_value = fields.contains_key("value") || fields.contains_key("value_base64");
        let (topic, offset) = (fields.remove("topic").unwrap_or_default(), fields.remove("offset").unwrap_or_default());
        let mut document = Document {
            partition: fields.remove("partition").map(partition).transpose()?.flatten(),
            origin: topic.as_str().map(str::to_owned).zip(offset.as_i64()),
            ..Document::default()
        };
        let is_data = |name: &str| fields.get(name).is_some_and(|data| data.get("is_truncated").is_some());
        if fields.contains_key("timestamp_ms") || (encoders.is_empty() && (is_data("key") || is_data("value"))) {
            document.take_exported(&mut fields, encoders)?;
        } else {
            document.timestamp_ms = fields.remove("timestamp").map(timestamp).transpose()?;
            let decoded = [(KEY.schema_id, KEY_HEADER), (VALUE.schema_id, VALUE_HEADER)];
            let outdated = decoded.map(|(field, header)| fields.contains_key(field).then_some(header.as_bytes()));
            document.contents = Contents {
                key: part(line, &mut fields, KEY, encoders.key.as_ref())?,
                value: part(line, &mut fields, VALUE, encoders.value.as_ref())?,
                headers: headers(fields.remove("headers"))?,
            };
            document.contents.headers.retain(|(name, _)| !outdated.contains(&Some(name.as_slice())));
        }
        match fields.keys().next() {
            Some(unknown) => Err(explain_unknown(unknown)),
            None if has_value => Ok(document),
            // A null value deletes the key from a compacted topic.
            None => Err("`value` is missing; for a tombstone, write \"value\":null".to_owned()),
        }
    }

    /// Whether the line is the one with which an export names records that it lacks.
    pub(crate) fn names_missing_records(line: &[u8]) -> bool {
        let fields = serde_json::from_slice::<Map<String, Json>>(line).unwrap_or_default();
        fields.len() == 1 && fields.get("missing").is_some_and(|missing| missing["reason"].is_string())
    }

    /// Encodes the key and the value that have an encoder. `shown` has their JSON, if their bytes are not that.
    pub(crate) fn encode(&mut self, encoders: &Encoders, shown: [Option<&[u8]>; 2]) -> Result<(), String> {
        let Contents { key, value, headers } = &mut self.contents;
        let parts = [("key", key, &encoders.key, KEY_HEADER), ("value", value, &encoders.value, VALUE_HEADER)];
        for ((name, bytes, encoder, header), json) in parts.into_iter().zip(shown) {
            if let (Some(bytes), Some(encoder)) = (bytes, encoder) {
                *bytes = encoder.encode(name, json.unwrap_or(bytes.as_slice()))?;
                // A reader would prefer the schema that this header names.
                headers.retain(|(name, _)| name != header.as_bytes());
            }
        }
        Ok(())
    }

    /// The record, with the time `now_ms` if it says none.
    pub(crate) fn record(&self, now_ms: i64) -> Record<'_> {
        Record {
            offset: 0,
            timestamp_ms: self.timestamp_ms.unwrap_or(now_ms),
            key: self.contents.key.as_deref(),
            value: self.contents.value.as_deref(),
            headers: self.contents.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect(),
        }
    }

    /// Takes the fields of a record of the search API, as the console exports it.
    fn take_exported(&mut self, fields: &mut Map<String, Json>, encoders: &Encoders) -> Result<(), String> {
        let milliseconds = |field: Json| {
            let number = field.as_i64().or_else(|| field.as_str()?.parse().ok());
            number.ok_or_else(|| format!("`timestamp_ms` is {field}, not a whole number"))
        };
        let shown_time = fields.remove("timestamp").map(timestamp);
        self.timestamp_ms = fields.remove("timestamp_ms").map(milliseconds).or(shown_time).transpose()?;
        let record = Json::Object(EXPORTED_FIELDS.into_iter().filter_map(|name| fields.remove_entry(name)).collect());
        self.contents = Contents::of_document(&record)?;
        let decoded = |name: &str| record[name].get("schema").and(record[name]["text"].as_str()).map(str::as_bytes);
        self.encode(encoders, [decoded("key"), decoded("value")])
    }
}

fn partition(field: Json) -> Result<Option<i32>, String> {
    match field {
        Json::Null => Ok(None),
        field => {
            let number = field.as_i64().and_then(|number| i32::try_from(number).ok()).filter(|number| *number >= 0);
            number.map(Some).ok_or_else(|| format!("`partition` is {field}, not the number of a partition"))
        }
    }
}

/// Null is the absence of a time, which Kafka writes as -1.
fn timestamp(field: Json) -> Result<i64, String> {
    let found = match &field {
        Json::Null => Some(-1),
        Json::String(text) => time::calendar(text).or_else(|| time::parse_or_infer(text, time::now_ms())),
        field => field.as_i64(),
    };
    if field.is_number() && found.is_some_and(|number| NOT_MILLISECONDS.contains(&number)) {
        return Err(format!(
            "`timestamp` is {field}, which looks like seconds or a date; write milliseconds, or \"2026-12-20T10:00:00Z\""
        ));
    }
    found.ok_or_else(|| format!("`timestamp` is {field}, not a time like \"2026-12-20T10:00:00Z\" or milliseconds"))
}

fn part(
    line: &[u8],
    fields: &mut Map<String, Json>,
    Names { plain, base64, schema_id, flag }: Names,
    encoder: Option<&Encoder>,
) -> Result<Option<Vec<u8>>, String> {
    let was_decoded = fields.remove(schema_id).is_some();
    // Null is the absence of a key or value, unless it is the result of decoding.
    let is_json = || fields.get(plain).is_some_and(|json| was_decoded || !json.is_null());
    match encoder {
        Some(encoder) if is_json() && !fields.contains_key(base64) => {
            fields.remove(plain);
            // From the text: a parsed number has lost the digits of a long decimal.
            let texts: BTreeMap<String, &RawValue> = serde_json::from_slice(line).map_err(|error| error.to_string())?;
            encoder.encode(plain, texts[plain].get().as_bytes()).map(Some)
        }
        None if was_decoded => Err(format!(
            "`{plain}` was decoded by a schema; to encode it again, add {flag}; for its stored bytes, use `search --no-decode`, or `consume` without decoding"
        )),
        _ => bytes(fields, plain, base64),
    }
}

fn bytes(fields: &mut Map<String, Json>, plain: &str, base64: &str) -> Result<Option<Vec<u8>>, String> {
    match (fields.remove(plain), fields.remove(base64)) {
        (Some(_), Some(_)) => Err(format!("`{plain}` and `{base64}` exclude each other")),
        (None | Some(Json::Null), None) | (None, Some(Json::Null)) => Ok(None),
        (Some(Json::String(text)), None) => Ok(Some(text.into_bytes())),
        (None, Some(Json::String(text))) => {
            STANDARD.decode(text).map(Some).map_err(|error| format!("`{base64}` is not base64: {error}"))
        }
        _ => Err(format!("`{plain}` is not a string; to send JSON, write it as one (in jq: tojson)")),
    }
}

fn headers(field: Option<Json>) -> Result<Vec<(Vec<u8>, Option<Vec<u8>>)>, String> {
    const FORM: &str = "`headers` is not a list like [{\"key\":\"h\",\"value\":\"1\"}]";
    let items = match field {
        None | Some(Json::Null) => return Ok(Vec::new()),
        Some(Json::Array(items)) => items,
        Some(_) => return Err(FORM.to_owned()),
    };
    let header = |item| {
        let Json::Object(mut fields) = item else { return Err(FORM.to_owned()) };
        let key = bytes(&mut fields, "key", "key_base64")?.ok_or("a header has a `key`")?;
        let value = bytes(&mut fields, "value", "value_base64")?;
        match fields.keys().next() {
            Some(unknown) => Err(format!("`{unknown}` is not a field of a header")),
            None => Ok((key, value)),
        }
    };
    items.into_iter().map(header).collect()
}

fn explain_unknown(field: &str) -> String {
    let names = FIELDS.iter().flat_map(|name| name.split(" or "));
    match closest(field, names) {
        Some(known) => format!("`{field}` is not a field of a record; did you mean `{known}`?"),
        None => format!("`{field}` is not a field of a record; there are {}", FIELDS.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_by_hand_needs_no_more_than_a_value() {
        let document = Document::read(br#"{"value":"v"}"#, &Default::default()).unwrap();
        assert_eq!(document.record(5), Record { timestamp_ms: 5, value: Some(b"v"), ..Record::default() });
        let document =
            Document::read(br#"{"key":"k","value":null,"timestamp":17,"partition":null}"#, &Default::default())
                .unwrap();
        assert_eq!(document.record(5), Record { timestamp_ms: 17, key: Some(b"k"), ..Record::default() });
    }

    #[test]
    fn an_error_names_the_field() {
        for (line, expected) in [
            (r#"{"valeu":"v"}"#, "did you mean `value`?"),
            (r#"{"key":"k"}"#, "`value` is missing"),
            ("{}", "`value` is missing"),
            (r#"{"value":"v","value":null}"#, "`value` is given twice"),
            (r#"{"value":"v","timestamp":1797761738}"#, "looks like seconds"),
            (r#"{"payload":"v"}"#, "`payload` is not a field of a record; there are topic"),
            (r#"{"value":{"a":1}}"#, "`value` is not a string; to send JSON"),
            (r#"{"value":"v","value_base64":"dg=="}"#, "exclude each other"),
            (r#"{"value_base64":"?"}"#, "`value_base64` is not base64"),
            (r#"{"partition":-1}"#, "`partition` is -1"),
            (r#"{"timestamp":"yesterday"}"#, "`timestamp` is \"yesterday\""),
            (r#"{"headers":{"a":"1"}}"#, "`headers` is not a list"),
            (r#"{"headers":[{"value":"1"}]}"#, "a header has a `key`"),
            (r#"{"value":"#, "not a JSON document: EOF"),
            ("7", "not an object"),
        ] {
            let error = Document::read(line.as_bytes(), &Default::default()).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
