//! The messages of a schema as plain tables, so that converting a record looks nothing up by name.

use std::collections::HashMap;

use prost_reflect::{DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, Syntax};

use super::conflicts::declared;
use super::numbers::{RAISED_MARK, declared_number};

pub(super) type MessageId = usize;

/// The member of a message's JSON that has the fields which the message does not declare, in base64.
pub(super) const UNKNOWN_KEY: &str = "@unknown";

pub(super) const VARINT: u64 = 0;
pub(super) const FIXED64: u64 = 1;
pub(super) const DELIMITED: u64 = 2;
pub(super) const GROUP_START: u64 = 3;
pub(super) const GROUP_END: u64 = 4;
pub(super) const FIXED32: u64 = 5;

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) messages: Vec<Message>,
    /// The messages of the schema's own file, in their order.
    pub(super) top_level: Vec<MessageId>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) descriptor: MessageDescriptor,
    /// Sorted by number.
    pub(super) fields: Vec<Field>,
    pub(super) nested: Vec<MessageId>,
    /// Whether the message indexes of a record count this message.
    pub(super) is_counted: bool,
    /// The positions of the fields by their names and JSON names.
    pub(super) by_name: HashMap<String, usize>,
    /// The positions of the fields that the JSON has even if a record lacks them.
    pub(super) always_shown: Vec<usize>,
    pub(super) required: Vec<usize>,
    pub(super) form: Form,
}

/// The JSON of a message. The well-known types have the forms of Protobuf's JSON mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Object,
    Timestamp,
    Duration,
    /// The value of the only field: wrappers, `Struct` and `ListValue`.
    OnlyField,
    /// `google.protobuf.Value`: the value of the field that is set.
    AnyValue,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) number: u64,
    pub(super) name: String,
    pub(super) kind: Kind,
    /// The wire type of one value.
    pub(super) wire_type: u64,
    pub(super) message: Option<MessageId>,
    pub(super) shape: Shape,
    pub(super) oneof: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// A missing value means the default.
    Implicit,
    Optional,
    Required,
    List {
        is_packed: bool,
    },
    Map,
}

impl Layout {
    pub(super) fn of(file: &FileDescriptor, is_counted: impl Fn(&MessageDescriptor) -> bool) -> Self {
        let all: Vec<_> = file.parent_pool().all_messages().collect();
        let ids: HashMap<&str, MessageId> = all.iter().map(MessageDescriptor::full_name).zip(0..).collect();
        let id = |message: MessageDescriptor| ids[message.full_name()];
        let messages = all.iter().map(|descriptor| {
            let mut sorted: Vec<_> = descriptor.fields().collect();
            sorted.sort_by_key(|field| declared_number(field.field_descriptor_proto()));
            let fields: Vec<_> = sorted.iter().map(|field| Field::of(field, &ids)).collect();
            let positions =
                |has: fn(Shape) -> bool| (0..fields.len()).filter(|&index| has(fields[index].shape)).collect();
            let json_names =
                sorted.iter().map(|field| field.json_name().trim_end_matches(RAISED_MARK).to_owned()).zip(0..);
            Message {
                by_name: json_names.chain(fields.iter().map(|field| field.name.clone()).zip(0..)).collect(),
                form: form_of(descriptor, &fields),
                always_shown: positions(|shape| !matches!(shape, Shape::Optional | Shape::Required)),
                required: positions(|shape| shape == Shape::Required),
                fields,
                nested: descriptor.child_messages().map(id).collect(),
                is_counted: is_counted(descriptor),
                descriptor: descriptor.clone(),
            }
        });
        Self { messages: messages.collect(), top_level: file.messages().map(id).collect() }
    }

    /// Returns whether a message that is declared earlier beside this one can have the same fields set.
    pub(super) fn has_twin(&self, id: MessageId) -> bool {
        let own = &self.messages[id];
        let parent = self.messages.iter().find(|message| message.nested.contains(&id));
        let siblings = parent.map_or(&self.top_level, |parent| &parent.nested).iter();
        siblings.take_while(|other| **other != id).map(|other| &self.messages[*other]).any(|other| {
            let shares_field = other.fields.iter().any(|field| own.by_name.contains_key(&field.name));
            let are_empty = own.fields.is_empty() && other.fields.is_empty();
            (shares_field || are_empty) && own.fits_in(other) && other.fits_in(own)
        })
    }
}

impl Message {
    /// Returns whether `other` has all fields that each record of this message has.
    fn fits_in(&self, other: &Message) -> bool {
        let mut always_set = self.always_shown.iter().chain(&self.required);
        always_set.all(|position| other.by_name.contains_key(&self.fields[*position].name))
    }

    pub(super) fn position(&self, number: u64) -> Option<usize> {
        // Most messages number their fields from 1 without gaps.
        let guess = (number as usize).wrapping_sub(1);
        if self.fields.get(guess).is_some_and(|field| field.number == number) {
            return Some(guess);
        }
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }
}

impl Field {
    fn of(field: &FieldDescriptor, ids: &HashMap<&str, MessageId>) -> Self {
        let kind = field.kind();
        let is_entry = |entry: &MessageDescriptor| {
            entry.fields().map(|field| field.number()).eq([1, 2])
                && entry.fields().all(|field| !field.is_list() && !field.is_map())
                && entry.get_field(1).is_some_and(|key| key.kind().as_message().is_none())
        };
        let shape = match () {
            () if field.is_map() && kind.as_message().is_some_and(is_entry) => Shape::Map,
            () if field.is_map() || field.is_list() => Shape::List { is_packed: is_packed(field) },
            () if is_required(field) => Shape::Required,
            () if field.supports_presence() && !has_implicit_presence(field) => Shape::Optional,
            () => Shape::Implicit,
        };
        let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
        Self {
            number: declared_number(field.field_descriptor_proto()) as u64,
            name: declared(field.name()).to_owned(),
            wire_type: if is_group(field) { GROUP_START } else { kind.wire_type() as u64 },
            message: kind.as_message().map(|message| ids[message.full_name()]),
            shape,
            oneof: oneof.and(field.field_descriptor_proto().oneof_index).map(|index| index as usize),
            kind,
        }
    }

    /// Returns whether several values may stand behind one tag.
    pub(super) fn is_packable(&self) -> bool {
        matches!(self.shape, Shape::List { .. }) && matches!(self.wire_type, VARINT | FIXED32 | FIXED64)
    }
}

/// `FieldDescriptor::is_packed` misses the option in a file that was compiled from text.
fn is_packed(field: &FieldDescriptor) -> bool {
    let option = field.field_descriptor_proto().options.as_ref().and_then(|options| options.packed);
    option.unwrap_or(field.parent_file().syntax() == Syntax::Proto3)
}

pub(super) fn is_group(field: &FieldDescriptor) -> bool {
    field.is_group() || is_delimited(field)
}

/// In an edition, a feature of the field or of its file gives a message the encoding of a group.
fn is_delimited(field: &FieldDescriptor) -> bool {
    const FEATURE_DELIMITED: i32 = 2;
    let is_in_map = field.is_map() || field.parent_message().is_map_entry();
    field.kind().as_message().is_some() && !is_in_map && feature(field, "message_encoding") == Some(FEATURE_DELIMITED)
}

/// An edition has a feature in the place of the label `required`.
pub(super) fn is_required(field: &FieldDescriptor) -> bool {
    const FEATURE_LEGACY_REQUIRED: i32 = 3;
    field.is_required() || feature(field, "field_presence") == Some(FEATURE_LEGACY_REQUIRED)
}

/// In an edition, a feature gives a field the rule of proto3: it cannot be unset, and its default is not encoded.
fn has_implicit_presence(field: &FieldDescriptor) -> bool {
    const FEATURE_IMPLICIT: i32 = 2;
    let is_plain = field.kind().as_message().is_none() && field.containing_oneof().is_none();
    is_plain && feature(field, "field_presence") == Some(FEATURE_IMPLICIT)
}

/// Returns the value that a field, or else its file, gives a feature. An edition is stored as proto2.
fn feature(field: &FieldDescriptor, name: &str) -> Option<i32> {
    let value = |options: DynamicMessage| {
        let number = options.get_field_by_name("features")?.as_message()?.get_field_by_name(name)?.as_enum_number();
        number.filter(|&number| number != 0)
    };
    let file = Some(field.parent_file()).filter(|file| file.syntax() == Syntax::Proto2)?;
    value(field.options()).or_else(|| value(file.options()))
}

pub(super) fn is_null_value(enumeration: &EnumDescriptor) -> bool {
    enumeration.full_name() == "google.protobuf.NullValue"
}

/// A reference may replace a built-in file, so the fields are checked too.
fn form_of(message: &MessageDescriptor, fields: &[Field]) -> Form {
    let is_time = matches!(fields, [Field { kind: Kind::Int64, .. }, Field { kind: Kind::Int32, .. }]);
    match (message.full_name().strip_prefix("google.protobuf."), fields.len()) {
        (Some("Timestamp"), _) if is_time => Form::Timestamp,
        (Some("Duration"), _) if is_time => Form::Duration,
        (Some("Value"), 6) => Form::AnyValue,
        (Some(name), 1) if name == "Struct" || name.ends_with("Value") => Form::OnlyField,
        _ => Form::Object,
    }
}
