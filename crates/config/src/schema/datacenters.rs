//! The keys of a cluster that spans several sites, or has links to other sites.

use super::{GIB, Key, Kind, MIB, cluster_key};

pub(crate) const TABLE: &str = "cluster.datacenters";

pub(crate) const LOCAL: Key = Key {
    kind: Kind::Text,
    unset: "the cluster has no sites",
    about: "The [site](sites.md) of this node: up to 63 letters, digits, `-`, `_` and `.`. With `sync`, a consumer \
            with this `client.rack` reads in this site.",
    ..cluster_key(TABLE, "local")
};
pub(crate) const REMOTES: Key = Key {
    kind: Kind::Names,
    unset: "`local` requires it",
    about: "The other sites: at least two with `sync`, at least one with `async`. Together with `local`, all \
            nodes list the same sites.",
    ..cluster_key(TABLE, "remotes")
};
pub(crate) const REPLICATION_MODE: Key = Key {
    kind: Kind::Choice(&["sync", "async"]),
    unset: "`local` requires it",
    about: "With `sync`, the nodes of all sites are one cluster, every commit is in two sites, and `chronik.commit` \
            defaults to `quorum`. With `async`, each site has its own cluster or single node, and \
            [links](links.md) copy topics between them.",
    ..cluster_key(TABLE, "replication_mode")
};
pub(crate) const WINDOW: Key = Key {
    kind: Kind::Bytes { min: MIB, max: GIB },
    unset: "`4MiB`, and `48MiB` for a follower in another site",
    about: "Records of one partition that a leader sends to a follower before the follower confirms them. A partition \
            replicates at most this much per round trip.",
    ..cluster_key("replication", "window")
};
