//! Tests that need all layers of a node.

mod directory;
mod lags;
mod observe;
mod replication;
