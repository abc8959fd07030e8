//! Opens the directories beside `data_dir`: reads their labels, raises their stamps, and recovers their logs.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use chronik_state::ids::TimestampMs;
use chronik_state::stores::{Contents, FIRST_STORE_ID, Label, Ledger, Rejection, Stamp, StartId, StoreId, Verdict};
use parking_lot::Mutex;

use super::witness::Witness;
use super::{Directories, Directory, DirectoryError, LABEL, LEDGER, codec, read_label, set_back, twin, write_label};
use crate::disk::{Disk, create_durably, sync_ancestors};
use crate::identity::Identity;
use crate::options::StorageOptions;
use crate::storage::Storage;
use crate::wal::recover::AcceptedLoss;
use crate::wal_directory::is_locked;

/// With this file in a directory, an operator lets the node use it although it is empty, or does not fit the ledger.
const ACCEPT: &str = "accept-disk";

/// Returns the disk and the options for a directory.
pub type Prepare<'a> = dyn Fn(&Path) -> (Arc<dyn Disk>, StorageOptions) + 'a;

/// The input of [`Directories::open`].
pub struct Opening<'a> {
    /// The directory id of `data_dir`.
    pub owner: [u8; 16],
    /// `data_dirs`, as absolute paths.
    pub paths: &'a [PathBuf],
    pub prepare: &'a Prepare<'a>,
    /// Draws the id of a new store, and the number of the start. `None` for a command on a stopped node, which formats
    /// and stamps nothing, and without `paths` uses those of the last start.
    pub new_id: Option<&'a dyn Fn() -> StoreId>,
    /// How long a disk may take for its label. With `None`, all is done on the calling thread.
    pub timeout: Option<Duration>,
    pub now_ms: TimestampMs,
}

/// A directory on its way through the steps.
struct Candidate {
    disk: Arc<dyn Disk>,
    options: StorageOptions,
    contents: Contents,
    is_accepted: bool,
}

/// Each path with its progress, or the reason why it is offline.
type Progress<T> = Vec<(PathBuf, Result<T, String>)>;

/// Fails if `data_dir` is a further store, as after its disk was swapped with another one.
pub fn check_data_dir(disk: &dyn Disk, path: &Path) -> Result<(), DirectoryError> {
    let reason = "it is a further directory of a node, and not its data_dir".to_owned();
    // Opening the storage reports a directory that cannot be read.
    read_label(disk, path)
        .ok()
        .flatten()
        .map_or(Ok(()), |_| Err(DirectoryError::Unusable { path: path.to_owned(), reason }))
}

/// Fails if one of `paths` is a further store although `data_dir` has no node, as when its disk is not mounted.
/// The same holds if one is the `data_dir` of a node.
pub fn check_new_node(disk: &dyn Disk, data_dir: &Path, paths: &[PathBuf]) -> Result<(), DirectoryError> {
    if let Some(listed) = paths.iter().find(|path| matches!(Identity::read_any(disk, path), Ok(Some(_)))) {
        return Err(DirectoryError::OtherDataDir { path: data_dir.to_owned(), listed: listed.clone() });
    }
    match paths.iter().find(|path| matches!(read_label(disk, path), Ok(Some(_)))) {
        Some(store) => Err(DirectoryError::NoDataDir { path: data_dir.to_owned(), store: store.clone() }),
        None => Ok(()),
    }
}

/// Returns the directories beside `data_dir` that the last start had. A start never formats these by itself.
pub fn known_paths(disk: &dyn Disk, data_dir: &Path) -> Vec<PathBuf> {
    let ledger = read_ledger(disk, data_dir).ok().flatten().unwrap_or_default();
    ledger.paths.into_iter().map(PathBuf::from).collect()
}

impl Directories {
    /// Opens the further stores of the node whose `first` one is at `root`. One that has worked before and does not now
    /// becomes offline.
    ///
    /// # Errors
    /// The ledger is lost, a store is newer or has run with another copy of it, a new directory cannot be used, or a
    /// command on a copy of `data_dir` would open a store of the original.
    pub fn open(root: PathBuf, first: Arc<Storage>, opening: &Opening<'_>) -> Result<Self, DirectoryError> {
        let failed = |source| DirectoryError::Ledger { path: root.clone(), source };
        let mut directories = Directories::single(root.clone(), Arc::clone(&first));
        let mut paths = Vec::from_iter(opening.paths.iter().filter(|path| **path != root).cloned());
        let ledger = read_ledger(first.disk(), &root).map_err(failed)?;
        let Some(mut ledger) = ledger.or_else(|| (!paths.is_empty()).then(Ledger::default)) else {
            return Ok(directories);
        };
        let starts = opening.new_id.is_some();
        if !starts && paths.is_empty() {
            paths.extend(ledger.paths.iter().map(PathBuf::from));
        }
        let prepared = paths.iter().map(|path| (path.clone(), Ok((opening.prepare)(path)))).collect();
        let (mut judged, behind) = opening.judge(&ledger, each(prepared, opening.timeout, examine))?;
        if let Some(new_id) = opening.new_id {
            if !behind.is_empty() {
                crate::torn::mark(first.disk(), &root).map_err(failed)?;
            }
            for store in behind {
                set_back::mark(first.disk(), &root, store, set_back::Cause::Accepted).map_err(failed)?;
            }
            let first_lsn = first.durable_lsn();
            note_lost_end(&first, &ledger, &judged, true)?;
            let mut labels =
                Vec::from_iter(judged.iter_mut().filter_map(|(_, found)| Some(&mut found.as_mut().ok()?.1)));
            let start = u128::from_be_bytes(new_id()) as StartId;
            let stamp = ledger.claim(start, &Vec::from_iter(labels.iter().map(|label| **label)));
            for label in &mut labels {
                label.stamp = stamp;
                label.start = start;
                label.first_lsn = first_lsn;
            }
            directories.open[0].write_ledger(&ledger)?;
            first.disk().sync_directory(&root).map_err(failed)?;
            judged = each(judged, opening.timeout, claim);
        } else {
            check_copy(first.disk(), &root, &ledger, &judged)?;
            note_lost_end(&first, &ledger, &judged, false)?;
        }
        let now_ms = opening.now_ms;
        let with_first = |found| (found, Arc::clone(&first));
        let judged = Vec::from_iter(judged.into_iter().map(|(path, found)| (path, found.map(with_first))));
        let step = move |(found, first): (_, Arc<Storage>)| recover(found, first, now_ms);
        for (path, opened) in each(judged, opening.timeout.map(|_| Duration::MAX), step) {
            match opened {
                Ok(directory) => directories.open.push(directory),
                Err(reason) if starts && is_new(&ledger, &path) => {
                    return Err(DirectoryError::Unusable { path, reason });
                }
                Err(reason) => directories.offline.push((path, reason)),
            }
        }
        directories.pass_on_torn_marks().map_err(failed)?;
        if starts {
            ledger.paths = paths.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        }
        directories.first_takes_replicas = opening.paths.is_empty() || opening.paths.contains(&root);
        directories.note_awaited(&ledger);
        directories.ledger = Some(Mutex::new(ledger));
        directories.change(|_| starts)?;
        Ok(directories)
    }

    /// The registration of the node reads the mark of `data_dir`.
    fn pass_on_torn_marks(&self) -> io::Result<()> {
        let first = &self.open[0];
        for torn in self.open[1..].iter().filter(|directory| directory.storage.is_torn()) {
            crate::torn::mark(first.storage.disk(), &first.path)?;
            if !first.storage.is_torn() {
                return Err(ErrorKind::StorageFull.into());
            }
            // A mark that stays only makes the next start careful too.
            let _ = torn.storage.forget_torn();
        }
        Ok(())
    }
}

impl Opening<'_> {
    /// Returns the directories that a start would do without, each with the reason. It only reads the ledger at `root`
    /// and the labels, so the node may run. The start empties the directory `vacated` before it looks at it.
    ///
    /// # Errors
    /// The start would be refused.
    pub fn preview(
        &self,
        disk: &dyn Disk,
        root: &Path,
        vacated: Option<&Path>,
    ) -> Result<Vec<(PathBuf, String)>, DirectoryError> {
        let ledger =
            read_ledger(disk, root).map_err(|source| DirectoryError::Ledger { path: root.to_owned(), source })?;
        let mut ledger = ledger.unwrap_or_default();
        let prepared =
            self.paths.iter().filter(|path| *path != root).map(|path| (path.clone(), Ok((self.prepare)(path))));
        let mut examined = each(prepared.collect(), self.timeout, examine);
        if let Some((_, Ok(found))) = examined.iter_mut().find(|(path, _)| Some(path.as_path()) == vacated) {
            found.contents = Contents::Empty;
        }
        let mut offline = Vec::new();
        for (path, found) in self.judge(&ledger, examined)?.0 {
            match found {
                Ok((_, label)) => _ = ledger.stores.remove(&label.id),
                Err(reason) => offline.push((path, reason)),
            }
        }
        ledger.stores.remove(&FIRST_STORE_ID);
        for (id, store) in ledger.stores {
            let path = PathBuf::from(store.path);
            if ledger.replicas.values().any(|at| *at == id) && offline.iter().all(|(named, _)| *named != path) {
                let (name, reason) = super::describe_missing(&path, self.paths.contains(&path));
                offline.push((name.into(), reason));
            }
        }
        Ok(offline)
    }

    /// Returns the label for each directory that is to be opened, and the stores that an operator has accepted as old.
    fn judge(
        &self,
        ledger: &Ledger,
        found: Progress<Candidate>,
    ) -> Result<(Progress<(Candidate, Label)>, Vec<StoreId>), DirectoryError> {
        let all = Vec::from_iter(found.iter().filter_map(|(_, found)| Some(found.as_ref().ok()?.contents)));
        let (mut judged, mut behind, starts) = (Vec::new(), Vec::new(), self.new_id.is_some());
        for (path, found) in found {
            let mut is_fatal = is_new(ledger, &path);
            let result = found.and_then(|mut found| {
                let verdict =
                    ledger.identify(self.owner, &path.to_string_lossy(), found.contents, found.is_accepted, &all);
                is_fatal |= matches!(verdict, Err(Rejection::Newer | Rejection::Diverged));
                let verdict = verdict.map_err(|rejection| rejection.to_string())?;
                behind.extend(ledger.set_back_by(found.contents, verdict));
                let id = match verdict {
                    Verdict::Format => self.new_id.ok_or_else(|| Rejection::Empty.to_string())?(),
                    Verdict::Open { id, .. } => id,
                };
                let (stamp, start, first_lsn) = match found.contents {
                    Contents::Store(label) => (label.stamp, label.start, label.first_lsn),
                    Contents::Empty | Contents::Other => (Stamp::default(), 0, 0),
                };
                found.options.must_exist = ledger.stores.contains_key(&id);
                Ok((found, Label { owner: self.owner, id, stamp, start, first_lsn }))
            });
            match result {
                Err(reason) if is_fatal && starts => return Err(DirectoryError::Unusable { path, reason }),
                result => judged.push((path, result)),
            }
        }
        Ok((judged, behind))
    }
}

/// Marks the loss if a label shows that `data_dir` has had more entries. A command fails instead, and so does a node that may
/// accept no loss by itself.
fn note_lost_end(
    first: &Storage,
    ledger: &Ledger,
    judged: &Progress<(Candidate, Label)>,
    starts: bool,
) -> Result<(), DirectoryError> {
    let (disk, root) = (first.disk(), first.directory());
    let failed = |source| DirectoryError::Ledger { path: root.to_owned(), source };
    let mut stores = judged.iter().filter_map(|(path, found)| Some((path, found.as_ref().ok()?)));
    let Some((path, (found, _))) = stores.find(|(_, (_, label))| ledger.has_lost_end(label, first.durable_lsn()))
    else {
        return Ok(());
    };
    let may_accept = found.is_accepted || (starts && found.options.accepted_loss != AcceptedLoss::Nothing);
    if !may_accept && !set_back::is_first_marked(disk, root).map_err(failed)? {
        return Err(DirectoryError::Unusable { path: path.clone(), reason: Rejection::Newer.to_string() });
    }
    crate::torn::mark(disk, root).map_err(failed)?;
    set_back::mark(disk, root, FIRST_STORE_ID, set_back::Cause::LostEnd).map_err(failed)
}

/// Fails if `root` is a copy of a `data_dir` that still exists, and one of the `judged` stores is no copy.
///
/// A lock shows whether two paths name one directory. The caller holds that of `root`. An original that runs holds its own,
/// but not that of a store that is offline.
fn check_copy(
    disk: &dyn Disk,
    root: &Path,
    ledger: &Ledger,
    judged: &Progress<(Candidate, Label)>,
) -> Result<(), DirectoryError> {
    let last_path = |id: &StoreId| ledger.stores.get(id).map(|known| PathBuf::from(&known.path));
    let node = |path: &Path| Identity::read_any(disk, path).ok().map(|found| found.map(|found| found.directory_id));
    // A directory that cannot be read counts as the original.
    let is_original = |path: &PathBuf| {
        path != root
            && node(path).is_none_or(|found| Some(found) == node(root))
            && (!is_locked(disk, path) || are_different(path, root))
    };
    let Some(original) = last_path(&FIRST_STORE_ID).filter(is_original) else { return Ok(()) };
    for (path, found) in judged {
        let Some(store) = found.as_ref().ok().and_then(|(_, label)| last_path(&label.id)) else { continue };
        let _lock = disk.lock(&path.join("lock"));
        if *path == store || matches!(read_label(disk, &store), Ok(Some(_))) && is_locked(disk, &store) {
            return Err(DirectoryError::Copied { path: root.to_owned(), original, store });
        }
    }
    Ok(())
}

/// Returns whether the operating system knows two paths as different directories.
fn are_different(one: &Path, other: &Path) -> bool {
    let inode = |path: &Path| path.metadata().ok().map(|found| (found.dev(), found.ino()));
    inode(one).zip(inode(other)).is_some_and(|(one, other)| one != other)
}

/// A fault of a path that the last start did not have is an error of the configuration.
fn is_new(ledger: &Ledger, path: &Path) -> bool {
    !ledger.paths.contains(&*path.to_string_lossy())
}

fn read_ledger(disk: &dyn Disk, root: &Path) -> io::Result<Option<Ledger>> {
    match twin::read(disk, &root.join(LEDGER))?.and_then(|bytes| codec::decode_ledger(&bytes)) {
        None if Identity::needs_ledger(disk, root)? => Err(io::Error::other("both are missing or damaged")),
        ledger => Ok(ledger),
    }
}

/// Returns whether a further directory has been formatted.
pub fn has_label(disk: &dyn Disk, path: &Path) -> bool {
    matches!(read_label(disk, path), Ok(Some(_)))
}

fn examine((disk, options): (Arc<dyn Disk>, StorageOptions)) -> io::Result<Candidate> {
    let path = &options.data_directory;
    let names = disk
        .list(path)
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(Vec::new()) } else { Err(error) })?;
    // File systems and an interrupted formatting leave such names.
    let is_ignored =
        |name: &String| ["", "lost+found", "lock", ACCEPT, LABEL].contains(&name.split('.').next().unwrap_or_default());
    let contents = match read_label(disk.as_ref(), path)? {
        Some(label) => Contents::Store(label),
        None if names.iter().all(is_ignored) => Contents::Empty,
        None => Contents::Other,
    };
    Ok(Candidate { is_accepted: names.iter().any(|name| name == ACCEPT), disk, options, contents })
}

fn claim((found, label): (Candidate, Label)) -> io::Result<(Candidate, Label)> {
    let (disk, path) = (found.disk.as_ref(), &found.options.data_directory);
    if found.contents == Contents::Empty {
        create_durably(disk, path)?;
        sync_ancestors(disk, path)?;
    }
    let in_use = |error: io::Error| match error.kind() {
        ErrorKind::WouldBlock => io::Error::other("another process uses it, or data_dirs has it under two names"),
        _ => error,
    };
    let _lock = disk.lock(&path.join("lock")).map_err(in_use)?;
    write_label(disk, path, &label)?;
    disk.sync_directory(path)?;
    if found.is_accepted {
        disk.remove(&path.join(ACCEPT))?;
        disk.sync_directory(path)?;
    }
    Ok((found, label))
}

fn recover((found, label): (Candidate, Label), first: Arc<Storage>, now_ms: TimestampMs) -> io::Result<Directory> {
    let path = found.options.data_directory.clone();
    let witness = Witness { disk: first.disk(), data_dir: first.directory(), store: label.id };
    let opened = witness.open(found.disk, found.options, found.is_accepted, now_ms).map_err(io::Error::other)?;
    opened.0.load_damaged_segments();
    Ok(Directory::new(path, label.id, label.start, label.stamp, first, opened))
}

/// Takes one step on all disks side by side. The thread of a disk that exceeds the `timeout` is left behind.
fn each<T: Send + 'static, U: Send + 'static>(
    progress: Progress<T>,
    timeout: Option<Duration>,
    step: impl Fn(T) -> io::Result<U> + Copy + Send + 'static,
) -> Progress<U> {
    let began = Instant::now();
    let begin = |item: T| {
        let (sender, receiver) = mpsc::channel();
        let run = move || _ = sender.send(step(item));
        match timeout {
            Some(_) => drop(
                std::thread::Builder::new().name("open".to_owned()).spawn(run).map_err(|error| error.to_string())?,
            ),
            None => run(),
        }
        Ok(receiver)
    };
    let end = |receiver: mpsc::Receiver<io::Result<U>>| {
        let result = receiver.recv_timeout(timeout.unwrap_or_default().saturating_sub(began.elapsed()));
        let result = result.map_err(|_| "its disk has not answered within disk_timeout".to_owned())?;
        result.map_err(|error| error.to_string().lines().next().unwrap_or_default().to_owned())
    };
    let running = Vec::from_iter(progress.into_iter().map(|(path, item)| (path, item.and_then(begin))));
    running.into_iter().map(|(path, receiver)| (path, receiver.and_then(end))).collect()
}
