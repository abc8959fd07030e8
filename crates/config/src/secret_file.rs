//! The problems of files with keys, certificates and passwords.

use std::path::Path;

use chronik_security::{FileError, is_readable_by_others};

use crate::problem::{Code, Problem};

/// Returns the error for a file with a key, certificate or password that cannot be used.
pub fn unusable_file(error: &FileError) -> Problem {
    if error.path.to_string_lossy().contains("-----BEGIN") {
        return Problem::error(Code::Unreadable, "a TLS setting has PEM text in place of a path")
            .fix("save the text in a file, and give the path of that file");
    }
    Problem::error(Code::Unreadable, format!("cannot use {}", error.path.display())).why(&error.why).fix(error.fix)
}

/// Returns a warning if all users of the machine can read this file with a secret.
pub fn exposed_secret(path: &Path) -> Option<Problem> {
    is_readable_by_others(path).then(|| {
        Problem::warning(Code::ExposedSecret, format!("every user of this machine can read {}", path.display()))
            .why("the file holds a secret")
            .fix(format!("chmod o-rwx {}", path.display()))
    })
}
