//! Follows each field through the versions of its schema, and notes where the columns depart from that.
//!
//! [`evolve`] chooses a column from what the table has read so far, and cannot take the choice back. This check knows nothing of
//! its rules. It reads the versions in their order, so its verdict does not depend on the order of the records.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use chronik_schema::{Field, Format, Schema, SchemaId, Type};

use crate::evolve::{Source, evolve, optional};
use crate::identity::{aliases, is_numbered_by_position};
use crate::layout::ROOT_ID;
use crate::mapping::Mapping;
use crate::record::{Schemas, Unavailable};
use crate::step::{Step, plan_bytes};
use crate::versions::{EARLIER_MAX, without_null};

/// For the types of the versions before a schema, and for those after it.
const SIDE_BYTES_MAX: usize = 8 << 20;

/// The columns that depart from the fields.
#[derive(Default)]
struct Departures {
    /// Pairs of columns with the values of one field.
    split: BTreeSet<(i32, i32)>,
    /// Columns with the values of two fields.
    mixed: BTreeSet<i32>,
}

/// A version near the schema that is checked.
struct Neighbour {
    id: i32,
    rank: i32,
    /// The table has its records.
    is_read: bool,
    whole: Field,
}

/// A version, on its way through the [`Lines`].
struct Version<'a> {
    rank: i32,
    /// Kafka Connect has numbered the Protobuf fields by their position.
    has_database_columns: bool,
    departures: &'a mut Departures,
}

/// The fields that the versions have had at one place of the value.
#[derive(Default)]
struct Lines<'a> {
    lines: Vec<Line<'a>>,
    /// The fields of the last version with this place, and its rank.
    last: (&'a [Field], i32),
    /// Two versions have shown that a converter numbers the fields by position.
    has_shifted: bool,
    /// The line that has had each name last. An alias that no version has had as a name has the rank 0.
    holders: HashMap<&'a str, Claim>,
    /// The family of the line that has filled each column last.
    families: HashMap<i32, usize>,
}

/// One field under all its names.
struct Line<'a> {
    /// As its last version has it, with that version's rank.
    last: (&'a Field, i32),
    /// The index of the line from which this one has branched, as when two fields have one alias, or its own.
    family: usize,
    /// It has had the name of another. Otherwise a shared column comes from a rename in a version that is deleted now.
    has_taken_name: bool,
    /// The last column with its values, and the rank of the first version that has any.
    column: Option<(i32, i32)>,
    members: Lines<'a>,
}

/// A reason for a field to continue a line. The greater is the stronger.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    /// The last version in which the line has had the name.
    rank: i32,
    /// The field has the name as an alias, or has its Protobuf number.
    is_rename: bool,
    line: usize,
}

/// Notes the first record of a schema's `message`, and marks the columns that split or mix the fields of the schemas read so far.
/// The table had the mapping `before` until this record.
pub(crate) fn check_columns(
    mapping: &mut Mapping,
    before: &Mapping,
    source: &Source<'_>,
    (format, message): (Format, usize),
    schemas: &mut dyn Schemas,
) -> Result<(), Unavailable> {
    if format == Format::Json || source.unwraps_debezium || !mapping.note_read(source.schema_id, message) {
        return Ok(());
    }
    let mut versions = neighbours(mapping, source, format, schemas)?;
    let has_breaks = schemas.breaks(source.schema_id)?.iter().any(|(_, is_of_imports)| !is_of_imports);
    compare(mapping, before, source, &versions, |version| version.rank);
    // The later records of those schemas go by the new plans.
    if mapping.origins.values().any(|origin| origin.is_renumbered) {
        compare(mapping, &mapping.clone(), source, &versions, |version| version.rank);
    }
    // A version that was deleted and registered again may have records from its earlier place, which its ID still shows.
    if has_breaks && !versions.is_sorted_by_key(|version| version.id) {
        versions.sort_by_key(|version| version.id);
        compare(mapping, before, source, &versions, |version| version.id);
    }
    Ok(())
}

/// Marks the columns that depart from the fields of the `versions`, which are sorted by `place`.
fn compare(
    mapping: &mut Mapping,
    before: &Mapping,
    source: &Source<'_>,
    versions: &[Neighbour],
    place: fn(&Neighbour) -> i32,
) {
    let (mut lines, mut departures) = (Lines::default(), Departures::default());
    for neighbour @ Neighbour { id, rank, is_read, whole } in versions {
        // The plan of a schema shows where its rows are. Shifted Protobuf numbers can change it with this very record.
        let is_earlier = *id != source.schema_id;
        let source = Source { tree: &whole.kind, schema_id: *rank, ..*source };
        let plan = |of: &Mapping| evolve(of, &source).ok();
        let earlier =
            || is_earlier.then(|| plan(before)).flatten().filter(|(it, _)| it.last_column_id == before.last_column_id);
        let step = is_read.then(|| earlier().or_else(|| plan(mapping))).flatten().map(|(_, step)| step);
        let (rank, has_database_columns) = (place(neighbour), source.has_database_columns);
        let mut version = Version { rank, has_database_columns, departures: &mut departures };
        lines.advance(std::slice::from_ref(whole), false, &|_| step.as_ref(), &mut version);
    }
    departures.mark(mapping);
}

/// Returns the versions around a schema in their order. They are those of
/// its subject up to the last with records, and the other schemas with records of its type, which may be deleted versions.
fn neighbours(
    mapping: &Mapping,
    source: &Source<'_>,
    format: Format,
    schemas: &mut dyn Schemas,
) -> Result<Vec<Neighbour>, Unavailable> {
    let (versions, read) = (schemas.versions(source.schema_id)?, BTreeSet::from_iter(mapping.read_schema_ids()));
    let end = versions.iter().rposition(|version| read.contains(version)).map_or(0, |index| index + 1);
    let all =
        Vec::from_iter(BTreeSet::from_iter(versions[..end].iter().chain(&read).map(|id| (mapping.rank(*id), *id))));
    let (before, after) = all.split_at(all.partition_point(|(rank, _)| *rank < mapping.rank(source.schema_id)));
    let mut found = BTreeMap::new();
    for side in [Vec::from_iter(before.iter().rev()), Vec::from_iter(after)] {
        let (mut count, mut bytes) = (0, 0);
        for &(rank, id) in side {
            let other = schemas.by_id(SchemaId::Id(id))?.filter(|other| other.schema.format() == format);
            let typed = other.and_then(|other| {
                let message = message_like(&other.schema, source.tree)?;
                Some((message, other.schema.tree(message).ok()?))
            });
            let is_related = |(_, tree): &(usize, Type)| versions.contains(&id) || are_one_type(tree, source.tree);
            let Some((message, tree)) = typed.filter(is_related) else { continue };
            (count, bytes) = (count + 1, bytes + plan_bytes(&tree));
            found.insert(
                (rank, id),
                Neighbour { id, rank, is_read: mapping.has_read(id, message), whole: as_field(tree) },
            );
            if count > EARLIER_MAX || bytes > SIDE_BYTES_MAX {
                break;
            }
        }
    }
    Ok(found.into_values().collect())
}

/// Returns the index of the Protobuf message that is `own` in another schema. An Avro schema has only one.
fn message_like(schema: &Schema, own: &Type) -> Option<usize> {
    match own {
        Type::Struct(own) if schema.format() == Format::Protobuf => schema.message_named(&own.name),
        _ => Some(0),
    }
}

/// Returns the full name and the aliases of a record or message.
fn names(tree: &Type) -> (&str, &[String]) {
    match without_null(tree) {
        Type::Struct(record) => (&record.name, &record.aliases),
        _ => ("", &[]),
    }
}

fn are_one_type(one: &Type, other: &Type) -> bool {
    let ((one, of_one), (other, of_other)) = (names(one), names(other));
    one == other || of_one.iter().any(|alias| alias == other) || of_other.iter().any(|alias| alias == one)
}

/// Names a whole value, so that each type of event has a line. A consumer finds a record by its name without the namespace.
fn as_field(tree: Type) -> Field {
    let simple = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let (name, aliases) = names(&tree);
    Field { name: simple(name), aliases: aliases.iter().map(|alias| simple(alias)).collect(), number: None, kind: tree }
}

/// Returns whether a converter has numbered two versions by position: several names have moved, and have kept their order.
fn is_shift(before: &[Field], after: &[Field]) -> bool {
    let has_no_gap = |fields: &[Field]| (1..).zip(fields).all(|(number, field)| field.number == Some(number));
    let numbers = HashMap::<_, _>::from_iter(before.iter().map(|field| (&field.name, field.number)));
    let kept = Vec::from_iter(after.iter().filter_map(|field| Some((*numbers.get(&field.name)?, field.number))));
    has_no_gap(before)
        && has_no_gap(after)
        && kept.is_sorted()
        && kept.iter().filter(|(old, new)| old != new).count() > 1
}

impl<'a> Lines<'a> {
    /// Takes the next version of the type at this place. It has a `step` if the table has its records.
    fn descend(&mut self, kind: &'a Type, step: Option<&Step>, version: &mut Version<'_>) {
        let child = |position| step.map(|step| step.child(position));
        if let Some((position, inner)) = optional(kind) {
            return self.descend(inner, child(position), version);
        }
        match kind {
            Type::Struct(record) => {
                self.has_shifted |= is_shift(self.last.0, &record.fields);
                let is_by_position =
                    self.has_shifted || version.has_database_columns || is_numbered_by_position(&record.name);
                self.advance(&record.fields, !is_by_position, &child, version);
            }
            Type::Union(branches) => self.advance(branches, false, &child, version),
            Type::List(item) => self.descend(item, child(0), version),
            Type::Map(_, value) => self.descend(value, child(1), version),
            _ => {}
        }
    }

    fn advance<'s>(
        &mut self,
        fields: &'a [Field],
        numbers_identify: bool,
        step_at: &dyn Fn(usize) -> Option<&'s Step>,
        version: &mut Version<'_>,
    ) {
        let present = self.lines.iter().enumerate().filter(|(_, line)| numbers_identify && line.last.1 == self.last.1);
        let by_number = HashMap::from_iter(present.filter_map(|(index, line)| Some((line.last.0.number?, index))));
        let claims = Vec::from_iter(fields.iter().map(|field| self.claims(field, &by_number)));
        let mut strongest =
            Vec::from_iter((0..).zip(&claims).flat_map(|(at, own)| own.iter().map(move |it| (*it, at))));
        strongest.sort_unstable();
        let heirs = HashMap::<_, usize>::from_iter(strongest.into_iter().map(|(claim, at)| (claim.line, at)));
        // A line changes only after all have branched from it.
        let continued = Vec::from_iter(fields.iter().zip(claims).enumerate().map(|(position, (field, mut claims))| {
            // A name whose field lives on under another names a new field.
            claims.retain(|claim| claim.is_rename || heirs[&claim.line] == position);
            let columns = Vec::from_iter(claims.iter().filter_map(|claim| {
                let is_shared = |(_, first): &(i32, i32)| heirs[&claim.line] == position || *first <= claim.rank;
                self.lines[claim.line].column.filter(is_shared)
            }));
            match claims.first() {
                Some(claim) if heirs[&claim.line] == position => (claim.line, columns),
                claim => (self.add(field, claim), columns),
            }
        }));
        for (position, (field, (index, columns))) in fields.iter().zip(continued).enumerate() {
            let mut held = aliases(field).chain([&field.name]).filter_map(|name| self.holders.get(name.as_str()));
            let takes_name = held.any(|held| self.lines[held.line].family != self.lines[index].family);
            let (line, step) = (&mut self.lines[index], step_at(position));
            line.has_taken_name |= takes_name;
            self.families.extend(columns.iter().map(|(id, _)| (*id, line.family)));
            let filled = step.map(Step::column).filter(|id| *id != ROOT_ID);
            if let Some(id) = filled
                && self.families.insert(id, line.family).is_some_and(|family| family != line.family)
                && line.has_taken_name
            {
                version.departures.mixed.insert(id);
            }
            let columns = columns.into_iter().chain(filled.map(|id| (id, version.rank)));
            line.column = columns.reduce(|(earlier, first), (id, rank)| {
                version.departures.split.extend((id != earlier).then_some((id, earlier)));
                (id, first.min(rank))
            });
            line.last = (field, version.rank);
            line.members.descend(&field.kind, step, version);
            self.holders.insert(&field.name, Claim { rank: version.rank, is_rename: false, line: index });
            for alias in aliases(field) {
                self.holders.entry(alias).or_insert(Claim { rank: 0, is_rename: false, line: index });
            }
        }
        self.last = (fields, version.rank);
    }

    /// Returns the lines that a field may continue, the latest first.
    fn claims(&self, field: &Field, by_number: &HashMap<u32, usize>) -> Vec<Claim> {
        // A Protobuf field that has both another number and another name than a line had last is not that one.
        let may_return = |claim: &Claim| {
            let (last, _) = self.lines[claim.line].last;
            last.number == field.number || last.name == field.name
        };
        let by_name = self.holders.get(field.name.as_str()).copied().filter(may_return);
        if let Some(&line) = field.number.and_then(|number| by_number.get(&number)) {
            return vec![Claim { rank: self.last.1, is_rename: self.lines[line].last.0.name != field.name, line }];
        }
        let renames =
            Vec::from_iter(aliases(field).filter_map(|alias| Some((alias, *self.holders.get(alias.as_str())?))));
        // A field keeps its aliases. They say nothing of a field that has taken such a name since.
        let is_kept = |alias: &String, of_alias: Claim| {
            let others = renames.iter().map(|(_, claim)| *claim).chain(by_name);
            let mut others = others.filter(|other| other.line != of_alias.line && other.rank >= of_alias.rank);
            others.any(|other| aliases(self.lines[other.line].last.0).any(|earlier| earlier == alias))
        };
        let renames = renames.iter().filter(|(alias, claim)| !is_kept(alias, *claim));
        let mut claims = Vec::from_iter(renames.map(|(_, claim)| Claim { is_rename: true, ..*claim }));
        // A field that is renamed to the name of an earlier one is not that one.
        claims.extend(by_name.filter(|by_name| claims.iter().all(|rename| rename.rank < by_name.rank)));
        claims.sort_unstable_by(|one, other| other.cmp(one));
        claims
    }

    /// Returns the index of a new line, which branches from another if the field has a `claim`.
    fn add(&mut self, field: &'a Field, claim: Option<&Claim>) -> usize {
        let family = claim.map_or(self.lines.len(), |claim| self.lines[claim.line].family);
        self.lines.push(Line {
            last: (field, 0),
            family,
            has_taken_name: false,
            column: None,
            members: Lines::default(),
        });
        self.lines.len() - 1
    }
}

impl Departures {
    /// A column without an origin is one that another program has dropped.
    fn mark(self, mapping: &mut Mapping) {
        // Any rank above the lowest says that the table has records from before and after the reuse.
        let rank = mapping.read_schema_ids().map(|id| mapping.rank(id).saturating_add(1)).min();
        let origins = &mut mapping.origins;
        for id in self.mixed {
            origins.entry(id).and_modify(|origin| origin.reused_from = rank);
        }
        for (id, other) in self.split {
            let (Some(own), Some(theirs)) = (origins.get(&id), origins.get(&other)) else { continue };
            let (id, other) = match (own.split_from, theirs.split_from) {
                (own, theirs) if own == Some(other) || theirs == Some(id) => continue,
                (Some(_), _) => (other, id),
                (None, _) => (id, other),
            };
            origins.entry(id).and_modify(|origin| _ = origin.split_from.get_or_insert(other));
        }
    }
}
