//! The status of a cluster: asks every node, and derives the verdict from their answers.

pub mod document;
pub mod examine;
pub mod gather;
pub mod moving;
pub mod open_ports;
pub mod speaker;
mod tier_failure;
pub mod versions;
