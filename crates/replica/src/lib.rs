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

pub(crate) mod cleaner;
pub(crate) mod partition;
pub(crate) mod repair;
pub(crate) mod replication;
pub(crate) mod roles;
#[cfg(any(test, feature = "harness"))]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod tier;
pub(crate) mod tier_cache;
pub(crate) mod upkeep;
