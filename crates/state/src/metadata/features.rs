//! Features: what the whole cluster has agreed upon, told to clients with every ApiVersions (KIP-584), raised and lowered by
//! an operator (KIP-778).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::ids::BrokerId;
use crate::metadata::record::{FeatureLevelRecord, Record};
use crate::metadata::{CHRONIK_VERSION, Controller, Decision, Image, LevelRange, MetadataError, commit_config, topic_name};

/// A feature, and the levels of it that this version of the server can take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupportedFeature {
    /// Kafka's name.
    pub name: &'static str,
    /// The lowest level.
    pub min_level: i16,
    /// The highest level: that of a new cluster.
    pub max_level: i16,
}

/// All that are known. `metadata.version` counts the releases of Kafka as its tools name them: 7 is 3.3-IV3, the oldest that
/// Kafka itself starts with, 33 is 4.4-IV2, whose requests and settings are served here. No record of our metadata log depends on it:
/// every level can be left in both directions without a loss. What does depend on a level is of [`CHRONIK_VERSION`].
pub const SUPPORTED_FEATURES: &[SupportedFeature] = &[
    SupportedFeature { name: CHRONIK_VERSION, min_level: LevelRange::OURS.min, max_level: LevelRange::OURS.max },
    SupportedFeature { name: GROUP_VERSION, min_level: 0, max_level: 1 },
    SupportedFeature { name: METADATA_VERSION, min_level: 7, max_level: 33 },
    SupportedFeature { name: SHARE_VERSION, min_level: 0, max_level: 2 },
    SupportedFeature { name: STREAMS_VERSION, min_level: 0, max_level: 1 },
    SupportedFeature { name: TRANSACTION_VERSION, min_level: 0, max_level: 2 },
];

const METADATA_VERSION: &str = "metadata.version";
/// Level 1 enables the consumer groups of KIP-848.
pub const GROUP_VERSION: &str = "group.version";
/// Level 1 enables share groups (KIP-932), and level 2 their dead-letter topics (KIP-1191).
pub const SHARE_VERSION: &str = "share.version";
/// From `chronik.version` 13 on, a stored `share.version` of 1 means 2, unless this entry says that an operator chose 1.
pub(super) const SHARE_VERSION_1: &str = "chronik.share.version.1";
/// Level 1 enables streams groups (KIP-1071).
pub const STREAMS_VERSION: &str = "streams.version";
/// At level 2 clients use a new producer epoch for each transaction (KIP-890).
pub const TRANSACTION_VERSION: &str = "transaction.version";

/// Returns the level that a feature has at `chronik.version` 4 without a record, so that one step finishes an upgrade.
/// These numbers are part of the stored format.
pub(super) fn implied_level(name: &str) -> i16 {
    match name {
        GROUP_VERSION | SHARE_VERSION | STREAMS_VERSION => 1,
        TRANSACTION_VERSION => 2,
        _ => 0,
    }
}

impl Image {
    /// Returns the finalized level of a feature, or 0.
    pub fn feature_level(&self, name: &str) -> i16 {
        let implied = || if self.is_level_4() { implied_level(name) } else { 0 };
        match self.features().get(name).copied().unwrap_or_else(implied) {
            1 if name == SHARE_VERSION && self.is_level_13() && !self.features().contains_key(SHARE_VERSION_1) => 2,
            level => level,
        }
    }

    /// Returns the features with a level above 0.
    pub fn finalized_features(&self) -> impl Iterator<Item = (&'static str, i16)> {
        let levels = SUPPORTED_FEATURES.iter().map(|feature| (feature.name, self.feature_level(feature.name)));
        levels.filter(|(_, level)| *level > 0)
    }
}

/// Move these features, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateFeatures {
    /// In the order of the request.
    pub updates: Vec<FeatureUpdate>,
    /// Say what would happen, and change nothing.
    pub validate_only: bool,
    /// The node that decides, which names itself in what it refuses.
    pub controller_id: BrokerId,
    /// Which levels of `chronik.version` the registered brokers understand, as far as they have said so.
    pub understood: BTreeMap<BrokerId, LevelRange>,
}

/// A feature, and where it is to go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// Its name.
    pub name: String,
    /// The level it is to have; 0 for none.
    pub level: i16,
    /// Which way the operator means it; none where the request said something unknown.
    pub direction: Option<FeatureDirection>,
}

/// Which way a feature may move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeatureDirection {
    /// Up, or nowhere.
    Upgrade,
    /// Down, or nowhere. Kafka tells those that lose something from those that do not; here none does.
    Downgrade,
}

impl SupportedFeature {
    /// The levels that are final as soon as a broker registers. `chronik.version` is not among them: whichever node leads then, others may be of
    /// an earlier version.
    pub fn levels_at_birth() -> BTreeMap<String, i16> {
        let of_kafka = SUPPORTED_FEATURES.iter().filter(|feature| feature.name == METADATA_VERSION);
        of_kafka.map(|feature| (feature.name.to_string(), feature.max_level)).collect()
    }
}

impl Controller {
    /// Moves features. The first that cannot be moved keeps all where they are.
    pub fn update_features(&self, command: &UpdateFeatures) -> Decision<Result<(), MetadataError>> {
        let mut records = Vec::new();
        let mut names = BTreeSet::new();
        for update in &command.updates {
            if !names.insert(&update.name) {
                return Decision::refuse(invalid(update, "The feature is named twice."));
            }
            match self.update_feature(update, command) {
                Ok(record) => records.extend(record),
                Err(error) => return Decision::refuse(error),
            }
        }
        if records.iter().any(|record| record.finalizes() >= Some(commit_config::LEVEL)) {
            // The nodes' files may ask for quorum commit.
            self.agree_on_minimums(&mut records);
        }
        if records.iter().filter_map(Record::finalizes).any(|level| level < commit_config::LEVEL) {
            records.splice(..0, self.image.drop_commit_settings());
        }
        if records.iter().filter_map(Record::finalizes).any(|level| level < crate::link::LEVEL) {
            records.splice(..0, self.image.drop_links());
        }
        if records.iter().filter_map(Record::finalizes).any(|level| level < 12) {
            records.splice(..0, self.image.drop_lineages());
        }
        self.store_share_version(&mut records);
        if records.iter().filter_map(Record::finalizes).any(|level| level < 13) {
            records.splice(..0, self.image.drop_table_flaws());
        }
        if records.iter().filter_map(Record::finalizes).any(|level| level < 14) {
            records.splice(..0, self.image.drop_open_transactions());
        }
        if command.validate_only {
            records.clear();
        }
        Decision { records, reply: Ok(()) }
    }

    /// Rewrites a change of `share.version` to its stored form, and drops [`SHARE_VERSION_1`] in a downgrade.
    fn store_share_version(&self, records: &mut Vec<Record>) {
        let was_chosen = self.image.features().contains_key(SHARE_VERSION_1);
        let mut is_chosen = was_chosen;
        for record in records.iter_mut() {
            if let Record::FeatureLevel(feature) = record
                && feature.name == SHARE_VERSION
            {
                (is_chosen, feature.level) = (feature.level == 1, feature.level.min(1));
            }
        }
        is_chosen &= self.image.is_level_13() && records.iter().filter_map(Record::finalizes).all(|level| level >= 13);
        if is_chosen != was_chosen {
            records.insert(0, share_version_1(is_chosen));
        }
    }

    fn update_feature(&self, update: &FeatureUpdate, command: &UpdateFeatures) -> Result<Option<Record>, MetadataError> {
        let Some(direction) = update.direction else {
            return Err(invalid(update, "The controller does not support the given upgrade type."));
        };
        if update.level < 0 {
            return Err(invalid(update, "A feature version cannot be less than 0."));
        }
        let current = self.image.feature_level(&update.name);
        check_supported(update, command.controller_id)?;
        if update.name == CHRONIK_VERSION {
            self.check_understood(update, &command.understood)?;
        }
        let lowers_version = command.updates.iter().any(|other| other.name == CHRONIK_VERSION && other.level < 4);
        match direction {
            FeatureDirection::Upgrade if update.level < current => Err(invalid(
                update,
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.",
            )),
            FeatureDirection::Downgrade if update.level > current => {
                Err(invalid(update, "Can't downgrade to a newer version."))
            }
            _ if update.level == current => Ok(None),
            _ if update.name == CHRONIK_VERSION && let Some(why) = self.needs_more_than(update.level) => {
                // In Kafka's words, of a downgrade of metadata.version.
                let refusal = "Refusing to perform the requested downgrade because it might delete metadata information.";
                Err(invalid(update, &format!("{refusal} {why}")))
            }
            _ if update.name == SHARE_VERSION && update.level > 1 && !self.image.is_level_13() => {
                Err(invalid(update, "This level needs chronik.version 13, which also enables it."))
            }
            _ if implied_level(&update.name) > 0 && (lowers_version || !self.image.is_level_4()) => {
                Err(invalid(update, "This feature needs chronik.version 4, which also enables it."))
            }
            _ => Ok(Some(Record::FeatureLevel(FeatureLevelRecord { name: update.name.clone(), level: update.level }))),
        }
    }

    /// Every registered broker has to, also one that is away: it would come back, and stop at the first record that it does not know.
    fn check_understood(&self, update: &FeatureUpdate, understood: &BTreeMap<BrokerId, LevelRange>) -> Result<(), MetadataError> {
        for id in self.image.brokers().map(|broker| broker.id) {
            let why = match understood.get(&id) {
                Some(range) if range.contains(update.level) => continue,
                // It has understood more until now.
                None if update.level <= self.image.chronik_version() => continue,
                Some(range) if *range == LevelRange::RELEASED => {
                    format!("Broker {id} does not support this feature. It runs an earlier version of chronik-server: upgrade it first.")
                }
                Some(LevelRange { min, max }) => format!("Broker {id} only supports versions {min}-{max}"),
                None => format!(
                    "Broker {id} has not told the controller yet which versions it supports. Start it if it is down, and try again in a few seconds."
                ),
            };
            return Err(invalid(update, &why));
        }
        Ok(())
    }

    /// Returns the reason if the cluster stores something that a program of a lower level would misread.
    fn needs_more_than(&self, level: i16) -> Option<String> {
        if level >= self.image.chronik_version() {
            return None;
        }
        if level < 13
            && let Some(steps) = super::configs::level_13::before_downgrade(&self.image)
        {
            return Some(steps);
        }
        if level < 5 && self.image.topics().any(|topic| crate::tier::is_enabled(&topic.configs)) {
            return Some("Topics use remote storage, which needs level 5. Switch it off or delete them first.".into());
        }
        if level < 11 && self.image.partitions().any(|(_, partition)| !partition.offline.is_empty()) {
            return Some("Replicas are on offline disks, which needs level 11. Bring the disks back or replace them first.".into());
        }
        if level < 13 && self.image.is_level_13() && self.image.acls().iter().any(|acl| acl.is_denial_of_group()) {
            return Some("Deny ACLs for groups need level 13, and would no longer hold. Remove them first: chronik-server acl list --deny shows them.".into());
        }
        let has_site = self.image.brokers().any(|broker| broker.site.is_some());
        let is_set = |name| self.image.topics().any(|topic| topic.configs.contains_key(name));
        if level < 13 && is_set(crate::backup::deletion::DELETING_CONFIG) {
            return Some("A topic is being deleted, which needs level 13. Try again in a minute.".into());
        }
        if level < 12 && crate::table::LEVEL_12_CONFIGS.into_iter().any(is_set) {
            return Some("The topic configs chronik.table.key.scope and chronik.table.subjects need level 12. Delete them from the topics first.".into());
        }
        let has_table_config =
            self.image.topics().flat_map(|topic| topic.configs.keys()).any(|name| name.starts_with(crate::table::TABLE_CONFIG));
        if level < crate::table::LEVEL && (has_table_config || !self.image.tables().names().is_empty()) {
            return Some("Tables need level 11. Delete the configs that begin with chronik.table from the topics, and run chronik-server table delete for each table first.".into());
        }
        if level < crate::link::LEVEL
            && let Some(steps) = crate::link::needs_level_9(&self.image)
        {
            return Some(steps.into());
        }
        if level < 8
            && let Some(steps) = super::schemas::needs_level_8(&self.image)
        {
            return Some(steps.into());
        }
        if level < 8 && is_set(super::SEARCH_CONFIG) {
            return Some("The search index needs level 8. Delete chronik.search.enable from the topics first.".into());
        }
        if level < super::sites::LEVEL && (has_site || is_set(super::sites::LEADER_SITE_CONFIG)) {
            return Some("Sites need level 7. Delete chronik.leader.datacenter from the topics, and restart the nodes without [cluster.datacenters] first.".into());
        }
        let topics = [topic_name::TRANSACTION_STATE, topic_name::SHARE_GROUP_STATE];
        if level < 4 && self.image.is_level_4() && topics.iter().any(|name| self.image.topic(name).is_some()) {
            return Some("Clients have used transactions or share groups, whose records need level 4.".into());
        }
        if level < commit_config::LEVEL && self.image.uses_quorum_commit() {
            return Some(
                "The cluster uses quorum commit, which needs level 7. Run chronik-server setting set --cluster \
                 chronik.commit=in-sync, and remove chronik.commit=quorum from topics. Try again when the leaders have \
                 given up their voters."
                    .into(),
            );
        }
        // Without tiered topics only the root of the store is left, which the downgrade drops.
        let mut image = self.image.clone();
        self.image.drop_commit_settings().iter().chain(&self.image.drop_links()).for_each(|record| image.apply(record));
        self.image.drop_lineages().iter().for_each(|record| image.apply(record));
        self.image.drop_open_transactions().iter().for_each(|record| image.apply(record));
        self.image.drop_table_flaws().iter().for_each(|record| image.apply(record));
        image.apply(&share_version_1(false));
        let mut records = image.to_records();
        records.retain(|record| !matches!(record, Record::Tier(_) | Record::Deletion(_)) && record.level() > level);
        let broker_configs = records.iter().filter_map(|record| match record {
            Record::Config(config) if super::version::is_broker_config_of_level_6(config) => Some(&*config.name),
            _ => None,
        });
        let names = Vec::from_iter(broker_configs.collect::<BTreeSet<_>>()).join(", ");
        Some(match records.iter().map(Record::level).max()? {
            _ if !names.is_empty() => format!("Delete these dynamic broker configs first: {names}."),
            level @ 6.. => format!("A change that needs level {level} has not ended: wait until chronik-server cluster status reports HEALTHY."),
            5 => "Delete all users, ACLs, quotas and dynamic connection limits, and the topics with tiered records or an unfinished restore first.".into(),
            4 => "Delete the configs of groups and client metrics, and raise the other features to their highest levels first.".into(),
            _ => "A change of the members or a rebalance has not ended: see chronik-server cluster list-nodes.".into(),
        })
    }
}

fn share_version_1(is_chosen: bool) -> Record {
    Record::FeatureLevel(FeatureLevelRecord { name: SHARE_VERSION_1.into(), level: is_chosen.into() })
}

fn check_supported(update: &FeatureUpdate, controller_id: BrokerId) -> Result<(), MetadataError> {
    match SUPPORTED_FEATURES.iter().find(|feature| feature.name == update.name) {
        Some(feature) if !(feature.min_level..=feature.max_level).contains(&update.level) => {
            let (min, max) = (feature.min_level, feature.max_level);
            Err(invalid(update, &format!("Local controller {controller_id} only supports versions {min}-{max}")))
        }
        Some(_) => Ok(()),
        None if update.level > 0 => {
            Err(invalid(update, &format!("Local controller {controller_id} does not support this feature.")))
        }
        None => Err(invalid(update, &format!("Feature {} not found.", update.name))),
    }
}

/// In Kafka's words.
fn invalid(update: &FeatureUpdate, why: &str) -> MetadataError {
    let FeatureUpdate { name, level, .. } = update;
    MetadataError::InvalidUpdateVersion(format!("Invalid update version {level} for feature {name}. {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::ClusterStart;
    use FeatureDirection::{Downgrade, Upgrade};

    const NAME: &str = "metadata.version";

    fn born() -> Controller {
        let mut controller = Controller::default();
        let start = ClusterStart { cluster_id: "c".into(), features: SupportedFeature::levels_at_birth() };
        let decision = controller.start_cluster(&start);
        decision.records.iter().for_each(|record| controller.apply(record));
        controller
    }

    fn update(name: &str, level: i16, direction: impl Into<Option<FeatureDirection>>) -> FeatureUpdate {
        FeatureUpdate { name: name.into(), level, direction: direction.into() }
    }

    fn asked(controller: &mut Controller, updates: &[FeatureUpdate]) -> Result<(), MetadataError> {
        let decision = controller.update_features(&UpdateFeatures { updates: updates.to_vec(), validate_only: false, controller_id: 1, understood: BTreeMap::new() });
        decision.records.iter().for_each(|record| controller.apply(record));
        decision.reply
    }

    #[track_caller]
    fn refused(controller: &mut Controller, updates: &[FeatureUpdate], why: &str) {
        let before = controller.image().features().clone();
        let error = asked(controller, updates).expect_err("it is refused").to_string();
        assert!(error.ends_with(why), "{error}");
        assert_eq!(controller.image().features(), &before);
    }

    #[test]
    fn a_level_goes_down_and_up_again_and_a_restart_leaves_it() {
        let mut controller = born();
        assert_eq!(controller.image().features()[NAME], 33);
        asked(&mut controller, &[update(NAME, 33, Upgrade)]).unwrap();
        asked(&mut controller, &[update(NAME, 7, Downgrade)]).unwrap();
        assert_eq!(controller.image().features()[NAME], 7);
        let again = ClusterStart { cluster_id: "c".into(), features: SupportedFeature::levels_at_birth() };
        assert_eq!(controller.start_cluster(&again).records, []);
        asked(&mut controller, &[update(NAME, 21, Upgrade)]).unwrap();
        assert_eq!(controller.image().features()[NAME], 21);
    }

    #[test]
    fn what_cannot_be_is_refused_whole() {
        let mut controller = born();
        let down = "without setting the upgrade type to either safe or unsafe downgrade.";
        refused(&mut controller, &[update(NAME, 8, Upgrade)], down);
        asked(&mut controller, &[update(NAME, 8, Downgrade)]).unwrap();
        refused(&mut controller, &[update(NAME, 9, Downgrade)], "Can't downgrade to a newer version.");
        refused(&mut controller, &[update(NAME, 34, Upgrade)], "Local controller 1 only supports versions 7-33");
        refused(&mut controller, &[update(NAME, 0, Downgrade)], "Local controller 1 only supports versions 7-33");
        refused(&mut controller, &[update(NAME, -1, Downgrade)], "cannot be less than 0.");
        refused(&mut controller, &[update(NAME, 9, None)], "does not support the given upgrade type.");
        refused(&mut controller, &[update(NAME, 9, Upgrade), update("x", 1, Upgrade)], "does not support this feature.");
        refused(&mut controller, &[update(NAME, 9, Upgrade), update(NAME, 9, Upgrade)], "named twice.");
        refused(&mut controller, &[update("x", 0, Downgrade)], "Feature x not found.");
    }

    #[test]
    fn level_4_enables_the_features_of_kafka_and_an_operator_can_lower_them() {
        let mut controller = born();
        assert_eq!(controller.image().feature_level(TRANSACTION_VERSION), 0);
        refused(&mut controller, &[update(TRANSACTION_VERSION, 2, Upgrade)], "which also enables it.");
        asked(&mut controller, &[update(CHRONIK_VERSION, 4, Upgrade)]).unwrap();
        assert_eq!(controller.image().feature_level(TRANSACTION_VERSION), 2);
        asked(&mut controller, &[update(TRANSACTION_VERSION, 0, Downgrade)]).unwrap();
        let mut restored = Controller::default();
        controller.image().to_records().iter().for_each(|record| restored.apply(record));
        assert_eq!(restored.image().feature_level(TRANSACTION_VERSION), 0);
        refused(&mut controller, &[update(CHRONIK_VERSION, 3, Downgrade)], "highest levels first.");
        asked(&mut controller, &[update(TRANSACTION_VERSION, 2, Upgrade)]).unwrap();
        asked(&mut controller, &[update(CHRONIK_VERSION, 3, Downgrade)]).unwrap();
        assert_eq!(controller.image().feature_level(TRANSACTION_VERSION), 0);
    }

    #[test]
    fn to_try_changes_nothing() {
        let controller = born();
        let command = UpdateFeatures { updates: [update(NAME, 9, Downgrade)].to_vec(), validate_only: true, controller_id: 1, understood: BTreeMap::new() };
        assert_eq!(controller.update_features(&command), Decision { records: Vec::new(), reply: Ok(()) });
    }
}
