//! From settings to what the broker is given: the one place where keys are read.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chronik_platform::{cgroup_memory_bytes, machine_memory_bytes};
use chronik_runtime::config::memory::{MemoryConfig, MemorySource};
use chronik_runtime::config::{Config, Detail, MetricsConfig, SchemaRegistryConfig, SyncPolicy};
use chronik_state::metadata::configs::{GROUP_CONFIGS, HEARTBEATS_AND_SESSIONS};
use chronik_state::metadata::internal_copies;

use crate::addresses::{self, Resolve};
use crate::problem::{Code, Problem};
use crate::schema::{self, KEYS};
use crate::settings::{Origin, Settings, place_of};
use crate::value::Value;
use crate::{cluster, links, listeners, one_leader, security};

/// Reads the settings into the broker's form; what cannot be is added to `problems`.
/// `resolve` knows the addresses of hosts.
pub(crate) fn config(settings: &mut Settings, problems: &mut Vec<Problem>, resolve: Resolve) -> Config {
    let listen = addresses::listen(settings, problems, resolve);
    let advertise = addresses::advertise(settings, problems, resolve);
    let session_bounds = ["kafka.group.min.session.timeout.ms", "kafka.group.max.session.timeout.ms"]
        .map(|path| schema::find(path).expect("both are in the schema"));
    problems.extend(contradiction(session_bounds[0], session_bounds[1], settings));
    problems.extend(group_contradictions(settings));
    let cluster = cluster::config(settings, &listen, problems, resolve);
    let one_leader = one_leader::config(settings, &listen, problems, resolve);
    let mut config = Config {
        program: Config::default().program,
        node_id: number(settings.integer(&schema::NODE_ID)),
        node_id_is_chosen: settings.entry(&schema::NODE_ID).origin != Origin::Default,
        accepts_kafka_variables: settings.translated.accepts_variables,
        new_cluster_id: settings.translated.cluster_id.as_ref().map(|id| id.value.clone()),
        data_dir: PathBuf::from(settings.text(&schema::DATA_DIR)),
        wal_dir: wal_dir(settings, problems),
        data_dirs: crate::data_dirs::config(settings, problems),
        disk_timeout_ms: settings.duration_ms(&schema::DISK_TIMEOUT),
        listen,
        advertise,
        security: security::config(settings, problems),
        sync: match settings.text(&schema::SYNC) {
            "commit" => SyncPolicy::Commit,
            _ => SyncPolicy::Interval,
        },
        sync_interval_ms: settings.duration_ms(&schema::SYNC_INTERVAL),
        wal_file_bytes: settings.bytes(&schema::WAL_FILE_SIZE),
        checkpoint_distance_bytes: settings.bytes(&schema::CHECKPOINT_DISTANCE),
        checkpoint_distance_is_fixed: settings.entry(&schema::CHECKPOINT_DISTANCE).origin != Origin::Default,
        disk_reserve_bytes: settings.bytes(&schema::DISK_RESERVE),
        scrub_bytes_per_second: settings.bytes(&schema::SCRUB_RATE),
        connections_max: number(settings.integer(&schema::MAX_CONNECTIONS)),
        // The process's own limit has more to say.
        connections_ceiling: Config::default().connections_ceiling,
        segment_descriptors_max: Config::default().segment_descriptors_max,
        memory: MemoryConfig {
            has_journal: crate::store::is_on(settings, &schema::backup::CONTINUOUS),
            request_bytes: optional_bytes(settings, &schema::REQUEST_MEMORY),
            has_tables: crate::tables::is_configured(settings),
            ..memory_budget(settings)
        },
        reactors: number(settings.integer(&schema::THREADS)),
        acl: crate::acl::acl_settings(settings, problems),
        max_level: settings
            .entry(&schema::MAX_LEVEL)
            .value
            .as_ref()
            .map(|_| number(settings.integer(&schema::MAX_LEVEL))),
        cluster,
        one_leader,
        links: links::config(settings, problems),
        unlinked_sites: links::unlinked_sites(settings, problems),
        stops_on_hangup: false,
        is_disk_replaced: false,
        backup: crate::store::continuous_backup(settings, problems),
        backup_directory: crate::store::backup_directory(settings),
        tier: crate::store::of_node(settings, problems),
        metrics: MetricsConfig {
            detail: match settings.text(&schema::METRICS_DETAIL) {
                "node" => Detail::Node,
                "topic" => Detail::Topic,
                _ => Detail::Partition,
            },
            exporter_names: settings.entry(&schema::METRICS_EXPORTERS).value == Some(Value::Boolean(true)),
            series_max: number(settings.integer(&schema::METRICS_SERIES)),
        },
        schema_registry: SchemaRegistryConfig {
            is_enabled: settings.entry(&schema::REGISTRY_ENABLED).value == Some(Value::Boolean(true)),
            compatibility: settings.text(&schema::REGISTRY_COMPATIBILITY).to_owned(),
        },
        tables: Default::default(),
        kafka: kafka(settings),
    };
    config.tables = crate::tables::config(settings, &config, problems);
    listeners::add(&mut config, settings, problems, resolve);
    security::check_listeners(&config, problems);
    config
}

fn memory_budget(settings: &Settings) -> MemoryConfig {
    match optional_bytes(settings, &schema::MEMORY) {
        Some(total_bytes) => MemoryConfig { total_bytes, source: MemorySource::Configured, ..MemoryConfig::default() },
        None => MemoryConfig::of_system(cgroup_memory_bytes(), machine_memory_bytes()),
    }
}

fn optional_bytes(settings: &Settings, key: &schema::Key) -> Option<usize> {
    settings.entry(key).value.as_ref().map(|_| number(settings.bytes(key)))
}

/// Returns `wal_dir`, which must not overlap the node's other files.
fn wal_dir(settings: &Settings, problems: &mut Vec<Problem>) -> Option<PathBuf> {
    let given = crate::settings::text(settings, &schema::WAL_DIR)?;
    let absolute = |path: &str| std::path::absolute(path).unwrap_or_else(|_| path.into());
    let (wal_dir, data_dir) = (absolute(&given), absolute(settings.text(&schema::DATA_DIR)));
    let is_taken = ["wal", "topics", "metadata"].iter().any(|name| wal_dir.starts_with(data_dir.join(name)));
    if is_taken || data_dir.starts_with(&wal_dir) {
        problems.push(
            Problem::error(
                Code::Contradiction,
                format!("`wal_dir` overlaps the data directory {}", data_dir.display()),
            )
            .at(place_of(&settings.entry(&schema::WAL_DIR).origin, &given))
            .why("the write-ahead log needs a directory of its own")
            .fix("choose a directory outside of the data directory, or remove the key to keep the log there"),
        );
    }
    Some(given.into())
}

/// Finds limits of group configs that no value satisfies, and sessions that end between two heartbeats.
fn group_contradictions(settings: &Settings) -> Vec<Problem> {
    let key = |name: &str| schema::find(&format!("kafka.{name}")).expect("the defaults and limits of groups are keys");
    let limits = GROUP_CONFIGS.iter().filter_map(|config| config.min.zip(config.max));
    let mut problems: Vec<_> =
        limits.filter_map(|(min, max)| contradiction(key(min.name), key(max.name), settings)).collect();
    for names in HEARTBEATS_AND_SESSIONS {
        let [heartbeat, session] = [names.0, names.1].map(|name| key(&format!("group.{name}")));
        let (heartbeat_ms, session_ms) = (settings.integer(heartbeat), settings.integer(session));
        if heartbeat_ms >= session_ms {
            problems.push(
                Problem::error(Code::Contradiction, format!("`{}` is not below `{}`", heartbeat.name, session.name))
                    .why("members would be removed from their group between two heartbeats")
                    .fix(format!("lower the interval below {session_ms}, or raise the timeout above {heartbeat_ms}")),
            );
        }
    }
    problems
}

/// Kafka's settings that somebody set; the broker knows the defaults. Four have names of their own here.
fn kafka(settings: &Settings) -> BTreeMap<String, String> {
    let set = KEYS.iter().filter(|key| key.is_kafka()).filter_map(|key| {
        let entry = settings.entry(key);
        let value = entry.value.as_ref().filter(|_| entry.origin != Origin::Default)?;
        Some((key.name.to_owned(), value.to_string()))
    });
    let (factor, in_sync) = cluster::replication(settings);
    let above = |key: &schema::Key, usual: Option<i64>| {
        let given = settings.entry(key).value.as_ref().map(|_| settings.integer(key));
        given.filter(|given| settings.is_cluster() && Some(*given) > usual)
    };
    let renamed = [
        ("default.replication.factor", factor),
        ("min.insync.replicas", in_sync),
        (internal_copies::FACTOR_SETTING, above(&schema::INTERNAL_REPLICATION_FACTOR, factor)),
        (internal_copies::MINIMUM_SETTING, above(&schema::INTERNAL_MIN_INSYNC_REPLICAS, in_sync)),
    ];
    let renamed = renamed.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.to_string())));
    // A setting of the operator comes later, and replaces it.
    let commit =
        crate::datacenters::is_synchronous(settings).then(|| ("chronik.commit".to_owned(), "quorum".to_owned()));
    commit.into_iter().chain(set).chain(renamed).collect()
}

/// A number whose bounds the schema has checked.
fn number<A, B: TryFrom<A>>(from: A) -> B {
    B::try_from(from).unwrap_or_else(|_| unreachable!("the schema keeps numbers within the bounds of their use"))
}

/// Whether one number may not be above another.
fn contradiction(low: &schema::Key, high: &schema::Key, settings: &Settings) -> Option<Problem> {
    let (a, b) = (settings.integer(low), settings.integer(high));
    let place = |key: &schema::Key| {
        let entry = settings.entry(key);
        let value = entry.value.as_ref().map(Value::to_string).unwrap_or_default();
        place_of(&entry.origin, &format!("{} = {value}", key.toml_path()))
    };
    (a > b).then(|| {
        Problem::error(Code::Contradiction, format!("`{}` is above `{}`", low.name, high.name))
            .at(place(low))
            .at(place(high))
            .why("no value satisfies both limits")
            .fix(format!("lower `{}` to at most {b}, or raise `{}`", low.name, high.name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Assignment;

    #[test]
    fn wal_dir_does_not_overlap_the_files_of_the_data_directory() {
        for (path, is_valid) in [
            ("/mnt/wal", true),
            ("data/second", true),
            ("data/", false),
            (".", false),
            ("data/wal", false),
            ("./data/topics/a", false),
        ] {
            let (mut settings, mut problems) = (Settings::defaults(), Vec::new());
            settings.lay(Assignment {
                key: &schema::WAL_DIR,
                value: Value::Text(path.into()),
                origin: Origin::Variable(schema::WAL_DIR.variable()),
            });
            assert_eq!(wal_dir(&settings, &mut problems), Some(path.into()));
            assert_eq!(problems.is_empty(), is_valid, "{path}");
        }
    }
}
