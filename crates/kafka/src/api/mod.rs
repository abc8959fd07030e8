//! One file per Kafka API: decode, ask, encode. Each opens with its contract.

pub(crate) mod cluster;
pub(crate) mod common;
pub(crate) mod configs;
pub(crate) mod consume;
pub(crate) mod groups;
pub(crate) mod partitions;
pub(crate) mod produce;
pub(crate) mod security;
pub(crate) mod share;
pub mod table;
pub(crate) mod topics;
pub(crate) mod transactions;

#[cfg(test)]
mod tests;
