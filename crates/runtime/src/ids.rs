//! Random ids, and the text form that Kafka gives them.

/// Returns 16 unpredictable bytes.
pub fn random_id() -> [u8; 16] {
    #[cfg(feature = "harness")]
    if let Some(id) = crate::harness::next_id() {
        return id;
    }
    chronik_platform::platform().random_bytes()
}

/// Returns an unpredictable number.
pub fn random_u32() -> u32 {
    u128::from_be_bytes(random_id()) as u32
}

/// Parses an id in Kafka's text form: 22 characters of URL-safe base64 without padding.
pub fn parse_id(text: &str) -> Option<[u8; 16]> {
    if text.len() != 22 {
        return None;
    }
    let digits = text.bytes().map(|character| ID_DIGITS.iter().position(|digit| *digit == character));
    // 132 bits of digits hold 128 of id; the last four are zero.
    let bits = digits.take(21).try_fold(0u128, |bits, digit| Some(bits << 6 | digit? as u128))?;
    let last = ID_DIGITS.iter().position(|digit| *digit == text.as_bytes()[21])?;
    (last & 0b1111 == 0).then(|| (bits << 2 | last as u128 >> 4).to_be_bytes())
}

/// Formats an id in Kafka's text form of 22 characters.
pub fn format_id(id: [u8; 16]) -> String {
    let bits = u128::from_be_bytes(id);
    let first = (0..21).rev().map(|digit| (bits >> (6 * digit + 2)) as usize & 63);
    first.chain([(bits as usize & 0b11) << 4]).map(|digit| char::from(ID_DIGITS[digit])).collect()
}

/// Returns a random id in Kafka's text form. It never begins with a dash, which tools would take for an option.
pub fn readable_id() -> String {
    loop {
        let id = format_id(random_id());
        if !id.starts_with('-') {
            return id;
        }
    }
}

const ID_DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_written_as_kafka_writes_them() {
        // `Uuid.METADATA_TOPIC_ID.toString()` of Kafka's clients.
        let mut metadata = [0; 16];
        metadata[15] = 1;
        assert_eq!(format_id(metadata), "AAAAAAAAAAAAAAAAAAAAAQ");
        let id = random_id();
        assert_eq!(parse_id(&format_id(id)), Some(id));
        assert_eq!(parse_id("AAAAAAAAAAAAAAAAAAAAAR"), None);
        assert_eq!(parse_id("too short"), None);
    }
}
