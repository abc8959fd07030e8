use super::*;

pub(super) fn configs(pairs: &[(&str, &str)]) -> ConfigMap {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

#[test]
fn tables_ascend_and_hold_together() {
    assert!(TOPIC_CONFIGS.is_sorted_by(|left, right| left.name < right.name));
    assert!(BROKER_CONFIGS.is_sorted_by(|left, right| left.name < right.name));
    for key in TOPIC_CONFIGS {
        if let Some(default) = key.default.filter(|default| !default.is_empty()) {
            assert_eq!(key.rule.check(key.name, key.config_type, default), Ok(()));
        }
        assert!(!key.documentation.is_empty(), "{} is not documented", key.name);
        for known in key.broker_names {
            assert!(broker_config(known.name).is_some(), "{} is no broker config", known.name);
        }
    }
    for key in BROKER_CONFIGS {
        if let Some(default) = key.default {
            assert_eq!(key.rule.check(key.name, key.config_type, default), Ok(()));
        }
        assert!(!key.documentation().is_empty(), "{} is not documented", key.name);
    }
}

#[test]
fn a_default_is_the_same_for_topic_and_broker() {
    let none = ConfigMap::new();
    for key in TOPIC_CONFIGS.iter().filter(|key| !key.internal) {
        assert_eq!(effective_value(key.name, &none), key.default.unwrap(), "{}", key.name);
    }
}

fn effective_value(name: &str, node: &ConfigMap) -> String {
    settings::effective(name, &ConfigMap::new(), BrokerLayers::of_node(node))
}

#[test]
fn the_stronger_name_wins_whatever_its_unit() {
    assert_eq!(effective_value("retention.ms", &configs(&[("log.retention.hours", "1")])), "3600000");
    let both = configs(&[("log.retention.hours", "1"), ("log.retention.minutes", "2")]);
    assert_eq!(effective_value("retention.ms", &both), "120000");
    assert_eq!(effective_value("retention.ms", &configs(&[("log.retention.hours", "-1")])), "-1");
}

#[test]
fn the_nearer_layer_wins() {
    let (node, cluster) = (configs(&[("log.retention.ms", "1")]), configs(&[("log.retention.ms", "2")]));
    let (broker, topic) = (configs(&[("log.retention.ms", "3")]), configs(&[("retention.ms", "4")]));
    let none = ConfigMap::new();
    let resolve = |topic: &ConfigMap, layers| TopicSettings::resolve(topic, layers).retention_ms;
    assert_eq!(resolve(&none, BrokerLayers { broker: &none, cluster: &none, node: &node }), Some(1));
    assert_eq!(resolve(&none, BrokerLayers { broker: &none, cluster: &cluster, node: &node }), Some(2));
    assert_eq!(resolve(&none, BrokerLayers { broker: &broker, cluster: &cluster, node: &node }), Some(3));
    assert_eq!(resolve(&topic, BrokerLayers { broker: &broker, cluster: &cluster, node: &node }), Some(4));
}

#[test]
fn settings_of_a_topic_nobody_configured() {
    let settings = TopicSettings::resolve(&ConfigMap::new(), BrokerLayers::of_node(&ConfigMap::new()));
    let expected = TopicSettings {
        tier: None,
        delete: true,
        is_restoring: false,
        mirror_link: None,
        is_read_only: false,
        is_closed: false,
        was_mirror: false,
        stores_schemas: false,
        validates_keys: false,
        validates_values: false,
        compact: false,
        compaction: Default::default(),
        retention_ms: Some(604_800_000),
        retention_bytes: None,
        segment_bytes: 1 << 30,
        segment_ms: 604_800_000,
        max_message_bytes: 1_048_588,
        max_unpacked_bytes: 2_147_483_639,
        timestamp_type: TimestampType::CreateTime,
        timestamp_before_max_ms: i64::MAX,
        timestamp_after_max_ms: 3_600_000,
        compression: CompressionType::Producer,
        gzip_level: 6,
        zstd_level: 3,
        min_in_sync_replicas: 1,
        sync: SyncPolicy::Commit,
        syncs_each: false,
        throttled: ThrottledLeaders::Listed(Vec::new()),
        unclean_elections: false,
    };
    assert_eq!(settings, expected);
}

/// Kafka's own setting makes a topic safer, and never less safe.
#[test]
fn flush_messages_of_1_asks_for_the_disk() {
    let confirms = |topic: &[(&str, &str)]| TopicSettings::resolve(&configs(topic), BrokerLayers::of_node(&ConfigMap::new())).confirms();
    assert_eq!(confirms(&[("chronik.sync", "interval")]), SyncPolicy::Interval);
    assert_eq!(confirms(&[("chronik.sync", "interval"), ("flush.messages", "1")]), SyncPolicy::Commit);
    assert_eq!(confirms(&[("chronik.sync", "interval"), ("flush.messages", "2")]), SyncPolicy::Interval);
    assert_eq!(confirms(&[("flush.messages", "10000")]), SyncPolicy::Commit);
}

#[test]
fn throttled_leaders_are_listed_or_all() {
    let throttled = |value| {
        let topic = configs(&[("leader.replication.throttled.replicas", value)]);
        TopicSettings::resolve(&topic, BrokerLayers::of_node(&ConfigMap::new())).throttled
    };
    let listed = throttled("0:1, 1:2");
    assert_eq!([(0, 1), (1, 2), (0, 2), (1, 1)].map(|(partition, leader)| listed.contains(partition, leader)), [true, true, false, false]);
    assert!(throttled("*").contains(7, 7));
    assert!(!throttled("").contains(0, 0));
}

#[test]
fn every_effective_config_reaches_the_settings() {
    // A replica takes the kind of commit from its partition's record, which the metadata leader derives from the config.
    let resolve = |topic: &ConfigMap| {
        let node = ConfigMap::new();
        let layers = BrokerLayers::of_node(&node);
        (TopicSettings::resolve(topic, layers), commits_by_quorum(topic, layers))
    };
    // These are no settings of a replica: they permit a change of `remote.storage.enable`, choose leaders, start the indexer,
    // inform the links of another cluster, name the team, or admit dead letters.
    let of_the_controller = [
        "remote.log.delete.on.disable",
        crate::metadata::sites::LEADER_SITE_CONFIG,
        crate::metadata::SEARCH_CONFIG,
        crate::link::ORIGIN_CONFIG,
        crate::backup::LINEAGE_CONFIG,
        crate::backup::OPEN_TRANSACTIONS_CONFIG,
        crate::team::TEAM_CONFIG,
        crate::share::dead_letter::ENABLE_CONFIG,
    ];
    let without_tables = TOPIC_CONFIGS.iter().filter(|key| !key.name.starts_with(crate::table::TABLE_CONFIG));
    for key in without_tables.filter(|key| key.effective && !of_the_controller.contains(&key.name)) {
        let needs_tiering = key.name.starts_with("local.") || key.name.starts_with("remote.log.");
        let mut topic = configs(if needs_tiering { &[("remote.storage.enable", "true")] } else { &[] });
        let base = resolve(&topic);
        let other = match key.rule {
            // Its first value is the default, which an internal config does not declare.
            _ if key.name == crate::metadata::schemas::VALIDATE_CONFIG => "key",
            Rule::OneOf(words) | Rule::ListOf(words) => {
                words.iter().copied().find(|word| Some(*word) != key.default).unwrap()
            }
            Rule::ThrottledReplicas => "*",
            Rule::Fraction => "0.25",
            // No other value has an effect.
            _ if key.name == "flush.messages" => "1",
            Rule::GzipLevel | Rule::Between(_, 22) => "5",
            _ if key.config_type == ConfigType::Boolean => "true",
            _ => "2097152",
        };
        topic.extend(configs(&[(key.name, other)]));
        assert_eq!(validate_topic_configs(&topic), Ok(()));
        assert_ne!(resolve(&topic), base, "{} is called effective but changes nothing", key.name);
    }
}

#[test]
fn refusals_are_kafkas_words() {
    let refusal = |name: &str, value: &str| validate_topic_configs(&configs(&[(name, value)])).unwrap_err();
    assert_eq!(refusal("retention.m", "1"), "Unknown topic config name: retention.m (did you mean retention.ms?)");
    assert_eq!(refusal("unheard.of", "1"), "Unknown topic config name: unheard.of");
    let invalid = |name: &str, value: &str, why: &str| {
        assert_eq!(refusal(name, value), format!("Invalid value {value} for configuration {name}: {why}"));
    };
    invalid("retention.ms", "week", "Not a number of type LONG");
    invalid("retention.ms", "-2", "Value must be at least -1");
    invalid("segment.bytes", "4294967296", "Not a number of type INT");
    invalid("segment.bytes", "1", "Value must be at least 1048576");
    invalid("compression.lz4.level", "18", "Value must be no more than 17");
    invalid("compression.gzip.level", "0", "Value must be between 1 and 9 or equal to -1");
    invalid("preallocate", "yes", "Expected value to be either true or false");
    invalid("cleanup.policy", "keep", "String must be one of: compact, delete");
    invalid("min.cleanable.dirty.ratio", "1.1", "Value must be no more than 1");
    invalid("min.cleanable.dirty.ratio", "NaN", "Value must be at least 0");
    let padded = format!("{}5", " ".repeat(40_000));
    assert!(refusal("retention.ms", &padded).ends_with("exceeds the maximum value size of 32767 bytes."));
    let lags = configs(&[("min.compaction.lag.ms", "2"), ("max.compaction.lag.ms", "1")]);
    assert!(validate_topic_configs(&lags).unwrap_err().starts_with("conflict topic config setting"));
}

#[test]
fn a_description_names_every_voice() {
    let node = configs(&[("log.retention.hours", "24"), ("log.segment.bytes", "2000000")]);
    let described = describe_topic(&configs(&[("retention.ms", "5")]), BrokerLayers::of_node(&node));
    let entry = |name| described.iter().find(|entry| entry.name == name).unwrap();
    let voices = |name| -> Vec<(&str, String, i8)> {
        entry(name).synonyms.iter().map(|voice| (voice.name, voice.value.clone(), voice.source.code())).collect()
    };
    let retention = voices("retention.ms");
    assert_eq!(entry("retention.ms").value.as_deref(), Some("5"));
    assert_eq!(retention[0], ("retention.ms", "5".into(), 1));
    assert_eq!(retention[1], ("log.retention.hours", "24".into(), 4));
    assert_eq!(retention[2], ("log.retention.hours", "168".into(), 5));
    assert_eq!(entry("segment.bytes").source, ConfigSource::StaticBroker);
    assert_eq!(entry("segment.ms").value.as_deref(), Some("604800000"));
    assert_eq!(voices("preallocate"), [("log.preallocate", "false".into(), 5)]);
    assert_eq!(voices("remote.storage.enable"), []);
    assert_eq!(entry("remote.storage.enable").value.as_deref(), Some("false"));
    assert!(!described.iter().any(|entry| entry.name == "internal.segment.bytes"));
}

#[test]
fn a_node_is_started_with_what_there_is() {
    assert_eq!(validate_node_configs(&configs(&[("num.partitions", "3"), ("log.retention.hours", "1")])), []);
    let wrong = configs(&[("num.partition", "3"), ("log.segment.bytes", "1")]);
    let objections = validate_node_configs(&wrong);
    assert_eq!(objections.len(), 2);
    assert!(objections[1].1.ends_with("(did you mean num.partitions?)"));
}

/// What the validation of Apache Kafka 4.4.0 (`LogConfig.validate`) says to many values of each config.
#[test]
fn values_are_judged_as_kafka_judges_them() {
    let judged = include_str!("../../../testdata/configs/kafka-4.4.tsv");
    let mut names = Vec::new();
    for line in judged.lines() {
        let [name, value, answer] = line.split('\t').collect::<Vec<_>>().try_into().unwrap();
        let ours = topic_config(name).map(|key| key.rule.check(name, key.config_type, value));
        let said = ours.expect(name).map_or_else(|refusal| refusal, |()| "ok".into());
        // The one value Kafka takes and we do not.
        let expected = match (name, value) {
            ("min.cleanable.dirty.ratio", "NaN") => {
                "Invalid value NaN for configuration min.cleanable.dirty.ratio: Value must be at least 0"
            }
            _ => answer,
        };
        assert_eq!(said, expected, "{name} {value:?}");
        names.push(name);
    }
    names.dedup();
    let ours =
        TOPIC_CONFIGS.iter().filter(|key| !key.internal && !key.name.starts_with("chronik.")).map(|key| key.name);
    assert!(ours.eq(names), "Kafka has other topic configs");
}

/// Operators see the documentation, and the log repeats it when such a config is set.
#[test]
fn a_config_has_an_effect_or_says_that_it_has_none() {
    for key in TOPIC_CONFIGS {
        assert!(!key.documentation.is_empty(), "{} is not documented", key.name);
        assert_eq!(without_effect(true, key.name).is_none(), key.effective, "{}: {}", key.name, key.documentation);
    }
    for key in BROKER_CONFIGS {
        let inherited = TOPIC_CONFIGS.iter().find(|topic| topic.broker_names.iter().any(|known| known.name == key.name));
        assert!(!key.documentation().is_empty(), "{} is not documented", key.name);
        if let Some(topic) = inherited {
            assert_eq!(without_effect(false, key.name).is_none(), topic.effective, "{}", key.name);
        }
    }
}
