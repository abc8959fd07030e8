//! Keeps a node from writing to the disk below a mount point whose own disk is missing (ADR 0085).
//!
//! Such a directory looks like a new one. Only evidence from outside of it tells them apart: the notes of earlier starts,
//! and `/etc/fstab`. `chronik_state::stores::Unmounted` decides.

mod former_data_dir;
mod fstab;
mod identity;
mod notes;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};

use chronik_config::{Code, Problem};
use chronik_log::Identity;
use chronik_log::directories::{has_label, known_paths};
use chronik_log::disk::RealDisk;
use chronik_node::{Config, Observer};
use chronik_state::stores::{DataDisk, DiskFacts, MountEvidence, Unmounted, UnmountedUse};
use chronik_tier::Location;
use tracing::warn;

use self::former_data_dir::{Doubt, Setup};
use self::notes::Notes;

/// With this file in a directory, an operator lets the node use it on the disk where it lies now.
const ACCEPT: &str = "accept-disk";
/// In that file, it lets a known directory of `data_dirs` begin anew without its disk.
const WITHOUT_DISK: &str = "unmounted";
/// A directory that takes longer is on a disk that hangs, and so is mounted.
const EXAMINED_WITHIN: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The mount points of the directories that get records.
pub(crate) struct Mounts {
    notes: Notes,
    directories: Vec<Examined>,
    /// `None` without a configuration file.
    setup: Option<Setup>,
    former_data_dir: Option<Doubt>,
    /// An empty node gets the records of its leader, or those of a journal.
    recovers: bool,
    has_peers: bool,
}

struct Examined {
    path: PathBuf,
    /// It is one of `data_dirs` beside `data_dir`, and has a label that the node checks.
    is_further_store: bool,
    /// The mount points above it that have their disks.
    mounted: Vec<PathBuf>,
    /// Those that lack them, the outermost first.
    missing: Vec<(PathBuf, Unmounted)>,
    /// For `data_dir`: the mount point of its disk, and the facts about that.
    data_disk: Option<(PathBuf, DataDisk)>,
}

impl Mounts {
    /// Looks at the directories of a node whose configuration is in `file`. It writes nothing.
    pub(crate) fn examine(config: &Config, file: Option<&Path>) -> Self {
        let data_dir = config.absolute_data_dir();
        let further = config.data_dirs.iter().filter(|path| **path != data_dir).map(|path| (path, true));
        let stores = config
            .tier
            .store
            .iter()
            .chain(&config.tables.store)
            .chain(config.backup.iter().filter(|backup| backup.is_continuous).map(|backup| &backup.store));
        let stores =
            stores.filter_map(|store| if let Location::Directory(path) = &store.location { Some(path) } else { None });
        let others = [&data_dir].into_iter().chain(&config.wal_dir).chain(stores).map(|path| (path, false));
        let paths = Vec::from_iter(others.chain(further).map(|(path, is_further)| (absolute(path), is_further)));
        let notes = Notes::find(file, &Vec::from_iter(paths.iter().map(|(path, _)| path.as_path())));
        let (listed, deadline) = (fstab::mount_points(), Instant::now() + EXAMINED_WITHIN);
        let begin = |(index, (path, is_further_store)): (usize, (PathBuf, bool))| {
            let outer = paths[..index].iter().map(|(outer, _)| outer.clone()).find(|outer| path.starts_with(outer));
            let (notes, listed, data_dir) = (notes.clone(), listed.clone(), data_dir.clone());
            look_until(deadline, move || Examined::of(path, outer, is_further_store, &notes, &listed, &data_dir))
        };
        let running = Vec::from_iter(paths.iter().cloned().enumerate().map(begin));
        let chosen_id = config.node_id_is_chosen.then_some(config.node_id);
        let setup = file.map(|file| Setup {
            file: absolute(file),
            data_dir: absolute(&data_dir),
            data_dirs: config.data_dirs.clone(),
            chosen_id,
            notes: notes.clone(),
        });
        let comparison = setup.clone().map(|setup| look_until(deadline, move || setup.examine()));
        Mounts {
            directories: running.into_iter().filter_map(|end| end()).collect(),
            setup,
            former_data_dir: comparison.and_then(|end| end()?),
            notes,
            has_peers: config.cluster.is_some(),
            recovers: config.follows()
                || config.backup.as_ref().is_some_and(|backup| backup.restores_if_empty || backup.source.is_some()),
        }
    }

    /// Returns a warning for each directory that a start would refuse or doubt.
    pub(crate) fn warnings(&self) -> Vec<Problem> {
        let problems = [UnmountedUse::Refused, UnmountedUse::Doubtful]
            .into_iter()
            .flat_map(|verdict| self.problems(verdict))
            .chain(self.wrong_disk())
            .chain(self.accepted())
            .chain(self.former_data_dir.iter().map(|doubt| doubt.warning.clone()));
        problems.map(|problem| Problem::warning(Code::Disk, problem.what).why(problem.why).fix(problem.fix)).collect()
    }

    /// Lets a node start, and notes its mount points for the next start.
    ///
    /// # Errors
    /// The disk of a directory is not mounted, or a single node has another, empty one.
    pub(crate) fn admit(&self) -> Result<(), Problem> {
        if let Some(problem) = self.problems(UnmountedUse::Refused).next() {
            return Err(problem);
        }
        if let Some((path, mount_point)) = self.replaced_disk() {
            self.notes.set_replaced(path, mount_point);
        }
        if let Some(problem) = self.wrong_disk().filter(|_| !self.has_peers) {
            return Err(problem);
        }
        let doubts = self.problems(UnmountedUse::Doubtful).chain(self.wrong_disk()).chain(self.accepted());
        for problem in doubts.chain(self.former_data_dir.iter().map(|doubt| doubt.warning.clone())) {
            warn!("{}: {}. Fix: {}", problem.what, problem.why, problem.fix);
        }
        for directory in &self.directories {
            directory.mounted.iter().for_each(|mount_point| self.notes.add(mount_point));
            let accepted = Vec::from_iter(directory.missing.iter().filter(|(_, found)| found.is_accepted));
            accepted.iter().for_each(|(mount_point, _)| self.notes.remove(mount_point));
            let data_disk = directory.data_disk.as_ref();
            if let Some((mount_point, disk)) = data_disk.filter(|(_, disk)| !disk.is_empty || disk.is_accepted) {
                let facts = if disk.is_empty { DiskFacts::default() } else { disk.found };
                self.notes.set_disk(&directory.path, mount_point, facts);
            }
            // A further store needs the file for its own check, and removes it. An unused one would accept a later failure.
            if !directory.is_further_store {
                let _ = fs::remove_file(directory.path.join(ACCEPT));
            }
        }
        Ok(())
    }

    /// Returns whether the node may only join a cluster, because its records may be on a disk that is not mounted.
    pub(crate) fn is_disk_replaced(&self) -> bool {
        self.replaced_disk().is_some()
    }

    /// Notes that `data_dir` belongs to a cluster, with its disk if it was empty at the start.
    pub(crate) fn on_ready(&self) {
        let is_older_copy = self.former_data_dir.as_ref().is_some_and(|doubt| doubt.is_older_copy);
        if let Some(setup) = self.setup.clone().filter(|_| !is_older_copy) {
            // The disk of the notes may hang.
            let _ = std::thread::Builder::new().name("mounts".to_owned()).spawn(move || setup.note());
        }
        for Examined { path, data_disk, .. } in &self.directories {
            if let Some((mount_point, _)) = data_disk.as_ref().filter(|(_, disk)| disk.is_empty) {
                self.notes.set_disk(path, mount_point, identity::of(mount_point, path));
            }
        }
    }

    /// Stops the node when a disk is unmounted below it: its next files would be created on the disk below.
    pub(crate) fn keep_watching(&self, observer: &Observer) {
        let unlabelled = self.directories.iter().filter(|directory| !directory.is_further_store);
        for Examined { path, mounted, .. } in unlabelled.filter(|directory| !directory.mounted.is_empty()) {
            let (path, mounted, observer) = (path.clone(), mounted.clone(), observer.clone());
            let is_gone = move |mount_point: &PathBuf| {
                has_disk(mount_point) == Some(false)
                    && observer.fail(&format!(
                        "the disk of {} was unmounted from {}\n\n\
                         Records would go to the disk below, and vanish at the next mount.\n\n\
                         Fix: mount the disk, and start the node again",
                        path.display(),
                        mount_point.display()
                    ))
            };
            let watch = move || {
                while !mounted.iter().any(&is_gone) {
                    std::thread::sleep(LOOK_EVERY);
                }
            };
            // One for each directory, because a look at a network file system may hang.
            if let Err(error) = std::thread::Builder::new().name("mounts".to_owned()).spawn(watch) {
                warn!("the node will not notice a disk that is unmounted: {error}");
            }
        }
    }

    /// Returns `data_dir` and its mount point if the node would found a cluster there in the place of an earlier one.
    fn replaced_disk(&self) -> Option<(&Path, &Path)> {
        self.directories.iter().find_map(|directory| {
            let (mount_point, _) =
                directory.data_disk.as_ref().filter(|(_, disk)| disk.is_replaced() && !self.recovers)?;
            Some((directory.path.as_path(), mount_point.as_path()))
        })
    }

    fn wrong_disk(&self) -> Option<Problem> {
        let (path, mount_point) = self.replaced_disk()?;
        let (path, mount_point) = (path.display(), mount_point.display());
        let why = if self.has_peers {
            "an earlier start has run a node there, so this one waits for its cluster to admit it, and founds no new one"
        } else {
            "an earlier start has run a node there, and this one would found a new cluster without its topics"
        };
        let fix = format!(
            "mount the disk of the node, unless it was replaced on purpose. Only if a new, empty cluster is meant to start, \
             create the file {path}/{ACCEPT}, and start the node again (docs/operate/disks.md)"
        );
        let what = format!("another disk is mounted at {mount_point}, on which {path} is empty");
        Some(Problem::error(Code::Disk, what).why(why).fix(fix))
    }

    /// The file may be left from another occasion.
    fn accepted(&self) -> impl Iterator<Item = Problem> {
        self.directories.iter().filter_map(|directory| {
            let is_allowed = |found: &Unmounted| found.is_accepted && found.judge() == UnmountedUse::Allowed;
            let (mount_point, _) = directory.missing.iter().find(|(_, found)| is_allowed(found))?;
            let (path, mount_point) = (directory.path.display(), mount_point.display());
            let problem = Problem::error(
                Code::Disk,
                format!("no disk is mounted at {mount_point}, and {ACCEPT} lets {path} lie on the disk below"),
            );
            Some(
                problem
                    .why("a later mount would hide its records")
                    .fix("if that is not meant, move the directory to its disk while the node is stopped"),
            )
        })
    }

    fn problems(&self, verdict: UnmountedUse) -> impl Iterator<Item = Problem> {
        self.directories.iter().filter_map(move |directory| {
            let (mount_point, found) = directory.missing.iter().find(|(_, found)| found.judge() == verdict)?;
            let (path, mount_point) = (directory.path.display(), mount_point.display());
            let evidence = match found.evidence {
                MountEvidence::EarlierStart => "an earlier start has used a disk there",
                MountEvidence::SystemTable => "/etc/fstab lists a disk there",
            };
            let fix = match verdict {
                UnmountedUse::Refused if found.is_accepted => format!(
                    "mount the new disk, and create the directory with {ACCEPT} there. Only if it is meant to lie on the disk \
                     below, write the word `{WITHOUT_DISK}` into {path}/{ACCEPT} (docs/operate/disks.md)"
                ),
                UnmountedUse::Refused => format!(
                    "mount that disk. Only if the directory is meant to lie on the disk below, create the file \
                     {path}/{ACCEPT} (docs/operate/disks.md)"
                ),
                _ => "move the directory to that disk while the node is stopped, or correct /etc/fstab".to_owned(),
            };
            let problem = Problem::error(Code::Disk, format!("no disk is mounted at {mount_point}, where {path} lies"));
            Some(problem.why(format!("{evidence}, and its next mount would hide all records written now")).fix(fix))
        })
    }
}

impl Examined {
    /// The mount points above an `outer` directory of the node are left to that one.
    fn of(
        path: PathBuf,
        outer: Option<PathBuf>,
        is_further_store: bool,
        notes: &Notes,
        listed: &[PathBuf],
        data_dir: &Path,
    ) -> Self {
        let (resolved, temporary) = (resolve(&path), resolve(&std::env::temp_dir()));
        let (mut mounted, mut missing) = (Vec::new(), Vec::new());
        // The root always has a disk, and the directory for temporary files is not meant to keep records.
        let above =
            Vec::from_iter(resolved.ancestors().filter(|above| above.parent().is_some() && *above != temporary));
        let outer = outer.map(|outer| resolve(&outer));
        for above in
            above.into_iter().rev().filter(|above| outer.as_ref().is_none_or(|outer| !outer.starts_with(above)))
        {
            let evidence = match has_disk(above) {
                Some(true) => {
                    // The directory lies on this disk, whatever is missing further out.
                    missing.clear();
                    mounted.push(above.to_owned());
                    continue;
                }
                Some(false) if notes.has(above) => MountEvidence::EarlierStart,
                Some(false) if listed.iter().any(|listed| listed == above) => MountEvidence::SystemTable,
                _ => continue,
            };
            let is_known_store = is_further_store && known_paths(&RealDisk, data_dir).contains(&path);
            let found = Unmounted {
                evidence,
                is_empty: if is_known_store { !has_label(&RealDisk, &path) } else { is_empty(&path) },
                is_known_store,
                is_accepted: path.join(ACCEPT).exists(),
                is_missing_disk_accepted: fs::read(path.join(ACCEPT)).is_ok_and(|text| names_missing_disk(&text)),
            };
            missing.push((above.to_owned(), found));
        }
        let data_disk = mounted.last().filter(|_| path == absolute(data_dir)).map(|mount_point| {
            // A node that has waited for its cluster leaves files.
            let has_waited =
                matches!(Identity::read_any(&RealDisk, &path), Ok(Some(node)) if node.cluster_id.is_empty());
            let disk = DataDisk {
                found: identity::of(mount_point, &path),
                noted: notes.disk(&path),
                now_ns: identity::since_epoch_ns(SystemTime::now()).unwrap_or(0),
                was_replaced: notes.was_replaced(&path),
                is_empty: has_waited || is_empty(&path),
                is_accepted: path.join(ACCEPT).exists(),
            };
            (mount_point.clone(), disk)
        });
        Examined { path, is_further_store, mounted, missing, data_disk }
    }
}

/// Begins a look at a disk on a thread of its own. Returns a function that waits for its result until the `deadline`.
fn look_until<T: Send + 'static>(
    deadline: Instant,
    look: impl FnOnce() -> T + Send + 'static,
) -> impl FnOnce() -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    let _ = std::thread::Builder::new().name("mounts".to_owned()).spawn(move || _ = sender.send(look()));
    move || receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok()
}

/// Returns whether a directory is on another device than its parent; none if the system does not say.
fn has_disk(directory: &Path) -> Option<bool> {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev());
    match device(directory) {
        Ok(own) => Some(own != device(directory.parent()?).ok()?),
        Err(error) => (error.kind() == std::io::ErrorKind::NotFound).then_some(false),
    }
}

/// Editors add line ends, a byte order mark, or the zeros of UTF-16.
fn names_missing_disk(text: &[u8]) -> bool {
    text.iter().filter(|byte| byte.is_ascii_alphabetic()).map(u8::to_ascii_lowercase).eq(WITHOUT_DISK.bytes())
}

fn is_empty(directory: &Path) -> bool {
    let is_ignored = |name: &str| name.starts_with('.') || ["lost+found", "lock", ACCEPT].contains(&name);
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.all(|entry| is_ignored(&entry.file_name().to_string_lossy()))
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Follows the symbolic links in the part of `path` that exists.
fn resolve(path: &Path) -> PathBuf {
    let resolved = |above: &Path| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?));
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned()).components().collect()
}
