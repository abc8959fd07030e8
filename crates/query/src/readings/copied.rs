//! Reads a text as a piece of a displayed record: of its text, of its bytes in one of their notations, or of its time and place.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::glob::{Glob, Part};
use crate::limits::PATTERN_BYTES_MAX;
use crate::query::{Coordinate, Expr, Field, Test};
use crate::time::{self, DAY_MS};

pub(super) fn readings(text: &str) -> Vec<Expr> {
    // The API and `-o json` show the text of a record as a JSON string.
    let unescaped = serde_json::from_str::<String>(&format!("\"{text}\"")).ok();
    let texts = [Some(text), unescaped.as_deref()]
        .into_iter()
        .flatten()
        .map(|text| Expr::contains(Field::Any, text.as_bytes()));
    let bytes = [escaped_bytes(text), hexadecimal(text), base64(text)].into_iter().flatten().map(with_bytes);
    texts.chain(bytes).chain(place(text).or_else(|| timestamp(text))).collect()
}

fn with_bytes(mut bytes: Vec<u8>) -> Expr {
    bytes.truncate(PATTERN_BYTES_MAX - 2);
    let mut glob = Glob::default();
    for part in [Part::Many, Part::Bytes(bytes), Part::Many] {
        glob.push(part);
    }
    Expr::Content(Field::Any, Test::whole(glob, false))
}

/// Reads `a\x00b`, as a terminal gets it.
fn escaped_bytes(text: &str) -> Option<Vec<u8>> {
    let (start, escapes) = text.split_once("\\x")?;
    let mut bytes = Vec::from(start);
    for escape in escapes.split("\\x") {
        let (digits, rest) = escape.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    Some(bytes)
}

/// Reads `00 1f ff`, as the console shows it.
fn hexadecimal(text: &str) -> Option<Vec<u8>> {
    let byte = |digits: &str| u8::from_str_radix(digits, 16).ok().filter(|_| digits.len() == 2);
    text.split_whitespace().map(byte).collect::<Option<Vec<u8>>>().filter(|bytes| bytes.len() > 1)
}

/// Many words and ids are valid Base64, so it takes only a text with padding or with capitals after its start.
fn base64(text: &str) -> Option<Vec<u8>> {
    let text = text.strip_prefix("base64:").unwrap_or(text);
    let is_likely =
        text.ends_with('=') || (text.len() >= 8 && text.bytes().skip(1).any(|byte| byte.is_ascii_uppercase()));
    BASE64_STANDARD.decode(text).ok().filter(|_| is_likely)
}

/// Reads `orders/3@17`, which is the second column of the command's output.
fn place(text: &str) -> Option<Expr> {
    let at = |coordinate, digits: &str| digits.parse().ok().map(|number| Expr::Position(coordinate, number..=number));
    text.split_whitespace().take(2).find_map(|column| {
        let (partition, offset) = column.split_once('/')?.1.split_once('@')?;
        Some(Expr::all(vec![at(Coordinate::Partition, partition)?, at(Coordinate::Offset, offset)?]))
    })
}

fn timestamp(text: &str) -> Option<Expr> {
    let (first_ms, length_ms) = period(text)?;
    Some(Expr::Position(Coordinate::Timestamp, first_ms..=first_ms + length_ms - 1))
}

/// Returns the start and the length of the day, minute, second or millisecond that `text` names.
pub(super) fn period(text: &str) -> Option<(i64, i64)> {
    let clock = text.get(10..)?;
    let length_ms = match clock.find(['Z', '+', '-']).unwrap_or(clock.len()) {
        0 => DAY_MS,
        6 => 60_000,
        9 => 1000,
        _ => 1,
    };
    Some((time::absolute(text)?, length_ms))
}
