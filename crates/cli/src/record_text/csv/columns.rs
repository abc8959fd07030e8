//! Turns a row into a record by the names of its columns. A cell stays text unless an option says otherwise.

use std::collections::BTreeSet;

use chronik_query::export::{self, Contents};
use chronik_units::text::{counted, listed};
use chronik_units::time;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use super::rows::{Row, trimmed};
use super::{CsvError, CsvOptions};
use crate::record_text::encode::Encoders;
use crate::record_text::json::Document;

const RECORD_COLUMNS: [&str; 9] =
    ["topic", "partition", "offset", "timestamp", "key", "value", "headers", "missing", "stored"];
const TOTALS: [&str; 8] = ["total", "totals", "subtotal", "grand total", "sum", "summe", "gesamt", "totale"];
const CORRECT: &str = "correct the row";

pub(super) struct Columns {
    /// Empty for a column without a name, which has to be blank.
    names: Vec<String>,
    header_line: u64,
    kind: Kind,
    key: Option<usize>,
    value: Option<usize>,
    json: Vec<usize>,
    empty_is_null: bool,
    /// Spreadsheets separate by semicolons where a point groups thousands.
    may_group_digits: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The columns are the user's own.
    Data,
    /// The columns are the parts of a record.
    Records,
    /// As `Records`, in the notation of the console's export.
    Export,
}

impl Columns {
    pub(super) fn of(header: &Row, separator: char, options: &CsvOptions) -> Result<Columns, CsvError> {
        let names: Vec<String> = header.cells.iter().map(|name| trimmed(name).to_owned()).collect();
        let named: Vec<&str> = names.iter().map(String::as_str).filter(|name| !name.is_empty()).collect();
        check_names(&named, header.line, options)?;
        let find = |name: &String| {
            position(&names, name).ok_or_else(|| {
                let what = format!("the header has no column `{name}`, only {}", listed("column", &named));
                CsvError::new(header.line, what, "name one of these, or the line of the header: --header-line N")
            })
        };
        let key = options.key_column.as_ref().map(find).transpose()?;
        let value = options.value_column.as_ref().map(find).transpose()?;
        let json = options.json_columns.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        let has = |wanted: &[&str]| wanted.iter().all(|name| position(&names, name).is_some());
        let is_part = |name: &&str| RECORD_COLUMNS.iter().any(|part| part.eq_ignore_ascii_case(name));
        let kind = if key.is_some() || value.is_some() || !json.is_empty() || !has(&["key", "value"]) {
            Kind::Data
        } else if has(&["headers", "missing"]) || has(&["headers", "stored"]) {
            Kind::Export
        } else if named.iter().all(is_part) {
            Kind::Records
        } else {
            Kind::Data
        };
        let (empty_is_null, may_group_digits) = (options.empty_is_null, separator == ';');
        Ok(Columns { names, header_line: header.line, kind, key, value, json, empty_is_null, may_group_digits })
    }

    /// Whether the file is an export without the column `stored`, as version 0.11 wrote it.
    pub(super) fn is_inexact_export(&self) -> bool {
        self.kind == Kind::Export && position(&self.names, "stored").is_none()
    }

    /// With one column, such a row may well be data.
    pub(super) fn is_header(&self, row: &Row) -> bool {
        self.names.len() > 1 && row.cells.iter().map(|cell| trimmed(cell)).eq(self.names.iter().map(String::as_str))
    }

    /// Returns a warning for a row that a sheet may have for its readers, and not as data.
    pub(super) fn doubt(&self, row: &Row, is_first: bool) -> Option<&'static str> {
        let mut filled = row.cells.iter().map(|cell| trimmed(cell)).filter(|cell| !cell.is_empty());
        let label = filled.clone().next().filter(|_| self.kind == Kind::Data)?.trim_end_matches(':');
        let is_unit = |cell: &str| cell.len() <= 8 && !cell.contains(|one: char| one.is_ascii_digit());
        if TOTALS.iter().any(|total| total.eq_ignore_ascii_case(label)) {
            Some("this row looks like a total, and is sent as a record")
        } else if is_first && trimmed(&row.cells[0]).is_empty() && filled.all(is_unit) {
            Some("this row looks like the units of the columns, and is sent as a record")
        } else {
            self.key
                .filter(|index| row.cells[*index].is_empty())
                .map(|_| "rows with an empty key are sent without a key")
        }
    }

    /// Returns `None` for the row with which an export names records that it lacks.
    pub(super) fn document(&self, row: &Row, encoders: &Encoders) -> Result<Option<Document>, CsvError> {
        self.check_width(row)?;
        let refuse = |what: String| CsvError::new(row.line, what, CORRECT);
        let cell = |name: &str| position(&self.names, name).map_or("", |index| row.cells[index].as_str());
        let mut document =
            if self.kind == Kind::Data { Document::default() } else { place_and_time(cell).map_err(refuse)? };
        let mut shown = None;
        document.contents = match self.kind {
            Kind::Export if !trimmed(cell("missing")).is_empty() => return Ok(None),
            Kind::Export => {
                let cells = ["key", "value", "headers"].map(cell);
                shown = (!encoders.is_empty()).then(|| Contents::as_shown(cells));
                Contents::of_cells(cells, trimmed(cell("stored"))).map_err(refuse)?
            }
            Kind::Records => Contents {
                key: key(cell("key")),
                value: Some(cell("value").into()),
                headers: export::headers(cell("headers")),
            },
            Kind::Data => {
                let value = match self.value {
                    Some(index) => row.cells[index].clone(),
                    None => self.object(row)?,
                };
                Contents {
                    key: self.key.and_then(|index| key(&row.cells[index])),
                    value: Some(value.into()),
                    headers: Vec::new(),
                }
            }
        };
        document.contents.value.take_if(|value| self.empty_is_null && value.is_empty());
        let shown = shown.unwrap_or_default();
        document.encode(encoders, [shown.key.as_deref(), shown.value.as_deref()]).map_err(|what| {
            CsvError::new(row.line, what, "correct the row; cells are text unless --json-column names their column")
        })?;
        Ok(Some(document))
    }

    fn check_width(&self, row: &Row) -> Result<(), CsvError> {
        let (header_line, cells) = (self.header_line, row.cells.len());
        let is_unnamed = |index: usize| self.names.get(index).is_none_or(String::is_empty);
        if let Some(index) = (0..cells).find(|index| is_unnamed(*index) && !trimmed(&row.cells[*index]).is_empty()) {
            let what = format!(
                "cell {} (`{:.40}`) has no name in the header on line {header_line}",
                index + 1,
                row.cells[index]
            );
            let fix = "name the column, or put a cell that has the separator in quotes; \
                --header-line N skips a title, and --separator names another separator";
            return Err(CsvError::new(row.line, what, fix));
        }
        let Some(lacking) = self.names.iter().skip(cells).find(|name| !name.is_empty()) else { return Ok(()) };
        let what = format!("the row ends after {}, before the column `{lacking}`", counted(cells, "cell"));
        Err(CsvError::new(
            row.line,
            what,
            "add its empty cells, or remove it if it is a note; check that the file is whole",
        ))
    }

    /// Returns the row as a JSON object, in the order of the columns.
    fn object(&self, row: &Row) -> Result<String, CsvError> {
        let mut fields = Vec::new();
        for (index, (name, cell)) in self.names.iter().zip(&row.cells).enumerate() {
            let value = match cell.as_str() {
                _ if name.is_empty() => continue,
                cell if self.json.contains(&index) => self.json_cell(trimmed(cell), name, row.line)?.to_owned(),
                "" if self.empty_is_null => "null".to_owned(),
                cell => Json::from(cell).to_string(),
            };
            fields.push(format!("{}:{value}", Json::from(name.as_str())));
        }
        Ok(format!("{{{}}}", fields.join(",")))
    }

    fn json_cell<'a>(&self, cell: &'a str, name: &str, line: u64) -> Result<&'a str, CsvError> {
        let refuse =
            |why: &str, fix| Err(CsvError::new(line, format!("`{cell:.40}` in the column `{name}` {why}"), fix));
        match cell {
            "" => Ok("null"),
            "TRUE" | "True" => Ok("true"),
            "FALSE" | "False" => Ok("false"),
            _ if serde_json::from_str::<IgnoredAny>(cell).is_err() => refuse(
                "is not a JSON value",
                "write a number like 1234.5, without grouping or unit; without --json-column, the column is sent as text",
            ),
            _ if self.may_group_digits && may_be_grouped(cell) => refuse(
                "may have a decimal point or a separator of thousands",
                "write thousands without a point, or a fraction with a further 0",
            ),
            _ => Ok(cell),
        }
    }
}

fn check_names(names: &[&str], line: u64, options: &CsvOptions) -> Result<(), CsvError> {
    let mut seen = BTreeSet::new();
    for name in names {
        let is_data = name.contains(|one: char| one.is_ascii_digit()) && !name.contains(char::is_alphabetic);
        let (what, fix) = if name.contains('\0') {
            ("the file is binary, or UTF-16 without a byte order mark".to_owned(), "save the sheet as \"CSV UTF-8\"")
        } else if name.starts_with("{\"") || name.starts_with("[{") {
            ("the header has JSON in the place of a name".to_owned(), "add a header; read JSON lines without --csv")
        } else if name.starts_with("```") {
            ("the file begins with a code fence of Markdown".to_owned(), "remove the lines with ```")
        } else if options.header_line.is_none() && (is_data || time::absolute(name).is_some()) {
            (
                format!("the header seems to be missing: `{name:.40}` looks like data"),
                "add a row with the names of the columns, or name its line: --header-line N",
            )
        } else if !seen.insert(name) {
            (format!("the header has the column `{name:.40}` twice"), "rename one of them")
        } else {
            continue;
        };
        return Err(CsvError::new(line, what, fix));
    }
    Ok(())
}

fn place_and_time<'a>(cell: impl Fn(&str) -> &'a str) -> Result<Document, String> {
    let filled = |name: &str| Some(trimmed(cell(name))).filter(|text| !text.is_empty());
    let partition = |text: &str| {
        let number = text.parse::<i32>().ok().filter(|number| *number >= 0);
        number.ok_or_else(|| format!("`partition` is `{text:.40}`, not the number of a partition"))
    };
    let timestamp = |text: &str| {
        let found = time::calendar(text).or_else(|| time::parse_or_infer(text, time::now_ms()));
        found
            .ok_or_else(|| format!("`timestamp` is `{text:.40}`, not a time like 2026-12-20T10:00:00Z or milliseconds"))
    };
    Ok(Document {
        partition: filled("partition").map(partition).transpose()?,
        timestamp_ms: filled("timestamp").map(timestamp).transpose()?,
        origin: filled("offset").and_then(|offset| Some((cell("topic").to_owned(), offset.parse().ok()?))),
        contents: Contents::default(),
    })
}

/// Prefers the column with the same case.
fn position(names: &[String], wanted: &str) -> Option<usize> {
    let exact = names.iter().position(|name| name == wanted);
    exact.or_else(|| names.iter().position(|name| name.eq_ignore_ascii_case(wanted))).filter(|_| !wanted.is_empty())
}

fn key(cell: &str) -> Option<Vec<u8>> {
    (!cell.is_empty()).then(|| cell.into())
}

/// Whether a JSON value looks like `1.234`.
fn may_be_grouped(cell: &str) -> bool {
    let Some((whole, fraction)) = cell.trim_start_matches('-').split_once('.') else { return false };
    matches!(whole.parse::<u16>(), Ok(1..1000)) && fraction.len() == 3 && fraction.parse::<u16>().is_ok()
}
