use super::*;
use crate::ids::{BrokerId, TopicId};
use crate::metadata::configs::{BrokerLayers, describe_topic};
use crate::metadata::{
    AlterConfigs, BrokerRegistration, CHRONIK_VERSION, ClusterStart, Controller, ControllerSettings, CreatableTopic,
    CreateTopics, Decision, FeatureDirection, FeatureUpdate, LastRun, LevelRange, PartitionAssignment, Reassignment,
    ResourceConfigs, Restart, UpdateFeatures, topic_name,
};

const IN_SYNC: &[(&str, &str)] = &[(COMMIT_CONFIG, "in-sync")];
const INTERVAL: &[(&str, &str)] = &[(SYNC_CONFIG, "interval")];

/// Three nodes.
struct Cluster(Controller);

impl Cluster {
    fn founded_at(level: i16) -> Self {
        Cluster::with(level, ControllerSettings::default())
    }

    fn with(level: i16, settings: ControllerSettings) -> Self {
        let mut cluster = Cluster(Controller::new(settings, Image::default()));
        let records = [Record::of_version(level)].into_iter().chain(Record::of_default_commit(level)).collect();
        cluster.commit(Decision { records, reply: () });
        (1..=3).for_each(|id| cluster.register(id, false));
        cluster
    }

    fn commit<R>(&mut self, decision: Decision<R>) -> R {
        assert!(self.0.image().may_write(&decision.records), "{:?}", decision.records);
        decision.records.iter().for_each(|record| self.0.apply(record));
        decision.reply
    }

    fn register(&mut self, id: BrokerId, confirms_unsynced: bool) {
        let registration = BrokerRegistration {
            id,
            incarnation_id: [1 + u8::from(confirms_unsynced); 16],
            directory_id: [id as u8; 16],
            endpoints: Vec::new(),
            rack: None,
            restart: Restart::Clean,
            confirms_unsynced,
            min_in_sync_replicas: 0,
            fenced: false,
        };
        let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
        self.commit(self.0.admit_broker(&start, &registration, LastRun::default(), 1)).unwrap();
    }

    fn create(&mut self, name: &str, copies: BrokerId, configs: &[(&str, &str)]) -> &mut Self {
        let topic = CreatableTopic {
            name: name.into(),
            topic_id: TopicId([1 + self.0.image().topic_count() as u8; 16]),
            partitions: -1,
            replication_factor: -1,
            assignments: [PartitionAssignment { partition: 0, replicas: (1..=copies).collect() }].into(),
            configs: given(configs),
        };
        let command = CreateTopics { topics: [topic].into(), validate_only: false };
        self.commit(self.0.create_topics(&command)).remove(0).unwrap();
        self
    }

    /// Replaces the configs of a topic, or with an empty name those of all brokers.
    fn set(&mut self, name: &str, configs: &[(&str, &str)]) -> &mut Self {
        let kind = if name.is_empty() { ConfigResourceKind::Broker } else { ConfigResourceKind::Topic };
        let resource =
            ResourceConfigs { resource: ConfigResource { kind, name: name.into() }, configs: given(configs) };
        let command = AlterConfigs { resources: [resource].into(), validate_only: false };
        self.commit(self.0.alter_configs(&command, 9)).remove(0).unwrap();
        self
    }

    fn set_level(&mut self, level: i16) -> Result<(), String> {
        let is_lower = level < self.0.image().chronik_version();
        let direction = Some(if is_lower { FeatureDirection::Downgrade } else { FeatureDirection::Upgrade });
        let updates = [FeatureUpdate { name: CHRONIK_VERSION.into(), level, direction }].into();
        let understood = (1..=3).map(|id| (id, LevelRange::OURS)).collect();
        let command = UpdateFeatures { updates, validate_only: false, controller_id: 1, understood };
        self.commit(self.0.update_features(&command)).map_err(|error| error.to_string())
    }

    fn partition(&self, name: &str) -> &Partition {
        self.0.image().partition(self.0.image().topic(name).unwrap().id, 0).unwrap()
    }

    /// Also checks that DescribeConfigs says the same.
    fn is_quorum(&self, name: &str) -> bool {
        let (image, partition, node) = (self.0.image(), self.partition(name), &self.0.settings.configs);
        let topic = &image.topic(name).unwrap().configs;
        let layers = BrokerLayers { cluster: image.broker_configs(""), ..BrokerLayers::of_node(node) };
        let mut described = describe_topic(topic, layers);
        image.describe_default_commit(&mut described, topic, partition.copies());
        let shown = described.into_iter().find(|config| config.name == COMMIT_CONFIG).unwrap().value;
        assert_eq!(shown.as_deref(), Some(if partition.quorum.is_wanted { "quorum" } else { "in-sync" }));
        partition.quorum.is_wanted
    }
}

fn given(configs: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
    configs.iter().map(|(name, value)| (name.to_string(), Some(value.to_string()))).collect()
}

#[test]
fn a_new_cluster_commits_by_quorum_with_three_synced_copies() {
    let mut cluster = Cluster::founded_at(LEVEL);
    cluster.create("three", 3, &[]).create(topic_name::TRANSACTION_STATE, 3, &[]);
    cluster.create("two", 2, &[]).create("unsynced", 3, INTERVAL).create("set", 3, IN_SYNC);
    assert_eq!(["three", topic_name::TRANSACTION_STATE].map(|name| cluster.is_quorum(name)), [true; 2]);
    assert_eq!(["two", "unsynced", "set"].map(|name| cluster.is_quorum(name)), [false; 3]);
    assert!(cluster.set("unsynced", &[]).is_quorum("unsynced") && !cluster.set("three", INTERVAL).is_quorum("three"));
}

#[test]
fn settings_of_the_cluster_and_of_the_nodes_come_first() {
    for configs in [IN_SYNC, INTERVAL] {
        let mut cluster = Cluster::founded_at(LEVEL);
        assert!(!cluster.create("t", 3, &[]).set("", configs).is_quorum("t"));
        assert!(cluster.set("", &[]).is_quorum("t"));
    }
    let configs = [(COMMIT_CONFIG.into(), "in-sync".into())].into();
    let mut by_file = Cluster::with(LEVEL, ControllerSettings { configs, ..ControllerSettings::default() });
    assert!(!by_file.create("t", 3, &[]).is_quorum("t"));

    let mut cluster = Cluster::founded_at(LEVEL);
    cluster.create("t", 3, &[]).create("synced", 3, &[(SYNC_CONFIG, "commit")]).register(3, true);
    assert_eq!(["t", "synced"].map(|name| cluster.is_quorum(name)), [false, true], "one node has sync = interval");
}

#[test]
fn an_upgraded_cluster_keeps_the_in_sync_commit() {
    let mut cluster = Cluster::founded_at(6);
    cluster.create("old", 3, &[]).set_level(LEVEL).unwrap();
    assert!(!cluster.create("new", 3, &[]).is_quorum("new") && !cluster.is_quorum("old"));
}

#[test]
fn the_default_follows_a_change_of_the_replication_factor() {
    let mut cluster = Cluster::founded_at(LEVEL);
    cluster.create("t", 3, &[]);
    let mut reassign = |replicas: &[BrokerId]| {
        let replicas = Some(replicas.to_vec());
        let wanted = Reassignment { topic: "t".into(), partition: 0, replicas, may_change_count: true };
        cluster.commit(cluster.0.reassign_partitions(&[wanted]));
        cluster.commit(cluster.0.end_verified_moves(cluster.0.image().awaited_verifications()));
        assert!(!cluster.is_quorum("t"));
    };
    reassign(&[1, 2]);
    reassign(&[1, 2, 3]);
    let mut edit = Edit::of(cluster.partition("t"));
    edit.set_in_sync(&[1, 2, 3]);
    assert!(edit.finish().unwrap().quorum.is_wanted, "the move has ended");
}

#[test]
fn a_downgrade_needs_the_in_sync_commit_and_ends_the_default() {
    let mut cluster = Cluster::founded_at(LEVEL);
    cluster.create("three", 3, &[]).create("set", 3, IN_SYNC);
    let before = cluster.0.image().clone();
    assert!(cluster.set_level(6).unwrap_err().contains("setting set --cluster chronik.commit=in-sync"));
    assert_eq!(cluster.0.image().to_records(), before.to_records());
    let mut of_two_copies = Cluster::founded_at(LEVEL);
    for cluster in [cluster.set("", IN_SYNC), of_two_copies.create("two", 2, &[])] {
        cluster.set_level(6).unwrap();
        assert!(cluster.0.image().to_records().iter().all(|record| record.level() <= 6));
        cluster.set_level(LEVEL).unwrap();
        assert!(!cluster.create("later", 3, &[]).is_quorum("later"));
    }
}
