//! Converts JSON to Protobuf's wire format. It takes the JSON of `decode`, JSON names, and integers in strings.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use prost_reflect::Kind;

use super::conflicts::declared;
use super::decode::are_unknown_fields;
use super::layout::{
    DELIMITED, Field, Form, GROUP_END, GROUP_START, Layout, Message, MessageId, Shape, UNKNOWN_KEY, is_null_value,
};
use crate::binary::{write_varint, write_zigzag};
use crate::calendar::{NANOS_PER_SECOND, Notation, parse_seconds};
use crate::error::RecordError;
use crate::json::{Json, Object, TYPE_KEY, Value};
use crate::limits::RECURSION_MAX;

pub(super) fn encode(layout: &Layout, id: MessageId, json: &Json, out: &mut Vec<u8>) -> Result<(), RecordError> {
    Encoder { layout, out }.message(id, json, 0)
}

struct Encoder<'a> {
    layout: &'a Layout,
    out: &'a mut Vec<u8>,
}

impl Encoder<'_> {
    fn message(&mut self, id: MessageId, json: &Json, depth: usize) -> Result<(), RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        let message = &self.layout.messages[id];
        match (message.form, &json.value) {
            (Form::Timestamp | Form::Duration, Value::String(text)) => {
                let example = if message.form == Form::Timestamp { "2026-12-20T10:00:00Z" } else { "1.5s" };
                self.time(message, text).ok_or_else(|| json.mismatch(&format!("a text like \"{example}\"")))
            }
            (Form::OnlyField, _) => self.field(&message.fields[0], json, depth),
            (Form::AnyValue, value) => self.field(&message.fields[position_in_value(value)], json, depth),
            (_, Value::Object(object)) => self.object(message, object, depth),
            _ => Err(json.mismatch(&format!("an object for {}", message.descriptor.full_name()))),
        }
    }

    fn object(&mut self, message: &Message, object: &Object, depth: usize) -> Result<(), RecordError> {
        let (mut values, mut set_oneofs, mut unknown) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        for (key, json) in object {
            let error = |cause| Err(RecordError::new(cause).within(key));
            let Some(&position) = message.by_name.get(key) else {
                if key == UNKNOWN_KEY {
                    let bytes = json.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
                    let bytes = bytes.filter(|bytes| are_unknown_fields(message, bytes));
                    unknown = bytes.ok_or_else(|| json.mismatch("undeclared fields in base64").within(key))?;
                    continue;
                }
                if key == TYPE_KEY && depth == 0 {
                    continue;
                }
                return error("the schema has no such field");
            };
            let field = &message.fields[position];
            if json.is_null() && !self.takes_null(field) {
                continue;
            }
            if values.insert(position, json).is_some() {
                return error("the field is given under both of its names");
            }
            if field.oneof.is_some_and(|oneof| !set_oneofs.insert(oneof)) {
                return error("another field of the same oneof is set");
            }
        }
        if let Some(&missing) = message.required.iter().find(|position| !values.contains_key(position)) {
            return Err(RecordError::new("the required field is missing").within(&message.fields[missing].name));
        }
        for (position, json) in values {
            let field = &message.fields[position];
            self.field(field, json, depth).map_err(|error| error.within(&field.name))?;
        }
        self.out.extend(unknown);
        Ok(())
    }

    fn takes_null(&self, field: &Field) -> bool {
        let is_value = field.message.is_some_and(|id| self.layout.messages[id].form == Form::AnyValue);
        (is_value || field.kind.as_enum().is_some_and(is_null_value)) && !matches!(field.shape, Shape::List { .. })
    }

    fn field(&mut self, field: &Field, json: &Json, depth: usize) -> Result<(), RecordError> {
        match (field.shape, field.message) {
            (Shape::Map, Some(pair)) => self.map(field, &self.layout.messages[pair], json, depth),
            (Shape::List { is_packed }, _) => {
                let items = json.as_array().ok_or_else(|| json.mismatch("an array"))?;
                let mut items = items.iter().enumerate();
                if is_packed && field.is_packable() && items.len() > 0 {
                    return self.delimited(field, |encoder| {
                        items.try_for_each(|(index, item)| {
                            encoder.scalar(field, item).map_err(|error| error.within(index))
                        })
                    });
                }
                items.try_for_each(|(index, item)| self.value(field, item, depth).map_err(|error| error.within(index)))
            }
            (Shape::Implicit, None) => {
                let start = self.out.len();
                self.tag(field, field.wire_type);
                let value_start = self.out.len();
                self.scalar(field, json)?;
                if self.out[value_start..].iter().all(|&byte| byte == 0) {
                    self.out.truncate(start);
                }
                Ok(())
            }
            _ => self.value(field, json, depth),
        }
    }

    fn map(&mut self, field: &Field, pair: &Message, json: &Json, depth: usize) -> Result<(), RecordError> {
        for (key, value) in json.as_object().ok_or_else(|| json.mismatch("an object"))? {
            let key_value = match (&pair.fields[0].kind, key.parse()) {
                (Kind::Bool, Ok(truth)) => Value::Bool(truth),
                _ => Value::String(key.clone()),
            };
            let result = self.delimited(field, |encoder| {
                encoder.value(&pair.fields[0], &Json { offset: json.offset, value: key_value }, depth + 1)?;
                encoder.value(&pair.fields[1], value, depth + 1)
            });
            result.map_err(|error| error.within(key))?;
        }
        Ok(())
    }

    /// Appends one value with its tag.
    fn value(&mut self, field: &Field, json: &Json, depth: usize) -> Result<(), RecordError> {
        match field.message {
            Some(group) if field.wire_type == GROUP_START => {
                self.tag(field, GROUP_START);
                self.message(group, json, depth + 1).map(|()| self.tag(field, GROUP_END))
            }
            Some(message) => self.delimited(field, |encoder| encoder.message(message, json, depth + 1)),
            None => {
                self.tag(field, field.wire_type);
                self.scalar(field, json)
            }
        }
    }

    fn scalar(&mut self, field: &Field, json: &Json) -> Result<(), RecordError> {
        write_scalar(&field.kind, json, self.out).ok_or_else(|| match &field.kind {
            Kind::Bytes => json.mismatch("bytes in base64"),
            kind => json.mismatch(&format!("{kind:?}")),
        })
    }

    fn time(&mut self, message: &Message, text: &str) -> Option<()> {
        let parts = if message.form == Form::Timestamp {
            let nanos = Notation::Utc.parse(text)?;
            [nanos.div_euclid(NANOS_PER_SECOND), nanos.rem_euclid(NANOS_PER_SECOND)]
        } else {
            let text = text.strip_suffix('s')?;
            let nanos =
                text.strip_prefix('-').map_or_else(|| parse_seconds(text), |text| Some(-parse_seconds(text)?))?;
            [nanos / NANOS_PER_SECOND, nanos % NANOS_PER_SECOND]
        };
        for (field, number) in message.fields.iter().zip(parts).filter(|(_, number)| *number != 0) {
            self.tag(field, field.wire_type);
            write_varint(number as u64, self.out);
        }
        Some(())
    }

    fn delimited(
        &mut self,
        field: &Field,
        content: impl FnOnce(&mut Self) -> Result<(), RecordError>,
    ) -> Result<(), RecordError> {
        self.tag(field, DELIMITED);
        let start = self.out.len();
        content(self)?;
        let end = self.out.len();
        write_varint((end - start) as u64, self.out);
        let length_bytes = self.out.len() - end;
        self.out[start..].rotate_right(length_bytes);
        Ok(())
    }

    fn tag(&mut self, field: &Field, wire_type: u64) {
        write_varint(field.number << 3 | wire_type, self.out);
    }
}

/// Returns the field of `google.protobuf.Value` for a JSON value.
fn position_in_value(value: &Value) -> usize {
    match value {
        Value::Null => 0,
        Value::Number(_) => 1,
        Value::String(_) => 2,
        Value::Bool(_) => 3,
        Value::Object(_) => 4,
        Value::Array(_) => 5,
    }
}

fn write_scalar(kind: &Kind, json: &Json, out: &mut Vec<u8>) -> Option<()> {
    match kind {
        Kind::Double => out.extend(json.as_float::<f64>()?.to_le_bytes()),
        Kind::Float => {
            let number = json.as_float::<f32>().filter(|number| number.is_finite() || json.as_str().is_some())?;
            out.extend(number.to_le_bytes());
        }
        Kind::Int32 => write_varint(integer::<i32>(json)? as u64, out),
        Kind::Int64 => write_varint(integer::<i64>(json)? as u64, out),
        Kind::Uint32 => write_varint(integer::<u32>(json)?.into(), out),
        Kind::Uint64 => write_varint(integer(json)?, out),
        Kind::Sint32 => write_zigzag(integer::<i32>(json)?.into(), out),
        Kind::Sint64 => write_zigzag(integer(json)?, out),
        Kind::Fixed32 => out.extend(integer::<u32>(json)?.to_le_bytes()),
        Kind::Fixed64 => out.extend(integer::<u64>(json)?.to_le_bytes()),
        Kind::Sfixed32 => out.extend(integer::<i32>(json)?.to_le_bytes()),
        Kind::Sfixed64 => out.extend(integer::<i64>(json)?.to_le_bytes()),
        Kind::Bool => out.push(json.as_bool()?.into()),
        Kind::String => with_length(json.as_str()?.as_bytes(), out),
        Kind::Bytes => {
            let text = json.as_str()?.trim_end_matches('=');
            with_length(
                &BASE64_STANDARD_NO_PAD.decode(text).or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(text)).ok()?,
                out,
            );
        }
        Kind::Enum(enumeration) if json.is_null() && is_null_value(enumeration) => out.push(0),
        Kind::Enum(enumeration) => {
            let by_name = || {
                let name = json.as_str().filter(|name| !name.is_empty())?;
                let renamed = || enumeration.values().find(|value| declared(value.name()) == name);
                Some(enumeration.get_value_by_name(name).or_else(renamed)?.number())
            };
            write_varint(json.as_number::<i32>().or_else(by_name)? as u64, out);
        }
        Kind::Message(_) => return None,
    }
    Some(())
}

fn integer<T: std::str::FromStr>(json: &Json) -> Option<T> {
    json.as_digits()?.parse().ok()
}

fn with_length(bytes: &[u8], out: &mut Vec<u8>) {
    write_varint(bytes.len() as u64, out);
    out.extend(bytes);
}
