//! Recovers the bytes of a record from an export, and writes the cells of a CSV export so that this is possible.
//!
//! A cell cannot tell null from empty, or a header's comma from the one between headers. If a cell would be read as other bytes
//! than the record has, the column `stored` has these bytes, after a checksum of the cell that shows a later edit:
//!
//! ```json
//! {"value":[0,null],"headers":[2864917,[["aA==","YSxiPWM="]]]}
//! ```

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json};

/// Spreadsheets also accept the wide forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// A spreadsheet that expects another separator ignores the quotes of later cells, and begins a cell after one of these.
const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];
const COLUMNS: [&str; 3] = ["key", "value", "headers"];
/// The cell `stored` of a record that the export has only in part.
const TRUNCATED: &str = "truncated";
const WAS_TRUNCATED: &str =
    "the export has only a part of this record; export it without `value_bytes_max`, or with `consume -o json`";

/// The names and values of headers.
pub type Headers = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// The bytes of an exported record.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// `None` if it is null.
    pub key: Option<Vec<u8>>,
    /// `None` for a tombstone.
    pub value: Option<Vec<u8>>,
    /// In their order.
    pub headers: Headers,
}

impl Contents {
    /// Reads a record of the search API. The error says what the document lacks.
    pub fn of_document(record: &Value) -> Result<Contents, String> {
        if record.get("headers_left_out").is_some() {
            return Err(WAS_TRUNCATED.to_owned());
        }
        let header = |header: &Value| {
            let name = match header.get("name_base64") {
                Some(name) => from_base64(name).flatten(),
                None => header["name"].as_str().map(Vec::from),
            };
            Ok((name.ok_or("a header has no `name`")?, bytes_of(&header["value"], "headers")?))
        };
        let headers = match &record["headers"] {
            Value::Null => Vec::new(),
            Value::Array(headers) => headers.iter().map(header).collect::<Result<Headers, String>>()?,
            _ => return Err("`headers` is not a list".to_owned()),
        };
        Ok(Contents { key: bytes_of(&record["key"], "key")?, value: bytes_of(&record["value"], "value")?, headers })
    }

    /// Reads the cells `key`, `value` and `headers` as the file has them, and the cell `stored`.
    pub fn of_cells(cells: [&str; 3], stored: &str) -> Result<Contents, String> {
        let mut contents = Contents::as_shown(cells);
        let damaged = || "the cell `stored` is damaged; empty it to send the other cells as they are".to_owned();
        let entries: Map<String, Value> = match stored {
            "" => return Ok(contents),
            TRUNCATED => return Err(WAS_TRUNCATED.to_owned()),
            _ => serde_json::from_str(stored).map_err(|_| damaged())?,
        };
        for (column, cell) in COLUMNS.into_iter().zip(cells) {
            let Some(entry) = entries.get(column) else { continue };
            if entry[0] != checksum(cell) {
                return Err(format!(
                    "the cell `{column}` was changed after the export; empty the cell `stored` to send the cells as they are"
                ));
            }
            let bytes = entry.get(1).ok_or_else(damaged)?;
            match column {
                "key" => contents.key = from_base64(bytes).ok_or_else(damaged)?,
                "value" => contents.value = from_base64(bytes).ok_or_else(damaged)?,
                _ => {
                    let header = |pair: &Value| Some((from_base64(&pair[0])??, from_base64(&pair[1])?));
                    let headers =
                        bytes.as_array().and_then(|pairs| pairs.iter().map(header).collect::<Option<Headers>>());
                    contents.headers = headers.ok_or_else(damaged)?;
                }
            }
        }
        Ok(contents)
    }

    /// Reads the cells `key`, `value` and `headers` alone. A key or value with a schema is then its JSON.
    pub fn as_shown(cells: [&str; 3]) -> Contents {
        let data = |text: &[u8]| {
            let decoded = text.strip_prefix(b"base64:").and_then(|rest| BASE64_STANDARD.decode(rest).ok());
            decoded.unwrap_or_else(|| text.to_vec())
        };
        let [key, value, joined] = cells.map(unguarded);
        Contents {
            key: (!key.is_empty()).then(|| data(key.as_bytes())),
            value: Some(data(value.as_bytes())),
            headers: headers(&joined).into_iter().map(|(name, value)| (name, value.as_deref().map(data))).collect(),
        }
    }
}

/// Returns the cell `stored` for a record of the search API, whose other cells are [`guarded`].
pub fn stored(record: &Value, cells: [&str; 3]) -> String {
    let Ok(exact) = Contents::of_document(record) else { return TRUNCATED.to_owned() };
    let shown = Contents::as_shown(cells);
    let base64 = |bytes: &Option<Vec<u8>>| json!(bytes.as_ref().map(|bytes| BASE64_STANDARD.encode(bytes)));
    let pairs = exact.headers.iter().map(|(name, value)| json!([BASE64_STANDARD.encode(name), base64(value)]));
    let differences = [
        (exact.key != shown.key).then(|| base64(&exact.key)),
        (exact.value != shown.value).then(|| base64(&exact.value)),
        (exact.headers != shown.headers).then(|| pairs.collect::<Value>()),
    ];
    let mut entries = Map::new();
    for ((column, cell), bytes) in COLUMNS.into_iter().zip(cells).zip(differences) {
        entries.extend(bytes.map(|bytes| (column.to_owned(), json!([checksum(cell), bytes]))));
    }
    if entries.is_empty() { String::new() } else { Value::Object(entries).to_string() }
}

/// Reads `a=1,b=2`. A piece without `=` belongs to the value before it.
pub fn headers(cell: &str) -> Headers {
    let mut headers = Headers::new();
    for piece in cell.split(',').filter(|_| !cell.is_empty()) {
        match (piece.split_once('='), headers.last_mut()) {
            (Some((name, value)), _) => headers.push((name.into(), Some(value.into()))),
            (None, Some((_, Some(value)))) => value.extend(",".bytes().chain(piece.bytes())),
            (None, _) => headers.push((piece.into(), None)),
        }
    }
    headers
}

/// Puts a `'` before each character with which a spreadsheet could begin a formula.
pub fn guarded(text: &str) -> String {
    let (mut cell, mut may_begin_cell) = (String::with_capacity(text.len()), true);
    for character in text.chars() {
        if may_begin_cell && FORMULA_STARTS.contains(&character) {
            cell.push('\'');
        }
        cell.push(character);
        may_begin_cell = may_begin_after(character, may_begin_cell);
    }
    cell
}

fn unguarded(cell: &str) -> String {
    let (mut text, mut may_begin_cell) = (String::with_capacity(cell.len()), true);
    for (at, character) in cell.char_indices() {
        if !(may_begin_cell && character == '\'' && cell[at + 1..].starts_with(FORMULA_STARTS)) {
            text.push(character);
        }
        may_begin_cell = may_begin_after(character, may_begin_cell);
    }
    text
}

fn may_begin_after(character: char, may_begin_before: bool) -> bool {
    let is_skipped = matches!(character, '"' | '\u{feff}') || character.is_whitespace() || character.is_control();
    CELL_BREAKS.contains(&character) || (may_begin_before && is_skipped)
}

/// Spreadsheets change the line ends within a cell, which is no edit.
fn checksum(cell: &str) -> u32 {
    cell.split(['\r', '\n']).fold(0, |sum, line| crc32c::crc32c_append(sum, line.as_bytes()))
}

fn bytes_of(data: &Value, field: &str) -> Result<Option<Vec<u8>>, String> {
    match (data.get("base64"), data["text"].as_str()) {
        _ if data.is_null() => Ok(None),
        _ if data["is_truncated"] == true => Err(WAS_TRUNCATED.to_owned()),
        (Some(bytes), _) => {
            from_base64(bytes).flatten().map(Some).ok_or_else(|| format!("`{field}` has invalid `base64`"))
        }
        (None, Some(text)) if data["format"] != "binary" => Ok(Some(text.into())),
        (None, _) => Err(format!("`{field}` lacks its `text` or `base64`")),
    }
}

/// The outer option is `None` for a malformed value, the inner one for null.
fn from_base64(value: &Value) -> Option<Option<Vec<u8>>> {
    if value.is_null() { Some(None) } else { BASE64_STANDARD.decode(value.as_str()?).ok().map(Some) }
}
