use super::tests::configs;
use super::*;
use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, Record};
use crate::metadata::{AlterConfigs, Controller, ControllerSettings, Image, ResourceConfigs};

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn resolve(group: Pairs, node: Pairs) -> (ConsumerGroupSettings, ShareGroupSettings, StreamsGroupSettings) {
    let (group, node) = (&configs(group), configs(node));
    let brokers = BrokerLayers::of_node(&node);
    (
        ConsumerGroupSettings::resolve(group, brokers),
        ShareGroupSettings::resolve(group, brokers),
        StreamsGroupSettings::resolve(group, brokers),
    )
}

fn validate(group: Pairs, node: Pairs) -> Result<(), String> {
    validate_group_configs(&configs(group), BrokerLayers::of_node(&configs(node)))
}

fn default_of(key: &BrokerConfig) -> Option<i32> {
    key.default?.parse().ok()
}

#[test]
fn every_default_reaches_the_settings_and_a_group_overrides_it() {
    let defaults = resolve(&[], &[]);
    for key in GROUP_CONFIGS {
        let Some(default) = default_of(&key.base) else { continue };
        let (default, other) = (default.to_string(), (default + 1).to_string());
        let node = [(key.base.name, other.as_str())];
        assert_ne!(resolve(&[], &node), defaults, "{}", key.name);
        assert_eq!(resolve(&[], &node), resolve(&[(key.name, &other)], &[]), "{}", key.name);
        assert_eq!(resolve(&[(key.name, &default)], &node), defaults, "{}", key.name);
    }
}

#[test]
fn every_limit_refuses_new_values_and_clamps_stored_ones() {
    for key in GROUP_CONFIGS {
        // Each limit is moved just past a value that was allowed.
        for (limit, own, moved) in [(key.min, 0, 1), (key.max, 1, 0)] {
            let Some(limit) = limit else { continue };
            let [own, moved] = [own, moved].map(|step| (default_of(&key.base).unwrap() + step).to_string());
            let (group, node) = ([(key.name, own.as_str())], [(limit.name, moved.as_str())]);
            assert_eq!(validate(&group, &[]), Ok(()));
            assert!(validate(&group, &node).unwrap_err().ends_with(limit.name));
            assert_eq!(resolve(&group, &node), resolve(&[(key.name, &moved)], &[]), "{}", limit.name);
        }
    }
}

#[test]
fn sizes_and_choices_reach_the_settings() {
    let (consumer, share, streams) = resolve(
        &[
            ("share.auto.offset.reset", "by_duration:PT2S"),
            ("share.isolation.level", "read_committed"),
            ("share.renew.acknowledge.enable", "FALSE"),
        ],
        &[
            ("group.consumer.assignors", "range, uniform"),
            ("group.consumer.migration.policy", "upgrade"),
            ("group.consumer.max.size", "1"),
            ("group.share.max.size", "2"),
            ("group.streams.max.size", "3"),
        ],
    );
    assert_eq!(consumer.assignors, ["range", "uniform"]);
    assert!(consumer.allows_upgrade && !consumer.allows_downgrade);
    assert_eq!([consumer.size_max, share.size_max, streams.size_max], [1, 2, 3]);
    assert_eq!(share.auto_offset_reset, OffsetReset::ByDuration { ms: 2000 });
    assert!(share.read_committed && !share.allows_renewal);
}

#[test]
fn a_session_outlasts_the_heartbeat_interval() {
    let node = [("group.share.min.session.timeout.ms", "1")];
    assert_eq!(validate(&[("share.session.timeout.ms", "5001")], &node), Ok(()));
    let refused = validate(&[("share.session.timeout.ms", "5000")], &node).unwrap_err();
    assert_eq!(refused, "share.session.timeout.ms must be greater than share.heartbeat.interval.ms");
}

#[test]
fn configs_of_groups_and_subscriptions_need_level_4_and_survive_snapshots() {
    let applied = |mut image: Image, records: &[Record]| {
        records.iter().for_each(|record| image.apply(record));
        image
    };
    for kind in [ConfigResourceKind::Group, ConfigResourceKind::ClientMetrics] {
        let resource = ConfigResource { kind, name: "r".into() };
        let resources = vec![ResourceConfigs { resource: resource.clone(), configs: Vec::new() }];
        let below_level_4 = Controller::new(ControllerSettings::default(), Image::default());
        let reply = below_level_4.alter_configs(&AlterConfigs { resources, validate_only: false }, 0).reply;
        assert!(matches!(&reply[0], Err(MetadataError::InvalidRequest(text)) if text.contains("chronik.version 4")));
        let record = Record::Config(ConfigRecord { resource, name: "n".into(), value: Some("v".into()) });
        assert_eq!(record.level(), 4);
        let records = [record];
        let image = applied(Image::default(), &records);
        assert_eq!(image.to_records(), records);
        assert_eq!(applied(image.clone(), &image.records_towards(&Image::default())), Image::default());
    }
}
