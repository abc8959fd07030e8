//! Fills Parquet files with one row for each record.

use chronik_schema::RecordError;

use crate::debezium;
use crate::error::FileError;
use crate::file::{FileWriter, ParquetFile};
use crate::limits::{CHUNKS_MAX, HEADERS_MAX, ROW_BYTES_MAX, row_group_bytes};
use crate::mapping::Mapping;
use crate::placeholder::{Unchanged, marks_deletion};
use crate::plans::{Lookup, Obstacle, Plans};
use crate::record::{Record, Schemas};
use crate::row_group::{Remarks, RowGroup};
use crate::shred::{Shredder, too_large};

#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The size of a full file. Its last row and its footer can go beyond that.
    pub file_bytes: usize,
    pub is_upsert: bool,
    /// The row is the `after` of Debezium's change event.
    pub unwraps_debezium: bool,
    /// The records come from several partitions, so [`Mapping::arranged`] has to order the new columns.
    pub arranges_columns: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    Row {
        position: u64,
        is_bad: bool,
    },
    /// The record deletes the row of its key in an upsert table, and has no row itself.
    Deleted,
    /// The record was not taken, because the file has its size or lacks columns. Finish it, and push the record again.
    FileFull,
    /// The record was not taken, because the registry cannot be read.
    Unavailable,
}

/// After an error, a writer has to be dropped.
pub struct RowWriter {
    options: Options,
    plans: Plans,
    group: RowGroup,
    file: Option<FileWriter>,
    rows: u64,
    unchanged: Vec<Unchanged>,
    is_creation: bool,
    marks_deletion: bool,
    /// See [`Shredder::flaw`].
    flaw: Option<&'static str>,
}

enum Value {
    /// `keeps_raw` if the columns lack a part of the value.
    Written {
        keeps_raw: bool,
    },
    Deletion,
}

impl RowWriter {
    pub fn new(mapping: Mapping, options: Options) -> Self {
        let group = RowGroup::new(&mapping.fields);
        let plans = Plans::new(mapping, options.unwraps_debezium, options.arranges_columns);
        Self {
            options,
            plans,
            group,
            file: None,
            rows: 0,
            unchanged: Vec::new(),
            is_creation: false,
            marks_deletion: false,
            flaw: None,
        }
    }

    pub fn push(&mut self, record: &Record<'_>, schemas: &mut dyn Schemas) -> Result<Pushed, FileError> {
        if self.is_full() {
            return Ok(Pushed::FileFull);
        }
        self.unchanged.clear();
        self.plans.signs.note_headers(record, self.options.is_upsert);
        let mut lookup = Lookup { schemas, may_change_columns: self.rows == 0, skips_retired: false, schema_id: None };
        let (keeps_raw, error) = match self.write_value(record, &mut lookup) {
            Err(Obstacle::NeedsNewFile) => return Ok(Pushed::FileFull),
            Err(Obstacle::Unavailable) => return Ok(Pushed::Unavailable),
            Err(Obstacle::Bad(error)) => (true, Some(error)),
            _ if self.options.is_upsert && record.key.is_none() => {
                (true, Some(RecordError::new("the record has no key, which an upsert table needs")))
            }
            Ok(Value::Deletion) | Err(Obstacle::Null) if self.options.is_upsert => {
                self.group.discard_row();
                return Ok(Pushed::Deleted);
            }
            _ if record.headers.len() > HEADERS_MAX => {
                (true, Some(RecordError::new(format!("the record has more than {HEADERS_MAX} headers"))))
            }
            Ok(Value::Written { keeps_raw }) => (keeps_raw, None),
            Ok(Value::Deletion) | Err(Obstacle::Binary | Obstacle::Null) => (true, None),
        };
        let error = error.map(|error| error.to_string());
        self.end_row(record, Remarks { schema_id: lookup.schema_id, keeps_raw, error })
    }

    /// Adds a bad row for a record that was not read whole. A tombstone still deletes the row of its key.
    pub fn push_unreadable(&mut self, record: &Record<'_>, reason: &str) -> Result<Pushed, FileError> {
        if self.is_full() {
            return Ok(Pushed::FileFull);
        }
        if self.options.is_upsert && record.key.is_some() && record.value.is_none() {
            return Ok(Pushed::Deleted);
        }
        self.end_row(record, Remarks { error: Some(reason.to_owned()), ..Remarks::default() })
    }

    /// Takes the values for which the last row of an upsert table has only Debezium's placeholder. Such a row must not be
    /// committed as a live one: a [`Completer`](crate::Completer) writes it again.
    pub fn take_unchanged(&mut self) -> Vec<Unchanged> {
        std::mem::take(&mut self.unchanged)
    }

    /// Returns whether the record with those placeholders creates its row, as after a change of the primary key. An earlier row
    /// of the key is then another row of the database, which has none of the values.
    pub fn is_creation(&self) -> bool {
        self.is_creation
    }

    /// Returns whether that record stands for a deleted row. No later record of its key has one of its values.
    pub fn marks_deletion(&self) -> bool {
        self.marks_deletion
    }

    /// Returns whether the records have shown that Debezium reads them from a table of a database, or the table unwraps them.
    pub fn has_database_columns(&self) -> bool {
        self.plans.has_database_columns()
    }

    /// Returns the number of rows in the open file.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Returns the columns that hold all rows so far.
    pub fn mapping(&self) -> &Mapping {
        &self.plans.mapping
    }

    /// Returns the open file, unless it has no rows. The next record begins another.
    pub fn finish(&mut self) -> Result<Option<ParquetFile>, FileError> {
        self.flush()?;
        self.rows = 0;
        self.file.take().map(FileWriter::finish).transpose()
    }

    fn write_value(&mut self, record: &Record<'_>, lookup: &mut Lookup<'_>) -> Result<Value, Obstacle> {
        let Some(value) = record.value else { return Ok(Value::Deletion) };
        // The memory of a decoder grows with its input.
        if value.len() > ROW_BYTES_MAX {
            return Err(too_large().into());
        }
        let found = self.plans.find(record, value, lookup);
        // The search may have added columns before it failed, and the bad row needs them too.
        if std::mem::take(&mut self.plans.has_new_columns) {
            self.group = RowGroup::new(&self.plans.mapping.fields);
        }
        let (plan, payload) = found?;
        let mut shredder = Shredder::new(&mut self.group, self.options.is_upsert);
        let text = payload.bytes.trim_ascii();
        let needs_other_plan = match plan.shred(payload, &mut shredder) {
            Ok(()) => self.plans.add_retired(&plan, payload, &shredder.undeclared),
            Err(_) if plan.has_retired() => {
                lookup.skips_retired = true;
                true
            }
            Err(error) => return Err(error.into()),
        };
        if needs_other_plan {
            self.group.discard_row();
            return self.write_value(record, lookup);
        }
        if self.options.unwraps_debezium && shredder.is_deletion()? {
            return Ok(Value::Deletion);
        }
        let keeps_raw = shredder.is_lossy() || plan.needs_raw(value, text);
        self.flaw = shredder.flaw(text.starts_with(b"{") && text.ends_with(b"}"));
        if self.options.is_upsert && !self.options.unwraps_debezium && (plan.is_text() || keeps_raw) {
            self.plans.signs.note_json(text);
        }
        self.plans.note_undeclared(&plan, &shredder.undeclared);
        self.plans.mapping.numbers.add(&shredder.numbers, lookup.schema_id.unwrap_or(0));
        self.is_creation = shredder.is_creation();
        self.marks_deletion = shredder.marks_deletion();
        self.unchanged = shredder.into_unchanged()?;
        if !self.unchanged.is_empty() {
            let undeclared = str::from_utf8(text).ok().filter(|_| plan.is_text() || keeps_raw);
            self.marks_deletion |= undeclared.is_some_and(marks_deletion);
            match debezium::operation(record, undeclared) {
                Some(b'c') => self.is_creation = true,
                Some(b'r') => self.unchanged.clear(),
                _ => {}
            }
        }
        Ok(Value::Written { keeps_raw })
    }

    fn end_row(&mut self, record: &Record<'_>, mut remarks: Remarks) -> Result<Pushed, FileError> {
        if remarks.error.is_some() {
            self.unchanged.clear();
            self.group.discard_row();
        }
        // A flaw outside the value leaves the value's columns as they are.
        let reasons = remarks
            .error
            .take()
            .or(self.flaw.take().map(str::to_owned))
            .into_iter()
            .chain(record.flaws().into_iter().flatten());
        remarks.error = reasons.reduce(|one, other| format!("{one}; {other}"));
        let is_bad = remarks.error.is_some();
        let headers = record.headers.get(..HEADERS_MAX).unwrap_or(record.headers);
        self.group.end_row(&Record { headers, ..*record }, &remarks);
        self.rows += 1;
        if self.group.bytes >= self.group_bytes() {
            self.flush()?;
        }
        Ok(Pushed::Row { position: self.rows - 1, is_bad })
    }

    fn is_full(&self) -> bool {
        let has_no_room = |file: &FileWriter| file.bytes() + self.group_bytes() > self.options.file_bytes;
        self.file.as_ref().is_some_and(|file| has_no_room(file) || file.chunks() >= CHUNKS_MAX)
    }

    fn group_bytes(&self) -> usize {
        row_group_bytes(self.options.file_bytes)
    }

    fn flush(&mut self) -> Result<(), FileError> {
        if self.group.rows == 0 {
            return Ok(());
        }
        let file = self.file.take().map_or_else(|| FileWriter::new(&self.plans.mapping.fields), Ok)?;
        self.file.insert(file).write_chunks(self.group.take())
    }
}
