//! The links from which a cluster copies topics.

use std::path::PathBuf;
use std::time::Duration;

use chronik_state::link::Selection;

/// One table of `[cluster.datacenters.links]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkConfig {
    /// The name of the remote site.
    pub name: String,
    /// `host:port` of the source's brokers.
    pub bootstrap: Vec<String>,
    /// The file with Kafka's client properties, for TLS and SASL.
    pub client_config: Option<PathBuf>,
    pub selection: Selection,
    pub has_groups: bool,
    pub has_acls: bool,
    pub has_quotas: bool,
    /// The rate at which one node fetches from the source.
    pub throttle_bytes_per_second: Option<u64>,
    /// The time between two rounds for topics, configs, group offsets, ACLs and quotas.
    pub sync_interval: Duration,
}
