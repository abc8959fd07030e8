//! Version 1 of the mapping of primitives: the column type for each, and the conversion of its values.

use chronik_iceberg::Type;
use chronik_schema::{Guid, Meaning, Notation, Primitive, RecordError, Scalar, decimal_text, unscaled};

use crate::chunk::{Cell, from_big_endian};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;
/// 9999-12-31 and 0001-01-02 stand for the infinities. Their midnights have a year from 1 to 9999 in every time zone, as Python needs.
const LAST_DAY: i128 = 2_932_896;
const FIRST_DAY: i128 = -719_161;

/// The fields of a struct that stands for one value.
#[derive(Default)]
pub(crate) struct Parts {
    /// By the position of the field.
    pub(crate) integers: [i64; 4],
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_present: [bool; 4],
}

/// The state that the conversions of one record share.
#[derive(Default)]
pub(crate) struct Conversion {
    /// A cell lacks a part of its value.
    pub(crate) is_lossy: bool,
    /// The buffer for a result.
    text: String,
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

/// Converts a value that is not null.
#[inline]
pub(crate) fn cell<'a>(
    primitive: Primitive,
    value: Scalar<'a>,
    conversion: &'a mut Conversion,
) -> Result<Cell<'a>, RecordError> {
    Ok(match (primitive, value) {
        (Primitive::String, Scalar::Text(value)) => Cell::Bytes(value.as_bytes()),
        (Primitive::Int | Primitive::Long, Scalar::Integer(number)) => Cell::Integer(number.into()),
        (Primitive::Bytes, Scalar::Bytes(bytes)) => Cell::Bytes(bytes),
        (_, Scalar::Boolean(value)) => Cell::Boolean(value),
        (_, Scalar::Unsigned(number)) => Cell::Integer(number.into()),
        (_, Scalar::Float(number)) => Cell::Real(number.into()),
        (_, Scalar::Double(number)) => Cell::Real(number),
        _ => return logical_cell(primitive, value, conversion),
    })
}

/// Returns `None` for the date whose fields are all 0, which means that it is not set.
pub(crate) fn compound_cell<'a>(
    meaning: Meaning,
    parts: &Parts,
    Conversion { is_lossy, text }: &'a mut Conversion,
) -> Result<Option<Cell<'a>>, RecordError> {
    let cell = match (meaning, parts.integers.map(i128::from)) {
        (Meaning::Instant, [seconds, nanos @ 0..NANOS_PER_SECOND, ..]) => {
            Ok(instant(Notation::Utc, seconds * NANOS_PER_SECOND + nanos, is_lossy))
        }
        (Meaning::Date, [0, 0, 0, _]) => return Ok(None),
        (Meaning::Date, [year @ (1..), month, day, _]) => {
            time_text(Notation::Date, &format!("{year:04}-{month:02}-{day:02}"), is_lossy)
        }
        (Meaning::TimeOfDay, [hours @ 0..=24, minutes @ 0..60, seconds @ 0..60, nanos @ 0..NANOS_PER_SECOND]) => {
            *text = time_of_day(((hours * 60 + minutes) * 60 + seconds) * NANOS_PER_SECOND + nanos, is_lossy);
            Ok(Cell::Bytes(text.as_bytes()))
        }
        (Meaning::Decimal { scale_position: 0, .. }, _) if parts.is_present[..2] != [true; 2] => {
            Err(RecordError::new("the decimal lacks its scale or its value"))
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

fn logical_cell<'a>(
    primitive: Primitive,
    value: Scalar<'a>,
    Conversion { is_lossy, text }: &'a mut Conversion,
) -> Result<Cell<'a>, RecordError> {
    *text = match (primitive, value) {
        (Primitive::Time { notation: Notation::Time, unit_nanos }, Scalar::Integer(count)) => {
            time_of_day(i128::from(count) * i128::from(unit_nanos), is_lossy)
        }
        (Primitive::Time { notation, unit_nanos }, Scalar::Integer(count)) => {
            let count = i128::from(count);
            let end = if notation == Notation::Date { infinite_date(count) } else { infinite_timestamp(count) };
            return Ok(match end {
                Some(day) => infinity(notation, day, is_lossy),
                None => instant(notation, count * i128::from(unit_nanos), is_lossy),
            });
        }
        (Primitive::TimeText(notation), Scalar::Text(value)) => return time_text(notation, value, is_lossy),
        (Primitive::Decimal { precision, scale }, Scalar::Json(digits)) => {
            return decimal_of_digits(digits, precision, scale);
        }
        (Primitive::Decimal { .. }, Scalar::Bytes([])) => return Err(RecordError::new("the decimal has no bytes")),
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
fn instant(notation: Notation, nanos: i128, is_lossy: &mut bool) -> Cell<'static> {
    // Debezium and the converters also change the unit of an infinity, as if it were a time.
    if i64::try_from(nanos).is_err()
        && let Some(day) = infinite_timestamp(nanos / 1000).or(infinite_timestamp(nanos / 1_000_000))
    {
        return infinity(notation, day, is_lossy);
    }
    *is_lossy |= nanos % 1000 != 0;
    Cell::Integer(nanos.div_euclid(if notation == Notation::Date { NANOS_PER_DAY } else { 1000 }))
}

/// Returns the day that stands for a count of any unit, if that is an infinity of PostgreSQL's JDBC driver or an end of 64 bits.
fn infinite_timestamp(count: i128) -> Option<i128> {
    match i64::try_from(count).ok()? {
        9_223_372_036_825_200_000 | i64::MAX => Some(LAST_DAY),
        -9_223_372_036_832_400_000 | -9_223_372_036_854_775_807 | i64::MIN => Some(FIRST_DAY),
        _ => None,
    }
}

/// Returns the day that stands for a count of days, if Debezium sends that for an infinity. The sign says nothing: a change has a
/// year of plus or minus 5,877,611, and a snapshot has the driver's value cut to 32 bits, whose day depends on the time zone.
fn infinite_date(days: i128) -> Option<i128> {
    match days {
        2_146_033_979 | -2_147_472_692 | -622_191_234 | -622_191_233 => Some(LAST_DAY),
        -2_147_472_691 | -625_821_272 | -625_821_271 => Some(FIRST_DAY),
        _ => None,
    }
}

/// Iceberg has no infinite dates and timestamps, so the row also keeps its value whole.
#[cold]
fn infinity(notation: Notation, day: i128, is_lossy: &mut bool) -> Cell<'static> {
    *is_lossy = true;
    Cell::Integer(if notation == Notation::Date { day } else { day * (NANOS_PER_DAY / 1000) })
}

/// Also writes the times outside a day that databases have, such as `24:00:00`.
fn time_of_day(nanos: i128, is_lossy: &mut bool) -> String {
    *is_lossy |= nanos % 1000 != 0;
    let (sign, micros) = (if nanos < 0 { "-" } else { "" }, nanos.unsigned_abs() / 1000);
    let seconds = micros / 1_000_000;
    format!("{sign}{:02}:{:02}:{:02}.{:06}", seconds / 3600, seconds / 60 % 60, seconds % 60, micros % 1_000_000)
}

fn time_text(notation: Notation, text: &str, is_lossy: &mut bool) -> Result<Cell<'static>, RecordError> {
    let nanos = notation.parse(text).or_else(|| notation.parse(&usual_form(text, is_lossy)));
    let expected = match (nanos, notation, text) {
        (Some(nanos), ..) => return Ok(instant(notation, nanos, is_lossy)),
        // PostgreSQL has these two.
        (_, _, "infinity") => return Ok(infinity(notation, LAST_DAY, is_lossy)),
        (_, _, "-infinity") => return Ok(infinity(notation, FIRST_DAY, is_lossy)),
        (_, Notation::Date, _) => "a date such as 2026-12-20",
        _ => "a time with a zone, such as 2026-12-20T10:00:00Z",
    };
    Err(RecordError::new(format!("expected {expected}, found {:?}", &text[..text.floor_char_boundary(60)])))
}

/// RFC 3339 also allows lower case, a space before the time, any number of digits, and a leap second. That becomes the last
/// microsecond of its minute, so that the order of times stays.
fn usual_form(text: &str, is_lossy: &mut bool) -> String {
    let text = text.to_ascii_uppercase().replacen(' ', "T", 1);
    let Some((seconds, rest)) = text.split_at_checked("2026-12-20T10:00:00".len()) else { return text };
    let digits = rest.strip_prefix('.').map_or(0, |rest| rest.bytes().take_while(u8::is_ascii_digit).count());
    let (fraction, zone) = rest.split_at(if digits > 0 { 1 + digits } else { 0 });
    if let Some(minute) = seconds.strip_suffix(":60") {
        *is_lossy = true;
        return format!("{minute}:59.999999{zone}");
    }
    let (kept, dropped) = fraction.split_at(fraction.len().min(".123456789".len()));
    *is_lossy |= dropped.bytes().any(|digit| digit != b'0');
    format!("{seconds}{kept}{zone}")
}
