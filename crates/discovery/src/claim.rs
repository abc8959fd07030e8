//! The value of the key `founders`, which allows one cluster for each name in a registry.

use serde::{Deserialize, Serialize};

/// The founders of a cluster. It is stored as JSON, and never changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// In the order of their numbers. Empty if a member of a running cluster has written the claim.
    pub founders: Vec<ClaimedFounder>,
}

/// A founder in a [`Claim`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimedFounder {
    /// Its `raft` address, as `host:port`.
    pub raft: String,
    /// The ID of its data directory, in Kafka's text form.
    pub directory_id: String,
}
