//! Decides whether a reader can read every record of a writer, with the verdicts of Confluent's registry.
//!
//! Fields are matched by number and messages by name. Enums never count: an unknown value stays a number.

use std::collections::{BTreeSet, HashSet, VecDeque};

use prost_reflect::{Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax};

use super::conflicts::declared;
use super::layout::{is_group, is_required};
use super::numbers::declared_number;
use super::positions::declaring_file;
use super::symbols::join;
use crate::comparison::{Comparison, Reasons, TooComplex, add};

pub(super) fn compare(
    reader: &FileDescriptor,
    writer: &FileDescriptor,
    comparison: Comparison,
) -> Result<Reasons, TooComplex> {
    let mut checker = Checker { comparison, reasons: Vec::new(), pending: VecDeque::new(), seen: HashSet::new() };
    checker.comparison.path = vec!["#".to_owned()];
    let (package, written) = (reader.package_name(), writer.package_name());
    if package != written {
        checker.differs("PACKAGE_CHANGED", "", "The package", &format!("'{package}'"), &format!("'{written}'"));
    }
    // Confluent's registry refuses to move the messages of a file into an import.
    let written = declaring_file(writer);
    let own = if written == *writer { reader.clone() } else { declaring_file(reader) };
    checker.declarations(&own, written.messages());
    while let Some((reader, writer)) = checker.pending.pop_front() {
        if writer.parent_file() != written && !writer.is_map_entry() {
            checker.declarations(&reader.parent_file(), writer.child_messages());
        }
        checker.message(&reader, &writer)?;
    }
    Ok(checker.reasons)
}

struct Checker<'a> {
    comparison: Comparison<'a>,
    reasons: Reasons,
    /// Pairs of the reader's and the writer's message. Imported messages are compared where a field uses them.
    pending: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    seen: HashSet<(String, String)>,
}

impl Checker<'_> {
    /// Any message of the writer can be the type of a record.
    fn declarations(&mut self, reader: &FileDescriptor, messages: impl Iterator<Item = MessageDescriptor>) {
        for written in messages.filter(|message| !message.is_map_entry()) {
            let found = reader.parent_pool().get_message_by_name(&join(reader.package_name(), local_name(&written)));
            match found.filter(|message| message.parent_file() == *reader) {
                Some(message) => {
                    self.declarations(reader, written.child_messages());
                    self.schedule(message, written);
                }
                None => self.differs("MESSAGE_REMOVED", local_name(&written), "The message", "missing", "declared"),
            }
        }
    }

    fn schedule(&mut self, reader: MessageDescriptor, writer: MessageDescriptor) {
        if self.seen.insert((reader.full_name().to_owned(), writer.full_name().to_owned())) {
            self.pending.push_back((reader, writer));
        }
    }

    fn message(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) -> Result<(), TooComplex> {
        self.comparison.enter(local_name(writer))?;
        self.comparison.budget.spend(reader.fields().len() + writer.fields().len())?;
        let is_kept = |oneof: &OneofDescriptor| oneof.fields().any(|field| reader.get_field(field.number()).is_some());
        let mut kept: HashSet<_> = writer.oneofs().filter(is_kept).map(|oneof| oneof.name().to_owned()).collect();
        let remaining: HashSet<_> =
            reader.oneofs().filter(|oneof| !oneof.is_synthetic()).map(|oneof| oneof.name().to_owned()).collect();
        kept.extend(remaining.iter().cloned());
        for written in writer.fields() {
            let (step, subject) = (
                declared_number(written.field_descriptor_proto()).to_string(),
                format!("The field '{}'", declared(written.name())),
            );
            match reader.get_field(written.number()) {
                Some(field) => {
                    // A reader that switches on the oneof would find none of its cases set.
                    if let Some(oneof) = oneof_of(&written).filter(|oneof| remaining.contains(oneof.name()))
                        && oneof_of(&field).is_none_or(|own| own.name() != oneof.name())
                    {
                        let outside = format!("outside the oneof '{}'", declared(oneof.name()));
                        self.differs("ONEOF_FIELD_REMOVED", &step, &subject, &outside, "part of it");
                    }
                    self.field(&step, &subject, &field, &written);
                }
                None if is_required(&written) => {
                    self.differs("REQUIRED_FIELD_REMOVED", &step, &subject, "missing", "required");
                }
                None if oneof_of(&written).is_some_and(|oneof| kept.contains(oneof.name())) => {
                    self.differs("ONEOF_FIELD_REMOVED", &step, &subject, "missing", "part of a oneof");
                }
                None => {}
            }
        }
        for field in reader.fields().filter(|field| is_required(field) && writer.get_field(field.number()).is_none()) {
            let subject = format!("The field '{}'", field.name());
            self.differs(
                "REQUIRED_FIELD_ADDED",
                &declared_number(field.field_descriptor_proto()).to_string(),
                &subject,
                "required",
                "missing",
            );
        }
        reader.oneofs().for_each(|oneof| self.oneof(&oneof, writer));
        self.comparison.leave();
        Ok(())
    }

    /// A oneof keeps one of its fields, so the writer must not be able to set two of them.
    fn oneof(&mut self, oneof: &OneofDescriptor, writer: &MessageDescriptor) {
        let origins = oneof.fields().filter_map(|field| writer.get_field(field.number())).map(|field| oneof_of(&field));
        let origins: Vec<_> = origins.collect();
        let alone = origins.iter().filter(|origin| origin.is_none()).count();
        let oneofs: BTreeSet<_> = origins.iter().flatten().map(OneofDescriptor::name).collect();
        if alone + oneofs.len() > 1 {
            let kind = if alone > 1 { "MULTIPLE_FIELDS_MOVED_TO_ONEOF" } else { "FIELD_MOVED_TO_EXISTING_ONEOF" };
            self.differs(kind, declared(oneof.name()), "A set of fields", "one oneof", "not");
        }
    }

    fn field(&mut self, step: &str, subject: &str, field: &FieldDescriptor, written: &FieldDescriptor) {
        let (kind, written_kind) = (field.kind(), written.kind());
        let change = match (&kind, &written_kind) {
            _ if field.is_map() != written.is_map() || is_group(field) != is_group(written) => "FIELD_KIND_CHANGED",
            (Kind::Message(reader), Kind::Message(writer)) => {
                if field.is_map() || local_name(reader) == local_name(writer) {
                    return self.schedule(reader.clone(), writer.clone());
                }
                "FIELD_NAMED_TYPE_CHANGED"
            }
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            _ if encoding(&kind) != encoding(&written_kind) => "FIELD_SCALAR_KIND_CHANGED",
            (Kind::String | Kind::Bytes, _) => return,
            _ => {
                if let (Some(label), Some(written)) = (written_label(field), written_label(written))
                    && label != written
                {
                    self.differs("FIELD_NUMERIC_LABEL_CHANGED", step, subject, label, written);
                }
                return;
            }
        };
        self.differs(change, step, subject, &format!("{kind:?}"), &format!("{written_kind:?}"));
    }

    fn differs(&mut self, kind: &str, step: &str, subject: &str, in_reader: &str, in_writer: &str) {
        let Comparison { reader, writer, .. } = self.comparison;
        let description = format!("{subject} is {in_reader} in the {reader} schema, and {in_writer} in the {writer}");
        add(&mut self.reasons, [self.comparison.reason(kind, step, description)]);
    }
}

/// Returns the full name without the package.
fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
}

/// Returns the label if the text of the schema has one.
fn written_label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2 && !field.parent_message().is_map_entry();
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional if oneof_of(field).is_some() => None,
        Cardinality::Optional => (is_proto2 || field.field_descriptor_proto().proto3_optional()).then_some("optional"),
    }
}

/// Returns one type for each set of scalar types that can read each other.
fn encoding(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}
