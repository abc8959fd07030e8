//! Reads the records of one file, a row at a time.

use std::fs::File;
use std::io::{Cursor, Read};

use super::characters::{Characters, Charset, unreadable};
use super::columns::Columns;
use super::layout::Layout;
use super::rows::Rows;
use super::{CsvError, CsvOptions};
use crate::record_text::encode::Encoders;
use crate::record_text::json::Document;

/// The start of a file, from which its layout is detected.
const HEAD_BYTES: u64 = 256 << 10;

pub(crate) struct Table {
    rows: Rows<'static>,
    columns: Columns,
    is_at_first_row: bool,
    /// With their lines. The caller takes them after each row.
    pub(crate) warnings: Vec<(u64, &'static str)>,
}

pub(crate) enum TableEntry {
    Record(Document),
    /// An export names records that it lacks.
    Missing,
    /// The header again, as in files that were joined.
    Header,
}

impl Table {
    /// Reads up to the end of the header.
    pub(crate) fn open(file: File, options: &CsvOptions) -> Result<Table, CsvError> {
        let mut head = Vec::new();
        (&file).take(HEAD_BYTES).read_to_end(&mut head).map_err(|error| unreadable(1, &error))?;
        // A terminal would wait for a second Ctrl-D.
        let rest = file.take(if (head.len() as u64) < HEAD_BYTES { 0 } else { u64::MAX });
        let (charset, mark_bytes) = Charset::detect(&head, options.charset)?;
        head.drain(..mark_bytes);
        let Layout { dialect, header_line, has_title } = Layout::detect(&head, charset, options)?;
        let mut rows = Rows { characters: Characters::new(Box::new(Cursor::new(head).chain(rest)), charset), dialect };
        rows.skip_to(header_line)?;
        let empty = || {
            CsvError::new(
                header_line,
                "the file is empty from here on, and has no header",
                "check that the file is whole",
            )
        };
        let header = rows.read()?.ok_or_else(empty)?;
        let columns = Columns::of(&header, dialect.separator, options)?;
        let warnings = [
            has_title.then_some("this is the header, and the lines above it are skipped; --header-line names another"),
            columns.is_inexact_export().then_some(
                "the export lacks the column `stored`, so tombstones are sent as empty values (see --empty-as-null), \
                 and records with a schema as JSON (see --encode)",
            ),
        ];
        Ok(Table {
            rows,
            columns,
            is_at_first_row: true,
            warnings: warnings.into_iter().flatten().map(|text| (header.line, text)).collect(),
        })
    }

    /// Returns the next row with its line.
    pub(crate) fn read(&mut self, encoders: &Encoders) -> Result<Option<(u64, TableEntry)>, CsvError> {
        let Some(row) = self.rows.read()? else { return Ok(None) };
        let entry = match self.columns.is_header(&row) {
            true => TableEntry::Header,
            false => self.columns.document(&row, encoders)?.map_or(TableEntry::Missing, TableEntry::Record),
        };
        let doubt = self.columns.doubt(&row, std::mem::take(&mut self.is_at_first_row));
        self.warnings.extend(doubt.map(|text| (row.line, text)));
        Ok(Some((row.line, entry)))
    }

    /// Returns the line after the rows that were read.
    pub(crate) fn line(&self) -> u64 {
        self.rows.characters.line
    }
}
