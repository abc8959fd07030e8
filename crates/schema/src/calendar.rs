//! Dates and times of the years 0 to 9999 in the form of RFC 3339.

use std::ops::RangeInclusive;

use chrono::{Datelike, NaiveDate};

use crate::json::write_display;

pub(crate) const NANOS_PER_SECOND: i128 = 1_000_000_000;
pub(crate) const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;

/// The days from 0000-01-01 to 9999-12-31, counted from 1970-01-01.
const DAYS: RangeInclusive<i128> = -719_528..=2_932_896;

/// The text for a count of nanoseconds since 1970, or since midnight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    /// `2026-12-20`
    Date,
    /// `10:00:00.250`
    Time,
    /// `2026-12-20T10:00:00.250`
    Local,
    /// `2026-12-20T10:00:00.250Z`
    Utc,
}

impl Notation {
    /// Appends a JSON string. Returns false, and appends nothing, for a time that the notation cannot show.
    pub(crate) fn write(self, nanos: i128, out: &mut String) -> bool {
        let (days, time) = (nanos.div_euclid(NANOS_PER_DAY), nanos.rem_euclid(NANOS_PER_DAY) as u64);
        if !DAYS.contains(&days) || (self == Self::Time && days != 0) {
            return false;
        }
        out.push('"');
        if self != Self::Time {
            let date = NaiveDate::from_epoch_days(days as i32).expect("the year has four digits");
            let (year, month, day) = (date.year(), date.month(), date.day());
            write_display(format_args!("{year:04}-{month:02}-{day:02}"), out);
        }
        if matches!(self, Self::Local | Self::Utc) {
            out.push('T');
        }
        if self != Self::Date {
            let seconds = time / 1_000_000_000;
            write_display(format_args!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60), out);
            write_fraction((time % 1_000_000_000) as u32, out);
        }
        out.push_str(if self == Self::Utc { "Z\"" } else { "\"" });
        true
    }

    /// Returns the nanoseconds. [`Notation::Utc`] also takes an offset such as `+01:00`.
    pub fn parse(self, text: &str) -> Option<i128> {
        match self {
            Self::Date => parse_date(text),
            Self::Time => parse_time(text),
            Self::Local => text.split_once('T').and_then(|(date, time)| Some(parse_date(date)? + parse_time(time)?)),
            Self::Utc => {
                if let Some(local) = text.strip_suffix('Z') {
                    return Self::Local.parse(local);
                }
                let (local, zone) = text.split_at_checked(text.len().checked_sub(6)?)?;
                let offset = parse_time(&format!("{}:00", zone.strip_prefix(['+', '-'])?))?;
                Some(Self::Local.parse(local)? + if zone.starts_with('+') { -offset } else { offset })
            }
        }
    }
}

/// Appends a fraction of a second with 0, 3, 6 or 9 digits.
pub(crate) fn write_fraction(nanos: u32, out: &mut String) {
    match nanos {
        0 => {}
        _ if nanos.is_multiple_of(1_000_000) => write_display(format_args!(".{:03}", nanos / 1_000_000), out),
        _ if nanos.is_multiple_of(1000) => write_display(format_args!(".{:06}", nanos / 1000), out),
        _ => write_display(format_args!(".{nanos:09}"), out),
    }
}

/// Returns the nanoseconds of a text such as `12` or `12.25`.
pub(crate) fn parse_seconds(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let scale = 10i128.pow(9usize.checked_sub(fraction.len())? as u32);
    Some(i128::from(number(whole)?) * NANOS_PER_SECOND + i128::from(number(fraction)?) * scale)
}

fn parse_time(text: &str) -> Option<i128> {
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':')?;
    let (hours, minutes, nanos) = (number(hours)?, number(minutes)?, parse_seconds(seconds)?);
    (hours < 24 && minutes < 60 && nanos < 60 * NANOS_PER_SECOND)
        .then(|| i128::from(hours * 60 + minutes) * 60 * NANOS_PER_SECOND + nanos)
}

/// A year with a sign may lie outside 0 to 9999, as in ISO 8601.
fn parse_date(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']);
    // With a shorter year, `31-12-26` would be a day of the year 31.
    let (year, rest) = unsigned.unwrap_or(text).split_once('-').filter(|(year, _)| year.len() >= 4)?;
    let (month, day) = rest.split_once('-')?;
    let year = i32::try_from(number(year)?).ok().filter(|year| *year <= 9999 || unsigned.is_some())?;
    let (month @ 1..=12, day @ 1..=31) = (number(month)?, number(day)?) else { return None };
    let date = NaiveDate::from_ymd_opt(if text.starts_with('-') { -year } else { year }, month as u32, day as u32)?;
    Some(i128::from(date.to_epoch_days()) * NANOS_PER_DAY)
}

fn number(digits: &str) -> Option<i64> {
    digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_times_are_written_and_parsed() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (-1, "1969-12-31T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (-62_167_219_200, "0000-01-01T00:00:00Z"),
            (253_402_300_799, "9999-12-31T23:59:59Z"),
        ] {
            let mut out = String::new();
            assert!(Notation::Utc.write(seconds * NANOS_PER_SECOND, &mut out));
            assert_eq!(out, format!("\"{text}\""));
            assert_eq!(Notation::Utc.parse(text), Some(seconds * NANOS_PER_SECOND));
        }
        assert_eq!(Notation::Utc.parse("1970-01-01T01:00:00.5+01:00"), Some(NANOS_PER_SECOND / 2));
        assert!(!Notation::Utc.write(253_402_300_800 * NANOS_PER_SECOND, &mut String::new()));
    }

    #[test]
    fn a_year_outside_four_digits_needs_a_sign() {
        let seconds = |text| Notation::Utc.parse(text).map(|nanos| nanos / NANOS_PER_SECOND);
        assert_eq!(seconds("+10000-01-01T00:00:00Z"), Some(253_402_300_800));
        assert_eq!(seconds("-0001-12-31T23:59:59Z"), Some(-62_167_219_201));
        assert_eq!(["10000-01-01T00:00:00Z", "+9999999-01-01T00:00:00Z"].map(seconds), [None, None]);
    }

    #[test]
    fn only_the_year_needs_all_its_digits() {
        for date in ["31-12-26", "1-2-3", "026-01-02"] {
            assert_eq!(Notation::Date.parse(date), None, "{date}");
            assert_eq!(Notation::Utc.parse(&format!("{date}T10:00:00Z")), None, "{date}");
        }
        assert_eq!(Notation::Date.parse("1970-1-2"), Some(NANOS_PER_DAY));
        assert_eq!(Notation::Utc.parse("1970-1-1T1:2:3Z"), Some(3723 * NANOS_PER_SECOND));
    }

    #[test]
    fn impossible_times_are_refused() {
        for text in ["1900-02-29T00:00:00Z", "2026-13-01T00:00:00Z", "2026-01-01T24:00:00Z", "2026-01-01T00:00:00", ""]
        {
            assert_eq!(Notation::Utc.parse(text), None, "{text}");
        }
    }
}
