//! Times of records: milliseconds since 1970, in UTC, from and to RFC 3339.

use toml::value::{Datetime, Offset};

const DAY_MS: i64 = 24 * 3600 * 1000;

/// Reads a date (its midnight) or a date with a time. Without a zone it is UTC.
///
/// Beside RFC 3339 it reads ISO 8601 without separators (`20261220T101538Z`), and the zones and fractions of Java and
/// `date`: `+0200`, `+02`, ` UTC`, `,250`.
pub fn parse(text: &str) -> Option<i64> {
    parse_rfc3339(text).or_else(|| parse_rfc3339(&with_separators(text)?))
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

fn parse_rfc3339(text: &str) -> Option<i64> {
    let Datetime { date: Some(date), time, offset } = text.parse().ok()? else { return None };
    let time_ms = time.map_or(0, |time| {
        let seconds = i64::from(time.hour) * 3600 + i64::from(time.minute) * 60 + i64::from(time.second.unwrap_or(0));
        seconds * 1000 + i64::from(time.nanosecond.unwrap_or(0)) / 1_000_000
    });
    let offset_minutes = match offset {
        Some(Offset::Custom { minutes }) => i64::from(minutes),
        Some(Offset::Z) | None => 0,
    };
    let days = days_since_1970(date.year.into(), date.month.into(), date.day.into());
    Some(days * DAY_MS + time_ms - offset_minutes * 60_000)
}

/// Whether [`parse`] reads what [`rfc3339`] writes: years from 0 to 9999.
pub(crate) fn is_plain(timestamp_ms: i64) -> bool {
    (days_since_1970(0, 1, 1) * DAY_MS..days_since_1970(10_000, 1, 1) * DAY_MS).contains(&timestamp_ms)
}

/// The time as `2026-12-20T10:00:00.000Z`. Years beyond 9999 get as many digits as they need.
pub fn rfc3339(timestamp_ms: i64) -> String {
    let (year, month, day) = date(timestamp_ms.div_euclid(DAY_MS));
    let ms = timestamp_ms.rem_euclid(DAY_MS);
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1000)
}

/// Days from 1970-01-01 to a date of the Gregorian calendar (Howard Hinnant, `days_from_civil`).
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    // Years that begin in March have their leap day at the end.
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - 719_468
}

/// The inverse: year, month and day.
fn date(days_since_1970: i64) -> (i64, i64, i64) {
    let days = days_since_1970 + 719_468;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let year = year_of_era + era * 400 + i64::from(month >= 10);
    (year, (month + 2) % 12 + 1, day)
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
            assert_eq!(parse(text), Some(expected), "{text}");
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
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn every_day_is_written_as_it_is_read() {
        let days = (-800_000..2_900_000).step_by(13).chain(-40_000..40_000);
        for day in days.filter(|day| (-719_528..2_932_896).contains(day)) {
            let text = rfc3339(day * DAY_MS + 1);
            assert_eq!(parse(&text), Some(day * DAY_MS + 1), "{text}");
        }
        assert_eq!(rfc3339(1_797_761_738_250), "2026-12-20T10:15:38.250Z");
        assert_eq!(rfc3339(-1), "1969-12-31T23:59:59.999Z");
        assert!(is_plain(0) && !is_plain(i64::MAX) && !is_plain(-62_167_219_200_001));
        assert_eq!(rfc3339(-62_167_219_200_000), "0000-01-01T00:00:00.000Z");
        rfc3339(i64::MAX);
        rfc3339(i64::MIN);
    }
}
