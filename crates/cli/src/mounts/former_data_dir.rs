//! Warns if a configuration file has left the data of its node behind, as when `data_dirs` lists only a new disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem};
use chronik_log::Identity;
use chronik_log::disk::RealDisk;
use chronik_state::ids::BrokerId;

use super::notes::Notes;

/// A few wrong starts in a row do not displace the real directory.
const NOTED_MAX: usize = 4;

/// The configuration file of a node, and the `data_dir` of this start. A look at any of its directories may hang.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) file: PathBuf,
    pub(super) data_dir: PathBuf,
    /// Several nodes with IDs of their own may share a file.
    pub(super) chosen_id: Option<BrokerId>,
    pub(super) notes: Notes,
}

/// A reason to doubt `data_dir`.
pub(super) struct Doubt {
    pub(super) warning: Problem,
    /// The start is not noted, so that the way back to the real directory gets no warning.
    pub(super) is_older_copy: bool,
}

impl Setup {
    /// Returns the warning if `data_dir` has no node while that of an earlier start has, or is an older copy of the last one.
    pub(super) fn examine(&self) -> Option<Doubt> {
        let noted = self.notes.data_dirs_of(&self.file);
        let last = noted.first().filter(|last| **last != self.data_dir)?;
        let (file, data_dir) = (self.file.display(), self.data_dir.display());
        let own = Identity::read_any(&RealDisk, &self.data_dir).ok()?;
        let problem = match &own {
            Some(own) => {
                let is_copy = self.node_in(last)?.directory_id == own.directory_id;
                (is_copy && changed_s(last)? > changed_s(&self.data_dir)?).then_some(())?;
                Problem::warning(
                    Code::Disk,
                    format!("{} has a later state of this node than {data_dir}", last.display()),
                )
                .why(format!(
                    "the last start with {file} has used that directory, and its later records may be missing here"
                ))
            }
            None => {
                let others = noted.iter().filter(|path| self.node_in(path).is_some());
                let others = Vec::from_iter(others.map(|path| path.display().to_string()));
                others.first()?;
                Problem::warning(Code::Disk, format!("the node begins anew in {data_dir}"))
                    .why(format!("earlier starts with {file} have left their data in {}", others.join(" and in ")))
            }
        };
        let warning = problem.fix(format!(
            "unless that is meant, stop the node, set `data_dir` back, and take {data_dir} out of `data_dirs`. Keep that directory, \
             which gets the records that clients write until then (docs/operate/disks.md)"
        ));
        Some(Doubt { warning, is_older_copy: own.is_some() })
    }

    /// Notes that the node has run in `data_dir`.
    pub(super) fn note(&self) {
        let mut noted = self.notes.data_dirs_of(&self.file);
        if noted.first() != Some(&self.data_dir) {
            noted.retain(|path| *path != self.data_dir);
            noted.insert(0, self.data_dir.clone());
            noted.truncate(NOTED_MAX);
            self.notes.set_data_dirs_of(&self.file, &noted);
        }
    }

    fn node_in(&self, path: &Path) -> Option<Identity> {
        Identity::read_any(&RealDisk, path).ok()?.filter(|node| self.chosen_id.is_none_or(|id| id == node.node_id))
    }
}

/// Returns the time of the last change to a file directly in a directory. Some tools copy only whole seconds.
fn changed_s(directory: &Path) -> Option<i64> {
    let files = fs::read_dir(directory).ok()?.filter_map(|entry| entry.ok()?.metadata().ok());
    files.filter(fs::Metadata::is_file).map(|file| file.mtime()).max()
}
