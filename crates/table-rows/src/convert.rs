//! Version 1 of the mapping of primitives: the column type for each, and the conversion of its values.

use chronik_iceberg::Type;
use chronik_schema::{Guid, Meaning, Notation, Primitive, RecordError, Scalar, decimal_text, unscaled};

use crate::chunk::{Cell, from_big_endian};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;

/// The fields of a struct that stands for one value.
#[derive(Default)]
pub(crate) struct Parts {
    /// By the position of the field.
    pub(crate) integers: [i64; 4],
    pub(crate) bytes: Vec<u8>,
}

pub(crate) fn column_type(primitive: Primitive) -> Type {
    match primitive {
        Primitive::Boolean => Type::Boolean,
        Primitive::Int => Type::Int,
        Primitive::Long => Type::Long,
        Primitive::UnsignedLong => Type::Decimal { precision: 20, scale: 0 },
        Primitive::Float => Type::Float,
        Primitive::Double => Type::Double,
        Primitive::Bytes => Type::Binary,
        Primitive::Decimal { precision, scale } if is_iceberg_decimal(precision, scale) => {
            Type::Decimal { precision: precision as u8, scale: scale as u8 }
        }
        Primitive::String | Primitive::Uuid | Primitive::Decimal { .. } => Type::String,
        Primitive::Time { notation, .. } | Primitive::TimeText(notation) => match notation {
            Notation::Date => Type::Date,
            // Spark refuses a whole table that has Iceberg's type `time`.
            Notation::Time => Type::String,
            Notation::Local => Type::Timestamp,
            Notation::Utc => Type::Timestamptz,
        },
    }
}

pub(crate) fn compound_type(meaning: Meaning) -> Type {
    match meaning {
        Meaning::Instant => Type::Timestamptz,
        Meaning::Date => Type::Date,
        Meaning::TimeOfDay => Type::String,
        Meaning::Decimal { declared: Some((precision, scale)), .. } => {
            column_type(Primitive::Decimal { precision, scale })
        }
        Meaning::Decimal { declared: None, .. } => Type::String,
    }
}

/// Converts a value that is not null. `text` is a buffer for the result.
#[inline]
pub(crate) fn cell<'a>(primitive: Primitive, value: Scalar<'a>, text: &'a mut String) -> Result<Cell<'a>, RecordError> {
    Ok(match (primitive, value) {
        (Primitive::String, Scalar::Text(value)) => Cell::Bytes(value.as_bytes()),
        (Primitive::Int | Primitive::Long, Scalar::Integer(number)) => Cell::Integer(number.into()),
        (Primitive::Bytes, Scalar::Bytes(bytes)) => Cell::Bytes(bytes),
        (_, Scalar::Boolean(value)) => Cell::Boolean(value),
        (_, Scalar::Unsigned(number)) => Cell::Integer(number.into()),
        (_, Scalar::Float(number)) => Cell::Real(number.into()),
        (_, Scalar::Double(number)) => Cell::Real(number),
        _ => return logical_cell(primitive, value, text),
    })
}

/// Returns `None` for the date whose fields are all 0, which means that it is not set.
pub(crate) fn compound_cell<'a>(
    meaning: Meaning,
    parts: &Parts,
    text: &'a mut String,
) -> Result<Option<Cell<'a>>, RecordError> {
    let cell = match (meaning, parts.integers.map(i128::from)) {
        (Meaning::Instant, [seconds, nanos @ 0..NANOS_PER_SECOND, ..]) => {
            Ok(instant(Notation::Utc, seconds * NANOS_PER_SECOND + nanos))
        }
        (Meaning::Date, [0, 0, 0, _]) => return Ok(None),
        (Meaning::Date, [year @ (1..), month, day, _]) => time_text(Notation::Date, &format!("{year}-{month}-{day}")),
        (Meaning::TimeOfDay, [hours @ 0..=24, minutes @ 0..60, seconds @ 0..60, nanos @ 0..NANOS_PER_SECOND]) => {
            *text = time_of_day(((hours * 60 + minutes) * 60 + seconds) * NANOS_PER_SECOND + nanos);
            Ok(Cell::Bytes(text.as_bytes()))
        }
        (Meaning::Decimal { scale_position, declared }, _) => {
            *text = decimal_text(&parts.bytes, parts.integers[scale_position])?;
            let (precision, scale) = declared.unwrap_or_default();
            decimal_of_digits(text, precision, scale)
        }
        _ => Err(RecordError::new("the fields are no valid date or time")),
    };
    cell.map(Some)
}

#[cold]
pub(crate) fn out_of_range() -> RecordError {
    RecordError::new("the value is outside the range of its column's type")
}

fn logical_cell<'a>(primitive: Primitive, value: Scalar<'a>, text: &'a mut String) -> Result<Cell<'a>, RecordError> {
    *text = match (primitive, value) {
        (Primitive::Time { notation: Notation::Time, unit_nanos }, Scalar::Integer(count)) => {
            time_of_day(i128::from(count) * i128::from(unit_nanos))
        }
        (Primitive::Time { notation, unit_nanos }, Scalar::Integer(count)) => {
            return Ok(instant(notation, i128::from(count) * i128::from(unit_nanos)));
        }
        (Primitive::TimeText(notation), Scalar::Text(value)) => return time_text(notation, value),
        (Primitive::Decimal { precision, scale }, Scalar::Json(digits)) => {
            return decimal_of_digits(digits, precision, scale);
        }
        (Primitive::Decimal { precision, scale }, Scalar::Bytes(bytes)) if is_iceberg_decimal(precision, scale) => {
            return from_big_endian(bytes).map(Cell::Integer).ok_or_else(out_of_range);
        }
        (Primitive::Decimal { scale, .. }, Scalar::Bytes(bytes)) => decimal_text(bytes, scale.into())?,
        (Primitive::Uuid, Scalar::Bytes(bytes)) => Guid(bytes.try_into().map_err(|_| out_of_range())?).to_string(),
        // A value of a Protobuf enum that has no name.
        (Primitive::String, Scalar::Integer(number)) => number.to_string(),
        (_, Scalar::InvalidText(_)) => return Err(RecordError::new("the string is not UTF-8")),
        _ => return Err(out_of_range()),
    };
    Ok(Cell::Bytes(text.as_bytes()))
}

fn is_iceberg_decimal(precision: u32, scale: i32) -> bool {
    (1..=38).contains(&precision) && (0..=precision as i32).contains(&scale)
}

fn decimal_of_digits(digits: &str, precision: u32, scale: i32) -> Result<Cell<'_>, RecordError> {
    if !is_iceberg_decimal(precision, scale) {
        return Ok(Cell::Bytes(digits.as_bytes()));
    }
    let error = || RecordError::new(format!("the number has more digits than decimal({precision}, {scale}) holds"));
    unscaled(digits, scale).map(Cell::Integer).ok_or_else(error)
}

/// Drops the digits below a microsecond.
fn instant(notation: Notation, nanos: i128) -> Cell<'static> {
    Cell::Integer(nanos.div_euclid(if notation == Notation::Date { NANOS_PER_DAY } else { 1000 }))
}

/// Also writes the times outside a day that databases have, such as `24:00:00`.
fn time_of_day(nanos: i128) -> String {
    let (sign, micros) = (if nanos < 0 { "-" } else { "" }, nanos.unsigned_abs() / 1000);
    let seconds = micros / 1_000_000;
    format!("{sign}{:02}:{:02}:{:02}.{:06}", seconds / 3600, seconds / 60 % 60, seconds % 60, micros % 1_000_000)
}

fn time_text(notation: Notation, text: &str) -> Result<Cell<'static>, RecordError> {
    // RFC 3339 also allows lower case, and a space before the time.
    let nanos = notation.parse(text).or_else(|| notation.parse(&text.to_ascii_uppercase().replacen(' ', "T", 1)));
    let expected = match (nanos, notation, text) {
        (Some(nanos), ..) => return Ok(instant(notation, nanos)),
        (_, Notation::Date, _) => "a date such as 2026-12-20",
        // PostgreSQL has these two. DuckDB reads the numbers as the same.
        (_, _, "infinity") => return Ok(Cell::Integer(i64::MAX.into())),
        (_, _, "-infinity") => return Ok(Cell::Integer((-i64::MAX).into())),
        _ => "a time with a zone, such as 2026-12-20T10:00:00Z",
    };
    Err(RecordError::new(format!("expected {expected}, found {:?}", &text[..text.floor_char_boundary(60)])))
}
