//! Keeps filling the columns of the properties that a JSON Schema has dropped. JSON without a schema ID is typed by the latest
//! version, although its producer may have an earlier one.

use std::collections::BTreeSet;

use chronik_iceberg::Field as Column;
use chronik_schema::{Field, Format, Primitive, SchemaId, Type};

use crate::evolve::{can_hold, optional};
use crate::inherited::members;
use crate::mapping::{Mapping, name_hash};
use crate::record::{Schemas, Unavailable};
use crate::versions::{EARLIER_MAX, without_null};

/// The properties that only earlier versions have, and that have no column.
pub(crate) struct Retired {
    /// Hashed.
    pub(crate) names: BTreeSet<u32>,
    /// The latest version with all of them.
    pub(crate) tree: Type,
}

/// The names of properties whose values the latest version may not type as their producers meant.
#[derive(Default)]
pub(crate) struct Doubts {
    /// They are dropped, and a later property has their type, as after a rename.
    pub(crate) replaced: BTreeSet<String>,
    /// An earlier version has given the same JSON another meaning.
    pub(crate) reinterpreted: BTreeSet<String>,
}

/// Returns the `tree` of the version `id`, with those properties of the earlier versions that have a column or [need one](Mapping::inherited_properties).
/// `doubts` gets the properties whose columns have to be reported.
pub(crate) fn with_retired(
    tree: Type,
    id: i32,
    mapping: &Mapping,
    schemas: &mut dyn Schemas,
    doubts: &mut Doubts,
) -> Result<(Type, Option<Retired>), Unavailable> {
    let (used, found) = with_earlier(tree.clone(), id, mapping, schemas)?;
    doubts.replaced.extend(found.doubts.replaced);
    doubts.reinterpreted.extend(found.doubts.reinterpreted);
    let names = found.unused;
    if names.is_empty() {
        return Ok((used, None));
    }
    let all = Mapping { inherited_properties: &mapping.inherited_properties | &names, ..mapping.clone() };
    Ok((used, Some(Retired { names, tree: with_earlier(tree, id, &all, schemas)?.0 })))
}

/// The properties that only earlier versions have.
#[derive(Default)]
struct Dropped {
    /// The hashed names of those that the tree leaves out.
    unused: BTreeSet<u32>,
    doubts: Doubts,
}

fn with_earlier(
    mut tree: Type,
    id: i32,
    mapping: &Mapping,
    schemas: &mut dyn Schemas,
) -> Result<(Type, Dropped), Unavailable> {
    let mut dropped = Dropped::default();
    let earlier = Vec::from_iter(schemas.live_versions(id)?.into_iter().take_while(|version| *version != id));
    for version in earlier.into_iter().rev().take(EARLIER_MAX) {
        let found = schemas.by_id(SchemaId::Id(version))?.filter(|found| found.schema.format() == Format::Json);
        if let Some(Ok(earlier)) = found.map(|found| found.schema.tree(0)) {
            add(&mut tree, &earlier, &mapping.fields, mapping, &mut dropped);
        }
    }
    Ok((tree, dropped))
}

/// `columns` are those of the first struct within the types.
fn add(kind: &mut Type, earlier: &Type, columns: &[Column], mapping: &Mapping, dropped: &mut Dropped) {
    let branch = optional(kind).map(|(position, _)| position);
    match (kind, optional(earlier).map_or(earlier, |(_, inner)| inner)) {
        (Type::Union(branches), earlier) => {
            branch
                .into_iter()
                .for_each(|position| add(&mut branches[position].kind, earlier, columns, mapping, dropped));
        }
        (Type::List(own), Type::List(earlier)) | (Type::Map(_, own), Type::Map(_, earlier)) => {
            add(own, earlier, columns, mapping, dropped);
        }
        (kind @ Type::Struct(_), Type::Struct(earlier)) => {
            let Type::Struct(own) = kind else { return };
            let mut fields = own.fields.clone();
            for field in &earlier.fields {
                let is_its = |column: &&Column| {
                    mapping.origins.get(&column.id).is_some_and(|origin| origin.name == field.name)
                        && can_hold(&column.kind, &field.kind)
                };
                let column = columns.iter().find(is_its);
                if own.position(&field.name).is_some_and(|at| reinterprets(&own.fields[at].kind, &field.kind)) {
                    dropped.doubts.reinterpreted.insert(field.name.clone());
                }
                match own.position(&field.name) {
                    Some(at) => add(
                        &mut fields[at].kind,
                        &field.kind,
                        column.map_or(&[], |it| members(&it.kind)),
                        mapping,
                        dropped,
                    ),
                    None if column.is_some() || mapping.inherited_properties.contains(&name_hash(&field.name)) => {
                        let follows =
                            |later: &Field| later.kind == field.kind && earlier.position(&later.name).is_none();
                        dropped.doubts.replaced.extend(own.fields.iter().any(follows).then(|| field.name.clone()));
                        fields.push(field.clone());
                    }
                    None => _ = dropped.unused.insert(name_hash(&field.name)),
                }
            }
            if own.meaning.is_none() {
                *kind = Type::of_fields(&own.name, fields, None);
            }
        }
        _ => {}
    }
}

/// Returns whether a type reads the numbers or strings of an `earlier` one with another unit, scale or encoding.
fn reinterprets(kind: &Type, earlier: &Type) -> bool {
    match (without_null(kind), without_null(earlier)) {
        (Type::List(own), Type::List(earlier)) | (Type::Map(_, own), Type::Map(_, earlier)) => {
            reinterprets(own, earlier)
        }
        (Type::Primitive(own), Type::Primitive(earlier)) => match (own, earlier) {
            (Primitive::Time { unit_nanos: own, .. }, Primitive::Time { unit_nanos: earlier, .. }) => own != earlier,
            (Primitive::Decimal { scale: own, .. }, Primitive::Decimal { scale: earlier, .. }) => own != earlier,
            (Primitive::Decimal { .. }, Primitive::Bytes | Primitive::String)
            | (Primitive::Bytes, Primitive::String) => true,
            _ => false,
        },
        _ => false,
    }
}
