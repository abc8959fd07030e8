//! Reads the small text files that hold certificates, keys and passwords.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Enough for a revocation list with 300,000 certificates.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A file that cannot be used. The texts never quote its content.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("cannot use {}: {why}. Fix: {fix}", path.display())]
pub struct FileError {
    /// The file.
    pub path: PathBuf,
    /// The cause.
    pub why: String,
    /// The remedy.
    pub fix: &'static str,
}

impl FileError {
    pub(crate) fn new(path: &Path, why: impl ToString, fix: &'static str) -> FileError {
        FileError { path: path.to_owned(), why: why.to_string(), fix }
    }
}

/// Tells whether every user of the machine may read the file. Its group does not count: that is how services get it.
pub fn is_readable_by_others(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o004 != 0)
}

/// Returns the text without a byte order mark. `fix_binary` is the advice for a file that is not text.
pub(crate) fn read_text(path: &Path, fix_binary: &'static str) -> Result<String, FileError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| FileError::new(path, error, "check the path, and that this process may read the file"))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(FileError::new(path, "the file is larger than 16 MiB", "check the path"));
    }
    if matches!(
        bytes[..],
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, 1..=127, 0, ..] | [0, 1..=127, 0, 1..=127, ..]
    ) {
        return Err(FileError::new(path, "the file is saved as UTF-16", "save it as UTF-8"));
    }
    let text = String::from_utf8(bytes).map_err(|_| FileError::new(path, "the file is not UTF-8 text", fix_binary))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}
