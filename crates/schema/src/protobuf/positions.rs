//! The positions by which records name messages.
//!
//! A map or a group declares a message without a `message` block. A descriptor counts it, and a text does not:
//!
//! ```text
//! message Events {                     in the descriptor   in the text
//!   map<string, string> labels = 1;    0
//!   message Paid {}                    1                   0
//! }
//! ```

use std::collections::HashSet;

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{FileDescriptor, MessageDescriptor};

/// Messages of one file, by their paths in its descriptor.
pub(super) type Paths = HashSet<Vec<i32>>;

/// The fields `message_type` of a file and `nested_type` of a message.
pub(super) const MESSAGE_LISTS: [(&str, i32); 2] = [("message_type", 4), ("nested_type", 3)];

/// Returns the messages without a block, of a file that is parsed and not linked. A written `map_entry` is still text there.
pub(super) fn implicit_messages(file: &FileDescriptorProto) -> Paths {
    let mut paths = Paths::new();
    collect(&file.message_type, [&file.extension, &[]], &[MESSAGE_LISTS[0].1], &mut paths);
    paths
}

/// Returns the position of each message that can be a record's type, among those of its scope that are counted.
pub(super) fn positions(
    file: &FileDescriptor,
    is_implicit: impl Fn(&MessageDescriptor) -> bool,
    is_counted: impl Fn(&MessageDescriptor) -> bool,
) -> Vec<usize> {
    let (mut positions, mut scopes) = (Vec::new(), vec![file.messages().collect::<Vec<_>>()]);
    while let Some(scope) = scopes.pop() {
        for (position, message) in scope.into_iter().filter(&is_counted).enumerate() {
            if !message.is_map_entry() && !is_implicit(&message) {
                positions.push(position);
                scopes.push(message.child_messages().collect());
            }
        }
    }
    positions
}

/// Returns the file whose messages the records name. A file that only passes on one import stands for that import.
pub(super) fn declaring_file(file: &FileDescriptor) -> FileDescriptor {
    let is_wrapper = file.messages().len() == 0 && file.public_dependencies().len() == 1;
    file.public_dependencies().next().filter(|_| is_wrapper).unwrap_or_else(|| file.clone())
}

fn collect(messages: &[DescriptorProto], fields: [&[FieldDescriptorProto]; 2], path: &[i32], paths: &mut Paths) {
    let groups = fields.into_iter().flatten().filter(|field| field.r#type() == Type::Group);
    let groups: HashSet<_> = groups.map(FieldDescriptorProto::type_name).collect();
    for (index, message) in (0..).zip(messages) {
        if groups.contains(message.name()) || message.options.as_ref().is_some_and(|options| options.map_entry()) {
            paths.insert([path, &[index]].concat());
        }
        let inner = [path, &[index, MESSAGE_LISTS[1].1]].concat();
        collect(&message.nested_type, [&message.field, &message.extension], &inner, paths);
    }
}
