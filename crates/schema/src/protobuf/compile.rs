//! Compiles a schema with its imports. An import is a dependency or a built-in file, and never a file on a disk.

use std::collections::{HashMap, HashSet};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor, MessageDescriptor};

use super::builtin::{self, CONFLUENT_META};
use super::positions::{Paths, implicit_messages};
use super::screen::screen;
use super::undefined::{UndefinedOptions, take_undefined};
use crate::error::{SchemaError, TextError, shorten};
use crate::source::Dependency;

/// The field `dependency` of `FileDescriptorProto`.
const IMPORTS: i32 = 3;

#[derive(Debug)]
pub(super) struct Compiled {
    pub(super) file: FileDescriptor,
    pub(super) undefined: UndefinedOptions,
    /// By file: the messages that a map or a group of its text declares.
    pub(super) implicit: HashMap<String, Paths>,
    /// The libraries refuse the schema as it is written.
    pub(super) is_adapted: bool,
}

impl Compiled {
    pub(super) fn is_implicit(&self, message: &MessageDescriptor) -> bool {
        self.implicit.get(message.parent_file().name()).is_some_and(|paths| paths.contains(message.path()))
    }
}

pub(super) fn compile(name: &str, text: &str, dependencies: &[Dependency]) -> Result<Compiled, SchemaError> {
    let (mut pool, mut implicit) = (DescriptorPool::new(), HashMap::new());
    for &Dependency { name, text } in dependencies {
        let (_, paths) = add(&mut pool, name, text).map_err(|error| error.in_reference(name))?;
        implicit.insert(name.to_owned(), paths);
    }
    let (undefined, paths) = add(&mut pool, name, text)?;
    implicit.insert(name.to_owned(), paths);
    Ok(Compiled {
        file: pool.get_file_by_name(name).expect("the file was added"),
        undefined,
        implicit,
        is_adapted: false,
    })
}

/// Returns the bytes of a schema that is sent in base64.
pub(super) fn as_descriptor(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok().filter(|descriptor| !descriptor.is_empty())
}

pub(super) fn parse_source(name: &str, text: &str) -> Result<(FileDescriptorProto, SourceCodeInfo), SchemaError> {
    let mut file = protox_parse::parse(name, text).map_err(|error| {
        TextError { offset: error.span().map_or(text.len(), |span| span.start), cause: error.to_string() }.locate(text)
    })?;
    // With positions in the file, the library searches them for each option and each error.
    let positions = file.source_code_info.take().unwrap_or_default();
    Ok((file, positions))
}

fn add(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<(UndefinedOptions, Paths), SchemaError> {
    match as_descriptor(text) {
        Some(descriptor) => add_descriptor(pool, name, descriptor).map(|()| Default::default()),
        None => add_source(pool, name, text),
    }
}

fn add_source(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<(UndefinedOptions, Paths), SchemaError> {
    let (mut file, positions) = parse_source(name, text)?;
    if screen(&file)? && !file.dependency.iter().any(|import| import == CONFLUENT_META) {
        file.dependency.push(CONFLUENT_META.to_owned());
    }
    add_imports(pool, &file, &positions)?;
    let found = (take_undefined(&mut file, pool), implicit_messages(&file));
    pool.add_file_descriptor_proto(file).map(|()| found).map_err(|error| located(&error, &positions))
}

fn add_descriptor(pool: &mut DescriptorPool, name: &str, mut descriptor: Vec<u8>) -> Result<(), SchemaError> {
    let file = FileDescriptorProto::decode(descriptor.as_slice()).map_err(|_| not_a_descriptor())?;
    // The linker panics at any other.
    if !matches!(file.syntax.as_deref(), None | Some("proto2" | "proto3")) {
        return Err(SchemaError::new("the syntax of the descriptor is not proto2 or proto3"));
    }
    screen(&file)?;
    let positions = SourceCodeInfo::default();
    add_imports(pool, &file, &positions)?;
    // Encoding `file` again would lose custom options. An appended field replaces the earlier one.
    descriptor.extend(FileDescriptorProto { name: Some(name.to_owned()), ..Default::default() }.encode_to_vec());
    pool.decode_file_descriptor_proto(descriptor.as_slice()).map_err(|error| located(&error, &positions))
}

fn add_imports(
    pool: &mut DescriptorPool,
    file: &FileDescriptorProto,
    positions: &SourceCodeInfo,
) -> Result<(), SchemaError> {
    let mut seen = HashSet::new();
    for (index, import) in (0..).zip(&file.dependency) {
        if !seen.insert(import) {
            return Err(SchemaError::new(format!("the import {:?} is listed twice", shorten(import))));
        }
        if pool.get_file_by_name(import).is_none() && !add_builtin(pool, import)? {
            return Err(missing_import(import, index, positions));
        }
    }
    Ok(())
}

/// Returns false if no built-in file has this name.
pub(super) fn add_builtin(pool: &mut DescriptorPool, name: &str) -> Result<bool, SchemaError> {
    if let Some(source) = builtin::source(name) {
        return add_source(pool, name, &source).map(|_| true);
    }
    let known = DescriptorPool::global().get_file_by_name(name).filter(|_| name.starts_with("google/protobuf/"));
    let Some(known) = known else { return Ok(false) };
    let file = FileDescriptorProto { source_code_info: None, ..known.file_descriptor_proto().clone() };
    let positions = SourceCodeInfo::default();
    add_imports(pool, &file, &positions)?;
    pool.add_file_descriptor_proto(file).map(|()| true).map_err(|error| located(&error, &positions))
}

pub(super) fn not_a_descriptor() -> SchemaError {
    SchemaError::new("the schema is neither a .proto file nor a FileDescriptorProto in base64")
}

pub(super) fn missing_import(name: &str, index: i32, positions: &SourceCodeInfo) -> SchemaError {
    let cause = "is not among the references; register it, and add a reference with this name";
    SchemaError::at(position(positions, &[IMPORTS, index]), format!("the import {:?} {cause}", shorten(name)))
}

pub(super) fn located(error: &DescriptorError, positions: &SourceCodeInfo) -> SchemaError {
    SchemaError::at(error.path().and_then(|path| position(positions, path)), error.to_string())
}

/// Returns line and column of the innermost element of `path` that has a position.
fn position(positions: &SourceCodeInfo, path: &[i32]) -> Option<(usize, usize)> {
    let enclosing = positions.location.iter().filter(|location| path.starts_with(&location.path));
    let innermost = enclosing.max_by_key(|location| location.path.len())?;
    let [line, column, ..] = innermost.span[..] else { return None };
    Some((line as usize + 1, column as usize + 1))
}
