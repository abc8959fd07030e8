//! The module names of versions 0.1 and 0.7 in a `RUST_LOG` filter.

/// Each old name, and the modules that write its log lines.
const OLD_TARGETS: &[(&str, &[&str])] = &[
    (
        "chronik_broker",
        &[
            "chronik_runtime",
            "chronik_controller",
            "chronik_replica",
            "chronik_coordinator",
            "chronik_kafka",
            "chronik_node",
        ],
    ),
    ("chronik_broker::api", &["chronik_kafka::api"]),
    ("chronik_broker::cleaner", &["chronik_replica::cleaner"]),
    ("chronik_broker::cluster", &["chronik_controller"]),
    ("chronik_broker::coordinator", &["chronik_coordinator"]),
    ("chronik_broker::dispatch", &["chronik_kafka::dispatch", "chronik_kafka::authorizer"]),
    ("chronik_broker::dns", &["chronik_controller::dns"]),
    ("chronik_broker::metadata", &["chronik_controller::metadata", "chronik_replica::roles"]),
    ("chronik_broker::net", &["chronik_kafka::net", "chronik_kafka::log_limiter"]),
    ("chronik_broker::partition", &["chronik_replica::partition"]),
    ("chronik_broker::quota", &["chronik_kafka::quota"]),
    ("chronik_broker::repair", &["chronik_replica::repair"]),
    ("chronik_broker::replication", &["chronik_replica::replication"]),
    ("chronik_broker::security", &["chronik_kafka::authentication", "chronik_kafka::protections"]),
    ("chronik_broker::share", &["chronik_coordinator::share"]),
    ("chronik_broker::tier", &["chronik_replica::tier"]),
    ("chronik_broker::transaction", &["chronik_coordinator::transaction"]),
    ("chronik_broker::upkeep", &["chronik_replica::upkeep"]),
    ("chronik_council", &["chronik_metadata_raft"]),
];

/// Returns the modules that an old module name in a log filter stands for; none for any other name.
pub fn renamed_log_targets(target: &str) -> &'static [&'static str] {
    let covers = |old: &str| target.strip_prefix(old).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"));
    OLD_TARGETS.iter().rfind(|(old, _)| covers(old)).map_or(&[], |(_, targets)| targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_old_name_decides() {
        assert_eq!(renamed_log_targets("chronik_broker").len(), 6);
        assert_eq!(renamed_log_targets("chronik_broker::replication::guide"), ["chronik_replica::replication"]);
        assert!(renamed_log_targets("chronik_log").is_empty() && renamed_log_targets("chronik_brokers").is_empty());
    }
}
