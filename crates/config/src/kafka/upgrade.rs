//! Protects deployments of releases before 0.12, which ignored Kafka's settings and may still have some.

use std::path::{Path, PathBuf};

use chronik_runtime::config::KAFKA_VARIABLES_FILE;

use super::translation::{Properties, Translation};
use super::{keys, quorum};
use crate::layer::{Layer, given};
use crate::problem::{Code, Problem};
use crate::schema;

/// The properties that decide when records or offsets are deleted.
const DELETING: [&str; 7] = [
    "log.retention.ms",
    "log.retention.minutes",
    "log.retention.hours",
    "log.retention.bytes",
    "log.cleanup.policy",
    "log.cleaner.delete.retention.ms",
    "offsets.retention.minutes",
];

/// Returns the node's data directory if an earlier release has created it, and no start has accepted the variables.
pub(super) fn earlier_directory(own: &[Layer], properties: &Properties) -> Option<PathBuf> {
    let is_marked = |directory: &Path| directory.join(KAFKA_VARIABLES_FILE).exists();
    let is_earlier = |directory: &PathBuf| directory.join("node.properties").exists() && !is_marked(directory);
    if let Some(directory) = given(own, &schema::DATA_DIR).pop() {
        return Some(PathBuf::from(directory.to_string())).filter(is_earlier);
    }
    let of_kafka = properties.get("log.dirs").or(properties.get("log.dir"));
    if of_kafka.is_some_and(|list| list.items().any(|directory| is_marked(Path::new(directory)))) {
        return None;
    }
    let default = PathBuf::from(schema::DATA_DIR.default.unwrap_or_default());
    let mut directories = vec![default.clone()];
    if quorum::has_own_cluster(own) {
        // Peers on one host have their directories in the default one.
        directories.extend(default.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
    }
    directories.into_iter().find(is_earlier)
}

/// Returns the warning for variables that the node ignores, as the earlier release did.
pub(super) fn not_applied(directory: &Path, properties: &Properties) -> Problem {
    let names: Vec<&str> = properties.values().map(|property| property.written.as_str()).collect();
    Problem::warning(Code::KafkaSetting, format!("not applied: {}", names.join(", ")))
        .why(format!(
            "{} is from a version before 0.12, which ignored Kafka's variables.\n\
             The node keeps its retention, listeners and logins: a forgotten variable could delete records",
            directory.display()
        ))
        .fix("to apply the variables, set CHRONIK_KAFKA_VARIABLES=true; otherwise remove them, or set it to false")
}

/// Tells whether a node with an empty directory may get the records of an earlier release from other nodes.
pub(super) fn may_inherit_records(own: &[Layer]) -> bool {
    quorum::has_own_cluster(own) || !given(own, &schema::RECEIVER).is_empty()
}

/// Refuses each limit that would apply to records which were stored without it.
pub(super) fn refuse_deletion(translation: &mut Translation<'_>) {
    for name in DELETING {
        let Some(limit) = translation.peek(name) else { continue };
        let is_default = keys::kafka_key(name).is_some_and(|key| key.default == Some(limit.value.as_str()));
        if limit.value != "-1" && !is_default && keys::own_synonym(translation, name).is_none() {
            translation.refuse(
                &limit,
                "versions before 0.12 ignored it, so it could delete records that this node or its cluster has kept",
                "to apply it, set CHRONIK_KAFKA_VARIABLES=true; otherwise remove it",
            );
        }
    }
}
