//! `chronik.search.enable`: the topic config that makes each replica build a search index.

use alloc::format;

use crate::metadata::configs::ConfigMap;
use crate::metadata::{Controller, MetadataError, Topic};

/// The name of the topic config.
pub const SEARCH_CONFIG: &str = "chronik.search.enable";

impl Topic {
    /// Returns whether its replicas keep a search index.
    pub fn has_search_index(&self) -> bool {
        self.configs.get(SEARCH_CONFIG).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }
}

impl Controller {
    /// Checks the new `configs` of a topic against the level.
    pub(super) fn check_search_config(&self, configs: &ConfigMap) -> Result<(), MetadataError> {
        if self.image.is_level_8() || !configs.contains_key(SEARCH_CONFIG) {
            return Ok(());
        }
        Err(MetadataError::InvalidConfig(format!(
            "{SEARCH_CONFIG} needs chronik.version 8, and the cluster is at {}. Upgrade all nodes, then run: \
             chronik-server cluster upgrade",
            self.image.chronik_version()
        )))
    }
}
