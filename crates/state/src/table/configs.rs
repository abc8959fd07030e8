//! The topic configs of tables.

use alloc::format;

use super::LEVEL;
use crate::metadata::configs::ConfigMap;
use crate::metadata::schemas::REGISTRY_CONFIG;
use crate::metadata::{Image, MetadataError, topic_name};

/// Switches the table of a topic on. The names of the other configs begin with it.
pub const TABLE_CONFIG: &str = "chronik.table";
/// The time between two commits.
pub const INTERVAL_CONFIG: &str = "chronik.table.interval.ms";
/// The age at which rows are deleted.
pub const RETENTION_CONFIG: &str = "chronik.table.retention.ms";
/// The envelope around the rows of an upsert table.
pub const UNWRAP_CONFIG: &str = "chronik.table.unwrap";
/// The range within which a key of an upsert table has one row.
pub const KEY_SCOPE_CONFIG: &str = "chronik.table.key.scope";
/// The subjects whose schemas a table uses besides those of its topic.
pub const SUBJECTS_CONFIG: &str = "chronik.table.subjects";
/// An entry of [`SUBJECTS_CONFIG`] by which a restore notes that the IDs in the records name other schemas in this cluster.
/// Backups keep it, a link notes it in the mirror, and earlier versions take it for a subject without schemas.
pub const FOREIGN_IDS_MARK: &str = "(foreign-ids)";
/// A writer of level 11 would ignore them, and write other rows.
pub(crate) const LEVEL_12_CONFIGS: [&str; 2] = [KEY_SCOPE_CONFIG, SUBJECTS_CONFIG];

/// The way in which records become rows. It is fixed for the life of a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// One row for each record.
    #[default]
    Append,
    /// One row for each key of a partition.
    Upsert,
    /// The same, with the columns of Debezium's field `after`.
    Debezium,
}

/// The values of [`KEY_SCOPE_CONFIG`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyScope {
    /// A key has a row in each of its partitions, and such rows are reported. New partitions change it to `Topic`.
    Auto,
    /// The producers use a key in several partitions on purpose.
    Partition,
    /// A record replaces the rows of its key in all partitions.
    Topic,
}

/// The settings of a table that is switched on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableSettings {
    pub mode: Mode,
    pub key_scope: KeyScope,
    pub interval_ms: i64,
    /// `None` keeps rows for ever.
    pub retention_ms: Option<i64>,
}

impl Mode {
    /// Returns the mode that a value of [`TABLE_CONFIG`] switches on.
    pub fn of_config(value: &str) -> Option<Mode> {
        Mode::parse(value.trim()).filter(|mode| *mode != Mode::Debezium)
    }

    /// Returns the stored name.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Append => "append",
            Mode::Upsert => "upsert",
            Mode::Debezium => "upsert-debezium",
        }
    }

    /// The inverse of [`Mode::name`].
    pub fn parse(name: &str) -> Option<Mode> {
        [Mode::Append, Mode::Upsert, Mode::Debezium].into_iter().find(|mode| mode.name() == name)
    }

    /// Returns whether a record replaces the row of its key.
    pub fn is_upsert(self) -> bool {
        self != Mode::Append
    }
}

impl KeyScope {
    /// Returns the scope in the configs of a topic.
    pub fn of(configs: &ConfigMap) -> KeyScope {
        match configs.get(KEY_SCOPE_CONFIG).map(|value| value.trim()) {
            Some("partition") => KeyScope::Partition,
            Some("topic") => KeyScope::Topic,
            _ => KeyScope::Auto,
        }
    }
}

impl TableSettings {
    /// Returns `None` if the table is switched off.
    pub fn of(configs: &ConfigMap) -> Option<TableSettings> {
        let number = |name| configs.get(name)?.trim().parse::<i64>().ok();
        let mode = Mode::of_config(configs.get(TABLE_CONFIG)?)?;
        Some(TableSettings {
            mode: if mode.is_upsert() && unwraps(configs) { Mode::Debezium } else { mode },
            key_scope: KeyScope::of(configs),
            interval_ms: number(INTERVAL_CONFIG).unwrap_or(60_000),
            retention_ms: number(RETENTION_CONFIG).filter(|ms| *ms >= 0),
        })
    }
}

/// Returns the subjects in a value of [`SUBJECTS_CONFIG`].
pub fn subjects(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|subject| !subject.is_empty() && *subject != FOREIGN_IDS_MARK)
}

/// Returns whether a topic has the [`FOREIGN_IDS_MARK`].
pub fn has_foreign_ids_mark(configs: &ConfigMap) -> bool {
    configs.get(SUBJECTS_CONFIG).is_some_and(|value| value.split(',').any(|entry| entry.trim() == FOREIGN_IDS_MARK))
}

/// Returns whether the server or a restore may have set this config, to keep wrong rows out of the table. A tool that replaces all
/// configs does not know of that.
pub(crate) fn guards_rows(configs: &ConfigMap, name: &str) -> bool {
    match name {
        KEY_SCOPE_CONFIG => KeyScope::of(configs) == KeyScope::Topic,
        SUBJECTS_CONFIG => has_foreign_ids_mark(configs),
        _ => false,
    }
}

/// Returns the topic whose ACLs a subject has.
pub fn subject_topic(subject: &str) -> &str {
    let subject = without_context(subject);
    let topic = subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"));
    topic.filter(|topic| !topic.is_empty()).unwrap_or(subject)
}

/// Checks the new `configs` that a client gives to a topic.
pub(crate) fn check_table_configs(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    let Some(name) = configs.keys().find(|name| name.starts_with(TABLE_CONFIG)) else { return Ok(()) };
    let objection = if !image.is_level_11() {
        format!(
            "{name} needs chronik.version {LEVEL}, and the cluster is at {}. Upgrade all nodes, then run: chronik-server \
             cluster upgrade",
            image.chronik_version()
        )
    } else if let Some(name) = LEVEL_12_CONFIGS.iter().find(|name| configs.contains_key(**name) && !image.is_level_12())
    {
        format!(
            "{name} needs chronik.version 12, and the cluster is at {}. Upgrade all nodes, then run: chronik-server \
             cluster upgrade",
            image.chronik_version()
        )
    } else if configs
        .get(SUBJECTS_CONFIG)
        .is_some_and(|value| subjects(value).map(without_context).any(|name| name.is_empty() || name.contains(':')))
    {
        format!("{SUBJECTS_CONFIG} takes subjects such as orders-value or :.eu:orders-value, separated by commas.")
    } else if topic_name::is_internal(topic) || configs.contains_key(REGISTRY_CONFIG) {
        format!("The internal topic {topic} cannot have {name}.")
    } else if unwraps(configs) && TableSettings::of(configs).is_some_and(|settings| settings.mode == Mode::Append) {
        format!("{UNWRAP_CONFIG} needs {TABLE_CONFIG}=upsert. An append table keeps each change with its envelope.")
    } else {
        return Ok(());
    };
    Err(MetadataError::InvalidConfig(objection))
}

fn without_context(subject: &str) -> &str {
    subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name)
}

fn unwraps(configs: &ConfigMap) -> bool {
    configs.get(UNWRAP_CONFIG).is_some_and(|value| value.trim() == "debezium")
}
