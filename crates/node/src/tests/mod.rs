//! Tests that need all layers of a node.

mod replication;
