//! Sizes and durations: a whole number with its unit, such as `64MiB` or `10s`.

/// The units of a size, in bytes.
pub const SIZE_UNITS: &[(&str, u64)] =
    &[("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40)];
/// The units of a duration, in milliseconds.
pub const TIME_UNITS: &[(&str, u64)] =
    &[("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("w", 604_800_000)];
/// Weeks are written as days.
const WRITTEN_TIME_UNITS: &[(&str, u64)] = TIME_UNITS.split_at(TIME_UNITS.len() - 1).0;

/// The reason why a text is not a quantity.
#[derive(Debug, PartialEq, Eq)]
pub enum QuantityError<'a> {
    NoNumber,
    NoUnit,
    UnknownUnit { digits: &'a str, unit: &'a str },
    TooLarge,
}

/// Returns the amount in the smallest of `units`.
pub fn parse<'a>(text: &'a str, units: &[(&str, u64)]) -> Result<u64, QuantityError<'a>> {
    let (digits, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()));
    match (digits, unit.trim_start()) {
        ("", _) => Err(QuantityError::NoNumber),
        (_, "") => Err(QuantityError::NoUnit),
        (_, unit) => {
            let (_, factor) =
                units.iter().find(|(name, _)| *name == unit).ok_or(QuantityError::UnknownUnit { digits, unit })?;
            digits.parse::<u64>().ok().and_then(|count| count.checked_mul(*factor)).ok_or(QuantityError::TooLarge)
        }
    }
}

/// Reads a number without a sign.
pub fn digits(text: &str) -> Option<i64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

/// Reads a duration.
pub fn duration_ms(text: &str) -> Option<i64> {
    parse(text, TIME_UNITS).ok()?.try_into().ok()
}

/// `MB`, `mb`, `sec`: close enough to a unit to name it.
pub fn similar_unit<'a>(unit: &str, units: &[(&'a str, u64)]) -> Option<&'a str> {
    let lower = unit.to_ascii_lowercase();
    let spelled = match lower.as_str() {
        "sec" | "secs" | "second" | "seconds" => "s",
        "min" | "mins" | "minute" | "minutes" => "m",
        "hour" | "hours" | "hr" => "h",
        "day" | "days" => "d",
        "k" | "kb" | "kib" => "KiB",
        "m" | "mb" | "mib" => "MiB",
        "g" | "gb" | "gib" => "GiB",
        "t" | "tb" | "tib" => "TiB",
        other => other,
    };
    units.iter().map(|(name, _)| *name).find(|name| name.eq_ignore_ascii_case(spelled))
}

/// Formats a size in the largest unit that holds it exactly.
pub fn bytes_text(bytes: u64) -> String {
    in_largest_unit(bytes, SIZE_UNITS)
}

/// Formats a duration in the largest unit that holds it exactly.
pub fn duration_text(ms: u64) -> String {
    in_largest_unit(ms, WRITTEN_TIME_UNITS)
}

/// Formats a size for a table or a message: `1.5 GiB`.
pub fn rounded_bytes(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    let mut amount = bytes as f64;
    let mut unit = "B";
    for larger in units {
        if amount < 1024.0 {
            break;
        }
        (amount, unit) = (amount / 1024.0, larger);
    }
    match unit {
        "B" => format!("{bytes} B"),
        _ if amount < 10.0 => format!("{amount:.1} {unit}"),
        _ => format!("{amount:.0} {unit}"),
    }
}

fn in_largest_unit(amount: u64, units: &[(&str, u64)]) -> String {
    let (name, factor) =
        units.iter().rev().find(|(_, factor)| amount >= *factor && amount.is_multiple_of(*factor)).unwrap_or(&units[0]);
    format!("{}{name}", amount / factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weeks_are_read_and_written_as_days() {
        assert_eq!(parse("2w", TIME_UNITS).map(duration_text).as_deref(), Ok("14d"));
    }
}
