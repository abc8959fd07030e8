//! Positions in a partition's log and ranges of them, as every command accepts them.
//!
//! ```text
//! start  100  +10                 -10  end
//!   |-----|----|-----------|--------|---|
//!                     @2026-12-20
//! ```

use std::str::FromStr;

use chronik_units::quantity::digits;
use chronik_units::time::{self, explain_number, now_ms};

/// The accepted forms, for errors and help texts.
pub const ACCEPTED: &str = "start, end, an offset (100), +10 (from the start), -10 (from the end), or a time: \
     @2026-12-20, @2026-12-20T10:00:00Z, @1797785738000 (milliseconds), @-48h (ago)";

/// A position in the log of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Start,
    End,
    Offset(i64),
    /// So many offsets after the first.
    FromStart(i64),
    /// So many offsets before the end.
    FromEnd(i64),
    /// The first record with this timestamp or a later one.
    Time {
        timestamp_ms: i64,
    },
}

/// A part of a log: `from` is in it, `to` is behind it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PositionRange {
    pub from: Option<Position>,
    pub to: Option<Position>,
}

impl Position {
    /// Returns the offset in a log from `start` to `end`. `at_time` is the offset of the first record at or after the
    /// time of a [`Position::Time`], `None` where there is none. An explicit offset is returned even if the log does not
    /// hold it.
    pub fn offset(self, start: i64, end: i64, at_time: Option<i64>) -> i64 {
        match self {
            Position::Start => start,
            Position::End => end,
            Position::Offset(offset) => offset,
            Position::FromStart(count) => start.saturating_add(count).min(end),
            Position::FromEnd(count) => end.saturating_sub(count).max(start),
            Position::Time { .. } => at_time.unwrap_or(end),
        }
    }

    fn parse(text: &str, now_ms: i64) -> Option<Position> {
        if text.starts_with('@') {
            return time::parse(text, now_ms).map(|timestamp_ms| Position::Time { timestamp_ms });
        }
        match text {
            "start" | "beginning" | "earliest" => Some(Position::Start),
            "end" | "latest" => Some(Position::End),
            _ => match text.as_bytes().first()? {
                b'+' => digits(&text[1..]).map(Position::FromStart),
                b'-' => digits(&text[1..]).map(Position::FromEnd),
                _ => digits(text).map(Position::Offset),
            },
        }
    }
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Position, String> {
        Position::parse(text, now_ms()).ok_or_else(|| explain(text))
    }
}

impl FromStr for PositionRange {
    type Err = String;

    fn from_str(text: &str) -> Result<PositionRange, String> {
        PositionRange::parse(text, now_ms())
    }
}

impl PositionRange {
    fn parse(text: &str, now_ms: i64) -> Result<PositionRange, String> {
        let position = |text: &str| match text {
            "" => Ok(None),
            _ => Position::parse(text, now_ms).map(Some).ok_or_else(|| explain(text)),
        };
        let (from, to) = split(text, now_ms);
        let range = PositionRange { from: position(from)?, to: to.map_or(Ok(None), position)? };
        if text.is_empty() {
            return Err(explain(text));
        }
        if range.is_backwards() {
            return Err(format!("`{text}` ends before it begins; a range is FROM:TO"));
        }
        Ok(range)
    }

    /// Whether no log has a record in this range.
    fn is_backwards(&self) -> bool {
        match (self.from, self.to) {
            (Some(Position::Offset(from)), Some(Position::Offset(to)))
            | (Some(Position::FromStart(from)), Some(Position::FromStart(to))) => to < from,
            (Some(Position::FromEnd(from)), Some(Position::FromEnd(to))) => to > from,
            (Some(Position::Time { timestamp_ms: from }), Some(Position::Time { timestamp_ms: to })) => to < from,
            (Some(Position::End), Some(Position::Start)) => true,
            _ => false,
        }
    }
}

/// Splits `FROM:TO`. Times have colons, too: FROM is the longest text before a colon, or the whole, that is a position.
fn split(text: &str, now_ms: i64) -> (&str, Option<&str>) {
    // A single digit at the end is an offset, though it could be the seconds of a time.
    if !matches!(text.as_bytes(), [.., b':', _]) && Position::parse(text, now_ms).is_some() {
        return (text, None);
    }
    let mut colons = text.rmatch_indices(':').map(|(at, _)| at);
    let after_position = colons.find(|&at| at == 0 || Position::parse(&text[..at], now_ms).is_some());
    // Where no colon stands behind a position, the text up to the first one is what the error quotes.
    match after_position.or_else(|| text.find(':').filter(|_| !text.starts_with('@'))) {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

fn explain(text: &str) -> String {
    if let Some(explanation) = text.strip_prefix('@').and_then(explain_number) {
        return explanation;
    }
    let forgot_at = !text.starts_with('@') && time::parse_or_infer(text, 0).is_some();
    match forgot_at {
        true => format!("`{text}` is a time, which begins with @: write @{text}"),
        false => format!("`{text}` is not a position in a log; accepted are {ACCEPTED}"),
    }
}

#[cfg(test)]
mod tests {
    use super::Position::*;
    use super::*;

    const NOW_MS: i64 = 1_797_785_738_000;
    const HOUR_MS: i64 = 3_600_000;
    const DAY: Position = Time { timestamp_ms: 1_797_724_800_000 };
    const TEN: Position = Time { timestamp_ms: 1_797_724_800_000 + 10 * HOUR_MS };

    #[test]
    fn every_form_is_read() {
        for (text, expected) in [
            ("start", Start),
            ("end", End),
            ("100", Offset(100)),
            ("+10", FromStart(10)),
            ("-10", FromEnd(10)),
            ("@2026-12-20", DAY),
            ("@2026-12-20T10:00:00Z", TEN),
            ("@2026-12-20T12:00:00+02:00", TEN),
            ("@1797785738000", Time { timestamp_ms: NOW_MS }),
            ("@1797785738", Time { timestamp_ms: NOW_MS }),
            ("@0", Time { timestamp_ms: 0 }),
            ("@-48h", Time { timestamp_ms: NOW_MS - 48 * HOUR_MS }),
            ("@now-1w", Time { timestamp_ms: NOW_MS - 168 * HOUR_MS }),
            ("@-30m", Time { timestamp_ms: NOW_MS - HOUR_MS / 2 }),
        ] {
            assert_eq!(Position::parse(text, NOW_MS), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_number_is_a_time_only_if_its_unit_is_clear() {
        for (text, expected) in [("@20261220", DAY), ("@202612201000", TEN), ("@20261220100000", TEN)] {
            assert_eq!(Position::parse(text, NOW_MS), Some(expected), "{text}");
        }
        assert_eq!(Position::parse("@2026ms", NOW_MS), Some(Time { timestamp_ms: 2026 }));
        for text in ["@2026", "@261220", "@20122026", "@20261320", "@2026122010", "@1797785738000000"] {
            assert_eq!(Position::parse(text, NOW_MS), None, "{text}");
            assert!(explain(text).contains("is ambiguous as a time"), "{text}");
        }
    }

    #[test]
    fn an_error_says_what_is_accepted() {
        for text in [
            "",
            "first",
            "+",
            "-",
            "--1",
            "+-1",
            "1.5",
            "@",
            "@-48",
            "@-h",
            "@2026-02-30",
            "1:2",
            "99999999999999999999",
        ] {
            let error = text.parse::<Position>().unwrap_err();
            assert!(error.contains(&format!("`{text}`")) && error.contains("@-48h (ago)"), "{error}");
        }
        let error = "2026-12-20".parse::<Position>().unwrap_err();
        assert!(error.contains("write @2026-12-20"), "{error}");
    }

    #[test]
    fn a_range_splits_at_the_colon_that_belongs_to_no_time() {
        for (text, from, to) in [
            ("100", Some(Offset(100)), None),
            ("100:", Some(Offset(100)), None),
            (":100", None, Some(Offset(100))),
            (":", None, None),
            ("5:100", Some(Offset(5)), Some(Offset(100))),
            ("@2026-12-20T10:00:5", Some(TEN), Some(Offset(5))),
            ("start:end", Some(Start), Some(End)),
            ("-10:end", Some(FromEnd(10)), Some(End)),
            ("@2026-12-20T10:00:00Z", Some(TEN), None),
            ("@2026-12-20T10:00:00Z:", Some(TEN), None),
            (":@2026-12-20T10:00:00Z", None, Some(TEN)),
            ("@2026-12-20:@2026-12-20T10:00:00Z", Some(DAY), Some(TEN)),
            ("@2026-12-20T00:00:00Z:@2026-12-20T12:00:00+02:00", Some(DAY), Some(TEN)),
            ("@2026-12-20T10:00:00:end", Some(TEN), Some(End)),
            ("@2026-12-20T10:00:00+00:00:500", Some(TEN), Some(Offset(500))),
        ] {
            assert_eq!(PositionRange::parse(text, NOW_MS), Ok(PositionRange { from, to }), "{text}");
        }
    }

    #[test]
    fn a_wrong_side_of_a_range_is_named() {
        for (text, wrong) in [("x:5", "`x`"), ("5:x", "`x`"), ("1:2:3", "`2:3`"), ("", "``"), ("@x:5", "`@x:5`")] {
            let error = text.parse::<PositionRange>().unwrap_err();
            assert!(error.contains(wrong) && error.contains("accepted are"), "{text}: {error}");
        }
        for text in ["5:4", "+5:+4", "-4:-5", "@2026-12-20:@2026-12-19", "end:start"] {
            let error = text.parse::<PositionRange>().unwrap_err();
            assert!(error.contains("ends before it begins"), "{error}");
        }
        let error = "@2026-12-20:2026-12-21".parse::<PositionRange>().unwrap_err();
        assert!(error.contains("write @2026-12-21"), "{error}");
    }

    #[test]
    fn a_position_is_an_offset_within_the_log() {
        for (position, expected) in [
            (Start, 10),
            (End, 20),
            (Offset(5), 5),
            (Offset(25), 25),
            (FromStart(3), 13),
            (FromStart(i64::MAX), 20),
            (FromEnd(3), 17),
            (FromEnd(30), 10),
        ] {
            assert_eq!(position.offset(10, 20, None), expected, "{position:?}");
        }
        assert_eq!(DAY.offset(10, 20, Some(15)), 15);
        assert_eq!(DAY.offset(10, 20, None), 20);
    }
}
