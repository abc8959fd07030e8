//! The forms in which the console and the commands show stored bytes. The matcher reads the same forms, so that a search finds
//! what a record displays (ADR 0063).

use chronik_units::text::is_unprintable;
use serde::de::IgnoredAny;

use crate::json::escaped_character;

/// Returns the bytes as text if they are UTF-8, and have no control character that logs lack.
pub fn text(bytes: &[u8]) -> Option<&str> {
    let is_control = |byte: &u8| *byte < b' ' && !b"\t\n\r\x1b".contains(byte);
    str::from_utf8(bytes).ok().filter(|_| !bytes.iter().any(is_control))
}

/// Whether the text is a JSON object or array.
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Reads a key or a header value as Kafka's `IntegerSerializer` and `LongSerializer` write it.
///
/// The first byte rules out text in other encodings, most floating-point numbers and most hashes.
#[inline]
pub fn integer(bytes: &[u8]) -> Option<i64> {
    let number = match bytes.len() {
        4 => i32::from_be_bytes(bytes.try_into().ok()?).into(),
        8 => i64::from_be_bytes(bytes.try_into().ok()?),
        _ => return None,
    };
    (matches!(bytes[0], 0..b' ' | 0xff) && text(bytes).is_none()).then_some(number)
}

/// Returns JSON with letters, line ends and tabs in the place of their escapes; `None` if it has no escape or is no JSON.
///
/// Quotes, backslashes and unprintable characters stay escaped. `unescaped` in the console's `lib/json.js` has the same rule.
pub fn unescaped(bytes: &[u8]) -> Option<String> {
    memchr::memchr(b'\\', bytes)?;
    let mut rest = str::from_utf8(bytes).ok().filter(|text| is_json(text))?;
    let mut shown = String::with_capacity(rest.len());
    while let Some(at) = rest.find('\\') {
        shown.push_str(&rest[..at]);
        rest = &rest[at..];
        let resolved = resolve(rest.as_bytes());
        let (escape, after) = rest.split_at_checked(resolved.map_or(2, |(_, length)| length))?;
        match resolved {
            Some((character, _)) => shown.push(character),
            None => shown.push_str(escape),
        }
        rest = after;
    }
    Some(shown + rest)
}

/// Returns the character and the length of the escape at the start of `bytes`, unless it is shown as it is written.
fn resolve(bytes: &[u8]) -> Option<(char, usize)> {
    match bytes {
        [_, b'r', b'\\', b'n', ..] => Some(('\n', 4)),
        [_, b'n', ..] => Some(('\n', 2)),
        [_, b't', ..] => Some(('\t', 2)),
        [_, b'/', ..] => Some(('/', 2)),
        [_, b'u', ..] => escaped_character(bytes).filter(|(character, _)| {
            !is_unprintable(*character) && !matches!(*character, '"' | '\\' | char::REPLACEMENT_CHARACTER)
        }),
        _ => None,
    }
}
