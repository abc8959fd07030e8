//! The handlers of the Kafka APIs: one folder per family, and in it one file per API, which opens with its contract.
//!
//! A family's `mod.rs` has its context: the handles to the parts that its handlers use. A handler receives no other
//! context. Families do not import each other; they share `common`. `table` says which family serves an API.

pub mod cluster;
pub(crate) mod common;
pub mod configs;
pub mod consume;
pub mod groups;
pub mod partitions;
pub mod produce;
pub mod security;
pub mod share;
pub mod table;
pub mod topics;
pub mod transactions;

#[cfg(test)]
mod tests;
