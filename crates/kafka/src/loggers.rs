//! The loggers of a node by Kafka's names, and the modules that write their lines (KIP-412).

use tracing::level_filters::LevelFilter;

/// The log filter of the process, which the program owns. A target is a prefix of module paths; the empty one is the root.
pub trait LogLevels: Send + Sync {
    /// Returns the level that applies to `target`.
    fn level(&self, target: &str) -> LevelFilter;

    /// Overrides the configured level of `target`. `None` removes the override.
    fn set(&self, target: &'static str, level: Option<LevelFilter>);
}

pub(crate) const ROOT: &str = "root";

/// The names and targets, by ascending name. The first target gives a logger its level. Names with the same targets are aliases.
pub(crate) const LOGGERS: &[(&str, &[&str])] = &[
    ("chronik.http", &["chronik_admin"]),
    ("chronik.link", &["chronik_link"]),
    ("chronik.schema", &["chronik_schema_store"]),
    ("chronik.search", &["chronik_search"]),
    ("kafka", &["chronik"]),
    ("kafka.authorizer.logger", &["chronik_kafka::authorizer"]),
    ("kafka.controller", &["chronik_controller"]),
    ("kafka.coordinator.group", GROUPS),
    ("kafka.coordinator.transaction", &["chronik_coordinator::transaction"]),
    ("kafka.log", &["chronik_replica::upkeep", "chronik_replica::repair"]),
    ("kafka.log.LogCleaner", &["chronik_replica::cleaner"]),
    ("kafka.log.remote", &["chronik_replica::tier", "chronik_tier"]),
    ("kafka.network", &["chronik_kafka::net", "chronik_kafka::log_limiter"]),
    ("kafka.request.logger", &["chronik_kafka::dispatch", "chronik_kafka::api::produce"]),
    ("kafka.server.KafkaApis", &["chronik_kafka::api"]),
    ("kafka.server.ReplicaManager", &["chronik_replica::replication", "chronik_replica::partition"]),
    ("org.apache.kafka", &["chronik"]),
    ("org.apache.kafka.common.security", &["chronik_kafka::authentication", "chronik_security"]),
    ("org.apache.kafka.controller", &["chronik_controller"]),
    ("org.apache.kafka.coordinator.group", GROUPS),
    ("org.apache.kafka.raft", &["chronik::raft", "chronik_consensus", "chronik_metadata_raft"]),
    ("org.apache.kafka.storage.internals.log.LogCleaner", &["chronik_replica::cleaner"]),
    (ROOT, &[""]),
    ("state.change.logger", &["chronik_replica::roles"]),
];

const GROUPS: &[&str] = &["chronik_coordinator::groups", "chronik_coordinator::share", "chronik_kafka::api::groups"];

/// Kafka's levels, in the order of its error message. The reason of a fatal stop is printed whatever the filter is.
pub(crate) const LEVELS: [(&str, LevelFilter); 6] = [
    ("DEBUG", LevelFilter::DEBUG),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::OFF),
    ("INFO", LevelFilter::INFO),
    ("TRACE", LevelFilter::TRACE),
    ("WARN", LevelFilter::WARN),
];

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn each_target_is_a_module() {
        let targets = LOGGERS.iter().flat_map(|(_, targets)| targets.iter());
        for target in targets.filter_map(|target| target.strip_prefix("chronik_")) {
            let (name, module) = target.split_once("::").unwrap_or((target, "lib"));
            let path = format!("../{}/src/{}", name.replace('_', "-"), module.replace("::", "/"));
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{target}");
        }
    }
}
