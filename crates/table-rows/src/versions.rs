//! Applies the renames of the versions that a table has skipped. Their records may lie in a partition that is read later, may be
//! compacted away, or may not exist, and yet they decide which column a field of a later version is.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem::discriminant;

use chronik_schema::{Field, Format, RecordError, Schema, SchemaId, Type};

use crate::evolve::{Source, evolve, optional};
use crate::identity::Compared;
use crate::mapping::{Mapping, Origin};
use crate::record::{Registered, Schemas, Unavailable};
use crate::step::Step;

/// The newest ones count.
pub(crate) const EARLIER_MAX: usize = 64;

/// Beyond this number, a table forgets the places of the schemas that it no longer notes.
const RANKS_MAX: usize = 1024;

/// The name that a version has for each number of each Protobuf message.
type Numbers = HashMap<(String, Option<u32>), String>;

/// As [`evolve`] for a registered schema, after the earlier versions of its subject. Without a rename or a reused number they
/// leave no trace. A version that the table has read counts again, because it may lack a column that came afterwards.
pub(crate) fn evolve_version(
    mapping: &Mapping,
    source: &Source<'_>,
    format: Format,
    schemas: &mut dyn Schemas,
) -> Result<Result<(Mapping, Step), RecordError>, Unavailable> {
    if format == Format::Json || source.unwraps_debezium {
        return Ok(evolve(mapping, source));
    }
    let versions = schemas.versions(source.schema_id)?;
    let mapping = &with_ranks(mapping, &versions, source.schema_id);
    let ranks = schemas.live_versions(source.schema_id)?.into_iter().map(|id| mapping.rank(id)).collect();
    let breaks = if format == Format::Protobuf { schemas.breaks(source.schema_id)? } else { Vec::new() };
    let own = if breaks.is_empty() { None } else { schemas.by_id(SchemaId::Id(source.schema_id))? };
    let breaks = breaks.into_iter().map(|(id, is_of_imports)| (mapping.rank(id), is_of_imports)).collect();
    let schema = own.map(|own| own.schema);
    let (mut compared, schema_id) =
        (Compared { ranks, breaks, schema, ..Compared::default() }, mapping.rank(source.schema_id));
    let mut direct = evolve(mapping, &Source { schema_id, compared: Some(&compared), ..*source });
    if direct.as_ref().is_ok_and(|(evolved, _)| is_known(mapping, evolved)) {
        return Ok(direct);
    }
    let earlier = earlier(mapping, &versions, schema_id, format, schemas)?;
    for version in earlier.iter().filter(|version| format == Format::Protobuf && compared.ranks.contains(&version.id)) {
        let mut numbers = Numbers::new();
        counterpart(&version.schema, source.tree).into_iter().for_each(|tree| note_numbers(&tree, &mut numbers));
        for ((message, number), name) in numbers {
            compared.fields.entry((message, number, name)).or_default().push(version.id);
        }
    }
    let source = &Source { schema_id, compared: Some(&compared), ..*source };
    if !compared.fields.is_empty() {
        direct = evolve(mapping, source);
    }
    let replayed = replay(mapping, &earlier, source).and_then(|replayed| {
        evolve(&replayed, &Source { last_used_column_id: Some(mapping.last_column_id), ..*source }).ok()
    });
    let has_history = |origin: &Origin| {
        origin.is_renumbered
            || origin.reused_from.is_some()
            || !origin.former.is_empty()
            || origin.spans.values().any(|span| span.before.is_some())
    };
    let renames = |(evolved, _): &(Mapping, Step)| evolved.origins.values().any(has_history);
    // The earlier versions may also show that an alias renames nothing.
    let is_disputed = direct.as_ref().is_ok_and(renames);
    Ok(replayed.filter(|replayed| is_disputed || renames(replayed)).map_or(direct, Ok))
}

/// Returns whether the columns show that the table has applied this record or message of the schema before.
fn is_known(before: &Mapping, after: &Mapping) -> bool {
    let is_same = |(before, after): (&Origin, &Origin)| {
        let has_read = |message: &String| {
            before.numbers.contains_key(message) && before.span(message).last == after.span(message).last
        };
        (before.schema, &before.name, &before.former, before.is_renumbered)
            == (after.schema, &after.name, &after.former, after.is_renumbered)
            && after.numbers.keys().all(has_read)
    };
    before.fields == after.fields && before.origins.values().zip(after.origins.values()).all(is_same)
}

/// Gives each of the `versions` up to schema `id` a rank above those before it. A schema keeps its first rank.
fn with_ranks(mapping: &Mapping, versions: &[i32], id: i32) -> Mapping {
    let (mut mapping, mut seen, mut highest) = (mapping.clone(), BTreeSet::new(), 0);
    let count = versions.iter().position(|version| *version == id).map_or(0, |index| index + 1);
    if let Some(ranks) = &mut mapping.ranks {
        for &version in versions[..count].iter().filter(|version| seen.insert(**version)) {
            if version <= highest {
                ranks.entry(version).or_insert(i32::saturating_add(highest, 1));
            }
            highest = highest.max(ranks.get(&version).copied().unwrap_or(version));
        }
        // The schema may be deleted, and registered again as a later version.
        ranks.entry(id).or_insert(id);
        if ranks.len() > RANKS_MAX {
            ranks.retain(|id, rank| id != rank || mapping.schemas.contains_key(id));
        }
    }
    mapping
}

/// Returns those of the `versions` that come before `rank`, oldest first, and each with its rank in the place of its ID.
fn earlier(
    mapping: &Mapping,
    versions: &[i32],
    rank: i32,
    format: Format,
    schemas: &mut dyn Schemas,
) -> Result<Vec<Registered>, Unavailable> {
    // The versions after its own may have lower IDs, and have no ranks yet.
    let is_own = |id: &i32| mapping.ranks.is_some() && mapping.rank(*id) == rank;
    let ranked = versions.iter().take_while(|id| !is_own(id)).map(|id| (mapping.rank(*id), *id));
    let mut found = Vec::new();
    for (&rank, &id) in BTreeMap::from_iter(ranked).range(..rank).rev().take(EARLIER_MAX) {
        let earlier = schemas.by_id(SchemaId::Id(id))?.filter(|earlier| earlier.schema.format() == format);
        found.extend(earlier.map(|earlier| Registered { id: rank, ..earlier }));
    }
    found.reverse();
    Ok(found)
}

/// Returns `None` if none of the versions has the type of `source`.
fn replay(mapping: &Mapping, versions: &[Registered], source: &Source<'_>) -> Option<Mapping> {
    let counterparts =
        versions.iter().filter_map(|version| Some((version.id, counterpart(&version.schema, source.tree)?)));
    let mut trees = Vec::from_iter(counterparts);
    let mut numbers = vec![Numbers::new(); trees.len()];
    trees.iter().zip(&mut numbers).for_each(|((_, tree), numbers)| note_numbers(tree, numbers));
    let mut next = source.tree;
    for (index, (_, tree)) in trees.iter_mut().enumerate().rev() {
        // Before a version without the number, the name was that of another field.
        let had_name = |message: &str, field: &Field| {
            let key = (message.to_owned(), field.number);
            numbers[..index].iter().rev().map_while(|earlier| earlier.get(&key)).any(|name| *name == field.name)
        };
        undo_withdrawn_renames(tree, next, &had_name);
        next = tree;
    }
    let mut replayed = None;
    for (id, tree) in &trees {
        let evolved = evolve(replayed.as_ref().unwrap_or(mapping), &Source { tree, schema_id: *id, ..*source });
        replayed = evolved.ok().map(|(next, _)| next).or(replayed);
    }
    replayed
}

fn note_numbers(kind: &Type, numbers: &mut Numbers) {
    match kind {
        Type::Struct(message) => {
            for field in message.fields.iter().filter(|field| field.number.is_some()) {
                numbers.insert((message.name.clone(), field.number), field.name.clone());
                note_numbers(&field.kind, numbers);
            }
        }
        Type::Union(branches) => branches.iter().for_each(|branch| note_numbers(&branch.kind, numbers)),
        Type::List(inner) | Type::Map(_, inner) => note_numbers(inner, numbers),
        _ => {}
    }
}

/// Undoes the renames that the `next` version takes back, because its consumers read the earlier records by the old name. In Avro
/// it has that name and not the new one. In Protobuf it gives the number a name that this had in an earlier version.
fn undo_withdrawn_renames(kind: &mut Type, next: &Type, had_name: &dyn Fn(&str, &Field) -> bool) {
    let (message, fields, next_fields) = match (kind, next) {
        (Type::Struct(own), Type::Struct(next)) => (own.name.as_str(), &mut own.fields, &next.fields),
        (Type::Union(own), Type::Union(next)) => ("", own, next),
        (Type::List(own), Type::List(next)) | (Type::Map(_, own), Type::Map(_, next)) => {
            return undo_withdrawn_renames(own, next, had_name);
        }
        _ => return,
    };
    let names = next_fields.iter().flat_map(|field| field.aliases.iter().map(move |alias| (alias, field)));
    let by_name = HashMap::<_, _>::from_iter(names.chain(next_fields.iter().map(|field| (&field.name, field))));
    let by_number = HashMap::<_, _>::from_iter(next_fields.iter().filter_map(|field| Some((field.number?, field))));
    let own_names = BTreeSet::from_iter(fields.iter().map(|field| field.name.clone()));
    let mut restored_names = BTreeSet::new();
    for field in fields {
        let successor = field.number.map_or_else(|| by_name.get(&field.name), |number| by_number.get(&number));
        let old = match successor {
            Some(successor) => Some(successor).filter(|successor| had_name(message, successor)),
            None => field.aliases.iter().find_map(|alias| by_name.get(alias).filter(|other| other.name == *alias)),
        };
        if let Some(old) = old.filter(|old| !own_names.contains(&old.name)) {
            field.aliases.retain(|alias| *alias != old.name);
            // Two fields may have one alias. A second field of that name would get a column that takes the records of the first.
            if restored_names.insert(&old.name) {
                field.name.clone_from(&old.name);
            }
        }
        if let Some(successor) = successor {
            undo_withdrawn_renames(&mut field.kind, &successor.kind, had_name);
        }
    }
}

/// Returns the type in an earlier version that has become `own`: the same record or message, or a union, list or map too.
fn counterpart(schema: &Schema, own: &Type) -> Option<Type> {
    let own = without_null(own);
    let message = if let Type::Struct(own) = own { schema.message_named(&own.name)? } else { 0 };
    schema.tree(message).ok().filter(|tree| match (without_null(tree), own) {
        (Type::Struct(other), Type::Struct(own)) => other.name == own.name || own.aliases.contains(&other.name),
        (other, own) => discriminant(other) == discriminant(own),
    })
}

pub(crate) fn without_null(kind: &Type) -> &Type {
    optional(kind).map_or(kind, |(_, inner)| inner)
}
