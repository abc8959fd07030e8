//! Reads and changes the tags in the options `(confluent.message_meta)` and `(confluent.field_meta)`.

use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, ReflectMessage, Value};

use super::builtin::CONFLUENT_META;
use super::compile::add_builtin;
use super::conflicts::declared;
use super::elements::{children, text_of};
use super::symbols::join;
use crate::error::SchemaError;
use crate::tags::{Editor, EntityKind};

/// Passes the messages and fields to `editor`, by paths without the package. Returns the file with the changes.
pub(super) fn edit(file: &FileDescriptor, editor: &mut Editor) -> Result<FileDescriptor, SchemaError> {
    // A pool cannot replace a file, so the changed one goes into a copy of all others.
    let mut pool = DescriptorPool::new();
    for other in file.parent_pool().files().filter(|other| other != file) {
        pool.decode_file_descriptor_proto(other.encode_to_vec().as_slice()).map_err(unusable)?;
    }
    if pool.get_file_by_name(CONFLUENT_META).is_none() {
        add_builtin(&mut pool, CONFLUENT_META)?;
    }
    let descriptor = pool.get_message_by_name("google.protobuf.FileDescriptorProto");
    let descriptor = descriptor.ok_or_else(|| unusable("descriptor.proto is replaced"))?;
    let mut proto = DynamicMessage::decode(descriptor, file.encode_to_vec().as_slice()).map_err(unusable)?;
    let mut walker = Walker { pool: &pool, editor, needs_import: false, has_failed: false };
    children(&mut proto, "message_type").for_each(|message| walker.message(message, ""));
    if walker.has_failed {
        return Err(unusable("a built-in file is replaced"));
    }
    if walker.needs_import
        && !file.dependencies().any(|import| import.name() == CONFLUENT_META)
        && let Some(imports) = proto.get_field_by_name_mut("dependency").and_then(Value::as_list_mut)
    {
        imports.push(Value::String(CONFLUENT_META.to_owned()));
    }
    let encoded = proto.encode_to_vec();
    pool.decode_file_descriptor_proto(encoded.as_slice()).map_err(unusable)?;
    pool.get_file_by_name(file.name()).ok_or_else(|| unusable("the file has lost its name"))
}

struct Walker<'a, 'e> {
    pool: &'a DescriptorPool,
    editor: &'a mut Editor<'e>,
    needs_import: bool,
    has_failed: bool,
}

impl Walker<'_, '_> {
    fn message(&mut self, message: &mut DynamicMessage, scope: &str) {
        if child(message, "options").is_some_and(|options| options.has_field_by_name("map_entry")) {
            return;
        }
        let path = join(scope, &name_of(message));
        self.entity(message, "confluent.message_meta", &[(EntityKind::Record, &path)]);
        let oneofs: Vec<String> = children(message, "oneof_decl").map(|oneof| name_of(oneof)).collect();
        for field in children(message, "field") {
            let index = field.get_field_by_name("oneof_index").and_then(|index| usize::try_from(index.as_i32()?).ok());
            let oneof = index.filter(|_| field.has_field_by_name("oneof_index")).and_then(|index| oneofs.get(index));
            let in_oneof = oneof.map_or_else(|| path.clone(), |oneof| join(&path, oneof));
            let [plain, in_oneof] = [&path, &in_oneof].map(|scope| join(scope, &name_of(field)));
            self.entity(field, "confluent.field_meta", &[(EntityKind::Field, &plain), (EntityKind::Field, &in_oneof)]);
        }
        children(message, "nested_type").for_each(|nested| self.message(nested, &path));
    }

    fn entity(&mut self, element: &mut DynamicMessage, option: &str, names: &[(EntityKind, &str)]) {
        self.has_failed |= self.try_entity(element, option, names).is_none();
    }

    /// Returns `None` if a reference defines the options in another way than the built-in files.
    fn try_entity(&mut self, element: &mut DynamicMessage, option: &str, names: &[(EntityKind, &str)]) -> Option<()> {
        let (option, mut options) = (self.pool.get_extension_by_name(option)?, child(element, "options")?);
        if option.containing_message() != options.descriptor() || option.is_list() {
            return None;
        }
        let mut meta = options.get_extension(&option).as_message()?.clone();
        let tags =
            meta.get_field_by_name("tags")?.as_list()?.iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let Some(tags) = self.editor.visit(names, tags) else { return Some(()) };
        meta.try_set_field_by_name("tags", Value::List(tags.into_iter().map(Value::String).collect())).ok()?;
        if meta.encoded_len() == 0 {
            options.clear_extension(&option);
        } else {
            options.set_extension(&option, Value::Message(meta));
            self.needs_import = true;
        }
        element.try_set_field_by_name("options", Value::Message(options)).ok()
    }
}

fn child(message: &DynamicMessage, field: &str) -> Option<DynamicMessage> {
    message.get_field_by_name(field)?.as_message().cloned()
}

fn name_of(element: &DynamicMessage) -> String {
    declared(&text_of(element, "name")).to_owned()
}

fn unusable(cause: impl std::fmt::Display) -> SchemaError {
    SchemaError::new(format!("the schema cannot have tags: {cause}"))
}
