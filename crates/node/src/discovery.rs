//! The parts of a start that only a node without `[[peers]]` has: it gets its ID from its cluster, and stores its host.

use std::io::{self, IoSlice};

use chronik_log::Identity;
use chronik_log::disk::{Disk, OpenMode};
use chronik_runtime::config::Config;
use chronik_runtime::config::discovery::HOST_FILE;
use chronik_state::discovery::UNNUMBERED;
use chronik_state::ids::BrokerId;
use tracing::warn;

/// Returns whether the node finds its cluster without `[[peers]]`.
pub(crate) fn discovers(config: &Config) -> bool {
    config.cluster.as_ref().is_some_and(|cluster| cluster.discovery.is_some())
}

/// Sets the ID that the node starts with: the configured one, that of its directory, or none yet.
pub(crate) fn choose_node_id(config: &mut Config, found: Option<&Identity>) {
    let stored = found.map_or(UNNUMBERED, |found| found.node_id);
    set_node_id(config, if config.node_id_is_chosen { config.node_id } else { stored });
}

/// Sets the ID of the node, and of its own entry in `peers`.
pub(crate) fn set_node_id(config: &mut Config, node_id: BrokerId) {
    config.node_id = node_id;
    config.cluster.iter_mut().flat_map(|cluster| &mut cluster.peers).for_each(|own| own.id = node_id);
}

/// Stores the host that a member advertises, for a start at which it cannot be detected. A full disk must not prevent
/// this start, so a failure is only logged.
pub(crate) fn store_host(disk: &dyn Disk, config: &Config) {
    let Some(own) = config.cluster.as_ref().and_then(|cluster| cluster.peers.first()) else { return };
    let path = config.data_dir.join(HOST_FILE);
    let write = || -> io::Result<()> {
        let temporary = path.with_extension("tmp");
        let file = disk.open(&temporary, OpenMode::Write)?;
        file.set_length(0)?;
        file.write_at(&[IoSlice::new(format!("{}\n", own.raft.host).as_bytes())], 0)?;
        file.sync()?;
        disk.rename(&temporary, &path)?;
        disk.sync_directory(&config.data_dir)
    };
    if let Err(error) = write() {
        warn!(
            "{} cannot be written, so the next start has to detect the address of this node: {error}",
            path.display()
        );
    }
}
