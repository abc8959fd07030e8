//! Keeps the metadata, and talks to the other nodes about it.
//!
//! [`metadata::Metadata`] holds the metadata log and its image. [`client::ClusterClient`] sends requests to other nodes, and the
//! thread of [`control`] serves theirs. This crate knows no partition and no client connection: it reaches the layers above it
//! through [`metadata::MetadataPublisher`] and the traits of [`handlers`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `dns`, `endpoints`, `messages`, `versions`, `waiting`
//! - `cluster`, `handlers`
//! - `metadata`, `rpc`
//! - `bootstrap`, `disk_watch`, `recover`, `testing`
//! - `control`
//! - `client`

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
#[cfg(any(test, feature = "harness"))]
pub(crate) mod testing;
pub(crate) mod versions;
mod waiting;
