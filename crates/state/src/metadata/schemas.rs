//! The topic of the schema registry, and the config that makes a topic demand schemas (ADR 0054). Both need level 8.

use alloc::format;
use alloc::string::String;

use crate::metadata::configs::ConfigMap;
use crate::metadata::{Controller, Image, MetadataError, Topic, topic_name};

/// Stores the subjects, versions and ids of the schema registry, in one partition.
pub const SCHEMAS_TOPIC: &str = "__schemas";
/// Marks [`SCHEMAS_TOPIC`]. A topic that had that name before level 8 lacks the mark, and stays an ordinary topic.
pub const REGISTRY_CONFIG: &str = "chronik.schema.registry";
/// Names the parts of a record that need the id of a schema.
pub const VALIDATE_CONFIG: &str = "chronik.schema.validate";

/// The configs of [`SCHEMAS_TOPIC`] that cannot change, because another value could lose a schema.
pub const FIXED_CONFIGS: [(&str, &str); 5] = [
    (REGISTRY_CONFIG, "true"),
    ("chronik.sync", "commit"),
    ("cleanup.policy", "compact"),
    // A century: a node that is behind never misses a tombstone.
    ("delete.retention.ms", "3153600000000"),
    ("unclean.leader.election.enable", "false"),
];

impl Topic {
    /// Returns whether this is the topic of the schema registry.
    pub fn stores_schemas(&self) -> bool {
        self.configs.contains_key(REGISTRY_CONFIG)
    }

    /// Returns whether only the nodes write this topic.
    pub fn is_internal(&self) -> bool {
        topic_name::is_internal(&self.name) || self.stores_schemas()
    }
}

impl Controller {
    /// Checks the new `configs` of a topic that exists, or that is being created with `partitions`.
    pub(super) fn check_schema_configs(
        &self,
        name: &str,
        partitions: usize,
        configs: &ConfigMap,
    ) -> Result<(), MetadataError> {
        objection(&self.image, name, partitions, configs).map_or(Ok(()), |text| Err(MetadataError::InvalidConfig(text)))
    }
}

/// Returns the steps before a downgrade below level 8, if there are any.
pub(super) fn needs_level_8(image: &Image) -> Option<&'static str> {
    if image.topic(SCHEMAS_TOPIC).is_some_and(|topic| topic.stores_schemas()) {
        return Some("The schema registry needs level 8. Back up its topic __schemas, and delete it first.");
    }
    let validates = image.topics().any(|topic| topic.configs.contains_key(VALIDATE_CONFIG));
    validates.then_some("Validation needs level 8. Delete chronik.schema.validate from the topics first.")
}

fn objection(image: &Image, name: &str, partitions: usize, configs: &ConfigMap) -> Option<String> {
    if !image.is_level_8() {
        let config = [REGISTRY_CONFIG, VALIDATE_CONFIG].into_iter().find(|config| configs.contains_key(*config))?;
        return Some(format!(
            "{config} needs chronik.version 8, and the cluster is at {}. Upgrade all nodes, then run: chronik-server \
             cluster upgrade",
            image.chronik_version()
        ));
    }
    let (existing, is_marked) = (image.topic(name), configs.contains_key(REGISTRY_CONFIG));
    if !existing.map_or(name == SCHEMAS_TOPIC, |topic| topic.stores_schemas()) {
        return is_marked
            .then(|| format!("Only the schema registry sets {REGISTRY_CONFIG}, when it creates {SCHEMAS_TOPIC}."));
    }
    if existing.is_none() && (!is_marked || partitions != 1) {
        return Some(format!("The name {SCHEMAS_TOPIC} is reserved for the schema registry. Choose another name."));
    }
    let is_changed = |(config, value): &(&str, &str)| configs.get(*config).map(String::as_str) != Some(*value);
    let (config, value) = FIXED_CONFIGS.into_iter().find(is_changed)?;
    Some(format!("{SCHEMAS_TOPIC} must keep {config}={value}, or the schema registry could lose schemas."))
}
