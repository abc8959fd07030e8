//! Keeps the cluster's metadata on a node: forms the cluster, commits changes, and exchanges them with other nodes.
//!
//! [`metadata::Metadata`] holds the metadata log and its image. [`client::ClusterClient`] sends requests to other nodes, and the
//! thread of [`control`] serves theirs. This crate knows no partition and no client connection: it reaches the layers above it
//! through [`metadata::MetadataPublisher`] and the traits of [`handlers`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `disk_probes`, `dns`, `endpoints`, `messages`, `versions`, `waiting`
//! - `cluster`, `handlers`
//! - `metadata`, `rpc`
//! - `bootstrap`, `disk_watch`, `recover`, `testing`
//! - `control`
//! - `client`

pub mod bootstrap;
pub mod client;
pub mod cluster;
pub mod control;
mod disk_probes;
pub mod disk_watch;
pub mod dns;
pub mod endpoints;
pub mod handlers;
pub mod messages;
pub mod metadata;
pub mod recover;
mod rpc;
#[cfg(any(test, feature = "harness"))]
pub mod testing;
pub mod versions;
mod waiting;
