//! Tests of the limits of teams.

use proptest::prelude::*;

use super::*;
use crate::ids::TopicId;
use crate::metadata::record::{BrokerRecord, ConfigResource, ConfigResourceKind, Record};
use crate::metadata::{
    AlterConfigs, Controller, CreatableTopic, CreatePartitions, CreateTopics, Decision, Image, Reassignment,
    ResourceConfigs, TopicCreation, TopicKey, TopicPartitions,
};

const NAMES: [&str; 4] = ["a.one", "a.two", "a.kept", "free"];
const CONFIGS: [&str; 8] = [
    "",
    "retention.ms=5",
    "retention.ms=11",
    "retention.ms=5 min.insync.replicas=2",
    "min.insync.replicas=2",
    "retention.ms=5 min.insync.replicas=2 chronik.team=a",
    "cleanup.policy=compact min.insync.replicas=2",
    "chronik.team=a",
];
const DEFAULTS: [&str; 4] =
    ["", "log.retention.ms=5", "log.retention.ms=5 min.insync.replicas=2", "log.cleanup.policy=compact"];

fn pairs(text: &str) -> Vec<(String, Option<String>)> {
    text.split(' ')
        .filter_map(|pair| pair.split_once('='))
        .map(|(name, value)| (name.into(), Some(value.into())))
        .collect()
}

fn commit<T>(
    controller: &mut Controller,
    decide: impl FnOnce(&Controller) -> Decision<Vec<Result<T, MetadataError>>>,
) -> Vec<bool> {
    let decision = decide(controller);
    assert!(controller.image().may_write(&decision.records));
    decision.records.iter().for_each(|record| controller.apply(record));
    decision.reply.iter().map(Result::is_ok).collect()
}

fn configure(controller: &mut Controller, kind: ConfigResourceKind, items: &[(&str, &str)]) -> Vec<bool> {
    let item = |(name, configs): &(&str, &str)| ResourceConfigs {
        resource: ConfigResource { kind, name: (*name).into() },
        configs: pairs(configs),
    };
    let command = AlterConfigs { resources: items.iter().map(item).collect(), validate_only: false };
    commit(controller, |controller| controller.alter_configs(&command, 0))
}

fn cluster(team: &str) -> Controller {
    let mut controller = Controller::default();
    controller.apply(&Record::of_version(13));
    for id in 1..=3 {
        let broker = BrokerRecord::unregistered(id, [id as u8; 16], Vec::new(), None);
        controller.apply(&Record::Broker(BrokerRecord { epoch: 1, fenced: false, ..broker }));
    }
    assert_eq!(configure(&mut controller, ConfigResourceKind::Team, &[("a", team)]), [true]);
    controller
}

fn topic(name: &str, id: u8, partitions: i32, replication_factor: i16, configs: &str) -> CreatableTopic {
    let (name, topic_id) = (name.into(), TopicId([id; 16]));
    CreatableTopic { name, topic_id, partitions, replication_factor, assignments: Vec::new(), configs: pairs(configs) }
}

proptest! {
    #[test]
    fn no_series_of_requests_takes_a_team_beyond_its_limits(steps in prop::collection::vec((0..7u8, 0..4usize, 1..4i32, 0..8usize), 1..60)) {
        let limits = "prefixes=a. max.partitions=5 max.retention.ms=10 min.insync.replicas=2 protected.topics=a.kept";
        let mut controller = cluster(limits);
        for (id, (kind, name, count, choice)) in (1..).zip(steps) {
            let (name, had_kept) = (NAMES[name], controller.image().topic("a.kept").is_some());
            let replicas = Some(Vec::from_iter(1..=count));
            match kind {
                0 | 1 => {
                    let topics = vec![topic(name, id, count, 1 + (id % 3) as i16, CONFIGS[choice])];
                    commit(&mut controller, |it| it.create_topics(&CreateTopics { topics, validate_only: false }))
                }
                2 => {
                    let topics = NAMES.map(|name| TopicPartitions { name: name.into(), count, assignments: None }).into();
                    commit(&mut controller, |it| it.create_partitions(&CreatePartitions { topics, validate_only: false }))
                }
                3 => configure(&mut controller, ConfigResourceKind::Topic, &[(name, CONFIGS[choice])]),
                4 => configure(&mut controller, ConfigResourceKind::Broker, &[("", DEFAULTS[choice % 4])]),
                5 => commit(&mut controller, |it| it.delete_topics(&[TopicKey::Name(name.into())])),
                _ => {
                    let wanted = Reassignment { topic: name.into(), partition: 0, replicas, may_change_count: true };
                    commit(&mut controller, |it| it.reassign_partitions(&[wanted]))
                }
            };
            let image = controller.image();
            let topics = Vec::from_iter(image.topics().filter(|topic| topic.name.starts_with("a.") || topic.configs.contains_key(TEAM_CONFIG)));
            prop_assert!(topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() <= 5);
            prop_assert!(!had_kept || image.topic("a.kept").is_some());
            for topic in topics {
                let settings = controller.topic_settings(&topic.configs);
                prop_assert!(settings.compact || settings.retention_ms.is_some_and(|ms| ms <= 10));
                prop_assert!(topic.partitions.values().all(|partition| partition.target().count() >= 2 && partition.min_in_sync_replicas >= 2));
            }
        }
    }
}

#[test]
fn the_topics_of_one_request_count_together_in_all_its_parts() {
    for validate_only in [true, false] {
        let mut controller = cluster("prefixes=a. max.partitions=3");
        let topics = Vec::from_iter((1..=4).map(|id| topic(&format!("a.{id}"), id, 1, 1, "")));
        let command = CreateTopics { topics, validate_only };
        let mut creation = TopicCreation::of(&command);
        let parts = command.topics.chunks(2).flat_map(|part| commit(&mut controller, |it| creation.decide(it, part)));
        assert_eq!(Vec::from_iter(parts), [true, true, true, false]);
    }
}

#[test]
fn a_name_or_a_user_is_in_one_team_also_after_a_snapshot() {
    let mut controller = cluster("prefixes=a.,a.b users=CN=x%2CO=y");
    let teams = [
        ("b", "prefixes=a"),
        ("c", "prefixes=a.c"),
        ("d", "users=User:CN=x%2CO=y"),
        ("e", "prefixes=e"),
        ("f", "prefixes=e."),
    ];
    assert_eq!(configure(&mut controller, ConfigResourceKind::Team, &teams), [false, false, false, true, false]);
    let mut image = Image::default();
    controller.image().to_records().iter().for_each(|record| image.apply(record));
    assert_eq!(image.teams(), controller.image().teams());
    let found = ["a.c", "a", "e", "f"].map(|name| image.teams().of_name(name).map(|team| &*team.name));
    assert_eq!(found, [Some("a"), None, Some("e"), None]);
    assert!(image.teams().of_user("CN=x,O=y").is_some());
}

#[test]
fn a_prefix_or_a_user_that_binds_no_client_is_refused() {
    let is_valid = |key: &str, value: &str| Team::parse("a", &ConfigMap::from([(key.into(), value.into())])).is_ok();
    for prefixes in ["a.%2C b.", "a. b.", "a.;b.", "[a.,b.]", "^a"] {
        assert!(!is_valid(PREFIXES, prefixes), "{prefixes}");
    }
    for users in ["a%2C b", "User:a User:b", "*", "User:*", "a-*", "user:a", "Group:a", "User:", "CN=a,O=b"] {
        assert!(!is_valid(USERS, users), "{users}");
    }
    assert!(is_valid(PREFIXES, "a., b_") && is_valid(USERS, "Ann Lee, User:b, CN=a%2CO=b, CN=c"));
}

#[test]
fn a_new_topic_belongs_to_its_creator_unless_it_names_a_team() {
    let mut controller = cluster("prefixes=a. users=ann");
    assert_eq!(configure(&mut controller, ConfigResourceKind::Team, &[("b", "prefixes=b.")]), [true]);
    let command = CreateTopics { topics: vec![topic("b.source", 1, 1, 1, "")], validate_only: false };
    assert_eq!(commit(&mut controller, |it| it.create_topics(&command)), [true]);
    let source = controller.image().topic("b.source").map(|topic| &**topic);
    for (name, configs, creator, expected) in [
        ("new", "", Creator::User("ann"), "chronik.team=a"),
        ("new", "", Creator::User("bob"), ""),
        ("b.new", "", Creator::User("ann"), ""),
        ("new", "chronik.team=b", Creator::User("ann"), "chronik.team=b"),
        ("new", "", Creator::ShareGroup { id: "a.group", source }, "chronik.team=a"),
        ("new", "", Creator::ShareGroup { id: "group", source }, "chronik.team=b"),
        ("a.new", "", Creator::ShareGroup { id: "group", source }, ""),
    ] {
        let mut new = topic(name, 2, 1, 1, configs);
        controller.image().teams().assign(&mut new, creator);
        assert_eq!(new.configs, pairs(expected), "{name} {creator:?}");
    }
}

#[test]
fn work_that_counts_already_is_never_refused() {
    let controller = cluster("prefixes=a. max.groups=1 max.producers=1");
    let (team, mut usage) = (controller.image().teams().named("a").unwrap(), Usage::default());
    assert_eq!([7, 8, 7].map(|id| usage.admit_producer(team, id, 0).is_ok()), [true, false, true]);
    assert_eq!(refusing_team(&usage.admit_producer(team, 8, 0).unwrap_err()), Some("a"));
    usage.expire_producers(10, 10);
    assert!(usage.admit_producer(team, 8, 10).is_ok());
    let groups = [("g", false), ("h", false), ("moved", true), ("g", false)];
    assert_eq!(groups.map(|(id, exists)| usage.admit_group(team, id, exists, 0).is_ok()), [true, false, true, true]);
    usage.expire_groups(&["moved".into()].into(), 1);
    assert_eq!(usage.groups(), 2);
    usage.expire_groups(&["moved".into()].into(), 60_000);
    assert_eq!(usage.groups(), 1);
}

#[test]
fn a_topic_joins_a_team_only_if_each_partition_has_enough_replicas() {
    let mut controller = cluster("prefixes=a. min.insync.replicas=2");
    let topics = vec![topic("free", 1, 2, 1, "")];
    commit(&mut controller, |it| it.create_topics(&CreateTopics { topics, validate_only: false }));
    let wanted =
        Reassignment { topic: "free".into(), partition: 0, replicas: Some(vec![1, 2]), may_change_count: true };
    assert_eq!(commit(&mut controller, |it| it.reassign_partitions(&[wanted])), [true]);
    assert_eq!(configure(&mut controller, ConfigResourceKind::Topic, &[("free", CONFIGS[5])]), [false]);
}
