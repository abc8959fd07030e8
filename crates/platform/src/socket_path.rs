//! Reaches a Unix socket whose path is too long for a socket address.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The longest path in a socket address on macOS. The temporary directory of a user takes about half of it.
const PATH_BYTES_MAX: usize = 103;

/// A path to a Unix socket, valid until it is dropped. A socket that is bound or connected no longer needs it.
#[derive(Debug)]
pub struct SocketPath {
    path: PathBuf,
    /// A temporary symbolic link to the socket's directory.
    link: Option<PathBuf>,
}

impl SocketPath {
    pub(crate) fn direct(directory: &Path, name: &str) -> SocketPath {
        SocketPath { path: directory.join(name), link: None }
    }

    /// Leads through a link if the direct path is too long. The permissions of the directory still apply.
    pub(crate) fn shortened(directory: &Path, name: &str) -> io::Result<SocketPath> {
        let direct = SocketPath::direct(directory, name);
        if direct.path.as_os_str().len() <= PATH_BYTES_MAX {
            return Ok(direct);
        }
        // Another user can neither guess the name nor, in this sticky directory, replace the link.
        let number = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let link = PathBuf::from(format!("/tmp/chronik-{number:016x}"));
        std::os::unix::fs::symlink(std::path::absolute(directory)?, &link)?;
        Ok(SocketPath { path: link.join(name), link: Some(link) })
    }

    /// Returns the path. There is no `AsRef`: a function that took this value could drop it before its system call.
    pub fn as_path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SocketPath {
    fn drop(&mut self) {
        if let Some(link) = &self.link {
            let _ = fs::remove_file(link);
        }
    }
}
