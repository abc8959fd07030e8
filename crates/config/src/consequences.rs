//! Drops the problems that only follow from a setting that could not be read, so that one mistake gives one error.

use chronik_units::suggest::closest;

use crate::problem::{Code, Problem};
use crate::schema::{DISCOVERY_MODE, FOLLOWERS, KEYS, Key, NODE_ID, RECEIVER, REPLICATION_FACTOR, discovery};

/// Stands for all settings that make the node a part of a cluster, including the list of peers.
pub(crate) const LAYOUT: &Key = &DISCOVERY_MODE;

/// Returns the key that an unknown name in `table` was probably meant to set.
pub(crate) fn meant(table: &str, written: &str) -> Option<&'static Key> {
    let keys = || KEYS.iter().copied().filter(|key| key.table == table);
    match closest(written, keys().map(|key| key.name)) {
        Some(name) => keys().find(|key| key.name == name),
        None => closest(written, ["peers", "cluster", "discovery", "mode"].into_iter()).map(|_| LAYOUT),
    }
}

/// Filters the problems from the index `first` on. The errors about the `unread` keys stand before it, so the configuration
/// stays invalid.
pub(crate) fn remove(problems: &mut Vec<Problem>, first: usize, unread: &[&Key]) {
    let later = problems.split_off(first);
    problems.extend(later.into_iter().filter(|problem| !unread.iter().any(|key| follows_from(problem, key))));
}

fn follows_from(problem: &Problem, key: &Key) -> bool {
    let is = |other: &Key| key.path() == other.path();
    let is_named =
        |text: &str| text.contains(&format!("`{}`", key.name)) || text.contains(&format!("`{}`", key.path()));
    let is_layout = is(LAYOUT) || is(&FOLLOWERS) || is(&RECEIVER);
    match problem.code {
        Code::Cluster | Code::Replicas | Code::NodeIdAlone => is_layout,
        Code::InSyncReplicas => is_layout || is(&REPLICATION_FACTOR),
        Code::NodeIdUnknown | Code::NodeNotListed => is(&NODE_ID),
        // Without a place, it is about the detection of this node's address.
        Code::AdvertisedAddress => {
            problem.places.is_empty() && (is(&discovery::JOIN) || is(&discovery::URL) || key.name == "raft")
        }
        Code::Missing | Code::Contradiction | Code::Malformed => is_named(&problem.what) || is_named(&problem.fix),
        _ => false,
    }
}
