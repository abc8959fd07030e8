//! The status of a cluster: asks every node, and derives the verdict from their answers.

mod broker_config;
pub mod document;
pub mod examine;
pub mod gather;
mod links;
pub mod moving;
pub mod open_ports;
pub mod speaker;
pub mod versions;
