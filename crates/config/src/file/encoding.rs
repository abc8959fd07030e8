//! Files as editors, web pages and spreadsheets leave them: in another encoding, or with characters that look like those of TOML.

use crate::look_alike::{self, LookAlike};

/// The error for a file that is not UTF-8 text.
#[derive(Debug, PartialEq, Eq)]
pub struct NotUtf8 {
    /// A description of the file's actual contents.
    pub why: String,
    /// The advice for converting the file.
    pub fix: &'static str,
}

/// Decodes a text file. A carriage return that ends a line by itself becomes a line feed.
pub fn decode_text(bytes: Vec<u8>) -> Result<String, NotUtf8> {
    // Every ASCII character has a zero byte beside it in UTF-16, and no TOML file holds one.
    if bytes.starts_with(&[0xFF, 0xFE]) || bytes.starts_with(&[0xFE, 0xFF]) || bytes.contains(&0) {
        return Err(NotUtf8 {
            why: "the file is UTF-16 text, which PowerShell and Notepad can produce".to_owned(),
            fix: "save it as UTF-8; in PowerShell: Out-File -Encoding utf8, in Notepad: Save as, encoding UTF-8",
        });
    }
    let text = String::from_utf8(bytes).map_err(|error| {
        let position = error.utf8_error().valid_up_to();
        let line = error.as_bytes()[..position].iter().filter(|byte| **byte == b'\n').count() + 1;
        let byte = error.as_bytes()[position];
        NotUtf8 {
            why: format!("line {line} contains the byte 0x{byte:02X}, which is not valid UTF-8: the file has another encoding, such as Windows-1252"),
            fix: "save it as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8",
        }
    })?;
    match text.contains('\r') && !text.contains('\n') {
        true => Ok(text.replace('\r', "\n")),
        false => Ok(text),
    }
}

/// A character of a line, outside of its texts and its comment, that is not meant for TOML.
pub(super) fn stray(line: &str) -> Option<(usize, LookAlike)> {
    let mut quote = None;
    for (index, letter) in line.char_indices() {
        match quote {
            Some(open) if letter == open => quote = None,
            Some(_) => {}
            None if letter == '#' => return None,
            None if letter == '"' || letter == '\'' => quote = Some(letter),
            None => {
                if let Some(found) = look_alike::of(letter) {
                    return Some((index, found));
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_encoding_is_named() {
        let utf16: Vec<u8> = "node_id = 1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [utf16.clone(), [vec![0xFF, 0xFE], utf16].concat()] {
            assert!(decode_text(bytes).unwrap_err().why.starts_with("the file is UTF-16 text"));
        }
        let error = decode_text(b"node_id = 1\n# Z\xFCrich\n".to_vec()).unwrap_err();
        assert!(error.why.starts_with("line 2 contains the byte 0xFC"), "{error:?}");
    }

    #[test]
    fn line_ends_of_old_macs_are_line_ends() {
        assert_eq!(decode_text(b"a = 1\rb = 2\r".to_vec()).unwrap(), "a = 1\nb = 2\n");
        assert_eq!(decode_text(b"a = 1\r\n".to_vec()).unwrap(), "a = 1\r\n");
    }

    #[test]
    fn characters_in_texts_and_comments_are_not_strays() {
        let name = |line: &str| stray(line).map(|(index, found)| (index, found.fix));
        assert_eq!(name("a = \u{201C}x\u{201D}"), Some((4, "replace it with \"".to_owned())));
        assert_eq!(name("a\u{A0}= 1"), Some((1, "replace it with a space".to_owned())));
        assert_eq!(name("a = \"\u{201C}x\u{201D}\" # \u{A0}"), None);
    }
}
