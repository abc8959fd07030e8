//! Names each field by a hash of its path, which outlasts a rebuild. So the writer finds a JSON property that a row has only in
//! `_raw`, although it has or has had a column.

use chronik_iceberg::{Field as Column, Type};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::layout::ROOT_ID;
use crate::mapping::{Mapping, Origin, name_hash};

/// The paths of one state of a mapping.
pub(crate) struct Paths {
    /// By the ID of the struct.
    structs: FxHashMap<i32, u32>,
    /// Those with a column in this table or a replaced one.
    with_column: FxHashSet<u32>,
}

impl Paths {
    pub(crate) fn of(mapping: &Mapping) -> Self {
        let mut paths = Self {
            structs: FxHashMap::from_iter([(ROOT_ID, 0)]),
            with_column: FxHashSet::from_iter(mapping.inherited_paths.iter().copied()),
        };
        visit(mapping, &mut |path, struct_id, _| {
            paths.with_column.insert(path);
            paths.structs.extend(struct_id.map(|id| (id, path)));
        });
        paths
    }

    /// Returns the path of a property, by the ID of its struct and its hashed name.
    pub(crate) fn of_property(&self, (parent_id, name): (i32, u32)) -> Option<u32> {
        self.structs.get(&parent_id).map(|parent| join(*parent, name))
    }

    pub(crate) fn has_column(&self, path: u32) -> bool {
        self.with_column.contains(&path)
    }
}

/// Shows the path of each field, the ID of the struct within its type, and its origin.
pub(crate) fn visit(mapping: &Mapping, show: &mut dyn FnMut(u32, Option<i32>, &Origin)) {
    let mut structs = vec![(0, mapping.fields.as_slice())];
    while let Some((parent, columns)) = structs.pop() {
        for (column, origin) in columns.iter().filter_map(|column| Some((column, mapping.origins.get(&column.id)?))) {
            let (path, inner) = (join(parent, name_hash(&origin.name)), struct_within(column));
            show(path, inner.map(|(id, _)| id), origin);
            structs.extend(inner.map(|(_, members)| (path, members)));
        }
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
