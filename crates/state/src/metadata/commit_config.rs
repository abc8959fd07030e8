//! `chronik.commit`: the config that asks for quorum commit, for a topic or as the default of all topics.

use alloc::format;
use alloc::string::String;

use crate::metadata::configs::{self, ConfigMap};
use crate::metadata::quorum::Quorum;
use crate::metadata::record::{ConfigResource, ConfigResourceKind};
use crate::metadata::{Controller, ControllerSettings, Image, MetadataError, layers};

/// The name of the topic config, and of the broker config that is its default.
pub const COMMIT_CONFIG: &str = "chronik.commit";

/// The level of `chronik.version` that has the config and the voters.
pub(super) const LEVEL: i16 = 7;

/// Returns whether the partitions of a topic with these configs commit by quorum. A default in a node's file takes
/// effect when the level allows it.
fn wants_quorum(settings: &ControllerSettings, image: &Image, topic: &ConfigMap) -> bool {
    image.chronik_version() >= LEVEL
        && settings.leads_all.is_none()
        && configs::commits_by_quorum(topic, layers(settings, image))
}

/// Returns the kind of commit of a topic with these configs, before [`Quorum::with_copies`].
pub(super) fn commit_of(settings: &ControllerSettings, image: &Image, topic: &ConfigMap) -> Quorum {
    let is_wanted = wants_quorum(settings, image, topic);
    let is_set = [topic, image.broker_configs(""), &settings.configs].iter().any(|set| set.contains_key(COMMIT_CONFIG));
    let is_default = !is_wanted && !is_set && settings.leads_all.is_none() && image.defaults_to_quorum(topic);
    Quorum { is_wanted, is_default, voters: None }
}

impl Controller {
    /// Checks a change of a resource's configs from `before` to `after`.
    pub(super) fn check_commit_config(
        &self,
        resource: &ConfigResource,
        before: Option<&String>,
        after: &ConfigMap,
    ) -> Result<(), MetadataError> {
        let Some(value) = after.get(COMMIT_CONFIG).filter(|value| Some(*value) != before) else { return Ok(()) };
        let level = self.image.chronik_version();
        let refusal = if level < LEVEL {
            format!(
                "{COMMIT_CONFIG} needs chronik.version {LEVEL}, and the cluster is at {level}. Upgrade all nodes, then \
                 run: chronik-server cluster upgrade"
            )
        } else if resource.kind == ConfigResourceKind::Broker && !resource.name.is_empty() {
            format!(
                "{COMMIT_CONFIG} cannot be set on one broker, because all replicas of a partition have to commit alike. \
                 Set it on a topic, or for all brokers: chronik-server setting set --cluster {COMMIT_CONFIG}={value}"
            )
        } else if self.settings.leads_all.is_some() && value.trim() == "quorum" {
            format!(
                "{COMMIT_CONFIG}=quorum needs elections, and this node is a configured leader: a follower that is \
                 promoted could lack acknowledged records. Use in-sync, or run a cluster with [[peers]]."
            )
        } else {
            return Ok(());
        };
        Err(MetadataError::InvalidConfig(refusal))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec::Vec;

    use super::*;
    use crate::ids::TopicId;
    use crate::metadata::record::Record;
    use crate::metadata::{
        AlterConfigs, BrokerRegistration, CHRONIK_VERSION, CreatableTopic, CreateTopics, Decision, FeatureDirection,
        FeatureUpdate, LevelRange, ResourceConfigs, Restart, UpdateFeatures,
    };

    fn cluster(level: i16, settings: ControllerSettings) -> Controller {
        let mut controller = Controller::new(settings, Image::default());
        controller.apply(&Record::of_version(level));
        let registration = BrokerRegistration {
            id: 1,
            incarnation_id: [1; 16],
            directory_id: [1; 16],
            endpoints: Vec::new(),
            rack: None,
            restart: Restart::Clean,
            confirms_unsynced: false,
            min_in_sync_replicas: 0,
            fenced: false,
        };
        controller.register_broker(&registration, 1).records.iter().for_each(|record| controller.apply(record));
        controller
    }

    fn commit<R>(controller: &mut Controller, decide: impl FnOnce(&Controller) -> Decision<R>) -> R {
        let decision = decide(controller);
        assert!(controller.image().may_write(&decision.records), "{:?}", decision.records);
        decision.records.iter().for_each(|record| controller.apply(record));
        decision.reply
    }

    fn create(controller: &mut Controller, value: Option<&str>) -> Result<(), String> {
        let configs = value.iter().map(|value| (COMMIT_CONFIG.into(), Some(value.to_string()))).collect();
        let (name, topic_id) = ("t".into(), TopicId([1; 16]));
        let topic =
            CreatableTopic { name, topic_id, partitions: 1, replication_factor: 1, assignments: Vec::new(), configs };
        let command = CreateTopics { topics: [topic].into(), validate_only: false };
        commit(controller, |it| it.create_topics(&command)).remove(0).map(drop).map_err(|error| error.to_string())
    }

    fn set_default(controller: &mut Controller, broker: &str, value: Option<&str>) -> Result<(), String> {
        let resource = ConfigResource { kind: ConfigResourceKind::Broker, name: broker.into() };
        let configs = value.iter().map(|value| (COMMIT_CONFIG.into(), Some(value.to_string()))).collect();
        let command = AlterConfigs { resources: [ResourceConfigs { resource, configs }].into(), validate_only: false };
        commit(controller, |it| it.alter_configs(&command, 9)).remove(0).map_err(|error| error.to_string())
    }

    fn set_level(controller: &mut Controller, level: i16, direction: FeatureDirection) -> Result<(), String> {
        let updates = [FeatureUpdate { name: CHRONIK_VERSION.into(), level, direction: Some(direction) }].into();
        let understood = [(1, LevelRange::OURS)].into();
        let command = UpdateFeatures { updates, validate_only: false, controller_id: 1, understood };
        commit(controller, |it| it.update_features(&command)).map_err(|error| error.to_string())
    }

    fn is_wanted(controller: &Controller) -> bool {
        controller.image().partitions().all(|(_, partition)| partition.quorum.is_wanted)
    }

    #[test]
    fn the_default_of_the_cluster_reaches_existing_topics_and_keeps_the_level() {
        let mut controller = cluster(LEVEL, ControllerSettings::default());
        create(&mut controller, None).unwrap();
        assert!(!is_wanted(&controller));
        set_default(&mut controller, "", Some("quorum")).unwrap();
        assert!(is_wanted(&controller));
        assert!(
            set_level(&mut controller, 6, FeatureDirection::Downgrade).unwrap_err().contains("chronik.commit=in-sync")
        );
        set_default(&mut controller, "", None).unwrap();
        assert_eq!(
            (set_level(&mut controller, 6, FeatureDirection::Downgrade), is_wanted(&controller)),
            (Ok(()), false)
        );
    }

    #[test]
    fn a_default_in_the_file_waits_for_the_level() {
        let configs = [(COMMIT_CONFIG.into(), "quorum".into())].into();
        let mut controller = cluster(6, ControllerSettings { configs, ..ControllerSettings::default() });
        create(&mut controller, None).unwrap();
        assert!(!is_wanted(&controller));
        set_level(&mut controller, LEVEL, FeatureDirection::Upgrade).unwrap();
        assert!(is_wanted(&controller));
        assert!(set_level(&mut controller, 6, FeatureDirection::Downgrade).is_err());
    }

    #[test]
    fn refusals_name_the_cause_and_the_fix() {
        let elected = |level| cluster(level, ControllerSettings::default());
        let configured = || cluster(LEVEL, ControllerSettings { leads_all: Some(1), ..ControllerSettings::default() });
        let refusals = [
            (create(&mut elected(6), Some("in-sync")), "chronik-server cluster upgrade"),
            (set_default(&mut elected(6), "", Some("quorum")), "needs chronik.version 7"),
            (set_default(&mut elected(LEVEL), "1", Some("quorum")), "setting set --cluster"),
            (create(&mut elected(LEVEL), Some("raft")), "in-sync, quorum"),
            (create(&mut configured(), Some("quorum")), "configured leader"),
            (set_default(&mut configured(), "", Some("quorum")), "configured leader"),
        ];
        for (outcome, text) in refusals {
            assert!(outcome.as_ref().is_err_and(|error| error.contains(text)), "{outcome:?} lacks {text}");
        }
        assert_eq!(create(&mut configured(), Some("in-sync")), Ok(()));
    }
}
