//! Escapes in arguments: `\n`, `\t`, `\0`, `\x1f`, `\\`. A shell hands them over as they are written.

use std::sync::Arc;

/// Reads a text that stands for at least one byte.
pub(crate) fn unescape(text: &str) -> Result<Arc<[u8]>, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        bytes.extend_from_slice(&rest.as_bytes()[..at]);
        let (byte, length) = escape(&rest[at + 1..])?;
        bytes.push(byte);
        rest = &rest[at + 1 + length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    if bytes.is_empty() { Err("it is empty".to_owned()) } else { Ok(bytes.into()) }
}

/// Reads what stands behind a backslash: the byte, and how long its name is.
pub(crate) fn escape(text: &str) -> Result<(u8, usize), String> {
    let byte = match text.bytes().next() {
        Some(b'n') => b'\n',
        Some(b't') => b'\t',
        Some(b'r') => b'\r',
        Some(b'0') => 0,
        Some(b'\\') => b'\\',
        Some(b'x') => {
            let digits = text.get(1..3).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
            let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
            return byte.map(|byte| (byte, 3)).ok_or_else(|| "\\x wants two hexadecimal digits, like \\x1f".to_owned());
        }
        _ => {
            let found: String = text.chars().take(1).collect();
            return Err(format!("`\\{found}` is no escape; there are \\n \\t \\r \\0 \\xNN \\\\"));
        }
    };
    Ok((byte, 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_stand_for_bytes() {
        for (text, expected) in [
            (":", &b":"[..]),
            (r"\t", b"\t"),
            (r"a\n\r\0\\b", b"a\n\r\0\\b"),
            (r"\x00\xff\x1fa", b"\0\xff\x1fa"),
            ("ü", "ü".as_bytes()),
        ] {
            assert_eq!(&*unescape(text).unwrap(), expected, "{text}");
        }
        for (text, expected) in [
            ("", "empty"),
            (r"\q", r"`\q`"),
            ("\\", r"there are \n"),
            (r"\x1", "two"),
            (r"\x+1", "two"),
            (r"\ü", "`\\ü`"),
        ] {
            assert!(unescape(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
