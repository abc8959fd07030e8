//! The topic configs of tiering, and the combinations that are refused (KIP-405, KIP-950).

use alloc::format;
use alloc::string::String;

use super::{Retention, TierRecord};
use crate::metadata::configs::{ConfigMap, is_true};
use crate::metadata::record::{ConfigResource, ConfigResourceKind, Record};
use crate::metadata::{Controller, MetadataError, topic_name};

/// The broker config that is true on a node with a store.
pub const STORE_CONFIG: &str = "remote.log.storage.system.enable";
/// The broker config with a node's failure to delete the objects of deleted topics. DescribeConfigs returns it only by name.
pub const FAILURE_CONFIG: &str = "chronik.tier.failure";
const ENABLE: &str = "remote.storage.enable";
/// As a local retention: the same as the retention of the whole partition.
const AS_TOTAL: i64 = -2;

/// The effective settings of a tiered topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierSettings {
    /// False with `remote.log.copy.disable`.
    pub uploads: bool,
    /// For the disk of each replica.
    pub local: Retention,
    /// For the whole partition.
    pub total: Retention,
}

/// Returns whether a topic with these configs is tiered.
pub fn is_enabled(configs: &ConfigMap) -> bool {
    is_true(configs, ENABLE)
}

impl TierSettings {
    /// `number` returns the effective value of a topic config. `deletes`: `cleanup.policy` contains `delete`.
    pub(crate) fn resolve(configs: &ConfigMap, deletes: bool, number: impl Fn(&'static str) -> i64) -> Option<Self> {
        if !is_enabled(configs) {
            return None;
        }
        let limit = |name| u64::try_from(number(name)).ok();
        let local = |name, total| if number(name) == AS_TOTAL { limit(total) } else { limit(name) };
        let total = Retention { ms: limit("retention.ms"), bytes: limit("retention.bytes") };
        Some(TierSettings {
            uploads: !is_true(configs, "remote.log.copy.disable"),
            local: Retention {
                ms: local("local.retention.ms", "retention.ms"),
                bytes: local("local.retention.bytes", "retention.bytes"),
            },
            total: if deletes { total } else { Retention::default() },
        })
    }
}

impl Controller {
    /// Checks the tiering configs that a new or existing topic is to have.
    pub(crate) fn check_tiering(&self, name: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
        let was_enabled = self.image().topic(name).is_some_and(|topic| is_enabled(&topic.configs));
        let refusal = match (was_enabled, is_enabled(configs)) {
            (true, false) if !is_true(configs, "remote.log.delete.on.disable") => Some(
                "Switching remote storage off deletes the remote data. To accept that, also set \
                 remote.log.delete.on.disable=true. To keep the data and only stop uploads, set remote.log.copy.disable=true."
                    .into(),
            ),
            (_, false) => None,
            (false, true) => self.refuse_enabling(name).map(String::from).or_else(|| self.refuse_combination(configs)),
            (true, true) => self.refuse_combination(configs),
        };
        refusal.map_or(Ok(()), |text| Err(MetadataError::InvalidConfig(text)))
    }

    /// Returns the record that gives up a topic's segments, if `configs` switch its tiering off.
    pub(crate) fn close_tiered_topic(&self, resource: &ConfigResource, configs: &ConfigMap) -> Option<Record> {
        let is_off = resource.kind == ConfigResourceKind::Topic && !is_enabled(configs);
        let topic = self.image().topic(&resource.name).filter(|_| is_off)?.id;
        self.image().tier().generation(topic).map(|_| Record::Tier(TierRecord::Topic { topic, generation: 0 }))
    }

    fn refuse_enabling(&self, name: &str) -> Option<&'static str> {
        if !self.has_store() {
            Some(
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log \
                 storage.",
            )
        } else if !self.image().is_level_5() {
            Some("Remote storage needs chronik.version 5. Upgrade all nodes and finalize the upgrade.")
        } else {
            topic_name::is_internal(name).then_some("Internal topics cannot use remote storage.")
        }
    }

    fn refuse_combination(&self, configs: &ConfigMap) -> Option<String> {
        let TierSettings { uploads, local, .. } = self.topic_settings(configs).tier?;
        let mut untiered = configs.clone();
        untiered.remove(ENABLE);
        untiered.remove(crate::backup::RESTORE_CONFIG);
        let topic = self.topic_settings(&untiered);
        if topic.compact {
            return Some("A compacted topic cannot use remote storage: set cleanup.policy=delete.".into());
        }
        let limits = [("bytes", local.bytes, topic.retention_bytes), ("ms", local.ms, topic.retention_ms)];
        limits.into_iter().find_map(|(unit, local, total)| match total {
            Some(total) if local.is_none_or(|local| local > total) => {
                Some(format!("local.retention.{unit} must not keep more than retention.{unit}, which is {total}."))
            }
            _ => (!uploads && local != total).then(|| {
                format!(
                    "With remote.log.copy.disable=true, local.retention.{unit} must be -2 or equal to retention.{unit}."
                )
            }),
        })
    }
}
