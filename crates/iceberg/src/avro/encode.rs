//! Avro's binary encoding, and Avro schemas with Iceberg's field IDs (appendix A of the spec).

use serde_json::{Value, json};

/// Appends values in the order of their schema.
#[derive(Default)]
pub(crate) struct Encoder(pub(super) Vec<u8>);

impl Encoder {
    /// Writes an `int` or a `long`.
    pub(crate) fn long(&mut self, value: impl Into<i64>) {
        let value: i64 = value.into();
        let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
        while zigzag >= 0x80 {
            self.0.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.0.push(zigzag as u8);
    }

    /// Writes `bytes` or a `string`.
    pub(crate) fn bytes(&mut self, value: impl AsRef<[u8]>) {
        self.long(value.as_ref().len() as i64);
        self.0.extend_from_slice(value.as_ref());
    }

    /// Writes a field that was declared with [`optional`].
    pub(crate) fn optional<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Encoder, T)) {
        self.long(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }

    /// Writes an array or a map.
    pub(crate) fn list<T: Copy>(&mut self, items: &[T], write: impl Fn(&mut Encoder, T)) {
        if !items.is_empty() {
            self.long(items.len() as i64);
        }
        for item in items {
            write(self, *item);
        }
        self.long(0);
    }

    /// Writes an optional array, as null if it is empty.
    pub(crate) fn optional_list<T: Copy>(&mut self, items: &[T], write: impl Fn(&mut Encoder, T)) {
        self.optional((!items.is_empty()).then_some(items), |out, items| out.list(items, write));
    }
}

pub(crate) fn record(name: &str, fields: &[Value]) -> Value {
    json!({ "type": "record", "name": name, "fields": fields })
}

pub(crate) fn required(id: i32, name: &str, kind: impl Into<Value>) -> Value {
    json!({ "field-id": id, "name": name, "type": kind.into() })
}

pub(crate) fn optional(id: i32, name: &str, kind: impl Into<Value>) -> Value {
    json!({ "field-id": id, "name": name, "type": ["null", kind.into()], "default": null })
}

pub(crate) fn list(element_id: i32, kind: impl Into<Value>) -> Value {
    json!({ "type": "array", "element-id": element_id, "items": kind.into() })
}

/// Declares a map whose keys are field IDs. In all such maps of the spec, the ID of the value follows that of the key.
pub(crate) fn id_map(key_id: i32, kind: &str) -> Value {
    let value_id = key_id + 1;
    let pair = [required(key_id, "key", "int"), required(value_id, "value", kind)];
    json!({ "type": "array", "logicalType": "map", "items": record(&format!("k{key_id}_v{value_id}"), &pair) })
}
