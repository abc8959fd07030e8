//! The gRPC connections between the nodes of a cluster.

pub(crate) mod links;
pub(crate) mod service;
mod snapshots;
pub(crate) mod transport;
