//! The clusters whose topics this one has restored under their names. A later restore from one of them takes each saved user or
//! ACL that this cluster lacks for a deleted one, also after those topics are gone.

use alloc::format;

use super::{LINEAGE_CONFIG, Lineage, RESTORE_CONFIG};
use crate::metadata::Image;
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::{FeatureLevelRecord, Record};

/// Precedes a cluster ID in the name of a feature that clients do not see. Earlier versions store and ignore it.
const PREFIX: &str = "restored.from.";
/// Any client that may create a topic can name a cluster.
const PREDECESSORS_MAX: usize = 64;
const ID_BYTES_MAX: usize = 255;

impl Image {
    /// Returns the IDs of these clusters.
    pub fn predecessors(&self) -> impl Iterator<Item = &str> {
        self.features().keys().filter_map(|name| name.strip_prefix(PREFIX))
    }

    /// Returns the record that notes the origin of a new topic, if that is a further predecessor.
    pub(crate) fn mark_predecessor(&self, topic: &str, configs: &ConfigMap) -> Option<Record> {
        let id = Lineage::parse(configs.get(LINEAGE_CONFIG)?)?.cluster_id;
        let keeps_name = configs.get(RESTORE_CONFIG)?.split(' ').next() == Some(topic);
        let is_new = self.cluster_id() != Some(&id) && self.predecessors().all(|known| known != id);
        (keeps_name && is_new && id.len() <= ID_BYTES_MAX && self.predecessors().count() < PREDECESSORS_MAX)
            .then(|| Record::FeatureLevel(FeatureLevelRecord { name: format!("{PREFIX}{id}"), level: 1 }))
    }
}
