//! Chooses how a name is written, so that the compiler finds the same definition again.

use std::collections::HashSet;

use prost_reflect::DescriptorPool;

/// Words that the parser does not take for the beginning of a type's name.
const KEYWORDS: &str = "double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string \
                        bytes group map message enum oneof option optional repeated required reserved extend extensions stream";

/// The full names of everything that can hide another name.
pub(super) struct Symbols(HashSet<String>);

impl Symbols {
    pub(super) fn of(pool: &DescriptorPool) -> Self {
        let mut names = HashSet::new();
        for file in pool.files() {
            names.extend(scopes(file.package_name()).map(str::to_owned));
        }
        for message in pool.all_messages() {
            names.insert(message.full_name().to_owned());
            names.extend(message.fields().map(|field| field.full_name().to_owned()));
            names.extend(message.oneofs().map(|oneof| oneof.full_name().to_owned()));
        }
        for enumeration in pool.all_enums() {
            names.insert(enumeration.full_name().to_owned());
            names.extend(enumeration.values().map(|value| value.full_name().to_owned()));
        }
        for service in pool.services() {
            names.insert(service.full_name().to_owned());
            names.extend(service.methods().map(|method| method.full_name().to_owned()));
        }
        names.extend(pool.all_extensions().map(|extension| extension.full_name().to_owned()));
        Self(names)
    }

    /// Returns the shortest name that means `full_name` inside `scope`.
    pub(super) fn shortest(&self, scope: &str, full_name: &str) -> String {
        let mut tails = full_name.rmatch_indices('.').map(|(dot, _)| &full_name[dot + 1..]);
        let found = tails.find(|tail| self.resolves(scope, tail, full_name));
        found.map_or_else(|| self.qualified(scope, full_name), str::to_owned)
    }

    /// Returns `full_name`, with a leading dot if it needs one inside `scope`.
    pub(super) fn qualified(&self, scope: &str, full_name: &str) -> String {
        if self.resolves(scope, full_name, full_name) { full_name.to_owned() } else { format!(".{full_name}") }
    }

    /// The compiler looks for the first part of a name from the innermost scope outwards.
    fn resolves(&self, scope: &str, name: &str, full_name: &str) -> bool {
        let first = name.split('.').next().unwrap_or(name);
        let found = scopes(scope).chain([""]).find(|scope| self.0.contains(&join(scope, first)));
        found.is_some_and(|scope| join(scope, name) == full_name) && !KEYWORDS.split(' ').any(|word| word == first)
    }
}

/// Returns `a.b.c`, `a.b` and `a`.
pub(super) fn scopes(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(name.rsplit_once('.')?.0))
}

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// Returns the JSON name that `protoc` derives from the name of a field.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut out = words.next().unwrap_or_default().to_owned();
    for mut characters in words.map(str::chars) {
        out.extend(characters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(characters));
    }
    out
}
