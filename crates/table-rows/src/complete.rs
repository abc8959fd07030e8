//! Writes rows that have Debezium's placeholders again, with the values of the earlier rows of their keys (ADR 0087).
//!
//! Like a merge, it copies one column at a time, so it works for every type and across changes of the columns. A value that no
//! earlier row has becomes null, and makes the row bad.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use chronik_iceberg::{Field, Type};

use crate::chunk::{Cell, Chunk};
use crate::debezium;
use crate::error::FileError;
use crate::file::{FileWriter, ParquetFile};
use crate::input::{InputFile, Level, guarded, paths};
use crate::layout::{Layout, Leaf, parquet_schema};
use crate::limits::{CHUNKS_MAX, DEPTH_MAX};
use crate::mapping::{ERROR_FIELD_ID, Mapping, RAW_FIELD_ID};
use crate::merge::Route;
use crate::placeholder::{
    DELETED, Unchanged, has_placeholder, marks_deletion, properties, property, raw_marks_deletion,
};

/// The rows whose earlier values are in memory together. These come from one row group.
const ROWS_MAX: usize = 1024;

/// The beginning of the reason for an unknown value. It follows any other reason of the row.
/// Stored rows have these words, so they never change.
const LEFT_OUT: &str = "Debezium has left out the unchanged value of";
/// Its end, after the names of the values.
const NO_SOURCE: &str = ", and no earlier row of the key has it";

/// A row of a file that the caller has numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowPlace {
    pub file: u32,
    pub position: u64,
}

/// A row with placeholders.
#[derive(Clone, Debug)]
pub struct Stub {
    pub row: RowPlace,
    /// Each with the last row of the key that had no placeholder for it, if the table has one. A value comes before
    /// those that lie in it.
    pub values: Vec<(Unchanged, Option<RowPlace>)>,
}

/// After an error, a completer has to be dropped.
pub struct Completer {
    mapping: Mapping,
    inputs: BTreeMap<u32, InputFile>,
    file: Option<FileWriter>,
}

/// The entries of one leaf in some rows.
struct Gathered {
    chunk: Chunk,
    /// The entries of each row, and the index of its first value.
    rows: BTreeMap<RowPlace, (Range<usize>, usize)>,
}

/// The first leaf of a column, which says whether a row has its value.
struct FirstLeaf {
    index: usize,
    /// The definition level at which the column is not null.
    definition: u8,
    /// The cells of the column may lack digits that only `_raw` has.
    may_round: bool,
}

/// The changes of one stub.
#[derive(Default)]
struct Completion {
    /// By column: the row to copy it from, or `None` for null.
    sources: BTreeMap<i32, Option<RowPlace>>,
    /// By column: its new text.
    texts: BTreeMap<i32, String>,
}

impl Stub {
    /// Returns the oldest of its own row and those that it takes a value from. Rows are older if their files have lower numbers.
    pub fn oldest_source(&self) -> RowPlace {
        self.values.iter().filter_map(|(_, source)| *source).fold(self.row, RowPlace::min)
    }
}

impl Completer {
    /// Begins with no input and no rows.
    pub fn new(mapping: &Mapping) -> Self {
        Self { mapping: mapping.clone(), inputs: BTreeMap::new(), file: None }
    }

    /// Makes the rows of a file available under its number.
    pub fn open(&mut self, number: u32, file: Bytes) -> Result<(), FileError> {
        self.inputs.insert(number, guarded(|| InputFile::open(file))?);
        Ok(())
    }

    /// Frees the memory of a file.
    pub fn close(&mut self, number: u32) {
        self.inputs.remove(&number);
    }

    /// Adds the complete rows of `stubs`, in any order. The files of all their rows have to be open.
    pub fn append(&mut self, stubs: &[Stub]) -> Result<(), FileError> {
        let mut groups: BTreeMap<_, Vec<&Stub>> = BTreeMap::new();
        for stub in stubs {
            let source = stub.oldest_source();
            groups.entry((source.file, self.row_group(source)?.0)).or_default().push(stub);
        }
        guarded(|| groups.values().flat_map(|group| group.chunks(ROWS_MAX)).try_for_each(|stubs| self.write(stubs)))
    }

    /// Returns whether the open file should end.
    pub fn is_full(&self, file_bytes: usize) -> bool {
        self.file.as_ref().is_some_and(|file| file.bytes() >= file_bytes || file.chunks() >= CHUNKS_MAX)
    }

    /// Returns the open file, unless it has no rows. The next row begins another.
    pub fn finish(&mut self) -> Result<Option<ParquetFile>, FileError> {
        self.file.take().map(FileWriter::finish).transpose()
    }

    fn write(&mut self, stubs: &[&Stub]) -> Result<(), FileError> {
        let (targets, leaves) =
            (paths(&*parquet_schema(&self.mapping.fields)?, &[])?, Layout::of(&self.mapping.fields).leaves);
        let level_of = |leaf: usize, column: i32| targets[leaf].iter().find(|level| level.id == Some(column)).copied();
        let rounding = leaves.iter().zip(&targets).filter(|(leaf, _)| may_round(&leaf.kind));
        let rounding = BTreeSet::from_iter(rounding.flat_map(|(_, path)| path).filter_map(|level| level.id));
        // The field has a column for each of its types.
        let is_mark = |id: &i32| self.mapping.origins.get(id).is_some_and(|origin| origin.name == DELETED);
        let marks = Vec::from_iter(self.mapping.fields.iter().map(|field| field.id).filter(is_mark));
        let gather = |leaf: usize| {
            let needs_source = |column: i32| match leaves[leaf].id {
                ERROR_FIELD_ID | RAW_FIELD_ID => true,
                _ if marks.iter().any(|id| level_of(leaf, *id).is_some()) => true,
                _ => level_of(leaf, column).is_some(),
            };
            let values = stubs.iter().flat_map(|stub| &stub.values).filter(|(value, _)| needs_source(value.column));
            let rows = values.filter_map(|(_, source)| *source).chain(stubs.iter().map(|stub| stub.row));
            self.gather(&leaves[leaf], &targets[leaf], &rows.collect())
        };
        let columns = stubs.iter().flat_map(|stub| &stub.values).map(|(value, _)| value.column);
        let (mut first_leaves, mut by_leaf) = (BTreeMap::new(), BTreeMap::new());
        for column in BTreeSet::from_iter(columns.chain([ERROR_FIELD_ID, RAW_FIELD_ID]).chain(marks.iter().copied())) {
            let first = (0..leaves.len()).find_map(|index| level_of(index, column).map(|level| (index, level)));
            let (index, level) = first.ok_or_else(|| FileError::other_type(column))?;
            first_leaves.insert(
                column,
                FirstLeaf { index, definition: level.definition as u8, may_round: rounding.contains(&column) },
            );
            by_leaf.insert(index, gather(index)?);
        }
        let of_column = |id: i32| &by_leaf[&first_leaves[&id].index];
        let is_deleted = |row: &RowPlace| {
            marks.iter().any(|id| of_column(*id).is_true(*row))
                || matches!(of_column(RAW_FIELD_ID).first_value(*row), Some(Cell::Bytes(raw)) if raw_marks_deletion(raw))
        };
        let sources = stubs.iter().flat_map(|stub| &stub.values).filter_map(|(_, source)| *source);
        let deleted = BTreeSet::from_iter(BTreeSet::from_iter(sources).into_iter().filter(is_deleted));
        let completions =
            Vec::from_iter(stubs.iter().map(|stub| self.complete(stub, &first_leaves, &by_leaf, &deleted)));
        let mut chunks = Vec::new();
        for (index, leaf) in leaves.iter().enumerate() {
            let gathered = by_leaf.remove(&index).map_or_else(|| gather(index), Ok)?;
            let mut chunk = Chunk::new(leaf);
            for (stub, completion) in stubs.iter().zip(&completions) {
                let source = targets[index]
                    .iter()
                    .find_map(|level| Some((*completion.sources.get(&level.id?)?, level.definition as u8)));
                let copied = match (completion.texts.get(&leaf.id), source) {
                    (Some(text), _) => chunk.push(Cell::Bytes(text.as_bytes()), 0),
                    // The structs around a null stay.
                    (None, Some((None, definition))) => Some(chunk.push_levels(definition - 1, 0)),
                    (None, Some((Some(row), _))) => gathered.copy(row, &mut chunk),
                    (None, None) => gathered.copy(stub.row, &mut chunk),
                };
                copied.ok_or_else(|| FileError::other_type(leaf.id))?;
            }
            chunks.push(chunk);
        }
        let file = self.file.take().map_or_else(|| FileWriter::new(&self.mapping.fields), Ok)?;
        self.file.insert(file).write_chunks(chunks)
    }

    fn complete(
        &self,
        stub: &Stub,
        first_leaves: &BTreeMap<i32, FirstLeaf>,
        by_leaf: &BTreeMap<usize, Gathered>,
        deleted: &BTreeSet<RowPlace>,
    ) -> Completion {
        let (mut completion, mut unknown) = (Completion::default(), Vec::<String>::new());
        let errors = &by_leaf[&first_leaves[&ERROR_FIELD_ID].index];
        let has_raw = |row: &RowPlace| by_leaf[&first_leaves[&RAW_FIELD_ID].index].definition(*row) > 0;
        let mut lacked = Vec::<&Unchanged>::new();
        for (value @ Unchanged { column, path }, source) in &stub.values {
            if lacked.iter().any(|outer| value.lies_in(outer)) {
                continue;
            }
            // The source has placeholders itself, which later values of the stub replace.
            let has_parts = stub.values.iter().any(|(other, _)| other != value && other.lies_in(value));
            let is_value = |text: &str| has_parts || !has_placeholder(text);
            let first = &first_leaves[column];
            let gathered = &by_leaf[&first.index];
            let mut names = field_names(Vec::from_iter(&self.mapping.fields), *column).unwrap_or_default();
            let is_schemaless = names == ["_text"];
            let source = source.filter(|row| match is_schemaless {
                true => !marks_deletion(gathered.text(*row)),
                false => !deleted.contains(row),
            });
            names.retain(|name| path.is_empty() || *name != "_text");
            names.extend(path.iter().map(String::as_str));
            let row_names = || match is_schemaless {
                true => Vec::from_iter(debezium::payload(gathered.text(stub.row)).into_keys()),
                false => Vec::from_iter(self.mapping.fields.iter().map(|field| field.name.clone())),
            };
            // The `before` of the earlier change event is one change too old.
            let source = source.filter(|_| !debezium::lies_in_before(&names, row_names));
            // Earlier versions have written the placeholder as the value.
            let is_known = if path.is_empty() {
                let source =
                    source.filter(|row| gathered.definition(*row) >= first.definition && is_value(gathered.text(*row)));
                completion.sources.insert(*column, source);
                completion
                    .texts
                    .extend(source.filter(|_| has_parts).map(|row| (*column, gathered.text(row).to_owned())));
                if first.may_round && source.as_ref().is_some_and(has_raw) && !has_raw(&stub.row) {
                    completion.sources.insert(RAW_FIELD_ID, source);
                }
                source.is_some()
            } else {
                let earlier = source.and_then(|row| property(gathered.text(row), path));
                let earlier = earlier.filter(|json| *json != "null" && is_value(json));
                let text = completion.texts.entry(*column).or_insert_with(|| gathered.text(stub.row).to_owned());
                replace_property(text, path, earlier.unwrap_or("null"));
                earlier.is_some()
            };
            match source.filter(|_| is_known) {
                // An object of a bad row may have null for an unknown property.
                Some(row) if errors.text(row).is_empty() => {}
                Some(row) => {
                    let json = property(gathered.text(row), path).unwrap_or_default();
                    // The names of its properties leave out `_text`.
                    let outer = names[..names.len() - path.len()].iter().filter(|name| **name != "_text");
                    let prefix = String::from_iter(outer.flat_map(|name| [*name, "."]));
                    let nulls = unknown_nulls(json, path, errors.text(row));
                    unknown.extend(nulls.into_iter().map(|inner| format!("{prefix}{inner}")));
                }
                None => {
                    unknown.push(names.join("."));
                    lacked.push(value);
                }
            }
        }
        // A row that is completed a second time may have lacked other values.
        let before = errors.text(stub.row);
        let mut error = before.split(LEFT_OUT).next().unwrap_or_default().trim_end_matches("; ").to_owned();
        if !unknown.is_empty() {
            let (separator, names) = (if error.is_empty() { "" } else { "; " }, unknown.join(", "));
            error = format!("{error}{separator}{LEFT_OUT} {names}{NO_SOURCE}");
        }
        if error.is_empty() {
            completion.sources.insert(ERROR_FIELD_ID, None);
        } else {
            completion.texts.insert(ERROR_FIELD_ID, error);
        }
        completion
    }

    fn gather(&self, leaf: &Leaf, target: &[Level], wanted: &BTreeSet<RowPlace>) -> Result<Gathered, FileError> {
        let (mut chunk, mut rows, mut wanted) = (Chunk::new(leaf), BTreeMap::new(), wanted.iter().copied().peekable());
        let other_type = || FileError::other_type(leaf.id);
        while let Some(first) = wanted.peek().copied() {
            let ((group, mut positions), input) = (self.row_group(first)?, &self.inputs[&first.file]);
            let route = Route::of(input, group, target, &leaf.kind).ok_or_else(other_type)?;
            let (mut cursor, mut copied_row) = (input.cursor(group, route.column)?, None);
            while let Some(entry) = cursor.read()? {
                if entry.repetition == 0 {
                    let in_group = |row: &&RowPlace| row.file == first.file && positions.contains(&row.position);
                    if wanted.peek().filter(in_group).is_none() {
                        break;
                    }
                    let position = positions.next();
                    copied_row = wanted.next_if(|row| Some(row.position) == position);
                }
                if let Some(row) = copied_row {
                    let (entries, _) = rows.entry(row).or_insert((chunk.definitions.len()..0, chunk.value_count()));
                    route.copy(&entry, &mut chunk).ok_or_else(other_type)?;
                    entries.end = chunk.definitions.len();
                }
            }
            if wanted.peek() == Some(&first) {
                return Err(FileError::damaged("a column ends early"));
            }
        }
        Ok(Gathered { chunk, rows })
    }

    /// Returns the index of the row group of a row, and the positions in it.
    fn row_group(&self, row: RowPlace) -> Result<(usize, Range<u64>), FileError> {
        let mut positions = 0..0;
        for (group, metadata) in self.inputs.get(&row.file).into_iter().flat_map(InputFile::row_groups).enumerate() {
            positions = positions.end..positions.end + metadata.num_rows() as u64;
            if positions.contains(&row.position) {
                return Ok((group, positions));
            }
        }
        Err(FileError::damaged("it lacks the row of a key"))
    }
}

impl Gathered {
    /// Returns the definition level of the first entry of a row.
    fn definition(&self, row: RowPlace) -> u8 {
        self.chunk.definitions[self.rows[&row].0.start]
    }

    fn first_value(&self, row: RowPlace) -> Option<Cell<'_>> {
        (self.definition(row) == self.chunk.definition).then(|| self.chunk.value(self.rows[&row].1))
    }

    fn is_true(&self, row: RowPlace) -> bool {
        matches!(self.first_value(row), Some(Cell::Boolean(true) | Cell::Bytes(b"true")))
    }

    /// Returns the first value of a row if that is text, and otherwise an empty one.
    fn text(&self, row: RowPlace) -> &str {
        match self.first_value(row) {
            Some(Cell::Bytes(bytes)) => str::from_utf8(bytes).unwrap_or_default(),
            _ => "",
        }
    }

    /// Returns the bytes that the entries take.
    fn copy(&self, row: RowPlace, to: &mut Chunk) -> Option<usize> {
        let (entries, mut next_value) = self.rows[&row].clone();
        let copy = |entry: usize| {
            let (definition, repetition) =
                (self.chunk.definitions[entry], self.chunk.repetitions.get(entry).copied().unwrap_or(0));
            if definition < self.chunk.definition {
                return Some(to.push_levels(definition, repetition));
            }
            next_value += 1;
            to.push(self.chunk.value(next_value - 1), repetition)
        };
        entries.map(copy).sum()
    }
}

fn may_round(kind: &Type) -> bool {
    matches!(kind, Type::Float | Type::Double | Type::Date | Type::Timestamp | Type::Timestamptz)
}

/// Returns the names on the path to the field with this ID.
fn field_names(fields: Vec<&Field>, id: i32) -> Option<Vec<&str>> {
    fields.into_iter().find_map(|field| {
        let mut names = if field.id == id { Vec::new() } else { field_names(field.kind.children(), id)? };
        names.insert(0, field.name.as_str());
        Some(names)
    })
}

/// Returns the nulls of `json` that may stand for unknown values, each by its path in the column. `json` lies at `path` in a row
/// with this `error`.
///
/// The column may have had another name then, so only the ends of the listed names count. In doubt, a null is unknown.
fn unknown_nulls(json: &str, path: &[String], error: &str) -> Vec<String> {
    let Some((_, listed)) = error.split_once(LEFT_OUT) else { return Vec::new() };
    let (mut ends, mut found) = (BTreeSet::new(), Vec::new());
    for name in listed.trim_end_matches(NO_SOURCE).split(',') {
        ends.insert(name);
        ends.extend(name.match_indices([' ', '.']).map(|(at, _)| &name[at + 1..]));
    }
    let mut pending = vec![(json, path.join("."), path.len())];
    while let Some((json, outer, depth)) = pending.pop() {
        if depth > DEPTH_MAX || outer.len() > listed.len() {
            continue;
        }
        for (name, value) in properties(json) {
            let inner = if depth == 0 { name } else { format!("{outer}.{name}") };
            if value.get().starts_with('{') {
                pending.push((value.get(), inner, depth + 1));
            } else if value.get() == "null" && inner.rsplit(',').next().is_some_and(|end| ends.contains(end)) {
                found.push(inner);
            }
        }
    }
    found.sort();
    found
}

/// Keeps all other text of the object.
fn replace_property(object: &mut String, path: &[String], json: &str) {
    let old = property(object, path).map(|old| (old.as_ptr().addr(), old.len()));
    if let Some((address, length)) = old {
        let start = address - object.as_ptr().addr();
        object.replace_range(start..start + length, json);
    }
}
