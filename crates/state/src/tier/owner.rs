//! Whether a node may write to the store that it is configured with.

use super::Catalog;
use crate::rule::{Rule, upheld};

/// The contents of the object that marks a cluster's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    /// Random. It tells stores apart whatever their URLs are, and moves with a copy of the directory.
    pub store_id: u64,
    /// See [`Root::owner_epoch`](super::Root::owner_epoch).
    pub epoch: u32,
}

/// The node must neither upload nor delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotOwner {
    #[error("this is not the store that has the cluster's segments: give all nodes the same [tier] url")]
    OtherStore,
    #[error(
        "a recovered cluster or a promoted follower has taken over the segments. If it replaces this cluster, stop this \
         node. If it was a drill, stop that one, and lower the epoch in the store's object `owner` by one"
    )]
    Superseded,
}

/// Returns the marker that the store must have before the node writes. `found` is the marker that it has.
pub fn claim(catalog: &Catalog, found: Option<Owner>, random: u64) -> Result<Owner, NotOwner> {
    let (store_id, epoch) = catalog.root().map_or((0, 0), |root| (root.store_id, root.owner_epoch));
    let found = found.unwrap_or(Owner { store_id: random, epoch });
    if found.store_id != store_id && catalog.has_segments() && upheld(Rule::OneStorePerCluster) {
        return Err(NotOwner::OtherStore);
    }
    if found.epoch > epoch && upheld(Rule::SupersededClustersStop) {
        return Err(NotOwner::Superseded);
    }
    Ok(Owner { epoch, ..found })
}
