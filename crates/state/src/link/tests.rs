//! Tests of single decisions. The simulator runs them together.

mod access;
mod behind;
mod moves;
mod restores;

use alloc::collections::BTreeMap;

use super::*;
use crate::access::quota::Alteration;
use crate::ids::{LogId, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::{ClusterRecord, ConfigResource, ConfigResourceKind, Record};
use crate::metadata::*;

const MIRROR: TopicId = TopicId([7; 16]);

fn configs(text: &str) -> ConfigMap {
    text.split(' ').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect()
}

fn selection(topics: &str, exclude: &str) -> Selection {
    let [topics, exclude] = [topics, exclude].map(|text| text.split_whitespace().map(Into::into).collect());
    Selection { topics, exclude, partitions_max: 10, ..Selection::default() }
}

fn apply(controller: &mut Controller, records: &[Record]) {
    records.iter().for_each(|record| controller.apply(record));
}

fn cluster(level: i16) -> Controller {
    cluster_named("west", level)
}

fn cluster_named(id: &str, level: i16) -> Controller {
    let mut controller = Controller::default();
    apply(&mut controller, &[Record::Cluster(ClusterRecord { cluster_id: id.into() }), Record::of_version(level)]);
    let registration = BrokerRegistration {
        id: 1,
        incarnation_id: [1; 16],
        directory_id: [1; 16],
        endpoints: Vec::new(),
        rack: None,
        restart: Restart::Crash,
        confirms_unsynced: false,
        min_in_sync_replicas: 0,
        fenced: false,
    };
    let records = controller.register_broker(&registration, 10).records;
    apply(&mut controller, &records);
    controller
}

/// Runs one round of the link `east`, whose source has the topic `t`.
fn sync(controller: &mut Controller, partitions: i32, own: &str, effective: &str) -> BTreeMap<String, Finding> {
    let (own, effective) = (configs(own), configs(effective));
    let topic = SourceTopic { name: "t".into(), id: TopicId([3; 16]), is_internal: false, partitions, own, effective };
    let source = SourceCluster { cluster_id: "east".into(), topics: vec![topic], ..SourceCluster::default() };
    let decision = controller.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, 1));
    apply(controller, &decision.records);
    decision.reply
}

fn with_mirror() -> Controller {
    let mut controller = cluster(LEVEL);
    assert_eq!(sync(&mut controller, 2, "", ""), BTreeMap::new());
    controller
}

fn command(controller: &mut Controller, command: Command) {
    let records = controller.change_mirror(MIRROR, &command, 2).unwrap();
    apply(controller, &records);
}

/// Replaces all configs of `t`.
fn alter(controller: &mut Controller, text: &str) -> Result<(), MetadataError> {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let configs = configs(text).into_iter().map(|(name, value)| (name, Some(value))).collect();
    let command = AlterConfigs { resources: vec![ResourceConfigs { resource, configs }], validate_only: false };
    let mut decision = controller.alter_configs(&command, 0);
    apply(controller, &decision.records);
    decision.reply.remove(0)
}

#[track_caller]
fn assert_refused<T: core::fmt::Debug>(result: Result<T, MetadataError>, text: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(text), "{error}");
}

#[test]
fn the_ids_of_a_topic_from_a_third_cluster_are_foreign_unless_its_registry_came_along() {
    for (own, of_registry, is_foreign) in [
        ("", "", false),
        ("chronik.table.subjects=(foreign-ids)", "", true),
        ("chronik.mirror.origin=south", "", true),
        ("chronik.mirror.origin=south", "chronik.mirror.origin=north", true),
        ("chronik.mirror.origin=south", "chronik.mirror.origin=south", false),
        ("chronik.mirror.origin=south", "chronik.mirror.link=from-south", false),
    ] {
        let topic = |name: &str, own| SourceTopic {
            name: name.into(),
            id: TopicId([name.len() as u8; 16]),
            is_internal: name != "t",
            partitions: 1,
            own: configs(own),
            ..SourceTopic::default()
        };
        let topics = vec![topic("t", own), topic("__schemas", of_registry)];
        let source = SourceCluster { cluster_id: "east".into(), topics, ..SourceCluster::default() };
        let mut controller = cluster(LEVEL);
        let records = controller.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, 1)).records;
        apply(&mut controller, &records);
        assert_eq!(controller.image().links().mirror(MIRROR).unwrap().has_foreign_ids, is_foreign, "{of_registry}");
    }
}

#[test]
fn an_opened_topic_gets_a_new_mirror_once_its_original_is_deleted() {
    let mut controller = cluster(LEVEL);
    assert_eq!(sync(&mut controller, 1, "chronik.mirror.origin=west", ""), BTreeMap::new());
    assert!(controller.image().links().mirror(MIRROR).is_some());
}

#[test]
fn a_mirror_keeps_the_tombstones_that_its_source_keeps_for_moved_keys() {
    for (own, keeps) in [("chronik.table=upsert", false), ("chronik.table=upsert chronik.table.key.scope=topic", true)]
    {
        let mut controller = cluster(12);
        (0..2).for_each(|_| assert_eq!(sync(&mut controller, 2, own, ""), BTreeMap::new()));
        assert_eq!(controller.image().table_keeps_tombstones(MIRROR), keeps);
    }
}

#[test]
fn patterns_choose_topics() {
    for (topics, exclude, name, is_included) in [
        ("*", "", "orders", true),
        ("order", "", "orders", false),
        ("order?", "", "orders", true),
        ("order?", "", "order", false),
        ("a*b*c", "", "abxbcbc", true),
        ("a*b*c", "", "abxbcb", false),
        ("x orders**", "", "orders", true),
        ("*", "*.tmp", "orders.tmp", false),
        ("orders", "orders", "orders", false),
        ("* __*", "", "__private", false),
        ("__private", "", "__private", true),
        ("", "", "orders", false),
    ] {
        assert_eq!(selection(topics, exclude).includes(name, false), is_included, "{topics} but {exclude}: {name}");
    }
}

#[test]
fn of_the_internal_topics_only_the_schemas_are_copied_and_they_keep_their_name() {
    let with = Selection { has_schemas: true, prefix: "east.".into(), ..selection("__consumer_offsets", "") };
    assert!(with.includes("__schemas", true) && !with.includes("__consumer_offsets", true));
    assert!(!selection("* __schemas", "").includes("__schemas", true));
    assert_eq!([with.mirror_name("__schemas", true), with.mirror_name("t", false)], ["__schemas", "east.t"]);
}

#[test]
fn each_config_has_its_fate() {
    for (name, value, fate) in [
        ("retention.ms", "1000", ConfigFate::Copied),
        ("retention.ms", "soon", ConfigFate::Unsupported),
        ("confluent.placement.constraints", "", ConfigFate::Unsupported),
        ("preallocate", "true", ConfigFate::WithoutEffect),
        ("min.insync.replicas", "2", ConfigFate::Local),
        ("remote.storage.enable", "true", ConfigFate::Local),
        ("leader.replication.throttled.replicas", "*", ConfigFate::Local),
        (READ_ONLY_CONFIG, "true", ConfigFate::Local),
    ] {
        assert_eq!(config_fate(name, value), fate, "{name}={value}");
    }
}

#[test]
fn a_mirror_follows_the_configs_of_its_source_and_keeps_its_local_ones() {
    let mut controller = with_mirror();
    alter(&mut controller, "chronik.mirror.link=east min.insync.replicas=1 segment.ms=9000000").unwrap();
    let effective = "retention.ms=5 cleanup.policy=delete segment.ms=8000000";
    sync(&mut controller, 3, "retention.bytes=7 min.insync.replicas=3 unknown=1", effective);
    let topic = controller.image().topic("t").unwrap();
    let expected = configs("chronik.mirror.link=east min.insync.replicas=1 retention.bytes=7 retention.ms=5");
    assert_eq!((&*topic.configs, topic.partitions.len()), (&expected, 3));
    assert!(
        matches!(&sync(&mut controller, 11, "", "")["t"], Finding::Refused(text) if text.contains("max_partitions"))
    );
}

#[test]
fn clients_neither_make_nor_open_nor_grow_a_mirror() {
    let mut controller = with_mirror();
    alter(&mut controller, "").unwrap();
    assert_eq!(controller.image().topic("t").unwrap().mirror_link(), Some("east"));
    assert_refused(alter(&mut controller, "chronik.mirror.link=north"), "Only a link");
    let topics = vec![TopicPartitions { name: "t".into(), count: 3, assignments: None }];
    let grown = controller.create_partitions(&CreatePartitions { topics, validate_only: false });
    assert_refused(grown.reply[0].clone(), "mirror of link east");
    command(&mut controller, Command::Failover);
    assert_refused(alter(&mut controller, "chronik.mirror.link=east"), "Only a link");
    for (level, name, text, refusal) in [
        (LEVEL, "u", "chronik.mirror.link=east", "Only a link"),
        (LEVEL - 1, "u", "chronik.read.only=true", "needs chronik.version 9"),
        (LEVEL, "__consumer_offsets", "chronik.read.only=true", "internal topic"),
    ] {
        assert_refused(check_link_configs(cluster(level).image(), name, &configs(text)), refusal);
    }
}

#[test]
fn a_cancelled_promotion_does_not_open() {
    let mut controller = with_mirror();
    command(&mut controller, Command::Promote);
    assert_refused(controller.change_mirror(MIRROR, &Command::Open { promoting_since_ms: 1 }, 3), "cancelled");
    command(&mut controller, Command::Resume);
    assert_refused(controller.change_mirror(MIRROR, &Command::Open { promoting_since_ms: 2 }, 3), "cancelled");
}

#[test]
fn a_topic_opens_after_its_source_even_if_its_clock_is_behind() {
    let mut controller = with_mirror();
    command(&mut controller, Command::Failover);
    alter(&mut controller, "chronik.mirror.origin=east chronik.read.only=true").unwrap();
    let source = controller.image().links().mirror(MIRROR).unwrap().source.clone();
    let (opened_ms, new_id) = (60_000, TopicId([8; 16]));
    let reversal = Reversal { source, source_partitions: 2, opened_ms, leader_epochs: None, kept: None, new_id };
    command(&mut controller, Command::Reverse(reversal));
    let records = controller.change_mirror(new_id, &Command::Failover, 3).unwrap();
    apply(&mut controller, &records);
    assert!(controller.image().links().mirror(new_id).unwrap().since_ms > opened_ms);
}

#[test]
fn a_second_promotion_in_the_same_millisecond_is_another_one() {
    let mut controller = with_mirror();
    for step in [Command::Promote, Command::Resume, Command::Promote] {
        command(&mut controller, step);
    }
    assert_refused(controller.change_mirror(MIRROR, &Command::Open { promoting_since_ms: 2 }, 3), "cancelled");
}

#[test]
fn a_snapshot_restores_the_links_and_a_deletion_leaves_nothing() {
    let mut controller = with_mirror();
    let marks = vec![Mark { leader_epoch: 0, start_offset: 0, source_epoch: 4, has_batches: true }];
    let partition = MirrorPartition { revision: 1, marks, missed_offsets: 3, ..MirrorPartition::default() };
    let log = LogId { topic: MIRROR, partition: 1 };
    let records =
        controller.report_mirrors(vec![Report { log, leader_epoch: 0, partition: partition.clone() }]).records;
    apply(&mut controller, &records);
    let mut restored = Controller::default();
    apply(&mut restored, &controller.image().to_records());
    assert_eq!(
        (restored.image().links(), restored.image().links().partition(log)),
        (controller.image().links(), &partition)
    );
    controller.apply(&Record::RemoveTopic(record::RemoveTopicRecord { topic_id: MIRROR }));
    assert_eq!(controller.image().links(), &Links::default());
}

#[test]
fn a_link_changes_only_the_quotas_that_it_has_copied() {
    let quota = |name, rate| Alteration {
        entity: vec![("user", Some(name))],
        changes: vec![("producer_byte_rate", Some(rate))],
    };
    let mut controller = with_mirror();
    controller.apply(&Record::Quota(quota("own", 1.0).as_record().unwrap()));
    let before = controller.image().quotas().describe(&[], false).unwrap();
    let mut sync = |quotas| {
        let source = SourceAccess { cluster_id: "east", quotas, ..SourceAccess::default() };
        let records = controller.sync_access("east", "", &source).records;
        apply(&mut controller, &records);
        controller.image().quotas().describe(&[], false).unwrap()
    };
    let copied = sync(Some(vec![quota("own", 2.0), quota("other", 3.0)]));
    assert!(
        copied.len() == 2 && copied.contains(&before[0]) && copied.contains(&quota("other", 3.0).as_record().unwrap())
    );
    assert_eq!(sync(None), copied, "quotas that could not be read stay");
    assert_eq!(sync(Some(Vec::new())), before);
}

#[test]
fn a_downgrade_waits_for_mirrors_and_read_only_topics_and_drops_the_rest() {
    let downgrade = |controller: &Controller| {
        let direction = Some(FeatureDirection::Downgrade);
        let updates = vec![FeatureUpdate { name: CHRONIK_VERSION.into(), level: LEVEL - 1, direction }];
        let understood = [(1, LevelRange::OURS)].into();
        let decision =
            controller.update_features(&UpdateFeatures { updates, validate_only: false, controller_id: 1, understood });
        decision.reply.map(|()| decision.records)
    };
    let mut controller = with_mirror();
    assert_refused(downgrade(&controller), "Mirror topics need level 9");
    command(&mut controller, Command::Failover);
    alter(&mut controller, "chronik.mirror.origin=east chronik.read.only=true").unwrap();
    assert_refused(downgrade(&controller), "Read-only topics need level 9");
    controller.apply(&crate::metadata::record::config_record("t", READ_ONLY_CONFIG, None));
    let records = downgrade(&controller).unwrap();
    apply(&mut controller, &records);
    assert_eq!(controller.image().links(), &Links::default());
    assert_eq!(*controller.image().topic("t").unwrap().configs, ConfigMap::new());
}

#[test]
fn a_source_stays_open_until_the_copy_has_reached_its_first_ends() {
    let (stored, mut closing) = (MirrorPartition::default(), Closing::default());
    let at = |end, copied| PartitionEnds { source: Some((0, end)), copy: Some((copied, Some(0))), stored: &stored };
    assert_eq!(
        closing.on_ends(&[at(9, 3), PartitionEnds { source: None, ..at(5, 5) }], 0),
        Err(Obstacle::NoSourceLeader(1))
    );
    assert_eq!(closing.on_ends(&[PartitionEnds { copy: None, ..at(9, 3) }, at(5, 5)], 0), Err(Obstacle::NoLeader(0)));
    assert_eq!(closing.on_ends(&[at(20, 3), at(5, 4)], 0), Err(Obstacle::Backlog(7)));
    assert_eq!(closing.on_ends(&[at(30, 9), at(8, 5)], 0), Err(Obstacle::Backlog(24)), "a burst");
    assert_eq!(closing.on_ends(&[at(30, 25), at(8, 5)], 0), Ok(()), "producers go on");
    assert_eq!(closing.on_ends(&[at(30, 25), at(4, 4)], 0), Ok(()), "the source was truncated");
    let other_leader = PartitionEnds { source: Some((1, 8)), ..at(8, 5) };
    assert_eq!(closing.on_ends(&[at(30, 9), other_leader], 0), Err(Obstacle::Unchecked(1)));
    let overtaken = MirrorPartition { missed_offsets: 1, ..MirrorPartition::default() };
    assert_eq!(closing.on_ends(&[PartitionEnds { stored: &overtaken, ..at(30, 30) }], 0), Err(Obstacle::Incomplete(0)));
}

#[test]
fn a_source_stays_open_while_its_producers_outrun_the_copy() {
    let (stored, mut closing) = (MirrorPartition::default(), Closing::default());
    let mut read = |end, copied, now_ms| {
        let ends = PartitionEnds { source: Some((0, end)), copy: Some((copied, Some(0))), stored: &stored };
        closing.on_ends(&[ends], now_ms)
    };
    for second in 0..20 {
        assert!(read(100 + 20 * second, 10 * second, 1_000 * second).is_err(), "second {second}");
    }
    assert_eq!(read(500, 439, 20_000), Err(Obstacle::Backlog(1)));
    assert_eq!(read(520, 460, 21_000), Ok(()), "the end of 3 s ago");
    assert_eq!(read(900, 519, 40_000), Err(Obstacle::Backlog(1)));
    assert_eq!(read(999, 900, 60_000), Ok(()), "the end of the reading before a slow round");
}

#[test]
fn a_cancelled_promotion_reports_its_closed_source_until_that_opens() {
    let round = |controller: &mut Controller, own: &str, now_ms| {
        let topic = SourceTopic {
            name: "t".into(),
            id: TopicId([3; 16]),
            partitions: 2,
            own: configs(own),
            ..Default::default()
        };
        let source = SourceCluster { cluster_id: "east".into(), topics: vec![topic], ..SourceCluster::default() };
        let decision = controller.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, now_ms));
        apply(controller, &decision.records);
        decision.reply.get("t") == Some(&Finding::SourceClosed)
    };
    let (mut controller, closed) = (with_mirror(), "chronik.read.only=true");
    assert!(!round(&mut controller, closed, 9), "its operator has closed it");
    command(&mut controller, Command::Promote);
    assert!(!round(&mut controller, closed, 9));
    command(&mut controller, Command::Pause);
    assert!(!round(&mut controller, "", 9));
    assert!(round(&mut controller, closed, 9), "the request of the promotion has arrived late");
    command(&mut controller, Command::Resume);
    assert!(round(&mut controller, closed, 900_000));
    command(&mut controller, Command::Promote);
    assert!(!round(&mut controller, closed, 900_000));
    command(&mut controller, Command::Resume);
    assert!(!round(&mut controller, "", 900_000));
    assert!(!round(&mut controller, closed, 900_000), "its operator has closed it again");
}

#[test]
fn only_offsets_that_are_pending_at_each_look_keep_a_source_open() {
    let mut closing = Closing::default();
    for (found, blocking) in [("abc", Some("a")), ("bcd", Some("b")), ("acd", Some("c")), ("abd", None)] {
        let found = found.chars().map(|group| (group.into(), 0)).collect();
        assert_eq!(closing.on_pending_offsets(found), blocking);
    }
}
