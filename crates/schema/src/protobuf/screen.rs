//! Checks a parsed file for sizes that `prost-reflect` does not limit, before the file is linked.

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};

use super::builtin::is_confluent_option;
use crate::error::SchemaError;
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX};

/// The reserved and extension ranges of a message or an enum. Each field or value is compared with all of them.
const RANGES_MAX: usize = 1000;

/// The enum fields with a default. The library searches all values of the enum for each.
const ENUM_DEFAULTS_MAX: usize = 1000;

/// The options of an element, as far as they are still text.
macro_rules! written {
    ($element:expr) => {
        $element.options.iter().flat_map(|options| &options.uninterpreted_option)
    };
}

/// Returns whether the file uses an option of `confluent/meta.proto`.
pub(super) fn screen(file: &FileDescriptorProto) -> Result<bool, SchemaError> {
    let mut found = Found::default();
    let package = found.name(0, file.package());
    found.options.extend(written!(file));
    file.message_type.iter().for_each(|message| found.message(package, message));
    file.enum_type.iter().for_each(|enumeration| found.enumeration(package, enumeration));
    file.extension.iter().for_each(|field| found.field(package, field));
    for service in &file.service {
        let scope = found.name(package, service.name());
        found.options.extend(written!(service));
        for method in &service.method {
            found.name(scope, method.name());
            found.options.extend(written!(method));
        }
    }
    if file.package().split('.').count() > DEPTH_MAX / 2 {
        return Err(SchemaError::new(format!("the package has more than {} parts", DEPTH_MAX / 2)));
    }
    if file.public_dependency.len() + file.weak_dependency.len() > file.dependency.len() {
        return Err(SchemaError::new("an import is marked twice as public or weak"));
    }
    if found.most_ranges > RANGES_MAX {
        return Err(SchemaError::new(format!("a type has more than {RANGES_MAX} ranges of numbers; join them")));
    }
    if found.enum_defaults > ENUM_DEFAULTS_MAX {
        return Err(SchemaError::new(format!(
            "more than {ENUM_DEFAULTS_MAX} enum fields have a default; split the file"
        )));
    }
    if found.longest_name_bytes > NAME_BYTES_MAX {
        return Err(SchemaError::new(format!("a full name has more than {NAME_BYTES_MAX} bytes")));
    }
    if found.options.iter().any(|option| option.name.len() + nesting(option.aggregate_value()) > DEPTH_MAX / 2) {
        return Err(SchemaError::new(format!("an option is nested deeper than {} levels", DEPTH_MAX / 2)));
    }
    let mut names = found.options.iter().filter_map(|option| option.name.first());
    Ok(names.any(|name| is_confluent_option(&name.name_part)))
}

#[derive(Default)]
struct Found<'a> {
    longest_name_bytes: usize,
    most_ranges: usize,
    enum_defaults: usize,
    options: Vec<&'a UninterpretedOption>,
}

impl<'a> Found<'a> {
    fn message(&mut self, outer: usize, message: &'a DescriptorProto) {
        let scope = self.name(outer, message.name());
        self.most_ranges = self.most_ranges.max(message.reserved_range.len() + message.extension_range.len());
        self.options.extend(written!(message));
        self.options.extend(message.extension_range.iter().flat_map(|range| written!(range)));
        for oneof in &message.oneof_decl {
            self.name(scope, oneof.name());
            self.options.extend(written!(oneof));
        }
        message.field.iter().chain(&message.extension).for_each(|field| self.field(scope, field));
        message.nested_type.iter().for_each(|nested| self.message(scope, nested));
        message.enum_type.iter().for_each(|enumeration| self.enumeration(scope, enumeration));
    }

    fn enumeration(&mut self, scope: usize, enumeration: &'a EnumDescriptorProto) {
        self.name(scope, enumeration.name());
        self.most_ranges = self.most_ranges.max(enumeration.reserved_range.len());
        self.options.extend(written!(enumeration));
        for value in &enumeration.value {
            self.name(scope, value.name());
            self.options.extend(written!(value));
        }
    }

    fn field(&mut self, scope: usize, field: &'a FieldDescriptorProto) {
        self.name(scope, field.name());
        self.name(0, field.type_name());
        self.enum_defaults += usize::from(field.type_name.is_some() && field.default_value.is_some());
        self.options.extend(written!(field));
    }

    /// Returns the length of the full name.
    fn name(&mut self, scope_bytes: usize, name: &str) -> usize {
        let bytes = scope_bytes + 1 + name.len();
        self.longest_name_bytes = self.longest_name_bytes.max(bytes);
        bytes
    }
}

/// Returns the depth of a value in Protobuf's text format.
fn nesting(text: &str) -> usize {
    let (mut depth, mut deepest) = (0usize, 0);
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' | b'<' => depth += 1,
            b'}' | b'>' => depth = depth.saturating_sub(1),
            b'#' => _ = bytes.find(|&byte| byte == b'\n'),
            b'"' | b'\'' => {
                while let Some(inner) = bytes.next().filter(|&inner| inner != byte) {
                    if inner == b'\\' {
                        bytes.next();
                    }
                }
            }
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}
