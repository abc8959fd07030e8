//! The columns of a table, and the field of the topic's schemas that fills each.

use std::collections::{BTreeMap, BTreeSet};

use chronik_iceberg::{Field, Type};
use chronik_schema::Schema;
use serde::{Deserialize, Serialize};

use crate::error::MappingError;
use crate::limits::DEPTH_MAX;
use crate::numbers::{Numbers, number_hash};
use crate::span::Span;

/// The table property that holds [`Mapping::property`].
pub const MAPPING_PROPERTY: &str = "chronik.mapping";

/// The rules that choose a column's type and name. A table keeps its version, so an upgrade changes no column: a change
/// to the rules needs a new version beside this one.
const VERSION: u32 = 1;

pub(crate) const PARTITION_FIELD_ID: i32 = 1;
pub(crate) const OFFSET_FIELD_ID: i32 = 2;
pub const TIMESTAMP_FIELD_ID: i32 = 3;
pub(crate) const KEY_FIELD_ID: i32 = 4;
pub(crate) const HEADERS_FIELD_ID: i32 = 5;
pub(crate) const SCHEMA_FIELD_ID: i32 = 6;
pub(crate) const RAW_FIELD_ID: i32 = 7;
pub const ERROR_FIELD_ID: i32 = 8;
/// The IDs up to this one are those of the columns that every table has.
pub(crate) const LAST_FIXED_FIELD_ID: i32 = 11;

/// Iceberg's metadata columns have the IDs from this one on.
pub(crate) const FIRST_RESERVED_FIELD_ID: i32 = i32::MAX - 200;

/// The column of values without a schema.
pub(crate) const TEXT_COLUMN: &str = "_text";

/// The column of values whose schema has no fields.
pub(crate) const VALUE_COLUMN: &str = "value";

/// The highest IDs stay.
const NOTED_SCHEMAS_MAX: usize = 256;
/// For one struct. From this number on, any name in it counts as one of them.
const UNDECLARED_NAMES_MAX: usize = 64;
/// From this number on, any name in a further struct counts.
const UNDECLARED_STRUCTS_MAX: usize = 32;
/// A row with so many is reported, because any of the further ones may have a column.
pub(crate) const ROW_UNDECLARED_MAX: usize = 4096;

/// The hashed names of the properties, or numbers of the fields, that the schema of a row lacks, each after the ID of its struct.
pub(crate) type Undeclared = BTreeSet<(i32, u32)>;

#[derive(Clone, Debug, PartialEq)]
pub struct Mapping {
    pub(crate) fields: Vec<Field>,
    pub(crate) last_column_id: i32,
    pub(crate) origins: Origins,
    /// The checksum of the schema that each ID in a record has named first. A new registry counts its IDs again.
    pub(crate) schemas: BTreeMap<i32, u32>,
    /// The IDs of the Avro and Protobuf schemas with records, each with the index of a message. [`crate::lineage`] has checked them.
    pub(crate) read: BTreeSet<(i32, usize)>,
    /// Names of columns in the table that this one has replaced.
    pub(crate) inherited: BTreeMap<String, String>,
    /// The former names in that table, by the same keys, each with its entry of [`Origin::former`].
    pub(crate) inherited_renames: BTreeMap<String, i32>,
    /// The [`Origins`] take a higher schema ID for a later version. A version that another subject has registered first keeps its
    /// low ID, and has the number here in its place. `None` in a table from before this rule, which goes by the IDs alone.
    pub(crate) ranks: Option<BTreeMap<i32, i32>>,
    /// The hashed names of JSON properties, and numbers of Protobuf fields, that rows have only in `_raw`, because their schema lacked them, by the ID of their struct.
    pub(crate) undeclared: BTreeMap<i32, BTreeSet<u32>>,
    /// The hashed names of the JSON properties that keep a column although the latest version lacks them: they had one in the
    /// replaced table, or a record has had them.
    pub(crate) inherited_properties: BTreeSet<u32>,
    /// The [paths](crate::paths) of the JSON properties that had a column in a replaced table.
    pub(crate) inherited_paths: BTreeSet<u32>,
    /// The hashed [keys](crate::inherited::key) without a type of the JSON properties whose columns in the replaced table had no JSON text.
    pub(crate) inherited_typed: BTreeSet<u32>,
    /// The hashed names of the fields whose column was a second one in the replaced table.
    pub(crate) inherited_splits: BTreeSet<u32>,
    /// The fingerprints of the schemas that the keys of the replaced tables had. The registry may have lost them.
    pub inherited_key_schemas: BTreeSet<u32>,
    /// The paths of the properties that a row has only in `_raw`, although they have or have had a column.
    pub(crate) raw_paths: BTreeSet<u32>,
    /// The Protobuf numbers within the values of columns.
    pub(crate) numbers: Numbers,
}

/// By field ID. A column that another program has added has no origin, and gets nulls.
pub(crate) type Origins = BTreeMap<i32, Origin>;

/// The field that fills a column.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Origin {
    /// The name of the field. That of the column can have a suffix.
    pub(crate) name: String,
    /// The highest ID of a schema that had the field. It is raised above the IDs for which other columns have the name.
    pub(crate) schema: i32,
    /// Earlier names, each with a schema ID above those of all schemas that have filled the column under it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) former: BTreeMap<String, i32>,
    /// The number of the field in each Protobuf message.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) numbers: BTreeMap<String, u32>,
    /// The versions of those messages that have the field; see [`Origin::span`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) spans: BTreeMap<String, Span>,
    /// The ID of a schema that lacks the field, in a mapping from before `spans`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) absent: Option<i32>,
    /// The hashed names and aliases of the first record with the field, and 0 if others have it too.
    /// Empty for a column of an earlier version, or of Protobuf alone.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) records: BTreeSet<u32>,
    /// The field is a branch of a union. The columns of earlier versions do not say that.
    #[serde(rename = "branch", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_branch: bool,
    /// For a column with the name [`TEXT_COLUMN`]: whether a schema has that field. The columns of earlier versions do not say that.
    #[serde(rename = "declared", skip_serializing_if = "Option::is_none")]
    pub(crate) is_declared_text: Option<bool>,
    /// The strings of the column are JSON.
    #[serde(rename = "json", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_json: bool,
    /// A schema has given a field of this Protobuf message another number, so the numbers identify no field.
    #[serde(rename = "renumbered", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_renumbered: bool,
    /// The schemas from this ID on may mean another field by the name than those before: they give it another Protobuf number, or
    /// the replaced table had a rename there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reused_from: Option<i32>,
    /// The ID of another column that may have values of the same field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) split_from: Option<i32>,
    /// JSON without a schema ID fills the column, and an earlier version has given its values another unit, scale or encoding.
    #[serde(rename = "reinterpreted", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_reinterpreted: bool,
    /// Set until the table has first caught up with the column. An earlier record may still change its name and place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first: Option<FirstUse>,
}

/// The earliest record so far whose schema has a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FirstUse {
    /// Its timestamp, partition and offset.
    pub(crate) record: (i64, i32, i64),
    /// The place of the field among all of that schema.
    pub(crate) position: usize,
    /// The field is a branch of a union.
    #[serde(rename = "branch")]
    pub(crate) is_branch: bool,
}

#[derive(Serialize, Deserialize)]
struct Property<T> {
    version: u32,
    fields: T,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    schemas: BTreeMap<i32, u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    read: BTreeSet<(i32, usize)>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    inherited: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    inherited_renames: BTreeMap<String, i32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ranks: Option<BTreeMap<i32, i32>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    undeclared: BTreeMap<i32, BTreeSet<u32>>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    inherited_properties: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    inherited_paths: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    inherited_typed: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    inherited_splits: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    inherited_key_schemas: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    raw_paths: BTreeSet<u32>,
    #[serde(default, skip_serializing_if = "Numbers::is_empty")]
    numbers: Numbers,
}

pub(crate) fn name_hash(name: &str) -> u32 {
    crc32fast::hash(name.as_bytes())
}

impl Origin {
    /// Returns the span in a message of `numbers`. It is stored only if it says more than `schema`.
    pub(crate) fn span(&self, message: &str) -> Span {
        // In a shared column, any of the messages may have been meant.
        let implied =
            || self.absent.into_iter().filter(|_| !self.is_shared()).fold(Span::at(self.schema), Span::without_field);
        self.spans.get(message).copied().unwrap_or_else(implied)
    }

    /// Runs `change` with the spans of all messages stored.
    pub(crate) fn with_spans<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> T {
        self.spans = self.numbers.keys().map(|message| (message.clone(), self.span(message))).collect();
        self.absent = None;
        let result = change(self);
        self.spans.retain(|_, span| *span != Span::at(self.schema));
        result
    }

    /// Notes that a schema lacks the field in a message, or without one in all.
    pub(crate) fn note_absence(&mut self, message: Option<&str>, schema_id: i32) {
        self.with_spans(|origin| {
            let spans = origin.spans.iter_mut().filter(|(name, _)| message.is_none_or(|message| message == *name));
            spans.for_each(|(_, span)| *span = span.without_field(schema_id));
        });
    }

    /// Returns whether a registered schema has filled the column, and no Avro record or Protobuf message is known to.
    pub(crate) fn is_of_json_schema(&self) -> bool {
        self.schema > 0 && self.numbers.is_empty() && self.records.iter().all(|record| *record == 0)
    }

    /// Returns whether several messages or formats fill the column.
    pub(crate) fn is_shared(&self) -> bool {
        self.numbers.len() > 1 || !(self.numbers.is_empty() || self.records.is_empty())
    }
}

impl Default for Mapping {
    /// The partition is not `_partition`: Iceberg reserves that name, and Spark refuses to read a column that has it.
    fn default() -> Self {
        let header =
            Type::Struct(vec![Field::optional(10, "key", Type::String), Field::optional(11, "value", Type::Binary)]);
        let fields = vec![
            Field::optional(PARTITION_FIELD_ID, "_partition_id", Type::Int),
            Field::optional(OFFSET_FIELD_ID, "_offset", Type::Long),
            Field::optional(TIMESTAMP_FIELD_ID, "_timestamp", Type::Timestamptz),
            Field::optional(KEY_FIELD_ID, "_key", Type::Binary),
            Field::optional(HEADERS_FIELD_ID, "_headers", Type::List(Box::new(Field::optional(9, "element", header)))),
            Field::optional(SCHEMA_FIELD_ID, "_schema_id", Type::Int),
            Field::optional(RAW_FIELD_ID, "_raw", Type::Binary),
            Field::optional(ERROR_FIELD_ID, "_error", Type::String),
        ];
        let (origins, schemas, inherited, inherited_renames, undeclared, inherited_properties) = Default::default();
        let ranks = Some(BTreeMap::new());
        Self {
            fields,
            last_column_id: LAST_FIXED_FIELD_ID,
            origins,
            schemas,
            read: BTreeSet::new(),
            inherited,
            inherited_renames,
            ranks,
            undeclared,
            inherited_properties,
            inherited_paths: BTreeSet::new(),
            inherited_typed: BTreeSet::new(),
            inherited_splits: BTreeSet::new(),
            inherited_key_schemas: BTreeSet::new(),
            raw_paths: BTreeSet::new(),
            numbers: Numbers::default(),
        }
    }
}

impl Mapping {
    /// Takes the current schema of a table. Another program may have added, renamed, moved, widened or dropped columns.
    pub fn load(fields: &[Field], last_column_id: i32, property: Option<&str>) -> Result<Self, MappingError> {
        let new = Self::default();
        if last_column_id <= LAST_FIXED_FIELD_ID && property.is_none() && (fields.is_empty() || fields == new.fields) {
            return Ok(new);
        }
        let stored: Property<serde_json::Value> =
            property.and_then(|text| serde_json::from_str(text).ok()).ok_or(MappingError::Property)?;
        if stored.version != VERSION {
            return Err(MappingError::Version(stored.version));
        }
        let mut origins: Origins = serde_json::from_value(stored.fields).map_err(|_| MappingError::Property)?;
        for fixed in &new.fields {
            if !fields.iter().any(|field| field.id == fixed.id && field.kind == fixed.kind) {
                return Err(changed(fixed, "it is missing or has another type"));
            }
        }
        let mut ids = BTreeSet::new();
        fields.iter().try_for_each(|field| check(field, false, 1, &mut ids))?;
        origins.retain(|id, _| *id > LAST_FIXED_FIELD_ID && ids.contains(id));
        Ok(Self {
            fields: fields.to_vec(),
            last_column_id: ids.into_iter().fold(last_column_id, i32::max),
            origins,
            schemas: stored.schemas,
            read: stored.read,
            inherited: stored.inherited,
            inherited_renames: stored.inherited_renames,
            ranks: stored.ranks,
            undeclared: stored.undeclared,
            inherited_properties: stored.inherited_properties,
            inherited_paths: stored.inherited_paths,
            inherited_typed: stored.inherited_typed,
            inherited_splits: stored.inherited_splits,
            inherited_key_schemas: stored.inherited_key_schemas,
            raw_paths: stored.raw_paths,
            numbers: stored.numbers,
        })
    }

    pub fn fields(&self) -> Vec<Field> {
        self.fields.clone()
    }

    pub fn last_column_id(&self) -> i32 {
        self.last_column_id
    }

    /// Returns the IDs of the newest registered schemas that had the fields of the columns.
    pub fn schema_ids(&self) -> Vec<i32> {
        let by_rank = BTreeMap::from_iter(self.ranks.iter().flatten().map(|(id, rank)| (*rank, *id)));
        let ranks = self.origins.values().map(|origin| origin.schema).filter(|rank| *rank > 0);
        let mut ids = Vec::from_iter(ranks.map(|rank| by_rank.get(&rank).copied().unwrap_or(rank)));
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Notes that the next records are those of another topic. Its schemas may use the Protobuf numbers for other fields.
    pub fn end_numbers(&mut self) {
        for origin in self.origins.values_mut() {
            origin.with_spans(|origin| {
                origin.spans.values_mut().for_each(|span| *span = span.ended());
            });
        }
    }

    /// Returns the IDs that [`Mapping::had_other_schema`] can judge.
    pub fn noted_schema_ids(&self) -> impl Iterator<Item = i32> {
        self.schemas.keys().copied()
    }

    /// Returns whether an earlier record with this ID was read by another schema.
    pub fn had_other_schema(&self, id: i32, schema: &Schema) -> bool {
        self.schemas.get(&id).is_some_and(|noted| *noted != crc32fast::hash(schema.text().as_bytes()))
    }

    pub(crate) fn note_schema(&mut self, id: i32, schema: &Schema) {
        self.schemas.entry(id).or_insert_with(|| crc32fast::hash(schema.text().as_bytes()));
        if self.schemas.len() > NOTED_SCHEMAS_MAX {
            self.schemas.pop_first();
        }
    }

    /// Returns whether this is the first record with that message of the schema.
    pub(crate) fn note_read(&mut self, id: i32, message: usize) -> bool {
        if self.read.len() >= NOTED_SCHEMAS_MAX && !self.read.contains(&(id, message)) {
            self.read.pop_first();
        }
        self.read.insert((id, message))
    }

    /// A table from before `read` knows only the IDs, and only those that a record had instead of a GUID.
    pub(crate) fn has_read(&self, id: i32, message: usize) -> bool {
        let knows_messages = self.read.range((id, 0)..=(id, usize::MAX)).next().is_some();
        self.read.contains(&(id, message)) || (!knows_messages && self.schemas.contains_key(&id))
    }

    pub(crate) fn read_schema_ids(&self) -> impl Iterator<Item = i32> {
        self.noted_schema_ids().chain(self.read.iter().map(|(id, _)| *id))
    }

    /// Counts the columns that may have the values of two fields: the table has records from before and after a name may have been reused.
    /// Those whose values may have two units count too.
    pub fn mixed_columns(&self) -> usize {
        self.origins.values().filter(|origin| origin.is_reinterpreted).count() + self.reused_columns()
    }

    fn reused_columns(&self) -> usize {
        let ranks = || self.read_schema_ids().map(|id| self.rank(id));
        let Some((lowest, highest)) = ranks().min().zip(ranks().max()) else { return 0 };
        self.origins
            .values()
            .filter_map(|origin| origin.reused_from)
            .filter(|from| lowest < *from && *from <= highest)
            .count()
    }

    /// Counts the columns whose field may have further values in another, as after a change of its type, or in `_raw`.
    /// Each second name of a Protobuf number within a column counts too.
    pub fn split_columns(&self) -> usize {
        let others = self.origins.values().filter_map(|origin| origin.split_from);
        others.filter(|id| *id == RAW_FIELD_ID || self.origins.contains_key(id)).count()
            + self.raw_paths.len()
            + self.numbers.splits(self.origins.values().flat_map(|origin| &origin.numbers))
    }

    pub(crate) fn note_undeclared(&mut self, names: &Undeclared) {
        self.raw_paths.extend((names.len() >= ROW_UNDECLARED_MAX).then_some(0));
        for (parent_id, name) in names {
            if self.undeclared.len() < UNDECLARED_STRUCTS_MAX || self.undeclared.contains_key(parent_id) {
                let known = self.undeclared.entry(*parent_id).or_default();
                known.extend((known.len() < UNDECLARED_NAMES_MAX).then_some(name));
            }
        }
    }

    /// Returns whether a row has the number of this Protobuf field only in `_raw`.
    pub(crate) fn has_undeclared_number(&self, parent_id: i32, message: &str, field: &chronik_schema::Field) -> bool {
        let known = self.undeclared.get(&parent_id).zip(field.number);
        known.is_some_and(|(hashes, number)| hashes.contains(&number_hash(message, number.into())))
    }

    /// Returns the column in which earlier rows may have the values of a new one: `_raw`, `_text`, or for a new `_text` a typed one.
    pub(crate) fn earlier_place(&self, parent_id: i32, name: &str) -> Option<i32> {
        let is_undeclared = match self.undeclared.get(&parent_id) {
            Some(names) => names.len() >= UNDECLARED_NAMES_MAX || names.contains(&name_hash(name)),
            None => self.undeclared.len() >= UNDECLARED_STRUCTS_MAX,
        };
        let changes_typing = |(_, origin): &(&i32, &Origin)| {
            name == TEXT_COLUMN || (origin.name == TEXT_COLUMN && self.origins.len() == 1)
        };
        is_undeclared.then_some(RAW_FIELD_ID).or(self
            .origins
            .first_key_value()
            .filter(changes_typing)
            .map(|(id, _)| *id))
    }

    /// Orders the columns that want one name. JSON is typed by the latest version, so the order of its records does not tell.
    pub(crate) fn is_new_property(&self, origin: &Origin) -> bool {
        !self.inherited_properties.contains(&name_hash(&origin.name))
    }

    /// Returns the number that stands for a schema in the [`Origins`].
    pub(crate) fn rank(&self, id: i32) -> i32 {
        self.ranks.as_ref().and_then(|ranks| ranks.get(&id)).copied().unwrap_or(id)
    }

    /// Returns whether version 0.13 may have filled a column wrongly. It took a Protobuf field that got the number of another
    /// for a rename, and rounded JSON numbers to doubles without keeping the value.
    pub fn has_columns_that_0_13_changed(&self) -> bool {
        self.origins.values().any(|origin| !origin.numbers.is_empty() && !origin.former.is_empty())
            || self.fields.iter().any(|field| self.may_have_json_double(field))
    }

    fn may_have_json_double(&self, field: &Field) -> bool {
        let is_protobuf = self.origins.get(&field.id).is_some_and(|origin| !origin.numbers.is_empty());
        !is_protobuf
            && (field.kind == Type::Double
                || field.kind.children().into_iter().any(|child| self.may_have_json_double(child)))
    }

    /// Returns the value of [`MAPPING_PROPERTY`]. It has to be committed together with the fields.
    pub fn property(&self) -> String {
        let (schemas, inherited) = (self.schemas.clone(), self.inherited.clone());
        let (inherited_renames, ranks) = (self.inherited_renames.clone(), self.ranks.clone());
        serde_json::to_string(&Property {
            version: VERSION,
            fields: &self.origins,
            schemas,
            read: self.read.clone(),
            inherited,
            inherited_renames,
            ranks,
            undeclared: self.undeclared.clone(),
            inherited_properties: self.inherited_properties.clone(),
            inherited_paths: self.inherited_paths.clone(),
            inherited_typed: self.inherited_typed.clone(),
            inherited_splits: self.inherited_splits.clone(),
            inherited_key_schemas: self.inherited_key_schemas.clone(),
            raw_paths: self.raw_paths.clone(),
            numbers: self.numbers.clone(),
        })
        .expect("the keys are numbers and strings")
    }
}

fn check(field: &Field, is_key: bool, depth: usize, ids: &mut BTreeSet<i32>) -> Result<(), MappingError> {
    match &field.kind {
        _ if field.required != is_key => Err(changed(field, "it takes no nulls")),
        _ if field.id <= 0 || !ids.insert(field.id) => Err(changed(field, "its field ID is invalid")),
        _ if depth > DEPTH_MAX => Err(changed(field, "it is nested too deeply")),
        Type::Struct(fields) if fields.is_empty() => Err(changed(field, "it has no fields")),
        Type::Map(key, value) => check(key, true, depth + 1, ids).and_then(|()| check(value, false, depth + 1, ids)),
        kind => kind.children().into_iter().try_for_each(|child| check(child, false, depth + 1, ids)),
    }
}

fn changed(field: &Field, change: &'static str) -> MappingError {
    MappingError::Changed { column: field.name.clone(), change }
}
