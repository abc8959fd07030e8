//! Compiles a schema that the libraries refuse as it is, and that `protoc` or Confluent's registry accepts.

use std::collections::{BTreeSet, HashMap};

use prost_reflect::prost::Message;
use prost_reflect::prost_types::{FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage, Value};

use super::assignment::Assignment;
use super::builtin::{CONFLUENT_META, is_confluent_option};
use super::compile::{Compiled, add_builtin, as_descriptor, located, missing_import, not_a_descriptor, parse_source};
use super::conflicts::Conflicts;
use super::dialect::{Rewritten, TYPE_PREFIX, rewrite};
use super::elements::{children, decode_file, list, options_of, text_of, walk};
use super::numbers::declared_cause;
use super::positions::{Paths, implicit_messages};
use super::screen::screen;
use super::undefined::UndefinedOptions;
use crate::error::SchemaError;
use crate::source::Dependency;

/// A file that is not linked yet.
struct Unlinked {
    /// The same file as `elements`, for reading.
    proto: FileDescriptorProto,
    elements: DynamicMessage,
    /// The values of the uninterpreted options are positions in this list.
    options: Vec<Assignment>,
    positions: SourceCodeInfo,
    implicit: Paths,
}

pub(super) fn compile(name: &str, text: &str, dependencies: &[Dependency]) -> Result<Compiled, SchemaError> {
    let (mut pool, mut conflicts) = (DescriptorPool::new(), Conflicts::default());
    let mut implicit = HashMap::new();
    for &Dependency { name, text } in dependencies {
        let (_, paths) = add(&mut pool, &mut conflicts, name, text, true).map_err(|error| error.in_reference(name))?;
        implicit.insert(name.to_owned(), paths);
    }
    let (undefined, paths) = add(&mut pool, &mut conflicts, name, text, false)?;
    implicit.insert(name.to_owned(), paths);
    Ok(Compiled {
        file: pool.get_file_by_name(name).expect("the file was added"),
        undefined,
        implicit,
        is_adapted: true,
    })
}

fn add(
    pool: &mut DescriptorPool,
    conflicts: &mut Conflicts,
    name: &str,
    text: &str,
    is_dependency: bool,
) -> Result<(UndefinedOptions, Paths), SchemaError> {
    let mut file =
        as_descriptor(text).map_or_else(|| Unlinked::of_source(name, text), |bytes| Unlinked::of_descriptor(&bytes))?;
    file.elements.set_field_by_name("name", Value::String(name.to_owned()));
    let missing = file.add_imports(pool)?;
    let mut undefined = conflicts.hide(&mut file.elements);
    if is_dependency {
        file.pass_on_public_imports(pool);
    }
    // The file may define its own options, so it is first linked without them. Those of a dependency are never used.
    let without_file = (!is_dependency).then(|| pool.clone());
    file.link(pool, &DescriptorPool::global()).map_err(|error| missing.unwrap_or(error))?;
    if let Some(without_file) = without_file {
        let definitions = std::mem::replace(pool, without_file);
        for (path, options) in file.link(pool, &definitions)? {
            undefined.entry(path).or_default().extend(options);
        }
    }
    Ok((undefined, file.implicit))
}

impl Unlinked {
    fn of_source(name: &str, source: &str) -> Result<Self, SchemaError> {
        let Rewritten { text, options, mut imports } = rewrite(source).map_err(|error| error.locate(source))?;
        let (mut proto, positions) = parse_source(name, &text)?;
        if options.iter().any(|option| is_confluent_option(option.name[0].trim_matches(['(', '.', ')']))) {
            imports.insert(CONFLUENT_META.to_owned());
        }
        proto.dependency = imports.into_iter().collect();
        screen(&proto)?;
        let mut elements = proto.transcode_to_dynamic();
        walk(&mut elements, &mut |element, _, _| {
            if let Some(name) = text_of(element, "type_name").strip_prefix(TYPE_PREFIX) {
                element.set_field_by_name("type_name", Value::String(name.to_owned()));
            }
        });
        Ok(Self { elements, implicit: implicit_messages(&proto), proto, options, positions })
    }

    fn of_descriptor(bytes: &[u8]) -> Result<Self, SchemaError> {
        let decoded = FileDescriptorProto::decode(bytes).ok().zip(decode_file(bytes));
        let (proto, mut elements) = decoded.ok_or_else(not_a_descriptor)?;
        screen(&proto)?;
        match proto.syntax() {
            "proto2" | "proto3" => {}
            "" | "editions" => elements.clear_field_by_name("syntax"),
            _ => return Err(SchemaError::new("the syntax of the descriptor is not proto2, proto3 or editions")),
        }
        Ok(Self { proto, elements, options: Vec::new(), positions: SourceCodeInfo::default(), implicit: Paths::new() })
    }

    /// An unknown import becomes an empty file. Returns its error, for the case that the file uses a type of it.
    fn add_imports(&self, pool: &mut DescriptorPool) -> Result<Option<SchemaError>, SchemaError> {
        let mut missing = None;
        for (index, import) in (0..).zip(&self.proto.dependency) {
            if pool.get_file_by_name(import).is_none() && !add_builtin(pool, import)? {
                let error = missing.get_or_insert_with(|| missing_import(import, index, &self.positions));
                let empty = FileDescriptorProto { name: Some(import.clone()), ..Default::default() };
                // An empty file with the name of this one would take its place.
                if *import == text_of(&self.elements, "name") || pool.add_file_descriptor_proto(empty).is_err() {
                    return Err(error.clone());
                }
            }
        }
        Ok(missing)
    }

    /// The linker follows only one `import public` of a chain.
    fn pass_on_public_imports(&mut self, pool: &DescriptorPool) {
        let public = self.proto.public_dependency.iter().filter_map(|&index| self.proto.dependency.get(index as usize));
        let mut names = BTreeSet::new();
        for file in public.filter_map(|name| pool.get_file_by_name(name)) {
            names.extend(file.public_dependencies().map(|file| file.name().to_owned()));
        }
        for (index, name) in (self.proto.dependency.len() as i32..).zip(names) {
            for (field, value) in [("dependency", Value::String(name)), ("public_dependency", Value::I32(index))] {
                list(&mut self.elements, field).expect("a file has these lists").push(value);
            }
        }
    }

    /// Adds the file with the options that fit `definitions`, and returns the others.
    fn link(&self, pool: &mut DescriptorPool, definitions: &DescriptorPool) -> Result<UndefinedOptions, SchemaError> {
        let (mut file, mut undefined) = (self.elements.clone(), UndefinedOptions::new());
        walk(&mut file, &mut |element, path, scope| {
            let Some(options) = options_of(element) else { return };
            let positions: Vec<_> = children(options, "uninterpreted_option")
                .filter_map(|option| option.get_field_by_name("positive_int_value")?.as_u64())
                .collect();
            options.clear_field_by_name("uninterpreted_option");
            let built_in = options.descriptor();
            let defined = definitions.get_message_by_name(built_in.full_name()).unwrap_or(built_in);
            for option in positions.into_iter().filter_map(|position| self.options.get(position as usize)) {
                if option.encode(&defined, scope).is_none_or(|bytes| options.merge(bytes.as_slice()).is_err()) {
                    undefined.entry(path.to_vec()).or_default().push(option.to_string());
                }
            }
        });
        let linked = pool.decode_file_descriptor_proto(file.encode_to_vec().as_slice());
        linked.map(|()| undefined).map_err(|error| {
            let mut error = located(&error, &self.positions);
            if let SchemaError::Invalid { cause, .. } = &mut error {
                *cause = declared_cause(cause);
            }
            error
        })
    }
}
