//! Times and durations in queries and answers. A time is milliseconds since 1970, in UTC.

pub(crate) use chronik_units::quantity::duration_ms;
use chronik_units::time;
pub(crate) use chronik_units::time::{DAY_MS, absolute, month_of, month_start, parse, relative, zone_ms};

/// Writes `2026-12-20T10:00:00.000Z`, or the number if the year has not four digits.
pub fn rfc3339(time_ms: i64) -> String {
    if time::has_plain_year(time_ms) { time::rfc3339(time_ms) } else { time_ms.to_string() }
}
