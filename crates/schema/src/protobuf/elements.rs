//! Reads and changes a `FileDescriptorProto` by reflection. The generated type would drop its custom options.

use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

use super::symbols::join;

/// The fields that list the elements of another element.
const LISTS: [&str; 9] =
    ["message_type", "nested_type", "enum_type", "value", "field", "extension", "oneof_decl", "service", "method"];

/// Takes an element, its path in the descriptor, and its full name.
type Visitor<'a> = dyn FnMut(&mut DynamicMessage, &[i32], &str) + 'a;

pub(super) fn decode_file(bytes: &[u8]) -> Option<DynamicMessage> {
    DynamicMessage::decode(FileDescriptorProto::default().descriptor(), bytes).ok()
}

/// Visits the file and all its elements, each after those inside it. The name of the file is its package.
pub(super) fn walk(file: &mut DynamicMessage, visit: &mut Visitor) {
    let package = text_of(file, "package");
    walk_from(file, &[], &package, visit);
}

pub(super) fn list<'a>(element: &'a mut DynamicMessage, field: &str) -> Option<&'a mut Vec<Value>> {
    element.get_field_by_name_mut(field).and_then(Value::as_list_mut)
}

pub(super) fn children<'a>(
    element: &'a mut DynamicMessage,
    field: &str,
) -> impl Iterator<Item = &'a mut DynamicMessage> + use<'a> {
    list(element, field).into_iter().flatten().filter_map(Value::as_message_mut)
}

/// Returns the options of an element that has some.
pub(super) fn options_of(element: &mut DynamicMessage) -> Option<&mut DynamicMessage> {
    if element.has_field_by_name("options") { element.get_field_by_name_mut("options")?.as_message_mut() } else { None }
}

pub(super) fn text_of(element: &DynamicMessage, field: &str) -> String {
    element.get_field_by_name(field).and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default()
}

pub(super) fn number_of(element: &DynamicMessage, field: &str) -> i32 {
    element.get_field_by_name(field).and_then(|number| number.as_i32()).unwrap_or_default()
}

fn walk_from(element: &mut DynamicMessage, path: &[i32], name: &str, visit: &mut Visitor) {
    let descriptor = element.descriptor();
    for field in LISTS.into_iter().filter_map(|field| descriptor.get_field_by_name(field)) {
        for (index, child) in (0..).zip(children(element, field.name())) {
            let name = join(name, &text_of(child, "name"));
            walk_from(child, &[path, &[field.number() as i32, index]].concat(), &name, visit);
        }
    }
    visit(element, path, name);
}
