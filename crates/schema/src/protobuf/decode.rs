//! Reads Protobuf's wire format, and reports the values to a visitor without building the messages.
//!
//! A field that cannot be unset has its default, and a wrapper is its value. As JSON that gives Protobuf's JSON mapping,
//! with the field names of the schema and with 64-bit integers as numbers.

use std::collections::BTreeMap;

use prost_reflect::Kind;

use super::conflicts::declared;
use super::layout::{
    DELIMITED, FIXED32, FIXED64, Field, Form, GROUP_END, GROUP_START, Layout, Message, MessageId, Shape, UNKNOWN_KEY,
    VARINT, is_null_value,
};
use crate::binary::{Input, decoded_length_max, from_zigzag};
use crate::calendar::{NANOS_PER_SECOND, Notation, write_fraction};
use crate::error::RecordError;
use crate::json::write_display;
use crate::json_writer::{JsonWriter, NumberSink};
use crate::limits::{DECODED_FIELDS_BYTES_MAX, RECURSION_MAX, VISITED_FIELDS_BYTES_MAX};
use crate::visitor::{Container, Scalar, Visitor};

/// Without `is_exact`, unknown fields and extensions are left out.
pub(super) fn decode(
    layout: &Layout,
    id: MessageId,
    payload: &[u8],
    is_exact: bool,
    out: &mut String,
) -> Result<(), RecordError> {
    let mut json = JsonWriter::new(out, decoded_length_max(payload));
    json.undeclared_key = is_exact.then_some(UNKNOWN_KEY);
    let room = Room::new(DECODED_FIELDS_BYTES_MAX);
    Decoder { layout, visitor: &mut json, time_text: Some(String::new()) }.message(id, payload, (), room)
}

pub(super) fn visit<V: Visitor>(
    layout: &Layout,
    id: MessageId,
    payload: &[u8],
    visitor: &mut V,
    place: V::Place,
) -> Result<(), RecordError> {
    Decoder { layout, visitor, time_text: None }.message(id, payload, place, Room::new(VISITED_FIELDS_BYTES_MAX))
}

/// Returns whether the bytes are whole fields, none of which the message declares.
pub(super) fn are_unknown_fields(message: &Message, bytes: &[u8]) -> bool {
    scan(message, bytes, None, Room::new(DECODED_FIELDS_BYTES_MAX)).is_ok_and(|known| known.is_empty())
}

struct Decoder<'a, V> {
    layout: &'a Layout,
    visitor: &'a mut V,
    /// A buffer, if timestamps and durations are reported as their JSON and not as structs.
    time_text: Option<String>,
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

/// The limits of a message within the messages around it. A field of two bytes takes a whole [`Entry`].
#[derive(Clone, Copy)]
struct Room {
    depth: usize,
    free_bytes: usize,
}

impl Room {
    fn new(free_bytes: usize) -> Self {
        Self { depth: 0, free_bytes }
    }

    fn deeper(self) -> Self {
        Self { depth: self.depth + 1, ..self }
    }

    fn without(self, bytes: usize) -> Self {
        Self { free_bytes: self.free_bytes.saturating_sub(bytes), ..self }
    }

    fn check(self, bytes: usize) -> Result<(), RecordError> {
        if bytes > self.free_bytes {
            return Err(RecordError::new("the message has too many fields or parts for the memory of a decoder"));
        }
        Ok(())
    }
}

impl<V: Visitor> Decoder<'_, V> {
    fn message(&mut self, id: MessageId, bytes: &[u8], place: V::Place, room: Room) -> Result<(), RecordError> {
        if room.depth > RECURSION_MAX {
            return Err(RecordError::too_deep());
        }
        if self.visitor.wants_json(place) {
            let mut pass_on = |owner: &str, number: i64, name: Option<&str>| match name {
                Some(name) => self.visitor.named_number(place, owner, number, name),
                None => self.visitor.undeclared_number(place, owner, number as u64),
            };
            let (json, is_lossy) = json_of(self.layout, id, bytes, room, &mut pass_on)?;
            // A `Value` that is set to null looks like one that is not set.
            if is_lossy || json == "null" {
                self.visitor.lacks_part(place);
            }
            return self.visitor.scalar(place, Scalar::Json(&json));
        }
        let message = &self.layout.messages[id];
        let mut unknown = Vec::new();
        let entries = scan(message, bytes, Some(&mut unknown), room)?;
        let room = room.without(entries.capacity() * size_of::<Entry>());
        let may_be_scalar = matches!(message.form, Form::Timestamp | Form::Duration | Form::OnlyField | Form::AnyValue);
        if may_be_scalar && !unknown.is_empty() {
            self.visitor.lacks_part(place);
        }
        if let (Form::Timestamp | Form::Duration, Some(text)) = (message.form, &mut self.time_text) {
            text.clear();
            if write_time(message.form, &entries, text) {
                return self.visitor.scalar(place, Scalar::Json(text));
            }
        }
        match (message.form, entries.last()) {
            (Form::OnlyField, _) => self.field(&message.fields[0], &entries, place, room),
            (Form::AnyValue, Some(set)) => {
                self.field(&message.fields[set.position], of(&entries, set.position), place, room)
            }
            (Form::AnyValue, None) => self.visitor.scalar(place, Scalar::Null),
            _ => self.object(message, &entries, &unknown, place, room),
        }
    }

    /// Takes no time for the unset fields that are left out, however many the message has.
    fn object(
        &mut self,
        message: &Message,
        mut entries: &[Entry],
        unknown: &[u8],
        place: V::Place,
        room: Room,
    ) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::Struct);
        let (owner, mut shown) = (message.descriptor.full_name(), message.always_shown.iter().copied().peekable());
        while let Some(position) =
            entries.first().map(|entry| entry.position).into_iter().chain(shown.peek().copied()).min()
        {
            shown.next_if_eq(&position);
            let own;
            (own, entries) = entries.split_at(entries.iter().take_while(|entry| entry.position == position).count());
            let field = &message.fields[position];
            if field.shape == Shape::Optional && field.kind.as_enum().is_some_and(is_null_value) {
                self.visitor.lacks_part(place);
            }
            self.visitor.named_number(place, owner, field.number as i64, &field.name);
            let inner = self.visitor.field(place, position, &field.name).map_err(|error| error.within(&field.name))?;
            self.field(field, own, inner, room).map_err(|error| error.within(&field.name))?;
        }
        if !unknown.is_empty() {
            self.visitor.undeclared(place, unknown);
        }
        let mut rest = Input(unknown);
        while !rest.0.is_empty() {
            self.visitor.undeclared_number(place, owner, read_field(&mut rest)?.0 >> 3);
        }
        self.visitor.end(place, Container::Struct, 0)
    }

    fn field(&mut self, field: &Field, entries: &[Entry], place: V::Place, room: Room) -> Result<(), RecordError> {
        match (field.shape, field.message) {
            (Shape::Map, Some(entry)) => self.map(&self.layout.messages[entry], entries, place, room),
            (Shape::List { .. }, _) => self.list(field, entries, place, room),
            // The parts of a message are merged; of other values the last counts.
            (_, Some(message)) if entries.len() > 1 => {
                let bytes = entries.iter().map(|entry| entry.bytes.len()).sum();
                room.check(bytes)?;
                let mut merged = Vec::with_capacity(bytes);
                entries.iter().for_each(|entry| merged.extend_from_slice(entry.bytes));
                self.message(message, &merged, place, room.without(bytes).deeper())
            }
            _ => self.value(field, entries.last().copied().unwrap_or_default(), place, room),
        }
    }

    fn list(&mut self, field: &Field, entries: &[Entry], place: V::Place, room: Room) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::List);
        let mut count = 0;
        for (index, entry) in entries.iter().enumerate() {
            if entry.wire_type == field.wire_type {
                let item = self.visitor.item(place, count, None)?;
                self.value(field, *entry, item, room).map_err(|error| error.within(index))?;
                count += 1;
                continue;
            }
            let mut packed = Input(entry.bytes);
            while !packed.0.is_empty() {
                let item = self.visitor.item(place, count, None)?;
                self.value(field, read(&mut packed, field.wire_type)?, item, room)?;
                count += 1;
            }
        }
        self.visitor.end(place, Container::List, count)
    }

    fn map(&mut self, pair: &Message, entries: &[Entry], place: V::Place, room: Room) -> Result<(), RecordError> {
        self.visitor.begin(place, Container::Map);
        for (index, entry) in entries.iter().enumerate() {
            let mut unknown = Vec::new();
            let parts = scan(pair, entry.bytes, Some(&mut unknown), room)?;
            if !unknown.is_empty() {
                self.visitor.lacks_part(place);
            }
            let room = room.without(parts.capacity() * size_of::<Entry>());
            let key = of(&parts, 0).last().copied().unwrap_or_default();
            let item = with_scalar(&pair.fields[0].kind, key, |key| self.visitor.item(place, index, Some(key)))?;
            self.field(&pair.fields[1], of(&parts, 1), item, room.deeper())?;
        }
        self.visitor.end(place, Container::Map, entries.len())
    }

    fn value(&mut self, field: &Field, entry: Entry, place: V::Place, room: Room) -> Result<(), RecordError> {
        match field.message {
            Some(message) => self.message(message, entry.bytes, place, room.deeper()),
            None => with_scalar(&field.kind, entry, |value| {
                if let Kind::Enum(enumeration) = &field.kind {
                    let name = if let Scalar::Text(name) = value { name } else { "" };
                    self.visitor.named_number(place, enumeration.full_name(), (entry.number as i32).into(), name);
                }
                self.visitor.scalar(place, value)
            }),
        }
    }
}

/// Also returns whether the JSON leaves out unknown fields.
fn json_of(
    layout: &Layout,
    id: MessageId,
    bytes: &[u8],
    room: Room,
    numbers: NumberSink<'_>,
) -> Result<(String, bool), RecordError> {
    let mut text = String::new();
    let mut json = JsonWriter::for_part(&mut text, decoded_length_max(bytes));
    json.numbers = Some(numbers);
    Decoder { layout, visitor: &mut json, time_text: Some(String::new()) }.message(id, bytes, (), room)?;
    let is_lossy = json.is_lossy;
    Ok((text, is_lossy))
}

/// Returns the values of the known fields, sorted by field. A value of another wire type counts as unknown.
fn scan<'a>(
    message: &Message,
    bytes: &'a [u8],
    mut unknown: Option<&mut Vec<u8>>,
    room: Room,
) -> Result<Vec<Entry<'a>>, RecordError> {
    let mut input = Input(bytes);
    let mut entries = Vec::with_capacity(message.fields.len().min(bytes.len() / 2));
    while !input.0.is_empty() {
        let start = input.0;
        let (tag, entry) = read_field(&mut input)?;
        if tag >> 3 == 0 {
            return Err(RecordError::new("a field has the number 0"));
        }
        let fits =
            |field: &Field| entry.wire_type == field.wire_type || (entry.wire_type == DELIMITED && field.is_packable());
        if let Some(position) = message.position(tag >> 3).filter(|&position| fits(&message.fields[position])) {
            room.check((entries.len() + 1) * size_of::<Entry>())?;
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

/// Returns the next tag and its value.
#[inline]
fn read_field<'a>(input: &mut Input<'a>) -> Result<(u64, Entry<'a>), RecordError> {
    let tag = input.varint()?;
    Ok((tag, if tag & 7 == GROUP_START { read_group(input)? } else { read(input, tag & 7)? }))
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

/// An enum is its name, or its number if it has none.
fn with_scalar<T>(kind: &Kind, Entry { number, bytes, .. }: Entry, take: impl FnOnce(Scalar<'_>) -> T) -> T {
    let symbol;
    take(match kind {
        Kind::Double => Scalar::Double(f64::from_bits(number)),
        Kind::Float => Scalar::Float(f32::from_bits(number as u32)),
        Kind::Int32 | Kind::Sfixed32 => Scalar::Integer((number as i32).into()),
        Kind::Int64 | Kind::Sfixed64 => Scalar::Integer(number as i64),
        Kind::Uint32 | Kind::Fixed32 => Scalar::Integer((number as u32).into()),
        Kind::Uint64 | Kind::Fixed64 => Scalar::Unsigned(number),
        Kind::Sint32 => Scalar::Integer(from_zigzag(number & u64::from(u32::MAX))),
        Kind::Sint64 => Scalar::Integer(from_zigzag(number)),
        Kind::Bool => Scalar::Boolean(number != 0),
        Kind::String => Scalar::text(bytes),
        Kind::Bytes | Kind::Message(_) => Scalar::Bytes(bytes),
        Kind::Enum(enumeration) if is_null_value(enumeration) => Scalar::Null,
        Kind::Enum(enumeration) => {
            symbol = enumeration.get_value(number as i32);
            match symbol.as_ref().map(|value| declared(value.name())) {
                None | Some("") => Scalar::Integer((number as i32).into()),
                Some(name) => Scalar::Text(name),
            }
        }
    })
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
