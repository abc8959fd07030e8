//! Applies the renames of the versions that a table has skipped. Their records may lie in a partition that is read later, may be
//! compacted away, or may not exist, and yet they decide which column a field of a later version is.

use std::collections::BTreeSet;

use chronik_schema::{Format, RecordError, SchemaId, Type};

use crate::evolve::{Source, evolve};
use crate::mapping::Mapping;
use crate::record::{Registered, Schemas, Unavailable};
use crate::step::Step;

/// The newest ones count.
const SKIPPED_MAX: usize = 64;

/// Returns the versions of a subject before schema `id`, oldest first, unless the table knows that or a later one. A version that
/// it has read counts again, because it may lack a column that came afterwards.
pub(crate) fn skipped(
    mapping: &Mapping,
    id: i32,
    format: Format,
    schemas: &mut dyn Schemas,
) -> Result<Vec<Registered>, Unavailable> {
    let known =
        BTreeSet::from_iter(mapping.noted_schema_ids().filter(|noted| *noted != id).chain(mapping.schema_ids()));
    if format == Format::Json || known.contains(&id) {
        return Ok(Vec::new());
    }
    let (versions, mut found) = (BTreeSet::from_iter(schemas.versions(id)?), Vec::new());
    if versions.range(id..).any(|version| known.contains(version)) {
        return Ok(found);
    }
    for &version in versions.range(..id).rev().take(SKIPPED_MAX) {
        found.extend(schemas.by_id(SchemaId::Id(version))?.filter(|earlier| earlier.schema.format() == format));
    }
    found.reverse();
    Ok(found)
}

/// As [`evolve`], after the `skipped` versions. Without a rename or a reused number they leave no trace.
pub(crate) fn evolve_after(
    mapping: &Mapping,
    skipped: &[Registered],
    source: &Source<'_>,
) -> Result<(Mapping, Step), RecordError> {
    let replayed = replay(mapping, skipped, source).and_then(|replayed| {
        evolve(&replayed, &Source { last_used_column_id: Some(mapping.last_column_id), ..*source }).ok()
    });
    let has_renames = |(evolved, _): &(Mapping, Step)| {
        evolved.origins.values().any(|origin| origin.is_renumbered || !origin.former.is_empty())
    };
    replayed.filter(has_renames).map_or_else(|| evolve(mapping, source), Ok)
}

/// Returns `None` if none of the versions has the record or message of `source`.
fn replay(mapping: &Mapping, skipped: &[Registered], source: &Source<'_>) -> Option<Mapping> {
    let Type::Struct(own) = source.tree else { return None };
    let is_same = |tree: &Type| matches!(tree, Type::Struct(other) if other.name == own.name || own.aliases.contains(&other.name));
    let mut replayed = None;
    for Registered { id, schema } in skipped {
        if let Some(tree) =
            schema.message_named(&own.name).and_then(|message| schema.tree(message).ok()).filter(is_same)
            && let Ok((next, _)) =
                evolve(replayed.as_ref().unwrap_or(mapping), &Source { tree: &tree, schema_id: *id, ..*source })
        {
            replayed = Some(next);
        }
    }
    replayed
}
