//! Finds out whether the topic of the schema registry may lack ids that clients have received (ADR 0061).
//!
//! Each event that can shorten the topic begins a leader epoch. The registry skips ids in its first append from that epoch on.

use alloc::vec::Vec;

use crate::backup::RESTORE_CONFIG;
use crate::ids::{LeaderEpoch, LogId};
use crate::link::Phase;
use crate::metadata::configs::ConfigMap;
use crate::metadata::elect::Edit;
use crate::metadata::record::{FeatureLevelRecord, Record};
use crate::metadata::schemas::SCHEMAS_TOPIC;
use crate::metadata::succession::EPOCHS_EACH;
use crate::metadata::{Controller, Image};

/// A feature that clients do not see. It is 1 from the first restore on. Earlier versions store and ignore it.
const RESTORED: &str = "restored.records";

impl Image {
    /// Returns whether a restore has ever created a topic, or `backup.restore_from` has run. Its records may carry the ids of another registry.
    pub fn has_restored_records(&self) -> bool {
        self.feature_level(RESTORED) > 0
    }

    /// Returns the record that marks the cluster, if a new topic with these `configs` belongs to its first restore.
    pub(super) fn mark_first_restore(&self, configs: &ConfigMap) -> Option<Record> {
        configs.contains_key(RESTORE_CONFIG).then(|| self.mark_restore())?
    }

    /// Returns the record that marks the cluster, unless it has had a restore before.
    pub fn mark_restore(&self) -> Option<Record> {
        let is_first = !self.has_restored_records();
        is_first.then(|| Record::FeatureLevel(FeatureLevelRecord { name: RESTORED.into(), level: 1 }))
    }

    /// Returns whether ids may have been given after the last record of the registry's topic. `last_epoch` is the leader
    /// epoch of that record, or −1 without records.
    pub fn may_lack_schema_ids(&self, last_epoch: LeaderEpoch) -> bool {
        let Some(log) = self.log_of_schemas() else { return false };
        let Some(partition) = self.partition(log.topic, log.partition) else { return false };
        // The source may have created its registry too late for the link.
        if last_epoch < 0 && self.links().mirrors().any(|(_, mirror)| mirror.phase == Phase::FailedOver) {
            return true;
        }
        // Also after a planned promotion: the source may itself have been behind, and not have skipped yet.
        let opened = self.links().partition(log).opened_epoch.unwrap_or_default();
        let has_successor = self.succession().len() > 1;
        let taken_over = if has_successor { partition.leader_epoch / EPOCHS_EACH * EPOCHS_EACH } else { 0 };
        last_epoch.max(0) < partition.unclean_epoch.max(opened).max(taken_over)
    }

    fn log_of_schemas(&self) -> Option<LogId> {
        let topic = self.topic(SCHEMAS_TOPIC).filter(|topic| topic.stores_schemas())?;
        Some(LogId { topic: topic.id, partition: 0 })
    }
}

impl Controller {
    /// If `records` end a restore of the registry's topic, declares the loss of the records after the backup.
    pub(super) fn end_restore_of_schemas(&self, records: &mut Vec<Record>) {
        let is_end = |record: &Record| matches!(record, Record::Config(config) if config.name == RESTORE_CONFIG && config.resource.name == SCHEMAS_TOPIC);
        let Some(log) = self.image.log_of_schemas().filter(|_| records.iter().any(is_end)) else { return };
        let mut image = self.image.clone();
        records.iter().for_each(|record| image.apply(record));
        let partition = image.partition(log.topic, log.partition);
        records.extend(partition.and_then(|partition| Edit::of(partition).lead_anew(log, true)));
    }
}
