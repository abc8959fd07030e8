//! The keys that secure the ports for nodes and for HTTP.

use super::{Key, Kind, key};

pub(crate) const CLUSTER_SECRET_FILE: Key = Key {
    kind: Kind::Path,
    unset: "connections between nodes are plain",
    about: "File with the secret that the nodes prove to each other, inside TLS with the files of `[tls]`. During a \
            rotation it has one secret per line. The node reads it again when it changes.",
    ..key("security", "cluster_secret_file")
};
pub(crate) const BETWEEN_NODES: Key = Key {
    kind: Kind::Choice(&["plain", "accept", "connect", "require"]),
    unset: "`require` with a `cluster_secret_file`, else `plain`",
    about: "The steps that secure the connections between running nodes. `accept` also accepts secured connections, \
            `connect` makes only secured ones, and `require` refuses plain ones.",
    ..key("security", "between_nodes")
};
pub(crate) const HTTP_TLS: Key = Key {
    unset: "on beyond loopback, if the node has a certificate and HTTP authenticates or clients must use TLS",
    about: "Whether the HTTP ports demand TLS.",
    ..key("http", "tls")
};
pub(crate) const HTTP_AUTHENTICATION: Key = Key {
    unset: "on beyond loopback, if clients must authenticate",
    about: "Whether metrics and cluster status demand the credentials of a Kafka client and, with ACLs, \
            Describe on the cluster.",
    ..key("http", "authentication")
};
pub(crate) const OPEN_PROBES: Key = Key {
    default: Some("true"),
    about: "Whether `/livez` and `/readyz` are served without TLS and credentials.",
    ..key("http", "open_probes")
};
