//! Protobuf schemas and records. `protox-parse` and `prost-reflect` compile a schema to its descriptor, and `adapt` helps
//! them where they are stricter than `protoc` or Confluent's registry. Texts and keys are printed from the descriptor.

mod adapt;
mod assignment;
mod builtin;
mod compare;
mod compile;
mod conflicts;
mod decode;
mod dialect;
mod elements;
mod encode;
mod indexes;
mod layout;
mod numbers;
mod options;
mod positions;
mod print;
mod screen;
mod symbols;
mod tags;
mod tokens;
mod tree;
mod undefined;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::MessageDescriptor;
use prost_reflect::prost::Message;

use crate::binary::Input;
use crate::comparison::{Comparison, Reasons, TooComplex, hash_of};
use crate::error::{RecordError, SchemaError};
use crate::framing::{Framed, MessageIndexes};
use crate::json::{Json, TYPE_KEY, name_type};
use crate::limits::SCHEMA_BYTES_MAX;
use crate::source::Dependency;
use crate::tags::Editor;
use crate::types::Type;
use crate::visitor::Visitor;
use compile::Compiled;
use layout::Layout;
use positions::{MESSAGE_LISTS, declaring_file, positions};
use print::{Entries, Form, Loss};
use tokens::Tokens;

#[derive(Debug)]
pub(crate) struct Protobuf {
    compiled: Compiled,
    indexes: MessageIndexes,
    /// The schema came as a descriptor.
    pub(crate) is_descriptor: bool,
    /// The libraries refuse the text that was parsed. They may accept its print.
    pub(crate) was_adapted: bool,
    /// Built for the first record.
    layout: OnceLock<Layout>,
}

impl Protobuf {
    /// Takes the text of a `.proto` file or a `FileDescriptorProto` in base64. Returns the schema and its printed text.
    pub(crate) fn parse(text: &str, dependencies: &[Dependency]) -> Result<(Self, String), SchemaError> {
        let is_descriptor = compile::as_descriptor(text).is_some();
        let indexes = if is_descriptor { MessageIndexes::Descriptor } else { MessageIndexes::Text };
        let compiled = compile(text, dependencies)?;
        let mut schema =
            Self { was_adapted: compiled.is_adapted, compiled, indexes, is_descriptor, layout: OnceLock::new() };
        let mut printed = schema.print(Form::Plain, Entries::Counted);
        if printed.len() > SCHEMA_BYTES_MAX {
            return Err(SchemaError::TooLarge { bytes: printed.len() });
        }
        // The stored text must compile. This also applies the parser's rules to a descriptor.
        if printed != text {
            schema.compiled = compile(&printed, dependencies).map_err(|error| match error {
                SchemaError::Invalid { cause, .. } => SchemaError::new(cause),
                other => other,
            })?;
            printed = schema.print(Form::Plain, Entries::Counted);
        }
        Ok((schema, printed))
    }

    pub(crate) fn set_indexes(&mut self, indexes: MessageIndexes) {
        (self.indexes, self.layout) = (indexes, OnceLock::new());
    }

    /// Returns `None` if both ways to count give the same positions.
    pub(crate) fn indexes(&self) -> Option<MessageIndexes> {
        (self.count(|_| true) != self.count(|message| !self.compiled.is_implicit(message))).then_some(self.indexes)
    }

    /// Java's serializer skips the entries of maps when it normalizes. A serializer that sends a descriptor never does.
    pub(crate) fn positions(&self, is_normalized: bool) -> Vec<usize> {
        let skips_entries = is_normalized && self.indexes == MessageIndexes::Text;
        self.count(|message| self.is_counted(message) && !(skips_entries && message.is_map_entry()))
    }

    pub(crate) fn normalized(&self) -> String {
        self.print(
            Form::Normalized,
            if self.indexes == MessageIndexes::Text { Entries::Uncounted } else { Entries::Counted },
        )
    }

    pub(crate) fn level_9_text(&self, is_normalized: bool) -> Option<String> {
        let form = if is_normalized { Form::Normalized } else { Form::Plain };
        (!self.compiled.is_adapted).then(|| self.print(form, Entries::AsLevel9))
    }

    /// With `is_lossy`, the key lacks the parts that Confluent's registry would not have stored.
    pub(crate) fn key(&self, is_sorted: bool, is_lossy: bool) -> String {
        let loss = match (is_lossy, self.is_descriptor) {
            (false, _) => Loss::None,
            (true, false) => Loss::OfText,
            (true, true) => Loss::OfDescriptor,
        };
        self.print(Form::Key { is_sorted, loss }, Entries::Uncounted)
    }

    pub(crate) fn without_extensions(&self) -> String {
        self.print(Form::WithoutExtensions, Entries::Counted)
    }

    /// Passes the messages and fields to `editor`, and returns the text with its changes.
    pub(crate) fn edit_tags(&self, editor: &mut Editor) -> Result<String, SchemaError> {
        let file = guarded(|| tags::edit(&self.compiled.file, editor))?;
        Ok(print::print(&file, &self.compiled, Form::Plain, Entries::Counted))
    }

    /// The messages that records do not count come last, so that the indexes hold in this descriptor too.
    pub(crate) fn serialized(&self) -> String {
        let bytes = self.compiled.file.encode_to_vec();
        let Some(mut file) = elements::decode_file(&bytes) else { return BASE64_STANDARD.encode(bytes) };
        let implicit = &self.compiled.implicit[self.compiled.file.name()];
        elements::walk(&mut file, &mut |element, path, _| {
            if self.compiled.is_adapted {
                conflicts::reveal(element);
            }
            // The libraries of clients refuse features outside an edition.
            elements::options_of(element).into_iter().for_each(|options| options.clear_field_by_name("features"));
            let (field, number) = MESSAGE_LISTS[usize::from(!path.is_empty())];
            if let Some(messages) = elements::list(element, field).filter(|_| self.indexes == MessageIndexes::Text) {
                let mut numbered: Vec<_> = (0..).zip(messages.drain(..)).collect();
                numbered.sort_by_cached_key(|(index, _)| implicit.contains(&[path, &[number, *index]].concat()));
                messages.extend(numbered.into_iter().map(|(_, message)| message));
            }
        });
        BASE64_STANDARD.encode(file.encode_to_vec())
    }

    pub(crate) fn has_top_level_field(&self, name: &str) -> bool {
        self.compiled
            .file
            .messages()
            .any(|message| message.fields().any(|field| conflicts::declared(field.name()) == name))
    }

    pub(crate) fn compare(&self, writer: &Self, comparison: Comparison) -> Result<Reasons, TooComplex> {
        compare::compare(&self.compiled.file, &writer.compiled.file, comparison)
    }

    /// Returns the message that a record names, and its payload.
    pub(crate) fn split<'a>(&self, framed: &Framed<'a>) -> Result<(usize, &'a [u8]), RecordError> {
        let mut input = Input(framed.header_rest.unwrap_or(framed.body));
        let message = indexes::read(self.layout(), &mut input)?;
        Ok((message, if framed.header_rest.is_some() { framed.body } else { input.0 }))
    }

    pub(crate) fn message_named(&self, name: &str) -> Option<usize> {
        self.layout().messages.iter().position(|message| message.descriptor.full_name() == name)
    }

    pub(crate) fn declares(&self, name: &str) -> bool {
        let file = &self.compiled.file;
        file.parent_pool().get_message_by_name(name).is_some_and(|message| message.parent_file() == *file)
    }

    pub(crate) fn tree(&self, message: usize) -> Result<Type, RecordError> {
        tree::of(self.layout(), message)
    }

    pub(crate) fn has_twin(&self, message: usize) -> bool {
        self.layout().has_twin(message)
    }

    pub(crate) fn visit<V: Visitor>(
        &self,
        message: usize,
        payload: &[u8],
        visitor: &mut V,
        place: V::Place,
    ) -> Result<(), RecordError> {
        decode::visit(self.layout(), message, payload, visitor, place)
    }

    /// With `is_exact`, JSON that would also be encoded as the first message names its own.
    pub(crate) fn decode(&self, framed: &Framed, is_exact: bool, out: &mut String) -> Result<(), RecordError> {
        let (layout, start) = (self.layout(), out.len());
        let (message, payload) = self.split(framed)?;
        decode::decode(layout, message, payload, is_exact, out)?;
        if (is_exact
            && layout.top_level.first() != Some(&message)
            && layout.messages[message].form == layout::Form::Object)
            && Json::parse(&out[start..]).is_ok_and(|json| self.encode(&json, None, &mut Vec::new()).is_ok())
        {
            name_type(layout.messages[message].descriptor.full_name(), start, out);
        }
        Ok(())
    }

    /// The message that the JSON names comes before `message`.
    pub(crate) fn encode(&self, json: &Json, message: Option<&str>, out: &mut Vec<u8>) -> Result<(), RecordError> {
        let (layout, file, start) = (self.layout(), declaring_file(&self.compiled.file), out.len());
        let mut id = indexes::write(layout, file.package_name(), message, out)?;
        let is_data =
            layout.messages[id].form != layout::Form::Object || layout.messages[id].by_name.contains_key(TYPE_KEY);
        if let Some(named) = json.get(TYPE_KEY).filter(|_| !is_data) {
            let name = named.as_str().ok_or_else(|| named.mismatch("the name of a message").within(TYPE_KEY))?;
            out.truncate(start);
            id = indexes::write(layout, file.package_name(), Some(name), out)?;
        }
        encode::encode(layout, id, json, out)
    }

    fn print(&self, form: Form, entries: Entries) -> String {
        print::print(&self.compiled.file, &self.compiled, form, entries)
    }

    fn count(&self, is_counted: impl Fn(&MessageDescriptor) -> bool) -> Vec<usize> {
        positions(&declaring_file(&self.compiled.file), |message| self.compiled.is_implicit(message), is_counted)
    }

    fn is_counted(&self, message: &MessageDescriptor) -> bool {
        self.indexes == MessageIndexes::Descriptor || !self.compiled.is_implicit(message)
    }

    fn layout(&self) -> &Layout {
        self.layout.get_or_init(|| Layout::of(&declaring_file(&self.compiled.file), |message| self.is_counted(message)))
    }
}

/// Returns a number that is the same for texts with the same words, in any order and with any comments.
pub(crate) fn spelling(text: &str) -> u64 {
    let mut tokens = Tokens(text);
    let all = std::iter::from_fn(|| Some(tokens.read()).filter(|token| !token.is_empty()));
    all.filter(|token| tokens::is_word(token)).map(hash_of).fold(0, u64::wrapping_add)
}

fn compile(text: &str, dependencies: &[Dependency]) -> Result<Compiled, SchemaError> {
    // The name that Confluent's registry gives the file.
    let mut name = "default".to_owned();
    while dependencies.iter().any(|dependency| dependency.name == name) {
        name.push('_');
    }
    guarded(|| compile::compile(&name, text, dependencies)).or_else(|first| {
        guarded(|| adapt::compile(&name, text, dependencies)).map_err(|second| match (&first, &second) {
            // The first error has the exact column.
            (SchemaError::Invalid { cause, .. }, SchemaError::Invalid { cause: again, .. }) if cause == again => first,
            _ => second,
        })
    })
}

/// `prost-reflect` trusts parts of a descriptor and its built-in files. A client can send any, and replace those files.
fn guarded<T>(work: impl FnOnce() -> Result<T, SchemaError>) -> Result<T, SchemaError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(SchemaError::new("the descriptor is malformed")))
}
