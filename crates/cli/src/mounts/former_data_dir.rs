//! Warns if a configuration file has left the `data_dir` of its node behind, as when `data_dirs` lists only a new disk.

use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem};
use chronik_log::Identity;
use chronik_log::disk::RealDisk;
use chronik_state::ids::BrokerId;

use super::is_empty;
use super::notes::Notes;

/// The configuration file of a node, and the `data_dir` of this start.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) file: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) node_id: BrokerId,
}

impl Setup {
    /// Returns the warning if `data_dir` is empty, and that of the last start still has the node. Either disk may hang.
    pub(super) fn examine(&self, notes: &Notes) -> Option<Problem> {
        let former = notes.data_dir_of(&self.file).filter(|former| *former != self.data_dir)?;
        // Several nodes may share a file.
        let has_node =
            |path: &Path| matches!(Identity::read_any(&RealDisk, path), Ok(Some(node)) if node.node_id == self.node_id);
        (is_empty(&self.data_dir) && has_node(&former)).then(|| {
            let (file, data_dir, former) = (self.file.display(), self.data_dir.display(), former.display());
            Problem::warning(Code::Disk, format!("the node begins anew in {data_dir}, and its data lie in {former}"))
                .why(format!("the last start with {file} had that `data_dir`, and this one has none of its topics"))
                .fix(format!(
                    "unless that is meant, stop the node, empty {data_dir}, and set `data_dir` to {former}. To add a disk, list \
                     both directories in `data_dirs` (docs/operate/disks.md)"
                ))
        })
    }
}
