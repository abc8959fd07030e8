//! Keeps the metadata, and talks to the other nodes about it.

pub(crate) mod bootstrap;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod control;
pub(crate) mod disk_watch;
pub(crate) mod dns;
pub(crate) mod endpoints;
pub(crate) mod handlers;
pub(crate) mod messages;
pub(crate) mod metadata;
pub(crate) mod recover;
mod rpc;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod versions;
mod waiting;
