//! Rows that are printed as a table or as a document, with or without the result of a change in each.

use serde_json::Value as Json;

use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::{counted, escaped};

/// Errors that are printed in full. A document has all of them.
const ERRORS_MAX: usize = 10;

/// The header of each column of a table, and its key in the JSON object of a row. A document has all keys.
pub(crate) type Columns<'a> = &'a [(&'static str, &'static str)];

/// A row, and the result of its change.
pub(crate) type Changed = (Json, Result<&'static str, Failure>);

pub(crate) fn print(columns: Columns<'_>, rows: Vec<Json>, output: Output) {
    if output != Output::Table {
        return print::document(&rows.into(), output);
    }
    let column = |&(header, key): &(&'static str, &str)| match rows.iter().any(|row| row[key].is_number()) {
        true => Column::right(header),
        false => Column::left(header),
    };
    let cells = rows.iter().map(|row| columns.iter().map(|(_, key)| cell(&row[*key])).collect());
    print::out(&print::aligned(&columns.iter().map(column).collect::<Vec<_>>(), &cells.collect::<Vec<_>>()));
}

/// Prints the rows with their results, and the errors on standard error. Returns the exit code of the whole.
pub(crate) fn finish(columns: Columns<'_>, changed: Vec<Changed>, output: Output) -> Exit {
    let (count, mut rows, mut failures) = (changed.len(), Vec::new(), Vec::new());
    for (mut row, result) in changed {
        row["result"] = (*result.as_ref().unwrap_or(&"failed")).into();
        row["error"] = result.as_ref().err().map(|failure| failure.problem.what.clone()).into();
        if result.is_ok() || output != Output::Table {
            rows.push(row);
        }
        failures.extend(result.err());
    }
    if !rows.is_empty() || output != Output::Table {
        print(&[columns, &[("RESULT", "result")]].concat(), rows, output);
    }
    let failed = failures.len();
    let exits: Vec<Exit> = failures.into_iter().take(ERRORS_MAX).map(Failure::print).collect();
    if failed > ERRORS_MAX {
        print::remark(&format!("and {}; -o json lists all", counted(failed - ERRORS_MAX, "more error")));
    }
    exits.first().map_or(Exit::Done, |first| if failed < count { Exit::Partly } else { *first })
}

pub(crate) fn cell(value: &Json) -> String {
    match value {
        Json::Null => "-".to_owned(),
        Json::String(text) => escaped(text),
        Json::Array(items) if items.is_empty() => "-".to_owned(),
        Json::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
