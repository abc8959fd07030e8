//! Hides from the linker the conflicts that Java's Protobuf library allows. None of them changes the bytes of a record.
//!
//! | conflict | in the linked descriptor |
//! |---|---|
//! | fields such as `id` and `_id`, a value in two enums, a oneof with a field's name | the later name has a suffix |
//! | a proto3 enum that does not begin with 0 | 0 is moved to the front, or added with a suffix as its whole name |
//! | two values of an enum with one number | `allow_alias` is set |
//! | a number that is reserved, or in an extension range | see [`numbers`] |

use std::collections::HashSet;

use prost_reflect::prost_types::EnumValueDescriptorProto;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

use super::elements::{children, list, number_of, text_of, walk};
use super::numbers;
use super::symbols::{camel_case, join};
use super::undefined::UndefinedOptions;

/// Begins a suffix. No name in a `.proto` file has it.
const SUFFIX: char = '\u{1}';

/// The names of the files that are linked so far.
#[derive(Default)]
pub(super) struct Conflicts {
    full_names: HashSet<String>,
    renamed_values: HashSet<String>,
    suffixes: usize,
}

/// Returns a name of a linked descriptor as the schema declares it.
pub(super) fn declared(name: &str) -> &str {
    name.split(SUFFIX).next().unwrap_or(name)
}

/// Gives an element its declared names, numbers and ranges again.
pub(super) fn reveal(element: &mut DynamicMessage) {
    numbers::reveal(element);
    for field in ["name", "json_name"] {
        if let Some((name, _)) = text_of(element, field).split_once(SUFFIX) {
            element.set_field_by_name(field, Value::String(name.to_owned()));
        }
    }
    if let Some(values) = list(element, "value") {
        values.retain(|value| value.as_message().is_some_and(|value| !declared(&text_of(value, "name")).is_empty()));
    }
}

impl Conflicts {
    /// Returns the defaults that name a renamed value. They are taken out, and printed again as text.
    pub(super) fn hide(&mut self, file: &mut DynamicMessage) -> UndefinedOptions {
        let is_proto3 = text_of(file, "syntax") == "proto3";
        walk(file, &mut |element, _, scope| {
            for field in ["message_type", "nested_type", "enum_type", "field", "extension", "service"] {
                self.full_names.extend(children(element, field).map(|child| join(scope, &text_of(child, "name"))));
            }
            self.fields(element, is_proto3);
            numbers::hide(element);
            self.rename_taken(element, "oneof_decl", scope);
            for enumeration in children(element, "enum_type") {
                let renamed = self.rename_taken(enumeration, "value", scope);
                self.renamed_values.extend(renamed);
                self.numbers(enumeration, is_proto3);
            }
        });
        let mut defaults = UndefinedOptions::new();
        walk(file, &mut |element, path, _| {
            let default = text_of(element, "default_value");
            if element.has_field_by_name("type_name") && self.renamed_values.contains(&default) {
                element.clear_field_by_name("default_value");
                defaults.insert(path.to_vec(), vec![format!("default = {default}")]);
            }
        });
        defaults
    }

    /// Two fields with the very same name stay an error.
    fn fields(&mut self, message: &mut DynamicMessage, is_proto3: bool) {
        let (mut names, mut folded_names, mut json_names) = (HashSet::new(), HashSet::new(), HashSet::new());
        for field in children(message, "field") {
            let name = text_of(field, "name");
            let mut json_name =
                if field.has_field_by_name("json_name") { text_of(field, "json_name") } else { camel_case(&name) };
            if !json_names.insert(json_name.clone()) {
                json_name = self.suffixed(&json_name);
            }
            field.set_field_by_name("json_name", Value::String(json_name));
            if is_proto3
                && names.insert(name.clone())
                && !folded_names.insert(name.replace('_', "").to_ascii_lowercase())
            {
                field.set_field_by_name("name", Value::String(self.suffixed(&name)));
            }
        }
    }

    /// Returns the names that it has changed. One that the list has twice stays an error.
    fn rename_taken(&mut self, parent: &mut DynamicMessage, field: &str, scope: &str) -> Vec<String> {
        let (mut own, mut renamed) = (HashSet::new(), Vec::new());
        for child in children(parent, field) {
            let name = text_of(child, "name");
            if own.insert(name.clone()) && !self.full_names.insert(join(scope, &name)) {
                child.set_field_by_name("name", Value::String(self.suffixed(&name)));
                renamed.push(name);
            }
        }
        renamed
    }

    fn numbers(&mut self, enumeration: &mut DynamicMessage, is_proto3: bool) {
        let numbers: Vec<_> = children(enumeration, "value").map(|value| number_of(value, "number")).collect();
        if numbers.iter().collect::<HashSet<_>>().len() < numbers.len()
            && let Some(Value::Message(options)) = enumeration.get_field_by_name_mut("options")
        {
            options.set_field_by_name("allow_alias", Value::Bool(true));
        }
        let Some(values) = list(enumeration, "value").filter(|values| is_proto3 && !values.is_empty()) else { return };
        match numbers.iter().position(|&number| number == 0) {
            Some(position) => values[..=position].rotate_right(1),
            None => {
                let zero = EnumValueDescriptorProto { name: Some(self.suffixed("")), number: Some(0), options: None };
                values.insert(0, Value::Message(zero.transcode_to_dynamic()));
            }
        }
    }

    fn suffixed(&mut self, name: &str) -> String {
        self.suffixes += 1;
        format!("{name}{SUFFIX}{}", self.suffixes)
    }
}
