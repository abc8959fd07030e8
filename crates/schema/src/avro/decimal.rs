//! Converts between decimal digits and Avro's decimals: big-endian integers in two's complement, with a scale.

use crate::error::RecordError;

/// Decimals with more digits count as plain bytes. The conversion takes quadratic time.
pub(super) const PRECISION_MAX: usize = 1000;

const BYTES_MAX: usize = PRECISION_MAX / 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct Decimal {
    pub(super) precision: usize,
    pub(super) scale: usize,
}

/// Returns all digits of a decimal, from its unscaled value in big-endian two's complement.
pub fn decimal_text(unscaled: &[u8], scale: i64) -> Result<String, RecordError> {
    if scale.unsigned_abs() > PRECISION_MAX as u64 {
        return Err(RecordError::new(format!("a decimal has the scale {scale}, and the limit is {PRECISION_MAX}")));
    }
    let mut text = String::new();
    Decimal { precision: PRECISION_MAX, scale: scale.max(0) as usize }.write(unscaled, &mut text)?;
    if text != "0" {
        text.extend((scale..0).map(|_| '0'));
    }
    Ok(text)
}

impl Decimal {
    /// Appends a JSON number with all digits of the scale.
    pub(super) fn write(self, bytes: &[u8], out: &mut String) -> Result<(), RecordError> {
        if bytes.len() > BYTES_MAX {
            return Err(RecordError::new(format!("a decimal has more than {BYTES_MAX} bytes")));
        }
        let mut magnitude = bytes.to_vec();
        if is_negative(bytes) {
            negate(&mut magnitude);
            out.push('-');
        }
        let mut digits = Vec::new();
        while digits.len() <= self.scale || magnitude.iter().any(|&byte| byte != 0) {
            digits.push(divide_by_ten(&mut magnitude));
        }
        for (index, &digit) in digits.iter().enumerate().rev() {
            out.push(char::from(b'0' + digit));
            if index == self.scale && index > 0 {
                out.push('.');
            }
        }
        Ok(())
    }

    /// Returns the bytes of a number: `size` of them, or as few as possible. A number that would be rounded has none.
    pub(super) fn parse(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let mut bytes = vec![0; self.precision / 2 + 2];
        for digit in self.unscaled_digits(unsigned)?.bytes() {
            let mut carry = u16::from(digit - b'0');
            for byte in bytes.iter_mut().rev() {
                carry += u16::from(*byte) * 10;
                *byte = carry as u8;
                carry >>= 8;
            }
        }
        if text.starts_with('-') {
            negate(&mut bytes);
        }
        let sign = if is_negative(&bytes) { 0xff } else { 0 };
        let needless = bytes.windows(2).take_while(|pair| pair[0] == sign && (pair[1] ^ sign) < 0x80).count();
        let shortest = &bytes[needless..];
        let padding = size.map_or(Some(0), |size| size.checked_sub(shortest.len()).filter(|_| size <= BYTES_MAX))?;
        Some([&vec![sign; padding], shortest].concat())
    }

    /// Returns the digits of the number times 10 to the power of the scale, if that is an integer within the precision.
    fn unscaled_digits(self, unsigned: &str) -> Option<String> {
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let exponent = i64::from(exponent.parse::<i32>().ok()?);
        let significant = digits.trim_matches('0');
        if significant.is_empty() {
            return Some(String::new());
        }
        let trailing = digits.len() - digits.trim_end_matches('0').len();
        let zeros = usize::try_from(exponent + (self.scale + trailing) as i64 - fraction.len() as i64).ok()?;
        (significant.len() + zeros <= self.precision).then(|| significant.to_owned() + &"0".repeat(zeros))
    }
}

fn is_negative(bytes: &[u8]) -> bool {
    bytes.first().is_some_and(|&byte| byte >= 0x80)
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(u8::from(carry));
    }
}

/// Returns the remainder.
fn divide_by_ten(bytes: &mut [u8]) -> u8 {
    bytes.iter_mut().fold(0, |remainder, byte| {
        let value = u16::from_be_bytes([remainder, *byte]);
        *byte = (value / 10) as u8;
        (value % 10) as u8
    })
}
