//! Changes the columns of a table so that they hold the records of a schema, and plans where each value goes.
//!
//! Columns are only added, renamed or widened. So every file that was written stays valid, and no field ID is used twice.

use std::collections::{HashMap, HashSet};
use std::mem;

use chronik_iceberg::{Field as Column, Type as ColumnType};
use chronik_schema::{Field, RecordError, Struct, Type};

use crate::convert::{column_type, compound_type};
use crate::identity::{Compared, Evidence, Names, Rivals, Scope, assign, needs_other_name, wanted_name};
use crate::inherited;
use crate::layout::{Layout, ROOT_ID};
use crate::limits::{COLUMNS_MAX, DEPTH_MAX, MAPPING_BYTES_MAX};
use crate::mapping::{
    FIRST_RESERVED_FIELD_ID, FirstUse, Mapping, Origin, Origins, PARTITION_FIELD_ID, RAW_FIELD_ID, TEXT_COLUMN,
    name_hash,
};
use crate::step::{Action, Step};

/// The type of a topic's values, and how they become rows.
pub(crate) struct Source<'a> {
    pub(crate) tree: &'a Type,
    /// Its [rank](Mapping::rank); 0 for a type that is not from the registry.
    pub(crate) schema_id: i32,
    /// The column for a value that has no fields.
    pub(crate) only_column: &'static str,
    pub(crate) unwraps_debezium: bool,
    /// The values are its rows or change events, unwrapped or not, so a missing field was dropped or renamed.
    pub(crate) has_database_columns: bool,
    /// New columns get a [`FirstUse`].
    pub(crate) arranges_columns: bool,
    /// The columns after this one are of skipped versions, and in no file. They stay only if this schema needs them.
    pub(crate) last_used_column_id: Option<i32>,
    /// `None` where numbers identify no fields.
    pub(crate) compared: Option<&'a Compared>,
}

/// Returns the new mapping and the plan. An error makes the records of the schema bad rows.
pub(crate) fn evolve(mapping: &Mapping, source: &Source<'_>) -> Result<(Mapping, Step), RecordError> {
    let mut rest = mapping.clone();
    let (mut fields, origins) = (mem::take(&mut rest.fields), mem::take(&mut rest.origins));
    let last_column_id = mapping.last_column_id;
    let mut evolver =
        Evolver { source, last_column_id, origins, before: mapping, parent: String::new(), parent_id: ROOT_ID };
    let mut step = through_optional(source.tree, |tree| {
        if source.unwraps_debezium { evolver.envelope(&mut fields, tree) } else { evolver.row(&mut fields, tree) }
    })?;
    let (added, kept): (Vec<_>, Vec<_>) = fields.into_iter().partition(|field| field.id > last_column_id);
    let (own, fixed) = kept.split_at(kept.iter().position(|field| field.id == PARTITION_FIELD_ID).unwrap_or(0));
    let mut evolved = Mapping {
        fields: [own, &added, fixed].concat(),
        last_column_id: evolver.last_column_id,
        origins: evolver.origins,
        ..rest
    };
    if let Some(last_used) = source.last_used_column_id {
        let ids = HashSet::<i32>::from_iter(evolved.fields.iter().flat_map(ids_of));
        evolved.origins.retain(|id, _| ids.contains(id));
        // The skipped versions have no values to split yet. With their first record, the columns are checked again.
        let splits = |earlier: i32, other: i32| earlier <= last_used && (other <= last_used || step.fills(other));
        for (&id, origin) in &mut evolved.origins {
            origin.split_from.take_if(|other| !splits(id, *other) && !splits(*other, id));
        }
        evolved.last_column_id = ids.into_iter().fold(last_used, i32::max);
    }
    let layout = Layout::of(&evolved.fields);
    if evolved.last_column_id > last_column_id && layout.leaves.len() > COLUMNS_MAX {
        return Err(too_many_columns());
    }
    if evolved.property().len() > MAPPING_BYTES_MAX {
        return Err(RecordError::new(format!(
            "the names of the table's fields would have more than {MAPPING_BYTES_MAX} bytes"
        )));
    }
    step.bind(&layout);
    Ok((evolved, step))
}

struct Evolver<'a> {
    source: &'a Source<'a>,
    last_column_id: i32,
    origins: Origins,
    before: &'a Mapping,
    /// The [`inherited::key`] of the struct whose members are being filled.
    parent: String,
    /// The field ID of that struct.
    parent_id: i32,
}

/// A type, as far as its column depends on it.
enum Shape<'a> {
    Leaf(ColumnType, Action),
    Members(Members<'a>),
    List(&'a Type),
    Map(Type, &'a Type),
}

/// The fields of a struct, or the branches of a union.
#[derive(Clone, Copy)]
struct Members<'a> {
    fields: &'a [Field],
    /// `None` for a union.
    struct_name: Option<&'a str>,
    struct_aliases: &'a [String],
}

impl Evolver<'_> {
    fn envelope(&mut self, columns: &mut Vec<Column>, tree: &Type) -> Result<Step, RecordError> {
        let found = match tree {
            Type::Struct(envelope) => {
                envelope.position("after").zip(envelope.position("op")).map(|at| (&envelope.fields, at))
            }
            _ => None,
        };
        let (fields, (after, operation)) = found
            .ok_or_else(|| RecordError::new("the value is no change event of Debezium: it lacks `after` or `op`"))?;
        let mut steps = skips(fields.len());
        steps[after] = through_optional(&fields[after].kind, |row| self.row(columns, row))?;
        steps[operation] = through_optional(&fields[operation].kind, |_| Ok(Step::plain(Action::Operation)))?;
        Ok(Step::new(Action::Pass, ROOT_ID, steps))
    }

    fn row(&mut self, columns: &mut Vec<Column>, tree: &Type) -> Result<Step, RecordError> {
        if let Shape::Members(members) = shape(tree) {
            return Ok(Step::new(Action::Struct, ROOT_ID, self.members(columns, members, 1)?));
        }
        let fields = &[Field::new(self.source.only_column, tree.clone())];
        Ok(self.members(columns, Members { fields, struct_name: Some(""), struct_aliases: &[] }, 1)?.swap_remove(0))
    }

    /// Returns a step for each member. `depth` is that of their columns.
    fn members(
        &mut self,
        columns: &mut Vec<Column>,
        members: Members<'_>,
        depth: usize,
    ) -> Result<Vec<Step>, RecordError> {
        if members.fields.len() > COLUMNS_MAX {
            return Err(too_many_columns());
        }
        // Connect's converter numbers the fields anew when a column of the database is dropped.
        let message = members.struct_name.filter(|_| !self.source.unwraps_debezium);
        let Source { schema_id, compared, .. } = *self.source;
        let mut scope = Scope { schema_id, message, aliases: members.struct_aliases, is_renumbered: false, compared };
        self.forget_false_names(columns);
        let origins = Vec::from_iter(columns.iter().filter_map(|column| self.origins.get(&column.id)));
        scope.is_renumbered = scope.shows_renumbering(members.fields, &origins);
        let may_be_renamed = |id: &i32| {
            scope.is_renumbered
                && self.origins.get(id).is_some_and(|origin| scope.may_be_rename(origin, members.fields, &origins))
        };
        for id in Vec::from_iter(columns.iter().map(|column| column.id).filter(may_be_renamed)) {
            self.origins.entry(id).and_modify(|origin| origin.reused_from = Some(scope.schema_id.max(origin.schema)));
        }
        let is_branch = members.struct_name.is_none();
        let siblings: HashSet<&str> = members.fields.iter().map(|field| field.name.as_str()).collect();
        let found = self.find(columns, members, scope);
        self.note_reused_aliases(columns, members, &found);
        let (mut steps, mut unnamed) = (skips(members.fields.len()), Vec::new());
        let (last_used, mut filled) = (self.source.last_used_column_id.unwrap_or(i32::MAX), HashSet::new());
        let unfilled = self.unfilled(columns, &found);
        for (position, field) in members.with_columns() {
            let (index, evidence) = match found[position] {
                Some((index, evidence)) => (index, Some(evidence)),
                None => {
                    let mut unfilled = unfilled.iter().map(|index| &columns[*index]);
                    let half = unfilled.find(|column| {
                        self.may_be_half(column, field, (members, scope), depth)
                            && !self.was_apart(field, members, column)
                    });
                    let split_from = half.map(|column| column.id).or_else(|| {
                        [&field.name]
                            .into_iter()
                            .chain(&field.aliases)
                            .find_map(|name| self.before.earlier_place(self.parent_id, name))
                    });
                    (self.add(columns, field, is_branch, split_from)?, None)
                }
            };
            let mut origin = self.origins[&columns[index].id].clone();
            if origin.split_from.is_none() && !field.aliases.is_empty() {
                let mut ids = unfilled.iter().map(|index| columns[*index].id);
                origin.split_from = ids.find(|id| scope.has_late_alias(field, &origin, &self.origins[id]));
            }
            let origins = columns.iter().filter_map(|column| self.origins.get(&column.id));
            let gets_number = field.number.is_some() && !scope.has_numbered(&origin);
            if gets_number
                && self.before.has_undeclared_number(self.parent_id, members.struct_name.unwrap_or_default(), field)
            {
                origin.split_from.get_or_insert(RAW_FIELD_ID);
            }
            let absences = if gets_number { scope.absences_of(field, origins) } else { Vec::new() };
            let changes_names = evidence.is_none() || origin.name != field.name || !field.aliases.is_empty();
            let rivals = if changes_names { self.rivals(columns, index) } else { Rivals::default() };
            let is_mixed = origin.reused_from.is_some_and(|from| from <= origin.schema);
            let needs_name = origin.with_spans(|origin| scope.adopt(field, &siblings, evidence, origin, &rivals));
            absences.into_iter().for_each(|id| origin.note_absence(message, id));
            let column = &mut columns[index];
            let key = inherited::key(&self.parent, column, &origin);
            // This is the rename that the replaced table had, unless a later field has filled the column already.
            let is_renamed = needs_name && evidence.is_some() && !is_mixed;
            let is_missed = |until: &i32| scope.schema_id < *until && origin.name == field.name;
            let missed_rename = self.before.inherited_renames.get(&key).copied().filter(is_missed);
            origin.reused_from = origin.reused_from.or(missed_rename).filter(|_| !is_renamed);
            self.origins.insert(column.id, origin);
            filled.insert(column.id);
            if needs_name || column.id > last_used {
                column.name.clear();
                unnamed.push(column.id);
            }
            let parent = mem::replace(&mut self.parent, key);
            steps[position] = self.fill(column, &field.kind, depth)?;
            self.parent = parent;
        }
        self.remove_unneeded(columns, |id| id <= last_used || filled.contains(&id));
        for column in columns.iter().filter(|column| !filled.contains(&column.id)) {
            if self.origins.get(&column.id).is_some_and(|origin| scope.has_numbered(origin)) {
                for id in ids_of(column) {
                    let message = message.filter(|_| id == column.id);
                    self.origins.entry(id).and_modify(|origin| origin.note_absence(message, scope.schema_id));
                }
            }
        }
        if !unnamed.is_empty() && !is_branch {
            self.note_case_twins(columns);
        }
        let mut names = Names::of(columns, depth == 1);
        unnamed.sort_by_key(|id| (self.before.is_new_property(&self.origins[id]), needs_other_name(&self.origins[id])));
        for id in unnamed {
            let index = columns.iter().position(|column| column.id == id).expect("a filled column stays");
            let former = self.before.inherited_name(&self.parent, &columns[index], &self.origins[&id]);
            let wanted =
                former.unwrap_or_else(|| wanted_name(&columns[index], is_branch, columns.iter(), &self.origins));
            columns[index].name = names.take(&wanted);
        }
        self.note_taken_names(columns);
        for (id, other) in self.before.regrouped(&self.parent, columns, &self.origins) {
            self.origins.entry(id).and_modify(|origin| _ = origin.split_from.get_or_insert(other));
        }
        Ok(steps)
    }

    /// A version that renames a field, and gives its name to another, leaves the values of both in one column.
    fn note_reused_aliases(&mut self, columns: &[Column], members: Members<'_>, found: &[Option<(usize, Evidence)>]) {
        let added = members.with_columns().filter(|(position, _)| found[*position].is_none());
        let aliases = HashSet::<&String>::from_iter(added.flat_map(|(_, field)| &field.aliases));
        let schema_id = self.source.schema_id;
        for (index, _) in found.iter().flatten().filter(|(_, evidence)| *evidence == Evidence::Name) {
            let origin = self.origins.get_mut(&columns[*index].id);
            if let Some(origin) = origin.filter(|origin| origin.schema < schema_id && aliases.contains(&origin.name)) {
                origin.reused_from.get_or_insert(schema_id);
            }
        }
    }

    /// The query for a field gets another whose column has its name, by a suffix or in the place of a dot. A name in another case
    /// counts if the replaced table has reported it, whichever of the two a rebuild reads first.
    fn note_taken_names(&mut self, columns: &[Column]) {
        for column in columns {
            let own = self.origins.get(&column.id).filter(|own| own.name != column.name && own.split_from.is_none());
            let Some(name) = own.map(|own| &own.name) else { continue };
            let was_split = self.before.inherited_splits.contains(&name_hash(name));
            let has_name = |other: &&Column| {
                other.name == *name || (was_split && other.name.to_lowercase() == name.to_lowercase())
            };
            let is_of_other = |other: &&Column| self.origins.get(&other.id).is_some_and(|origin| origin.name != *name);
            let holder = columns.iter().filter(has_name).find(is_of_other).map(|other| other.id);
            self.origins.entry(column.id).and_modify(|origin| origin.split_from = holder);
        }
    }

    /// Engines ignore case, so the query for a new field gets an earlier one that has its name in another case.
    fn note_case_twins(&mut self, columns: &[Column]) {
        // The columns of this table come first, then the first columns of the replaced one, and then its second ones.
        let age = |id: i32, origin: &Origin| {
            let was_split = self.before.inherited_splits.contains(&name_hash(&origin.name));
            (id > self.before.last_column_id).then_some((self.before.is_new_property(origin), was_split))
        };
        let mut aged = Vec::from_iter(columns.iter().filter_map(|column| {
            let origin = self.origins.get(&column.id)?;
            Some((age(column.id, origin), column.id, origin.name.as_str()))
        }));
        aged.sort_unstable();
        let mut oldest = HashMap::new();
        let twins = Vec::from_iter(aged.into_iter().filter_map(|own @ (age, id, name)| {
            let (twin_age, twin_id, twin_name) = *oldest.entry(name.to_lowercase()).or_insert(own);
            (twin_age < age && twin_name != name).then_some((id, twin_id))
        }));
        for (id, twin_id) in twins {
            self.origins.entry(id).and_modify(|origin| _ = origin.split_from.get_or_insert(twin_id));
        }
    }

    /// Returns whether a field may go to a column, if that or the field is the [`TEXT_COLUMN`] of values without a schema.
    fn keeps_text_apart(&self, origin: &Origin) -> bool {
        match origin.is_declared_text {
            _ if origin.name != TEXT_COLUMN || self.parent_id != ROOT_ID => true,
            Some(is_declared) => is_declared != (self.source.only_column == TEXT_COLUMN),
            // A column of an earlier version keeps its sources, and gets no registered schema as a further one.
            None => origin.schema > 0 || self.source.schema_id == 0,
        }
    }

    /// Returns whether a column that no member fills may have the other values of a `field` that gets a new one.
    fn may_be_half(
        &self,
        column: &Column,
        field: &Field,
        (members, scope): (Members<'_>, Scope<'_>),
        depth: usize,
    ) -> bool {
        let origin = &self.origins[&column.id];
        // Debezium sends a renamed column as a new one, and some numbers identify no field. A dropped column counts for the
        // first of its type that follows.
        let may_be_renamed = || {
            let is_reported = self.before.origins.values().any(|other| other.split_from == Some(column.id));
            (self.source.has_database_columns || scope.follows_on_number(field, origin))
                && can_hold(&column.kind, &field.kind)
                && !is_reported
        };
        // The values of a struct that becomes a union, or back, go to other members.
        (depth > 1 && !members.may_fill(origin))
            || (depth == 1
                && (self.reshapes_json(column, field, members) || self.crosses_union(column, field, members)))
            || scope.may_continue(field, origin)
            || (members.struct_name.is_none() && may_succeed(field, column, origin))
            || may_be_renamed()
    }

    /// Returns whether a JSON Schema has changed the whole value between an object with properties, a union, and anything else.
    fn reshapes_json(&self, column: &Column, field: &Field, members: Members<'_>) -> bool {
        let origin = &self.origins[&column.id];
        let is_whole = |name: &str, is_open: bool| name == self.source.only_column && is_open;
        let was_whole = is_whole(&origin.name, origin.is_json || matches!(column.kind, ColumnType::Map(..)));
        let becomes_whole = is_whole(&field.name, is_json(&field.kind) || matches!(shape(&field.kind), Shape::Map(..)));
        let has_changed = match members.struct_name {
            None => !members.may_fill(origin),
            Some("") => origin.is_branch || was_whole || becomes_whole,
            Some(_) => false,
        };
        has_changed && self.source.schema_id > 0 && origin.is_of_json_schema()
    }

    /// Returns whether a field of the whole record is also one of a branch, where other values are a union of records.
    fn crosses_union(&self, column: &Column, field: &Field, members: Members<'_>) -> bool {
        let origin = &self.origins[&column.id];
        let is_same = |field: &Field, origin: &Origin| {
            field
                .aliases
                .iter()
                .chain([&field.name])
                .any(|name| origin.name == *name || origin.former.contains_key(name))
        };
        let has_field = |member: &Column| self.origins.get(&member.id).is_some_and(|origin| is_same(field, origin));
        match (members.struct_name, &field.kind, &column.kind) {
            (Some(_), _, ColumnType::Struct(of_branch)) => origin.is_branch && of_branch.iter().any(has_field),
            (None, Type::Struct(branch), _) => {
                !members.may_fill(origin) && branch.fields.iter().any(|field| is_same(field, origin))
            }
            _ => false,
        }
    }

    /// Returns the indexes of the columns that have an origin, and that no member has `found`.
    fn unfilled(&self, columns: &[Column], found: &[Option<(usize, Evidence)>]) -> Vec<usize> {
        let filled = HashSet::<usize>::from_iter(found.iter().flatten().map(|(index, _)| *index));
        (0..columns.len())
            .filter(|index| !filled.contains(index) && self.origins.contains_key(&columns[*index].id))
            .collect()
    }

    /// Removes the columns of skipped versions. One stays if its former name keeps older records out of another that stays.
    fn remove_unneeded(&self, columns: &mut Vec<Column>, is_used: impl Fn(i32) -> bool) {
        let (mut staying, mut unneeded): (Vec<_>, Vec<_>) =
            columns.iter().map(|column| column.id).partition(|id| is_used(*id));
        while let Some(id) = staying.pop().filter(|_| !unneeded.is_empty()) {
            let Some(origin) = self.origins.get(&id) else { continue };
            let has_had = |name: &String| origin.name == *name || origin.former.contains_key(name);
            staying.extend(unneeded.extract_if(.., |other| self.origins[other].former.keys().any(has_had)));
        }
        columns.retain(|column| !unneeded.contains(&column.id));
    }

    /// Returns for each member the column that it has already. No two members get the same.
    fn find(&self, columns: &[Column], members: Members<'_>, scope: Scope<'_>) -> Vec<Option<(usize, Evidence)>> {
        let mut candidates = vec![Vec::new(); members.fields.len()];
        for (index, column) in columns.iter().enumerate() {
            let Some(origin) =
                self.origins.get(&column.id).filter(|origin| members.may_fill(origin) && self.keeps_text_apart(origin))
            else {
                continue;
            };
            let rivals = if origin.former.is_empty() { Rivals::default() } else { self.rivals(columns, index) };
            for (position, field) in members.with_columns() {
                let holds = |_: &Evidence| {
                    origin.is_json == is_json(&field.kind)
                        && can_hold(&column.kind, &field.kind)
                        && !self.was_apart(field, members, column)
                };
                let evidence = scope.evidence(field, origin, &rivals).filter(holds);
                candidates[position].extend(evidence.map(|evidence| (evidence, index)));
            }
        }
        assign(candidates)
    }

    /// Returns whether the replaced table had a field and a column's field in two columns. The column must have an origin.
    fn was_apart(&self, field: &Field, members: Members<'_>, column: &Column) -> bool {
        let message = members.struct_name.unwrap_or_default();
        self.before.keeps_apart(&self.parent, (message, field), column, &self.origins[&column.id])
    }

    /// The column at `index` must have an origin. This reads all columns, so it is left out where no name can be disputed.
    fn rivals(&self, columns: &[Column], index: usize) -> Rivals<'_> {
        let column = &columns[index];
        let has_json = self.origins[&column.id].is_json;
        let alike = columns.iter().filter(|other| other.id != column.id && are_alike(&other.kind, &column.kind));
        let origins = alike.filter_map(|other| self.origins.get(&other.id));
        Rivals(origins.filter(|origin| origin.is_json == has_json).collect())
    }

    /// Removes the aliases that would take the records of another column.
    fn forget_false_names(&mut self, columns: &[Column]) {
        for (index, column) in columns.iter().enumerate() {
            let has_aliases = |origin: &&Origin| origin.numbers.is_empty() && !origin.former.is_empty();
            let Some(mut origin) = self.origins.get(&column.id).filter(has_aliases).cloned() else { continue };
            let rivals = self.rivals(columns, index);
            origin.former.retain(|name, until| !rivals.disprove(name, *until));
            self.origins.insert(column.id, origin);
        }
    }

    fn add(
        &mut self,
        columns: &mut Vec<Column>,
        field: &Field,
        is_branch: bool,
        split_from: Option<i32>,
    ) -> Result<usize, RecordError> {
        let column = self.new_column("", &field.kind)?;
        let unused = FirstUse { record: (i64::MAX, i32::MAX, i64::MAX), position: 0, is_branch };
        let first = self.source.arranges_columns.then_some(unused);
        self.origins.insert(
            column.id,
            Origin {
                name: field.name.clone(),
                is_json: is_json(&field.kind),
                is_branch,
                is_declared_text: (field.name == TEXT_COLUMN).then_some(self.source.only_column != TEXT_COLUMN),
                first,
                split_from,
                ..Origin::default()
            },
        );
        columns.push(column);
        Ok(columns.len() - 1)
    }

    /// A struct gets its fields from [`Self::fill`].
    fn new_column(&mut self, name: &str, kind: &Type) -> Result<Column, RecordError> {
        if self.last_column_id >= FIRST_RESERVED_FIELD_ID - 1 {
            return Err(RecordError::new("the table has no field IDs left"));
        }
        self.last_column_id += 1;
        let id = self.last_column_id;
        let kind = match shape(kind) {
            Shape::Leaf(kind, _) => kind,
            Shape::Members(_) => ColumnType::Struct(Vec::new()),
            Shape::List(item) => ColumnType::List(Box::new(self.new_column("element", item)?)),
            Shape::Map(key, value) => {
                let key = Column { required: true, ..self.new_column("key", &key)? };
                ColumnType::Map(Box::new(key), Box::new(self.new_column("value", value)?))
            }
        };
        Ok(Column::optional(id, name, kind))
    }

    /// Widens and extends a column that [`can_hold`] the type.
    fn fill(&mut self, column: &mut Column, kind: &Type, depth: usize) -> Result<Step, RecordError> {
        if depth > DEPTH_MAX {
            return Err(RecordError::new(format!(
                "the fields of the schema are nested deeper than {DEPTH_MAX} levels"
            )));
        }
        let (action, children) = match (&mut column.kind, shape(kind)) {
            (ColumnType::Struct(columns), Shape::Members(members)) => {
                let outer_id = mem::replace(&mut self.parent_id, column.id);
                let steps = self.members(columns, members, depth + 1)?;
                self.parent_id = outer_id;
                (Action::Struct, steps)
            }
            (ColumnType::List(element), Shape::List(item)) => {
                (Action::Items, vec![self.fill(element, item, depth + 1)?])
            }
            (ColumnType::Map(keys, values), Shape::Map(key, value)) => {
                (Action::Items, vec![self.fill(keys, &key, depth + 1)?, self.fill(values, value, depth + 1)?])
            }
            (present, Shape::Leaf(wanted, action)) => {
                if widens(present, &wanted) {
                    *present = wanted;
                }
                let parts = if matches!(action, Action::Compound(_)) { 0..4 } else { 0..0 };
                (action, parts.map(|position| Step::plain(Action::Part(position))).collect())
            }
            _ => unreachable!("the column was chosen or made for the type"),
        };
        through_optional(kind, |_| Ok(Step::new(action, column.id, children)))
    }
}

impl<'a> Members<'a> {
    /// A struct can become a union, whose branches are named after their types.
    fn may_fill(self, origin: &Origin) -> bool {
        match self.struct_name {
            Some(_) => !origin.is_branch,
            None => origin.records.is_empty() && origin.numbers.is_empty(),
        }
    }

    /// Leaves out the null of a union.
    fn with_columns(self) -> impl Iterator<Item = (usize, &'a Field)> {
        self.fields.iter().enumerate().filter(move |(_, field)| self.struct_name.is_some() || field.kind != Type::Null)
    }
}

fn shape(kind: &Type) -> Shape<'_> {
    match optional(kind).map_or(kind, |(_, inner)| inner) {
        Type::Primitive(primitive) => Shape::Leaf(column_type(*primitive), Action::Primitive(*primitive)),
        Type::Struct(Struct { meaning: Some(meaning), .. }) => {
            Shape::Leaf(compound_type(*meaning), Action::Compound(*meaning))
        }
        Type::Struct(Struct { name, fields, aliases, .. }) => {
            Shape::Members(Members { fields, struct_name: Some(name), struct_aliases: aliases })
        }
        Type::Union(fields) if fields.iter().any(|branch| branch.kind != Type::Null) => {
            Shape::Members(Members { fields, struct_name: None, struct_aliases: &[] })
        }
        Type::List(item) => Shape::List(item),
        Type::Map(key, value) => Shape::Map(Type::Primitive(*key), value),
        Type::Null | Type::Json | Type::Union(_) => Shape::Leaf(ColumnType::String, Action::Json),
    }
}

/// Returns the position and type of a union's branch, if it is the only one besides null.
pub(crate) fn optional(kind: &Type) -> Option<(usize, &Type)> {
    let Type::Union(fields) = kind else { return None };
    let mut branches = Members { fields, struct_name: None, struct_aliases: &[] }.with_columns();
    branches.next().filter(|_| branches.next().is_none()).map(|(position, branch)| (position, &branch.kind))
}

fn through_optional(kind: &Type, plan: impl FnOnce(&Type) -> Result<Step, RecordError>) -> Result<Step, RecordError> {
    let Some((position, inner)) = optional(kind) else { return plan(kind) };
    let mut steps = skips(position);
    steps.push(plan(inner)?);
    Ok(Step::new(Action::Pass, ROOT_ID, steps))
}

/// Returns whether a new branch of a union may take the values of one that is gone: Avro promotes primitive types, and finds a record
/// by its name without the namespace.
fn may_succeed(branch: &Field, column: &Column, origin: &Origin) -> bool {
    let are_leaves = matches!(shape(&branch.kind), Shape::Leaf(..)) && column.kind.children().is_empty();
    origin.is_branch && (are_leaves || branch.name.rsplit('.').next() == origin.name.rsplit('.').next())
}

fn is_json(kind: &Type) -> bool {
    match shape(kind) {
        Shape::Leaf(_, action) => action == Action::Json,
        Shape::List(inner) | Shape::Map(_, inner) => is_json(inner),
        Shape::Members(_) => false,
    }
}

/// Returns whether the column holds the values of the type, once it is widened and its structs have all fields.
pub(crate) fn can_hold(column: &ColumnType, kind: &Type) -> bool {
    match (column, shape(kind)) {
        (_, Shape::Leaf(wanted, _)) => *column == wanted || widens(column, &wanted) || widens(&wanted, column),
        (ColumnType::Struct(_), Shape::Members(_)) => true,
        (ColumnType::List(element), Shape::List(item)) => can_hold(&element.kind, item),
        // Iceberg allows no change to the keys of a map.
        (ColumnType::Map(keys, values), Shape::Map(Type::Primitive(key), value)) => {
            keys.kind == column_type(key) && can_hold(&values.kind, value)
        }
        _ => false,
    }
}

/// Returns whether each of two columns [`can_hold`] the types that the other can.
fn are_alike(one: &ColumnType, other: &ColumnType) -> bool {
    match (one, other) {
        (ColumnType::Struct(_), ColumnType::Struct(_)) => true,
        (ColumnType::List(one), ColumnType::List(other)) => are_alike(&one.kind, &other.kind),
        (ColumnType::Map(keys, one), ColumnType::Map(other_keys, other)) => {
            keys.kind == other_keys.kind && are_alike(&one.kind, &other.kind)
        }
        _ => one == other || widens(one, other) || widens(other, one),
    }
}

/// The type promotions of Iceberg's format version 2.
fn widens(from: &ColumnType, to: &ColumnType) -> bool {
    match (from, to) {
        (ColumnType::Int, ColumnType::Long) | (ColumnType::Float, ColumnType::Double) => true,
        (ColumnType::Decimal { precision, scale }, ColumnType::Decimal { precision: wider, scale: same }) => {
            precision < wider && scale == same
        }
        _ => false,
    }
}

fn ids_of(column: &Column) -> Vec<i32> {
    column.kind.children().into_iter().flat_map(ids_of).chain([column.id]).collect()
}

fn skips(count: usize) -> Vec<Step> {
    (0..count).map(|_| Step::plain(Action::Skip)).collect()
}

fn too_many_columns() -> RecordError {
    RecordError::new(format!("the table would have more than {COLUMNS_MAX} columns with the fields of this schema"))
}
