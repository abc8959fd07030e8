//! Converts Protobuf's wire format to JSON, without building the messages.
//!
//! The result is Protobuf's JSON mapping with the field names of the schema, with defaults for fields that cannot be
//! unset, and with 64-bit integers as numbers.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::Kind;

use super::conflicts::declared;
use super::layout::{
    DELIMITED, FIXED32, FIXED64, Field, Form, GROUP_END, GROUP_START, Layout, Message, MessageId, Shape, UNKNOWN_KEY,
    VARINT, is_null_value,
};
use crate::binary::{Input, check_decoded_length, decoded_length_max, from_zigzag};
use crate::calendar::{NANOS_PER_SECOND, Notation, write_fraction};
use crate::error::RecordError;
use crate::json::{separate, write_display, write_float, write_key, write_string};
use crate::limits::RECURSION_MAX;

/// Without `is_exact`, unknown fields and extensions are left out.
pub(super) fn decode(
    layout: &Layout,
    id: MessageId,
    payload: &[u8],
    is_exact: bool,
    out: &mut String,
) -> Result<(), RecordError> {
    Decoder { layout, is_exact, start: out.len(), bytes_max: decoded_length_max(payload), out }.message(id, payload, 0)
}

/// Returns whether the bytes are whole fields, none of which the message declares.
pub(super) fn are_unknown_fields(message: &Message, bytes: &[u8]) -> bool {
    scan(message, bytes, None).is_ok_and(|known| known.is_empty())
}

struct Decoder<'a> {
    layout: &'a Layout,
    is_exact: bool,
    start: usize,
    bytes_max: usize,
    out: &'a mut String,
}

/// One value on the wire. The default value of every type is all zeros.
#[derive(Clone, Copy, Default)]
struct Entry<'a> {
    /// The index of the field in its message.
    position: usize,
    wire_type: u64,
    number: u64,
    bytes: &'a [u8],
}

impl Decoder<'_> {
    fn message(&mut self, id: MessageId, bytes: &[u8], depth: usize) -> Result<(), RecordError> {
        if depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        let message = &self.layout.messages[id];
        let mut unknown = Vec::new();
        let entries = scan(message, bytes, self.is_exact.then_some(&mut unknown))?;
        match (message.form, entries.last()) {
            (Form::Timestamp | Form::Duration, _) if write_time(message.form, &entries, self.out) => Ok(()),
            (Form::OnlyField, _) => self.field(&message.fields[0], &entries, depth),
            (Form::AnyValue, Some(set)) => self.field(&message.fields[set.position], of(&entries, set.position), depth),
            (Form::AnyValue, None) => {
                self.out.push_str("null");
                Ok(())
            }
            _ => self.object(message, &entries, &unknown, depth),
        }
    }

    /// Takes no time for the unset fields that are left out, however many the message has.
    fn object(
        &mut self,
        message: &Message,
        mut entries: &[Entry],
        unknown: &[u8],
        depth: usize,
    ) -> Result<(), RecordError> {
        self.out.push('{');
        let mut shown = message.always_shown.iter().copied().peekable();
        while let Some(position) =
            entries.first().map(|entry| entry.position).into_iter().chain(shown.peek().copied()).min()
        {
            shown.next_if_eq(&position);
            let own;
            (own, entries) = entries.split_at(entries.iter().take_while(|entry| entry.position == position).count());
            let field = &message.fields[position];
            write_key(&field.name, self.out);
            self.field(field, own, depth).map_err(|error| error.within(&field.name))?;
        }
        if !unknown.is_empty() {
            write_key(UNKNOWN_KEY, self.out);
            write_string(&BASE64_STANDARD.encode(unknown), self.out);
        }
        self.out.push('}');
        Ok(())
    }

    fn field(&mut self, field: &Field, entries: &[Entry], depth: usize) -> Result<(), RecordError> {
        check_decoded_length(self.out.len() - self.start, self.bytes_max)?;
        match (field.shape, field.message) {
            (Shape::Map, Some(entry)) => self.map(&self.layout.messages[entry], entries, depth),
            (Shape::List { .. }, _) => self.list(field, entries, depth),
            // The parts of a message are merged; of other values the last counts.
            (_, Some(message)) if entries.len() > 1 => {
                let merged: Vec<u8> = entries.iter().flat_map(|entry| entry.bytes).copied().collect();
                self.message(message, &merged, depth + 1)
            }
            _ => self.value(field, entries.last().copied().unwrap_or_default(), depth),
        }
    }

    fn list(&mut self, field: &Field, entries: &[Entry], depth: usize) -> Result<(), RecordError> {
        self.out.push('[');
        for (index, entry) in entries.iter().enumerate() {
            if entry.wire_type == field.wire_type {
                separate(self.out);
                self.value(field, *entry, depth).map_err(|error| error.within(index))?;
                continue;
            }
            let mut packed = Input(entry.bytes);
            while !packed.0.is_empty() {
                separate(self.out);
                self.value(field, read(&mut packed, field.wire_type)?, depth)?;
            }
        }
        self.out.push(']');
        Ok(())
    }

    fn map(&mut self, pair: &Message, entries: &[Entry], depth: usize) -> Result<(), RecordError> {
        let (key, value) = (&pair.fields[0], &pair.fields[1]);
        let quote = if matches!(key.kind, Kind::String | Kind::Bytes) { "" } else { "\"" };
        self.out.push('{');
        for entry in entries {
            let parts = scan(pair, entry.bytes, None)?;
            separate(self.out);
            self.out.push_str(quote);
            write_scalar(&key.kind, of(&parts, 0).last().copied().unwrap_or_default(), self.out);
            self.out.extend([quote, ":"]);
            self.field(value, of(&parts, 1), depth + 1)?;
        }
        self.out.push('}');
        Ok(())
    }

    fn value(&mut self, field: &Field, entry: Entry, depth: usize) -> Result<(), RecordError> {
        match field.message {
            Some(message) => self.message(message, entry.bytes, depth + 1)?,
            None => write_scalar(&field.kind, entry, self.out),
        }
        check_decoded_length(self.out.len() - self.start, self.bytes_max)
    }
}

/// Returns the values of the known fields, sorted by field. A value of another wire type counts as unknown.
fn scan<'a>(
    message: &Message,
    bytes: &'a [u8],
    mut unknown: Option<&mut Vec<u8>>,
) -> Result<Vec<Entry<'a>>, RecordError> {
    let mut input = Input(bytes);
    let mut entries = Vec::with_capacity(message.fields.len().min(bytes.len() / 2));
    while !input.0.is_empty() {
        let start = input.0;
        let tag = input.varint()?;
        let entry = if tag & 7 == GROUP_START { read_group(&mut input)? } else { read(&mut input, tag & 7)? };
        if tag >> 3 == 0 {
            return Err(RecordError::new("a field has the number 0"));
        }
        let fits =
            |field: &Field| entry.wire_type == field.wire_type || (entry.wire_type == DELIMITED && field.is_packable());
        if let Some(position) = message.position(tag >> 3).filter(|&position| fits(&message.fields[position])) {
            entries.push(Entry { position, ..entry });
        } else if let Some(unknown) = &mut unknown {
            unknown.extend(&start[..start.len() - input.0.len()]);
        }
    }
    if entries.iter().filter(|entry| message.fields[entry.position].oneof.is_some()).nth(1).is_some() {
        drop_replaced(message, &mut entries);
    }
    entries.sort_by_key(|entry| entry.position);
    Ok(entries)
}

/// A field of a oneof clears the other fields that were set before it.
fn drop_replaced(message: &Message, entries: &mut Vec<Entry>) {
    let mut last = BTreeMap::new();
    entries.reverse();
    entries.retain(|entry| {
        let Some(oneof) = message.fields[entry.position].oneof else { return true };
        let (position, is_unbroken) = last.entry(oneof).or_insert((entry.position, true));
        *is_unbroken &= *position == entry.position;
        *is_unbroken
    });
    entries.reverse();
}

fn read<'a>(input: &mut Input<'a>, wire_type: u64) -> Result<Entry<'a>, RecordError> {
    let mut entry = Entry { wire_type, ..Entry::default() };
    match wire_type {
        VARINT => entry.number = input.varint()?,
        FIXED64 => entry.number = u64::from_le_bytes(input.array()?),
        FIXED32 => entry.number = u32::from_le_bytes(input.array()?).into(),
        DELIMITED => entry.bytes = input.varint().and_then(|length| input.bytes(length))?,
        other => return Err(RecordError::new(format!("a field has the unexpected wire type {other}"))),
    }
    Ok(entry)
}

fn read_group<'a>(input: &mut Input<'a>) -> Result<Entry<'a>, RecordError> {
    let (start, mut open) = (input.0, 1usize);
    loop {
        let bytes = &start[..start.len() - input.0.len()];
        match input.varint()? & 7 {
            GROUP_START => open += 1,
            GROUP_END if open == 1 => return Ok(Entry { wire_type: GROUP_START, bytes, ..Entry::default() }),
            GROUP_END => open -= 1,
            wire_type => _ = read(input, wire_type)?,
        }
    }
}

/// Returns the entries of one field.
fn of<'e, 'a>(entries: &'e [Entry<'a>], position: usize) -> &'e [Entry<'a>] {
    let end = entries.partition_point(|entry| entry.position <= position);
    &entries[entries.partition_point(|entry| entry.position < position)..end]
}

fn write_scalar(kind: &Kind, Entry { number, bytes, .. }: Entry, out: &mut String) {
    match kind {
        Kind::Double => write_float(f64::from_bits(number), out),
        Kind::Float => write_float(f32::from_bits(number as u32), out),
        Kind::Int32 | Kind::Sfixed32 => write_display(number as i32, out),
        Kind::Int64 | Kind::Sfixed64 => write_display(number as i64, out),
        Kind::Uint32 | Kind::Fixed32 => write_display(number as u32, out),
        Kind::Uint64 | Kind::Fixed64 => write_display(number, out),
        Kind::Sint32 => write_display(from_zigzag(number & u64::from(u32::MAX)), out),
        Kind::Sint64 => write_display(from_zigzag(number), out),
        Kind::Bool => write_display(number != 0, out),
        Kind::String => write_string(&String::from_utf8_lossy(bytes), out),
        Kind::Bytes | Kind::Message(_) => write_string(&BASE64_STANDARD.encode(bytes), out),
        Kind::Enum(enumeration) if is_null_value(enumeration) => out.push_str("null"),
        Kind::Enum(enumeration) => {
            match enumeration.get_value(number as i32).as_ref().map(|value| declared(value.name())) {
                None | Some("") => write_display(number as i32, out),
                Some(name) => write_string(name, out),
            }
        }
    }
}

/// Returns false, and appends nothing, for seconds and nanoseconds that are not a valid time.
fn write_time(form: Form, entries: &[Entry], out: &mut String) -> bool {
    let number = |position| of(entries, position).last().map_or(0, |entry| entry.number);
    let (seconds, nanos) = (number(0) as i64, number(1) as i32);
    if nanos.unsigned_abs() >= 1_000_000_000 {
        return false;
    }
    if form == Form::Timestamp {
        return nanos >= 0 && Notation::Utc.write(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos), out);
    }
    if seconds.signum() * i64::from(nanos) < 0 || seconds == i64::MIN {
        return false;
    }
    write_display(format_args!("\"{}{}", if seconds < 0 || nanos < 0 { "-" } else { "" }, seconds.abs()), out);
    write_fraction(nanos.unsigned_abs(), out);
    out.push_str("s\"");
    true
}
