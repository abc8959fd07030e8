//! Gives the columns of a rebuilt table the names that they had. Where several fields want one name, the order of their records
//! would choose again, and a query could get another column. It also passes on the renames, which the registry may no longer show.

use std::collections::{BTreeMap, BTreeSet};

use chronik_iceberg::{Field as Column, Type};
use chronik_schema::Field;

use crate::identity::suffix;
use crate::mapping::{Mapping, Origin, Origins, name_hash};
use crate::paths;

/// The paths of former names under which one struct is known.
const PATHS_MAX: usize = 8;
/// The end of a [`numbered_key`] that names no column of the rebuilt table, and only keeps two fields apart.
const FORMER: &str = " former";

impl Mapping {
    /// Returns the empty mapping for a table that replaces this one. Names that no record has claimed yet pass on.
    #[must_use]
    pub fn successor(&self) -> Mapping {
        let (mut names, mut inherited) = (BTreeMap::new(), self.inherited.clone());
        collect_disputed(&self.fields, &[String::new()], &self.origins, &mut names);
        inherited.extend(names.into_iter().filter_map(|(key, name)| Some((key, name?))));
        let mut inherited_renames = self.inherited_renames.clone();
        collect_renames(&self.fields, &[String::new()], &self.origins, &mut inherited_renames);
        let properties = self.origins.values().filter(|origin| origin.is_of_json_schema());
        let splits = self.origins.values().filter(|origin| origin.split_from.is_some());
        let inherited_splits = splits.map(|origin| name_hash(&origin.name)).collect();
        let inherited_properties = properties.map(|origin| name_hash(&origin.name)).collect();
        let (inherited_paths, mut inherited_typed) = (paths::to_inherit(self), BTreeSet::new());
        collect_typed(&self.fields, "", &self.origins, &mut inherited_typed);
        Mapping {
            inherited,
            inherited_renames,
            inherited_properties,
            inherited_paths,
            inherited_typed,
            inherited_splits,
            // A schema that was deleted and registered again keeps its place.
            ranks: self.ranks.clone().or(Some(BTreeMap::new())),
            ..Mapping::default()
        }
    }

    /// Returns the name that the replaced table gives a column, or one that leaves its names to their properties.
    /// `parent` is as for [`key`].
    pub(crate) fn inherited_name(&self, parent: &str, column: &Column, origin: &Origin) -> Option<String> {
        let own = [key(parent, column, origin), untyped_key(parent, &origin.name)];
        // A query would get the same strings or dates in quotes, and no error.
        if origin.is_json && self.inherited_typed.contains(&name_hash(&own[1])) && !self.inherited.contains_key(&own[0])
        {
            return Some(json_name(column, origin));
        }
        let is_taken = |(key, name): (&String, &String)| {
            let is_sibling = key.strip_prefix(parent).is_some_and(|rest| rest.rfind('/') == Some(0));
            is_sibling && name.to_lowercase() == origin.name.to_lowercase()
        };
        let numbered = numbered_keys(parent, column, origin).find_map(|key| self.inherited.get(&key).cloned());
        numbered.or_else(|| own.iter().find_map(|key| self.inherited.get(key).cloned())).or_else(|| {
            let is_new = origin.is_of_json_schema() && self.is_new_property(origin);
            (is_new && self.inherited.iter().any(is_taken)).then(|| format!("{}_2", origin.name))
        })
    }

    /// Returns whether the replaced table had a Protobuf field of a `message` and that of a column in two columns.
    pub(crate) fn keeps_apart(
        &self,
        parent: &str,
        (message, field): (&str, &Field),
        column: &Column,
        origin: &Origin,
    ) -> bool {
        let Some(number) = field.number.filter(|_| !self.inherited.is_empty()) else { return false };
        let name_of = |key: String| self.inherited.get(&key).or_else(|| self.inherited.get(&(key + FORMER)));
        let own = name_of(numbered_key(&key_of(parent, &field.name, column, origin), message, number));
        own.is_some_and(|own| {
            numbered_keys(parent, column, origin).find_map(name_of).is_some_and(|theirs| theirs != own)
        })
    }

    /// Returns pairs of columns whose Protobuf fields had one column in the replaced table, as two messages with one name for them.
    /// A column whose fields had two is in a pair with itself, and one that has lost its name with the column that has it now.
    pub(crate) fn regrouped(&self, parent: &str, columns: &[Column], origins: &Origins) -> Vec<(i32, i32)> {
        let (mut holders, mut pairs) = (BTreeMap::new(), Vec::new());
        for column in columns.iter().filter(|_| !self.inherited.is_empty()) {
            let Some(origin) = origins.get(&column.id) else { continue };
            let mut earlier = BTreeSet::new();
            for name in origin.former.keys().chain([&origin.name]) {
                let key = key_of(parent, name, column, origin);
                let of_number =
                    |(message, number): (&String, &u32)| self.inherited.get(&numbered_key(&key, message, *number));
                earlier.extend(origin.numbers.iter().filter_map(of_number));
            }
            let has_its_name = |other: &&Column| other.id != column.id && earlier.contains(&other.name);
            pairs.extend(
                columns
                    .iter()
                    .filter(|_| !earlier.contains(&column.name))
                    .find(has_its_name)
                    .map(|other| (column.id, other.id)),
            );
            pairs.extend((earlier.len() > 1).then_some((column.id, column.id)));
            let others = earlier.into_iter().map(|name| *holders.entry(name).or_insert(column.id));
            pairs.extend(others.filter(|other| *other != column.id).map(|other| (column.id, other)));
        }
        pairs
    }

    /// Forgets the renames of the replaced tables, so that none counts as missed, and the columns that they gave Protobuf fields.
    pub fn forget_inherited_renames(&mut self) {
        self.inherited_renames.clear();
        self.inherited.retain(|key, _| !is_numbered(key));
    }
}

/// Returns the key of [`Mapping::inherited`] for a column. `parent` is the key of the struct around it, or empty.
pub(crate) fn key(parent: &str, column: &Column, origin: &Origin) -> String {
    key_of(parent, &origin.name, column, origin)
}

fn key_of(parent: &str, name: &str, column: &Column, origin: &Origin) -> String {
    format!("{parent}/{name} {}{}", family(&column.kind), if origin.is_json { " json" } else { "" })
}

/// Returns the further key of a Protobuf field that was renamed, or whose name or number another field may have.
fn numbered_key(key: &str, message: &str, number: u32) -> String {
    format!("{key} {message} {number}")
}

/// No type ends in a number by itself.
fn is_numbered(key: &str) -> bool {
    key.trim_end_matches(FORMER).rsplit(' ').next().is_some_and(|last| last.parse::<u32>().is_ok())
}

fn numbered_keys(parent: &str, column: &Column, origin: &Origin) -> impl Iterator<Item = String> {
    origin.numbers.iter().map(move |(message, number)| numbered_key(&key(parent, column, origin), message, *number))
}

/// Returns the name of a column of JSON text whose field has had another type.
fn json_name(column: &Column, origin: &Origin) -> String {
    format!("{}_{}", origin.name, suffix(&column.kind, true))
}

/// Returns the further key of a JSON property with one column. A rebuild may give that another type.
fn untyped_key(parent: &str, name: &str) -> String {
    format!("{parent}/{name} any")
}

/// Returns the keys of a struct under each name that it, or one around it, has had: its columns get their names with the first
/// record, perhaps before a rename. `parents` are those of the struct around it.
fn paths(parents: &[String], column: &Column, origin: &Origin) -> Vec<String> {
    let names = [&origin.name].into_iter().chain(origin.former.keys());
    let keys = names.flat_map(|name| parents.iter().map(move |parent| key_of(parent, name, column, origin)));
    keys.take(PATHS_MAX).collect()
}

/// A key that two columns have gets no name.
fn collect_disputed(
    columns: &[Column],
    parents: &[String],
    origins: &Origins,
    names: &mut BTreeMap<String, Option<String>>,
) {
    let own = || columns.iter().filter_map(|column| Some((column, origins.get(&column.id)?)));
    let renamed = own().filter(|(column, origin)| column.name != origin.name);
    let disputed = BTreeSet::from_iter(renamed.map(|(_, origin)| origin.name.to_lowercase()));
    let given_up = BTreeSet::from_iter(own().flat_map(|(_, origin)| origin.former.keys()));
    let taken = BTreeSet::from_iter(columns.iter().map(|column| &column.name));
    let has_several_messages = BTreeSet::from_iter(own().flat_map(|(_, origin)| origin.numbers.keys())).len() > 1;
    let (mut holders, mut by_former_name) = (BTreeMap::<_, usize>::new(), Vec::new());
    own().flat_map(|(_, origin)| &origin.numbers).for_each(|number| *holders.entry(number).or_default() += 1);
    for (column, origin) in own() {
        collect_disputed(members(&column.kind), &paths(parents, column, origin), origins, names);
        let has_namesake = disputed.contains(&origin.name.to_lowercase());
        let shares_name =
            has_namesake || has_several_messages || !origin.former.is_empty() || given_up.contains(&origin.name);
        for (message, number) in origin.numbers.iter().filter(|number| shares_name || holders[number] > 1) {
            for parent in parents {
                let key = |name| numbered_key(&key_of(parent, name, column, origin), message, *number);
                names
                    .entry(key(&origin.name))
                    .and_modify(|name| *name = None)
                    .or_insert_with(|| Some(column.name.clone()));
                // A rebuild may rightly miss a rename, but must not take the name of another column. A shared column has had no
                // rename: it has the later names as its former ones.
                let end = |name| if origin.is_shared() || taken.contains(name) { "" } else { FORMER };
                by_former_name.extend(origin.former.keys().map(|name| (key(name) + end(name), &column.name)));
            }
        }
        if has_namesake {
            let untyped =
                parents.iter().filter(|_| origin.is_of_json_schema() && column.name != json_name(column, origin));
            let untyped = untyped.map(|parent| untyped_key(parent, &origin.name));
            for key in parents.iter().map(|parent| key(parent, column, origin)).chain(untyped) {
                names.entry(key).and_modify(|name| *name = None).or_insert_with(|| Some(column.name.clone()));
            }
        }
    }
    // The former name of a shared column may be that of another of its messages, so a present name comes first.
    for (key, name) in by_former_name {
        names.entry(key).or_insert_with(|| Some(name.clone()));
    }
}

fn collect_typed(columns: &[Column], parent: &str, origins: &Origins, keys: &mut BTreeSet<u32>) {
    for (column, origin) in columns.iter().filter_map(|column| Some((column, origins.get(&column.id)?))) {
        collect_typed(members(&column.kind), &key(parent, column, origin), origins, keys);
        if origin.is_of_json_schema() && !origin.is_json && !origin.is_branch {
            keys.insert(name_hash(&untyped_key(parent, &origin.name)));
        }
    }
}

/// Leaves out the names that another type of event has: its older records fill that column rightly.
fn collect_renames(columns: &[Column], parents: &[String], origins: &Origins, renames: &mut BTreeMap<String, i32>) {
    let own = || columns.iter().filter_map(|column| Some((column, origins.get(&column.id)?)));
    let mut holders = BTreeMap::<&String, Vec<&Origin>>::new();
    own().for_each(|(_, origin)| holders.entry(&origin.name).or_default().push(origin));
    for (column, origin) in own() {
        collect_renames(members(&column.kind), &paths(parents, column, origin), origins, renames);
        let is_of_same_event =
            |other: &&Origin| other.records == origin.records && other.numbers.keys().eq(origin.numbers.keys());
        let given_up =
            origin.former.iter().filter(|(name, _)| holders.get(name).into_iter().flatten().all(is_of_same_event));
        // A shared column has the present names of other messages among its former ones.
        for (name, until) in given_up.filter(|_| !origin.is_shared()) {
            renames.extend(parents.iter().map(|parent| (key_of(parent, name, column, origin), *until)));
        }
    }
}

/// Returns the columns of the struct within a type.
pub(crate) fn members(kind: &Type) -> &[Column] {
    match kind {
        Type::Struct(columns) => columns,
        Type::List(inner) | Type::Map(_, inner) => members(&inner.kind),
        _ => &[],
    }
}

/// Describes a type by the properties that widening does not change.
fn family(kind: &Type) -> String {
    match kind {
        Type::Int => family(&Type::Long),
        Type::Float => family(&Type::Double),
        Type::Decimal { scale, .. } => format!("decimal({scale})"),
        Type::Struct(_) => "struct".to_owned(),
        Type::List(item) => format!("list({})", family(&item.kind)),
        Type::Map(key, value) => format!("map({}, {})", key.kind, family(&value.kind)),
        primitive => primitive.to_string(),
    }
}
