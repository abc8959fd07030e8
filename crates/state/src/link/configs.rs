//! The topic configs that a link copies, and the rules for the configs that links set.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{LEVEL, Links, MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG};
use crate::metadata::configs::{ConfigMap, topic_config};
use crate::metadata::record::{Record, config_record};
use crate::metadata::schemas::VALIDATE_CONFIG;
use crate::metadata::{Image, MetadataError, Topic, topic_name};

/// A mirror also gets these from the defaults of the source's brokers: other values would keep, store or refuse other records.
pub const INHERITED_CONFIGS: [&str; 11] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    TIMESTAMP_LIMITS[0],
    TIMESTAMP_LIMITS[1],
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

const TIMESTAMP_LIMITS: [&str; 2] = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"];
/// The limit in both directions, before Kafka 4 (KIP-937).
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// Replaces the configs of an older Kafka by their successors, among those that are set on a topic and those in effect.
pub fn modernize_configs(own: &mut ConfigMap, effective: &mut ConfigMap) {
    own.remove(TIMESTAMP_DIFFERENCE);
    let Some(difference) = effective.remove(TIMESTAMP_DIFFERENCE) else { return };
    for name in TIMESTAMP_LIMITS {
        // Kafka 3.6 to 3.9 have all three, and use the old one in the place of an unlimited new one.
        if effective.get(name).is_none_or(|limit| limit.parse() == Ok(i64::MAX)) {
            own.remove(name);
            effective.insert(name.into(), difference.clone());
        }
    }
}

/// The result of copying one config of a source topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigFate {
    Copied,
    /// It is copied, and has no effect here.
    WithoutEffect,
    /// It concerns the replicas or the storage, which each cluster sets for itself.
    Local,
    /// This server lacks the config, or refuses its value.
    Unsupported,
}

/// Returns the result of copying a config with this value.
pub fn config_fate(name: &str, value: &str) -> ConfigFate {
    match topic_config(name) {
        _ if is_local(name) => ConfigFate::Local,
        Some(key) if key.rule.check(name, key.config_type, value).is_err() => ConfigFate::Unsupported,
        Some(key) if key.effective => ConfigFate::Copied,
        Some(_) => ConfigFate::WithoutEffect,
        None => ConfigFate::Unsupported,
    }
}

pub(super) fn is_local(name: &str) -> bool {
    ["min.insync.replicas", "unclean.leader.election.enable"].contains(&name)
        || ["remote.", "local.retention."].iter().any(|prefix| name.starts_with(prefix))
        || name.contains(".replication.throttled.")
        || (name.starts_with("chronik.") && name != VALIDATE_CONFIG)
}

pub(super) fn is_read_only(configs: &ConfigMap) -> bool {
    crate::metadata::configs::is_true(configs, READ_ONLY_CONFIG)
}

impl Topic {
    /// Returns the name of the link that writes this topic, if it is a mirror.
    pub fn mirror_link(&self) -> Option<&str> {
        self.configs.get(MIRROR_CONFIG).map(String::as_str)
    }

    /// Returns whether it has `chronik.read.only`.
    pub fn is_read_only(&self) -> bool {
        is_read_only(&self.configs)
    }
}

impl Image {
    /// Returns the records that remove all traces of former mirrors, before a downgrade below [`LEVEL`].
    pub(crate) fn drop_links(&self) -> Vec<Record> {
        let opened = self.topics().filter(|topic| topic.configs.contains_key(ORIGIN_CONFIG));
        let mut records = opened.map(|topic| config_record(&topic.name, ORIGIN_CONFIG, None)).collect();
        self.links().records_towards(&Links::default(), &mut records);
        records
    }
}

/// Checks the new `configs` that a client gives to a topic.
pub(crate) fn check_link_configs(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    let used = [MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG].into_iter().find(|name| configs.contains_key(*name));
    let link = image.topic(topic).and_then(|topic| topic.mirror_link());
    let objection = match used {
        _ if link != configs.get(MIRROR_CONFIG).map(String::as_str) => format!(
            "Only a link sets and deletes {MIRROR_CONFIG}. To open a mirror for producers, run: chronik-server link promote"
        ),
        Some(name) if image.chronik_version() < LEVEL => format!(
            "{name} needs chronik.version {LEVEL}, and the cluster is at {}. Upgrade all nodes, then run: chronik-server \
             cluster upgrade",
            image.chronik_version()
        ),
        Some(name) if topic_name::is_internal(topic) => format!("The internal topic {topic} cannot have {name}."),
        _ => return Ok(()),
    };
    Err(MetadataError::InvalidConfig(objection))
}

/// Returns the steps before a downgrade below [`LEVEL`], if there are any.
pub(crate) fn needs_level_9(image: &Image) -> Option<&'static str> {
    let is_set = |name| image.topics().any(|topic| topic.configs.contains_key(name));
    if is_set(MIRROR_CONFIG) {
        return Some(
            "Mirror topics need level 9. Promote or delete them, and remove the links from the nodes' files first.",
        );
    }
    is_set(READ_ONLY_CONFIG).then_some("Read-only topics need level 9. Delete chronik.read.only from the topics first.")
}
