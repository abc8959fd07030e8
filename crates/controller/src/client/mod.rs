//! Requests of this node to other nodes.

pub(crate) mod client_port;
pub(crate) mod forward;
