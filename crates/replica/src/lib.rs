//! Appends to, reads, replicates, cleans, repairs and tiers this node's partitions.
//!
//! The metadata says which replicas this node has. This crate knows no client connection, request handler or coordinator.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `tier_cache`
//! - `partition`
//! - `cleaner`, `tier`
//! - `replication`, `upkeep`
//! - `repair`, `roles`
//! - `testing`

pub mod cleaner;
pub mod partition;
pub mod repair;
pub mod replication;
pub mod roles;
#[cfg(any(test, feature = "harness"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod tier;
pub mod tier_cache;
pub mod upkeep;
