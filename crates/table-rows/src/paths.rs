//! Names each field by a hash of its path, which outlasts a rebuild. So the writer finds a JSON property or a Protobuf field that a row has only in
//! `_raw`, although it has or has had a column.

use std::collections::BTreeSet;

use chronik_iceberg::{Field as Column, Type};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::layout::ROOT_ID;
use crate::mapping::{Mapping, Origin, VALUE_COLUMN, name_hash};
use crate::numbers::number_hash;

/// Stands for each property of an object that a map or JSON text has held whole.
const ANY_NAME: u32 = u32::MAX;

/// The paths of one state of a mapping.
pub(crate) struct Paths {
    /// By the ID of the struct.
    structs: FxHashMap<i32, Parent>,
    /// Those with a column in this table or a replaced one.
    with_column: FxHashSet<u32>,
}

/// A struct.
#[derive(Clone, Copy, Default)]
struct Parent {
    path: u32,
    /// A column of the replaced table has held all its properties.
    was_whole: bool,
}

impl Paths {
    pub(crate) fn of(mapping: &Mapping) -> Self {
        let mut paths = Self {
            structs: FxHashMap::from_iter([(ROOT_ID, root(mapping))]),
            with_column: FxHashSet::from_iter(mapping.inherited_paths.iter().copied()),
        };
        visit(mapping, &mut |parent, own, column, origin| {
            let numbers = origin
                .numbers
                .iter()
                .map(|(message, number)| join(parent.path, number_hash(message, (*number).into())));
            paths.with_column.extend(numbers.chain([own.path]));
            paths.structs.extend(struct_within(column).map(|(id, _)| (id, own)));
        });
        paths
    }

    /// Returns the path of a property, by the ID of its struct and its hashed name, and whether it has or has had a column.
    pub(crate) fn of_property(&self, (parent_id, name): (i32, u32)) -> Option<(u32, bool)> {
        let Parent { path, was_whole } = *self.structs.get(&parent_id)?;
        Some((join(path, name), was_whole || self.with_column.contains(&join(path, name))))
    }
}

/// Returns the [`Mapping::inherited_paths`] for a table that replaces this one.
pub(crate) fn to_inherit(mapping: &Mapping) -> BTreeSet<u32> {
    let mut paths = mapping.raw_paths.clone();
    visit(mapping, &mut |_, own, column, origin| {
        let is_other_branch = origin.is_branch && matches!(column.kind, Type::List(_));
        if origin.is_of_json_schema() && !is_other_branch {
            paths.insert(own.path);
            paths.extend((origin.is_json || has_map(&column.kind)).then(|| join(own.path, ANY_NAME)));
        }
    });
    // A schema without properties has filled this one column.
    let names = Vec::from_iter(mapping.fields.iter().filter_map(|column| Some(&mapping.origins.get(&column.id)?.name)));
    if names == [VALUE_COLUMN] && paths.contains(&join(join(0, name_hash(VALUE_COLUMN)), ANY_NAME)) {
        paths.insert(join(0, ANY_NAME));
    }
    paths
}

fn root(mapping: &Mapping) -> Parent {
    Parent { path: 0, was_whole: mapping.inherited_paths.contains(&join(0, ANY_NAME)) }
}

/// Shows each field after its parent, and as the parent of those within it. The branches of a union have its path, because JSON does not name them.
fn visit(mapping: &Mapping, show: &mut dyn FnMut(Parent, Parent, &Column, &Origin)) {
    let mut structs = vec![(root(mapping), mapping.fields.as_slice())];
    while let Some((parent, columns)) = structs.pop() {
        for (column, origin) in columns.iter().filter_map(|column| Some((column, mapping.origins.get(&column.id)?))) {
            let path = if origin.is_branch { parent.path } else { join(parent.path, name_hash(&origin.name)) };
            let was_whole = !has_map(&column.kind) && mapping.inherited_paths.contains(&join(path, ANY_NAME));
            let own = Parent { path, was_whole: parent.was_whole || was_whole };
            show(parent, own, column, origin);
            structs.extend(struct_within(column).map(|(_, members)| (own, members)));
        }
    }
}

fn has_map(kind: &Type) -> bool {
    match kind {
        Type::List(inner) => has_map(&inner.kind),
        other => matches!(other, Type::Map(..)),
    }
}

fn struct_within(column: &Column) -> Option<(i32, &[Column])> {
    match &column.kind {
        Type::Struct(members) => Some((column.id, members)),
        Type::List(inner) | Type::Map(_, inner) => struct_within(inner),
        _ => None,
    }
}

fn join(parent: u32, name: u32) -> u32 {
    crc32fast::hash(&(u64::from(parent) << 32 | u64::from(name)).to_be_bytes())
}
