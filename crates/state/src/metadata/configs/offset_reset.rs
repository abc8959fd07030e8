//! The values of `share.auto.offset.reset`.

/// Where a share group starts in a partition for which it has no state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is not older than a duration (KIP-1106).
    ByDuration {
        /// The duration; never negative.
        ms: i64,
    },
}

impl OffsetReset {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => Some(OffsetReset::ByDuration { ms: duration_ms(text.strip_prefix("by_duration:")?)? }),
        }
    }
}

/// Parses an ISO 8601 duration of the form `PnDTnHnMn.nS`, in which each part is optional.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (mut date, mut time) = text.split_once('T').unwrap_or((text, ""));
    let (days, hours, minutes, seconds) =
        (take(&mut date, 'D'), take(&mut time, 'H'), take(&mut time, 'M'), take(&mut time, 'S'));
    let (seconds, fraction) = seconds.split_once(['.', ',']).unwrap_or((seconds, ""));
    if !date.is_empty() || !time.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction_ms = fraction.bytes().zip([100, 10, 1]).map(|(digit, ms)| u64::from(digit - b'0') * ms).sum();
    let parts = [(days, 86_400_000), (hours, 3_600_000), (minutes, 60_000), (seconds, 1000)];
    let add =
        |sum: u64, (count, unit_ms): (&str, u64)| sum.checked_add(count.parse::<u64>().ok()?.checked_mul(unit_ms)?);
    parts.into_iter().try_fold(fraction_ms, add)?.try_into().ok()
}

/// Removes the number before `unit` from the start of `rest`. Returns "0" if the unit is missing.
fn take<'a>(rest: &mut &'a str, unit: char) -> &'a str {
    let (number, after) = rest.split_once(unit).unwrap_or(("0", rest));
    *rest = after;
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed() {
        for (text, ms) in [("PT0S", 0), ("P1D", 86_400_000), ("pt1h", 3_600_000), ("P1DT2H3M4.0567S", 93_784_056)] {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
        }
        for text in [
            "",
            "P",
            "PT",
            "P1DT",
            "1H",
            "P1H",
            "P1M",
            "-PT1H",
            "PT-1H",
            "PT1S1M",
            "PT1.5H",
            "PT1.éS",
            "P999999999999999D",
        ] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }
}
