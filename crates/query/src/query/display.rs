//! Writes a query in the query language, for `explain` and for the fingerprint of a cursor.

use std::fmt::{self, Display, Formatter, Write};

use super::{Coordinate, Expr, Field, Limit, Query, Range, Target, Test};
use crate::glob::{Glob, Part};
use crate::time;

impl Display for Query {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        self.root.fmt(out)
    }
}

impl Display for Expr {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let operand = |out: &mut Formatter<'_>, part: &Self| match part {
            Self::All(parts) | Self::Any(parts) if !parts.is_empty() => write!(out, "({part})"),
            _ => part.fmt(out),
        };
        let joined = |out: &mut Formatter<'_>, parts: &[Self], operator: &str| {
            parts.iter().enumerate().try_for_each(|(index, part)| {
                out.write_str(if index == 0 { "" } else { operator })?;
                operand(out, part)
            })
        };
        match self {
            Self::All(parts) if parts.is_empty() => out.write_str("*"),
            Self::Any(parts) if parts.is_empty() => out.write_str("NOT *"),
            Self::All(parts) => joined(out, parts, " AND "),
            Self::Any(parts) => joined(out, parts, " OR "),
            Self::Not(inner) => out.write_str("NOT ").and_then(|()| operand(out, inner)),
            Self::Content(Field::Any, test @ (Test::Phrase(_) | Test::Pattern(_) | Test::Contains(_))) => test.fmt(out),
            Self::Content(field, test) => write!(out, "{field}:{test}"),
            Self::Tombstone => out.write_str("value:null"),
            Self::Position(coordinate, range) => {
                let text = |value: &i64| match coordinate {
                    Coordinate::Timestamp => time::rfc3339(*value),
                    _ => value.to_string(),
                };
                let limit = |value: i64, open: i64| (value != open).then_some(Limit { value, is_included: true });
                write!(out, "{coordinate}:")?;
                if range.start() == range.end() {
                    return out.write_str(&text(range.start()));
                }
                write_range(out, &limit(*range.start(), i64::MIN), &limit(*range.end(), i64::MAX), text)
            }
        }
    }
}

impl Display for Coordinate {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Partition => "partition",
            Self::Offset => "offset",
            Self::Timestamp => "timestamp",
        })
    }
}

impl Display for Field {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut name = match self {
            Self::Any => return out.write_str("*"),
            Self::Key => "key".to_owned(),
            Self::AnyHeader => "headers".to_owned(),
            Self::Header(name) => format!("headers.{name}"),
            Self::Below(path) if path.is_empty() => "value".to_owned(),
            Self::Below(path) => format!("{path}.*"),
            Self::Path(path) => path.clone(),
        };
        if name.is_empty() || Target::named(&name) != Target::Content(self.clone()) {
            name.insert_str(0, "value.");
        }
        let is_plain = name.starts_with(char::is_alphabetic)
            && name
                .strip_suffix(".*")
                .unwrap_or(&name)
                .chars()
                .all(|character| character.is_alphanumeric() || "._-".contains(character));
        out.write_str(&if is_plain { name } else { quoted(name.as_bytes()) })
    }
}

impl Display for Test {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Phrase(phrase) => phrase.written.fmt(out),
            Self::Equals(literal) => write!(out, "={}", quoted(&literal.bytes)),
            Self::Glob { glob, ignores_case } => {
                write!(out, "={glob}{}", if *ignores_case { " (any case)" } else { "" })
            }
            Self::Pattern(pattern) => write!(out, "/{}/", pattern.regex.as_str().replace('/', "\\/")),
            Self::Contains(fragment) => write!(out, "~{}", quoted(&fragment.written)),
            Self::Range(Range::Addresses(low, high)) => {
                write_range(out, &Some(low.clone()), &Some(high.clone()), ToString::to_string)
            }
            Self::Range(Range::Numbers(low, high) | Range::NumbersOrTimes(low, high)) => {
                write_range(out, low, high, |number| number.canonical.clone())
            }
            Self::Range(Range::Times(low, high)) => write_range(out, low, high, |time| time::rfc3339(*time)),
            Self::Range(Range::Texts(low, high)) => write_range(out, low, high, |text| quoted(text)),
            Self::Exists => out.write_str("*"),
            Self::Null => out.write_str("null"),
        }
    }
}

impl Display for Glob {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        if let Some(bytes) = self.as_literal() {
            return out.write_str(&quoted(bytes));
        }
        self.parts().iter().enumerate().try_for_each(|(index, part)| match part {
            Part::Many => out.write_char('*'),
            Part::One => out.write_char('?'),
            Part::Bytes(bytes) => {
                // At the start, a `-` would negate.
                let punctuation = if index == 0 && bytes.starts_with(b"-") { "._" } else { "-._" };
                let is_plain = |character: char| character.is_alphanumeric() || punctuation.contains(character);
                out.write_str(&escaped(bytes, &is_plain))
            }
        })
    }
}

fn write_range<T>(
    out: &mut Formatter<'_>,
    low: &Option<Limit<T>>,
    high: &Option<Limit<T>>,
    text: impl Fn(&T) -> String,
) -> fmt::Result {
    let end = |limit: &Option<Limit<T>>, included: char, excluded: char| match limit {
        Some(limit) => (text(&limit.value), if limit.is_included { included } else { excluded }),
        None => ("*".to_owned(), included),
    };
    let ((low, opening), (high, closing)) = (end(low, '[', '{'), end(high, ']', '}'));
    write!(out, "{opening}{low} TO {high}{closing}")
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", escaped(bytes, &|character| !matches!(character, '"' | '\\')))
}

fn escaped(bytes: &[u8], is_plain: &dyn Fn(char) -> bool) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                _ if character.is_ascii_control() => text += &format!("\\x{:02x}", u32::from(character)),
                _ if is_plain(character) => text.push(character),
                _ => text.extend(['\\', character]),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
    }
    text
}
