//! `chronik.version`: which formats this server's nodes may write and send. The released version knows nothing of it, and a cluster that has not
//! finalized it is at level 0.
//!
//! ```text
//!   level 0 (absent)   what the released version reads: records, frames and files alike
//!   level 1            room for later fields and frames
//!   level 2            references in the write-ahead log
//!   level 3            nodes join and leave
//!   level 4            compaction, transactions, and consumer, share and streams groups
//!   level 5            users, ACLs, quotas, named listeners, and object storage
//!   level 6            elections by log ends, and more broker settings that change while a node runs
//!   level 7            quorum commit, and sites
//!   level 8            search across nodes, its index, and the schema registry
//!   level 9            links between clusters, and read-only topics
//!   level 10           schemas that keep their text and its message indexes
//!   level 11           several data directories, continuous backup, and tables
//!   level 12           restored mirrors and tables, keys that move in tables, and the room of a broker
//!   level 13           replication by request, dead letters, groups in ACLs, and limits for teams
//!   level 14           the transactions that a restore has dropped, a table's older rows, and a mirror's open gaps
//! ```
//! Whatever is new asks [`Image::chronik_version`] before it is written or sent. `docs/format.md` lists what each level adds.

use alloc::format;

use crate::ids::BrokerId;
use crate::link;
use crate::metadata::features::implied_level;
use crate::metadata::quorum::Quorum;
use crate::metadata::record::{FeatureLevelRecord, Record};
use crate::metadata::schemas::{REGISTRY_CONFIG, VALIDATE_CONFIG};
use crate::metadata::{COMMIT_CONFIG, Controller, Image, MetadataError, QUORUM_DEFAULT, commit_config, members, sites};

/// The feature's name.
pub const CHRONIK_VERSION: &str = "chronik.version";

/// The levels that a program understands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelRange {
    /// The lowest.
    pub min: i16,
    /// The highest.
    pub max: i16,
}

impl LevelRange {
    /// Of the released version, which does not say.
    pub const RELEASED: LevelRange = LevelRange { min: 0, max: 0 };
    /// Of this program.
    pub const OURS: LevelRange = LevelRange { min: 0, max: 14 };

    /// Is a level one of them?
    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl Image {
    /// The finalized level of `chronik.version`: nothing that needs a higher one may be written or sent.
    pub fn chronik_version(&self) -> i16 {
        self.features().get(CHRONIK_VERSION).copied().unwrap_or_default()
    }

    /// May large batches be written to their segment only, with a reference in the write-ahead log?
    pub fn allows_references(&self) -> bool {
        self.chronik_version() >= 2
    }

    /// Do all nodes know the records and requests of level 4?
    pub fn is_level_4(&self) -> bool {
        self.chronik_version() >= 4
    }

    /// Do all nodes know the records and requests of level 5?
    pub fn is_level_5(&self) -> bool {
        self.chronik_version() >= 5
    }

    /// Do all nodes know the records and requests of level 6?
    pub fn is_level_6(&self) -> bool {
        self.chronik_version() >= 6
    }

    /// Returns whether all nodes know the records and requests of level 8.
    pub fn is_level_8(&self) -> bool {
        self.chronik_version() >= 8
    }

    /// Returns whether all nodes know the records and requests of level 10.
    pub fn is_level_10(&self) -> bool {
        self.chronik_version() >= 10
    }

    /// Returns whether all nodes know the records and requests of level 11.
    pub fn is_level_11(&self) -> bool {
        self.chronik_version() >= 11
    }

    /// Returns whether all nodes know the records and requests of level 12.
    pub fn is_level_12(&self) -> bool {
        self.chronik_version() >= 12
    }

    /// Returns whether all nodes know the records and requests of level 13.
    pub fn is_level_13(&self) -> bool {
        self.chronik_version() >= 13
    }

    /// May logs be compacted?
    pub fn allows_compaction(&self) -> bool {
        self.is_level_4()
    }

    /// May logs hold transactional batches and markers?
    pub fn allows_transactions(&self) -> bool {
        self.is_level_4()
    }

    /// May these records, decided upon this image, be written? A node of an earlier version would stop at one that is not of its level.
    pub fn may_write(&self, records: &[Record]) -> bool {
        let mut level = self.chronik_version();
        records.iter().all(|record| {
            level = record.finalizes().unwrap_or(level);
            record.level() <= level
        })
    }
}

impl Record {
    /// The lowest level of `chronik.version` at which it may be written. A kind or a field that the released version does not know has one above 0.
    pub fn level(&self) -> i16 {
        match self {
            Record::Config(config) if super::configs::level_13::needs_level_13(config.resource.kind, &config.name) => {
                13
            }
            Record::Acl(_) | Record::RemoveAcl(_) => 5,
            Record::Tier(_) => 5,
            Record::Link(_) => link::LEVEL,
            Record::Table(record) if record.table.as_ref().is_some_and(|table| table.needs_level_13()) => 13,
            Record::Table(_) => crate::table::LEVEL,
            Record::FeatureLevel(feature) if feature.name == super::features::SHARE_VERSION_1 => 13,
            Record::Config(config) if crate::table::LEVEL_12_CONFIGS.contains(&&*config.name) => 12,
            Record::Config(config) if config.name.starts_with(crate::table::TABLE_CONFIG) => crate::table::LEVEL,
            Record::Config(config)
                if [link::MIRROR_CONFIG, link::ORIGIN_CONFIG, link::READ_ONLY_CONFIG].contains(&&*config.name) =>
            {
                link::LEVEL
            }
            Record::Broker(broker) if broker.site.is_some() => sites::LEVEL,
            Record::Config(config) if config.name == sites::LEADER_SITE_CONFIG => sites::LEVEL,
            Record::Config(config) if config.name == super::SEARCH_CONFIG => 8,
            Record::Config(config) if [REGISTRY_CONFIG, VALIDATE_CONFIG].contains(&&*config.name) => 8,
            Record::Broker(broker) if broker.transition.is_some() => members::LEVEL,
            Record::UnregisterBroker(_) | Record::Rebalance(_) | Record::MoveOrigin(_) => members::LEVEL,
            Record::FeatureLevel(feature) if implied_level(&feature.name) > 0 => 4,
            Record::FeatureLevel(feature) if feature.name == QUORUM_DEFAULT => commit_config::LEVEL,
            Record::User(_) => 5,
            Record::Config(config) if config.name == crate::backup::RESTORE_CONFIG => 5,
            Record::Config(config) if config.name == crate::backup::LINEAGE_CONFIG => 12,
            Record::Config(config) if config.name == crate::backup::deletion::DELETING_CONFIG => 13,
            Record::Deletion(_) => 13,
            Record::Config(config) if config.name == crate::backup::OPEN_TRANSACTIONS_CONFIG => 14,
            Record::Quota(_) => 5,
            Record::Config(config) if crate::access::quota::is_connection_limit(&config.name) => 5,
            Record::Config(config) if is_broker_config_of_level_6(config) => 6,
            Record::Config(config) if config.name == COMMIT_CONFIG => commit_config::LEVEL,
            Record::Partition(partition) if !partition.offline.is_empty() => 11,
            Record::PartitionChange(change) if !change.offline.is_empty() => 11,
            Record::Partition(partition) if partition.quorum != Quorum::default() => commit_config::LEVEL,
            Record::PartitionChange(change) if change.quorum != Quorum::default() => commit_config::LEVEL,
            Record::Config(config) => config.resource.kind.level(),
            Record::Cluster(_)
            | Record::FeatureLevel(_)
            | Record::Broker(_)
            | Record::Topic(_)
            | Record::Partition(_)
            | Record::PartitionChange(_)
            | Record::RemoveTopic(_)
            | Record::ProducerIds(_)
            | Record::Succession(_) => 0,
        }
    }

    /// The level of `chronik.version` from this record on, if it changes it.
    pub fn finalizes(&self) -> Option<i16> {
        match self {
            Record::FeatureLevel(record) if record.name == CHRONIK_VERSION => Some(record.level),
            _ => None,
        }
    }

    /// The record that finalizes `level`.
    pub fn of_version(level: i16) -> Record {
        Record::FeatureLevel(FeatureLevelRecord { name: CHRONIK_VERSION.into(), level })
    }
}

pub(super) fn is_broker_config_of_level_6(config: &super::record::ConfigRecord) -> bool {
    config.resource.kind == super::record::ConfigResourceKind::Broker && super::configs::needs_level_6(&config.name)
}

impl Image {
    /// May a node take part whose program understands these levels? It would stop at, or drop, what the cluster has finalized.
    ///
    /// # Errors
    /// What it runs, what the cluster needs, and what to do. `program`: as the node names its version.
    pub fn check_levels(&self, levels: LevelRange, program: &str) -> Result<(), MetadataError> {
        let level = self.chronik_version();
        if levels.contains(level) {
            return Ok(());
        }
        let LevelRange { min, max } = levels;
        let program = if program.is_empty() { "0.1" } else { program };
        let fix = match level < min {
            true => "raise it first: chronik-server cluster upgrade".into(),
            false => format!(
                "start this node with the version that the other nodes run, or lower the level first: chronik-server cluster downgrade --level {max}"
            ),
        };
        Err(MetadataError::UnsupportedVersion(format!(
            "the cluster has finalized {CHRONIK_VERSION} {level}, and this node runs chronik-server {program}, which understands levels {min} to {max}; {fix}"
        )))
    }
}

impl Controller {
    /// A node that decides alone raises the level by itself at its start, as there is no other node that would have to understand it. Where it has
    /// followers, an operator does, unless the cluster begins with this start. The new level is `level`.
    pub fn raise_alone(&self, own: BrokerId, level: i16) -> Option<Record> {
        let is_new = self.image.cluster_id().is_none();
        let is_alone = self.settings.leads_all.is_none() && self.image.brokers().all(|broker| broker.id == own);
        let is_higher = self.image.chronik_version() < level;
        (is_higher && (is_new || is_alone)).then(|| Record::of_version(level))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::string::ToString;
    use alloc::vec::Vec;

    use super::*;
    use crate::metadata::record::BrokerRecord;
    use crate::metadata::{ControllerSettings, Decision, FeatureDirection, FeatureUpdate, UpdateFeatures};
    use FeatureDirection::{Downgrade, Upgrade};

    fn broker(id: BrokerId) -> Record {
        Record::Broker(BrokerRecord {
            id,
            incarnation_id: [1; 16],
            epoch: 1,
            directory_id: [2; 16],
            endpoints: Vec::new(),
            rack: None,
            site: None,
            fenced: id == 3,
            shutting_down: false,
            confirms_unsynced: false,
            unsynced: None,
            let_in_epoch: 0,
            transition: None,
            room: Default::default(),
            min_in_sync_replicas: 0,
        })
    }

    fn of(records: &[Record]) -> Controller {
        let mut controller = Controller::default();
        records.iter().for_each(|record| controller.apply(record));
        controller
    }

    fn to(level: i16, direction: FeatureDirection, understood: &[(BrokerId, LevelRange)]) -> UpdateFeatures {
        let update = FeatureUpdate { name: CHRONIK_VERSION.into(), level, direction: Some(direction) };
        let understood: BTreeMap<_, _> = understood.iter().copied().collect();
        UpdateFeatures { updates: [update].into(), validate_only: false, controller_id: 1, understood }
    }

    /// One of them, even one that is away, would stop at the first record that it does not know.
    #[test]
    fn a_level_is_finalized_once_every_registered_broker_understands_it() {
        let controller = of(&[broker(1), broker(2), broker(3)]);
        let ours = LevelRange::OURS;
        let refused = |understood: &[(BrokerId, LevelRange)], why: &str| {
            let error = controller.update_features(&to(1, Upgrade, understood)).reply.unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        };
        refused(
            &[(1, ours), (2, LevelRange::RELEASED), (3, ours)],
            "Broker 2 does not support this feature. It runs an earlier version",
        );
        refused(&[(1, ours), (2, ours)], "Broker 3 has not told the controller yet");
        refused(&[(1, ours), (2, ours), (3, LevelRange { min: 2, max: 4 })], "Broker 3 only supports versions 2-4");
        let decided = controller.update_features(&to(1, Upgrade, &[(1, ours), (2, ours), (3, ours)]));
        assert_eq!(decided, Decision { records: [Record::of_version(1)].into(), reply: Ok(()) });
    }

    #[test]
    fn a_level_goes_down_again_and_leaves_nothing_behind() {
        let mut controller = of(&[broker(1), Record::of_version(1)]);
        assert_eq!(controller.image().chronik_version(), 1);
        let decided = controller.update_features(&to(0, Downgrade, &[]));
        assert_eq!(decided, Decision { records: [Record::of_version(0)].into(), reply: Ok(()) });
        controller.apply(&decided.records[0]);
        assert_eq!(controller.image().to_records(), [broker(1)]);
    }

    #[test]
    fn a_node_that_does_not_understand_the_level_is_refused_with_both_versions_and_the_fix() {
        let old = of(&[]);
        assert_eq!(old.image().check_levels(LevelRange::RELEASED, ""), Ok(()));
        assert_eq!(old.image().check_levels(LevelRange::OURS, ""), Ok(()));
        let new = of(&[Record::of_version(1)]);
        assert_eq!(new.image().check_levels(LevelRange::OURS, ""), Ok(()));
        let error = new.image().check_levels(LevelRange::RELEASED, "").unwrap_err().to_string();
        for part in
            ["finalized chronik.version 1", "runs chronik-server 0.1", "levels 0 to 0", "cluster downgrade --level 0"]
        {
            assert!(error.contains(part), "{error}");
        }
        let later = LevelRange { min: 2, max: 3 };
        let error = new.image().check_levels(later, "0.9.0").unwrap_err().to_string();
        assert!(error.contains("chronik-server 0.9.0") && error.contains("chronik-server cluster upgrade"), "{error}");
    }

    #[test]
    fn only_a_node_that_decides_alone_raises_the_level_by_itself() {
        let newest = Some(Record::of_version(LevelRange::OURS.max));
        let named = Record::Cluster(crate::metadata::record::ClusterRecord { cluster_id: "c".into() });
        assert_eq!(of(&[]).raise_alone(1, LevelRange::OURS.max), newest, "it begins now");
        assert_eq!(of(&[named.clone(), broker(1)]).raise_alone(1, LevelRange::OURS.max), newest);
        assert_eq!(
            of(&[named.clone(), broker(1), Record::of_version(LevelRange::OURS.max)])
                .raise_alone(1, LevelRange::OURS.max),
            None
        );
        assert_eq!(of(&[named.clone(), broker(1), broker(2)]).raise_alone(1, LevelRange::OURS.max), None);
        let image = of(&[named, broker(1)]).image().clone();
        let settings = ControllerSettings { leads_all: Some(1), ..ControllerSettings::default() };
        assert_eq!(
            Controller::new(settings, image).raise_alone(1, LevelRange::OURS.max),
            None,
            "a follower may be of an earlier version"
        );
    }
}
