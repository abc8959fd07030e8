//! The topic that a restored topic continues (ADR 0083).
//!
//! A restore gives a topic a new id, and new records take the offsets of lost ones. So the topic opens in new leader epochs. A
//! mirror or a table of the old topic then finds the restored end as it finds a truncation (KIP-320).

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use super::{RESTORE_CONFIG, check_note};
use crate::ids::{LeaderEpoch, LogId, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::elect::Edit;
use crate::metadata::record::{Record, config_record};
use crate::metadata::{Controller, Image, MetadataError};
use crate::rule::{Rule, upheld};

/// The config that stores a [`Lineage`]. It needs level 12.
pub const LINEAGE_CONFIG: &str = "chronik.restore.origin";
const LEVEL: i16 = 12;
/// A string of the protocol has at most 32 KiB.
pub(super) const VALUE_BYTES_MAX: usize = 30_000;

/// The saved topic from which a topic of the same name was restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lineage {
    pub cluster_id: String,
    pub topic_id: TopicId,
    /// Runs of partitions with the same [`Lineage::last_epoch`], as that epoch and a count. Empty until the topic opens.
    runs: Vec<(LeaderEpoch, u32)>,
}

impl Lineage {
    /// Returns the lineage with which a restore creates a topic.
    pub fn new(cluster_id: &str, topic_id: TopicId) -> Lineage {
        Lineage { cluster_id: cluster_id.into(), topic_id, runs: Vec::new() }
    }

    /// Returns the lineage of a topic whose restore is complete.
    pub fn of(configs: &ConfigMap) -> Option<Lineage> {
        Lineage::parse(configs.get(LINEAGE_CONFIG)?).filter(|_| !configs.contains_key(RESTORE_CONFIG))
    }

    /// Returns the leader epoch that ends with the restored records. None for a partition that was added later.
    pub fn last_epoch(&self, partition: usize) -> Option<LeaderEpoch> {
        let mut end = 0_usize;
        let run = self.runs.iter().find(|(_, count)| {
            end = end.saturating_add(*count as usize);
            partition < end
        });
        run.map(|(epoch, _)| *epoch)
    }

    pub(crate) fn parse(value: &str) -> Option<Lineage> {
        let (id, rest) = value.split_once(' ')?;
        let (runs, cluster_id) = rest.split_once(' ')?;
        let run = |run: &str| {
            let (epoch, count) = run.split_once('*')?;
            Some((epoch.parse::<LeaderEpoch>().ok().filter(|epoch| *epoch >= 0)?, count.parse().ok()?))
        };
        let runs = if runs == "-" { Vec::new() } else { runs.split(',').map(run).collect::<Option<_>>()? };
        let topic_id = TopicId(u128::from_str_radix(id, 16).ok()?.to_be_bytes());
        Some(Lineage { cluster_id: cluster_id.into(), topic_id, runs })
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = Vec::from_iter(self.runs.iter().map(|(epoch, count)| format!("{epoch}*{count}"))).join(",");
        write!(formatter, "{} {} {}", self.topic_id, if runs.is_empty() { "-" } else { &runs }, self.cluster_id)
    }
}

impl Image {
    /// Returns the records that remove all lineages, before a downgrade below level 12.
    pub(crate) fn drop_lineages(&self) -> Vec<Record> {
        self.drop_topic_config(LINEAGE_CONFIG)
    }

    pub(super) fn drop_topic_config(&self, name: &str) -> Vec<Record> {
        let restored = self.topics().filter(|topic| topic.configs.contains_key(name));
        restored.map(|topic| config_record(&topic.name, name, None)).collect()
    }
}

impl Controller {
    /// If `records` end the restore of topics with a lineage, notes their leader epochs and begins new ones.
    pub(crate) fn open_restored(&self, records: &mut Vec<Record>) {
        let opened = records.iter().filter_map(|record| match record {
            Record::Config(config) if config.name == RESTORE_CONFIG && config.value.is_none() => {
                Some(config.resource.name.clone())
            }
            _ => None,
        });
        let opened: Vec<String> = opened.collect();
        if opened.is_empty() {
            return;
        }
        let mut image = self.image().clone();
        records.iter().for_each(|record| image.apply(record));
        for topic in opened.iter().filter_map(|name| image.topic(name)) {
            let Some(mut lineage) = Lineage::of(&topic.configs) else { continue };
            let epochs = Vec::from_iter(topic.partitions.values().map(|partition| partition.leader_epoch));
            lineage.runs = epochs.chunk_by(PartialEq::eq).map(|run| (run[0].max(0), run.len() as u32)).collect();
            let value = Some(lineage.to_string()).filter(|value| value.len() <= VALUE_BYTES_MAX);
            records.push(config_record(&topic.name, LINEAGE_CONFIG, value.as_deref()));
            for (index, partition) in topic.partitions.iter().filter(|_| upheld(Rule::RestoredTopicsOpenInNewEpochs)) {
                records.extend(Edit::of(partition).lead_anew(LogId { topic: topic.id, partition: *index }, false));
            }
        }
    }
}

/// Checks [`LINEAGE_CONFIG`] among the new configs of a topic. After the restore it can only be deleted.
pub(super) fn check_config(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    check_note(image, topic, configs, (LINEAGE_CONFIG, LEVEL), |value| Lineage::parse(value).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_stays() {
        let stored = "0303030303030303030303030303030f 0*2,4*1 a b";
        let lineage = Lineage::parse(stored).unwrap();
        assert_eq!([0, 1, 2, 3].map(|index| lineage.last_epoch(index)), [Some(0), Some(0), Some(4), None]);
        assert_eq!((lineage.to_string().as_str(), lineage.cluster_id.as_str()), (stored, "a b"));
        assert_eq!(["", "3 c", "3 -1*1 c", "x - c", "3 0 c"].map(Lineage::parse), [const { None }; 5]);
    }
}
