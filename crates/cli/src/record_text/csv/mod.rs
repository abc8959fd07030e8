//! Reads CSV with a header, as spreadsheets save it and as the console exports it.
//!
//! ```text
//! bytes ── characters ──> rows ── layout: separator and header ──> columns ──> records
//! ```

mod characters;
mod columns;
mod layout;
mod rows;
mod table;

pub(crate) use characters::Charset;
pub(crate) use table::{Table, TableEntry};

/// How the files of a run are read. The layout of each file supplies what is not set.
#[derive(Debug, Default)]
pub(crate) struct CsvOptions {
    pub(crate) separator: Option<char>,
    pub(crate) header_line: Option<u64>,
    pub(crate) charset: Option<Charset>,
    pub(crate) key_column: Option<String>,
    pub(crate) value_column: Option<String>,
    pub(crate) json_columns: Vec<String>,
    pub(crate) empty_is_null: bool,
}

/// Why a file cannot be read on.
#[derive(Clone, Debug)]
pub(crate) struct CsvError {
    /// Counted from 1.
    pub(crate) line: u64,
    pub(crate) what: String,
    pub(crate) fix: &'static str,
}

impl CsvError {
    fn new(line: u64, what: impl Into<String>, fix: &'static str) -> CsvError {
        CsvError { line, what: what.into(), fix }
    }
}
