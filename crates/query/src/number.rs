//! Numbers as JSON writes them: their syntax, one canonical spelling, and exact comparison.
//!
//! A number stays text, because an `f64` cannot tell two ids above 2^53 apart.

use std::cmp::Ordering;

/// An exponent is written out if the point is at most this many places from the first digit.
const PLACES_MAX: i64 = 64;

/// A number of a query.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Number {
    pub(crate) canonical: String,
    pub(crate) approximate: f64,
}

impl Number {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        is_number(text).then(|| Self {
            canonical: String::from_utf8_lossy(canonical(text, &mut Vec::new())).into_owned(),
            approximate: approximate(text),
        })
    }

    /// Returns how the number `text` compares with this one.
    pub(crate) fn order_of(&self, text: &[u8]) -> Ordering {
        // Rounding keeps the order, so only equal approximations need the digits.
        match approximate(text).partial_cmp(&self.approximate) {
            Some(Ordering::Equal) | None => compare(text, self.canonical.as_bytes()),
            Some(order) => order,
        }
    }
}

/// Returns the length of the number at the start of `text`.
#[inline(always)]
pub(crate) fn length(text: &[u8]) -> Option<usize> {
    let digits_from = |start: usize| {
        let mut end = start;
        while text.get(end).is_some_and(u8::is_ascii_digit) {
            end += 1;
        }
        (end > start).then_some(end)
    };
    let start = usize::from(*text.first()? == b'-');
    let mut end = if *text.get(start)? == b'0' { start + 1 } else { digits_from(start)? };
    if text.get(end) == Some(&b'.') {
        end = digits_from(end + 1)?;
    }
    if matches!(text.get(end), Some(b'e' | b'E')) {
        end = digits_from(end + 1 + usize::from(matches!(text.get(end + 1), Some(b'+' | b'-'))))?;
    }
    Some(end)
}

#[inline]
pub(crate) fn is_number(text: &[u8]) -> bool {
    length(text) == Some(text.len())
}

/// Whether the number is written without a fraction and an exponent.
#[inline]
pub(crate) fn is_integer(text: &[u8]) -> bool {
    text.iter().skip(1).all(u8::is_ascii_digit)
}

/// Returns the number without an exponent, without zeros at the end of its fraction, and zero without a sign.
///
/// If `text` has no exponent, the result is a part of it. The prefilter relies on that.
pub(crate) fn canonical<'a>(text: &'a [u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    if text.iter().all(u8::is_ascii_digit) {
        return text;
    }
    if text.iter().any(|byte| byte | 0x20 == b'e') {
        buffer.clear();
        Decimal::of(text).write(buffer);
        return buffer;
    }
    let mut text = text;
    if text.contains(&b'.') {
        while let [rest @ .., b'0'] = text {
            text = rest;
        }
        text = text.strip_suffix(b".").unwrap_or(text);
    }
    if text == b"-0" { b"0" } else { text }
}

/// Returns the nearest `f64`; an infinity beyond its range.
pub(crate) fn approximate(text: &[u8]) -> f64 {
    if text.len() <= 15
        && let Some(value) = short_decimal(text)
    {
        return value;
    }
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(0.0)
}

/// Reads digits with an optional point. Both operands of the division are exact, so its result is the nearest float.
#[inline]
fn short_decimal(text: &[u8]) -> Option<f64> {
    let (mut digits, mut divisor) = (0_i64, 0_i64);
    for &byte in text {
        match byte {
            b'0'..=b'9' => (digits, divisor) = (digits * 10 + i64::from(byte - b'0'), divisor * 10),
            b'.' => divisor = 1,
            _ => return None,
        }
    }
    Some(digits as f64 / divisor.max(1) as f64)
}

/// Compares two numbers exactly.
pub(crate) fn compare(left: &[u8], right: &[u8]) -> Ordering {
    if left == right {
        return Ordering::Equal;
    }
    let (left, right) = (Decimal::of(left), Decimal::of(right));
    let magnitude = (left.point, &left.digits).cmp(&(right.point, &right.digits));
    left.sign.cmp(&right.sign).then(if left.sign < 0 { magnitude.reverse() } else { magnitude })
}

/// `sign * 0.digits * 10^point`. The digits neither begin nor end with a zero.
struct Decimal {
    sign: i8,
    digits: Vec<u8>,
    point: i64,
}

impl Decimal {
    fn of(text: &[u8]) -> Self {
        let (mantissa, exponent) =
            text.split_at(text.iter().position(|byte| byte | 0x20 == b'e').unwrap_or(text.len()));
        let places = exponent.iter().filter(|byte| byte.is_ascii_digit());
        let places = places.fold(0_i64, |value, digit| (value * 10 + i64::from(digit - b'0')).min(1 << 50));
        let whole = mantissa.iter().take_while(|&&byte| byte != b'.').filter(|byte| byte.is_ascii_digit()).count();
        let digits: Vec<u8> = mantissa.iter().copied().filter(u8::is_ascii_digit).collect();
        let is_significant = |digit: &u8| *digit != b'0';
        let (Some(first), Some(last)) =
            (digits.iter().position(is_significant), digits.iter().rposition(is_significant))
        else {
            return Self { sign: 0, digits: Vec::new(), point: 0 };
        };
        Self {
            sign: if text.starts_with(b"-") { -1 } else { 1 },
            digits: digits[first..=last].to_vec(),
            point: whole as i64 - first as i64 + if exponent.contains(&b'-') { -places } else { places },
        }
    }

    fn write(&self, out: &mut Vec<u8>) {
        let zeros = |count: i64| std::iter::repeat_n(b'0', count.max(0) as usize);
        if self.sign < 0 {
            out.push(b'-');
        }
        let is_far = self.point.abs() > PLACES_MAX;
        let point = if is_far { 1 } else { self.point };
        let (whole, fraction) = self.digits.split_at(point.clamp(0, self.digits.len() as i64) as usize);
        out.extend(whole);
        out.extend(zeros(if whole.is_empty() { 1 } else { point - whole.len() as i64 }));
        if !fraction.is_empty() {
            out.push(b'.');
            out.extend(zeros(-point));
            out.extend(fraction);
        }
        if is_far {
            out.extend(format!("e{}", self.point - 1).bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_numbers_have_one_spelling() {
        for (expected, spellings) in [
            ("100", &["100", "100.00", "1e2", "1.0E+2", "0.1e3", "1000e-1"][..]),
            ("0", &["0", "-0", "-0.0", "0e9", "-0.00e-3"]),
            ("-12.5", &["-12.50", "-1.25e1", "-125E-1"]),
            ("0.00001", &["1e-5", "0.000010"]),
            ("1.5e400", &["15e399", "0.15e401"]),
        ] {
            for spelling in spellings {
                assert_eq!(Number::parse(spelling.as_bytes()).unwrap().canonical, expected, "{spelling}");
            }
        }
    }

    #[test]
    fn short_numbers_have_the_float_of_the_standard_library() {
        for text in ["0", "0.1", "0.3", "299.99", "1234567.8901234", "0.0000000000007", "999999999999999"] {
            assert_eq!(approximate(text.as_bytes()), text.parse::<f64>().unwrap(), "{text}");
        }
    }

    #[test]
    fn other_text_is_no_number() {
        for text in ["", "-", "007", "1.", ".5", "+1", "1e", "1e+", "0x1", "1 ", "NaN"] {
            assert_eq!(Number::parse(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn the_order_is_exact_beyond_the_precision_and_range_of_a_float() {
        let rising = [
            "-2e999",
            "-1e999",
            "-1",
            "-1e-999",
            "0",
            "1e-999",
            "0.1",
            "9007199254740992",
            "9007199254740993",
            "1e999",
        ];
        for (left_index, left) in rising.iter().enumerate() {
            for (right_index, right) in rising.iter().enumerate() {
                let order = Number::parse(right.as_bytes()).unwrap().order_of(left.as_bytes());
                assert_eq!(order, left_index.cmp(&right_index), "{left} {right}");
            }
        }
    }
}
