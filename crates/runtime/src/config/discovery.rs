//! The settings of a cluster whose nodes find each other without `[[peers]]`.

use chronik_discovery::{Product, RegistryConfig};

use super::{Dns, HostPort};

/// The file in the data directory with the host that a member has advertised to other nodes.
pub const HOST_FILE: &str = "advertised-host";
/// The file in the data directory with the `kafka`, `wal` and `raft` addresses of an [added](OwnEntry::Added) node, one a line.
pub const ADDRESSES_FILE: &str = "added-addresses";

/// The source of a node's own entry in its list of peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnEntry {
    /// The settings.
    Configured,
    /// The settings, except for the host, which the node has detected.
    Detected,
    /// The cluster, to which `add-node` has added the node. Such a node never creates a cluster.
    Added,
}

/// The settings of `[cluster.discovery]` for a node without `[[peers]]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovery {
    pub seeds: Seeds,
    /// New nodes may join although connections between nodes need no cluster secret.
    pub is_insecure: bool,
}

/// The source of other nodes' `raft` addresses. `expect` is the number of founders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seeds {
    /// The founders, or some members.
    Join(Vec<HostPort>),
    /// The pods of a StatefulSet.
    Dns { dns: Dns, expect: usize },
    /// Consul or etcd.
    Registry { config: RegistryConfig, expect: usize },
}

impl std::fmt::Display for Seeds {
    /// Writes the settings that define the founders. Founders compare this text, so it must not change between versions.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Seeds::Join(addresses) => {
                let addresses: Vec<_> = addresses.iter().map(|address| address.to_string().to_lowercase()).collect();
                write!(f, "join = {addresses:?}")
            }
            Seeds::Dns { dns, expect } => {
                write!(f, "dns_service = {:?}, expect = {expect}", dns.service.trim_end_matches('.').to_lowercase())
            }
            Seeds::Registry { config, expect } => match &config.product {
                Product::Consul { service, .. } => write!(f, "service = {service:?}, expect = {expect}"),
                Product::Etcd { prefix, .. } => write!(f, "prefix = {prefix:?}, expect = {expect}"),
            },
        }
    }
}

impl HostPort {
    /// Parses the form that `Display` writes. Returns none for port 0, and for a host that is no name or IP address.
    pub fn parse(text: &str) -> Option<HostPort> {
        let (host, port) = text.rsplit_once(':')?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_host = (1..=253).contains(&host.len())
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:%".contains(&byte));
        Some(HostPort { host: host.to_owned(), port: port.parse().ok().filter(|port| *port > 0 && is_host)? })
    }
}
