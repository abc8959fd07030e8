//! The broker configs that mean something here: Kafka's names for what this node does, with the defaults of Apache Kafka
//! 4.4. Those that Kafka changes while it runs are dynamic here too, with or without an effect; the others are read at the start.

use ConfigType::{Boolean, Double, Int, List, Long, Short, String};
use Rule::{Any, AtLeast, Between, Fraction, GzipLevel, ListOf, OneOf};

use super::rule::{ConfigType, Rule};
use super::topic::{CLEANUP_POLICIES, COMMIT_KINDS, COMPRESSION_TYPES, SYNC_POLICIES, TIMESTAMP_TYPES, TOPIC_CONFIGS};

/// What is known of one broker config.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct BrokerConfig {
    /// Kafka's name, or ours under `chronik.`.
    pub name: &'static str,
    /// How its value is written.
    pub config_type: ConfigType,
    /// What holds where nobody says anything.
    pub default: Option<&'static str>,
    /// What a value must satisfy.
    pub rule: Rule,
    /// True if it can be changed while the node runs.
    pub dynamic: bool,
    /// Only from `chronik.version` 6 on.
    pub needs_level_6: bool,
    /// Empty if the documentation is that of the topic config which inherits it.
    pub documentation: &'static str,
}

impl BrokerConfig {
    /// What it does; for what topics inherit, what it does to them.
    pub fn documentation(&self) -> &'static str {
        let inherits = |topic: &&super::TopicConfig| topic.broker_names.iter().any(|known| known.name == self.name);
        match self.documentation {
            "" => TOPIC_CONFIGS.iter().find(inherits).map_or("", |topic| topic.documentation),
            own => own,
        }
    }
}

/// Marks the documentation of a config that is kept and changes nothing.
pub(super) const WITHOUT_EFFECT: &str = "Has no effect";

/// What is known of the config of that name.
pub fn broker_config(name: &str) -> Option<&'static BrokerConfig> {
    let index = BROKER_CONFIGS.binary_search_by(|key| key.name.cmp(name)).ok()?;
    Some(&BROKER_CONFIGS[index])
}

/// Looks up a config at compile time, for tables that are derived from this one.
///
/// # Panics
/// If no config has that name.
pub const fn known_broker_config(name: &str) -> &'static BrokerConfig {
    let mut index = 0;
    while !BROKER_CONFIGS[index].name.eq_ignore_ascii_case(name) {
        index += 1;
    }
    &BROKER_CONFIGS[index]
}

/// What the node is told at its start.
const fn node(
    name: &'static str,
    config_type: ConfigType,
    default: &'static str,
    rule: Rule,
    documentation: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, config_type, default: Some(default), rule, dynamic: false, needs_level_6: false, documentation }
}

/// What the node is told at its start and has no default.
const fn unset(name: &'static str, config_type: ConfigType, rule: Rule, documentation: &'static str) -> BrokerConfig {
    BrokerConfig { name, config_type, default: None, rule, dynamic: false, needs_level_6: false, documentation }
}

/// What topics inherit.
const fn topic(name: &'static str, config_type: ConfigType, default: &'static str, rule: Rule) -> BrokerConfig {
    BrokerConfig { name, config_type, default: Some(default), rule, dynamic: true, needs_level_6: false, documentation: "" }
}

/// What topics inherit unless a weaker name says otherwise.
const fn topic_unset(name: &'static str, config_type: ConfigType, rule: Rule) -> BrokerConfig {
    BrokerConfig { name, config_type, default: None, rule, dynamic: true, needs_level_6: false, documentation: "" }
}

/// What a running node can be told and topics do not inherit.
const fn dynamic(name: &'static str, config_type: ConfigType, default: &'static str, rule: Rule, documentation: &'static str) -> BrokerConfig {
    BrokerConfig { name, config_type, default: Some(default), rule, dynamic: true, needs_level_6: false, documentation }
}

/// The same from `chronik.version` 6 on.
const fn dynamic_6(name: &'static str, config_type: ConfigType, default: &'static str, rule: Rule, documentation: &'static str) -> BrokerConfig {
    BrokerConfig { needs_level_6: true, ..dynamic(name, config_type, default, rule, documentation) }
}

const NO_THREAD_POOLS: &str = "Has no effect: the node has no such pool. `threads` in [limits] sets the threads that serve clients.";
const NO_TIER_POOLS: &str = "Has no effect: the keys of [tier] configure the use of the object store.";
const NO_CLEANER_BUFFER: &str = "Has no effect: compaction sizes its buffers itself, within `log.cleaner.dedupe.buffer.size`.";
const NO_COORDINATOR_BUFFER: &str = "Has no effect: coordinators keep no buffer between two writes.";
const NO_JAVA: &str = "Has no effect: the node runs no Java classes.";
const NO_KERBEROS: &str = "Has no effect: the node does not support Kerberos.";
const NO_STORE_TYPE: &str = "Has no effect: the node recognizes the format of a store by its contents.";
const NO_BROKER_LOGIN: &str = "Has no effect: nodes authenticate to each other with certificates and the cluster secret.";

/// By ascending name.
#[rustfmt::skip]
pub static BROKER_CONFIGS: &[BrokerConfig] = &[
    unset("advertised.listeners", List, Any, "Addresses that the node advertises to clients."),
    node("allow.everyone.if.no.acl.found", Boolean, "false", Any, "Whether every client may use a resource that has no ACL."),
    unset("authorizer.class.name", String, Any, "The name of Kafka's StandardAuthorizer if ACLs are enabled."),
    node("auto.create.topics.enable", Boolean, "true", Any, "Whether a metadata request for an unknown topic creates the topic."),
    dynamic_6("background.threads", Int, "10", AtLeast(1), NO_THREAD_POOLS),
    unset("broker.id", Int, AtLeast(0), "ID of the node. Former name of node.id."),
    unset("broker.rack", String, Any, "Rack or zone of the node. Replicas of a partition are distributed over racks."),
    unset("chronik.anonymous.requests", String, Any, "Requests that a listener or the HTTP API of the node takes without a login or a client certificate: none, reads or all."),
    topic("chronik.commit", String, "in-sync", OneOf(COMMIT_KINDS)),
    unset("chronik.program", String, Any, "Version of the program that the node runs."),
    topic("chronik.sync", String, "commit", OneOf(SYNC_POLICIES)),
    topic("compression.gzip.level", Int, "-1", GzipLevel),
    topic("compression.lz4.level", Int, "9", Between(1, 17)),
    topic("compression.type", String, "producer", OneOf(COMPRESSION_TYPES)),
    topic("compression.zstd.level", Int, "3", Between(-131_072, 22)),
    dynamic_6("config.providers", List, "", Any, NO_JAVA),
    node("connections.max.idle.ms", Long, "600000", Any, "Time after which an idle connection is closed."),
    node("connections.max.reauth.ms", Long, "0", Any, "Time after which a SASL client must log in again; 0 for never."),
    node("controller.quota.window.num", Int, "11", AtLeast(1), "Number of windows whose quota of partition mutations a client may use at once."),
    node("controller.quota.window.size.seconds", Int, "1", AtLeast(1), "Length of a window of the quota of partition mutations."),
    dynamic_6("cordoned.log.dirs", List, "", Any, "Directories of the node that get no new replicas, separated by commas, or `*` for all. Their replicas stay."),
    node("default.replication.factor", Int, "1", AtLeast(1), "Number of replicas of topics that are created without a replication factor."),
    node("delete.topic.enable", Boolean, "true", Any, "Whether topics can be deleted."),
    dynamic("errors.deadletterqueue.auto.create.topics.enable", Boolean, "false", Any, "Whether the node creates the missing dead-letter topic of a share group."),
    dynamic("errors.deadletterqueue.topic.name.prefix", String, "dlq.", Any, "Beginning that the name of a dead-letter topic must have. With an empty text, any name is allowed."),
    node("fetch.max.bytes", Int, "57671680", AtLeast(1024), "Maximum size of a fetch response. Clients can request less, but not more."),
    dynamic_6("follower.fetch.last.tiered.offset.enable", Boolean, "false", Any, "Has no effect: a follower that is far behind copies from the object store what local retention keeps."),
    dynamic("follower.replication.throttled.rate", Long, "9223372036854775807", AtLeast(0), "Maximum rate at which throttled followers receive records, in bytes per second. Has no effect: replication is throttled on the leader, see leader.replication.throttled.rate."),
    dynamic("group.consumer.assignment.interval.ms", Int, "1000", AtLeast(0), "Minimum time between two assignments of a KIP-848 consumer group. Group config: `consumer.assignment.interval.ms`."),
    node("group.consumer.assignors", List, "uniform,range", ListOf(&["uniform", "range"]), "Assignors that the members of a KIP-848 consumer group can choose. The first is the default."),
    node("group.consumer.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Interval between the heartbeats of a member of a KIP-848 consumer group. Group config: `consumer.heartbeat.interval.ms`."),
    node("group.consumer.max.assignment.interval.ms", Int, "15000", AtLeast(0), "Maximum of the group config `consumer.assignment.interval.ms`."),
    node("group.consumer.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), "Maximum of the group config `consumer.heartbeat.interval.ms`."),
    node("group.consumer.max.session.timeout.ms", Int, "60000", AtLeast(1), "Maximum of the group config `consumer.session.timeout.ms`."),
    node("group.consumer.max.size", Int, "2147483647", AtLeast(1), "Maximum number of members in a KIP-848 consumer group."),
    node("group.consumer.migration.policy", String, "bidirectional", OneOf(&["bidirectional", "upgrade", "downgrade", "disabled"]), "Directions in which a group with members can change its protocol: from classic to KIP-848 (upgrade), or back (downgrade)."),
    node("group.consumer.min.assignment.interval.ms", Int, "0", AtLeast(0), "Minimum of the group config `consumer.assignment.interval.ms`."),
    node("group.consumer.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Minimum of the group config `consumer.heartbeat.interval.ms`."),
    node("group.consumer.min.session.timeout.ms", Int, "45000", AtLeast(1), "Minimum of the group config `consumer.session.timeout.ms`."),
    node("group.consumer.session.timeout.ms", Int, "45000", AtLeast(1), "Time without a heartbeat after which a member is removed from a KIP-848 consumer group. Group config: `consumer.session.timeout.ms`."),
    dynamic_6("group.coordinator.cached.buffer.max.bytes", Int, "1048588", AtLeast(524_288), NO_COORDINATOR_BUFFER),
    node("group.initial.rebalance.delay.ms", Int, "3000", AtLeast(0), "Time that a new group waits for further members before its first rebalance."),
    node("group.max.session.timeout.ms", Int, "1800000", AtLeast(0), "Maximum session timeout that a group member can request."),
    node("group.max.size", Int, "2147483647", AtLeast(1), "Maximum number of members in a group."),
    node("group.min.session.timeout.ms", Int, "6000", AtLeast(0), "Minimum session timeout that a group member can request."),
    dynamic("group.share.assignment.interval.ms", Int, "1000", AtLeast(0), "Minimum time between two assignments of a share group. Group config: `share.assignment.interval.ms`."),
    node("group.share.delivery.count.limit", Int, "5", Between(2, 25), "Maximum number of deliveries of a record to a share group. Group config: `share.delivery.count.limit`."),
    node("group.share.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Interval between the heartbeats of a member of a share group. Group config: `share.heartbeat.interval.ms`."),
    node("group.share.max.assignment.interval.ms", Int, "15000", AtLeast(0), "Maximum of the group config `share.assignment.interval.ms`."),
    node("group.share.max.delivery.count.limit", Int, "10", Between(2, 25), "Maximum of the group config `share.delivery.count.limit`."),
    node("group.share.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), "Maximum of the group config `share.heartbeat.interval.ms`."),
    node("group.share.max.partition.max.record.locks", Int, "4000", Between(100, 10_000), "Maximum of the group config `share.partition.max.record.locks`."),
    node("group.share.max.record.lock.duration.ms", Int, "60000", Between(1000, 3_600_000), "Maximum of the group config `share.record.lock.duration.ms`."),
    node("group.share.max.session.timeout.ms", Int, "60000", AtLeast(1), "Maximum of the group config `share.session.timeout.ms`."),
    node("group.share.max.share.sessions", Int, "2000", AtLeast(1), "Maximum number of share sessions on the node."),
    node("group.share.max.size", Int, "200", Between(1, 1000), "Maximum number of members in a share group."),
    node("group.share.min.assignment.interval.ms", Int, "0", AtLeast(0), "Minimum of the group config `share.assignment.interval.ms`."),
    node("group.share.min.delivery.count.limit", Int, "2", Between(2, 25), "Minimum of the group config `share.delivery.count.limit`."),
    node("group.share.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Minimum of the group config `share.heartbeat.interval.ms`."),
    node("group.share.min.partition.max.record.locks", Int, "100", Between(100, 10_000), "Minimum of the group config `share.partition.max.record.locks`."),
    node("group.share.min.record.lock.duration.ms", Int, "15000", Between(1000, 3_600_000), "Minimum of the group config `share.record.lock.duration.ms`."),
    node("group.share.min.session.timeout.ms", Int, "45000", AtLeast(1), "Minimum of the group config `share.session.timeout.ms`."),
    node("group.share.partition.max.record.locks", Int, "2000", Between(100, 10_000), "Maximum number of records of a partition that are in flight to a share group. Group config: `share.partition.max.record.locks`."),
    node("group.share.record.lock.duration.ms", Int, "30000", Between(1000, 3_600_000), "Time that a member of a share group has to acknowledge a record before it is delivered again. Group config: `share.record.lock.duration.ms`."),
    node("group.share.session.timeout.ms", Int, "45000", AtLeast(1), "Time without a heartbeat after which a member is removed from a share group. Group config: `share.session.timeout.ms`."),
    node("group.streams.acceptable.recovery.lag", Long, "10000", AtLeast(0), "Number of records that a warm-up task may lack when the active task moves to its member. Group config: `streams.acceptable.recovery.lag`."),
    dynamic("group.streams.assignment.interval.ms", Int, "1000", AtLeast(0), "Minimum time between two assignments of a streams group. Group config: `streams.assignment.interval.ms`."),
    node("group.streams.assignors", List, "sticky", ListOf(&["sticky"]), "Task assignors of streams groups. `sticky` is the only one."),
    node("group.streams.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Interval between the heartbeats of a member of a streams group. Group config: `streams.heartbeat.interval.ms`."),
    node("group.streams.initial.rebalance.delay.ms", Int, "3000", AtLeast(0), "Time that a new streams group waits for further members before its first assignment. Group config: `streams.initial.rebalance.delay.ms`."),
    node("group.streams.max.assignment.interval.ms", Int, "15000", AtLeast(0), "Maximum of the group config `streams.assignment.interval.ms`."),
    node("group.streams.max.heartbeat.interval.ms", Int, "15000", AtLeast(1), "Maximum of the group config `streams.heartbeat.interval.ms`."),
    node("group.streams.max.session.timeout.ms", Int, "60000", AtLeast(1), "Maximum of the group config `streams.session.timeout.ms`."),
    node("group.streams.max.size", Int, "2147483647", AtLeast(1), "Maximum number of members in a streams group."),
    node("group.streams.max.standby.replicas", Int, "2", AtLeast(0), "Maximum of the group config `streams.num.standby.replicas`."),
    node("group.streams.max.warmup.replicas", Int, "20", AtLeast(0), "Maximum of the group config `streams.num.warmup.replicas`."),
    node("group.streams.min.assignment.interval.ms", Int, "0", AtLeast(0), "Minimum of the group config `streams.assignment.interval.ms`."),
    node("group.streams.min.heartbeat.interval.ms", Int, "5000", AtLeast(1), "Minimum of the group config `streams.heartbeat.interval.ms`."),
    node("group.streams.min.session.timeout.ms", Int, "45000", AtLeast(1), "Minimum of the group config `streams.session.timeout.ms`."),
    node("group.streams.min.task.offset.interval.ms", Int, "15000", AtLeast(1), "Minimum of the group config `streams.task.offset.interval.ms`."),
    node("group.streams.num.standby.replicas", Int, "0", AtLeast(0), "Number of standby replicas of each stateful task of a streams group. Group config: `streams.num.standby.replicas`."),
    node("group.streams.num.warmup.replicas", Int, "2", AtLeast(0), "Maximum number of extra copies with which a streams group restores the state of tasks before they move. With 0, tasks move at once. Group config: `streams.num.warmup.replicas`."),
    node("group.streams.rack.aware.assignment.tags", List, "", Any, "Client tags, such as `zone`, in whose values the copies of a task should differ. Group config: `streams.rack.aware.assignment.tags`."),
    node("group.streams.session.timeout.ms", Int, "45000", AtLeast(1), "Time without a heartbeat after which a member is removed from a streams group. Group config: `streams.session.timeout.ms`."),
    node("group.streams.task.offset.interval.ms", Int, "60000", AtLeast(1), "Interval in which a member of a streams group reports the offsets of its state stores. Group config: `streams.task.offset.interval.ms`."),
    unset("inter.broker.listener.name", String, Any, "Listener for connections between nodes."),
    dynamic("leader.replication.throttled.rate", Long, "9223372036854775807", AtLeast(0), "Maximum rate at which the node sends records to followers outside the in-sync set, in bytes per second. Applies to the partitions in leader.replication.throttled.replicas."),
    unset("listeners", List, Any, "Addresses on which the node listens for clients."),
    dynamic_6("log.cleaner.backoff.ms", Long, "15000", AtLeast(0), "Interval between checks for partitions that need compaction."),
    dynamic_6("log.cleaner.dedupe.buffer.size", Long, "134217728", AtLeast(1024), "Maximum memory for the keys of one compaction pass. A partition with more keys takes several passes."),
    topic("log.cleaner.delete.retention.ms", Long, "86400000", AtLeast(0)),
    node("log.cleaner.enable", Boolean, "true", Any, "Whether the node compacts topics in the background."),
    dynamic_6("log.cleaner.io.buffer.load.factor", Double, "0.9", Any, NO_CLEANER_BUFFER),
    dynamic_6("log.cleaner.io.buffer.size", Int, "524288", AtLeast(0), NO_CLEANER_BUFFER),
    dynamic_6("log.cleaner.io.max.bytes.per.second", Double, "1.7976931348623157E308", AtLeast(1), "Maximum rate at which compaction reads and writes, in bytes per second. The default means unlimited."),
    topic("log.cleaner.max.compaction.lag.ms", Long, "9223372036854775807", AtLeast(1)),
    topic("log.cleaner.min.cleanable.ratio", Double, "0.5", Fraction),
    topic("log.cleaner.min.compaction.lag.ms", Long, "0", AtLeast(0)),
    dynamic_6("log.cleaner.threads", Int, "1", AtLeast(1), "Has no effect: one thread compacts, at the rate of `log.cleaner.io.max.bytes.per.second`."),
    topic("log.cleanup.policy", List, "delete", ListOf(CLEANUP_POLICIES)),
    unset("log.dirs", List, Any, "Data directories of the node."),
    topic("log.flush.interval.messages", Long, "9223372036854775807", AtLeast(1)),
    topic_unset("log.flush.interval.ms", Long, AtLeast(0)),
    node("log.flush.scheduler.interval.ms", Long, "9223372036854775807", AtLeast(0), ""),
    topic("log.index.interval.bytes", Int, "4096", AtLeast(0)),
    topic("log.index.size.max.bytes", Int, "10485760", AtLeast(4)),
    topic("log.local.retention.bytes", Long, "-2", AtLeast(-2)),
    topic("log.local.retention.ms", Long, "-2", AtLeast(-2)),
    topic("log.message.timestamp.after.max.ms", Long, "3600000", AtLeast(0)),
    topic("log.message.timestamp.before.max.ms", Long, "9223372036854775807", AtLeast(0)),
    topic("log.message.timestamp.type", String, "CreateTime", OneOf(TIMESTAMP_TYPES)),
    topic("log.preallocate", Boolean, "false", Any),
    topic("log.remote.copy.lag.bytes", Long, "-1", AtLeast(-1)),
    topic("log.remote.copy.lag.ms", Long, "0", AtLeast(-1)),
    topic("log.retention.bytes", Long, "-1", Any),
    node("log.retention.check.interval.ms", Long, "300000", AtLeast(1), "Interval between checks for segments that retention can delete."),
    node("log.retention.hours", Int, "168", Any, ""),
    unset("log.retention.minutes", Int, Any, ""),
    topic_unset("log.retention.ms", Long, AtLeast(-1)),
    node("log.roll.hours", Int, "168", AtLeast(1), ""),
    node("log.roll.jitter.hours", Int, "0", AtLeast(0), ""),
    topic_unset("log.roll.jitter.ms", Long, AtLeast(0)),
    topic_unset("log.roll.ms", Long, AtLeast(1)),
    topic("log.segment.bytes", Int, "1073741824", AtLeast(1_048_576)),
    topic("log.segment.delete.delay.ms", Long, "60000", AtLeast(0)),
    dynamic("max.connection.creation.rate", Int, "2147483647", AtLeast(1), "Maximum number of client connections that the node accepts per second. Further connections wait."),
    dynamic_6("max.connections", Int, "2147483647", AtLeast(0), "Maximum number of client connections to the node."),
    dynamic("max.connections.per.ip", Int, "2147483647", AtLeast(0), "Maximum number of client connections from one IP address."),
    BrokerConfig { dynamic: true, ..unset("max.connections.per.ip.overrides", String, Rule::AddressLimits, "Limits of single IP addresses in the place of `max.connections.per.ip`, such as `10.0.0.7:500,10.0.0.8:0`.") },
    topic("max.decompressed.message.bytes", Int, "2147483639", Between(1, 2_147_483_639)),
    node("max.incremental.fetch.session.cache.slots", Int, "1000", AtLeast(0), "Maximum number of incremental fetch sessions."),
    topic("message.max.bytes", Int, "1048588", AtLeast(0)),
    dynamic_6("metric.reporters", List, "", Any, NO_JAVA),
    topic("min.insync.replicas", Int, "1", AtLeast(1)),
    unset("node.id", Int, AtLeast(0), "ID of the node."),
    dynamic_6("num.io.threads", Int, "8", AtLeast(1), NO_THREAD_POOLS),
    dynamic_6("num.network.threads", Int, "3", AtLeast(1), NO_THREAD_POOLS),
    node("num.partitions", Int, "1", AtLeast(1), "Number of partitions of topics that are created without a number of partitions."),
    dynamic_6("num.recovery.threads.per.data.dir", Int, "2", AtLeast(1), NO_THREAD_POOLS),
    dynamic_6("num.replica.fetchers", Int, "1", AtLeast(1), "Has no effect: leaders send records to their followers, which do not fetch."),
    node("offset.metadata.max.bytes", Int, "4096", AtLeast(0), "Maximum size of the metadata that a consumer can commit with an offset."),
    node("offsets.retention.check.interval.ms", Long, "600000", AtLeast(1), "Interval between checks for expired offsets."),
    node("offsets.retention.minutes", Int, "10080", AtLeast(1), "Time for which the committed offsets of a group without members are kept."),
    node("offsets.topic.num.partitions", Int, "50", AtLeast(1), "Number of partitions of the topic with the committed offsets."),
    node("offsets.topic.replication.factor", Short, "3", AtLeast(1), "Number of replicas of the topic with the committed offsets. With fewer nodes, each node has a replica."),
    node("offsets.topic.segment.bytes", Int, "104857600", AtLeast(1_048_576), "Segment size of `__consumer_offsets`."),
    unset("process.roles", List, ListOf(&["broker", "controller"]), "Roles of the node. Every node is both broker and controller."),
    dynamic_6("producer.id.expiration.ms", Int, "86400000", AtLeast(1), "Time after which the state of an inactive idempotent producer is deleted."),
    node("quota.window.num", Int, "11", AtLeast(1), "Number of windows whose quota of bytes, request time or connections a client may use at once."),
    node("quota.window.size.seconds", Int, "1", AtLeast(1), "Length of a quota window, and the longest throttle time for request time."),
    dynamic_6("remote.fetch.max.wait.ms", Int, "500", AtLeast(1), "Minimum time that a fetch waits for records which are being loaded from the object store."),
    dynamic_6("remote.list.offsets.request.timeout.ms", Long, "15000", AtLeast(1), "Time that a search by timestamp waits for the object store. The default is below the request timeout of clients."),
    dynamic_6("remote.log.index.file.cache.total.size.bytes", Long, "1073741824", AtLeast(1), NO_TIER_POOLS),
    dynamic_6("remote.log.manager.copier.thread.pool.size", Int, "10", AtLeast(1), NO_TIER_POOLS),
    dynamic("remote.log.manager.copy.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), "Maximum rate at which a node uploads segments of tiered topics."),
    dynamic_6("remote.log.manager.expiration.thread.pool.size", Int, "10", AtLeast(1), NO_TIER_POOLS),
    dynamic_6("remote.log.manager.fetch.max.bytes.per.second", Long, "9223372036854775807", AtLeast(1), "Maximum rate at which the fetch requests of a node get records that are only in the object store."),
    dynamic_6("remote.log.manager.follower.thread.pool.size", Int, "2", AtLeast(1), NO_TIER_POOLS),
    dynamic_6("remote.log.reader.threads", Int, "10", AtLeast(1), NO_TIER_POOLS),
    node("remote.log.storage.system.enable", Boolean, "false", Any, "Whether the node has an object store for tiered topics."),
    dynamic_6("replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807", AtLeast(0), "Maximum rate at which replicas move between the directories of the node, in bytes per second. The default means unlimited."),
    node("replica.lag.time.max.ms", Long, "30000", AtLeast(1), "Time after which a follower that has not caught up with its leader leaves the in-sync set."),
    node("request.timeout.ms", Int, "30000", AtLeast(1), "Timeout of requests to other nodes."),
    dynamic_6("sasl.kerberos.kinit.cmd", String, "/usr/bin/kinit", Any, NO_KERBEROS),
    dynamic_6("sasl.kerberos.min.time.before.relogin", Long, "60000", Any, NO_KERBEROS),
    dynamic_6("sasl.kerberos.principal.to.local.rules", List, "DEFAULT", Any, NO_KERBEROS),
    dynamic_6("sasl.kerberos.service.name", String, "", Any, NO_KERBEROS),
    dynamic_6("sasl.kerberos.ticket.renew.jitter", Double, "0.05", Any, NO_KERBEROS),
    dynamic_6("sasl.kerberos.ticket.renew.window.factor", Double, "0.8", Any, NO_KERBEROS),
    dynamic_6("sasl.login.refresh.buffer.seconds", Short, "300", Any, NO_BROKER_LOGIN),
    dynamic_6("sasl.login.refresh.min.period.seconds", Short, "60", Any, NO_BROKER_LOGIN),
    dynamic_6("sasl.login.refresh.window.factor", Double, "0.8", Any, NO_BROKER_LOGIN),
    dynamic_6("sasl.login.refresh.window.jitter", Double, "0.05", Any, NO_BROKER_LOGIN),
    dynamic_6("sasl.mechanism.inter.broker.protocol", String, "GSSAPI", Any, NO_BROKER_LOGIN),
    dynamic_6("share.coordinator.cached.buffer.max.bytes", Int, "1048588", AtLeast(524_288), NO_COORDINATOR_BUFFER),
    node("share.coordinator.state.topic.num.partitions", Int, "50", Between(1, 10_000), "Number of partitions of `__share_group_state`. Fixed when that topic is created."),
    node("share.coordinator.state.topic.segment.bytes", Int, "104857600", AtLeast(1_048_576), "Segment size of `__share_group_state`. Applies when that topic is created."),
    node("socket.request.max.bytes", Int, "104857600", AtLeast(1), "Maximum size of a request."),
    dynamic_6("ssl.endpoint.identification.algorithm", String, "https", Any, NO_BROKER_LOGIN),
    dynamic_6("ssl.engine.factory.class", String, "", Any, NO_JAVA),
    dynamic_6("ssl.keymanager.algorithm", String, "SunX509", Any, NO_JAVA),
    dynamic_6("ssl.keystore.type", String, "JKS", Any, NO_STORE_TYPE),
    dynamic_6("ssl.protocol", String, "TLSv1.3", Any, "Has no effect: it names a TLS context of Java. The node accepts TLS 1.2 and 1.3."),
    dynamic_6("ssl.provider", String, "", Any, NO_JAVA),
    dynamic_6("ssl.secure.random.implementation", String, "", Any, NO_JAVA),
    dynamic_6("ssl.trustmanager.algorithm", String, "PKIX", Any, NO_JAVA),
    dynamic_6("ssl.truststore.type", String, "JKS", Any, NO_STORE_TYPE),
    unset("super.users", String, Any, "Principals that may do everything, separated by semicolons."),
    node("transaction.max.timeout.ms", Int, "900000", AtLeast(1), "Maximum transaction timeout that a producer can request."),
    dynamic_6("transaction.partition.verification.enable", Boolean, "true", Any, "Whether a leader checks with the coordinator that a partition is part of a transaction before it appends the first batch (KIP-890)."),
    node("transaction.remove.expired.transaction.cleanup.interval.ms", Int, "3600000", AtLeast(1), "Interval between checks for expired transactional IDs."),
    node("transaction.state.log.num.partitions", Int, "50", Between(1, 10_000), "Number of partitions of `__transaction_state`. Fixed when that topic is created."),
    node("transaction.state.log.segment.bytes", Int, "104857600", AtLeast(1_048_576), "Segment size of `__transaction_state`. Applies when that topic is created."),
    node("transactional.id.expiration.ms", Int, "604800000", AtLeast(1), "Time after which the coordinator forgets an unused transactional ID."),
    topic("unclean.leader.election.enable", Boolean, "false", Any),
];
