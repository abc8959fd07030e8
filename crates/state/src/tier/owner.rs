//! Whether a node may write to the store that it is configured with.

use alloc::string::String;

use super::Catalog;
use crate::metadata::Image;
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
    #[error(
        "this is not the store that has the cluster's segments: give all nodes the same [tier] url. If you have merged several stores, delete the object `owner`, and write it as the status then says"
    )]
    OtherStore,
    #[error(
        "a recovered cluster or a promoted follower has taken over the segments. If it replaces this cluster, stop this \
         node. If it was a drill, stop that one, and lower the epoch in the store's object `owner` by one"
    )]
    Superseded,
    #[error(
        "the store has no heartbeat of another running node. So the nodes do not share it, unless the others \
         are older than version 0.20.3: give all nodes the same [tier] url, and a directory as one shared file system with all their objects"
    )]
    NotShared,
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

/// The cluster that has an epoch above 0. Two recoveries or promotions from one cluster get the same epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    pub epoch: u32,
    /// A recovery chooses a new one.
    pub cluster_id: String,
    /// The directory ID of the promoted follower; 0 in a cluster that elects its leaders.
    pub leader: u128,
}

impl Successor {
    /// Returns `None` for the first owner.
    pub fn of(image: &Image) -> Option<Successor> {
        let epoch = Some(image.tier().root()?.owner_epoch).filter(|epoch| *epoch > 0)?;
        let leader = image.succession().last().copied().map_or(0, u128::from_be_bytes);
        Some(Successor { epoch, cluster_id: image.cluster_id()?.into(), leader })
    }

    /// Returns whether `found` is another cluster with this epoch. A promoted follower stays the same when it grows into a cluster.
    pub fn has_rival(&self, found: &Successor) -> bool {
        found.epoch == self.epoch
            && (found.cluster_id != self.cluster_id || (self.leader != 0 && found.leader != self.leader))
    }
}
