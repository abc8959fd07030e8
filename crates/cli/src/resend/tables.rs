//! The preview and the result as tables.

use chronik_query::legible;
use serde_json::Value as Json;

use crate::print::{Column, aligned};
use crate::search::pages::list;
use crate::text::escaped;

const CELL_CHARACTERS_MAX: usize = 60;

/// Returns the first records as they would be written, and the number of records for each partition.
pub(super) fn preview(preview: &Json) -> String {
    let row = |row: &Json| {
        let record = &row["record"];
        let source = format!("{}@{}", partition(record), plain(&record["offset"]));
        let headers = list(&record["headers"]).len().to_string();
        vec![source, partition(row), headers, data(&record["key"]), data(&record["value"])]
    };
    let sample: Vec<_> = list(&preview["sample"]).iter().map(row).collect();
    let targets: Vec<_> =
        list(&preview["targets"]).iter().map(|target| vec![partition(target), plain(&target["count"])]).collect();
    let sample = aligned(&["FIRST RECORDS", "TARGET", "HEADERS", "KEY", "VALUE"].map(Column::left), &sample);
    format!("{sample}\n{}", aligned(&[Column::left("TARGET"), Column::right("RECORDS")], &targets))
}

pub(super) fn result(result: &Json) -> String {
    let row = |target: &Json| vec![partition(target), plain(&target["count"]), plain(&target["first_offset"])];
    let rows: Vec<_> = list(&result["targets"]).iter().map(row).collect();
    aligned(&[Column::left("TARGET"), Column::right("SENT"), Column::right("FIRST OFFSET")], &rows)
}

fn partition(place: &Json) -> String {
    format!("{}/{}", plain(&place["topic"]), place["partition"])
}

fn data(data: &Json) -> String {
    if let Some(digits) = data["integer"].as_str() {
        return escaped(digits);
    }
    if data["format"] == "binary" {
        return format!("(binary, {} B)", data["size_bytes"]);
    }
    let stored = plain(&data["text"]);
    let text = escaped(&legible::unescaped(stored.as_bytes()).unwrap_or(stored));
    match text.char_indices().nth(CELL_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn plain(value: &Json) -> String {
    match value {
        Json::Null => "-".to_owned(),
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}
