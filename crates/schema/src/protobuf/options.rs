//! Prints the values of options, in Protobuf's text format.

use prost_reflect::{DynamicMessage, Kind, MapKey, Value};

use super::conflicts::declared;
use super::symbols::Symbols;
use crate::json::write_display;

/// Returns `name = value` for each option. A repeated option has one entry for each value.
pub(super) fn assignments(options: &DynamicMessage, symbols: &Symbols, scope: &str) -> Vec<String> {
    let standard = options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let custom = options
        .extensions()
        .map(|(field, value)| (format!("({})", symbols.qualified(scope, field.full_name())), field.kind(), value));
    let mut assignments = Vec::new();
    for (name, kind, value) in standard.chain(custom) {
        let values = value.as_list().unwrap_or(std::slice::from_ref(value));
        assignments.extend(values.iter().map(|value| format!("{name} = {}", print(value, &kind))));
    }
    assignments
}

/// Returns the items on lines of their own, between two brackets.
pub(super) fn bracketed(open: char, items: &[String], close: char) -> String {
    if items.is_empty() {
        return format!("{open}{close}");
    }
    format!("{open}\n  {}\n{close}", items.join(",\n").replace('\n', "\n  "))
}

pub(super) fn quoted(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => out.extend(character.escape_default()),
                '\0'..' ' | '\x7f' => write_display(format_args!("\\{:03o}", character as u32), &mut out),
                _ => out.push(character),
            }
        }
        chunk.invalid().iter().for_each(|byte| write_display(format_args!("\\{byte:03o}"), &mut out));
    }
    out + "\""
}

fn print(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => format!("{number:?}").to_lowercase(),
        Value::F64(number) => format!("{number:?}").to_lowercase(),
        Value::String(text) => quoted(text.as_bytes()),
        Value::Bytes(bytes) => quoted(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|enumeration| enumeration.get_value(*number)) {
            Some(value) if !declared(value.name()).is_empty() => declared(value.name()).to_owned(),
            _ => number.to_string(),
        },
        Value::Message(message) => print_message(message),
        Value::List(items) => bracketed('[', &items.iter().map(|item| print(item, kind)).collect::<Vec<_>>(), ']'),
        Value::Map(map) => {
            let kind =
                kind.as_message().and_then(|entry| entry.get_field(2)).map_or(Kind::String, |value| value.kind());
            let mut entries: Vec<_> = map.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            bracketed('[', &entries.iter().map(|(key, value)| print_entry(key, value, &kind)).collect::<Vec<_>>(), ']')
        }
    }
}

fn print_entry(key: &MapKey, value: &Value, kind: &Kind) -> String {
    let key = print(&key.clone().into(), kind);
    bracketed('{', &[format!("key: {key}"), format!("value: {}", print(value, kind))], '}')
}

fn print_message(message: &DynamicMessage) -> String {
    let fields = message.fields().map(|(field, value)| {
        let kind = field.kind();
        let name = kind.as_message().filter(|_| field.is_group()).map_or(declared(field.name()), |group| group.name());
        format!("{name}: {}", print(value, &kind))
    });
    let extensions =
        message.extensions().map(|(field, value)| format!("[{}]: {}", field.full_name(), print(value, &field.kind())));
    bracketed('{', &fields.chain(extensions).collect::<Vec<_>>(), '}')
}
