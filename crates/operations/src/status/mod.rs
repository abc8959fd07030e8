//! The status of a cluster: asks every node, and derives the verdict from their answers.

pub mod backup;
mod broker_config;
pub mod directories;
pub mod document;
pub mod examine;
pub mod gather;
pub mod links;
pub mod moving;
pub mod open_ports;
pub mod speaker;
pub mod versions;

/// A node to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its number, where the configuration says it.
    pub id: Option<i32>,
    /// `host:port` for clients.
    pub address: String,
}
