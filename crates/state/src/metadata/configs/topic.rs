//! Every config a topic can have: those of Apache Kafka 4.4 (names, types, defaults and ranges of its `LogConfig`,
//! synonyms of its `ServerTopicConfigSynonyms`) and ours.

use ConfigType::{Boolean, Double, Int, List, Long, String};
use Rule::{Any, AtLeast, Between, Fraction, GzipLevel, ListOf, OneOf, ThrottledReplicas};

use super::rule::{ConfigType, Rule};

/// What is known of one topic config.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TopicConfig {
    /// Kafka's name, or ours under `chronik.`.
    pub name: &'static str,
    /// How its value is written.
    pub config_type: ConfigType,
    /// What holds where nobody says anything.
    pub default: Option<&'static str>,
    /// What a value must satisfy.
    pub rule: Rule,
    /// The broker's names for it, the strongest first.
    pub broker_names: &'static [BrokerName],
    /// False where the config is accepted and kept, but nothing comes of it here (yet).
    pub effective: bool,
    /// Never described; for tests that need what no user should have.
    pub internal: bool,
    /// What it does.
    pub documentation: &'static str,
}

/// A broker's name for a topic config.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerName {
    /// The name.
    pub name: &'static str,
    /// The unit in which the broker has it.
    pub unit: Unit,
}

/// What one of a broker's config is in the unit of the topic's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// The same.
    Same,
    /// Minutes for milliseconds.
    Minutes,
    /// Hours for milliseconds.
    Hours,
}

/// What is known of the config of that name.
pub fn topic_config(name: &str) -> Option<&'static TopicConfig> {
    let index = TOPIC_CONFIGS.binary_search_by(|key| key.name.cmp(name)).ok()?;
    Some(&TOPIC_CONFIGS[index])
}

const fn key(name: &'static str, config_type: ConfigType, default: &'static str, rule: Rule) -> TopicConfig {
    let default = Some(default);
    let (broker_names, documentation) = (&[], "");
    TopicConfig { name, config_type, default, rule, broker_names, effective: true, internal: false, documentation }
}

const fn same(name: &'static str) -> BrokerName {
    BrokerName { name, unit: Unit::Same }
}

const fn minutes(name: &'static str) -> BrokerName {
    BrokerName { name, unit: Unit::Minutes }
}

const fn hours(name: &'static str) -> BrokerName {
    BrokerName { name, unit: Unit::Hours }
}

impl TopicConfig {
    const fn from(self, broker_names: &'static [BrokerName]) -> Self {
        TopicConfig { broker_names, ..self }
    }

    const fn doc(self, documentation: &'static str) -> Self {
        TopicConfig { documentation, ..self }
    }

    const fn without_effect(self) -> Self {
        TopicConfig { effective: false, ..self }
    }

    const fn internal(self) -> Self {
        TopicConfig { internal: true, default: None, ..self }
    }
}

pub(super) const COMPRESSION_TYPES: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
pub(super) const CLEANUP_POLICIES: &[&str] = &["compact", "delete"];
pub(super) const TIMESTAMP_TYPES: &[&str] = &["CreateTime", "LogAppendTime"];
pub(super) const SYNC_POLICIES: &[&str] = &["commit", "interval"];
const VALIDATED_PARTS: &[&str] = &["false", "true", "value", "key", "both"];
pub(super) const COMMIT_KINDS: &[&str] = &["in-sync", "quorum"];

/// The largest array a Java client can be given.
const ARRAY_BYTES_MAX: i64 = 2_147_483_639;

/// The configs that store a state of the server. Tools that copy or replace the configs of a topic must leave them alone.
pub const STATE_CONFIGS: [&str; 9] = [
    crate::backup::deletion::DELETING_CONFIG,
    crate::link::MIRROR_CONFIG,
    crate::link::ORIGIN_CONFIG,
    crate::link::READ_ONLY_CONFIG,
    crate::backup::OPEN_TRANSACTIONS_CONFIG,
    crate::backup::LINEAGE_CONFIG,
    crate::backup::RESTORE_CONFIG,
    crate::metadata::schemas::REGISTRY_CONFIG,
    crate::team::TEAM_CONFIG,
];

/// By ascending name.
pub static TOPIC_CONFIGS: &[TopicConfig] = &[
    key("chronik.commit", String, "in-sync", OneOf(COMMIT_KINDS))
        .from(&[same("chronik.commit")])
        .doc("Which replicas a write with acks=all waits for. With in-sync, all in-sync replicas. With quorum, a majority of the replicas and at least min.insync.replicas, so that one slow follower of three does not delay producers. In a cluster that was founded with level 7 of chronik.version, quorum is the default for three or more replicas and chronik.sync=commit."),
    key(crate::backup::deletion::DELETING_CONFIG, Boolean, "false", Any).internal()
        .doc("Set by DeleteTopics while the continuous backup or the topic's table reads the last records. The topic refuses new ones."),
    key(crate::metadata::sites::LEADER_SITE_CONFIG, String, "", Any).internal()
        .doc("The site in which the leaders of the topic run, as named in [cluster.datacenters]. While that site is down, another one leads."),
    key(crate::link::MIRROR_CONFIG, String, "", Any).internal()
        .doc("Set by a link on its mirror topics, to the name of the link. Clients cannot produce to such a topic."),
    key(crate::link::ORIGIN_CONFIG, String, "", Any).internal()
        .doc("Set on a mirror when it is opened, to the id of its source cluster. The links of that cluster leave the topic out."),
    key(crate::link::READ_ONLY_CONFIG, Boolean, "false", Any).internal()
        .doc("Whether the topic refuses new records. Open transactions can still end. chronik-server link promote sets it at the source."),
    key(crate::backup::OPEN_TRANSACTIONS_CONFIG, String, "", Any).internal()
        .doc("Set by a restore, to the offsets at which the transactions begin that were open at its point. A mirror or a table that has them stops."),
    key(crate::backup::LINEAGE_CONFIG, String, "", Any).internal()
        .doc("Set by a restore, to the ids of the saved topic and its cluster. The mirrors and the table of that topic continue with this one."),
    key(crate::backup::RESTORE_CONFIG, String, "", Any).internal()
        .doc("Set by chronik-server backup restore until the topic is complete. Clients cannot produce or fetch while it is set."),
    key(crate::metadata::schemas::REGISTRY_CONFIG, Boolean, "false", Any).internal()
        .doc("Set by the schema registry on its topic __schemas. Clients cannot produce to that topic."),
    key(crate::metadata::schemas::VALIDATE_CONFIG, String, "false", OneOf(VALIDATED_PARTS)).internal()
        .doc("The parts of a record that need the id of a schema: value (or true), key, both, or false for none. The id must be a version of the subject TOPIC-value or TOPIC-key. Null keys and values are accepted."),
    key(crate::metadata::SEARCH_CONFIG, Boolean, "false", Any).internal()
        .doc("Whether each replica builds a search index of its records, including those that it already has. A topic without an index can be searched too, by reading its records."),
    key("chronik.sync", String, "commit", OneOf(SYNC_POLICIES))
        .from(&[same("chronik.sync")])
        .doc("When a write is acknowledged. With commit, after the records are synced to disk. With interval, after they are written to the page cache, which is synced at regular intervals; a power failure can then lose acknowledged records."),
    key(crate::table::TABLE_CONFIG, String, "none", OneOf(&["none", "append", "upsert"])).internal()
        .doc("Whether the topic is copied into an Apache Iceberg table: with append, one row for each record; with upsert, one row for each key. With none, an existing table keeps its rows."),
    key(crate::table::INTERVAL_CONFIG, Long, "60000", Between(10, 3_600_000)).internal()
        .doc("Time between two commits of new records to the table. The default is a minute."),
    key(crate::table::KEY_SCOPE_CONFIG, String, "auto", OneOf(&["auto", "partition", "topic"])).internal()
        .doc("Whether a key of an upsert table has one row in each partition or one in the topic. With auto, it has one in each partition, a key in several partitions is reported, and adding partitions sets topic."),
    key(crate::table::RETENTION_CONFIG, Long, "-1", AtLeast(-1)).internal()
        .doc("Time for which the table keeps a row, from the timestamp of its record. Whole files are deleted. -1, the default, means no limit."),
    key(crate::table::SUBJECTS_CONFIG, String, "", Any).internal()
        .doc("Subjects whose schemas the table uses besides those of its topic, separated by commas. Setting it needs the right to read them."),
    key(crate::table::UNWRAP_CONFIG, String, "none", OneOf(&["none", "debezium"])).internal()
        .doc("With debezium, an upsert table has the columns of the field after of each change event, and a delete event removes the row."),
    key(crate::team::TEAM_CONFIG, String, "", Any).internal()
        .doc("The team whose limits apply to the topic, unless its name has the prefix of a team. Set when a user of that team creates the topic. Changing it needs the right AlterConfigs on the cluster."),
    key("cleanup.policy", List, "delete", ListOf(CLEANUP_POLICIES))
        .from(&[same("log.cleanup.policy")])
        .doc("How old data is removed. With delete, whole segments are deleted by time and size. With compact, each record needs a key, and the newest record of each key is kept. Both can be set together."),
    key("compression.gzip.level", Int, "-1", GzipLevel)
        .from(&[same("compression.gzip.level")])
        .doc("Compression level for compression.type gzip, from 1 (fastest) to 9 (smallest). -1 means 6."),
    key("compression.lz4.level", Int, "9", Between(1, 17))
        .from(&[same("compression.lz4.level")]).without_effect()
        .doc("Compression level for compression.type lz4. Has no effect: lz4 always compresses at its fastest level."),
    key("compression.type", String, "producer", OneOf(COMPRESSION_TYPES))
        .from(&[same("compression.type")])
        .doc("Compression of the stored batches. With producer, each batch keeps the compression that its producer chose. With any other value, batches with a different compression are compressed again."),
    key("compression.zstd.level", Int, "3", Between(-131_072, 22))
        .from(&[same("compression.zstd.level")])
        .doc("Compression level for compression.type zstd."),
    key("delete.retention.ms", Long, "86400000", AtLeast(0))
        .from(&[same("log.cleaner.delete.retention.ms")])
        .doc("Time for which a compacted topic keeps the tombstone of a deleted key."),
    key("errors.deadletterqueue.group.enable", Boolean, "false", Any)
        .doc("Whether share groups can use the topic for their dead letters."),
    key("file.delete.delay.ms", Long, "60000", AtLeast(0))
        .from(&[same("log.segment.delete.delay.ms")]).without_effect()
        .doc("Time between the removal of a segment and the deletion of its file. Has no effect: the file is deleted as soon as no client reads it."),
    key("flush.messages", Long, "9223372036854775807", AtLeast(1))
        .from(&[same("log.flush.interval.messages")])
        .doc("With 1, every record is synced to disk before it is acknowledged, even with chronik.sync=interval. All other values leave the decision to chronik.sync."),
    key("flush.ms", Long, "9223372036854775807", AtLeast(0))
        .from(&[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")]).without_effect()
        .doc("Maximum time until a record is synced to disk. Has no effect: chronik.sync decides when records are synced."),
    key("follower.replication.throttled.replicas", List, "", ThrottledReplicas).without_effect()
        .doc("Replicas whose replication is throttled on the follower, as partition:broker pairs, or * for all. Has no effect: replication is throttled on the leader, see leader.replication.throttled.replicas."),
    key("index.interval.bytes", Int, "4096", AtLeast(0))
        .from(&[same("log.index.interval.bytes")]).without_effect()
        .doc("Amount of data between two entries of the offset index. Has no effect: the index has an entry about every 4 KiB."),
    key("internal.segment.bytes", Int, "", AtLeast(1)).internal()
        .doc("Segment size below the minimum of segment.bytes, for tests."),
    key("leader.replication.throttled.replicas", List, "", ThrottledReplicas)
        .doc("Leaders whose replication to followers outside the in-sync set is limited by leader.replication.throttled.rate, as partition:broker pairs, or * for all."),
    key("local.retention.bytes", Long, "-2", AtLeast(-2))
        .from(&[same("log.local.retention.bytes")])
        .doc("Maximum size of a tiered partition on the local disk. -2 means the value of retention.bytes."),
    key("local.retention.ms", Long, "-2", AtLeast(-2))
        .from(&[same("log.local.retention.ms")])
        .doc("Time for which a tiered partition keeps records on the local disk. -2 means the value of retention.ms."),
    key("max.compaction.lag.ms", Long, "9223372036854775807", AtLeast(1))
        .from(&[same("log.cleaner.max.compaction.lag.ms")])
        .doc("Maximum time until a record is compacted."),
    key("max.decompressed.message.bytes", Int, "2147483639", Between(1, ARRAY_BYTES_MAX))
        .from(&[same("max.decompressed.message.bytes")])
        .doc("Maximum size of the records in a compressed batch after decompression."),
    key("max.message.bytes", Int, "1048588", AtLeast(0))
        .from(&[same("message.max.bytes")])
        .doc("Maximum size of a record batch, after compression."),
    key("message.timestamp.after.max.ms", Long, "3600000", AtLeast(0))
        .from(&[same("log.message.timestamp.after.max.ms")])
        .doc("Maximum time by which a record's timestamp can be later than the broker's clock. Applies to message.timestamp.type CreateTime."),
    key("message.timestamp.before.max.ms", Long, "9223372036854775807", AtLeast(0))
        .from(&[same("log.message.timestamp.before.max.ms")])
        .doc("Maximum time by which a record's timestamp can be earlier than the broker's clock. Applies to message.timestamp.type CreateTime."),
    key("message.timestamp.type", String, "CreateTime", OneOf(TIMESTAMP_TYPES))
        .from(&[same("log.message.timestamp.type")])
        .doc("Source of the record timestamps: the producer (CreateTime), or the broker when it appends the record (LogAppendTime)."),
    key("min.cleanable.dirty.ratio", Double, "0.5", Fraction)
        .from(&[same("log.cleaner.min.cleanable.ratio")])
        .doc("Fraction of a compacted log that must be uncompacted before the log is compacted again."),
    key("min.compaction.lag.ms", Long, "0", AtLeast(0))
        .from(&[same("log.cleaner.min.compaction.lag.ms")])
        .doc("Minimum time before a record is compacted."),
    key("min.insync.replicas", Int, "1", AtLeast(1))
        .from(&[same("min.insync.replicas")])
        .doc("Number of in-sync replicas, including the leader, that a write with acks=all needs. With fewer in-sync replicas the write fails."),
    key("preallocate", Boolean, "false", Any)
        .from(&[same("log.preallocate")]).without_effect()
        .doc("Whether the file of a segment is allocated in full when the segment is created. Has no effect: records are written to a preallocated write-ahead log first."),
    key("remote.copy.lag.bytes", Long, "-1", AtLeast(-1))
        .from(&[same("log.remote.copy.lag.bytes")]).without_effect()
        .doc("Amount of data that a tiered partition does not copy to remote storage yet. Has no effect: a segment is uploaded when it is sealed."),
    key("remote.copy.lag.ms", Long, "0", AtLeast(-1))
        .from(&[same("log.remote.copy.lag.ms")]).without_effect()
        .doc("Time before a segment of a tiered partition is copied to remote storage. Has no effect: a segment is uploaded when it is sealed."),
    key("remote.log.copy.disable", Boolean, "false", Any)
        .doc("Whether a tiered topic stops copying segments to remote storage."),
    key("remote.log.delete.on.disable", Boolean, "false", Any)
        .doc("Whether remote data is deleted when tiered storage is disabled for the topic."),
    key("remote.storage.enable", Boolean, "false", Any)
        .doc("Whether the topic uses tiered storage."),
    key("retention.bytes", Long, "-1", Any)
        .from(&[same("log.retention.bytes")])
        .doc("Maximum size of a partition, with cleanup.policy delete. The oldest segments are deleted when it is exceeded. -1 means no limit."),
    key("retention.ms", Long, "604800000", AtLeast(-1))
        .from(&[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")])
        .doc("Time for which records are kept, with cleanup.policy delete. -1 means no limit."),
    key("segment.bytes", Int, "1073741824", AtLeast(1_048_576))
        .from(&[same("log.segment.bytes")])
        .doc("Size at which a segment is closed and a new one is started. Retention deletes only whole, closed segments."),
    key("segment.index.bytes", Int, "10485760", AtLeast(4))
        .from(&[same("log.index.size.max.bytes")]).without_effect()
        .doc("Maximum size of the offset index. Has no effect: the index grows with its segment."),
    key("segment.jitter.ms", Long, "0", AtLeast(0))
        .from(&[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")]).without_effect()
        .doc("Maximum random time that is subtracted from segment.ms, so that not all segments are closed at the same time. Has no effect: closing a segment takes too little time to matter."),
    key("segment.ms", Long, "604800000", AtLeast(1))
        .from(&[same("log.roll.ms"), hours("log.roll.hours")])
        .doc("Age at which a segment is closed, even if it is smaller than segment.bytes, so that retention can delete it."),
    key("unclean.leader.election.enable", Boolean, "false", Any)
        .from(&[same("unclean.leader.election.enable")])
        .doc("Whether a replica outside the in-sync set can become leader if no in-sync replica is available. Acknowledged records that this replica lacks are lost."),
];
