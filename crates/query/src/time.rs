//! Times and durations in queries and answers. A time is milliseconds since 1970, in UTC.

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, SecondsFormat};

pub(crate) const DAY_MS: i64 = 86_400_000;

/// Reads RFC 3339. The seconds, the zone (UTC) or the whole time of day (midnight) may be missing.
pub(crate) fn absolute(text: &str) -> Option<i64> {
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
pub(crate) fn relative(text: &str, now_ms: i64) -> Option<i64> {
    match text.strip_prefix("now").unwrap_or(text).split_at_checked(1) {
        None => (text == "now").then_some(now_ms),
        Some(("-", duration)) => now_ms.checked_sub(duration_ms(duration)?),
        Some(("+", duration)) => now_ms.checked_add(duration_ms(duration)?),
        Some(_) => None,
    }
}

/// Reads a whole number with one of the units `ms`, `s`, `m`, `h`, `d` and `w`.
pub(crate) fn duration_ms(text: &str) -> Option<i64> {
    let (count, unit) = text.split_at(text.find(|character: char| !character.is_ascii_digit())?);
    let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", DAY_MS), ("w", 7 * DAY_MS)];
    count.parse::<i64>().ok()?.checked_mul(units.iter().find(|(name, _)| *name == unit)?.1)
}

/// Reads `Z`, `UTC`, `+02:00`, `+0200` or `+02`, and returns how far the zone is ahead of UTC.
pub(crate) fn zone_ms(text: &str) -> Option<i64> {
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

/// Writes `2026-12-20T10:00:00.000Z`, or the number if the year has not four digits.
pub fn rfc3339(time_ms: i64) -> String {
    match DateTime::from_timestamp_millis(time_ms).filter(|time| (0..10_000).contains(&time.year())) {
        Some(time) => time.to_rfc3339_opts(SecondsFormat::Millis, true),
        None => time_ms.to_string(),
    }
}

/// Returns the month of a time, counted from the year 0.
pub(crate) fn month_of(time_ms: i64) -> Option<i64> {
    DateTime::from_timestamp_millis(time_ms).map(|time| i64::from(time.year()) * 12 + i64::from(time.month0()))
}

/// Returns the start of a month that is counted from the year 0.
pub(crate) fn month_start(month: i64) -> Option<i64> {
    NaiveDate::from_ymd_opt(month.div_euclid(12).try_into().ok()?, month.rem_euclid(12) as u32 + 1, 1).map(midnight)
}

fn midnight(date: NaiveDate) -> i64 {
    date.and_time(NaiveTime::MIN).and_utc().timestamp_millis()
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
