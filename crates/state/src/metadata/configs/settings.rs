//! What holds for a topic in the end, parsed once, for the code that serves it.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::topic::{BrokerName, TopicConfig, Unit, topic_config};
use super::{BrokerLayers, ConfigMap, ConfigSource};
use crate::ids::{BrokerId, PartitionIndex};
use crate::metadata::schemas::{REGISTRY_CONFIG, VALIDATE_CONFIG};
use crate::partition::compaction::Policy;
use crate::tier::TierSettings;

/// The effective settings of one topic.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicSettings {
    /// Old segments are removed by time and size.
    pub delete: bool,
    /// A restore is filling the topic, so clients can neither produce nor fetch.
    pub is_restoring: bool,
    /// The name of the link that alone appends to the topic.
    pub mirror_link: Option<String>,
    /// The topic refuses new records.
    pub is_read_only: bool,
    /// The topic refuses new records, because its deletion has begun.
    pub is_closed: bool,
    /// The topic was a mirror, so producers of its source may write to it.
    pub was_mirror: bool,
    /// The topic of the schema registry, to which clients cannot produce.
    pub stores_schemas: bool,
    /// Each key needs the id of a schema of the subject `TOPIC-key`.
    pub validates_keys: bool,
    /// Each value needs the id of a schema of the subject `TOPIC-value`.
    pub validates_values: bool,
    /// The newest record of each key is kept.
    pub compact: bool,
    /// When and how far the log is compacted, if `compact` is set.
    pub compaction: Policy,
    /// How long records are kept; none for ever.
    pub retention_ms: Option<u64>,
    /// How much of a partition is kept; none without bound.
    pub retention_bytes: Option<u64>,
    /// `None` unless `remote.storage.enable` is set.
    pub tier: Option<TierSettings>,
    /// Size at which a segment is closed.
    pub segment_bytes: u64,
    /// Age at which a segment is closed.
    pub segment_ms: u64,
    /// The largest batch, as it is stored.
    pub max_message_bytes: usize,
    /// The largest batch, once it is decompressed.
    pub max_unpacked_bytes: usize,
    /// Whose clock stamps records.
    pub timestamp_type: TimestampType,
    /// How far a timestamp may lie behind the clock.
    pub timestamp_before_max_ms: i64,
    /// How far a timestamp may lie ahead of the clock.
    pub timestamp_after_max_ms: i64,
    /// How batches are stored.
    pub compression: CompressionType,
    /// How hard gzip tries, from 1 to 9.
    pub gzip_level: u32,
    /// How hard zstd tries, as it counts that itself.
    pub zstd_level: i32,
    /// In-sync replicas a write with acks=all needs.
    pub min_in_sync_replicas: usize,
    /// `chronik.sync`: when a record counts as written, unless `syncs_each` is set. The controller goes by this alone: nodes of earlier versions do
    /// not know of the other.
    pub sync: SyncPolicy,
    /// `flush.messages=1`, Kafka's name for the same: every record is on disk before it counts as written, whatever `sync` says.
    pub syncs_each: bool,
    /// Whose followers are fed within the rate that the broker has for them (KIP-73).
    pub throttled: ThrottledLeaders,
    /// Where no other replica is left, one may lead that may lack acknowledged records.
    pub unclean_elections: bool,
}

/// Leaders that are held back when they feed followers that are not in sync: `leader.replication.throttled.replicas`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ThrottledLeaders {
    /// Whoever leads.
    All,
    /// These partitions on these brokers; nearly always none.
    Listed(Vec<(PartitionIndex, BrokerId)>),
}

impl ThrottledLeaders {
    fn of(value: &str) -> Self {
        let pair = |item: &str| {
            let (partition, broker) = item.trim().split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        match value.trim() {
            "*" => ThrottledLeaders::All,
            list => ThrottledLeaders::Listed(list.split(',').filter_map(pair).collect()),
        }
    }

    /// Is the partition among them while this broker leads it?
    pub fn contains(&self, partition: PartitionIndex, leader: BrokerId) -> bool {
        match self {
            ThrottledLeaders::All => true,
            ThrottledLeaders::Listed(listed) => listed.contains(&(partition, leader)),
        }
    }
}

/// Whose clock a record's timestamp is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer's.
    CreateTime,
    /// The broker's.
    LogAppendTime,
}

/// How batches are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressionType {
    /// As each producer sent them.
    Producer,
    /// Plain.
    Uncompressed,
    /// gzip
    Gzip,
    /// snappy
    Snappy,
    /// lz4
    Lz4,
    /// zstd
    Zstd,
}

/// When a record counts as written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Once it is on disk.
    Commit,
    /// Once it is in the page cache.
    Interval,
}

impl TopicSettings {
    /// What holds for a topic with these configs on a broker with those. Values that are not valid (they are refused
    /// where they are given) count as absent.
    pub fn resolve(topic: &ConfigMap, brokers: BrokerLayers<'_>) -> TopicSettings {
        let value = |name| effective(name, topic, brokers);
        let number = |name| value(name).trim().parse::<i64>().unwrap_or_default();
        let policies = value("cleanup.policy");
        let named = |policy| policies.split(',').any(|item| item.trim() == policy);
        // A mirror follows the log start of its source. Its own retention could delete records that the source keeps.
        let delete = named("delete") && !topic.contains_key(crate::link::MIRROR_CONFIG);
        // A segment that is half restored looks older than it was, so the age of records counts only afterwards.
        let is_restoring = topic.contains_key(crate::backup::RESTORE_CONFIG);
        let mut tier = TierSettings::resolve(topic, delete, number);
        tier.iter_mut().for_each(|tier| _ = tier.total.ms.take_if(|_| is_restoring));
        let validated = topic.get(VALIDATE_CONFIG).map_or("false", |parts| parts.trim());
        TopicSettings {
            tier,
            delete,
            is_restoring,
            mirror_link: topic.get(crate::link::MIRROR_CONFIG).cloned(),
            was_mirror: topic.contains_key(crate::link::ORIGIN_CONFIG),
            is_read_only: super::is_true(topic, crate::link::READ_ONLY_CONFIG),
            is_closed: topic.contains_key(crate::backup::deletion::DELETING_CONFIG),
            stores_schemas: topic.contains_key(REGISTRY_CONFIG),
            validates_keys: matches!(validated, "key" | "both"),
            validates_values: matches!(validated, "true" | "value" | "both"),
            // The default policy of the brokers can change after a topic was tiered.
            compact: named("compact") && tier.is_none(),
            compaction: Policy {
                delete_retention_ms: number("delete.retention.ms"),
                lag_ms_min: number("min.compaction.lag.ms"),
                lag_ms_max: number("max.compaction.lag.ms"),
                dirty_ratio_min: value("min.cleanable.dirty.ratio").trim().parse().unwrap_or(0.5),
            },
            retention_ms: u64::try_from(number("retention.ms")).ok().filter(|_| !is_restoring),
            retention_bytes: u64::try_from(number("retention.bytes")).ok(),
            segment_bytes: segment_bytes(topic, number("segment.bytes")),
            segment_ms: number("segment.ms").unsigned_abs(),
            max_message_bytes: number("max.message.bytes").unsigned_abs() as usize,
            max_unpacked_bytes: number("max.decompressed.message.bytes").unsigned_abs() as usize,
            timestamp_type: timestamp_type(&value("message.timestamp.type")),
            timestamp_before_max_ms: number("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: number("message.timestamp.after.max.ms"),
            compression: match value("compression.type").trim() {
                "uncompressed" => CompressionType::Uncompressed,
                "gzip" => CompressionType::Gzip,
                "snappy" => CompressionType::Snappy,
                "lz4" => CompressionType::Lz4,
                "zstd" => CompressionType::Zstd,
                _ => CompressionType::Producer,
            },
            // −1 is zlib's own choice, which is 6.
            gzip_level: u32::try_from(number("compression.gzip.level")).unwrap_or(6),
            zstd_level: number("compression.zstd.level") as i32,
            min_in_sync_replicas: min_in_sync_replicas(topic, brokers),
            sync: sync_policy(&value("chronik.sync")),
            syncs_each: number("flush.messages") == 1,
            throttled: ThrottledLeaders::of(&value("leader.replication.throttled.replicas")),
            unclean_elections: allows_unclean_elections(topic, brokers),
        }
    }
}

impl TopicSettings {
    /// When a broker counts a record as written.
    pub fn confirms(&self) -> SyncPolicy {
        if self.syncs_each { SyncPolicy::Commit } else { self.sync }
    }
}

/// `min.insync.replicas` of a topic, without resolving the rest of its settings.
pub fn min_in_sync_replicas(topic: &ConfigMap, brokers: BrokerLayers<'_>) -> usize {
    effective("min.insync.replicas", topic, brokers).trim().parse::<i64>().unwrap_or_default().unsigned_abs() as usize
}

/// `unclean.leader.election.enable` of a topic, without resolving the rest of its settings.
pub fn allows_unclean_elections(topic: &ConfigMap, brokers: BrokerLayers<'_>) -> bool {
    effective("unclean.leader.election.enable", topic, brokers).trim().eq_ignore_ascii_case("true")
}

/// Returns whether `chronik.commit` of a topic is `quorum`.
pub fn commits_by_quorum(topic: &ConfigMap, brokers: BrokerLayers<'_>) -> bool {
    effective("chronik.commit", topic, brokers).trim() == "quorum"
}

/// Where one value comes from.
pub(super) struct Found {
    pub(super) source: ConfigSource,
    pub(super) name: &'static str,
    pub(super) value: String,
}

/// The broker's word on a topic config, the strongest first; the default only as a broker's config.
pub(super) fn inherited(key: &'static TopicConfig, brokers: BrokerLayers<'_>) -> impl Iterator<Item = Found> {
    let layers = brokers.in_order().into_iter();
    let given = layers.flat_map(move |(source, configs)| {
        key.broker_names.iter().filter_map(move |known| {
            let value = configs.get(known.name)?;
            is_valid(known, value).then(|| Found { source, name: known.name, value: value.clone() })
        })
    });
    let defaults = key.broker_names.iter().filter_map(|known| {
        let value = super::broker_config(known.name)?.default?;
        Some(Found { source: ConfigSource::Default, name: known.name, value: value.to_owned() })
    });
    given.chain(defaults)
}

/// What holds for the topic config `name` in the topic's unit.
pub(crate) fn effective(name: &str, topic: &ConfigMap, brokers: BrokerLayers<'_>) -> String {
    let Some(key) = topic_config(name) else { return String::new() };
    if let Some(value) = topic.get(name).filter(|value| key.rule.check(name, key.config_type, value).is_ok()) {
        return value.clone();
    }
    let found = inherited(key, brokers).next();
    found.map_or_else(|| key.default.unwrap_or_default().to_owned(), |found| in_topic_unit(key, &found))
}

/// A broker's hours or minutes as the topic's milliseconds; negative is for ever, whatever the unit.
pub(super) fn in_topic_unit(key: &TopicConfig, found: &Found) -> String {
    let unit = key.broker_names.iter().find(|known| known.name == found.name).map_or(Unit::Same, |known| known.unit);
    let factor = match unit {
        Unit::Same => return found.value.clone(),
        Unit::Minutes => 60_000,
        Unit::Hours => 3_600_000,
    };
    match found.value.trim().parse::<i64>() {
        Ok(number) if number < 0 => "-1".to_owned(),
        Ok(number) => format!("{}", number.saturating_mul(factor)),
        Err(_) => found.value.clone(),
    }
}

fn is_valid(known: &BrokerName, value: &str) -> bool {
    super::broker_config(known.name).is_some_and(|key| key.rule.check(key.name, key.config_type, value).is_ok())
}

/// Tests roll segments far below what a user may ask for.
fn segment_bytes(topic: &ConfigMap, configured: i64) -> u64 {
    let internal = topic.get("internal.segment.bytes").and_then(|value| value.trim().parse::<u64>().ok());
    internal.unwrap_or(configured.unsigned_abs())
}

fn timestamp_type(value: &str) -> TimestampType {
    match value.trim() {
        "LogAppendTime" => TimestampType::LogAppendTime,
        _ => TimestampType::CreateTime,
    }
}

fn sync_policy(value: &str) -> SyncPolicy {
    match value.trim() {
        "interval" => SyncPolicy::Interval,
        _ => SyncPolicy::Commit,
    }
}
