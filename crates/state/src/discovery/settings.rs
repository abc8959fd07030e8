//! Compares the discovery settings of two nodes, in the text that they send each other.

/// The settings of a node that has `[[peers]]`.
pub const PEERS: &str = "[[peers]]";

/// Returns whether both have the same list, DNS name, service or prefix. `expect` matters only to founders.
pub(super) fn have_same_source(own: &str, other: &str) -> bool {
    own.split(", expect = ").next() == other.split(", expect = ").next()
}

/// Returns whether a member with another source may still belong to the cluster that `own` describes: it has not changed
/// from `[[peers]]` yet, or it has joined through nodes of this list.
pub(super) fn may_share_cluster(own: &str, other: &str) -> bool {
    other == PEERS
        || joined(other)
            .zip(joined(own))
            .is_some_and(|(mut other, own)| other.all(|address| own.clone().any(|listed| listed == address)))
}

/// Returns the addresses of `join`; none for another mode.
fn joined(settings: &str) -> Option<impl Iterator<Item = &str> + Clone> {
    Some(settings.strip_prefix("join = ")?.split('"').skip(1).step_by(2))
}
