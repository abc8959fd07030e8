//! A directory as a store, usually on a network file system.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use chronik_log::disk::{Disk, RealDisk};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, Result};
use tokio::task::spawn_blocking;

use super::error::{ErrorKind, own};

/// Tells the caller's keys from the names of other programs.
pub(super) type IsOwn = fn(&str) -> bool;

/// Called for each request. A missing root is an outage, such as a lost mount: it must neither look like an empty store nor be
/// created on the local disk.
pub(super) async fn open(root: PathBuf, timeout: Duration) -> Result<Arc<dyn ObjectStore>> {
    let open = move || -> Result<Arc<dyn ObjectStore>> {
        if let Err(error) = std::fs::metadata(root.join(".")) {
            return Err(own(
                ErrorKind::Unavailable,
                format!("the directory {} is not available: {error}", root.display()),
            ));
        }
        Ok(Arc::new(LocalFileSystem::new_with_prefix(root)?.with_fsync(true).with_automatic_cleanup(true)))
    };
    within(timeout, async { spawn_blocking(open).await? }).await
}

/// Returns the device and the inode of a directory that has to exist.
pub(super) async fn identity(path: PathBuf) -> Result<(u64, u64)> {
    let read = move || match std::fs::metadata(&path) {
        Ok(found) => Ok((found.dev(), found.ino())),
        Err(error) => Err(own(
            ErrorKind::Unavailable,
            format!("the directory {} is not available, so its file system may be unmounted: {error}", path.display()),
        )),
    };
    spawn_blocking(read).await?
}

/// Returns the id of the file system of a path. It blocks.
pub(super) fn device(path: &Path) -> Option<u64> {
    std::fs::metadata(path).ok().as_ref().map(MetadataExt::dev)
}

/// Returns the free bytes of the file system of `root`, if one of `others` lies there too.
pub(super) async fn shared_free_bytes(root: PathBuf, others: Arc<[PathBuf]>) -> Option<u64> {
    let read = move || {
        let own = device(&root)?;
        others.iter().find(|other| device(other) == Some(own))?;
        RealDisk.space(&root).ok().map(|space| space.usable_bytes)
    };
    spawn_blocking(read).await.ok()?
}

/// Returns a number that a directory keeps when it is renamed or mounted again, and that its copy lacks: the nanoseconds of its
/// creation, or 0 if the file system has no such time. An inode would not do: some change at each mount. It blocks.
pub fn directory_birth(path: &Path) -> io::Result<u64> {
    let found = std::fs::metadata(path)?;
    let created = found.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Ok(created.map_or(0, |since_epoch| since_epoch.as_nanos() as u64))
}

/// Reads a small file that a node keeps about its store. A missing one is empty. It blocks.
pub fn read_local(directory: &Path, name: &str) -> io::Result<Vec<u8>> {
    match std::fs::read(directory.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

/// Replaces such a file durably, so that a crash leaves the old contents or the new. It blocks.
pub fn replace_local(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let (path, unfinished) = (directory.join(name), directory.join(format!("{name}.tmp")));
    std::fs::write(&unfinished, bytes)?;
    std::fs::File::open(&unfinished)?.sync_all()?;
    std::fs::rename(unfinished, path)?;
    std::fs::File::open(directory)?.sync_all()
}

pub(super) async fn create(root: PathBuf) -> Result<()> {
    let create = move || match std::fs::create_dir(&root) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => std::fs::File::open(root.join(".."))?.sync_all(),
    };
    spawn_blocking(create).await?.map_err(|error| own(ErrorKind::Unavailable, error.to_string()))
}

/// Returns whether the user of this process owns the directory.
pub(super) async fn is_own(root: PathBuf) -> bool {
    let is_own = move || std::fs::metadata(root).is_ok_and(|found| found.uid() == rustix::process::geteuid().as_raw());
    spawn_blocking(is_own).await.unwrap_or(false)
}

/// Returns the keys of the symbolic links in `directory` that have no target. Fails if the directory lies behind such a link.
pub(super) async fn dangling_links(root: PathBuf, directory: String) -> Result<Vec<String>> {
    let find = move || {
        let (path, is_dangling) = (root.join(&directory), |path: &Path| path.is_symlink() && !path.exists());
        if let Some(link) = path.ancestors().take_while(|parent| *parent != root).find(|parent| is_dangling(parent)) {
            let what = format!("the link {} has no target, so its file system may be unmounted", link.display());
            return Err(own(ErrorKind::Unavailable, what));
        }
        let entries = std::fs::read_dir(&path).into_iter().flatten().flatten();
        let links = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
        let dangling = links.filter(|link| is_dangling(&link.path()));
        Ok(dangling.map(|link| format!("{directory}/{}", link.file_name().to_string_lossy())).collect())
    };
    spawn_blocking(find).await?
}

pub(super) async fn within<T>(timeout: Duration, request: impl Future<Output = Result<T>>) -> Result<T> {
    let timed_out = |_| own(ErrorKind::Unavailable, format!("the file system did not respond in {timeout:?}"));
    tokio::time::timeout(timeout, request).await.map_err(timed_out)?
}

pub(super) async fn delete_unfinished(root: PathBuf, directory: String, age: Duration, is_own: IsOwn) -> Result<()> {
    match spawn_blocking(move || sweep(&root, &directory, age, is_own)).await? {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(own(ErrorKind::Unavailable, error.to_string())),
        _ => Ok(()),
    }
}

/// `object_store` writes an object as `KEY#NUMBER` and renames it. Returns whether a file was deleted.
fn sweep(root: &Path, directory: &str, age: Duration, is_own: IsOwn) -> io::Result<bool> {
    let mut has_deleted = false;
    for entry in std::fs::read_dir(root.join(directory))? {
        let entry = entry?;
        // No key has such a name.
        let Ok(name) = Path::new(directory).join(entry.file_name()).into_os_string().into_string() else { continue };
        let is_staged = name.rsplit_once('#').is_some_and(|(key, end)| end.parse::<u32>().is_ok() && is_own(key));
        if entry.file_type()?.is_dir() && sweep(root, &name, age, is_own)? {
            // It fails unless the directory is empty.
            let _ = std::fs::remove_dir(entry.path());
            has_deleted = true;
        } else if is_staged && entry.metadata()?.modified()?.elapsed().unwrap_or_default() >= age {
            std::fs::remove_file(entry.path())?;
            has_deleted = true;
        }
    }
    Ok(has_deleted)
}
