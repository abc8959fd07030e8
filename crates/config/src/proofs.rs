//! Which test shows that a key does something. A key without a line here, or a line whose test is gone, is an error. So is a code or an
//! old name that no test reads.

use std::path::Path;

use crate::foreign::{KAFKA_ELSEWHERE, OLD_FLAGS, OLD_VARIABLES};
use crate::problem::Code;
use crate::schema::KEYS;

const OPERATOR: &str = "tests/e2e/cases/cluster_operator.py";
const TABLES: &str = "tests/e2e/cases/table_upkeep.py";
const CLUSTER: &str = "crates/cli/tests/cluster.rs";
const KEYS_TESTS: &str = "crates/cli/tests/keys.rs";
const START: &str = "crates/cli/tests/start.rs";
const RAFT: (&str, &str) = ("crates/consensus/src/tests.rs", "a_leader_says_as_much_and_as_often_as_it_was_set");
const STORE: (&str, &str) = ("tests/e2e/cases/object_store.py", "the_online_check_names_what_is_missing");
const CREDENTIALS: (&str, &str) = (STORE.0, "credentials_come_from_a_role_a_profile_variables_or_a_file");
const SNAPSHOTS: &str = "crates/controller/src/metadata/snapshot.rs";
const DISCOVERY: &str = "tests/e2e/cases/discovery.py";
const SITES: (&str, &str) = ("tests/e2e/cases/sites.py", "leaders_and_consumers_stay_in_their_sites");
const MACHINES: &str = "tests/e2e/cases/cluster_machines.py";
const AUTOMATIC: &str = "tests/e2e/cases/members_automatic.py";
const MEMBERS: &str = "tests/e2e/cases/members_configuration.py";
const NODES: (&str, &str) = ("tests/e2e/cases/security_nodes.py", "a_node_joins_only_with_its_credentials");
const HTTPS: (&str, &str) = ("tests/e2e/cases/security_http.py", "http_demands_the_credentials_of_a_client");
const AUDIT: (&str, &str) = ("tests/e2e/cases/audit.py", "the_audit_file_follows_its_name");
const SASL: &str = "tests/e2e/cases/sasl_logins.py";
const TLS: &str = "tests/e2e/cases/tls_listeners.py";
const NEWCOMER: (&str, &str) = ("tests/e2e/cases/security_page.py", "a_newcomer_gets_tls_a_user_and_an_acl");
const CERTIFICATES: (&str, &str) = (TLS, "wrong_expired_foreign_and_revoked_certificates_are_refused");
const STORES: (&str, &str) = ("tests/e2e/cases/credentials.py", "nodes_and_commands_read_the_stores_of_kafka");
const TOKENS: (&str, &str) = (SASL, "invalid_tokens_are_refused_with_their_cause_in_the_log");
const REGISTRY: (&str, &str) = ("tests/e2e/cases/schema_registry.py", "the_settings_choose_port_level_and_switch");
const API: &str = "tests/e2e/cases/http_access.py";
const OIDC: (&str, &str) = ("tests/e2e/cases/http_oidc.py", "a_browser_logs_in_at_the_identity_provider");
const HTTP: &str = "crates/cli/tests/http.rs";

#[rustfmt::skip]
const PROOFS: &[(&str, (&str, &str))] = &[
    ("node_id", (KEYS_TESTS, "node_id_is_the_broker_id")),
    ("data_dir", (START, "the_card_says_where_the_node_is")),
    ("log_level", (KEYS_TESTS, "the_log_level_decides_what_is_said")),
    ("log_format", (START, "a_card_for_machines_is_one_line_of_the_log")),
    ("replication_factor", (OPERATOR, "settings_of_a_cluster_are_kept_to")),
    ("min_insync_replicas", (OPERATOR, "settings_of_a_cluster_are_kept_to")),
    ("internal_replication_factor", ("tests/e2e/cases/kafka_settings.py", "voters_form_a_cluster_with_two_listeners")),
    ("internal_min_insync_replicas", ("tests/e2e/cases/kafka_settings.py", "voters_form_a_cluster_with_two_listeners")),
    ("rack", ("crates/node/src/tests/replication/reading.rs", "a_reader_is_sent_to_the_replica_in_its_rack")),
    ("node.addresses.kafka", (START, "the_card_says_where_the_node_is")),
    ("node.addresses.wal", (OPERATOR, "every_answer_tells_of_the_same_placement")),
    ("node.addresses.raft", (OPERATOR, "every_answer_tells_of_the_same_placement")),
    ("node.addresses.http", (HTTP, "a_node_that_serves_is_alive_ready_and_healthy")),
    ("node.addresses.metrics", (HTTP, "metrics_have_a_port_of_their_own_where_one_is_given")),
    ("node.advertise.kafka", (CLUSTER, "what_the_list_says_of_the_node_itself_is_below_everything_else")),
    ("node.advertise.wal", (CLUSTER, "what_a_node_says_of_itself_to_others_is_what_the_list_says")),
    ("node.advertise.raft", (CLUSTER, "what_a_node_says_of_itself_to_others_is_what_the_list_says")),
    ("raft.election_timeout_ms", (OPERATOR, "settings_of_a_cluster_are_kept_to")),
    ("raft.voters", (AUTOMATIC, "an_observer_takes_the_vote_of_a_dead_voter")),
    ("raft.heartbeat_interval_ms", RAFT),
    ("raft.snapshot_max_log_size_mb", (SNAPSHOTS, "snapshots_are_due_when_entries_and_bytes_have_come_together")),
    ("raft.snapshot_min_interval_entries", (SNAPSHOTS, "snapshots_are_due_when_entries_and_bytes_have_come_together")),
    ("raft.snapshot_compression", (SNAPSHOTS, "snapshots_are_compressed_unless_the_cluster_wants_them_as_they_are")),
    ("raft.rpc_timeout_ms", (OPERATOR, "settings_of_a_cluster_are_kept_to")),
    ("raft.max_inflight_messages", RAFT),
    ("raft.max_append_entries_size", RAFT),
    ("cluster.datacenters.local", SITES),
    ("cluster.datacenters.remotes", (SITES.0, "nodes_with_other_sites_are_refused")),
    ("cluster.datacenters.replication_mode", SITES),
    ("replication.window", (SITES.0, "a_follower_in_another_site_gets_a_larger_window")),
    ("replication.lanes_min", ("tests/e2e/cases/cluster_lanes.py", "nodes_with_different_threads_replicate_over_tls")),
    ("replication.session_timeout_ms", (OPERATOR, "settings_of_a_cluster_are_kept_to")),
    ("replication.replica_lag_max_entries", ("tests/e2e/cases/cluster_quorum.py", "a_follower_that_lacks_too_many_committed_records_leaves")),
    ("replication.replica_lag_max_ms", ("crates/node/src/tests/replication/leading.rs", "a_follower_that_lags_leaves_the_set_and_comes_back")),
    ("replication.enable_leadership_transfer", (OPERATOR, "a_node_that_stops_hands_on_what_it_leads_as_it_was_told")),
    ("replication.leadership_transfer_timeout_ms", (OPERATOR, "a_node_that_stops_hands_on_what_it_leads_as_it_was_told")),
    ("replication.fetch_from_followers", ("crates/node/src/tests/replication/reading.rs", "where_followers_are_not_read_nobody_is_sent_there")),
    ("replication.discovery_interval_secs", ("crates/node/src/tests/replication/mod.rs", "a_node_that_does_not_know_where_another_is_looks_again")),
    ("replication.restore_copies_after", (AUTOMATIC, "copies_of_an_absent_node_are_restored_and_return_with_it")),
    ("replication.return_leaders_after", (AUTOMATIC, "a_restarted_node_gets_its_leaderships_back")),
    ("cluster.stateful_set_url", ("tests/e2e/cases/members_pods.py", "members_follow_the_pods")),
    ("cluster.service_account_dir", ("tests/e2e/cases/members_pods.py", "members_follow_the_pods")),
    ("replication.move_throttle", (MEMBERS, "moves_keep_to_the_configured_throttle")),
    ("cluster.finalize_after", ("tests/e2e/cases/released_version.py", "finalize_after_raises_the_level_when_all_nodes_have_been_new_for_that_time")),
    ("cluster.discovery.mode", (MACHINES, "nodes_that_dns_knows")),
    ("cluster.discovery.dns_service", (MACHINES, "nodes_that_dns_knows")),
    ("cluster.discovery.dns_server", ("crates/config/src/cluster.rs", "dns_is_asked_where_it_is_wanted")),
    ("cluster.discovery.join", (DISCOVERY, "join_founds_a_cluster_and_grows_it")),
    ("cluster.discovery.expect", (DISCOVERY, "dns_founds_a_cluster_and_grows_it")),
    ("cluster.discovery.insecure", (DISCOVERY, "lists_that_differ_and_nodes_that_are_not_admitted")),
    ("cluster.discovery.url", (DISCOVERY, "etcd_founds_a_cluster_that_outlives_it")),
    ("cluster.discovery.ca_file", (DISCOVERY, "etcd_refuses_a_login_until_it_is_right")),
    ("cluster.discovery.cert_file", (DISCOVERY, "etcd_demands_a_client_certificate")),
    ("cluster.discovery.key_file", (DISCOVERY, "etcd_demands_a_client_certificate")),
    ("cluster.discovery.service", (DISCOVERY, "consul_founds_a_cluster_that_outlives_it")),
    ("cluster.discovery.token_file", (DISCOVERY, "consul_refuses_a_token_until_it_is_right")),
    ("cluster.discovery.prefix", (DISCOVERY, "etcd_founds_a_cluster_that_outlives_it")),
    ("cluster.discovery.user", (DISCOVERY, "etcd_refuses_a_login_until_it_is_right")),
    ("cluster.discovery.password_file", (DISCOVERY, "etcd_refuses_a_login_until_it_is_right")),
    ("cluster.max_level", ("tests/e2e/cases/old_forms.py", "a_cluster_keeps_the_formats_of_an_earlier_version")),
    ("replication.followers", ("tests/e2e/cases/one_leader.py", "followers_have_everything_and_are_only_read")),
    ("replication.receiver", ("tests/e2e/cases/one_leader.py", "followers_have_everything_and_are_only_read")),
    ("storage.sync", (KEYS_TESTS, "sync_is_what_topics_inherit")),
    ("storage.sync_interval", (KEYS_TESTS, "sync_is_what_topics_inherit")),
    ("data_dirs", ("tests/e2e/cases/disks.py", "replicas_spread_over_the_disks_and_follow_them")),
    ("storage.disk_timeout", ("tests/e2e/cases/disks.py", "a_disk_that_hangs_stops_only_its_partitions")),
    ("storage.wal_dir", ("tests/e2e/cases/wal_directory.py", "the_log_moves_with_wal_dir_and_is_required")),
    ("storage.wal_file_size", (KEYS_TESTS, "files_of_the_write_ahead_log_have_the_size_that_was_set")),
    ("storage.checkpoint_distance", (KEYS_TESTS, "files_of_the_write_ahead_log_have_the_size_that_was_set")),
    ("storage.disk_reserve", (KEYS_TESTS, "produce_is_refused_below_the_disk_reserve_and_the_rest_goes_on")),
    ("storage.scrub_rate", ("tests/e2e/cases/cluster_damage.py", "damage_that_nobody_reads_is_found_and_mended")),
    ("backup.continuous", ("tests/e2e/cases/journal_money.py", "short")),
    ("backup.url", ("tests/e2e/cases/journal.py", "the_page_works_as_written")),
    ("backup.interval", ("tests/e2e/cases/journal_money.py", "short")),
    ("backup.base_interval", ("tests/e2e/cases/journal.py", "old_points_expire")),
    ("backup.keep", ("tests/e2e/cases/journal.py", "old_points_expire")),
    ("backup.hold", ("tests/e2e/cases/journal_money.py", "short")),
    ("backup.restore_if_empty", ("tests/e2e/cases/journal_money.py", "short")),
    ("backup.allow_wider_access", ("tests/e2e/cases/backup_access.py", "staging_without_acls_refuses_a_journal_with_some")),
    ("backup.never_start_empty", ("tests/e2e/cases/journal_owner.py", "production_never_starts_empty")),
    ("backup.restore_from", ("tests/e2e/cases/journal_owner.py", "staging_leaves_an_idle_journal_alone")),
    ("backup.check_interval", ("tests/e2e/cases/journal_checks.py", "damage_is_found_and_healed")),
    ("tables.url", (TABLES, "retention_and_compaction_wait_for_a_table_whose_store_is_away")),
    ("tables.memory", (TABLES, "keys_beyond_the_memory_stop_a_table")),
    ("tables.threads", (TABLES, "a_second_thread_writes_while_one_table_waits_for_the_store")),
    ("tables.upkeep", (TABLES, "old_rows_expire_unless_upkeep_is_off")),
    ("tables.snapshot_retention", (TABLES, "files_are_merged_and_only_unused_ones_of_the_writer_are_deleted")),
    ("tables.catalog", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_warehouse", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_namespace", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_token_file", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_client_id", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_client_secret_file", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_oauth_url", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tables.catalog_scope", (TABLES, "the_settings_of_a_catalog_reach_it")),
    ("tier.url", STORE),
    ("tier.endpoint", STORE),
    ("tier.request_timeout", STORE),
    ("tier.concurrency", ("tests/e2e/cases/store_parallel.py", "tiering_on_one_node")),
    ("tier.cache_size", ("tests/e2e/cases/store_parallel.py", "tiering_on_one_node")),
    ("tier.region", CREDENTIALS),
    ("tier.credentials_file", CREDENTIALS),
    ("tier.profile", CREDENTIALS),
    ("limits.max_connections", (KEYS_TESTS, "a_connection_above_the_limit_is_closed")),
    ("limits.memory", ("tests/e2e/cases/memory.py", "many_large_producers_wait_and_are_all_served")),
    ("limits.request_memory", (KEYS_TESTS, "connections_are_served_by_as_many_threads_as_were_asked_for")),
    ("http.enabled", (HTTP, "http_can_be_turned_off")),
    ("http.tls", HTTPS),
    ("http.authentication", HTTPS),
    ("http.open_probes", HTTPS),
    ("http.api", (API, "the_api_is_not_served_beyond_the_listeners")),
    ("http.public_url", (API, "the_api_is_not_served_beyond_the_listeners")),
    ("http.anonymous", (API, "one_listener_with_a_login_closes_the_api")),
    ("http.console", (API, "switches_limit_the_api")),
    ("http.search", ("tests/e2e/cases/old_forms_http.py", "a_node_without_search_gives_no_records_over_http")),
    ("node.addresses.search_api", ("tests/e2e/cases/old_forms_http.py", "the_search_port_serves_only_searches")),
    ("http.read_only", (API, "switches_limit_the_api")),
    ("http.login_listeners", ("tests/e2e/cases/kafka_settings.py", "from_other_machines_http_takes_only_the_logins_of_all_listeners")),
    ("http.allowed_hosts", (API, "foreign_pages_cannot_use_the_api")),
    ("http.elastic_product_header", ("tests/e2e/cases/search_elastic.py", "the_product_header_is_a_setting")),
    ("node.addresses.schema_registry", (API, "switches_limit_the_api")),
    ("oauth.client_id", OIDC),
    ("oauth.client_secret_file", OIDC),
    ("oauth.scope", OIDC),
    ("security.protocol", NEWCOMER),
    ("security.insecure", ("tests/e2e/cases/open_ports.py", "an_open_port_is_named_until_it_is_acknowledged")),
    ("tls.cert_file", NEWCOMER),
    ("tls.key_file", NEWCOMER),
    ("tls.ca_file", CERTIFICATES),
    ("tls.crl_file", CERTIFICATES),
    ("tls.key_password_file", STORES),
    ("tls.keystore_password_file", STORES),
    ("tls.truststore_password_file", STORES),
    ("tls.principal_mapping_rules", CERTIFICATES),
    ("tls.client_certificates", (TLS, "a_requested_certificate_is_optional_but_checked")),
    ("sasl.mechanisms", (SASL, "only_the_configured_mechanisms_are_offered")),
    ("sasl.allow_plain_without_tls", (SASL, "every_mechanism_logs_in_and_no_secret_is_shown")),
    ("sasl.session_max", (SASL, "a_session_ends_unless_the_same_user_logs_in_again")),
    ("sasl.admin_user", NEWCOMER),
    ("sasl.admin_password_file", NEWCOMER),
    ("sasl.users_file", ("tests/e2e/cases/kafka_settings.py", "users_and_key_stores_apply_before_and_after_an_import")),
    ("sasl.allowed_users", ("tests/e2e/cases/kafka_settings.py", "each_listener_has_its_own_users_and_mechanisms")),
    ("sasl.plain_users", ("tests/e2e/cases/kafka_settings.py", "a_password_counts_only_with_its_own_mechanism")),
    ("sasl.scram_sha_256_users", ("tests/e2e/cases/kafka_settings.py", "a_password_counts_only_with_its_own_mechanism")),
    ("sasl.scram_sha_512_users", ("tests/e2e/cases/kafka_settings.py", "a_password_counts_only_with_its_own_mechanism")),
    ("kafka_variables", ("crates/cli/tests/kafka_settings.rs", "own_settings_override_those_of_kafka")),
    ("oauth.jwks", TOKENS),
    ("oauth.issuer", TOKENS),
    ("oauth.audience", TOKENS),
    ("oauth.subject_claim", TOKENS),
    ("oauth.groups_claim", ("tests/e2e/cases/acl_groups.py", "the_tokens_of_a_provider_grant_and_withdraw_rights_by_group")),
    ("security.cluster_secret_file", NODES),
    ("security.between_nodes", NODES),
    ("acl.enabled", ("tests/e2e/cases/acls.py", "the_settings_work_under_both_names")),
    ("acl.super_users", ("tests/e2e/cases/acls.py", "the_settings_work_under_both_names")),
    ("acl.allow_everyone_if_no_acl_found", ("tests/e2e/cases/acls.py", "the_settings_work_under_both_names")),
    ("acl.log_only", ("tests/e2e/cases/acls.py", "a_running_cluster_gets_acls_without_refusing_a_client")),
    ("audit.enabled", AUDIT),
    ("audit.file", AUDIT),
    ("schema_registry.enabled", REGISTRY),
    ("schema_registry.compatibility", REGISTRY),
    ("metrics.detail", (HTTP, "detail_and_lines_of_metrics_are_as_they_were_set")),
    ("metrics.exporter_names", (HTTP, "names_of_other_exporters_are_told_if_they_are_asked_for")),
    ("metrics.max_series", (HTTP, "detail_and_lines_of_metrics_are_as_they_were_set")),
    ("limits.threads", (KEYS_TESTS, "connections_are_served_by_as_many_threads_as_were_asked_for")),
];

#[test]
fn every_key_has_a_test_that_it_does_something() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    // Kafka's settings are held against the broker, name by name.
    let own = KEYS.iter().filter(|key| !key.is_kafka()).map(|key| key.path());
    for path in own {
        let (_, (file, test)) = PROOFS.iter().find(|(key, _)| *key == path).unwrap_or_else(|| panic!("{path}: no test"));
        let text = std::fs::read_to_string(root.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        let function = if file.ends_with(".py") { format!("def {test}(") } else { format!("fn {test}(") };
        assert!(text.contains(&function), "{path}: there is no {test} in {file}");
    }
    for (path, _) in PROOFS {
        assert!(KEYS.iter().any(|key| key.path() == *path), "{path} is no key");
    }
}

/// The tests of the program read what a user would: a new code or old name brings its text there.
#[test]
fn every_code_and_every_old_name_is_read_by_a_test() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../cli/tests");
    let files = std::fs::read_dir(directory).expect("there are tests").map(|file| file.expect("a name").path());
    let texts: String = files
        .filter(|path| path.extension().is_some_and(|extension| extension == "rs"))
        .map(|path| std::fs::read_to_string(path).expect("tests are text"))
        .collect();
    let declared = include_str!("problem.rs").lines().filter_map(|line| {
        let (_, number) = line.trim().strip_suffix(',')?.split_once(" = ")?;
        number.parse::<u16>().ok()
    });
    let listed: Vec<u16> = Code::ALL.iter().map(|code| *code as u16).collect();
    assert_eq!(declared.collect::<Vec<_>>(), listed, "`Code::ALL` has them all");
    let codes = listed.iter().map(|number| format!("[CHK{number:04}]"));
    let old = OLD_FLAGS.iter().chain(OLD_VARIABLES).map(|old| old.name);
    let names = old.chain(KAFKA_ELSEWHERE.iter().map(|(name, _)| *name)).map(|name| format!("\"{name}\""));
    let unread: Vec<_> = codes.chain(names).filter(|text| !texts.contains(text)).collect();
    assert!(unread.is_empty(), "no test in crates/cli/tests reads what is said of {unread:?}");
}
