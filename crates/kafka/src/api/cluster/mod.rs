//! The APIs about the cluster as a whole: its nodes, quorum, versions and features, and client telemetry.

pub(crate) mod api_versions;
pub(crate) mod describe_cluster;
pub(crate) mod describe_quorum;
mod hidden_topics;
pub(crate) mod telemetry;
pub(crate) mod unregister_broker;
pub(crate) mod update_features;
