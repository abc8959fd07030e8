//! Calls Consul and etcd over HTTP: registers a node, lists the nodes, and writes the founders of a cluster once.
//!
//! A [`Registry`] decides nothing, and repeats no call: its caller works in rounds.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `claim`, `config`
//! - `http`
//! - `consul`, `etcd`
//! - `registry`

mod claim;
mod config;
mod consul;
mod etcd;
mod http;
mod registry;

pub use claim::{Claim, ClaimedFounder};
pub use config::{Product, RegistryConfig, check_url, host_of};
pub use http::RegistryError;
pub use registry::Registry;
