//! Keeps records, stored keys and backups from the other users of the machine.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use chronik_config::{Code, Problem};
use rustix::fs::Mode;
use rustix::process::{geteuid, umask};

/// The permissions of users that are neither the owner nor in the group. The group counts as intended.
const OTHERS: u32 = 0o007;
const STORE_WAIT: Duration = Duration::from_secs(2);

/// From here on, the process creates files and directories for their owner alone. The mask also covers libraries that take
/// no mode, and yields to a default ACL of the directory.
pub(crate) fn restrict_new_files() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Closes a directory that is open to all users and still empty, as `mkdir` leaves it.
pub(crate) fn close_if_empty(directory: &Path) {
    if let Some(mode) = open_mode(directory).filter(|_| entries(directory).next().is_none()) {
        // It fails on a volume that belongs to root, whose files will be private all the same.
        let _ = fs::set_permissions(directory, Permissions::from_mode(mode & !OTHERS));
    }
}

/// Returns a warning if all users of the machine can enter this directory with data. The root of another user's volume
/// counts only if it holds something open.
pub(crate) fn exposed(directory: &Path) -> Option<Problem> {
    open_mode(directory)?;
    let is_own = directory.metadata().ok()?.uid() == geteuid().as_raw();
    let path = directory.display();
    entries(directory).any(|entry| is_own || open_mode(&entry.path()).is_some()).then(|| {
        Problem::warning(Code::ExposedSecret, format!("every user of this machine can enter {path}"))
            .why("the directory holds records and the keys of users")
            .fix(format!("chmod -R o-rwx {}", quoted(&path.to_string())))
    })
}

/// Like [`exposed`] for the directory of a store, whose network file system may hang.
pub(crate) fn exposed_store(directory: &Path) -> Option<Problem> {
    let ((sender, receiver), directory) = (mpsc::channel(), directory.to_owned());
    thread::Builder::new().spawn(move || sender.send(exposed(&directory)).is_ok()).ok()?;
    receiver.recv_timeout(STORE_WAIT).ok()?
}

fn open_mode(path: &Path) -> Option<u32> {
    Some(path.metadata().ok()?.mode() & 0o7777).filter(|mode| mode & OTHERS != 0)
}

fn entries(directory: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(directory).into_iter().flatten().flatten().filter(|entry| entry.file_name() != "lost+found")
}

/// Returns the path as one word of a shell.
fn quoted(path: &str) -> String {
    let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    if is_plain { path.to_owned() } else { format!("'{}'", path.replace('\'', r"'\''")) }
}
