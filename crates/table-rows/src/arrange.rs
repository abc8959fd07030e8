//! Gives new columns the names and the order that they get if the records are read in the order of their timestamps.
//!
//! Partitions are read in any order. Without this, chance would decide which of two types gets the plain name of a field, and a
//! rebuild could swap the columns. Columns are fixed once the table has caught up with them.

use chronik_iceberg::{Field as Column, Type};

use crate::identity::{Names, needs_other_name, wanted_name};
use crate::inherited;
use crate::mapping::{FirstUse, Mapping};
use crate::record::Record;
use crate::step::Step;

impl Mapping {
    /// Returns the mapping for a commit. `is_complete`: all partitions were read to their ends, which fixes the columns.
    #[must_use]
    pub fn arranged(&self, is_complete: bool) -> Mapping {
        let mut mapping = self.clone();
        arrange(&mut mapping.fields, "", self);
        if is_complete {
            mapping.origins.values_mut().for_each(|origin| origin.first = None);
        }
        mapping
    }

    /// Notes a record whose schema has the plan `step`. Returns whether that fills a column that is not fixed.
    pub(crate) fn note_use(&mut self, step: &Step, record: &Record<'_>) -> bool {
        let record = (record.timestamp_ms, record.partition, record.offset);
        let (mut steps, mut position, mut has_new_column) = (vec![step], 0, false);
        while let Some(step) = steps.pop() {
            if let Some(first) = self.origins.get_mut(&step.id).and_then(|origin| origin.first.as_mut()) {
                *first = FirstUse { record, position, ..*first }.min(*first);
                has_new_column = true;
            }
            steps.extend(step.children.iter().rev());
            position += 1;
        }
        has_new_column
    }
}

/// `parent` is as for [`inherited::key`].
fn arrange(columns: &mut [Column], parent: &str, mapping: &Mapping) {
    let origins = &mapping.origins;
    let key = |column: &Column| origins.get(&column.id).map(|origin| inherited::key(parent, column, origin));
    for column in columns.iter_mut() {
        if let Some(key) = key(column) {
            arrange_within(&mut column.kind, &key, mapping);
        }
    }
    let first_use = |column: &Column| origins.get(&column.id)?.first;
    let mut places = Vec::from_iter((0..columns.len()).filter(|place| first_use(&columns[*place]).is_some()));
    let has_old_property = places.iter().any(|place| !mapping.is_new_property(&origins[&columns[*place].id]));
    if !has_old_property && places.is_sorted_by_key(|place| first_use(&columns[*place])) {
        return;
    }
    let mut unnamed =
        Vec::from_iter(places.iter().map(|place| Column { name: String::new(), ..columns[*place].clone() }));
    unnamed.sort_by_key(first_use);
    places.iter().zip(unnamed).for_each(|(place, column)| columns[*place] = column);
    let mut names = Names::of(columns, parent.is_empty());
    places.sort_by_key(|place| {
        let origin = &origins[&columns[*place].id];
        (mapping.is_new_property(origin), needs_other_name(origin))
    });
    for place in places {
        let is_branch = first_use(&columns[place]).is_some_and(|first| first.is_branch);
        let named = columns.iter().filter(|other| !other.name.is_empty());
        let former = mapping.inherited_name(parent, &columns[place], &origins[&columns[place].id]);
        columns[place].name =
            names.take(&former.unwrap_or_else(|| wanted_name(&columns[place], is_branch, named, origins)));
    }
}

fn arrange_within(kind: &mut Type, parent: &str, mapping: &Mapping) {
    match kind {
        Type::Struct(columns) => arrange(columns, parent, mapping),
        Type::List(inner) | Type::Map(_, inner) => arrange_within(&mut inner.kind, parent, mapping),
        _ => {}
    }
}
