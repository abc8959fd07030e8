//! Every config of topics and brokers that is accepted has its effect, shown by a test that is named here, or its documentation says that it has
//! none. The other keys of the file have their tests in `crates/config/src/proofs.rs`.

use std::collections::BTreeSet;
use std::path::Path;

use chronik_state::metadata::configs::{BROKER_CONFIGS, GROUP_CONFIGS, TOPIC_CONFIGS, without_effect};

/// A test, and the configs whose effect it shows.
#[rustfmt::skip]
const SHOWN: &[(&str, &[&str])] = &[
    ("crates/replica/src/roles/tests.rs::what_is_set_on_a_broker_holds_at_once_for_its_topics", &["max.message.bytes", "message.max.bytes", "min.insync.replicas"]),
    ("crates/replica/src/partition/validate/tests.rs::a_compacted_topic_names_the_records_without_key", &["cleanup.policy", "log.cleanup.policy"]),
    ("crates/replica/src/partition/validate/tests.rs::bounds_are_the_topics", &["log.message.timestamp.after.max.ms", "log.message.timestamp.before.max.ms", "max.decompressed.message.bytes", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms"]),
    ("crates/replica/src/partition/validate/tests.rs::the_topic_says_how_hard_records_are_compressed", &["compression.gzip.level", "compression.zstd.level"]),
    ("tests/e2e/cases/dead_letters.py::a_record_is_held_until_its_topic_takes_the_letter_also_through_a_crash", &["errors.deadletterqueue.group.enable"]),
    ("tests/e2e/cases/dead_letters.py::the_broker_configs_and_the_feature_decide_where_letters_go", &["errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix"]),
    ("crates/replica/src/partition/validate/tests.rs::the_topic_says_how_records_are_compressed", &["compression.type"]),
    ("crates/node/src/tests/replication/leading.rs::a_follower_that_lags_leaves_the_set_and_comes_back", &["replica.lag.time.max.ms"]),
    ("crates/replica/src/replication/tests/mod.rs::a_topic_that_does_not_wait_for_the_disk_is_replicated_too", &["chronik.sync"]),
    ("tests/e2e/cases/cluster_quorum.py::a_stopped_follower_delays_no_commit_and_does_not_become_leader", &["chronik.commit"]),
    ("crates/node/src/tests/replication/reading.rs::a_reader_is_sent_to_the_replica_in_its_rack", &["broker.rack"]),
    ("crates/cli/tests/keys.rs::a_connection_above_the_limit_is_closed", &["max.connections"]),
    ("crates/cli/tests/keys.rs::a_silent_connection_and_a_request_that_is_too_large_are_closed", &["connections.max.idle.ms", "socket.request.max.bytes"]),
    ("crates/cli/tests/keys.rs::fetches_stay_within_the_limits_of_the_node", &["fetch.max.bytes", "max.incremental.fetch.session.cache.slots"]),
    ("crates/cli/tests/keys.rs::node_id_is_the_broker_id", &["broker.id", "node.id"]),
    ("crates/cli/tests/keys.rs::offsets_are_kept_as_the_settings_say", &["offset.metadata.max.bytes", "offsets.topic.num.partitions"]),
    ("crates/cli/tests/keys.rs::silent_producers_are_forgotten_as_often_as_it_is_looked", &["producer.id.expiration.check.interval.ms", "producer.id.expiration.ms"]),
    ("crates/cli/tests/keys.rs::topics_are_made_when_asked_for_as_the_settings_say", &["auto.create.topics.enable", "num.partitions"]),
    ("crates/cli/tests/keys.rs::topics_are_not_deleted_where_that_is_forbidden", &["delete.topic.enable"]),
    ("crates/cli/tests/start.rs::the_card_says_where_the_node_is", &["listeners", "log.dirs", "process.roles"]),
    ("crates/cli/tests/start.rs::with_advertise_every_client_is_told_the_same", &["advertised.listeners"]),
    ("crates/log/tests/roll.rs::a_segment_ends_with_its_time", &["log.roll.hours", "log.roll.ms", "segment.ms"]),
    ("crates/log/tests/storage.rs::a_log_whose_topic_is_not_known_yet_keeps_everything", &["log.retention.hours", "log.retention.minutes", "log.retention.ms", "retention.ms"]),
    ("crates/state/src/group/share/tests.rs::a_silent_member_is_removed_and_its_share_group_stays_until_it_is_deleted", &["group.share.session.timeout.ms"]),
    ("crates/state/src/group/share/tests.rs::the_size_of_a_share_group_and_the_rate_of_assignments_are_limited", &["group.share.assignment.interval.ms", "group.share.max.size"]),
    ("crates/state/src/share/partition/tests.rs::a_lock_expires_unless_it_is_renewed", &["group.share.record.lock.duration.ms"]),
    ("crates/state/src/share/partition/tests.rs::a_record_that_crashes_its_consumers_is_archived_alone", &["group.share.delivery.count.limit"]),
    ("crates/state/src/share/partition/tests.rs::the_oldest_open_record_limits_first_deliveries", &["group.share.partition.max.record.locks"]),
    ("tests/e2e/cases/share_groups.py::the_sessions_of_a_node_are_limited", &["group.share.heartbeat.interval.ms", "group.share.max.share.sessions", "share.coordinator.state.topic.num.partitions"]),
    ("crates/log/tests/storage.rs::segments_roll_and_go_with_the_log_start", &["log.retention.bytes", "log.segment.bytes", "retention.bytes", "segment.bytes"]),
    ("crates/state/src/group/streams/tests/group.rs::a_session_ends_at_its_timeout_once_the_log_accepts_the_removal", &["group.streams.heartbeat.interval.ms", "group.streams.session.timeout.ms"]),
    ("crates/state/src/group/streams/tests/group.rs::assignments_wait_for_the_initial_delay_and_the_interval", &["group.streams.assignment.interval.ms", "group.streams.initial.rebalance.delay.ms"]),
    ("crates/state/src/group/streams/tests/warmup.rs::a_task_moves_once_its_next_member_has_the_state", &["group.streams.acceptable.recovery.lag", "group.streams.num.warmup.replicas"]),
    ("crates/state/src/group/streams/tests/warmup.rs::a_warmup_that_reports_no_lag_ends_after_three_intervals", &["group.streams.task.offset.interval.ms"]),
    ("crates/state/src/group/streams/tests/warmup.rs::standbys_are_in_other_zones_and_a_missing_tag_is_named", &["group.streams.rack.aware.assignment.tags"]),
    ("tests/e2e/cases/streams_groups.py::a_heartbeat_names_the_fault_of_its_topology", &["group.streams.max.size"]),
    ("tests/e2e/cases/streams_groups.py::an_application_counts_exactly_once_through_a_restart_and_shuts_down", &["group.streams.num.standby.replicas"]),
    ("crates/state/src/metadata/configs/tests.rs::flush_messages_of_1_asks_for_the_disk", &["flush.messages", "log.flush.interval.messages"]),
    ("crates/state/tests/transcripts/main.rs::groups", &["offsets.retention.check.interval.ms", "offsets.retention.minutes"]),
    ("crates/state/src/group/consumer/tests/requests.rs::members_that_join_together_share_one_assignment", &["group.consumer.assignment.interval.ms", "group.consumer.heartbeat.interval.ms"]),
    ("crates/state/src/group/consumer/tests/requests.rs::timeouts_restart_on_failover_and_survive_a_refused_append", &["group.consumer.session.timeout.ms"]),
    ("tests/e2e/cases/consumer_groups.py::settings_and_group_configs_limit_a_group", &["group.consumer.assignors", "group.consumer.max.size", "group.consumer.migration.policy"]),
    ("crates/state/tests/transcripts/main.rs::metadata", &["unclean.leader.election.enable"]),
    ("tests/e2e/cases/acls.py::the_settings_work_under_both_names", &["allow.everyone.if.no.acl.found", "authorizer.class.name", "super.users"]),
    ("tests/e2e/cases/cluster_moves.py::a_move_is_throttled", &["leader.replication.throttled.rate", "leader.replication.throttled.replicas"]),
    ("tests/e2e/cases/cluster_operator.py::settings_of_a_cluster_are_kept_to", &["default.replication.factor", "request.timeout.ms"]),
    ("tests/e2e/cases/compaction.py::a_grown_offsets_topic_shrinks_to_its_groups", &["log.cleaner.enable"]),
    ("tests/e2e/cases/compaction.py::a_throttled_pass_holds_up_neither_producers_nor_a_stop", &["log.cleaner.io.max.bytes.per.second"]),
    ("tests/e2e/cases/compaction.py::the_policy_is_switched_both_ways", &["log.cleaner.backoff.ms", "log.cleaner.dedupe.buffer.size", "log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"]),
    ("tests/e2e/cases/compaction.py::ratio_lag_and_horizon_apply", &["delete.retention.ms", "log.cleaner.delete.retention.ms", "log.cleaner.min.cleanable.ratio", "log.cleaner.min.compaction.lag.ms", "min.cleanable.dirty.ratio", "min.compaction.lag.ms"]),
    ("tests/e2e/cases/disk_moves.py::a_cordoned_directory_gets_no_new_replica", &["cordoned.log.dirs"]),
    ("tests/e2e/cases/disk_moves.py::a_throttled_move_shows_its_lag_and_leaves_nothing_when_it_ends_early", &["replica.alter.log.dirs.io.max.bytes.per.second"]),
    ("tests/e2e/cases/group_answers.py::a_members_life_in_every_version", &["group.max.session.timeout.ms", "group.min.session.timeout.ms"]),
    ("tests/e2e/cases/group_answers.py::members_come_and_go", &["group.initial.rebalance.delay.ms"]),
    ("tests/e2e/cases/group_answers.py::silence_and_restart", &["group.max.size"]),
    ("tests/e2e/cases/quotas.py::connections_are_limited_by_address_and_rate", &["max.connection.creation.rate", "max.connections.per.ip", "max.connections.per.ip.overrides"]),
    ("crates/state/src/access/quota/tests.rs::the_windows_set_the_bursts_and_the_longest_throttle_for_request_time", &["quota.window.num", "quota.window.size.seconds", "controller.quota.window.num", "controller.quota.window.size.seconds"]),
    ("tests/e2e/cases/librdkafka_records.py::timestamps_are_kept", &["log.message.timestamp.type", "message.timestamp.type"]),
    ("tests/e2e/cases/sasl_logins.py::a_session_ends_unless_the_same_user_logs_in_again", &["connections.max.reauth.ms"]),
    ("tests/e2e/cases/tiering.py::broker_configs_apply", &["log.local.retention.bytes", "log.local.retention.ms", "remote.log.manager.copy.max.bytes.per.second"]),
    ("tests/e2e/cases/tiering.py::reads_lookups_and_retention", &["local.retention.bytes", "local.retention.ms"]),
    ("tests/e2e/cases/tiering.py::tiering_is_switched_on_and_off", &["remote.log.copy.disable", "remote.log.delete.on.disable", "remote.storage.enable"]),
    ("crates/state/src/tier/tests.rs::configs_that_cannot_work_are_refused", &["remote.log.storage.system.enable"]),
    ("tests/e2e/cases/transaction_coordinator.py::internal_topics_follow_their_settings", &["offsets.topic.segment.bytes", "share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.segment.bytes", "transaction.state.log.num.partitions", "transaction.state.log.segment.bytes"]),
    ("tests/e2e/cases/transaction_coordinator.py::timeouts_are_limited_and_idle_ids_expire", &["transaction.max.timeout.ms", "transaction.remove.expired.transaction.cleanup.interval.ms", "transactional.id.expiration.ms"]),
    ("tests/e2e/cases/transactions.py::an_operator_finds_and_aborts_a_hanging_transaction", &["transaction.partition.verification.enable"]),
    ("tests/e2e/cases/dynamic_configs.py::tiered_reads_follow_their_configs", &["remote.fetch.max.wait.ms", "remote.list.offsets.request.timeout.ms", "remote.log.manager.fetch.max.bytes.per.second"]),
    ("tests/e2e/cases/storage.py::small_segments_and_retention", &["log.retention.check.interval.ms"]),
];

/// Configs of a broker that only tell what holds anyway.
const TOLD_ONLY: &[&str] = &[
    "chronik.anonymous.requests",
    "chronik.program",
    "group.streams.assignors",
    "inter.broker.listener.name",
    "offsets.topic.replication.factor",
];

/// Settings of Kafka that a file may have and that DescribeConfigs does not tell.
const INTERNAL: &[&str] = &["producer.id.expiration.check.interval.ms"];

#[test]
fn every_setting_has_an_effect_or_says_that_it_has_none() {
    let mut shown: BTreeSet<&str> = SHOWN.iter().flat_map(|(_, settings)| settings.iter().copied()).collect();
    // `every_limit_refuses_new_values_and_clamps_stored_ones` in the state crate runs over this table.
    shown.extend(GROUP_CONFIGS.iter().flat_map(|key| [key.min, key.max]).flatten().map(|limit| limit.name));
    let of_topics = TOPIC_CONFIGS.iter().filter(|key| !key.internal && without_effect(true, key.name).is_none());
    let of_brokers =
        BROKER_CONFIGS.iter().filter(|key| !TOLD_ONLY.contains(&key.name) && without_effect(false, key.name).is_none());
    let accepted: BTreeSet<&str> =
        of_topics.map(|key| key.name).chain(of_brokers.map(|key| key.name)).chain(INTERNAL.iter().copied()).collect();
    for name in &accepted {
        assert!(
            shown.contains(name),
            "no test shows what {name} does, and its documentation does not say that it does nothing"
        );
    }
    for name in shown {
        assert!(accepted.contains(name), "{name} is no setting that has an effect");
    }
}

#[test]
fn the_tests_that_show_it_exist() {
    for (test, _) in SHOWN {
        let (path, name) = test.split_once("::").expect("a file and a function");
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
        let text = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{path}: {error}"));
        let function = if path.ends_with(".py") { format!("def {name}(") } else { format!("fn {name}(") };
        assert!(text.contains(&function), "there is no {name} in {path}");
    }
}
