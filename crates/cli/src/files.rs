//! Writes the files that commands hand to the user. A reader sees a whole file or none.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use chronik_config::{Code, Problem};

use crate::connection::Failure;
use crate::exit::Exit;

/// The permissions of a new file.
#[derive(Clone, Copy)]
pub(crate) enum Mode {
    Public = 0o644,
    /// For keys and passwords.
    Private = 0o600,
}

/// Creates or replaces a file.
pub(crate) fn write(path: &Path, text: &str, mode: Mode) -> Result<(), Failure> {
    let temporary = path.with_added_extension(format!("{}.tmp", std::process::id()));
    let file = OpenOptions::new().write(true).create_new(true).mode(mode as u32).open(&temporary);
    let mut file = file.map_err(|error| unwritable(path, &error))?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&temporary, path)).map_err(|error| {
        let _ = fs::remove_file(&temporary);
        unwritable(path, &error)
    })
}

/// Fails if a file or link has this name.
pub(crate) fn require_absent(path: &Path, fix: &str) -> Result<(), Failure> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    let problem = Problem::error(Code::FileExists, format!("{} exists already", path.display()))
        .why("this command overwrites no file; nothing was changed");
    Err(Failure::new(problem.fix(fix), Exit::Refused))
}

pub(crate) fn unwritable(path: &Path, error: &io::Error) -> Failure {
    let problem = Problem::error(Code::File, format!("cannot write {}", path.display())).why(error.to_string());
    Failure::new(problem.fix("check the path, the permissions of its directory and the free space"), Exit::Failed)
}

/// Returns a path that holds in every working directory.
pub(crate) fn absolute(path: &Path) -> String {
    std::path::absolute(path).as_deref().unwrap_or(path).display().to_string()
}
