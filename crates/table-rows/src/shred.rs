//! The visitor that writes the values of one record into the open row.

use chronik_schema::{Container, Primitive, RecordError, Scalar, Visitor};

use crate::chunk::Cell;
use crate::convert::{self, Conversion, Parts, out_of_range};
use crate::debezium::ADDED_OPERATION;
use crate::layout::{ROOT, ROOT_ID};
use crate::limits::ROW_BYTES_MAX;
use crate::mapping::{ROW_UNDECLARED_MAX, Undeclared, name_hash};
use crate::numbers::{Numbers, number_hash};
use crate::placeholder::{DELETED, PLACEHOLDER, Placeholders, Unchanged, encodes_placeholder};
use crate::row_group::RowGroup;
use crate::step::{Action, Step};

pub(crate) struct Shredder<'a> {
    group: &'a mut RowGroup,
    /// The fields and items so far. They count as bytes, because skipped ones cost time too.
    visited: usize,
    has_row: bool,
    /// The letter in Debezium's `op`.
    operation: Option<u8>,
    /// The value is a change event, whose `op` has a column unless the table unwraps.
    pub(crate) is_event: bool,
    /// That column, or the one of `__op`, once it has come.
    operation_column: Option<i32>,
    parts: Parts,
    conversion: Conversion,
    /// Only in an upsert table.
    placeholders: Option<Placeholders>,
    /// A column of times has null for a placeholder.
    lacks_time: bool,
    /// A field that the schema lacks has a placeholder.
    has_raw_placeholder: bool,
    /// The row has a field that its schema knows.
    has_column: bool,
    /// The column of the field `__deleted`, once it has come.
    deleted_column: Option<i32>,
    /// That field is true.
    marks_deletion: bool,
    pub(crate) undeclared: Undeclared,
    pub(crate) numbers: Numbers,
}

#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    step: &'a Step,
    repetition: u8,
    /// The field that a placeholder here stands for: the outermost list, map or union, or else the innermost field.
    column: i32,
    /// The place lies within a list, a map, a union, or a struct that fills one primitive column.
    is_part: bool,
}

impl<'a> Place<'a> {
    /// Returns the place of a whole value, or of a field that has only structs around it.
    pub(crate) fn of(step: &'a Step) -> Self {
        Self { step, repetition: 0, column: step.column(), is_part: false }
    }
}

impl<'a> Shredder<'a> {
    pub(crate) fn new(group: &'a mut RowGroup, is_upsert: bool) -> Self {
        Self {
            group,
            visited: 0,
            has_row: false,
            operation: None,
            is_event: false,
            operation_column: None,
            parts: Parts::default(),
            conversion: Conversion::default(),
            placeholders: is_upsert.then(Placeholders::default),
            lacks_time: false,
            has_raw_placeholder: false,
            has_column: false,
            deleted_column: None,
            marks_deletion: false,
            undeclared: Undeclared::new(),
            numbers: Numbers::default(),
        }
    }

    /// Returns whether the columns lack a part of the value: a field that its schema lacks, or digits.
    pub(crate) fn is_lossy(&self) -> bool {
        self.conversion.is_lossy
    }

    /// Returns the reason why the row is bad although it keeps its columns. Protobuf leaves out all fields that have their default.
    pub(crate) fn flaw(&self, is_json_object: bool) -> Option<&'static str> {
        if self.has_raw_placeholder && self.operation != Some(b'r') {
            return Some("a field that the schema lacks has Debezium's placeholder, so its value is unknown");
        }
        (is_json_object && self.is_lossy() && self.has_row && !self.has_column)
            .then_some("the schema has none of the value's properties")
    }

    /// Returns the values for which the record has Debezium's placeholder. The read of a snapshot has all values.
    pub(crate) fn into_unchanged(self) -> Result<Vec<Unchanged>, RecordError> {
        match (self.placeholders, self.operation) {
            (_, Some(b'r')) if self.lacks_time => {
                Err(RecordError::new("the read of a snapshot has Debezium's placeholder in the place of a time"))
            }
            (None, _) | (_, Some(b'r')) => Ok(Vec::new()),
            (Some(placeholders), _) => placeholders.finish(),
        }
    }

    /// Returns whether the record is a change event of Debezium that creates its row.
    pub(crate) fn is_creation(&self) -> bool {
        self.operation == Some(b'c')
    }

    /// Returns whether the row stands for a deleted one, as Debezium's `ExtractNewRecordState` writes it.
    pub(crate) fn marks_deletion(&self) -> bool {
        self.marks_deletion
    }

    /// Returns whether a change event of Debezium deletes its row. An event that changes no single row is an error.
    pub(crate) fn is_deletion(&self) -> Result<bool, RecordError> {
        match self.operation {
            Some(b'd') => Ok(true),
            Some(b't') => Err(RecordError::new("the source table was truncated, which deletes no rows here")),
            Some(_) if self.has_row || self.group.has_written_child(ROOT) => Ok(false),
            _ => Err(RecordError::new("the value is no change event of Debezium: it lacks `after` or `op`")),
        }
    }

    fn note_undeclared(&mut self, place: Place<'_>, hash: u32) {
        if place.step.action == Action::Struct && self.undeclared.len() < ROW_UNDECLARED_MAX {
            self.undeclared.insert((place.step.column(), hash));
        }
    }

    fn look_for_placeholder(&mut self, place: Place<'_>, value: Scalar<'_>) {
        self.marks_deletion |=
            self.deleted_column == Some(place.column) && matches!(value, Scalar::Boolean(true) | Scalar::Text("true"));
        if self.operation_column == Some(place.column)
            && let Scalar::Text(text) = value
            && let [letter] = text.as_bytes()
        {
            self.operation.get_or_insert(*letter);
        }
        match &mut self.placeholders {
            Some(placeholders) if place.is_part => placeholders.part(place.column, value),
            Some(placeholders) if place.column != ROOT_ID && place.step.id == place.column => {
                placeholders.whole(place.column, value);
            }
            _ => {}
        }
    }

    #[inline]
    fn count_value(&mut self) -> Result<(), RecordError> {
        self.visited += 1;
        if self.visited + self.group.row_bytes > ROW_BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }
}

impl<'a> Visitor for Shredder<'a> {
    type Place = Place<'a>;

    #[inline]
    fn wants_json(&self, place: Place<'a>) -> bool {
        matches!(place.step.action, Action::Json)
    }

    #[inline]
    fn discards(&self, place: Place<'a>) -> bool {
        place.step.action == Action::Skip && !place.is_part
    }

    #[inline]
    fn scalar(&mut self, place: Place<'a>, value: Scalar<'_>) -> Result<(), RecordError> {
        if self.placeholders.is_some() {
            self.look_for_placeholder(place, value);
        }
        match (place.step.action, value) {
            (_, Scalar::Null | Scalar::Json("null")) => {}
            (Action::Primitive(Primitive::TimeText(_)), Scalar::Text(PLACEHOLDER)) if self.placeholders.is_some() => {
                (self.conversion.is_lossy, self.lacks_time) = (true, true);
            }
            (Action::Primitive(primitive), _) => {
                write(self.group, place, convert::cell(primitive, value, &mut self.conversion)?)?
            }
            (Action::Json, Scalar::Json(json)) => write(self.group, place, Cell::Bytes(json.as_bytes()))?,
            (Action::Part(position), Scalar::Integer(number)) => {
                (self.parts.integers[position], self.parts.is_present[position]) = (number, true);
            }
            (Action::Part(position), Scalar::Bytes(bytes)) => {
                bytes.clone_into(&mut self.parts.bytes);
                self.parts.is_present[position] = true;
            }
            (Action::Operation, Scalar::Text(letter)) if letter.len() == 1 => self.operation = letter.bytes().next(),
            (Action::Skip | Action::Operation, _) => {}
            _ => return Err(out_of_range()),
        }
        Ok(())
    }

    #[inline]
    fn field(&mut self, place: Place<'a>, position: usize, name: &str) -> Result<Place<'a>, RecordError> {
        let step = place.step.child(position);
        let is_part = place.is_part || matches!(place.step.action, Action::Compound(_));
        if let Some(placeholders) = self.placeholders.as_mut().filter(|_| is_part) {
            placeholders.field(name);
        }
        self.has_column |= matches!(place.step.action, Action::Struct);
        if place.step.node == ROOT && name == DELETED {
            self.deleted_column = Some(step.column());
        }
        if place.step.node == ROOT
            && place.step.action == Action::Struct
            && (name == ADDED_OPERATION || (self.is_event && name == "op"))
        {
            self.operation_column = Some(step.column());
        }
        if self.group.is_written(step.node) {
            return Err(RecordError::new("the object has this property twice"));
        }
        self.count_value().map(|()| if is_part { Place { step, is_part, ..place } } else { Place::of(step) })
    }

    fn undeclared(&mut self, place: Place<'a>, bytes: &[u8]) {
        if matches!(place.step.action, Action::Struct | Action::Compound(_)) {
            self.conversion.is_lossy = true;
            self.has_raw_placeholder |= self.placeholders.is_some() && encodes_placeholder(bytes);
        }
    }

    fn undeclared_name(&mut self, place: Place<'a>, name: &str) {
        self.note_undeclared(place, name_hash(name));
    }

    fn undeclared_number(&mut self, place: Place<'a>, message: &str, number: u64) {
        match place.step.action {
            Action::Json => self.numbers.note_undeclared(number_hash(message, number)),
            _ => self.note_undeclared(place, number_hash(message, number)),
        }
    }

    #[inline]
    fn named_number(&mut self, place: Place<'a>, owner: &str, number: i64, name: &str) {
        match place.step.action {
            Action::Json => self.numbers.note_name(place.step.id, owner, number, name),
            // The column has one enum, whatever its name is in each version.
            Action::Primitive(_) => self.numbers.note_name(place.step.id, "", number, name),
            _ => {}
        }
    }

    fn lacks_part(&mut self, place: Place<'a>) {
        self.conversion.is_lossy |= place.step.action != Action::Skip;
    }

    fn item(&mut self, place: Place<'a>, index: usize, key: Option<Scalar<'_>>) -> Result<Place<'a>, RecordError> {
        self.count_value()?;
        if !matches!(place.step.action, Action::Items) {
            return Ok(place);
        }
        let repetition = self.group.begin_item(place.step.node, index, place.repetition);
        let place = Place { repetition, is_part: true, ..place };
        if let Some(placeholders) = self.placeholders.as_mut().filter(|_| index == 0) {
            placeholders.begin_items();
        }
        match key {
            None => {}
            Some(Scalar::Null) => return Err(RecordError::new("a key of the map is null")),
            Some(key) => self.scalar(Place { step: place.step.child(0), ..place }, key)?,
        }
        Ok(Place { step: place.step.child(usize::from(key.is_some())), ..place })
    }

    fn end(&mut self, place: Place<'a>, container: Container, items: usize) -> Result<(), RecordError> {
        let Step { action, node, .. } = *place.step;
        if let Some(placeholders) = self.placeholders.as_mut().filter(|_| action == Action::Items) {
            placeholders.end_items();
        }
        match action {
            Action::Struct if node == ROOT => self.has_row = true,
            Action::Struct => self.group.end_struct(node, place.repetition),
            // Readers fail on such a map, or choose different values.
            Action::Items if container == Container::Map && !self.group.has_distinct_keys(node, items) => {
                return Err(RecordError::new("the map has a key twice"));
            }
            Action::Items => self.group.end_items(node, items, place.repetition),
            Action::Compound(meaning) => {
                if let Some(cell) =
                    convert::compound_cell(meaning, &std::mem::take(&mut self.parts), &mut self.conversion)?
                {
                    write(self.group, place, cell)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    #[inline]
    fn branch(&mut self, place: Place<'a>, position: usize) -> Place<'a> {
        let step = place.step.child(position);
        let is_part = place.is_part || (place.step.action == Action::Struct && place.step.node != ROOT);
        if is_part { Place { step, is_part, ..place } } else { Place::of(step) }
    }

    #[inline]
    fn end_branch(&mut self, Place { step, repetition, .. }: Place<'a>, _: usize) {
        if step.node != ROOT && self.group.has_written_child(step.node) {
            self.group.end_struct(step.node, repetition);
        }
    }
}

/// The visitor that keeps nothing, to find out whether a value can be decoded.
#[derive(Default)]
pub(crate) struct Counter(usize);

impl Visitor for Counter {
    type Place = ();

    fn scalar(&mut self, (): (), _: Scalar<'_>) -> Result<(), RecordError> {
        Ok(())
    }

    fn field(&mut self, (): (), position: usize, _: &str) -> Result<(), RecordError> {
        self.item((), position, None)
    }

    fn item(&mut self, (): (), _: usize, _: Option<Scalar<'_>>) -> Result<(), RecordError> {
        self.0 += 1;
        if self.0 > ROW_BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }

    fn end(&mut self, (): (), _: Container, _: usize) -> Result<(), RecordError> {
        Ok(())
    }
}

#[inline]
fn write(group: &mut RowGroup, place: Place<'_>, cell: Cell<'_>) -> Result<(), RecordError> {
    if matches!(cell, Cell::Bytes(bytes) if group.row_bytes + bytes.len() > ROW_BYTES_MAX) {
        return Err(too_large());
    }
    group.write(place.step.node, cell, place.repetition).ok_or_else(out_of_range)
}

#[cold]
pub(crate) fn too_large() -> RecordError {
    RecordError::new(format!("the value takes more than {} MiB as a row", ROW_BYTES_MAX >> 20))
}
