//! Formats of `consume -f`: read once, then written for every record.

use std::io::Write;
use std::str::FromStr;

use chronik_client::records::Record;
use chronik_query::legible;
use chronik_units::time;

use crate::record_text::unescape::escape;

/// The timestamp of a record without a time.
const NO_TIMESTAMP: i64 = -1;
const MEMORY: &str = "memory takes what is written";

/// A format as its parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Format(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Topic,
    Partition,
    Offset,
    Key,
    Value,
    Headers,
    Time,
    TimeMs,
    KeyBytes,
    ValueBytes,
}

/// How bytes of records are written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Style {
    /// Escape what a terminal would obey, and show integers and the escapes of JSON in their [`legible`] forms.
    pub(crate) is_terminal: bool,
    pub(crate) null: String,
}

impl Format {
    /// The value and a line feed.
    pub(crate) fn values() -> Format {
        Format(vec![Part::Value, Part::Text(b"\n".to_vec())])
    }

    pub(super) fn write(&self, out: &mut Vec<u8>, style: &Style, topic: &str, partition: i32, record: &Record<'_>) {
        for part in &self.0 {
            match part {
                Part::Text(text) => out.extend_from_slice(text),
                Part::Topic => out.extend_from_slice(topic.as_bytes()),
                Part::Partition => write!(out, "{partition}").expect(MEMORY),
                Part::Offset => write!(out, "{}", record.offset).expect(MEMORY),
                Part::Key => style.write_key(out, record.key),
                Part::Value => style.write(out, record.value),
                Part::Headers => write_headers(out, style, record),
                Part::Time if record.timestamp_ms == NO_TIMESTAMP => style.write(out, None),
                Part::Time => out.extend_from_slice(time::rfc3339(record.timestamp_ms).as_bytes()),
                Part::TimeMs => write!(out, "{}", record.timestamp_ms).expect(MEMORY),
                Part::KeyBytes => write!(out, "{}", length(record.key)).expect(MEMORY),
                Part::ValueBytes => write!(out, "{}", length(record.value)).expect(MEMORY),
            }
        }
    }
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Format, String> {
        let mut parts = Vec::new();
        let mut literal = Vec::new();
        let mut rest = text;
        while let Some(at) = rest.find(['%', '\\']) {
            literal.extend_from_slice(&rest.as_bytes()[..at]);
            let (is_field, after) = (rest.as_bytes()[at] == b'%', &rest[at + 1..]);
            if !is_field {
                let (byte, length) = escape(after)?;
                literal.push(byte);
                rest = &after[length..];
                continue;
            }
            let name = after.chars().next();
            match name.and_then(Part::of_name) {
                _ if name == Some('%') => literal.push(b'%'),
                Some(part) => {
                    parts.extend((!literal.is_empty()).then(|| Part::Text(std::mem::take(&mut literal))));
                    parts.push(part);
                }
                None => return Err(explain(name)),
            }
            rest = &after[1..];
        }
        literal.extend_from_slice(rest.as_bytes());
        parts.extend((!literal.is_empty()).then_some(Part::Text(literal)));
        Ok(Format(parts))
    }
}

impl Part {
    fn of_name(name: char) -> Option<Part> {
        Some(match name {
            't' => Part::Topic,
            'p' => Part::Partition,
            'o' => Part::Offset,
            'k' => Part::Key,
            // kcat's name of it.
            'v' | 's' => Part::Value,
            'h' => Part::Headers,
            'd' => Part::Time,
            'T' => Part::TimeMs,
            'K' => Part::KeyBytes,
            'S' => Part::ValueBytes,
            _ => return None,
        })
    }
}

impl Style {
    /// Writes a key or the value of a header.
    fn write_key(&self, out: &mut Vec<u8>, bytes: Option<&[u8]>) {
        match bytes.filter(|_| self.is_terminal).and_then(legible::integer) {
            Some(number) => write!(out, "{number}").expect(MEMORY),
            None => self.write(out, bytes),
        }
    }

    fn write(&self, out: &mut Vec<u8>, bytes: Option<&[u8]>) {
        match bytes {
            None => out.extend_from_slice(self.null.as_bytes()),
            Some(bytes) if self.is_terminal => {
                write_escaped(out, legible::unescaped(bytes).as_ref().map_or(bytes, String::as_bytes));
            }
            Some(bytes) => out.extend_from_slice(bytes),
        }
    }
}

/// Writes text as it is, with its lines and tabs; control characters and bytes that are no text become `\x1b`.
fn write_escaped(out: &mut Vec<u8>, bytes: &[u8]) {
    for chunk in bytes.utf8_chunks() {
        for (at, letter) in chunk.valid().char_indices() {
            match letter {
                '\r' if chunk.valid()[at..].starts_with("\r\n") => out.push(b'\r'),
                '\n' | '\t' => out.push(letter as u8),
                letter if letter.is_control() => write!(out, "\\x{:02x}", letter as u32).expect(MEMORY),
                letter => out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        for byte in chunk.invalid() {
            write!(out, "\\x{byte:02x}").expect(MEMORY);
        }
    }
}

/// `a=1,b=2`.
fn write_headers(out: &mut Vec<u8>, style: &Style, record: &Record<'_>) {
    for (index, header) in record.headers.iter().enumerate() {
        out.extend_from_slice(if index == 0 { b"" } else { b"," });
        style.write(out, Some(header.key));
        out.push(b'=');
        style.write_key(out, header.value);
    }
}

/// -1 for null.
fn length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}

fn explain(name: Option<char>) -> String {
    let found = name.map(String::from).unwrap_or_default();
    format!("`%{found}` is no field; there are %t %p %o %k %v %h %d %T %K %S and %%")
}

#[cfg(test)]
mod tests {
    use chronik_client::records::Header;

    use super::*;

    fn formatted(format: &str, style: &Style) -> Vec<u8> {
        let header = |key, value| Header { key, value };
        let record = Record {
            offset: 7,
            timestamp_ms: 1_797_761_738_250,
            key: None,
            value: Some(b"a\n\x1b\xff\xc3\xbc"),
            headers: vec![header(b"a", Some(b"1")), header(b"b", None)],
        };
        let mut out = Vec::new();
        format.parse::<Format>().unwrap().write(&mut out, style, "t", 3, &record);
        out
    }

    #[test]
    fn every_field_has_its_place() {
        let style = Style { null: "NULL".to_owned(), ..Style::default() };
        for (format, expected) in [
            ("%t/%p@%o", &b"t/3@7"[..]),
            (r"%k\t%S\n", b"NULL\t6\n"),
            ("%d %T", b"2026-12-20T10:15:38.250Z 1797761738250"),
            ("%h %K%%", b"a=1,b=NULL -1%"),
            (r"\x00%v\0", b"\0a\n\x1b\xff\xc3\xbc\0"),
            ("%s", b"a\n\x1b\xff\xc3\xbc"),
            ("", b""),
        ] {
            assert_eq!(formatted(format, &style), expected, "{format}");
        }
    }

    #[test]
    fn a_terminal_gets_no_control_characters() {
        let style = Style { is_terminal: true, ..Style::default() };
        assert_eq!(formatted("%v", &style), "a\n\\x1b\\xffü".as_bytes());
    }

    #[test]
    fn an_unknown_field_is_an_error() {
        for (format, expected) in [
            ("%q", "`%q` is no field; there are %t"),
            ("%", "`%` is no field"),
            (r"\q", r"`\q` is no escape"),
            ("%ü", "`%ü`"),
        ] {
            assert!(format.parse::<Format>().unwrap_err().contains(expected), "{format}");
        }
    }
}
