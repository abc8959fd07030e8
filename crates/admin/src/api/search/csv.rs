//! The rows of an export as CSV (RFC 4180), in which a spreadsheet takes no cell for a formula.

use serde_json::Value;

pub(super) const HEADING: &str = "topic,partition,offset,timestamp,key,value,headers,missing\r\n";

/// Spreadsheets also accept the wide forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// A spreadsheet that expects another separator ignores the quotes of later cells, and begins a cell after one of these.
const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

/// Returns the row of a record's document.
pub(super) fn record(record: &Value) -> String {
    let header = |header: &Value| format!("{}={}", plain(&header["name"]), data(&header["value"]));
    let headers: Vec<String> = record["headers"].as_array().into_iter().flatten().map(header).collect();
    let [topic, partition, offset, timestamp] =
        ["topic", "partition", "offset", "timestamp"].map(|key| plain(&record[key]));
    row([
        &topic,
        &partition,
        &offset,
        &timestamp,
        &data(&record["key"]),
        &data(&record["value"]),
        &headers.join(","),
        "",
    ])
}

/// Returns the row of a missing range's document.
pub(super) fn missing(missing: &Value) -> String {
    let [topic, partition, start, end, reason] =
        ["topic", "partition", "start_offset", "end_offset", "reason"].map(|key| plain(&missing[key]));
    let words = match (reason.as_str(), end.as_str()) {
        ("limit", _) => "limit: there are more hits".to_owned(),
        (_, "") => format!("{reason}: the offsets from here on were not searched"),
        _ => format!("{reason}: the offsets from here to before {end} were not searched"),
    };
    row([&topic, &partition, &start, "", "", "", "", &words])
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn data(data: &Value) -> String {
    if data["format"] == "binary" { format!("base64:{}", plain(&data["base64"])) } else { plain(&data["text"]) }
}

fn row(cells: [&str; 8]) -> String {
    let mut row = String::new();
    for (index, cell) in cells.into_iter().enumerate() {
        row.push_str(if index == 0 { "\"" } else { ",\"" });
        let mut may_begin_cell = true;
        for character in cell.chars() {
            match character {
                '"' => row.push('"'),
                _ if may_begin_cell && FORMULA_STARTS.contains(&character) => row.push('\''),
                _ => {}
            }
            row.push(character);
            let is_skipped =
                matches!(character, '"' | '\u{feff}') || character.is_whitespace() || character.is_control();
            may_begin_cell = CELL_BREAKS.contains(&character) || (may_begin_cell && is_skipped);
        }
        row.push('"');
    }
    row + "\r\n"
}
