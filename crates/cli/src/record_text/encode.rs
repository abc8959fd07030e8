//! Replaces keys and values that are JSON by their bytes in Confluent's wire format.

use chronik_schema::{Schema, SchemaId};

/// The schemas of a run. A key or value without one is sent as it is.
#[derive(Debug, Default)]
pub(crate) struct Encoders {
    pub(crate) key: Option<Encoder>,
    pub(crate) value: Option<Encoder>,
}

/// Encodes all keys, or all values.
#[derive(Debug)]
pub(crate) struct Encoder {
    pub(crate) id: SchemaId,
    pub(crate) schema: Schema,
    /// The Protobuf message, if it is not the first.
    pub(crate) message: Option<String>,
    /// For errors, such as "version 2 of subject `orders-value`".
    pub(crate) name: String,
}

impl Encoders {
    pub(crate) fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none()
    }
}

impl Encoder {
    /// `part` is `key` or `value`. An error says why the JSON does not fit.
    pub(crate) fn encode(&self, part: &str, json: &[u8]) -> Result<Vec<u8>, String> {
        if json.starts_with(b"\xff\xfe") || json.starts_with(b"\xfe\xff") || json.iter().take(2).any(|byte| *byte == 0)
        {
            return Err(format!("the {part} is UTF-16 or binary, and JSON is UTF-8"));
        }
        let json = std::str::from_utf8(json).map_err(|error| {
            format!("the {part} is not UTF-8 at its byte {}, so it is not JSON", error.valid_up_to() + 1)
        })?;
        // Windows tools put a byte order mark in front of a file that is sent whole.
        let json = json.strip_prefix('\u{feff}').unwrap_or(json);
        let encoded = self.schema.encode(self.id, json, self.message.as_deref());
        encoded.map_err(|error| format!("the {part} does not fit {}: {error}", self.name))
    }
}
