//! Times: milliseconds since 1970, from and to text. A time without a zone is in UTC.
//!
//! [`parse`] reads every form that a user may write. A bare number is left to the caller: queries and JSON define it as
//! milliseconds, and [`parse_or_infer`] tells its unit from its digits.

use std::ops::RangeInclusive;
use std::time::{SystemTime, UNIX_EPOCH};

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Timelike};

use crate::quantity::{digits, duration_ms};

pub const DAY_MS: i64 = 86_400_000;
/// The calendar repeats after 400 years.
const CYCLE_MS: i64 = 146_097 * DAY_MS;
/// The years from 0 to 9999.
const PLAIN_YEARS_MS: RangeInclusive<i64> = -62_167_219_200_000..=253_402_300_799_999;
/// Digits of a number of seconds since 1970, from 2001 to 2286. As milliseconds it would be a time in early 1970.
const SECONDS: RangeInclusive<i64> = 1_000_000_000..=9_999_999_999;
/// Milliseconds since 1970, from 2001 to 2286.
const MILLISECONDS: RangeInclusive<i64> = 1_000_000_000_000..=9_999_999_999_999;

/// Returns the time of this machine.
pub fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Reads a [`calendar`] time, a [`relative`] one, or `1500ms` since 1970, each with or without `@` before it.
pub fn parse(text: &str, now_ms: i64) -> Option<i64> {
    let time = text.strip_prefix('@').unwrap_or(text);
    if digits(time).is_some() {
        return infer(text.strip_prefix('@')?, now_ms);
    }
    time.strip_suffix("ms").and_then(digits).or_else(|| relative(time, now_ms)).or_else(|| calendar(time))
}

/// Like [`parse`], and reads a bare number if it is clearly a date, seconds or milliseconds.
pub fn parse_or_infer(text: &str, now_ms: i64) -> Option<i64> {
    parse(text, now_ms).or_else(|| infer(text, now_ms))
}

/// Like [`parse_or_infer`] at the present time. The error names the accepted forms.
pub fn parse_argument(text: &str) -> Result<i64, String> {
    let forms = || "a time is wanted: 2026-12-20, 2026-12-20T10:00:00Z, milliseconds, or -48h (ago)".to_owned();
    parse_or_infer(text, now_ms())
        .ok_or_else(|| explain_number(text.strip_prefix('@').unwrap_or(text)).unwrap_or_else(forms))
}

/// Returns the error for a number that is not clearly a time.
pub fn explain_number(text: &str) -> Option<String> {
    let as_milliseconds = rfc3339(digits(text)?);
    Some(format!(
        "{text} is ambiguous as a time: write 2026-12-20T10:00:00Z, 20261220, seconds (10 digits) or milliseconds \
         (13 digits); for {as_milliseconds}, write {text}ms"
    ))
}

/// Whether an offset has as many digits as a time in seconds, milliseconds or a finer unit.
pub fn is_like_time(offset: i64) -> bool {
    offset >= *SECONDS.start()
}

/// Like [`absolute`], and reads ISO 8601 without separators (`20261220T101538Z`) and the zones and fractions of Java and
/// `date`: ` +0200`, ` UTC`, `,250`.
pub fn calendar(text: &str) -> Option<i64> {
    absolute(text).or_else(|| absolute(&with_separators(text)?))
}

/// Reads RFC 3339. The seconds, the zone (UTC) or the whole time of day (midnight) may be missing.
pub fn absolute(text: &str) -> Option<i64> {
    if text.as_bytes().get(4) != Some(&b'-') {
        return None;
    }
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Some(time.timestamp_millis());
    }
    let (date, rest) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
    if rest.is_empty() {
        return Some(midnight(date));
    }
    let rest = rest.strip_prefix(['T', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let clock = ["%H:%M:%S%.f", "%H:%M"].iter().find_map(|format| NaiveTime::parse_from_str(clock, format).ok())?;
    let zone_ms = if zone.is_empty() { 0 } else { zone_ms(zone)? };
    Some(NaiveDateTime::new(date, clock).and_utc().timestamp_millis() - zone_ms)
}

/// Reads `now`, `now-15m` or `-15m`.
pub fn relative(text: &str, now_ms: i64) -> Option<i64> {
    match text.strip_prefix("now").unwrap_or(text).split_at_checked(1) {
        None => (text == "now").then_some(now_ms),
        Some(("-", duration)) => now_ms.checked_sub(duration_ms(duration)?),
        Some(("+", duration)) => now_ms.checked_add(duration_ms(duration)?),
        Some(_) => None,
    }
}

/// Reads `Z`, `UTC`, `+02:00`, `+0200` or `+02`, and returns how far the zone is ahead of UTC.
pub fn zone_ms(text: &str) -> Option<i64> {
    if ["Z", "UTC", "utc", "GMT", "Etc/UTC"].contains(&text) {
        return Some(0);
    }
    let digits = text.strip_prefix(['+', '-'])?.replacen(':', "", 1);
    let value = i64::from(digits.parse::<u16>().ok()?);
    let (hours, minutes) = match digits.len() {
        2 => (value, 0),
        4 => (value / 100, value % 100),
        _ => return None,
    };
    (hours <= 18 && minutes < 60).then(|| (hours * 60 + minutes) * if text.starts_with('-') { -60_000 } else { 60_000 })
}

/// Writes `2026-12-20T10:00:00.000Z`. Years beyond 9999 get as many digits as they need.
pub fn rfc3339(time_ms: i64) -> String {
    // The timestamp of a record may lie beyond the years that chrono holds.
    let time = DateTime::UNIX_EPOCH.naive_utc() + TimeDelta::milliseconds(time_ms.rem_euclid(CYCLE_MS));
    let year = i64::from(time.year()) + 400 * time_ms.div_euclid(CYCLE_MS);
    let (month, day, hour, minute, second) = (time.month(), time.day(), time.hour(), time.minute(), time.second());
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", time_ms.rem_euclid(1000))
}

/// Returns whether the year has four digits, so that [`absolute`] reads what [`rfc3339`] writes.
pub fn has_plain_year(time_ms: i64) -> bool {
    PLAIN_YEARS_MS.contains(&time_ms)
}

/// Returns the month of a time, counted from the year 0.
pub fn month_of(time_ms: i64) -> Option<i64> {
    DateTime::from_timestamp_millis(time_ms).map(|time| i64::from(time.year()) * 12 + i64::from(time.month0()))
}

/// Returns the start of a month that is counted from the year 0.
pub fn month_start(month: i64) -> Option<i64> {
    NaiveDate::from_ymd_opt(month.div_euclid(12).try_into().ok()?, month.rem_euclid(12) as u32 + 1, 1).map(midnight)
}

fn infer(text: &str, now_ms: i64) -> Option<i64> {
    let number = digits(text)?;
    let as_date = match text.split_at_checked(8) {
        Some((date, "")) => calendar(date),
        Some((date, time)) => calendar(&format!("{date}T{time}")),
        None => None,
    };
    match (number, as_date.filter(|_| text.starts_with("20"))) {
        (0, _) => Some(0),
        // 2026122010 is an hour in 2026, or a second in 2034.
        (seconds, Some(_)) if SECONDS.contains(&seconds) && seconds * 1000 > now_ms => None,
        (seconds, _) if SECONDS.contains(&seconds) => Some(seconds * 1000),
        (time_ms, _) if MILLISECONDS.contains(&time_ms) => Some(time_ms),
        (_, as_date) => as_date,
    }
}

fn with_separators(text: &str) -> Option<String> {
    let text = Some(text.trim()).filter(|text| text.is_ascii())?;
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let (date, rest) = match text.get(..8).filter(|date| is_digits(date)) {
        Some(date) => (format!("{}-{}-{}", &date[..4], &date[4..6], &date[6..]), &text[8..]),
        None => (text.get(..10)?.to_owned(), &text[10..]),
    };
    if rest.is_empty() {
        return Some(date);
    }
    let rest = rest.strip_prefix(['T', 't', ' '])?;
    let (time, zone) = rest.split_at(rest.find(['+', '-', 'Z', 'z', ' ']).unwrap_or(rest.len()));
    let (clock, fraction) = time.split_at(time.find(['.', ',']).unwrap_or(time.len()));
    let paired = |digits: &str| match digits.len() {
        2 if is_digits(digits) => format!("{digits}:00"),
        4 if is_digits(digits) => format!("{}:{}", &digits[..2], &digits[2..]),
        6 if is_digits(digits) => format!("{}:{}:{}", &digits[..2], &digits[2..4], &digits[4..]),
        _ => digits.to_owned(),
    };
    let zone = match zone.trim() {
        "" | "Z" | "z" | "UTC" | "GMT" => "Z".to_owned(),
        zone => format!("{}{}", &zone[..1], paired(&zone[1..])),
    };
    Some(format!("{date}T{}{}{zone}", paired(clock), fraction.replace(',', ".")))
}

fn midnight(date: NaiveDate) -> i64 {
    date.and_time(NaiveTime::MIN).and_utc().timestamp_millis()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_times_become_milliseconds() {
        for (text, expected) in [
            ("1970-01-01", 0),
            ("1969-12-31T23:59:59.999Z", -1),
            ("2024-02-29", 1_709_164_800_000),
            ("2026-12-20T10:15:38Z", 1_797_761_738_000),
            ("2026-12-20T10:15:38.25Z", 1_797_761_738_250),
            ("2026-12-20T12:15:38+02:00", 1_797_761_738_000),
            ("2026-12-20T05:45:38-04:30", 1_797_761_738_000),
            ("2026-12-20 10:15:38", 1_797_761_738_000),
            ("2026-12-20 10:15:38 UTC", 1_797_761_738_000),
            ("2026-12-20 12:15:38,250 +0200", 1_797_761_738_250),
            ("2026-12-20T12:15:38.000+02", 1_797_761_738_000),
            ("20261220T101538Z", 1_797_761_738_000),
            ("20240229", 1_709_164_800_000),
        ] {
            assert_eq!(calendar(text), Some(expected), "{text}");
        }
        for text in [
            "",
            "10:00:00",
            "2026-02-30",
            "2026-13-01",
            "2026-12-20T25:00:00Z",
            "yesterday",
            "2026-12-20 10:15 CET",
            "2026-12-20 10:15 PM",
            "01/02/2026",
        ] {
            assert_eq!(calendar(text), None, "{text}");
        }
    }

    #[test]
    fn every_day_is_written_as_it_is_read() {
        let days = (-800_000..2_900_000).step_by(13).chain(-40_000..40_000);
        for day in days.filter(|day| (-719_528..2_932_896).contains(day)) {
            let text = rfc3339(day * DAY_MS + 1);
            assert_eq!(calendar(&text), Some(day * DAY_MS + 1), "{text}");
        }
        assert_eq!(rfc3339(1_797_761_738_250), "2026-12-20T10:15:38.250Z");
        assert_eq!(rfc3339(-1), "1969-12-31T23:59:59.999Z");
        assert!(has_plain_year(0) && !has_plain_year(i64::MAX) && !has_plain_year(-62_167_219_200_001));
        assert_eq!(rfc3339(-62_167_219_200_000), "0000-01-01T00:00:00.000Z");
        rfc3339(i64::MAX);
        rfc3339(i64::MIN);
    }

    #[test]
    fn times_are_read_with_and_without_their_optional_parts() {
        for text in ["2026-12-20T10:15:00Z", "2026-12-20 10:15", "2026-12-20T12:15+02", "2026-12-20T05:45:00.000-0430"]
        {
            assert_eq!(absolute(text), Some(1_797_761_700_000), "{text}");
        }
        assert_eq!(absolute("2024-02-29").map(rfc3339).unwrap(), "2024-02-29T00:00:00.000Z");
        for text in ["", "2026", "2026-02-30", "2026-12-20T25:00", "2026-12-20x", "2026-12-20T10:15+99"] {
            assert_eq!(absolute(text), None, "{text}");
        }
    }

    #[test]
    fn relative_times_count_from_now() {
        let times = ["now", "-15m", "now-1s", "now+2ms", "", "15m", "-15", "-9223372036854775807w"];
        let expected = [Some(0), Some(-900_000), Some(-1000), Some(2), None, None, None, None];
        assert_eq!(times.map(|text| relative(text, 0)), expected);
    }

    #[test]
    fn arguments_and_queries_read_the_same_forms() {
        let (time_ms, now_ms) = (1_709_164_800_000, 1_709_164_800_000 + 7 * DAY_MS);
        for text in
            ["-1w", "now-168h", "-7 d", "@-7d", "2024-2-29", "20240229T000000Z", "1709164800000ms", "@1709164800"]
        {
            assert_eq!([parse(text, now_ms), parse_or_infer(text, now_ms)], [Some(time_ms); 2], "{text}");
        }
        assert_eq!([parse("20240229", now_ms), parse_or_infer("20240229", now_ms)], [None, Some(time_ms)]);
    }
}
