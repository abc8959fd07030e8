//! Compiles a schema with its imports. An import is a dependency or a built-in file, and never a file on a disk.

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor};

use super::builtin::{self, CONFLUENT_META};
use super::screen::screen;
use super::undefined::{UndefinedOptions, take_undefined};
use crate::error::{SchemaError, TextError, shorten};
use crate::source::Dependency;

/// The field `dependency` of `FileDescriptorProto`.
const IMPORTS: i32 = 3;

pub(super) fn compile(
    text: &str,
    dependencies: &[Dependency],
) -> Result<(FileDescriptor, UndefinedOptions), SchemaError> {
    // The name that Confluent's registry gives the file.
    let mut name = "default".to_owned();
    while dependencies.iter().any(|dependency| dependency.name == name) {
        name.push('_');
    }
    let compile = || {
        let mut pool = DescriptorPool::new();
        for Dependency { name, text } in dependencies {
            add(&mut pool, name, text).map_err(|error| error.in_reference(name))?;
        }
        let undefined = add(&mut pool, &name, text)?;
        Ok((pool.get_file_by_name(&name).expect("the file was added"), undefined))
    };
    // `prost-reflect` trusts parts of a descriptor, and a client can send any.
    catch_unwind(AssertUnwindSafe(compile)).unwrap_or_else(|_| Err(SchemaError::new("the descriptor is malformed")))
}

fn add(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<UndefinedOptions, SchemaError> {
    match BASE64_STANDARD.decode(text.trim()) {
        Ok(descriptor) if !descriptor.is_empty() => {
            add_descriptor(pool, name, descriptor).map(|()| UndefinedOptions::new())
        }
        _ => add_source(pool, name, text),
    }
}

fn add_source(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<UndefinedOptions, SchemaError> {
    let mut file = protox_parse::parse(name, text).map_err(|error| {
        TextError { offset: error.span().map_or(text.len(), |span| span.start), cause: error.to_string() }.locate(text)
    })?;
    // With positions in the file, the library searches them for each option and each error.
    let positions = file.source_code_info.take().unwrap_or_default();
    // Confluent's converters use these options without the import.
    if screen(&file)? && !file.dependency.iter().any(|import| import == CONFLUENT_META) {
        file.dependency.push(CONFLUENT_META.to_owned());
    }
    add_imports(pool, &file, &positions)?;
    let undefined = take_undefined(&mut file, pool);
    pool.add_file_descriptor_proto(file).map(|()| undefined).map_err(|error| located(&error, &positions))
}

fn add_descriptor(pool: &mut DescriptorPool, name: &str, mut descriptor: Vec<u8>) -> Result<(), SchemaError> {
    let file = FileDescriptorProto::decode(descriptor.as_slice())
        .map_err(|_| SchemaError::new("the schema is neither a .proto file nor a FileDescriptorProto in base64"))?;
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
        let error = |cause: &str| {
            SchemaError::at(position(positions, &[IMPORTS, index]), format!("the import {:?} {cause}", shorten(import)))
        };
        if !seen.insert(import) {
            return Err(error("is listed twice"));
        }
        if pool.get_file_by_name(import).is_none() && !add_builtin(pool, import)? {
            return Err(error("is not among the references; register it, and add a reference with this name"));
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

fn located(error: &DescriptorError, positions: &SourceCodeInfo) -> SchemaError {
    SchemaError::at(error.path().and_then(|path| position(positions, path)), error.to_string())
}

/// Returns line and column of the innermost element of `path` that has a position.
fn position(positions: &SourceCodeInfo, path: &[i32]) -> Option<(usize, usize)> {
    let enclosing = positions.location.iter().filter(|location| path.starts_with(&location.path));
    let innermost = enclosing.max_by_key(|location| location.path.len())?;
    let [line, column, ..] = innermost.span[..] else { return None };
    Some((line as usize + 1, column as usize + 1))
}
