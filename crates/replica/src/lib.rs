//! Appends to, reads, replicates, cleans, repairs and tiers this node's partitions.

pub(crate) mod cleaner;
pub(crate) mod compact;
pub(crate) mod partition;
pub(crate) mod repair;
pub(crate) mod replication;
pub(crate) mod roles;
pub(crate) mod tier;
pub(crate) mod upkeep;
