//! JSON Schema, drafts 4 to 2020-12. A `$ref` reaches the schema itself and its dependencies, and is never fetched.

mod compare;
mod containers;
mod documents;
mod matching;
mod model;
mod parse;
mod tree;
mod uri;
mod validate;

pub(crate) use model::JsonSchema;

use crate::error::RecordError;

/// Appends the payload of a record without its white space.
pub(crate) fn decode(payload: &[u8], out: &mut String) -> Result<(), RecordError> {
    let text =
        std::str::from_utf8(payload).map_err(|error| RecordError::new(format!("the record is not UTF-8: {error}")))?;
    serde_json::from_str::<serde::de::IgnoredAny>(text)
        .map_err(|error| RecordError::new(format!("the record is not JSON: {error}")))?;
    let (mut is_quoted, mut is_escaped, mut start) = (false, false, 0);
    for (index, byte) in text.bytes().enumerate() {
        is_quoted ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        if !is_quoted && byte.is_ascii_whitespace() {
            out.push_str(&text[start..index]);
            start = index + 1;
        }
    }
    out.push_str(&text[start..]);
    Ok(())
}
