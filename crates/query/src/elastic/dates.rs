//! Dates with Elasticsearch's arithmetic (`now-1d/d`), its formats, and its units of the calendar.

use chrono::{DateTime, Months};

use super::error::Error;
use super::node::Node;
use crate::aggregate::Interval;
use crate::query::Limit;
use crate::time::{self, DAY_MS};

/// How the dates of one query or aggregation are read and written.
#[derive(Debug, Clone, Copy)]
pub(super) struct Dates {
    now_ms: i64,
    /// How far the time zone is ahead of UTC.
    zone_ms: i64,
    /// The unit of a plain number; `None` unless the format names one.
    epoch_unit_ms: Option<i64>,
    /// The unit in which dates are written, if the first format is a number.
    written_unit_ms: Option<i64>,
}

impl Dates {
    pub(super) fn plain(now_ms: i64) -> Self {
        Self { now_ms, zone_ms: 0, epoch_unit_ms: None, written_unit_ms: None }
    }

    /// Reads `format` and `time_zone`.
    pub(super) fn of(options: &Node<'_>, now_ms: i64) -> Result<Self, Error> {
        let zone = |node: &Node<'_>| {
            time::zone_ms(&node.text()?)
                .ok_or_else(|| node.error("must be UTC or an offset such as +02:00; zones by name are not supported"))
        };
        let mut dates = Self { zone_ms: options.read("time_zone", zone)?.unwrap_or(0), ..Self::plain(now_ms) };
        let Some(node) = options.get("format") else { return Ok(dates) };
        for (index, format) in node.text()?.split("||").enumerate() {
            let unit_ms = match format.strip_prefix("strict_").unwrap_or(format) {
                "epoch_millis" => Some(1),
                "epoch_second" => Some(1000),
                "date_optional_time" | "date_optional_time_nanos" | "date_time" => None,
                _ => return Err(node.error("must be strict_date_optional_time, epoch_millis or epoch_second")),
            };
            dates.epoch_unit_ms = dates.epoch_unit_ms.or(unit_ms);
            dates.written_unit_ms = if index == 0 { unit_ms } else { dates.written_unit_ms };
        }
        Ok(dates)
    }

    /// Reads an end of a range. `gt` and `lte` round up, so that they leave out or include a whole day.
    pub(super) fn limit(&self, limit: &Limit<Vec<u8>>, is_upper: bool) -> Option<i64> {
        self.parse(str::from_utf8(&limit.value).ok()?, is_upper == limit.is_included)
    }

    pub(super) fn parse(&self, text: &str, rounds_up: bool) -> Option<i64> {
        let (mut time_ms, mut steps) = match (text.strip_prefix("now"), text.split_once("||")) {
            (Some(steps), _) => (self.now_ms, steps),
            (None, Some((anchor, steps))) => (self.anchor(anchor, false)?, steps),
            (None, None) => return self.anchor(text, rounds_up),
        };
        while let Some((operator, rest)) = steps.split_at_checked(1) {
            let (count, rest) = rest.split_at(rest.find(|character: char| !character.is_ascii_digit())?);
            let (unit, rest) = rest.split_at_checked(1)?;
            let count: i64 = if count.is_empty() { 1 } else { count.parse().ok()? };
            let unit = self.calendar_unit(unit, 0)?;
            time_ms = match operator {
                "+" => self.add(time_ms, unit, count)?,
                "-" => self.add(time_ms, unit, -count)?,
                "/" if count == 1 => unit.start(time_ms, rounds_up.into())?.checked_sub(rounds_up.into())?,
                _ => return None,
            };
            steps = rest;
        }
        steps.is_empty().then_some(time_ms)
    }

    pub(super) fn write(&self, time_ms: i64) -> String {
        if let Some(unit_ms) = self.written_unit_ms {
            return time_ms.div_euclid(unit_ms).to_string();
        }
        let (sign, minutes) = (if self.zone_ms < 0 { '-' } else { '+' }, self.zone_ms.abs() / 60_000);
        match time::rfc3339(time_ms.saturating_add(self.zone_ms)).strip_suffix('Z') {
            Some(local) if minutes > 0 => format!("{local}{sign}{:02}:{:02}", minutes / 60, minutes % 60),
            _ => time::rfc3339(time_ms),
        }
    }

    /// Returns bars of a fixed length that begin with the day in the time zone, moved by `offset_ms`.
    pub(super) fn fixed(&self, length_ms: i64, offset_ms: i64) -> Interval {
        Interval::Fixed { length_ms, shift_ms: offset_ms.saturating_sub(self.zone_ms) }
    }

    pub(super) fn calendar_unit(&self, unit: &str, offset_ms: i64) -> Option<Interval> {
        let months = |count| Interval::Months { count, shift_ms: offset_ms.saturating_sub(self.zone_ms) };
        Some(match unit {
            "s" | "second" => self.fixed(1000, offset_ms),
            "m" | "minute" => self.fixed(60_000, offset_ms),
            "h" | "H" | "hour" => self.fixed(3_600_000, offset_ms),
            "d" | "day" => self.fixed(DAY_MS, offset_ms),
            // The first Monday was 1970-01-05.
            "w" | "week" => self.fixed(7 * DAY_MS, offset_ms.checked_add(4 * DAY_MS)?),
            "M" | "month" => months(1),
            "q" | "quarter" => months(3),
            "y" | "year" => months(12),
            _ => return None,
        })
    }

    fn anchor(&self, text: &str, rounds_up: bool) -> Option<i64> {
        if let Ok(number) = text.parse::<i64>() {
            let unit_ms = self.epoch_unit_ms.unwrap_or(1);
            return number.checked_mul(unit_ms)?.checked_add(if rounds_up { unit_ms - 1 } else { 0 });
        }
        // A month stands for its first day.
        let time_ms = match text.len() {
            7 => time::absolute(&format!("{text}-01")),
            13 => time::absolute(&format!("{text}:00")),
            _ => time::absolute(text),
        }?;
        let rest = text.get(10..).unwrap_or_default();
        let zone = rest.find(['Z', 'z', '+', '-']);
        // The parts that are left out are as high as they can be.
        let unit_ms = match zone.unwrap_or(rest.len()) {
            0 => DAY_MS,
            3 => 3_600_000,
            6 => 60_000,
            9 => 1000,
            _ => 1,
        };
        Some(time_ms - if zone.is_none() { self.zone_ms } else { 0 } + if rounds_up { unit_ms - 1 } else { 0 })
    }

    fn add(&self, time_ms: i64, unit: Interval, count: i64) -> Option<i64> {
        match unit {
            Interval::Months { count: months, .. } => {
                let local = DateTime::from_timestamp_millis(time_ms.checked_add(self.zone_ms)?)?;
                let months = Months::new(count.abs().checked_mul(months)?.try_into().ok()?);
                let moved = if count < 0 { local.checked_sub_months(months) } else { local.checked_add_months(months) };
                Some(moved?.timestamp_millis() - self.zone_ms)
            }
            Interval::Fixed { length_ms, .. } => time_ms.checked_add(count.checked_mul(length_ms)?),
            Interval::Automatic => None,
        }
    }
}

/// Reads a duration that may have a sign.
pub(super) fn signed_duration_ms(text: &str) -> Option<i64> {
    let length_ms = time::duration_ms(text.strip_prefix(['+', '-']).unwrap_or(text))?;
    Some(if text.starts_with('-') { -length_ms } else { length_ms })
}
