//! The mount points at which earlier starts have found a disk: one small file for each, outside of the node's disks.
//! Further files have the disk of `data_dir`, and the `data_dir` of each configuration file.

use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

use chronik_state::stores::DiskFacts;
use tracing::info;

use super::{absolute, resolve};

const NAME: &str = "chronik-mounts";
/// Below a data directory, these give the notes of its disk other names than that of a mount point.
const FILE_SYSTEM: &str = ".file-system";
const CREATED: &str = ".created";
const CHANGED: &str = ".changed";
const REPLACED: &str = ".replaced";
/// Follows the path of a configuration file.
const DATA_DIRS: &str = ".data-dirs";

/// See the module.
#[derive(Clone)]
pub(super) struct Notes {
    /// The directories for the files, the preferred one first.
    places: Vec<PathBuf>,
    /// Machines may share a home directory.
    machine_id: Vec<u8>,
}

impl Notes {
    /// Uses the directory for the state of the user's programs, and else that of the configuration `file`. Neither may
    /// lie in one of the node's `directories`.
    pub(super) fn find(file: Option<&Path>, directories: &[&Path]) -> Self {
        let variable = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
        let beside_file = file.map(|file| absolute(file).with_file_name(format!(".{NAME}")));
        let places = state.map(|state| state.join(NAME)).into_iter().chain(beside_file);
        Notes {
            places: places.filter(|place| !directories.iter().any(|directory| place.starts_with(directory))).collect(),
            machine_id: fs::read("/etc/machine-id").unwrap_or_default(),
        }
    }

    pub(super) fn has(&self, mount_point: &Path) -> bool {
        self.places.iter().any(|place| place.join(self.file_name(mount_point)).exists())
    }

    /// Notes a mount point, in a place that does not vanish with its disk.
    pub(super) fn add(&self, mount_point: &Path) {
        self.note(mount_point, mount_point, &format!("{}\n", mount_point.display()));
    }

    /// Returns the disk on which a data directory has last belonged to a cluster.
    pub(super) fn disk(&self, data_dir: &Path) -> DiskFacts {
        let [id, created_ns, changed_ns] =
            [FILE_SYSTEM, CREATED, CHANGED].map(|name| self.number(&data_dir.join(name)));
        DiskFacts { id, created_ns, changed_ns }
    }

    /// Notes the disk of a data directory below `mount_point`, which no longer counts as replaced.
    pub(super) fn set_disk(&self, data_dir: &Path, mount_point: &Path, facts: DiskFacts) {
        for (name, number) in [(FILE_SYSTEM, facts.id), (CREATED, facts.created_ns), (CHANGED, facts.changed_ns)] {
            let subject = data_dir.join(name);
            if self.number(&subject) != number {
                self.remove(&subject);
                if let Some(number) = number {
                    self.note(&subject, mount_point, &format!("{number}\n{}\n", data_dir.display()));
                }
            }
        }
        self.remove(&data_dir.join(REPLACED));
    }

    pub(super) fn was_replaced(&self, data_dir: &Path) -> bool {
        self.has(&data_dir.join(REPLACED))
    }

    pub(super) fn set_replaced(&self, data_dir: &Path, mount_point: &Path) {
        self.note(&data_dir.join(REPLACED), mount_point, &format!("{}\n", data_dir.display()));
    }

    /// Returns the `data_dir` of the last start with this configuration `file`, and then those of all starts, the earliest first.
    pub(super) fn data_dirs_of(&self, file: &Path) -> Vec<PathBuf> {
        let name = self.file_name(&file.join(DATA_DIRS));
        let text = self.places.iter().find_map(|place| fs::read_to_string(place.join(&name)).ok());
        text.unwrap_or_default().lines().map(PathBuf::from).collect()
    }

    /// Its loss costs only a warning of a later start, so it is not synced, and a failure is not logged.
    pub(super) fn set_data_dirs_of(&self, file: &Path, data_dirs: &[PathBuf]) {
        let name = self.file_name(&file.join(DATA_DIRS));
        let text = Vec::from_iter(data_dirs.iter().map(|path| path.display().to_string())).join("\n");
        _ = self
            .places
            .iter()
            .find(|place| fs::create_dir_all(place).and_then(|()| fs::write(place.join(&name), &text)).is_ok());
    }

    fn number(&self, subject: &Path) -> Option<u64> {
        let name = self.file_name(subject);
        let text = self.places.iter().find_map(|place| fs::read_to_string(place.join(&name)).ok())?;
        text.lines().next()?.parse().ok()
    }

    fn note(&self, subject: &Path, mount_point: &Path, text: &str) {
        let (name, mut failure) = (self.file_name(subject), None);
        for place in self.places.iter().filter(|place| !resolve(place).starts_with(mount_point)) {
            match write(place, &name, text) {
                Ok(()) => return,
                Err(error) => failure = failure.or(Some((place, error))),
            }
        }
        if let Some((place, error)) = failure {
            info!(
                "a later start may not notice a missing disk at {}, because {} cannot be written: {error}. \
                 XDG_STATE_HOME chooses another place",
                mount_point.display(),
                place.display()
            );
        }
    }

    pub(super) fn remove(&self, mount_point: &Path) {
        self.places.iter().for_each(|place| _ = fs::remove_file(place.join(self.file_name(mount_point))));
    }

    /// Returns the FNV-1a hash of the machine and the path, which may be longer than a name.
    fn file_name(&self, mount_point: &Path) -> String {
        let bytes = self.machine_id.iter().chain(mount_point.as_os_str().as_bytes());
        let hash =
            bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
        format!("{hash:016x}")
    }
}

/// The note has to survive the power cut after which the mount fails.
fn write(place: &Path, name: &str, text: &str) -> io::Result<()> {
    if place.join(name).exists() {
        return Ok(());
    }
    fs::create_dir_all(place)?;
    let mut file = fs::File::create(place.join(name))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    // Only the directories that this process may have created matter, and it can open those.
    place
        .ancestors()
        .filter_map(|directory| fs::File::open(directory).ok())
        .for_each(|directory| _ = directory.sync_all());
    Ok(())
}
