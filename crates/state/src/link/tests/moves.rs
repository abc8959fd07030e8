//! The state, the records and the group offsets that a move must keep.

use super::*;
use crate::metadata::configs::{BrokerLayers, ConfigSource, STATE_CONFIGS, TopicSettings, describe_topic};

/// Returns a cluster whose topic `t` can be reversed, and the command for that.
fn reversible() -> (Controller, Reversal) {
    let mut controller = with_mirror();
    command(&mut controller, Command::Failover);
    alter(&mut controller, "chronik.read.only=true").unwrap();
    let source = controller.image().links().mirror(MIRROR).unwrap().source.clone();
    let (leader_epochs, new_id) = (Some(vec![1, 1]), TopicId([8; 16]));
    (controller, Reversal { source, source_partitions: 2, opened_ms: 5, leader_epochs, kept: None, new_id })
}

#[test]
fn replacing_the_configs_keeps_the_state_of_the_server() {
    let (mut controller, _) = reversible();
    controller.apply(&crate::metadata::record::config_record("t", crate::backup::RESTORE_CONFIG, Some("b")));
    alter(&mut controller, "segment.ms=9000000").unwrap();
    alter(&mut controller, "retention.ms=5").unwrap();
    let expected = "chronik.mirror.origin=east chronik.read.only=true chronik.restore.unfinished=b retention.ms=5";
    assert_eq!(*controller.image().topic("t").unwrap().configs, configs(expected));
    alter(&mut controller, "chronik.read.only=false").unwrap();
    assert_eq!(controller.image().topic("t").unwrap().configs[READ_ONLY_CONFIG], "false");
}

#[test]
fn tools_see_the_state_of_the_server_as_read_only_defaults() {
    let (mut topic, node) = (configs("retention.ms=5"), ConfigMap::new());
    topic.extend(STATE_CONFIGS.map(|name| (name.to_string(), "true".to_string())));
    for mut config in describe_topic(&topic, BrokerLayers::of_node(&node)) {
        config.hide_state_from_tools();
        assert_eq!(config.source == ConfigSource::DynamicTopic, config.name == "retention.ms");
        assert_eq!(config.read_only, STATE_CONFIGS.contains(&config.name));
    }
}

#[test]
fn retention_deletes_nothing_of_a_mirror_on_the_disk_or_in_the_store() {
    let node = ConfigMap::new();
    let expires = |more: &str| {
        let topic = configs(&format!("retention.ms=5 remote.storage.enable=true {more}"));
        let settings = TopicSettings::resolve(&topic, BrokerLayers::of_node(&node));
        (settings.delete, settings.tier.unwrap().total.ms)
    };
    assert_eq!([expires(""), expires("chronik.mirror.link=east")], [(true, Some(5)), (false, None)]);
    assert_eq!([(9, 4), (4, 4), (4, 9), (4, -1)].map(|(a, b)| missing_head(a, b)), [Some(4..9), None, None, None]);
}

#[test]
fn a_mirror_accepts_the_timestamps_that_an_older_kafka_accepts() {
    let unlimited = i64::MAX.to_string();
    for (source, after, before) in [
        ("difference.max.ms=MAX", &*unlimited, None),
        ("difference.max.ms=70", "70", Some("70")),
        ("difference.max.ms=70 after.max.ms=5 before.max.ms=MAX", "5", Some("70")),
        ("after.max.ms=9", "9", None),
    ] {
        let source = format!(" {source}").replace(' ', " message.timestamp.").replace("MAX", &unlimited);
        let (mut controller, mut effective) = (cluster(LEVEL), configs(&source));
        modernize_configs(&mut ConfigMap::new(), &mut effective);
        let effective: Vec<String> = effective.iter().map(|(name, value)| format!("{name}={value}")).collect();
        sync(&mut controller, 1, "", &effective.join(" "));
        let topic = controller.image().topic("t").unwrap();
        let limit = |side| topic.configs.get(&format!("message.timestamp.{side}.max.ms")).map(String::as_str);
        assert_eq!((limit("after"), limit("before")), (Some(after), before), "{source}");
    }
}

#[test]
fn a_reversal_that_copies_again_needs_the_leaders_of_its_comparison() {
    let (controller, reversal) = reversible();
    let reverse = |epochs: &[i32]| {
        let reversal = Reversal { leader_epochs: Some(epochs.to_vec()), ..reversal.clone() };
        controller.change_mirror(MIRROR, &Command::Reverse(reversal), 6)
    };
    assert!(reverse(&[1, 1]).is_ok());
    assert_refused(reverse(&[1, 0]), "has changed since the comparison");
    assert_refused(reverse(&[1]), "has changed since the comparison");
}

#[test]
fn a_reversal_and_a_resync_obey_the_keys_of_the_link() {
    let (controller, reversal) = reversible();
    let reverse = |source_partitions, selection: Option<&Selection>| {
        controller
            .admit_mirror(MIRROR, &Command::Reverse(Reversal { source_partitions, ..reversal.clone() }), |_| selection)
    };
    let all = selection("*", "");
    assert_eq!(reverse(10, Some(&all)), Ok(()));
    assert_refused(reverse(11, Some(&all)), "max_partitions");
    assert_refused(reverse(2, Some(&selection("*", "t"))), "does not select");
    assert_refused(reverse(2, Some(&selection("u", ""))), "does not select");
    assert_refused(reverse(2, None), "lacks link east");
    let resync = |partitions| {
        let successor = Some(Successor { cluster_id: "east".into(), topic_id: TopicId([4; 16]), partitions });
        with_mirror().admit_mirror(MIRROR, &Command::Resync { new_id: TopicId([8; 16]), successor }, |_| Some(&all))
    };
    assert_eq!(resync(10), Ok(()));
    assert_refused(resync(11), "max_partitions");
}

#[test]
fn a_group_gets_the_offset_of_the_source_or_is_named() {
    use GroupStep::*;
    for ([source, here, copied], has_members, step) in [
        ([Some(5), None, None], false, Commit(5)),
        ([Some(70), Some(5), None], false, Commit(50)),
        ([Some(5), Some(9), Some(9)], false, Commit(5)),
        ([Some(5), Some(9), Some(5)], false, Conflict),
        ([None, Some(9), Some(9)], false, Conflict),
        ([None, Some(9), None], false, Keep),
        ([Some(5), Some(5), Some(5)], true, Keep),
        ([Some(5), Some(9), Some(5)], true, ReadsHere),
        ([Some(5), Some(9), Some(9)], true, Conflict),
        ([Some(9), Some(5), Some(5)], true, Conflict),
        ([Some(9), None, None], true, Conflict),
    ] {
        let position = GroupPosition { source, here, copied, inherited: None, high_watermark: 50, has_members };
        assert_eq!(position.step(), step, "{position:?}");
    }
}

#[test]
fn a_new_metadata_leader_sets_back_no_offset_that_it_has_found() {
    let (here, inherited) = (Some(9), Some(9));
    let step =
        |source| GroupPosition { source, here, copied: None, inherited, high_watermark: 50, has_members: false }.step();
    assert_eq!([None, Some(5), Some(12)].map(step), [GroupStep::Conflict, GroupStep::Conflict, GroupStep::Commit(12)]);
}
