//! The settings that the node gives its registry.

use chronik_schema::Level;

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The level of subjects for which no client has set one.
    pub default_level: Level,
    /// For `/v1/metadata/id`.
    pub cluster_id: String,
    /// For `/v1/metadata/version`.
    pub server_version: String,
}
