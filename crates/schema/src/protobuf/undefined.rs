//! Keeps the custom options that no import defines. Confluent's registry accepts them, and they do not affect a record.
//!
//! They are taken out before the file is linked, and printed again as text.

use std::collections::{HashMap, HashSet};

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};

use super::options::quoted;

/// `name = value` for the options of each element, by its path in the descriptor.
pub(super) type UndefinedOptions = HashMap<Vec<i32>, Vec<String>>;

/// Takes the options out of an element that has some.
macro_rules! take {
    ($taker:expr, $element:expr, $path:expr) => {
        if let Some(options) = &mut $element.options {
            $taker.take(&mut options.uninterpreted_option, $path);
        }
    };
}

/// Removes the options whose last name is that of no extension in `file` or `pool`. The linker judges all others.
pub(super) fn take_undefined(file: &mut FileDescriptorProto, pool: &DescriptorPool) -> UndefinedOptions {
    let mut defined: HashSet<String> = pool.all_extensions().map(|extension| extension.name().to_owned()).collect();
    let (mut scopes, mut extensions): (Vec<_>, Vec<_>) = (file.message_type.iter().collect(), vec![&file.extension]);
    while let Some(message) = scopes.pop() {
        extensions.push(&message.extension);
        scopes.extend(&message.nested_type);
    }
    defined.extend(extensions.into_iter().flatten().map(|extension| extension.name().to_owned()));
    // The numbers in the paths are those of the fields in `descriptor.proto`.
    let mut taker = Taker { defined, taken: HashMap::new() };
    take!(taker, file, &[]);
    each(&mut file.message_type, &[], 4, |message, path| taker.message(message, path));
    each(&mut file.enum_type, &[], 5, |enumeration, path| taker.enumeration(enumeration, path));
    each(&mut file.service, &[], 6, |service, path| {
        take!(taker, service, path);
        each(&mut service.method, path, 2, |method, path| take!(taker, method, path));
    });
    taker.fields(&mut file.extension, &[], 7);
    taker.taken
}

struct Taker {
    defined: HashSet<String>,
    taken: UndefinedOptions,
}

impl Taker {
    fn message(&mut self, message: &mut DescriptorProto, path: &[i32]) {
        take!(self, message, path);
        self.fields(&mut message.field, path, 2);
        each(&mut message.nested_type, path, 3, |nested, path| self.message(nested, path));
        each(&mut message.enum_type, path, 4, |enumeration, path| self.enumeration(enumeration, path));
        self.fields(&mut message.extension, path, 6);
        each(&mut message.oneof_decl, path, 8, |oneof, path| take!(self, oneof, path));
    }

    fn fields(&mut self, fields: &mut [FieldDescriptorProto], path: &[i32], number: i32) {
        each(fields, path, number, |field, path| take!(self, field, path));
    }

    fn enumeration(&mut self, enumeration: &mut EnumDescriptorProto, path: &[i32]) {
        take!(self, enumeration, path);
        each(&mut enumeration.value, path, 2, |value, path| take!(self, value, path));
    }

    fn take(&mut self, options: &mut Vec<UninterpretedOption>, path: &[i32]) {
        let is_undefined = |option: &mut UninterpretedOption| {
            let first = option.name.first().filter(|part| part.is_extension);
            first.and_then(|part| part.name_part.rsplit('.').next()).is_some_and(|name| !self.defined.contains(name))
        };
        let taken: Vec<String> = options.extract_if(.., is_undefined).map(|option| print(&option)).collect();
        if !taken.is_empty() {
            self.taken.insert(path.to_vec(), taken);
        }
    }
}

fn each<T>(elements: &mut [T], path: &[i32], number: i32, mut visit: impl FnMut(&mut T, &[i32])) {
    (0..).zip(elements).for_each(|(index, element)| visit(element, &[path, &[number, index]].concat()));
}

fn print(option: &UninterpretedOption) -> String {
    let parts = option.name.iter().map(|part| match part.is_extension {
        true => format!("({})", part.name_part),
        false => part.name_part.clone(),
    });
    let value = match option {
        UninterpretedOption { identifier_value: Some(name), .. } => name.clone(),
        UninterpretedOption { positive_int_value: Some(number), .. } => number.to_string(),
        UninterpretedOption { negative_int_value: Some(number), .. } => number.to_string(),
        UninterpretedOption { double_value: Some(number), .. } => format!("{number:?}").replace("inf", "1e999"),
        UninterpretedOption { string_value: Some(bytes), .. } => quoted(bytes),
        _ => format!("{{ {} }}", option.aggregate_value()),
    };
    format!("{} = {value}", parts.collect::<Vec<_>>().join("."))
}
