//! `chronik.search.enable`: the topic config that makes each replica build a search index.

use alloc::format;

use crate::metadata::configs::{ConfigMap, is_true};
use crate::metadata::{Controller, MetadataError, Topic};

/// The name of the topic config.
pub const SEARCH_CONFIG: &str = "chronik.search.enable";

impl Topic {
    /// Returns whether its replicas keep a search index.
    pub fn has_search_index(&self) -> bool {
        is_true(&self.configs, SEARCH_CONFIG)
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
