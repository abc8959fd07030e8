//! Reads the small files that hold certificates, keys and passwords.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use thiserror::Error;

/// Enough for a revocation list with 300,000 certificates.
const FILE_BYTES_MAX: u64 = 16 << 20;
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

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

/// Starts a thread that applies the changes of files to `target` while that lives. `path` names them in an error.
///
/// Compares contents, because Kubernetes swaps symbolic links and `cp -p` keeps times. A change counts when two checks in
/// a row see it, so that a file that is being written is not taken.
pub(crate) fn follow<T: Send + Sync + 'static, C: Clone + PartialEq + Send + 'static>(
    path: &Path,
    target: &Arc<T>,
    first: C,
    read: impl Fn() -> Result<C, FileError> + Send + 'static,
    apply: impl Fn(&T, Result<C, FileError>) + Send + 'static,
) -> Result<(), FileError> {
    follow_and_repeat(path, target, (Ok(first), None), read, move |target, read| {
        apply(target, read.clone());
        None
    })
}

/// Like [`follow`]. `apply` returns a time in seconds since 1970 at which it wants the same contents again, and `first`
/// has such a time for the contents at the start.
pub(crate) fn follow_and_repeat<T: Send + Sync + 'static, C: PartialEq + Send + 'static>(
    path: &Path,
    target: &Arc<T>,
    first: (C, Option<i64>),
    read: impl Fn() -> C + Send + 'static,
    apply: impl Fn(&T, &C) -> Option<i64> + Send + 'static,
) -> Result<(), FileError> {
    let target = Arc::downgrade(target);
    let spawned = thread::Builder::new().name("credentials".to_owned()).spawn(move || {
        let (mut seen, mut due_unix_seconds) = first;
        loop {
            thread::sleep(CHECK_INTERVAL);
            let Some(target) = target.upgrade() else { return };
            let current = read();
            if current != seen {
                (seen, due_unix_seconds) = (current, Some(i64::MIN));
            } else if due_unix_seconds.is_some_and(|due| due <= crate::clock::now()) {
                due_unix_seconds = apply(&target, &current);
            }
        }
    });
    spawned.map(drop).map_err(|error| FileError::new(path, error, "raise the limit of threads (ulimit -u)"))
}

/// Returns the text without a byte order mark. `fix_binary` is the advice for a file that is not text.
pub(crate) fn read_text(path: &Path, fix_binary: &'static str) -> Result<String, FileError> {
    let bytes = read(path)?;
    check_not_utf16(path, &bytes)?;
    let text = String::from_utf8(bytes).map_err(|_| FileError::new(path, "the file is not UTF-8 text", fix_binary))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| FileError::new(path, error, "check the path, and that this process may read the file"))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(FileError::new(path, "the file is larger than 16 MiB", "check the path"));
    }
    Ok(bytes)
}

pub(crate) fn check_not_utf16(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    if matches!(
        bytes[..],
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=127, 0, 1..=127, 0, ..] | [0, 1..=127, 0, 1..=127, ..]
    ) {
        return Err(FileError::new(path, "the file is saved as UTF-16", "save it as UTF-8"));
    }
    Ok(())
}
