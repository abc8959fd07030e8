//! A parsed schema of any format.

use std::fmt;
use std::str::FromStr;

use crate::avro::{Avro, Form};
use crate::comparison::{Budget, Comparison, Reasons, TooComplex};
use crate::error::{RecordError, SchemaError};
use crate::framing::{Framed, MessageIndexes, SchemaId};
use crate::json::{Json, Style};
use crate::json_schema::{self, JsonSchema};
use crate::limits::{SCHEMA_BYTES_MAX, TOTAL_BYTES_MAX};
use crate::protobuf::{self, Protobuf};
use crate::source::{Dependency, Validation};
use crate::tags::{Editor, EntityTags};
use crate::typed_json::visit_json;
use crate::types::Type;
use crate::visitor::Visitor;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    #[default]
    Avro,
    Json,
    Protobuf,
}

#[derive(Debug)]
pub struct Schema {
    text: String,
    parsed: Parsed,
}

#[derive(Debug)]
enum Parsed {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Protobuf),
}

/// The encoded value of a record, without its framing.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    /// Tells apart the messages of a Protobuf schema; 0 in other formats.
    pub message: usize,
    pub bytes: &'a [u8],
}

impl Schema {
    /// Parses a schema. `dependencies` has all schemas that it reaches, each after those that it uses itself.
    pub fn parse(
        format: Format,
        text: &str,
        dependencies: &[Dependency],
        validation: Validation,
    ) -> Result<Self, SchemaError> {
        check_length(text)?;
        if text.len() + dependencies.iter().map(|dependency| dependency.text.len()).sum::<usize>() > TOTAL_BYTES_MAX {
            return Err(SchemaError::new(format!(
                "the schema and its references have more than {TOTAL_BYTES_MAX} bytes"
            )));
        }
        let (text, parsed) = match format {
            Format::Avro => {
                let avro = Avro::parse(text, dependencies, validation)?;
                (avro.print(Form::Plain)?, Parsed::Avro(avro))
            }
            Format::Json => {
                let json = JsonSchema::parse(text, dependencies, validation)?;
                (json.print(false), Parsed::Json(json))
            }
            Format::Protobuf => {
                Protobuf::parse(text, dependencies).map(|(file, text)| (text, Parsed::Protobuf(file)))?
            }
        };
        check_length(&text).map(|()| Self { text, parsed })
    }

    pub fn format(&self) -> Format {
        match self.parsed {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Json(_) => Format::Json,
            Parsed::Protobuf(_) => Format::Protobuf,
        }
    }

    /// Returns the text that a registration stores. It has no comments, and parses to the same text again.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns a text that is also the same for schemas that differ only in an order or a spelling without meaning.
    pub fn normalized(&self) -> Result<String, SchemaError> {
        let text = match &self.parsed {
            Parsed::Avro(avro) => avro.print(Form::Normalized)?,
            Parsed::Json(json) => json.print(true),
            Parsed::Protobuf(protobuf) => protobuf.normalized(),
        };
        check_length(&text).map(|()| text)
    }

    /// Returns the text that a registration stores below level 10; `None` if the nodes of that level cannot parse it.
    pub fn level_9_text(&self, is_normalized: bool) -> Option<String> {
        match &self.parsed {
            Parsed::Protobuf(protobuf) => protobuf.level_9_text(is_normalized),
            _ if is_normalized => self.normalized().ok(),
            _ => Some(self.text.clone()),
        }
    }

    /// Returns whether the nodes of level 9 would refuse the parsed text, or read its records as other messages.
    pub fn needs_level_10(&self) -> bool {
        self.message_indexes() == Some(MessageIndexes::Text)
            || matches!(&self.parsed, Parsed::Protobuf(protobuf) if protobuf.was_adapted)
    }

    /// Returns a text for comparing that does not depend on the registry that has printed the schema. It is never stored.
    pub fn key(&self) -> String {
        self.key_of(false, false)
    }

    /// Returns the values of [`Schema::key`] that a stored version of this schema can have, the best match first.
    pub fn lookup_keys(&self, is_normalized: bool) -> Vec<String> {
        let forms = [(true, false), (false, false), (true, true), (false, true)].into_iter();
        let has_losses = self.format() == Format::Protobuf;
        let forms = forms.filter(|&(is_sorted, is_lossy)| (is_normalized || !is_sorted) && (has_losses || !is_lossy));
        forms.map(|(is_sorted, is_lossy)| self.key_of(is_sorted, is_lossy)).collect()
    }

    /// Returns whether the schema came as a Protobuf descriptor in base64.
    pub fn is_descriptor(&self) -> bool {
        matches!(&self.parsed, Parsed::Protobuf(protobuf) if protobuf.is_descriptor)
    }

    /// Sets how records count Protobuf messages. By default they count in the form that was parsed.
    pub fn with_message_indexes(mut self, indexes: MessageIndexes) -> Self {
        if let Parsed::Protobuf(protobuf) = &mut self.parsed {
            protobuf.set_indexes(indexes);
        }
        self
    }

    /// Returns how records count the messages of [`Schema::text`]; `None` if it makes no difference.
    pub fn message_indexes(&self) -> Option<MessageIndexes> {
        if let Parsed::Protobuf(protobuf) = &self.parsed { protobuf.indexes() } else { None }
    }

    /// Returns the last index of each Protobuf message. Schemas with one key read records alike if these are equal too.
    pub fn message_positions(&self, is_normalized: bool) -> Vec<usize> {
        if let Parsed::Protobuf(protobuf) = &self.parsed { protobuf.positions(is_normalized) } else { Vec::new() }
    }

    /// Returns [`Schema::resolved`] in normalized form. Java's serializers send a schema without its references, and
    /// it must find the version that has them.
    pub fn expanded(&self) -> Option<String> {
        if let Parsed::Avro(avro) = &self.parsed { avro.print(Form::Expanded).ok() } else { None }
    }

    /// Returns the text of an Avro schema with all referenced types in place.
    pub fn resolved(&self) -> Option<String> {
        if let Parsed::Avro(avro) = &self.parsed { avro.print(Form::Resolved).ok() } else { None }
    }

    /// Returns the `FileDescriptorProto` of a Protobuf schema in base64.
    pub fn serialized(&self) -> Option<String> {
        if let Parsed::Protobuf(protobuf) = &self.parsed { Some(protobuf.serialized()) } else { None }
    }

    /// Returns the text of a Protobuf schema without extensions and without custom options other than Confluent's.
    pub fn without_extensions(&self) -> Option<String> {
        if let Parsed::Protobuf(protobuf) = &self.parsed { Some(protobuf.without_extensions()) } else { None }
    }

    /// Returns the records and fields that have tags, without those of references.
    pub fn tags(&self) -> Result<Vec<EntityTags>, SchemaError> {
        let mut editor = Editor::default();
        self.edit_tags(&mut editor).map(|_| editor.tagged)
    }

    /// Returns the text after tags were added, and then removed. A record or field that the schema lacks is an error.
    pub fn with_tags(&self, added: &[EntityTags], removed: &[EntityTags]) -> Result<String, SchemaError> {
        let mut editor = Editor::new(added, removed);
        let text = self.edit_tags(&mut editor)?;
        editor.finish().map(|()| text)
    }

    pub fn has_top_level_field(&self, name: &str) -> bool {
        match &self.parsed {
            Parsed::Avro(avro) => avro.has_top_level_field(name),
            Parsed::Json(json) => json.has_top_level_field(name),
            Parsed::Protobuf(protobuf) => protobuf.has_top_level_field(name),
        }
    }

    /// Appends the JSON of a record that was written with this schema, on one line. After an error, `out` is unchanged.
    pub fn decode(&self, record: &Framed, out: &mut String) -> Result<(), RecordError> {
        self.write_json(record, false, out)
    }

    /// As [`Schema::decode`], with the additions from which [`Schema::encode`] writes the same record again: the name of
    /// a union's branch or of a message where the value would fit an earlier one, and unknown Protobuf fields.
    pub fn decode_exactly(&self, record: &Framed, out: &mut String) -> Result<(), RecordError> {
        self.write_json(record, true, out)
    }

    pub fn payload<'a>(&self, record: &Framed<'a>) -> Result<Payload<'a>, RecordError> {
        match &self.parsed {
            Parsed::Protobuf(protobuf) => protobuf.split(record).map(|(message, bytes)| Payload { message, bytes }),
            _ => Ok(Payload { message: 0, bytes: record.body }),
        }
    }

    /// Returns the [`Payload::message`] of the Protobuf message with this full name. Other formats have only one.
    pub fn message_named(&self, name: &str) -> Option<usize> {
        match &self.parsed {
            Parsed::Protobuf(protobuf) => protobuf.message_named(name),
            _ => Some(0),
        }
    }

    /// Returns whether the schema has a Protobuf message of this full name in its own text, and not from an import.
    pub fn declares_message(&self, name: &str) -> bool {
        matches!(&self.parsed, Parsed::Protobuf(protobuf) if protobuf.declares(name))
    }

    /// Returns the type of all payloads with this [`Payload::message`]. It fails for a tree that is too large.
    pub fn tree(&self, message: usize) -> Result<Type, RecordError> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.tree(),
            Parsed::Json(json) => json.tree(),
            Parsed::Protobuf(protobuf) => protobuf.tree(message),
        }
    }

    /// Returns the title of a JSON Schema. Kafka Connect puts that of an optional value into a branch.
    pub fn title(&self) -> Option<&str> {
        if let Parsed::Json(schema) = &self.parsed { schema.title() } else { None }
    }

    /// Returns whether the values of a payload with this [`Payload::message`] may be those of an earlier message of the schema.
    pub fn has_twin(&self, message: usize) -> bool {
        matches!(&self.parsed, Parsed::Protobuf(protobuf) if protobuf.has_twin(message))
    }

    /// Reports the values of a payload. `tree` is the result of [`Schema::tree`] for its message, or [`Type::Json`]
    /// to check only the encoding.
    pub fn visit<V: Visitor>(
        &self,
        tree: &Type,
        payload: Payload<'_>,
        visitor: &mut V,
        place: V::Place,
    ) -> Result<(), RecordError> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.visit(payload.bytes, visitor, place),
            Parsed::Json(_) => visit_json(tree, payload.bytes, visitor, place),
            Parsed::Protobuf(protobuf) => protobuf.visit(payload.message, payload.bytes, visitor, place),
        }
    }

    /// Returns the key or value of a record, beginning with `id`. `message` names a Protobuf message other than the
    /// first. JSON that does not fit the schema is an error.
    pub fn encode(&self, id: SchemaId, json: &str, message: Option<&str>) -> Result<Vec<u8>, RecordError> {
        let value = Json::parse(json).map_err(|error| RecordError::new(error.locate(json).to_string()))?;
        let budget = Budget::for_input(json.len());
        let mut out = Vec::new();
        id.write(&mut out);
        match &self.parsed {
            Parsed::Protobuf(protobuf) => protobuf.encode(&value, message, &mut out)?,
            _ if message.is_some() => return Err(RecordError::new("only a Protobuf schema has messages")),
            Parsed::Avro(avro) => avro.encode(&value, budget, &mut out)?,
            Parsed::Json(schema) => {
                schema.validate(&value, budget)?;
                out.extend(value.print(Style::AS_WRITTEN).bytes());
            }
        }
        Ok(out)
    }

    /// Returns the reasons why this schema cannot read all records of `writer`.
    pub(crate) fn compare(
        &self,
        writer: &Self,
        is_lenient: bool,
        mut comparison: Comparison,
    ) -> Result<Reasons, TooComplex> {
        match (&self.parsed, &writer.parsed) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.compare(writer, comparison),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.compare(writer, is_lenient, comparison),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.compare(writer, comparison),
            _ => {
                let (format, written, Comparison { reader, writer, .. }) =
                    (self.format(), writer.format(), &comparison);
                let description = format!("The {reader} schema is {format}, and the {writer} schema is {written}");
                Ok(vec![comparison.reason("SCHEMA_TYPE_CHANGED", "", description)])
            }
        }
    }

    fn write_json(&self, record: &Framed, is_exact: bool, out: &mut String) -> Result<(), RecordError> {
        let start = out.len();
        let result = match &self.parsed {
            Parsed::Avro(avro) => avro.decode(record.body, is_exact, out),
            Parsed::Json(_) => json_schema::decode(record.body, out),
            Parsed::Protobuf(protobuf) => protobuf.decode(record, is_exact, out),
        };
        result.inspect_err(|_| out.truncate(start))
    }

    fn key_of(&self, is_sorted: bool, is_lossy: bool) -> String {
        match &self.parsed {
            Parsed::Avro(avro) => avro.print(Form::Normalized).unwrap_or_else(|_| self.text.clone()),
            Parsed::Json(json) => json.key(is_sorted),
            Parsed::Protobuf(protobuf) => protobuf.key(is_sorted, is_lossy),
        }
    }

    fn edit_tags(&self, editor: &mut Editor) -> Result<String, SchemaError> {
        match &self.parsed {
            Parsed::Avro(_) => editor.edit_avro(&self.text),
            Parsed::Json(_) => editor.edit_json_schema(&self.text),
            Parsed::Protobuf(protobuf) => protobuf.edit_tags(editor),
        }
    }
}

fn check_length(text: &str) -> Result<(), SchemaError> {
    if text.len() > SCHEMA_BYTES_MAX { Err(SchemaError::TooLarge { bytes: text.len() }) } else { Ok(()) }
}

impl Format {
    pub const ALL: [Self; 3] = [Self::Json, Self::Protobuf, Self::Avro];

    /// Returns a number that tells apart texts with one [`Schema::key`] by how they write names, whatever their layout.
    pub fn spelling(self, text: &str) -> u64 {
        if self == Self::Protobuf { protobuf::spelling(text) } else { 0 }
    }

    /// Returns the `schemaType` of Confluent's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the schema type must be AVRO, JSON or PROTOBUF")]
pub struct UnknownFormat;

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, UnknownFormat> {
        Self::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name)).ok_or(UnknownFormat)
    }
}
