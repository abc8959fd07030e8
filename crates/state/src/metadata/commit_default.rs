//! Quorum commit as the default of a cluster, and the end of all settings of the commit at a downgrade.
//!
//! The founding of a cluster records the default, so it depends neither on a node's program nor on a later upgrade.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::ids::LogId;
use crate::metadata::brokers::SYNC_CONFIG;
use crate::metadata::commit_config::{COMMIT_CONFIG, LEVEL};
use crate::metadata::configs::{ConfigDescription, ConfigMap, ConfigSource};
use crate::metadata::elect::Edit;
use crate::metadata::quorum::{DEFAULT_FROM_COPIES, Quorum};
use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, FeatureLevelRecord, Record};
use crate::metadata::{Image, Partition};

/// The feature whose level 1 makes quorum commit the default. Clients can neither see nor change it.
pub const QUORUM_DEFAULT: &str = "quorum.commit.default";

impl Record {
    /// Returns the record that gives a new cluster at `level` its default of `chronik.commit`, if the level has one.
    pub fn of_default_commit(level: i16) -> Option<Record> {
        (level >= LEVEL).then(|| quorum_default(1))
    }
}

impl Image {
    /// Shows the cluster's default of `chronik.commit` in the `described` configs of a topic that sets `topic` and has
    /// so many `copies`.
    pub fn describe_default_commit(&self, described: &mut [ConfigDescription], topic: &ConfigMap, copies: usize) {
        if copies < DEFAULT_FROM_COPIES || !self.defaults_to_quorum(topic) {
            return;
        }
        for config in described.iter_mut().filter(|config| config.name == COMMIT_CONFIG) {
            let defaults = config.synonyms.iter_mut().filter(|synonym| synonym.source == ConfigSource::Default);
            defaults.for_each(|synonym| synonym.value = "quorum".into());
            if config.source == ConfigSource::Default {
                config.value = Some("quorum".into());
            }
        }
    }

    /// Returns whether the default for a topic with these configs is quorum commit, given enough copies. It is not if
    /// any node may confirm the topic's records before a sync.
    pub(super) fn defaults_to_quorum(&self, topic: &ConfigMap) -> bool {
        self.feature_level(QUORUM_DEFAULT) > 0
            && self.brokers().all(|broker| {
                let layers = [topic, self.broker_configs(&broker.id.to_string()), self.broker_configs("")];
                let set = layers.into_iter().find_map(|configs| configs.get(SYNC_CONFIG));
                set.map_or(!broker.confirms_unsynced, |policy| policy.trim() == "commit")
            })
    }

    /// Returns whether a partition has or wants voters, or a stored config asks for quorum commit.
    pub(super) fn uses_quorum_commit(&self) -> bool {
        self.partitions().any(|(_, partition)| partition.quorum.is_wanted || partition.voters().is_some())
            || self.commit_configs().any(|(_, value)| value.trim() == "quorum")
    }

    /// Returns the records that remove the default and all configs of the commit, which lower levels cannot store.
    /// They change no partition's commit unless [`Image::uses_quorum_commit`].
    pub(super) fn drop_commit_settings(&self) -> Vec<Record> {
        let default = (self.feature_level(QUORUM_DEFAULT) > 0).then(|| quorum_default(0));
        let unset = |(resource, _)| Record::Config(ConfigRecord { resource, name: COMMIT_CONFIG.into(), value: None });
        let reset = |(log, partition): (LogId, &Partition)| {
            let mut edit = Edit::of(Some(partition).filter(|partition| partition.quorum.is_default)?);
            edit.set_commit(&Quorum::default());
            edit.into_record(log)
        };
        default.into_iter().chain(self.commit_configs().map(unset)).chain(self.partitions().filter_map(reset)).collect()
    }

    fn commit_configs(&self) -> impl Iterator<Item = (ConfigResource, &String)> {
        let topics = self.topics().map(|topic| (ConfigResourceKind::Topic, &*topic.name, &*topic.configs));
        let all = topics.chain([(ConfigResourceKind::Broker, "", self.broker_configs(""))]);
        all.filter_map(|(kind, name, configs)| {
            configs.get(COMMIT_CONFIG).map(|value| (ConfigResource { kind, name: name.into() }, value))
        })
    }
}

fn quorum_default(level: i16) -> Record {
    Record::FeatureLevel(FeatureLevelRecord { name: QUORUM_DEFAULT.into(), level })
}

#[cfg(test)]
mod tests;
