//! Warns if a configuration file has left the data of its node behind, as when `data_dirs` lists only a new disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem};
use chronik_log::Identity;
use chronik_log::directories::has_label;
use chronik_log::disk::RealDisk;
use chronik_state::ids::BrokerId;

use super::notes::Notes;

/// Beyond so many directories, a further one takes the place of the newest. So wrong starts do not displace the real one.
const NOTED_MAX: usize = 8;

/// The configuration file of a node, and the `data_dir` of this start. A look at any of its directories may hang.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) file: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) data_dirs: Vec<PathBuf>,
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
    /// Returns the warning if `data_dir` has no node while that of an earlier start has, is an older copy of the last one,
    /// or has a node that began after the last one's. The way back to an earlier node gets none.
    pub(super) fn examine(&self) -> Option<Doubt> {
        let noted = self.notes.data_dirs_of(&self.file);
        let (last, noted) = noted.split_first().filter(|(last, _)| **last != self.data_dir)?;
        let (file, data_dir) = (self.file.display(), self.data_dir.display());
        let own = Identity::read_any(&RealDisk, &self.data_dir).ok()?;
        let both = own.as_ref().zip(self.node_in(last));
        let is_copy = both.as_ref().map(|(own, other)| own.directory_id == other.directory_id);
        let problem = match &own {
            Some(_) if !is_copy? => {
                let position = |path: &Path| noted.iter().position(|known| known == path);
                let is_sibling =
                    both.is_some_and(|(own, other)| own.cluster_id == other.cluster_id && own.node_id != other.node_id);
                (position(&self.data_dir)? > position(last)? && !is_sibling).then_some(())?;
                Problem::warning(Code::Disk, format!("{data_dir} has another node than {}", last.display()))
                    .why(format!("the last start with {file} has used that directory, and its data are missing here"))
            }
            Some(_) => {
                (changed_s(last)? > changed_s(&self.data_dir)?).then_some(())?;
                Problem::warning(
                    Code::Disk,
                    format!("{} has a later state of this node than {data_dir}", last.display()),
                )
                .why(format!(
                    "the last start with {file} has used that directory, and its later records may be missing here"
                ))
            }
            // The start is refused, and says why.
            None if self.data_dirs.iter().chain([&self.data_dir]).any(|path| has_label(&RealDisk, path)) => {
                return None;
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
        Some(Doubt { warning, is_older_copy: is_copy == Some(true) })
    }

    /// Notes that the node has run in `data_dir`.
    pub(super) fn note(&self) {
        let noted = self.notes.data_dirs_of(&self.file);
        if noted.first() != Some(&self.data_dir) {
            let mut known = Vec::from_iter(noted.into_iter().skip(1));
            if !known.contains(&self.data_dir) {
                known.retain(|path| path.exists());
                known.truncate(NOTED_MAX - 1);
                known.push(self.data_dir.clone());
            }
            known.insert(0, self.data_dir.clone());
            self.notes.set_data_dirs_of(&self.file, &known);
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
