//! The one table of keys. It drives the reading of files and variables, `config show`, `config env` and the
//! reference page; a key that is not here does not exist.

pub(crate) mod acl;
pub(crate) mod api;
pub mod audit;
pub(crate) mod backup;
pub(crate) mod datacenters;
pub(crate) mod discovery;
pub(crate) mod nodes;
pub(crate) mod links;
pub mod security;
pub(crate) mod tables;
pub(crate) mod tier;

use chronik_state::metadata::configs::{ConfigType, Rule, known_broker_config};

use crate::value::Kind;

/// A key of the configuration.
#[derive(Debug)]
pub struct Key {
    /// The table it stands in; empty for the top level.
    pub table: &'static str,
    /// Its name within the table. Kafka's own names hold dots and stand in quotes in the file.
    pub name: &'static str,
    /// The key's name in earlier releases. It stays valid in files and variables, and in JSON output.
    pub former_name: Option<&'static str>,
    /// The type and bounds of its value.
    pub kind: Kind,
    /// The default in the form of the file; `None` where being unset has a meaning, which `unset` describes.
    pub default: Option<&'static str>,
    /// The behaviour while the key has no value; empty when it always has one.
    pub unset: &'static str,
    /// The short variable of the design, where it differs from the generated name.
    pub(crate) short_variable: Option<&'static str>,
    /// The flag of `start`.
    pub(crate) flag: Option<&'static str>,
    /// Means nothing to a node without peers, and so may not be set there.
    pub(crate) only_in_cluster: bool,
    /// The description on the reference page.
    pub about: &'static str,
}

/// The table of settings that carry Kafka's names.
pub(crate) const KAFKA: &str = "kafka";

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const NO_UNIT: &str = "";
const MS: &str = "milliseconds";
const BYTES: &str = "bytes";

pub(crate) const NODE_ID: Key = Key {
    kind: Kind::Integer { min: 0, max: i32::MAX as i64, unit: NO_UNIT },
    default: Some("1"),
    about: "The ID of this node, which clients see as broker ID. It is written to the data directory at the first \
            start and cannot change afterwards. If the key is not set, a single node uses the ID in its data \
            directory, and a new follower of one leader chooses a random ID above 1000. A node of a cluster uses \
            the ID in its data directory, or else that of the peer whose `raft` address belongs to this machine, \
            or without a peers list the ID that its cluster gives it.",
    ..key("", "node_id")
};
pub(crate) const DATA_DIR: Key = Key {
    kind: Kind::Path,
    default: Some("./data"),
    flag: Some("--data-dir"),
    about: "Directory for all data of the node, created if it does not exist. Only one process can use it at a time.",
    ..key("", "data_dir")
};
pub(crate) const DATA_DIRS: Key = Key {
    kind: Kind::Texts,
    unset: "all replicas are in `data_dir`",
    about: "Directories for the replicas, one on each disk. `data_dir` keeps the metadata, and is the first of them unless \
            it is set. The node survives the loss of any other one.",
    ..key("", "data_dirs")
};
/// The key `log_level`.
pub const LOG_LEVEL: Key = Key {
    kind: Kind::Choice(&["error", "warn", "info", "debug", "trace"]),
    default: Some("info"),
    flag: Some("--log-level"),
    about: "Lowest severity of the lines written to standard error. Without the flag and the variable, `RUST_LOG` \
            applies (for developers).",
    ..key("", "log_level")
};
/// The key `log_format`.
pub const LOG_FORMAT: Key = Key {
    kind: Kind::Choice(&["human", "json"]),
    default: Some("human"),
    about: "Format of log lines: text for people, or one JSON object per line.",
    ..key("", "log_format")
};
/// The key `replication_factor`.
pub const REPLICATION_FACTOR: Key = Key {
    kind: Kind::Integer { min: 1, max: i16::MAX as i64, unit: NO_UNIT },
    unset: "3, or the number of nodes if there are fewer",
    about: "Number of replicas of each partition, for topics that are created without a replication factor and for \
            internal topics. In a cluster that has shrunk below this number, they get one replica on each node. \
            Kafka's `default.replication.factor`.",
    ..key("", "replication_factor")
};
/// The key `min_insync_replicas`.
pub const MIN_INSYNC_REPLICAS: Key = Key {
    kind: Kind::Integer { min: 1, max: i16::MAX as i64, unit: NO_UNIT },
    unset: "2 with a `replication_factor` of 3 or more, else 1",
    about: "Number of in-sync replicas that a write with `acks=all` needs. With fewer in-sync replicas the write \
            fails with NOT_ENOUGH_REPLICAS. If the configuration files of the nodes differ, the highest value \
            applies. Topics override it with `min.insync.replicas`, which is Kafka's name for it.",
    ..key("", "min_insync_replicas")
};
pub(crate) const INTERNAL_REPLICATION_FACTOR: Key = Key {
    kind: Kind::Integer { min: 1, max: i16::MAX as i64, unit: NO_UNIT },
    unset: "`replication_factor` applies",
    about: "Fewest replicas of the topics of offsets, transactions and share groups, if it is above \
            `replication_factor`. It applies when they are created, and they get at most one replica on each node. \
            Kafka's `offsets.topic.replication.factor` and its two relatives.",
    ..key("", "internal_replication_factor")
};
pub(crate) const INTERNAL_MIN_INSYNC_REPLICAS: Key = Key {
    kind: Kind::Integer { min: 1, max: i16::MAX as i64, unit: NO_UNIT },
    unset: "`min_insync_replicas` applies",
    about: "`min.insync.replicas` with which the topics of transactions and share groups are created, if it is above \
            `min_insync_replicas`. Kafka's `transaction.state.log.min.isr` and \
            `share.coordinator.state.topic.min.isr`.",
    ..key("", "internal_min_insync_replicas")
};
pub(crate) const RACK: Key = Key {
    kind: Kind::Text,
    unset: "replicas are distributed over nodes without regard to racks",
    only_in_cluster: true,
    about: "Rack or zone of this node, any text. Replicas are distributed over racks, and a consumer with the same \
            `client.rack` can read from a replica in its rack (KIP-36, KIP-392). Kafka's `broker.rack`.",
    ..key("", "rack")
};
pub(crate) const KAFKA_VARIABLES: Key = Key {
    unset: "true, except in a data directory from before 0.12",
    about: "Whether the node reads the `KAFKA_*` variables of [Kafka's images](kafka-settings.md).",
    ..key("", "kafka_variables")
};
pub(crate) const LISTEN_KAFKA: Key = Key {
    kind: Kind::Address,
    default: Some("[::]:9092"),
    short_variable: Some("CHRONIK_BIND"),
    flag: Some("--bind"),
    about: "Address on which this node listens for Kafka clients. `[::]` means all IPv4 and IPv6 addresses, \
            `0.0.0.0` all IPv4 addresses. With port 0 the system chooses a port, which the start card shows. The \
            port is optional in the flag and in the short variable. In a cluster the default port is that of this \
            node's `kafka` address in the peers list.",
    ..key("node.addresses", "kafka")
};
pub(crate) const LISTEN_WAL: Key = Key {
    kind: Kind::Address,
    unset: "in a cluster: all addresses, with the port of this node's `wal` address in the peers list, or 9291",
    only_in_cluster: true,
    about: "Address on which this node listens for records replicated from other nodes.",
    ..key("node.addresses", "wal")
};
pub(crate) const LISTEN_RAFT: Key = Key {
    kind: Kind::Address,
    unset: "in a cluster: all addresses, with the port of this node's `raft` address in the peers list, or 5001",
    only_in_cluster: true,
    about: "Address on which this node listens for the metadata Raft group and other requests between nodes.",
    ..key("node.addresses", "raft")
};
pub(crate) const LISTEN_HTTP: Key = Key {
    kind: Kind::Address,
    default: Some("[::]:6092"),
    about: "Address on which this node listens for HTTP: health, metrics, the API and the console. \
            With port 0 the system chooses a port. If the key is not set, the \
            node listens on the interface of `node.addresses.kafka`, and runs without HTTP if the port is in use.",
    former_name: Some("search"),
    ..key("node.addresses", "http")
};
pub(crate) const LISTEN_METRICS: Key = Key {
    kind: Kind::Address,
    unset: "`/metrics` is served only on the HTTP port",
    about: "Additional port that serves only `/metrics`, for scrapers that must not access the other HTTP pages.",
    ..key("node.addresses", "metrics")
};
pub(crate) const HTTP_ENABLED: Key = Key {
    kind: Kind::Boolean,
    default: Some("true"),
    about: "Whether this node serves HTTP at `node.addresses.http`.",
    ..key("http", "enabled")
};
pub(crate) const METRICS_DETAIL: Key = Key {
    kind: Kind::Choice(&["node", "topic", "partition"]),
    default: Some("partition"),
    about: "Level of detail of `/metrics`: `node` covers the node as a whole, `topic` adds topics and groups, `partition` adds partitions.",
    ..key("metrics", "detail")
};
pub(crate) const METRICS_EXPORTERS: Key = Key {
    kind: Kind::Boolean,
    default: Some("false"),
    about: "Whether `/metrics` also contains the metric names of kafka_exporter and kafka-lag-exporter, such as \
            `kafka_consumergroup_lag`, for existing dashboards.",
    ..key("metrics", "exporter_names")
};
pub(crate) const METRICS_SERIES: Key = Key {
    kind: Kind::Integer { min: 0, max: 10_000_000, unit: "lines" },
    default: Some("50000"),
    about: "Maximum number of lines in a response of `/metrics`. Further lines about topics, groups and partitions \
            are omitted, and counted in `chronik_metrics_series_dropped`.",
    ..key("metrics", "max_series")
};
pub(crate) const REGISTRY_ENABLED: Key = Key {
    kind: Kind::Boolean,
    default: Some("true"),
    about: "Whether this node serves the REST API of the schema registry. Validation and the decoding of records do not \
            depend on it.",
    ..key("schema_registry", "enabled")
};
pub(crate) const REGISTRY_COMPATIBILITY: Key = Key {
    kind: Kind::Choice(&[
        "NONE",
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
    ]),
    default: Some("BACKWARD"),
    about: "Compatibility level of the subjects until a client sets one with `PUT /config`. Give all nodes the same value.",
    ..key("schema_registry", "compatibility")
};
pub(crate) const ADVERTISE_KAFKA: Key = Key {
    kind: Kind::Address,
    default: None,
    unset: "each client gets the address that it connected to; in a cluster, this node's `kafka` address in the peers list",
    short_variable: Some("CHRONIK_ADVERTISE"),
    flag: Some("--advertise"),
    about: "Address that this node advertises to clients. Required if clients reach the node at another address than \
            the node's own, for example through a port mapping, a load balancer or NAT. The port is optional in the \
            flag and in the short variable; it defaults to the port that the node listens on.",
    ..key("node.advertise", "kafka")
};
pub(crate) const ADVERTISE_WAL: Key = Key {
    kind: Kind::Address,
    unset: "in a cluster: this node's `wal` address in the peers list, or its detected address",
    only_in_cluster: true,
    about: "Address to which other nodes send records. Must equal this node's `wal` address in the peers list.",
    ..key("node.advertise", "wal")
};
pub(crate) const ADVERTISE_RAFT: Key = Key {
    kind: Kind::Address,
    unset: "in a cluster: this node's `raft` address in the peers list, or its detected address",
    only_in_cluster: true,
    about: "Address to which other nodes connect for metadata. Must equal this node's `raft` address in the peers list.",
    ..key("node.advertise", "raft")
};
pub(crate) const VOTERS: Key = Key {
    kind: Kind::Integer { min: 1, max: 99, unit: NO_UNIT },
    default: Some("5"),
    about: "Maximum number of nodes that vote in the metadata Raft group. Further nodes are observers, which replace \
            voters that are gone. The configuration of the metadata leader applies.",
    ..cluster_key("raft", "voters")
};
pub(crate) const ELECTION_TIMEOUT: Key = Key {
    kind: Kind::Integer { min: 50, max: 60_000, unit: MS },
    default: Some("1000"),
    about: "A node starts an election if it receives nothing from the metadata leader for one to two times this \
            long. At least twice `heartbeat_interval_ms`.",
    ..cluster_key("raft", "election_timeout_ms")
};
pub(crate) const HEARTBEAT_INTERVAL: Key = Key {
    kind: Kind::Integer { min: 10, max: 10_000, unit: MS },
    default: Some("100"),
    about: "Maximum time between two messages from the metadata leader to a follower.",
    ..cluster_key("raft", "heartbeat_interval_ms")
};
pub(crate) const SNAPSHOT_LOG_SIZE: Key = Key {
    kind: Kind::Integer { min: 1, max: 65_536, unit: "MiB" },
    default: Some("64"),
    about: "Growth of the metadata log since the last snapshot that triggers the next one.",
    ..cluster_key("raft", "snapshot_max_log_size_mb")
};
pub(crate) const SNAPSHOT_INTERVAL: Key = Key {
    kind: Kind::Integer { min: 1, max: 1_000_000_000, unit: NO_UNIT },
    default: Some("10000"),
    about: "Minimum number of entries between two snapshots of the metadata, unless they fill their part of the memory budget.",
    ..cluster_key("raft", "snapshot_min_interval_entries")
};
pub(crate) const SNAPSHOT_COMPRESSION: Key = Key {
    kind: Kind::Choice(&["none", "zstd"]),
    default: Some("zstd"),
    about: "Compression of metadata snapshots.",
    ..cluster_key("raft", "snapshot_compression")
};
pub(crate) const MAX_INFLIGHT_MESSAGES: Key = Key {
    kind: Kind::Integer { min: 1, max: 65_536, unit: NO_UNIT },
    default: Some("256"),
    about: "Maximum number of unanswered Raft messages to one follower of the metadata.",
    ..cluster_key("raft", "max_inflight_messages")
};
pub(crate) const MAX_APPEND_ENTRIES_SIZE: Key = Key {
    kind: Kind::Integer { min: 0, max: 128 << 20, unit: BYTES },
    default: Some("1048576"),
    about: "Maximum size of the entries in one Raft message. A single larger entry is sent on its own; with 0, \
            every entry is.",
    ..cluster_key("raft", "max_append_entries_size")
};
pub(crate) const RPC_TIMEOUT: Key = Key {
    kind: Kind::Integer { min: 10, max: 600_000, unit: MS },
    default: Some("5000"),
    about: "Timeout of a request to another node.",
    ..cluster_key("raft", "rpc_timeout_ms")
};
pub(crate) const SESSION_TIMEOUT: Key = Key {
    kind: Kind::Integer { min: 100, max: 3_600_000, unit: MS },
    default: Some("3000"),
    about: "Time without a heartbeat after which the metadata leader fences a node, and other replicas lead its \
            partitions. Kafka's `broker.session.timeout.ms`.",
    ..cluster_key("replication", "session_timeout_ms")
};
pub(crate) const REPLICA_LAG: Key = Key {
    kind: Kind::Integer { min: 100, max: 3_600_000, unit: MS },
    default: Some("10000"),
    about: "Time after which a follower that has not caught up with its leader leaves the in-sync set. Kafka's `replica.lag.time.max.ms`.",
    ..cluster_key("replication", "replica_lag_max_ms")
};
pub(crate) const REPLICA_LAG_ENTRIES: Key = Key {
    kind: Kind::Integer { min: 0, max: 1_000_000_000, unit: NO_UNIT },
    default: Some("0"),
    about: "Number of committed records that a follower may lack. If it lacks more at two checks in a row, it leaves \
            the in-sync set; 0 means no limit. An in-sync follower lacks committed records only with \
            `chronik.commit=quorum`.",
    ..cluster_key("replication", "replica_lag_max_entries")
};
pub(crate) const LANES_MIN: Key = Key {
    kind: Kind::Integer { min: 1, max: 16, unit: NO_UNIT },
    default: Some("1"),
    about: "Connections for records to and from each other node at any load, if both nodes have two `threads` for \
            each. A node adds more when its load rises, and reconnects for that.",
    ..cluster_key("replication", "lanes_min")
};
pub(crate) const FOLLOWERS: Key = Key {
    kind: Kind::Addresses,
    unset: "without peers, this node does not replicate",
    about: "For a node without peers: this node leads all partitions and replicates them to the nodes at these \
            addresses, each of which sets `receiver`. There are no automatic elections: the operator decides on a \
            failover.",
    ..key("replication", "followers")
};
pub(crate) const RECEIVER: Key = Key {
    kind: Kind::Address,
    unset: "this node accepts records from clients, and from its peers if it has any",
    about: "For a node without peers: this node is a read-only follower, and its leader connects to this address. If \
            the node starts without this key, it becomes the leader of its data.",
    ..key("replication", "receiver")
};
pub(crate) const LEADERSHIP_TRANSFER: Key = Key {
    kind: Kind::Boolean,
    default: Some("true"),
    about: "Whether a node transfers its partition leaderships to other replicas before it stops.",
    ..cluster_key("replication", "enable_leadership_transfer")
};
pub(crate) const LEADERSHIP_TRANSFER_TIMEOUT: Key = Key {
    kind: Kind::Integer { min: 100, max: 600_000, unit: MS },
    default: Some("5000"),
    about: "Maximum time that a stopping node waits for this transfer.",
    ..cluster_key("replication", "leadership_transfer_timeout_ms")
};
pub(crate) const FETCH_FROM_FOLLOWERS: Key = Key {
    kind: Kind::Boolean,
    default: Some("true"),
    about: "Whether the leader redirects a consumer with `client.rack` to a replica in the same rack (KIP-392). \
            After a change to `false`, consumers return to the leader when they next refresh their metadata \
            (`metadata.max.age.ms`).",
    ..cluster_key("replication", "fetch_from_followers")
};
pub(crate) const DISCOVERY_INTERVAL: Key = Key {
    kind: Kind::Integer { min: 1, max: 86_400, unit: "seconds" },
    default: Some("10"),
    about: "Leaders learn about new followers from metadata changes. At this interval they also check for followers that they missed.",
    ..cluster_key("replication", "discovery_interval_secs")
};
pub(crate) const RESTORE_COPIES_AFTER: Key = Key {
    kind: Kind::Delay,
    default: Some("30m"),
    about: "Time after which the replicas of a node that is down are restored on other nodes, if there are enough \
            nodes. The configuration of the metadata leader applies.",
    ..cluster_key("replication", "restore_copies_after")
};
pub(crate) const RETURN_LEADERS_AFTER: Key = Key {
    kind: Kind::Delay,
    default: Some("5m"),
    about: "Time after its start at which a node leads its preferred partitions again, each as soon as it is in sync. \
            The election every five minutes also returns them. The configuration of the metadata leader applies.",
    ..cluster_key("replication", "return_leaders_after")
};
pub(crate) const MOVE_THROTTLE: Key = Key {
    kind: Kind::Bytes { min: 1 << 10, max: 1024 * GIB },
    default: Some("64MiB"),
    about: "Bytes per second that this node sends for replicas that the cluster moves when it adds or removes a \
            node, rebalances or restores replicas. `cluster rebalance --throttle` overrides it.",
    ..cluster_key("replication", "move_throttle")
};
pub(crate) const FINALIZE_AFTER: Key = Key {
    kind: Kind::Delay,
    default: Some("never"),
    about: "Time for which all nodes must support a higher `chronik.version` before the cluster finalizes it. After \
            that, a return to the earlier release needs a [downgrade](downgrade.md) of the level, with this key removed. \
            The configuration of the metadata leader applies.",
    ..cluster_key("cluster", "finalize_after")
};
pub(crate) const STATEFUL_SET_URL: Key = Key {
    kind: Kind::Text,
    unset: "only commands change the members",
    about: "URL of the StatefulSet of the nodes in the API of Kubernetes. The members then follow its number of pods. \
            The Helm chart sets it.",
    ..cluster_key("cluster", "stateful_set_url")
};
pub(crate) const SERVICE_ACCOUNT_DIR: Key = Key {
    kind: Kind::Path,
    default: Some("/var/run/secrets/kubernetes.io/serviceaccount"),
    about: "Directory with the files `token` and `ca.crt` for `stateful_set_url`.",
    ..cluster_key("cluster", "service_account_dir")
};
pub(crate) const MAX_LEVEL: Key = Key {
    kind: Kind::Integer { min: 0, max: i16::MAX as i64, unit: NO_UNIT },
    unset: "the highest level of this version",
    about: "Highest level of `chronik.version` that this node accepts, so that an earlier release can still read its \
            data. A single node and a new cluster stay at this level, and `cluster upgrade` cannot exceed it. The \
            node does not start with data of a higher level.",
    ..key("cluster", "max_level")
};
pub(crate) const DISCOVERY_MODE: Key = Key {
    kind: Kind::Choice(&["static", "dns", "join", "consul", "etcd"]),
    default: Some("static"),
    short_variable: Some("CHRONIK_CLUSTER_DISCOVERY_MODE"),
    about: "How a node finds the other nodes. `static`: from the peers list. `dns`: from the DNS records below \
            `dns_service`, with or without a peers list. `join`: from the addresses in `join`. `consul` and `etcd`: from \
            the registry at `url`. The last three replace the peers list.",
    ..cluster_key("cluster.discovery", "mode")
};
pub(crate) const DNS_SERVICE: Key = Key {
    kind: Kind::Text,
    unset: "no DNS queries; `mode = \"dns\"` requires it",
    short_variable: Some("CHRONIK_CLUSTER_DNS_SERVICE"),
    about: "Fully qualified DNS name of the nodes. It has either SRV records `_raft._tcp` and `_wal._tcp` whose \
            targets begin with `NAME-0.` for node 1 and `NAME-1.` for node 2 (as a StatefulSet with a headless \
            service has them), or the addresses of all nodes.",
    ..cluster_key("cluster.discovery", "dns_service")
};
pub(crate) const DNS_SERVER: Key = Key {
    kind: Kind::Address,
    unset: "the name servers in `/etc/resolv.conf`",
    about: "Name server for these queries, an IP address with its port.",
    ..cluster_key("cluster.discovery", "dns_server")
};
pub(crate) const SYNC: Key = Key {
    kind: Kind::Choice(&["commit", "interval"]),
    default: Some("commit"),
    about: "When a write is acknowledged. `commit`: after the records are on disk; concurrent writes share one sync. \
            `interval`: after the records are written, but before they are synced, which happens within \
            `sync_interval`. A power failure can then lose acknowledged records; a crash of the process cannot. \
            Topics override it with `chronik.sync`.",
    ..key("storage", "sync")
};
pub(crate) const SYNC_INTERVAL: Key = Key {
    kind: Kind::Duration { min_ms: 1, max_ms: 60_000 },
    default: Some("200ms"),
    about: "With `sync = \"interval\"`: maximum time until an acknowledged record is synced to disk.",
    ..key("storage", "sync_interval")
};
pub(crate) const WAL_DIR: Key = Key {
    kind: Kind::Path,
    unset: "`wal` in the data directory",
    about: "Directory for the write-ahead log, usually on a second disk. It must be empty at first, and is created if it \
            does not exist. After the key is set, changed or removed, the next start moves the log.",
    ..key("storage", "wal_dir")
};
pub(crate) const DISK_TIMEOUT: Key = Key {
    kind: Kind::Duration { min_ms: 1_000, max_ms: 3_600_000 },
    default: Some("10s"),
    about: "A directory of `data_dirs` other than `data_dir` goes offline when its disk has not answered a write for so long. For half of this time, the other partitions of any directory take records beside a stalled background write or sync.",
    ..key("storage", "disk_timeout")
};
pub(crate) const WAL_FILE_SIZE: Key = Key {
    kind: Kind::Bytes { min: 4 * MIB, max: GIB },
    default: Some("64MiB"),
    about: "Size of a file of the write-ahead log. Files are preallocated and reused.",
    ..key("storage", "wal_file_size")
};
pub(crate) const CHECKPOINT_DISTANCE: Key = Key {
    kind: Kind::Bytes { min: 4 * MIB, max: 64 * GIB },
    default: Some("64MiB"),
    about: "Length of the write-ahead log between checkpoints, which a start after a crash replays. If the key is not set, the length is 8 MiB for each written partition up to 512 MiB, and more beyond 2,048 of them: at most 32 files and an eighth of the free space, and at least the default.",
    ..key("storage", "checkpoint_distance")
};
pub(crate) const DISK_RESERVE: Key = Key {
    kind: Kind::Bytes { min: 0, max: 1024 * 1024 * GIB },
    default: Some("256MiB"),
    about: "Minimum free space on the file system of each data directory, and on that of `wal_dir`. With less, produce \
            requests fail with a retriable error. With less than half of it, all other requests that need space fail \
            as well.",
    ..key("storage", "disk_reserve")
};
pub(crate) const SCRUB_RATE: Key = Key {
    kind: Kind::Bytes { min: 0, max: GIB },
    default: Some("4MiB"),
    about: "Bytes of segments that are read per second to find damaged records before a consumer reads them; `0B` \
            disables the check. Each segment is checked about once a week, or as often as the rate allows.",
    ..key("storage", "scrub_rate")
};
/// The key `limits.max_connections`.
pub const MAX_CONNECTIONS: Key = Key {
    kind: Kind::Integer { min: 1, max: 10_000_000, unit: NO_UNIT },
    default: Some("20000"),
    about: "Maximum number of open client connections. Further connections are closed immediately.",
    ..key("limits", "max_connections")
};
pub(crate) const MEMORY: Key = Key {
    kind: Kind::Bytes { min: chronik_runtime::config::memory::MEMORY_BYTES_MIN as u64, max: 16 * 1024 * GIB },
    unset: "half of the cgroup's memory limit, or else a quarter of the machine's memory",
    about: "The [memory budget](memory.md) of the node, for requests, responses, the log, producer state and searches. \
            Clients wait while their share is in use. The page cache is not part of it.",
    ..key("limits", "memory")
};
pub(crate) const REQUEST_MEMORY: Key = Key {
    kind: Kind::Bytes { min: 16 * MIB, max: 1024 * GIB },
    unset: "a share of `memory`",
    about: "Maximum memory for incoming requests, over all connections.",
    ..key("limits", "request_memory")
};
pub(crate) const THREADS: Key = Key {
    kind: Kind::Integer { min: 0, max: 1024, unit: NO_UNIT },
    default: Some("0"),
    about: "Number of threads that serve connections; 0 means one per core.",
    ..key("limits", "threads")
};

/// Every key, in the order in which a file is written and shown.
pub static KEYS: &[&Key] = &[
    &NODE_ID,
    &DATA_DIR,
    &DATA_DIRS,
    &LOG_LEVEL,
    &LOG_FORMAT,
    &REPLICATION_FACTOR,
    &MIN_INSYNC_REPLICAS,
    &INTERNAL_REPLICATION_FACTOR,
    &INTERNAL_MIN_INSYNC_REPLICAS,
    &RACK,
    &KAFKA_VARIABLES,
    &LISTEN_KAFKA,
    &LISTEN_WAL,
    &LISTEN_RAFT,
    &LISTEN_HTTP,
    &LISTEN_METRICS,
    &api::LISTEN_SCHEMA_REGISTRY,
    &api::LISTEN_SEARCH,
    &ADVERTISE_KAFKA,
    &ADVERTISE_WAL,
    &ADVERTISE_RAFT,
    &VOTERS,
    &ELECTION_TIMEOUT,
    &HEARTBEAT_INTERVAL,
    &SNAPSHOT_LOG_SIZE,
    &SNAPSHOT_INTERVAL,
    &SNAPSHOT_COMPRESSION,
    &RPC_TIMEOUT,
    &MAX_INFLIGHT_MESSAGES,
    &MAX_APPEND_ENTRIES_SIZE,
    &SESSION_TIMEOUT,
    &REPLICA_LAG,
    &REPLICA_LAG_ENTRIES,
    &FOLLOWERS,
    &RECEIVER,
    &LEADERSHIP_TRANSFER,
    &LEADERSHIP_TRANSFER_TIMEOUT,
    &FETCH_FROM_FOLLOWERS,
    &datacenters::WINDOW,
    &LANES_MIN,
    &DISCOVERY_INTERVAL,
    &RESTORE_COPIES_AFTER,
    &RETURN_LEADERS_AFTER,
    &MOVE_THROTTLE,
    &FINALIZE_AFTER,
    &STATEFUL_SET_URL,
    &SERVICE_ACCOUNT_DIR,
    &MAX_LEVEL,
    &DISCOVERY_MODE,
    &DNS_SERVICE,
    &DNS_SERVER,
    &discovery::JOIN,
    &discovery::EXPECT,
    &discovery::INSECURE,
    &discovery::URL,
    &discovery::CA_FILE,
    &discovery::CERT_FILE,
    &discovery::KEY_FILE,
    &discovery::SERVICE,
    &discovery::TOKEN_FILE,
    &discovery::PREFIX,
    &discovery::USER,
    &discovery::PASSWORD_FILE,
    &datacenters::LOCAL,
    &datacenters::REMOTES,
    &datacenters::REPLICATION_MODE,
    &SYNC,
    &SYNC_INTERVAL,
    &WAL_DIR,
    &WAL_FILE_SIZE,
    &CHECKPOINT_DISTANCE,
    &DISK_RESERVE,
    &DISK_TIMEOUT,
    &SCRUB_RATE,
    &tables::URL,
    &tables::MEMORY,
    &tables::THREADS,
    &tables::UPKEEP,
    &tables::SNAPSHOT_RETENTION,
    &tables::CATALOG,
    &tables::WAREHOUSE,
    &tables::NAMESPACE,
    &tables::TOKEN_FILE,
    &tables::CLIENT_ID,
    &tables::CLIENT_SECRET_FILE,
    &tables::OAUTH_URL,
    &tables::SCOPE,
    &backup::CONTINUOUS,
    &backup::URL,
    &backup::INTERVAL,
    &backup::BASE_INTERVAL,
    &backup::KEEP,
    &backup::HOLD,
    &backup::RESTORE_IF_EMPTY,
    &backup::NEVER_START_EMPTY,
    &backup::RESTORE_FROM,
    &backup::ALLOW_WIDER_ACCESS,
    &backup::CHECK_INTERVAL,
    &tier::URL,
    &tier::ENDPOINT,
    &tier::REGION,
    &tier::CREDENTIALS_FILE,
    &tier::PROFILE,
    &tier::REQUEST_TIMEOUT,
    &tier::CONCURRENCY,
    &tier::CACHE_SIZE,
    &MAX_CONNECTIONS,
    &MEMORY,
    &REQUEST_MEMORY,
    &THREADS,
    &security::PROTOCOL,
    &security::INSECURE,
    &nodes::CLUSTER_SECRET_FILE,
    &nodes::BETWEEN_NODES,
    &security::CERT_FILE,
    &security::KEY_FILE,
    &security::CA_FILE,
    &security::CRL_FILE,
    &security::KEY_PASSWORD_FILE,
    &security::KEYSTORE_PASSWORD_FILE,
    &security::TRUSTSTORE_PASSWORD_FILE,
    &security::CLIENT_CERTIFICATES,
    &security::PRINCIPAL_RULES,
    &security::MECHANISMS,
    &security::PLAIN_WITHOUT_TLS,
    &security::SESSION_MAX,
    &security::ADMIN_USER,
    &security::ADMIN_PASSWORD_FILE,
    &security::USERS_FILE,
    &security::ALLOWED_USERS,
    &security::PLAIN_USERS,
    &security::SCRAM_SHA_256_USERS,
    &security::SCRAM_SHA_512_USERS,
    &security::JWKS,
    &security::ISSUER,
    &security::AUDIENCE,
    &security::SUBJECT_CLAIM,
    &security::GROUPS_CLAIM,
    &api::CLIENT_ID,
    &api::CLIENT_SECRET_FILE,
    &api::SCOPE,
    &HTTP_ENABLED,
    &nodes::HTTP_TLS,
    &nodes::HTTP_AUTHENTICATION,
    &nodes::OPEN_PROBES,
    &api::API,
    &api::CONSOLE,
    &api::SEARCH,
    &api::ANONYMOUS,
    &api::READ_ONLY,
    &api::LOGIN_LISTENERS,
    &api::ALLOWED_HOSTS,
    &api::PUBLIC_URL,
    &api::ELASTIC_PRODUCT_HEADER,
    &acl::ENABLED,
    &acl::SUPER_USERS,
    &acl::ALLOW_EVERYONE,
    &acl::LOG_ONLY,
    &audit::ENABLED,
    &audit::FILE,
    &METRICS_DETAIL,
    &METRICS_EXPORTERS,
    &METRICS_SERIES,
    &REGISTRY_ENABLED,
    &REGISTRY_COMPATIBILITY,
    &kafka_boolean(
        "auto.create.topics.enable",
        "true",
        "Whether a topic is created when a client requests it and it does not exist.",
    ),
    &acl::KAFKA_AUTHORIZER,
    &acl::KAFKA_SUPER_USERS,
    &acl::KAFKA_ALLOW_EVERYONE,
    &kafka_boolean("delete.topic.enable", "true", "Whether topics can be deleted."),
    &kafka_integer(
        "num.partitions",
        1,
        i32::MAX as i64,
        NO_UNIT,
        Some("1"),
        "Number of partitions of a topic that is created without a partition count.",
    ),
    &kafka_integer(
        "message.max.bytes",
        0,
        i32::MAX as i64,
        BYTES,
        Some("1048588"),
        "Maximum size of a record batch, after compression by the producer. Topics override it with `max.message.bytes`.",
    ),
    &kafka_integer(
        "log.retention.ms",
        -1,
        i64::MAX,
        MS,
        None,
        "Retention time of records; -1 means unlimited. Takes precedence over the two keys below. Topics override it with `retention.ms`.",
    ),
    &kafka_integer(
        "log.retention.minutes",
        -1,
        i32::MAX as i64,
        "minutes",
        None,
        "The same in minutes. Takes precedence over hours.",
    ),
    &kafka_integer("log.retention.hours", -1, i32::MAX as i64, "hours", Some("168"), "The same in hours."),
    &kafka_integer(
        "log.retention.bytes",
        -1,
        i64::MAX,
        BYTES,
        Some("-1"),
        "Maximum size of a partition, beyond which old segments are deleted; -1 means unlimited. Topics override it with `retention.bytes`.",
    ),
    &kafka_integer(
        "log.retention.check.interval.ms",
        1,
        i64::MAX,
        MS,
        Some("300000"),
        "Interval between checks for segments that retention can delete.",
    ),
    &kafka_integer(
        "log.segment.bytes",
        MIB as i64,
        i32::MAX as i64,
        BYTES,
        Some("1073741824"),
        "Maximum size of a segment file. Topics override it with `segment.bytes`.",
    ),
    &kafka_integer(
        "log.roll.ms",
        1,
        i64::MAX,
        MS,
        None,
        "Maximum age of a segment, after which a partition begins a new one. Takes precedence over hours. Topics override it with `segment.ms`.",
    ),
    &kafka_integer("log.roll.hours", 1, i32::MAX as i64, "hours", Some("168"), "The same in hours."),
    &kafka_choice(
        "log.message.timestamp.type",
        &["CreateTime", "LogAppendTime"],
        "CreateTime",
        "Whether a record keeps the timestamp of its producer or gets the time of its arrival. Topics override it with `message.timestamp.type`.",
    ),
    &kafka_integer(
        "log.message.timestamp.before.max.ms",
        0,
        i64::MAX,
        MS,
        Some("9223372036854775807"),
        "Maximum time that the timestamp of a record can lie in the past. Topics override it with `message.timestamp.before.max.ms`.",
    ),
    &kafka_integer(
        "log.message.timestamp.after.max.ms",
        0,
        i64::MAX,
        MS,
        Some("3600000"),
        "Maximum time that the timestamp of a record can lie in the future. Topics override it with `message.timestamp.after.max.ms`.",
    ),
    &kafka_boolean(
        "unclean.leader.election.enable",
        "false",
        "Whether a replica that may lack acknowledged records can become leader when no other replica is available. \
         The records that it lacks are lost. The configuration of the metadata leader applies. Topics override it \
         under the same name.",
    ),
    &kafka_integer(
        "fetch.max.bytes",
        1024,
        i32::MAX as i64,
        BYTES,
        Some("57671680"),
        "Maximum size of a fetch response, regardless of the size that the client requests.",
    ),
    &kafka_integer(
        "max.incremental.fetch.session.cache.slots",
        0,
        i32::MAX as i64,
        NO_UNIT,
        Some("1000"),
        "Maximum number of cached fetch sessions.",
    ),
    &kafka_integer(
        "socket.request.max.bytes",
        1024,
        i32::MAX as i64,
        BYTES,
        Some("104857600"),
        "Maximum size of a request. A larger request closes its connection.",
    ),
    &kafka_integer(
        "connections.max.idle.ms",
        -1,
        i64::MAX,
        MS,
        Some("600000"),
        "Idle time after which a connection is closed; -1 means never.",
    ),
    &kafka_integer(
        "producer.id.expiration.ms",
        1,
        i32::MAX as i64,
        MS,
        Some("86400000"),
        "Time after which a partition forgets an inactive idempotent producer.",
    ),
    &kafka_integer(
        "producer.id.expiration.check.interval.ms",
        1,
        i32::MAX as i64,
        MS,
        Some("600000"),
        "Interval between checks for inactive idempotent producers.",
    ),
    &kafka_integer(
        "offsets.topic.num.partitions",
        1,
        10_000,
        NO_UNIT,
        Some("50"),
        "Number of partitions of `__consumer_offsets`. Fixed when that topic is created.",
    ),
    &kafka_integer(
        "offsets.retention.minutes",
        1,
        i32::MAX as i64,
        "minutes",
        Some("10080"),
        "Retention time of the committed offsets of a group without members.",
    ),
    &kafka_integer(
        "offsets.retention.check.interval.ms",
        1,
        i64::MAX,
        MS,
        Some("600000"),
        "Interval between checks for expired offsets.",
    ),
    &kafka_integer(
        "offset.metadata.max.bytes",
        0,
        i32::MAX as i64,
        BYTES,
        Some("4096"),
        "Maximum length of the metadata that a client can store with an offset.",
    ),
    &kafka_integer(
        "group.min.session.timeout.ms",
        1,
        i32::MAX as i64,
        MS,
        Some("6000"),
        "Minimum session timeout that a group member can request.",
    ),
    &kafka_integer(
        "group.max.session.timeout.ms",
        1,
        i32::MAX as i64,
        MS,
        Some("1800000"),
        "Maximum session timeout that a group member can request.",
    ),
    &kafka_integer(
        "group.initial.rebalance.delay.ms",
        0,
        i32::MAX as i64,
        MS,
        Some("3000"),
        "Time that a new group waits for further members before its first rebalance.",
    ),
    &kafka_integer(
        "group.max.size",
        1,
        i32::MAX as i64,
        NO_UNIT,
        Some("2147483647"),
        "Maximum number of members in a group.",
    ),
    &Key {
        about: "Whether a write with `acks=all` waits for all in-sync replicas, or for a majority of the replicas. \
                Without the key, a new cluster uses `quorum` for three or more replicas and synced commits. Give all \
                nodes the same value. Topics override it with `chronik.commit`.",
        ..described("chronik.commit", NO_UNIT)
    },
    &Key {
        about: "Whether old segments are deleted, compacted, or both. Topics override it with `cleanup.policy`.",
        ..described("log.cleanup.policy", NO_UNIT)
    },
    &Key {
        about: "Time for which compaction keeps a tombstone. Topics override it with `delete.retention.ms`.",
        ..described("log.cleaner.delete.retention.ms", MS)
    },
    &Key {
        about: "Minimum age of a record before compaction can remove it. Topics override it with `min.compaction.lag.ms`.",
        ..described("log.cleaner.min.compaction.lag.ms", MS)
    },
    &Key {
        about: "Age of a record at which its partition is compacted regardless of the dirty ratio. Topics override it with `max.compaction.lag.ms`.",
        ..described("log.cleaner.max.compaction.lag.ms", MS)
    },
    &Key {
        about: "Share of uncompacted bytes, from 0 to 1, at which a partition is compacted. Topics override it with `min.cleanable.dirty.ratio`.",
        ..described("log.cleaner.min.cleanable.ratio", NO_UNIT)
    },
    &Key {
        about: "Compression of stored batches; `producer` keeps that of each batch. Topics override it under the same name.",
        ..described("compression.type", NO_UNIT)
    },
    &Key {
        about: "Time for which a tiered partition keeps records on the local disk; -2 means its retention time. Topics override it with `local.retention.ms`.",
        ..described("log.local.retention.ms", MS)
    },
    &Key {
        about: "Maximum size of a tiered partition on the local disk; -2 means its retention size. Topics override it with `local.retention.bytes`.",
        ..described("log.local.retention.bytes", BYTES)
    },
    &described("log.cleaner.enable", NO_UNIT),
    &described("log.cleaner.backoff.ms", MS),
    &described("log.cleaner.dedupe.buffer.size", BYTES),
    &described("log.cleaner.io.max.bytes.per.second", NO_UNIT),
    &described("cordoned.log.dirs", NO_UNIT),
    &described("replica.alter.log.dirs.io.max.bytes.per.second", NO_UNIT),
    &described("offsets.topic.segment.bytes", BYTES),
    &described("transaction.max.timeout.ms", MS),
    &described("transactional.id.expiration.ms", MS),
    &described("transaction.remove.expired.transaction.cleanup.interval.ms", MS),
    &described("transaction.partition.verification.enable", NO_UNIT),
    &described("transaction.state.log.num.partitions", NO_UNIT),
    &described("transaction.state.log.segment.bytes", BYTES),
    &described("share.coordinator.state.topic.num.partitions", NO_UNIT),
    &described("share.coordinator.state.topic.segment.bytes", BYTES),
    &described("group.consumer.session.timeout.ms", MS),
    &described("group.consumer.min.session.timeout.ms", MS),
    &described("group.consumer.max.session.timeout.ms", MS),
    &described("group.consumer.heartbeat.interval.ms", MS),
    &described("group.consumer.min.heartbeat.interval.ms", MS),
    &described("group.consumer.max.heartbeat.interval.ms", MS),
    &described("group.consumer.assignment.interval.ms", MS),
    &described("group.consumer.min.assignment.interval.ms", MS),
    &described("group.consumer.max.assignment.interval.ms", MS),
    &described("group.consumer.max.size", NO_UNIT),
    &described("group.consumer.assignors", NO_UNIT),
    &described("group.consumer.migration.policy", NO_UNIT),
    &described("group.share.session.timeout.ms", MS),
    &described("group.share.min.session.timeout.ms", MS),
    &described("group.share.max.session.timeout.ms", MS),
    &described("group.share.heartbeat.interval.ms", MS),
    &described("group.share.min.heartbeat.interval.ms", MS),
    &described("group.share.max.heartbeat.interval.ms", MS),
    &described("group.share.assignment.interval.ms", MS),
    &described("group.share.min.assignment.interval.ms", MS),
    &described("group.share.max.assignment.interval.ms", MS),
    &described("group.share.max.size", NO_UNIT),
    &described("errors.deadletterqueue.auto.create.topics.enable", NO_UNIT),
    &described("errors.deadletterqueue.topic.name.prefix", NO_UNIT),
    &described("group.share.record.lock.duration.ms", MS),
    &described("group.share.min.record.lock.duration.ms", MS),
    &described("group.share.max.record.lock.duration.ms", MS),
    &described("group.share.delivery.count.limit", NO_UNIT),
    &described("group.share.min.delivery.count.limit", NO_UNIT),
    &described("group.share.max.delivery.count.limit", NO_UNIT),
    &described("group.share.partition.max.record.locks", NO_UNIT),
    &described("group.share.min.partition.max.record.locks", NO_UNIT),
    &described("group.share.max.partition.max.record.locks", NO_UNIT),
    &described("group.share.max.share.sessions", NO_UNIT),
    &described("group.streams.session.timeout.ms", MS),
    &described("group.streams.min.session.timeout.ms", MS),
    &described("group.streams.max.session.timeout.ms", MS),
    &described("group.streams.heartbeat.interval.ms", MS),
    &described("group.streams.min.heartbeat.interval.ms", MS),
    &described("group.streams.max.heartbeat.interval.ms", MS),
    &described("group.streams.assignment.interval.ms", MS),
    &described("group.streams.min.assignment.interval.ms", MS),
    &described("group.streams.max.assignment.interval.ms", MS),
    &described("group.streams.max.size", NO_UNIT),
    &described("group.streams.num.standby.replicas", NO_UNIT),
    &described("group.streams.max.standby.replicas", NO_UNIT),
    &described("group.streams.initial.rebalance.delay.ms", MS),
    &described("group.streams.num.warmup.replicas", NO_UNIT),
    &described("group.streams.max.warmup.replicas", NO_UNIT),
    &described("group.streams.acceptable.recovery.lag", NO_UNIT),
    &described("group.streams.task.offset.interval.ms", MS),
    &described("group.streams.min.task.offset.interval.ms", MS),
    &described("group.streams.rack.aware.assignment.tags", NO_UNIT),
    &described("group.streams.assignors", NO_UNIT),
    &described("max.connection.creation.rate", NO_UNIT),
    &described("max.connections.per.ip", NO_UNIT),
    &Key { unset: "no overrides", ..described("max.connections.per.ip.overrides", NO_UNIT) },
    &described("quota.window.num", NO_UNIT),
    &described("quota.window.size.seconds", "seconds"),
    &described("controller.quota.window.num", NO_UNIT),
    &described("controller.quota.window.size.seconds", "seconds"),
];

impl Key {
    /// Returns the table and the name, joined by a dot.
    pub fn path(&self) -> String {
        match self.table {
            "" => self.name.to_owned(),
            table => format!("{table}.{}", self.name),
        }
    }

    /// Whether `name` is the key's name within its table, or its former name.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.name == name || self.former_name == Some(name)
    }

    /// Whether `path` is [`Key::path`].
    fn has_path(&self, path: &str) -> bool {
        let name = if self.table.is_empty() { Some(path) } else { path.strip_prefix(self.table).and_then(|rest| rest.strip_prefix('.')) };
        name == Some(self.name)
    }

    /// The key as it is written in a file, with quotes where TOML needs them.
    pub fn toml_path(&self) -> String {
        if self.is_kafka() { format!("{KAFKA}.\"{}\"", self.name) } else { self.path() }
    }

    /// The generated variable: every key has exactly one.
    pub fn variable(&self) -> String {
        variable(&self.path())
    }

    /// The variable that was generated from the former name.
    pub(crate) fn former_variable(&self) -> Option<String> {
        self.former_name.map(|name| variable(&Key { name, ..*self }.path()))
    }

    /// Returns whether a running node applies a change of the key on SIGHUP.
    pub fn is_reloadable(&self) -> bool {
        let own = [&LOG_LEVEL, &METRICS_DETAIL, &METRICS_EXPORTERS, &METRICS_SERIES, &MAX_CONNECTIONS];
        let of_acls = [&acl::SUPER_USERS, &acl::ALLOW_EVERYONE, &acl::LOG_ONLY, &acl::KAFKA_SUPER_USERS, &acl::KAFKA_ALLOW_EVERYONE];
        own.iter().chain(&of_acls).any(|key| (key.table, key.name) == (self.table, self.name)) || (self.is_kafka() && chronik_runtime::live::is_reloadable(self.name))
    }

    /// Whether the key carries Kafka's name and unit.
    pub(crate) fn is_kafka(&self) -> bool {
        self.table == KAFKA
    }
}

fn variable(path: &str) -> String {
    format!("CHRONIK_{}", path.replace('.', "__").to_ascii_uppercase())
}

/// Returns the key with this path, such as `tier.url`.
pub fn find(path: &str) -> Option<&'static Key> {
    KEYS.iter().copied().find(|key| key.has_path(path))
}

/// Whether `path` is a table of the file, or leads to one.
pub(crate) fn is_table(path: &str) -> bool {
    !path.is_empty() && KEYS.iter().any(|key| key.table == path || key.table.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}

pub(crate) const fn key(table: &'static str, name: &'static str) -> Key {
    Key {
        table,
        name,
        former_name: None,
        kind: Kind::Boolean,
        default: None,
        unset: "",
        short_variable: None,
        flag: None,
        only_in_cluster: false,
        about: "",
    }
}

const fn cluster_key(table: &'static str, name: &'static str) -> Key {
    Key { only_in_cluster: true, ..key(table, name) }
}

/// A key with the type, range, default and documentation that DescribeConfigs reports.
const fn described(name: &'static str, unit: &'static str) -> Key {
    let config = known_broker_config(name);
    let kind = match (config.config_type, config.rule) {
        (ConfigType::Boolean, _) => Kind::Boolean,
        (ConfigType::Int | ConfigType::Long, Rule::AtLeast(min)) => Kind::Integer { min, max: config.config_type.range().1, unit },
        (_, Rule::Between(min, max)) => Kind::Integer { min, max, unit },
        (_, Rule::OneOf(choices)) => Kind::Choice(choices),
        (_, Rule::ListOf(choices)) => Kind::Choices(choices),
        (_, Rule::AddressLimits) | (ConfigType::List | ConfigType::String, Rule::Any) => Kind::Text,
        (_, Rule::Fraction) => Kind::Number { min: 0.0, max: 1.0 },
        (ConfigType::Double, Rule::AtLeast(min)) => Kind::Number { min: min as f64, max: f64::MAX },
        _ => panic!("the file has no kind of value for this config"),
    };
    let described = Key { kind, about: config.documentation, ..key(KAFKA, name) };
    match config.default {
        // The file takes no empty value.
        Some(default) if default.is_empty() => Key { default: None, unset: "none", ..described },
        default => Key { default, ..described },
    }
}

const fn kafka_boolean(name: &'static str, default: &'static str, about: &'static str) -> Key {
    Key { default: Some(default), about, ..key(KAFKA, name) }
}

const fn kafka_choice(
    name: &'static str,
    choices: &'static [&'static str],
    default: &'static str,
    about: &'static str,
) -> Key {
    Key { kind: Kind::Choice(choices), default: Some(default), about, ..key(KAFKA, name) }
}

const fn kafka_integer(
    name: &'static str,
    min: i64,
    max: i64,
    unit: &'static str,
    default: Option<&'static str>,
    about: &'static str,
) -> Key {
    // Kafka has several names for one time, from the finest unit to the coarsest; only the last has a default.
    let unset = if default.is_none() { "the coarser unit below applies" } else { "" };
    Key { kind: Kind::Integer { min, max, unit }, default, unset, about, ..key(KAFKA, name) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use chronik_runtime::settings;
    use chronik_state::metadata::configs::{TOPIC_CONFIGS, broker_config};

    use super::*;

    #[test]
    fn every_default_is_a_value_of_its_kind() {
        for key in KEYS {
            if let Some(default) = key.default {
                let value = key.kind.parse(default, false);
                assert!(value.is_ok(), "{}: {value:?}", key.path());
            }
            assert!(
                key.default.is_some() == key.unset.is_empty(),
                "{}: a default or what being unset means",
                key.path()
            );
            assert!(!key.about.is_empty(), "{} says what it does", key.path());
        }
    }

    /// Settings that Kafka calls internal: it hears them, and DescribeConfigs does not tell of them.
    const INTERNAL: &[&str] = &["producer.id.expiration.check.interval.ms"];

    #[test]
    fn every_kafka_setting_is_heard_by_the_broker_and_has_its_default() {
        let of_topics: Vec<&str> = TOPIC_CONFIGS
            .iter()
            .filter(|topic| topic.effective)
            .flat_map(|topic| topic.broker_names.iter().map(|broker| broker.name))
            .collect();
        for key in KEYS.iter().filter(|key| key.is_kafka()) {
            // The state crate tests that each of these reaches the settings of a group.
            let kinds = ["group.consumer.", "group.share.", "group.streams.", "errors.deadletterqueue."];
            let of_groups = kinds.iter().any(|kind| key.name.starts_with(kind));
            let heard = settings::NAMES.contains(&key.name) || of_topics.contains(&key.name) || of_groups;
            let of_acls = [acl::KAFKA_AUTHORIZER.name, acl::KAFKA_SUPER_USERS.name, acl::KAFKA_ALLOW_EVERYONE.name];
            assert!(heard || of_acls.contains(&key.name), "nobody reads {}", key.name);
            match broker_config(key.name) {
                Some(described) => assert_eq!(key.default, described.default.filter(|text| !text.is_empty()), "{}", key.name),
                None => assert!(INTERNAL.contains(&key.name), "{} is not described", key.name),
            }
        }
    }

    #[test]
    fn every_setting_of_the_broker_can_be_set() {
        // It has a name of its own here: `replication_factor`.
        let renamed = ["default.replication.factor"];
        for name in settings::NAMES.iter().filter(|name| !renamed.contains(name)) {
            assert!(KEYS.iter().any(|key| key.is_kafka() && key.name == *name), "{name} cannot be set");
        }
    }

    #[test]
    fn every_name_is_unique() {
        let variables = KEYS.iter().flat_map(|key| [Some(key.variable()), key.former_variable(), key.short_variable.map(str::to_owned)]);
        let mut seen = BTreeSet::new();
        for name in variables.flatten() {
            assert!(seen.insert(name.clone()), "{name} stands for two keys");
        }
    }
}
