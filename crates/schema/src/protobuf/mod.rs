//! Protobuf schemas and records. `protox-parse` and `prost-reflect` compile a schema to its descriptor; the stored text
//! is printed from that, so the text and the base64 descriptor that some clients send name the same schema.

mod builtin;
mod compare;
mod compile;
mod decode;
mod encode;
mod indexes;
mod layout;
mod options;
mod print;
mod screen;
mod symbols;
mod tags;
mod undefined;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::FileDescriptor;

use crate::binary::Input;
use crate::comparison::{Comparison, Reasons, TooComplex};
use crate::error::{RecordError, SchemaError};
use crate::framing::Framed;
use crate::json::Json;
use crate::limits::SCHEMA_BYTES_MAX;
use crate::source::Dependency;
use crate::tags::Editor;
use layout::Layout;
use print::Form;
use undefined::UndefinedOptions;

#[derive(Debug)]
pub(crate) struct Protobuf {
    file: FileDescriptor,
    undefined: UndefinedOptions,
    /// Built for the first record.
    layout: OnceLock<Layout>,
}

impl Protobuf {
    /// Takes the text of a `.proto` file or a `FileDescriptorProto` in base64. Returns the schema and its printed text.
    pub(crate) fn parse(text: &str, dependencies: &[Dependency]) -> Result<(Self, String), SchemaError> {
        let (mut file, mut undefined) = compile::compile(text, dependencies)?;
        let mut printed = print::print(&file, &undefined, Form::Plain);
        if printed.len() > SCHEMA_BYTES_MAX {
            return Err(SchemaError::TooLarge { bytes: printed.len() });
        }
        // The stored text must compile. This also applies the parser's rules to a descriptor.
        if printed != text {
            (file, undefined) = compile::compile(&printed, dependencies).map_err(|error| match error {
                SchemaError::Invalid { cause, .. } => SchemaError::new(cause),
                other => other,
            })?;
            printed = print::print(&file, &undefined, Form::Plain);
        }
        Ok((Self { file, undefined, layout: OnceLock::new() }, printed))
    }

    pub(crate) fn normalized(&self) -> String {
        print::print(&self.file, &self.undefined, Form::Normalized)
    }

    pub(crate) fn without_extensions(&self) -> String {
        print::print(&self.file, &self.undefined, Form::WithoutExtensions)
    }

    /// Passes the messages and fields to `editor`, and returns the text with its changes.
    pub(crate) fn edit_tags(&self, editor: &mut Editor) -> Result<String, SchemaError> {
        // A reference can replace the files that `prost-reflect` relies on.
        let edited = catch_unwind(AssertUnwindSafe(|| tags::edit(&self.file, editor)));
        let file = edited.unwrap_or_else(|_| Err(SchemaError::new("the descriptor is malformed")))?;
        Ok(print::print(&file, &self.undefined, Form::Plain))
    }

    pub(crate) fn serialized(&self) -> String {
        BASE64_STANDARD.encode(self.file.encode_to_vec())
    }

    pub(crate) fn has_top_level_field(&self, name: &str) -> bool {
        self.file.messages().any(|message| message.get_field_by_name(name).is_some())
    }

    pub(crate) fn compare(&self, writer: &Self, comparison: Comparison) -> Result<Reasons, TooComplex> {
        compare::compare(&self.file, &writer.file, comparison)
    }

    pub(crate) fn decode(&self, framed: &Framed, out: &mut String) -> Result<(), RecordError> {
        let layout = self.layout();
        let mut input = Input(framed.header_rest.unwrap_or(framed.body));
        let message = indexes::read(layout, &mut input)?;
        decode::decode(layout, message, if framed.header_rest.is_some() { framed.body } else { input.0 }, out)
    }

    pub(crate) fn encode(&self, json: &Json, message: Option<&str>, out: &mut Vec<u8>) -> Result<(), RecordError> {
        let layout = self.layout();
        let message = indexes::write(layout, self.file.package_name(), message, out)?;
        encode::encode(layout, message, json, out)
    }

    fn layout(&self) -> &Layout {
        self.layout.get_or_init(|| Layout::of(&self.file))
    }
}
