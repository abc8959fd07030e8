//! Decides which column of a struct a field is, and what the column is called.
//!
//! The partitions of a topic are read in any order, so a record of an older schema can come after one of a newer.
//!
//! **The records of one schema always go to the same columns, whichever schemas come in between.** A name is therefore held by its
//! columns in turn: each has it for the schema IDs below its entry in [`Origin::former`], and the last may have it still. Every use
//! of a column leaves such an entry or the present name, and a column gets a name only after all others that have had it.
//!
//! There is one exception. Once the numbers of a Protobuf message have shifted, its renames are in doubt, and a column that has the
//! field's own name comes first. A former name of two columns counts for neither.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use chronik_iceberg::{Field as Column, Type as ColumnType};
use chronik_schema::{Field, Schema};

use crate::mapping::{Origin, Origins};
use crate::span::Span;

/// The names of Iceberg's metadata columns. Spark and Trino refuse to read a column that has one, and PyIceberg one with a name of Arrow's.
const RESERVED: [&str; 14] = [
    "_file",
    "_pos",
    "_deleted",
    "_spec_id",
    "_partition",
    "_row_id",
    "_last_updated_sequence_number",
    "_change_type",
    "_change_ordinal",
    "_commit_snapshot_id",
    "__filename",
    "__fragment_index",
    "__batch_index",
    "__last_in_fragment",
];

/// The aliases of one field that count.
const ALIASES_MAX: usize = 16;
/// The entry of [`Origin::records`] for all records that are not the first one, and so have no part in its renames.
const OTHER_RECORDS: u32 = 0;

/// The struct that has a field.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) schema_id: i32,
    /// The name of the Protobuf message or the Avro record, if the columns note it.
    pub(crate) message: Option<&'a str>,
    /// The former names of that record.
    pub(crate) aliases: &'a [String],
    /// Only the name identifies a field of the message.
    pub(crate) is_renumbered: bool,
    /// `None` where numbers identify no fields.
    pub(crate) compared: Option<&'a Compared>,
}

/// The versions of a schema's subject that are not deleted. The registry has compared only those.
#[derive(Default)]
pub(crate) struct Compared {
    pub(crate) ranks: BTreeSet<i32>,
    /// The ranks of the [breaks](crate::Schemas::breaks). A number may have been dropped before each.
    pub(crate) breaks: Vec<(i32, bool)>,
    /// Tells the imported messages from its own. Only set if there are breaks.
    pub(crate) schema: Option<Arc<Schema>>,
    /// Each message, number and name in the earlier ones, with their ranks. Empty until a schema turns out to change the columns.
    pub(crate) fields: HashMap<(String, Option<u32>, String), Vec<i32>>,
}

/// The reasons to take a field for the origin of a column, in the order in which the field prefers its columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    /// Several columns have a number that was dropped and used again. The name at the time of the schema tells them apart.
    NumberAndFormerName(i32),
    NumberAndName,
    Number,
    /// The column had this name at the time of the schema, and until this schema ID. A newer field may have it now.
    NameAtTheTime(i32),
    Name,
    Alias,
    FormerName,
}

/// The names that the columns of a struct have, in lower case: most engines ignore case.
pub(crate) struct Names(HashSet<String>);

/// The origins of the other columns of a struct that hold the same types as one column.
#[derive(Default)]
pub(crate) struct Rivals<'a>(pub(crate) Vec<&'a Origin>);

impl Evidence {
    /// A column that two fields of a schema want goes to the higher rank, so to the later of its names.
    fn rank(self) -> (u8, i32) {
        match self {
            Self::NumberAndFormerName(_) | Self::NumberAndName | Self::Number => (4, 0),
            Self::Name => (3, 0),
            Self::NameAtTheTime(until) => (2, until),
            Self::Alias => (1, 0),
            Self::FormerName => (0, 0),
        }
    }
}

impl Rivals<'_> {
    fn have_now(&self, name: &str) -> bool {
        self.0.iter().any(|rival| rival.name == name)
    }

    /// Returns the schema ID from which on none of them has `name` as a former name.
    fn had_until(&self, name: &str) -> Option<i32> {
        self.0.iter().filter_map(|rival| rival.former.get(name).copied()).max()
    }

    /// Returns whether one of them has had `name` after the schema ID `until`.
    fn follow(&self, name: &str, until: i32) -> bool {
        self.have_now(name) || self.had_until(name).is_some_and(|theirs| theirs > until)
    }

    /// Returns whether a former name was never the column's: only earlier schemas have filled another column of that name.
    /// Versions up to 0.16 noted an alias also if it had renamed nothing.
    pub(crate) fn disprove(&self, name: &str, until: i32) -> bool {
        self.0.iter().any(|rival| rival.name == name && rival.schema < until)
    }
}

impl Scope<'_> {
    pub(crate) fn evidence(self, field: &Field, origin: &Origin, rivals: &Rivals<'_>) -> Option<Evidence> {
        let (has_number, former) = (self.has_number(field, origin), origin.former.get(&field.name).copied());
        if field.number.is_some() && (self.is_renumbered || self.message.is_none_or(is_numbered_by_position)) {
            let evidence = if has_number == Some(true) { Evidence::Number } else { Evidence::Name };
            // The column was renamed before the numbers shifted, or by an earlier version of the node.
            let had_name = former.is_some_and(|until| {
                if self.is_renumbered {
                    self.schema_id < until && !rivals.have_now(&origin.name) && rivals.had_until(&field.name).is_none()
                } else {
                    has_number == Some(true)
                }
            });
            return (origin.name == field.name).then_some(evidence).or(had_name.then_some(Evidence::FormerName));
        }
        if let Some((has_number, message)) = has_number.zip(self.message) {
            let is_within = origin.span(message).contains(self.schema_id);
            // The former names of a shared column may be those of another message.
            return match former.filter(|until| self.schema_id < *until && (is_within || !origin.is_shared())) {
                _ if !has_number => None,
                Some(until) => Some(Evidence::NumberAndFormerName(until)),
                None if origin.name == field.name => Some(Evidence::NumberAndName),
                None => (is_within && self.was_compared_with(field, origin)).then_some(Evidence::Number),
            };
        }
        // A rename speaks only for its own record or message: other types of event in the topic may have a field of that name.
        let is_stranger = || {
            (!origin.numbers.is_empty() || origin.records.last() > Some(&OTHER_RECORDS))
                && self.record_names(field).is_disjoint(&origin.records)
        };
        let is_shared = || {
            self.message.is_some()
                && !(origin.numbers.is_empty() && origin.records.is_subset(&self.record_names(field)))
        };
        match former {
            _ if origin.name == field.name => Some(Evidence::Name),
            Some(_) if is_stranger() => None,
            Some(until) if self.schema_id < until => Some(Evidence::NameAtTheTime(until)),
            Some(until) if rivals.follow(&field.name, until) => None,
            // A schema after the rename that has the former name means another field by it.
            _ if self.schema_id < origin.schema || is_shared() => None,
            _ => aliases(field).any(|alias| *alias == origin.name).then_some(Evidence::Alias),
        }
    }

    /// Returns whether a field that gets a new column may be the one that has filled another, which it cannot continue.
    pub(crate) fn may_continue(self, field: &Field, origin: &Origin) -> bool {
        let numbers_identify = |message: &str| !self.is_renumbered && !is_numbered_by_position(message);
        origin.name == field.name
            || aliases(field).any(|alias| *alias == origin.name)
            // A later version of the column's own record has the former name after a rollback.
            || origin.former.get(&field.name).is_some_and(|until| self.schema_id < *until || self.has_filled(field, origin))
            || (self.message.is_some_and(numbers_identify) && self.follows_on_number(field, origin))
    }

    /// Returns whether a field names `other` by an alias that has come too late for a rename: the field has its `own` column.
    pub(crate) fn has_late_alias(self, field: &Field, own: &Origin, other: &Origin) -> bool {
        other.name != own.name
            && !own.former.contains_key(&other.name)
            && aliases(field).any(|alias| *alias == other.name)
            && self.has_filled(field, other)
    }

    /// Returns whether the record that has a field without a number has filled the column.
    fn has_filled(self, field: &Field, origin: &Origin) -> bool {
        !self.record_names(field).is_disjoint(&origin.records)
    }

    /// Returns whether a field has the number of a column, and no version between them is known to lack it.
    pub(crate) fn follows_on_number(self, field: &Field, origin: &Origin) -> bool {
        self.has_number(field, origin) == Some(true)
            && self.message.is_some_and(|message| origin.span(message).reaches(self.schema_id))
    }

    /// An equal number proves a rename only between versions that the registry has compared.
    fn was_compared_with(self, field: &Field, origin: &Origin) -> bool {
        let message = self.message.unwrap_or_default();
        self.compared.is_none_or(|Compared { ranks, breaks, schema, fields }| {
            let earlier = fields.get(&(message.to_owned(), field.number, origin.name.clone()));
            let mut with_its_name = earlier.into_iter().flatten().copied().chain([origin.span(message).last]);
            let is_unbroken = |rank: i32| {
                let (low, high) = (rank.min(self.schema_id), rank.max(self.schema_id));
                let is_own = || schema.as_ref().is_some_and(|schema| schema.declares_message(message));
                breaks.iter().all(|&(at, is_of_imports)| at <= low || at > high || (is_of_imports && is_own()))
            };
            ranks.contains(&self.schema_id) && with_its_name.any(|rank| ranks.contains(&rank) && is_unbroken(rank))
        })
    }

    /// Returns whether the columns show that the numbers of the message have shifted: a name that two schemas have is no rename.
    /// A name that was given up in a rename and used again later shows nothing.
    pub(crate) fn shows_renumbering(self, fields: &[Field], origins: &[&Origin]) -> bool {
        let was_renamed_before = |field: &Field, successor: &Origin| {
            let own = origins.iter().filter(|origin| self.has_number(field, origin) == Some(true));
            own.filter_map(|origin| origin.former.get(&field.name))
                .any(|until| self.schema_id < *until && *until < successor.schema)
        };
        origins.iter().any(|origin| {
            let has_moved = |field: &Field| {
                field.name == origin.name
                    && self.has_number(field, origin) == Some(false)
                    && !was_renamed_before(field, origin)
            };
            origin.is_renumbered || (!origin.numbers.is_empty() && fields.iter().any(has_moved))
        })
    }

    /// Returns whether the move of a column's name to another number may as well be a rename, whose old name a new field has taken.
    /// One of the two versions then has a further name and a further number; their IDs do not tell which is the later.
    pub(crate) fn may_be_rename(self, origin: &Origin, fields: &[Field], origins: &[&Origin]) -> bool {
        let moved =
            fields.iter().find(|field| field.name == origin.name && self.has_number(field, origin) == Some(false));
        let is_deliberate = self.message.is_some_and(|message| !is_numbered_by_position(message));
        let Some(moved) = moved.filter(|_| is_deliberate && !origin.is_renumbered) else { return false };
        let on_old_number = fields.iter().find(|field| self.has_number(field, origin) == Some(true));
        let on_new_number = origins.iter().find(|other| self.has_number(moved, other) == Some(true));
        match (on_old_number, on_new_number) {
            (Some(field), None) => origins.iter().all(|other| other.name != field.name),
            (None, Some(other)) => fields.iter().all(|field| field.name != other.name),
            // Two fields have exchanged their names, or their places.
            (Some(field), Some(other)) => field.name == other.name,
            (None, None) => false,
        }
    }

    /// Returns whether a version of this Protobuf message has filled the column.
    pub(crate) fn has_numbered(self, origin: &Origin) -> bool {
        self.message.is_some_and(|message| origin.numbers.contains_key(message))
    }

    /// Returns the IDs of schemas that lack a field which has no column yet. Other columns of its number show them.
    pub(crate) fn absences_of<'a>(self, field: &Field, origins: impl Iterator<Item = &'a Origin>) -> Vec<i32> {
        let holders = origins.filter(|origin| self.has_number(field, origin) == Some(true));
        holders.map(|origin| origin.span(self.message.unwrap_or_default()).last).collect()
    }

    /// Returns the entries of [`Origin::records`] for the record that has a field without a number.
    fn record_names(self, field: &Field) -> BTreeSet<u32> {
        let Some(name) = self.message.filter(|name| !name.is_empty() && field.number.is_none()) else {
            return BTreeSet::new();
        };
        let names = self.aliases.iter().take(ALIASES_MAX).map(String::as_str).chain([name]);
        names.map(|name| crc32fast::hash(name.as_bytes())).collect()
    }

    /// Returns `None` unless the column has a number in this message.
    fn has_number(self, field: &Field, origin: &Origin) -> Option<bool> {
        Some(field.number? == *origin.numbers.get(self.message?)?)
    }

    /// Notes that `field` fills the column, which is new without `evidence`. Returns whether the column needs a name.
    /// An older schema takes back no rename. Call it within [`Origin::with_spans`].
    pub(crate) fn adopt(
        self,
        field: &Field,
        siblings: &HashSet<&str>,
        evidence: Option<Evidence>,
        origin: &mut Origin,
        rivals: &Rivals<'_>,
    ) -> bool {
        let is_newer = self.schema_id > origin.schema;
        let renames = origin.name != field.name
            && match evidence {
                // A column that several messages or formats fill keeps the name that the others have.
                Some(Evidence::NumberAndFormerName(_) | Evidence::Number) => is_newer && !origin.is_shared(),
                Some(Evidence::Alias) => is_newer || !origin.former.contains_key(&field.name),
                _ => false,
            };
        if renames {
            let last_use = origin.former.values().copied().fold(origin.schema, i32::max);
            let former = std::mem::replace(&mut origin.name, field.name.clone());
            origin.former.insert(former, self.schema_id.max(last_use.saturating_add(1)));
            origin.former.remove(&field.name);
        } else if origin.name != field.name && !rivals.have_now(&field.name) {
            let until = origin.former.entry(field.name.clone()).or_default();
            *until = self.schema_id.saturating_add(1).max(*until);
        }
        // An alias that names another column renames nothing, and takes no records from it.
        let is_free =
            |alias: &str| !siblings.contains(alias) && !rivals.have_now(alias) && rivals.had_until(alias).is_none();
        let records = self.record_names(field);
        // The former names of a column count for its first record.
        let is_guest = !records.is_empty() && !origin.records.is_empty() && records.is_disjoint(&origin.records);
        for alias in aliases(field).filter(|alias| !is_guest && **alias != origin.name && is_free(alias.as_str())) {
            origin.former.entry(alias.clone()).or_insert(self.schema_id);
        }
        if let (Some(message), Some(number)) = (self.message, field.number) {
            origin.numbers.insert(message.to_owned(), number);
            let span = origin.spans.entry(message.to_owned()).or_insert(Span::at(self.schema_id));
            *span = span.with_field(self.schema_id);
            origin.is_renumbered |= self.is_renumbered;
        }
        if evidence.is_none() && records.is_empty() && field.number.is_none() && self.message.is_some() {
            origin.records.insert(OTHER_RECORDS);
        } else if evidence.is_none() || !records.is_disjoint(&origin.records) {
            origin.records.extend(records);
        } else if !origin.records.is_empty() || (field.number.is_none() && !origin.numbers.is_empty()) {
            origin.records.insert(OTHER_RECORDS);
        }
        origin.schema = origin.schema.max(self.schema_id);
        let needs_name = renames || evidence.is_none();
        // An earlier Protobuf field of that name keeps its own time, by which its later renames and absences count.
        let follows = |until: &i32| field.number.is_none() || self.schema_id >= *until;
        if needs_name && let Some(until) = rivals.had_until(&field.name).filter(follows) {
            origin.schema = origin.schema.max(until.saturating_add(1));
        }
        needs_name
    }
}

/// Gives each field the first of its candidates, which are indexes of columns, that no field of a higher rank takes.
pub(crate) fn assign(mut candidates: Vec<Vec<(Evidence, usize)>>) -> Vec<Option<(usize, Evidence)>> {
    candidates.iter_mut().for_each(|columns| columns.sort_unstable_by_key(|candidate| Reverse(*candidate)));
    let mut holders: BTreeMap<usize, (Evidence, usize)> = BTreeMap::new();
    let mut waiting = Vec::from_iter((0..candidates.len()).rev());
    while let Some(position) = waiting.pop() {
        let Some((evidence, index)) = candidates[position].pop() else { continue };
        if holders.get(&index).is_some_and(|(theirs, _)| theirs.rank() >= evidence.rank()) {
            waiting.push(position);
        } else if let Some((_, displaced)) = holders.insert(index, (evidence, position)) {
            waiting.push(displaced);
        }
    }
    let mut found = vec![None; candidates.len()];
    for (index, (evidence, position)) in holders {
        found[position] = Some((index, evidence));
    }
    found
}

impl Names {
    pub(crate) fn of(columns: &[Column], is_top_level: bool) -> Self {
        let reserved = RESERVED.into_iter().filter(|_| is_top_level);
        Self(columns.iter().map(|column| column.name.as_str()).chain(reserved).map(str::to_lowercase).collect())
    }

    /// Returns a free name. It has no dot, because Iceberg cannot tell `a.b` from the field `b` of the struct `a`.
    pub(crate) fn take(&mut self, wanted: &str) -> String {
        let base = if wanted.is_empty() { "_".to_owned() } else { wanted.replace(is_replaced, "_") };
        let mut candidates = [base.clone()].into_iter().chain((2..).map(|number| format!("{base}_{number}")));
        candidates.find(|name| self.0.insert(name.to_lowercase())).expect("the candidates have no end")
    }
}

/// Returns whether the column of a field cannot have its name. It is named after the others, so that `a.b` leaves them `a_b`.
pub(crate) fn needs_other_name(origin: &Origin) -> bool {
    !origin.is_branch && origin.name.contains(is_replaced)
}

fn is_replaced(character: char) -> bool {
    character == '.' || character.is_control()
}

/// Returns the name for a column. A field that has one of `others` for another type gets the type as a suffix.
pub(crate) fn wanted_name<'a>(
    column: &Column,
    is_branch: bool,
    others: impl IntoIterator<Item = &'a Column>,
    origins: &Origins,
) -> String {
    let origin = &origins[&column.id];
    let name = match origin.name.rsplit_once('.') {
        Some((_namespace, simple)) if is_branch => simple,
        _ => &origin.name,
    };
    let is_twin = |other: &Column| {
        let differs = |theirs: &Origin| other.kind != column.kind || theirs.is_json != origin.is_json;
        origins.get(&other.id).is_some_and(|theirs| theirs.name == origin.name && differs(theirs))
    };
    if others.into_iter().any(is_twin) {
        format!("{name}_{}", suffix(&column.kind, origin.is_json))
    } else {
        name.to_owned()
    }
}

/// Returns whether a message has a name that Kafka Connect gives it. Connect's converter numbers the fields by position, so a
/// new column of a database can get the number of a dropped one.
pub(crate) fn is_numbered_by_position(message: &str) -> bool {
    let simple = message.rsplit_once('.').map_or(message, |(_package, simple)| simple);
    matches!(simple, "Value" | "Key") || simple.starts_with("ConnectDefault")
}

/// Returns the end of the name of a field's second column.
pub(crate) fn suffix(kind: &ColumnType, is_json: bool) -> String {
    match kind {
        ColumnType::String if is_json => "json".to_owned(),
        ColumnType::Decimal { .. } => "decimal".to_owned(),
        ColumnType::Struct(_) => "struct".to_owned(),
        ColumnType::List(item) => format!("list_{}", suffix(&item.kind, is_json)),
        ColumnType::Map(_, value) => format!("map_{}", suffix(&value.kind, is_json)),
        primitive => primitive.to_string(),
    }
}

pub(crate) fn aliases(field: &Field) -> impl Iterator<Item = &String> {
    field.aliases.iter().take(ALIASES_MAX)
}
