//! The settings that a new node takes over from the node that `cluster add-node` asks.

use super::schema::{self, KEYS, Key};
use super::settings::{Origin, Settings};

/// Tables whose keys should be the same on all nodes.
const TABLES: [&str; 6] = ["raft", "replication", "cluster", "cluster.discovery", "tier", schema::KAFKA];
/// Such keys in other tables. The rest of `[storage]` depends on the machine's disk.
const SINGLE_KEYS: [&Key; 4] =
    [&schema::REPLICATION_FACTOR, &schema::MIN_INSYNC_REPLICAS, &schema::SYNC, &schema::SYNC_INTERVAL];

/// Returns the shared keys that are set explicitly, as dotted TOML lines for the top of a file.
pub(super) fn as_toml(settings: &Settings) -> String {
    let mut lines = String::new();
    for key in KEYS {
        let entry = settings.entry(key);
        if let Some(value) = entry.value.as_ref().filter(|_| entry.origin != Origin::Default && is_shared(key)) {
            lines += &format!("{} = {}\n", key.toml_path(), value.as_toml());
        }
    }
    lines
}

fn is_shared(key: &Key) -> bool {
    TABLES.contains(&key.table) || SINGLE_KEYS.iter().any(|shared| shared.path() == key.path())
}
