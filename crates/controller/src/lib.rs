//! Keeps the metadata, and talks to the other nodes about it.

pub(crate) mod cluster;
pub(crate) mod dns;
pub(crate) mod metadata;
pub(crate) mod recover;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod versions;
