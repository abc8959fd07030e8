//! Passwords and tokens in a type that cannot be printed by accident.

use std::fmt;
use std::path::Path;

use crate::file::{self, FileError};

/// A password or a token.
#[derive(Clone, Default, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a text.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Reads a file with one line. White space around the line is not part of the secret.
    ///
    /// # Errors
    /// The file is unreadable or empty, or has several lines.
    pub fn read(path: &Path) -> Result<Secret, FileError> {
        const FIX: &str = "write the secret into the file as one line of UTF-8 text";
        match file::read_text(path, FIX)?.trim() {
            "" => Err(FileError::new(path, "the file is empty", FIX)),
            text if text.contains(['\n', '\r']) => Err(FileError::new(path, "the file has several lines", FIX)),
            text => Ok(Secret::new(text)),
        }
    }

    /// Returns the text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Secret) -> bool {
        is_equal_in_constant_time(self.0.as_bytes(), other.0.as_bytes())
    }
}

/// Compares in a time that depends only on the lengths.
pub fn is_equal_in_constant_time(left: &[u8], right: &[u8]) -> bool {
    aws_lc_rs::constant_time::verify_slices_are_equal(left, right).is_ok()
}

/// Returns bytes for keys, salts and nonces.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("aws-lc aborts if the system has no randomness");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_from_any_editor_gives_the_secret_or_the_cause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            Secret::read(file.path()).map_err(|error| error.why)
        };
        for text in ["pass wörd", "pass wörd\n", "\u{feff}pass wörd \r\n\r\n"] {
            assert_eq!(read(text.as_bytes()), Ok(Secret::new("pass wörd")));
        }
        assert_eq!(read(b"\n").unwrap_err(), "the file is empty");
        assert_eq!(read(b"a\nb").unwrap_err(), "the file has several lines");
        assert_eq!(read(b"\xff\xfea\0").unwrap_err(), "the file is saved as UTF-16");
        assert_eq!(read(b"w\xf6rd").unwrap_err(), "the file is not UTF-8 text");
        assert_eq!(format!("{:?}", Secret::new("pencil")), "[hidden]");
    }
}
