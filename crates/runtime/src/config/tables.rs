//! The settings of `[tables]`.

use std::fmt;
use std::path::{Path, PathBuf};

use chronik_tier::{Location, StoreConfig};

/// The place of the Iceberg tables, and the resources of their writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablesConfig {
    /// `None` on one of several nodes without `tables.url` and `tier.url`.
    pub store: Option<StoreConfig>,
    pub place: TablesPlace,
    /// Replaces the share of the node's budget.
    pub memory_bytes: Option<u64>,
    /// The tables that are written at the same time.
    pub threads: usize,
    /// The writer merges files, expires snapshots and deletes unused files.
    pub upkeep: bool,
    pub snapshot_retention_ms: i64,
    /// `None` for the built-in catalog.
    pub catalog: Option<CatalogConfig>,
}

/// The origin of the location of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TablesPlace {
    /// `tables.url`
    Configured,
    /// `tables/` below `tier.url`.
    Tier,
    /// `tables/` in the data directory.
    DataDirectory,
}

/// An external REST catalog. `Debug` shows no secret.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct CatalogConfig {
    pub url: String,
    pub warehouse: Option<String>,
    pub namespace: String,
    pub token: Option<String>,
    pub client_id: Option<String>,
    pub client_secret: Option<String>,
    pub oauth_url: Option<String>,
    pub scope: Option<String>,
}

impl TablesConfig {
    /// The message for a node without a store.
    pub const NO_STORE: &str = "tables of several nodes need a store that all of them share. Set `url` in [tables] or in [tier] on each node, and restart it";

    /// Returns whether a file of a table lies outside the store of this node.
    pub fn is_elsewhere(&self, url: &str) -> bool {
        // The URL of a store in Azure may omit the account.
        let spelled = |location| match location {
            Location::Azure { container, prefix, .. } => {
                Location::Azure { account: None, container, prefix }.to_string()
            }
            location => location.to_string(),
        };
        let own =
            self.store.as_ref().map(|store| format!("{}/", spelled(store.location.clone()).trim_end_matches('/')));
        own.zip(url.parse().ok()).is_some_and(|(own, file)| !spelled(file).starts_with(&own))
    }

    /// See [`StoreConfig::depends_on`]. `url` is any value that `tables.url` has had. It blocks.
    pub fn place_on_disk(url: &str, directory: &Path, staying: &Path) -> Option<PathBuf> {
        StoreConfig::new(url.parse().ok()?).depends_on(directory, staying).map(Path::to_path_buf)
    }
}

impl Default for TablesConfig {
    fn default() -> Self {
        TablesConfig {
            store: None,
            place: TablesPlace::Configured,
            memory_bytes: None,
            threads: 1,
            upkeep: true,
            snapshot_retention_ms: 6 * 3_600_000,
            catalog: None,
        }
    }
}

impl fmt::Debug for CatalogConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("CatalogConfig").field("url", &self.url).finish_non_exhaustive()
    }
}
