//! The keys of `[cluster.discovery]` for a cluster without `[[peers]]`.

use super::{Key, Kind, NO_UNIT, cluster_key};

const TABLE: &str = "cluster.discovery";

pub(crate) const JOIN: Key = Key {
    kind: Kind::Addresses,
    unset: "`mode = \"join\"` requires it",
    about: "The `raft` addresses of the founders of the cluster, in the same order on all of them. A later node needs the \
            address of any one member.",
    ..cluster_key(TABLE, "join")
};
pub(crate) const EXPECT: Key = Key {
    kind: Kind::Integer { min: 2, max: 99, unit: NO_UNIT },
    unset: "the modes `consul` and `etcd` require it, and `dns` without a peers list",
    about: "Number of nodes that create the cluster. It does not limit the nodes that join later.",
    ..cluster_key(TABLE, "expect")
};
pub(crate) const INSECURE: Key = Key {
    default: Some("false"),
    about: "Whether this member admits new nodes although it does not require the cluster secret. Any program that \
            reaches its `raft` port can then join, and receives records.",
    ..cluster_key(TABLE, "insecure")
};
pub(crate) const URL: Key = Key {
    kind: Kind::Text,
    unset: "the modes `consul` and `etcd` require it",
    about: "URL of the Consul agent or of etcd. Several URLs, separated by commas, are tried in turn.",
    ..cluster_key(TABLE, "url")
};
pub(crate) const CA_FILE: Key = Key {
    kind: Kind::Path,
    unset: "the authorities of the system",
    about: "PEM file with the authorities that sign the certificate of an `https` registry.",
    ..cluster_key(TABLE, "ca_file")
};
pub(crate) const CERT_FILE: Key = Key {
    kind: Kind::Path,
    unset: "the node shows no client certificate",
    about: "PEM file with the client certificate for an `https` registry.",
    ..cluster_key(TABLE, "cert_file")
};
pub(crate) const KEY_FILE: Key = Key {
    kind: Kind::Path,
    unset: "the key is in `cert_file`",
    about: "PEM file with the unencrypted private key of that certificate.",
    ..cluster_key(TABLE, "key_file")
};
pub(crate) const SERVICE: Key = Key {
    kind: Kind::Text,
    unset: "`mode = \"consul\"` requires it",
    about: "Name of the nodes' service in Consul. Each cluster needs its own.",
    ..cluster_key(TABLE, "service")
};
pub(crate) const TOKEN_FILE: Key = Key {
    kind: Kind::Path,
    unset: "requests to Consul have no token",
    about: "File with the ACL token for Consul. The node reads it for each request.",
    ..cluster_key(TABLE, "token_file")
};
pub(crate) const PREFIX: Key = Key {
    kind: Kind::Text,
    unset: "`mode = \"etcd\"` requires it",
    about: "Prefix of the cluster's keys in etcd. Each cluster needs its own.",
    ..cluster_key(TABLE, "prefix")
};
pub(crate) const USER: Key = Key {
    kind: Kind::Text,
    unset: "the node does not log in to etcd",
    about: "User for etcd.",
    ..cluster_key(TABLE, "user")
};
pub(crate) const PASSWORD_FILE: Key = Key {
    kind: Kind::Path,
    unset: "`user` requires it",
    about: "File with the password of `user`. The node reads it for each login.",
    ..cluster_key(TABLE, "password_file")
};
