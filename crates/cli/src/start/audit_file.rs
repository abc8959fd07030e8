//! The file of the audit trail. It follows its name, so rotation needs no signal.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde_json::json;

/// Takes one whole line with each write. A line that the file cannot take goes to standard error.
pub(super) struct AuditFile {
    path: PathBuf,
    state: Mutex<State>,
}

struct State {
    file: File,
    /// The last write has failed, and may have left half a line.
    has_failed: bool,
}

impl AuditFile {
    /// Opens the file for appending, or creates it for its owner alone.
    pub(super) fn open(path: &Path) -> io::Result<AuditFile> {
        Ok(AuditFile { path: path.to_owned(), state: Mutex::new(State { file: open(path)?, has_failed: false }) })
    }

    fn append(&self, state: &mut State, line: &[u8]) -> io::Result<()> {
        let identity = |metadata: Metadata| (metadata.dev(), metadata.ino());
        if fs::metadata(&self.path).map(identity).ok() != Some(identity(state.file.metadata()?)) {
            state.file = open(&self.path)?;
        } else if state.has_failed {
            state.file.write_all(b"\n")?;
        }
        state.file.write_all(line)
    }
}

impl Write for &AuditFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let appended = self.append(&mut state, line);
        let had_failed = std::mem::replace(&mut state.has_failed, appended.is_err());
        if let Err(error) = appended {
            // This runs inside the logger, which cannot be entered again.
            let mut stderr = io::stderr().lock();
            if !had_failed {
                let message = format!(
                    "cannot write {}: {error}. Audit lines go to standard error until the file takes them again",
                    self.path.display()
                );
                writeln!(stderr, "{}", json!({ "level": "ERROR", "message": message }))?;
            }
            stderr.write_all(line)?;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}
