//! The parts of a start that only a node without its own entry of `[[peers]]` has: it gets its ID from its cluster, and
//! stores its addresses.

use std::io::{self, IoSlice};

use chronik_log::Identity;
use chronik_log::disk::{Disk, OpenMode};
use chronik_runtime::config::Config;
use chronik_runtime::config::discovery::{ADDRESSES_FILE, HOST_FILE, OwnEntry};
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

/// Stores the addresses that the settings of a member lack, for a start at which they cannot be found. A full disk must not prevent
/// this start, so a failure is only logged.
pub(crate) fn store_addresses(disk: &dyn Disk, config: &Config) {
    let Some(cluster) = &config.cluster else { return };
    let Some(own) = cluster.peers.iter().find(|peer| peer.id == config.node_id) else { return };
    let (name, text) = match cluster.own_entry {
        OwnEntry::Configured if cluster.discovery.is_none() => {
            // The entry may have moved a node that was added. Usually the file does not exist.
            let _ = disk.remove(&config.data_dir.join(ADDRESSES_FILE));
            return;
        }
        OwnEntry::Added => (ADDRESSES_FILE, format!("{}\n{}\n{}\n", own.kafka, own.wal, own.raft)),
        _ => (HOST_FILE, format!("{}\n", own.raft.host)),
    };
    let path = config.data_dir.join(name);
    let write = || -> io::Result<()> {
        let temporary = path.with_extension("tmp");
        let file = disk.open(&temporary, OpenMode::Write)?;
        file.set_length(0)?;
        file.write_at(&[IoSlice::new(text.as_bytes())], 0)?;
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
