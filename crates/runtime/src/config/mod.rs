//! The configuration that a node starts with. Plain data: `chronik-config` parses and checks it.

pub mod backup;
pub mod discovery;
pub mod http;
pub mod links;
pub mod memory;
pub mod security;
pub mod tables;

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{PathBuf, absolute};

use chronik_state::access::acl::AclSettings;
use chronik_state::metadata::LevelRange;
use chronik_state::metadata::sites::Site;

use crate::config::security::SecurityConfig;

/// An empty file in the data directory: Kafka's variables apply. The directories of releases that ignored them lack it.
pub const KAFKA_VARIABLES_FILE: &str = "kafka-variables";

/// Everything that a node needs to know before it opens its files and ports.
#[derive(Clone, Debug)]
pub struct Config {
    /// The clusters from which this one copies topics.
    pub links: Vec<links::LinkConfig>,
    /// The `remotes` of `replication_mode = "async"` that have no link.
    pub unlinked_sites: Vec<String>,
    /// The version of the program, with its commit, as the node reports it to other nodes.
    pub program: String,
    /// The node id, which clients see as the broker id.
    pub node_id: i32,
    /// The operator has set `node_id`. Otherwise a data directory that has an id keeps it, and a new follower
    /// ([`Part::Follows`]) draws one.
    pub node_id_is_chosen: bool,
    /// The cluster ID that a single node gives a new data directory; none for a random one.
    pub new_cluster_id: Option<String>,
    /// `data_dir` is empty, and on another disk than at the last start. The node may join a cluster, but founds none.
    pub is_disk_replaced: bool,
    /// The start creates [`KAFKA_VARIABLES_FILE`].
    pub accepts_kafka_variables: bool,
    /// The directory of the log, the metadata and the identity of this node. Created when absent.
    pub data_dir: PathBuf,
    /// The directory of the write-ahead log, if that is not `wal` in `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// The directories for replicas, as absolute paths; empty for only `data_dir`.
    pub data_dirs: Vec<PathBuf>,
    /// One of them beside `data_dir` goes offline when its disk has not answered a write for so long.
    pub disk_timeout_ms: u64,
    /// The addresses to listen on for Kafka clients; port 0 lets the system choose.
    pub listen: Vec<SocketAddr>,
    /// The address that clients get in metadata responses.
    pub advertise: Advertise,
    /// Further listeners, TLS and SASL.
    pub security: SecurityConfig,
    /// The sync policy for acknowledged records.
    pub sync: SyncPolicy,
    /// With [`SyncPolicy::Interval`]: the longest time an acknowledged record stays unsynced.
    pub sync_interval_ms: u64,
    /// Size of one file of the write-ahead log.
    pub wal_file_bytes: u64,
    /// The most write-ahead log after the last checkpoint, which a restart has to replay.
    pub checkpoint_distance_bytes: u64,
    /// The operator has set that distance. Otherwise it grows with the written partitions.
    pub checkpoint_distance_is_fixed: bool,
    /// Produce is refused while the data directory's file system has less than this left.
    pub disk_reserve_bytes: u64,
    /// The rate at which old records are read, to find damage before a consumer does; 0 disables it.
    pub scrub_bytes_per_second: u64,
    /// Connections at one time; a further one is closed at once. Kafka's `max.connections`.
    pub connections_max: usize,
    /// The most connections for which the process has file descriptors: the bound of a dynamic `max.connections`.
    pub connections_ceiling: usize,
    /// The most file descriptors that may be held for segments.
    pub segment_descriptors_max: usize,
    /// The memory budget.
    pub memory: memory::MemoryConfig,
    /// Access control.
    pub acl: AclSettings,
    /// Threads that serve sockets; 0 for one per core.
    pub reactors: usize,
    /// The highest level of `chronik.version` that the operator allows; none for that of this program.
    pub max_level: Option<i16>,
    /// The cluster that this node is part of; none for a node on its own.
    pub cluster: Option<ClusterConfig>,
    /// The node's role where one configured leader is copied without elections; none in any other setup.
    pub one_leader: Option<OneLeader>,
    /// SIGHUP stops the node like SIGTERM, as when its terminal has closed. Otherwise the caller handles the signal.
    pub stops_on_hangup: bool,
    /// The object store and its use.
    pub tier: TierConfig,
    /// None without a continuous backup.
    pub backup: Option<backup::BackupConfig>,
    /// The directory that `backup.url` names, also without a continuous backup.
    pub backup_directory: Option<PathBuf>,
    /// The Iceberg tables of topics.
    pub tables: tables::TablesConfig,
    /// The detail and size of `/metrics`.
    pub metrics: MetricsConfig,
    /// The REST API of the schema registry.
    pub schema_registry: SchemaRegistryConfig,
    /// Checked settings by Kafka's names. DescribeConfigs returns them and topics inherit them.
    pub kafka: BTreeMap<String, String>,
}

/// Replication without elections: one configured node leads all partitions, and read-only followers copy it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneLeader {
    /// The role of this node.
    pub part: Part,
    /// A follower that has not caught up, or not answered, for this long leaves the in-sync set.
    pub replica_lag_max_ms: u64,
}

/// The role of a node in replication without elections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The node leads, and connects to its followers at these addresses.
    Leads { followers: Vec<HostPort> },
    /// The node is a read-only follower. Its leader connects to this address.
    Follows { listen: SocketAddr },
}

/// The settings of `[tier]`.
#[derive(Clone, Debug)]
pub struct TierConfig {
    /// None if no store is configured.
    pub store: Option<chronik_tier::StoreConfig>,
    /// The memory for data read from the store. Uploads use up to half as much again.
    pub cache_bytes: usize,
}

impl Default for TierConfig {
    fn default() -> Self {
        TierConfig { store: None, cache_bytes: 24 << 20 }
    }
}

/// The settings of `[schema_registry]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaRegistryConfig {
    /// This node serves the REST API. Validation and decoding do not depend on it.
    pub is_enabled: bool,
    /// The name of the compatibility level that applies until a client sets one.
    pub compatibility: String,
}

/// The settings of `[metrics]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetricsConfig {
    /// The finest level of series.
    pub detail: Detail,
    /// Metrics are also emitted under the names of kafka_exporter and kafka-lag-exporter.
    pub exporter_names: bool,
    /// The most series in one scrape. Beyond it, those of topics, groups and partitions are left out.
    pub series_max: usize,
}

/// The detail of metrics. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The node as a whole.
    Node,
    /// Topics and groups.
    Topic,
    /// Partitions.
    Partition,
}

impl Detail {
    /// Returns the name that the configuration uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Detail::Node => "node",
            Detail::Topic => "topic",
            Detail::Partition => "partition",
        }
    }
}

/// A cluster, as the file of one of its nodes describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The founding nodes of the cluster, including this one, by ascending id. With `discovery`, only this node.
    pub peers: Vec<Peer>,
    /// The source of this node's entry in `peers`.
    pub own_entry: discovery::OwnEntry,
    /// The source of the other nodes' addresses, if the configuration lists no peers.
    pub discovery: Option<discovery::Discovery>,
    /// The address on which this node receives records from leaders.
    pub wal_listen: SocketAddr,
    /// No setting gives the port of `wal_listen`. If it is in use, the node takes a free port and registers that.
    pub has_default_wal_port: bool,
    /// The address for the metadata's Raft group and for other nodes' requests.
    pub raft_listen: SocketAddr,
    /// The DNS service that is asked for peers' addresses before the list; none if only the list applies.
    pub dns: Option<Dns>,
    /// The rack of this node (KIP-36).
    pub rack: Option<String>,
    /// The site of this node, and the other sites of a cluster that spans several.
    pub site: Option<Site>,
    /// The unconfirmed bytes of one partition that a leader sends to a follower; none to choose by the follower's site.
    pub window_bytes: Option<u64>,
    /// The lanes to and from each other node that this node uses at any load, as far as both have threads.
    pub lanes_min: u8,
    /// A follower of the metadata that hears nothing from its leader for one to two times this starts an election.
    pub election_timeout_ms: u64,
    /// The longest time between two heartbeats of the metadata leader.
    pub heartbeat_interval_ms: u64,
    /// A broker that the metadata leader has not heard for this long is fenced: others lead its partitions.
    pub session_timeout_ms: u64,
    /// A snapshot of the metadata is due when its log has grown by this many bytes.
    pub snapshot_max_log_bytes: u64,
    /// The fewest entries between two snapshots.
    pub snapshot_min_interval_entries: u64,
    /// The compression of metadata snapshots.
    pub snapshot_compression: SnapshotCompression,
    /// The most unanswered messages to one follower of the metadata.
    pub max_inflight_messages: usize,
    /// The most bytes of entries in one such message, unless one entry alone has more.
    pub max_append_entries_bytes: u64,
    /// A request to another node that takes longer has failed.
    pub rpc_timeout_ms: u64,
    /// A follower that has not caught up for this long leaves the in-sync set.
    pub replica_lag_max_ms: u64,
    /// A follower that lacks more committed records leaves it too.
    pub replica_lag_max_entries: Option<std::num::NonZeroU32>,
    /// A node that stops transfers the metadata's leadership first.
    pub enable_leadership_transfer: bool,
    /// The longest wait for that transfer.
    pub leadership_transfer_timeout_ms: u64,
    /// Leaders may redirect consumers to followers (KIP-392).
    pub fetch_from_followers: bool,
    /// The interval of the check for missed changes. Changes normally arrive as events.
    pub discovery_interval_ms: u64,
    /// The longest time between two heartbeats on an idle connection for records.
    pub wal_heartbeat_interval_ms: u64,
    /// A connection that has been silent for this long is closed and opened again.
    pub wal_silence_max_ms: u64,
    /// At most so many nodes vote in the Raft group of the metadata. The others are observers.
    pub voters_max: usize,
    /// The replicas of a node that is down for this long are restored on other nodes; none for never.
    pub restore_copies_after_ms: Option<u64>,
    /// A node that has run for this long gets the leaderships of its preferred partitions back; none for never.
    pub return_leaders_after_ms: Option<u64>,
    /// The StatefulSet whose number of pods the members follow.
    pub stateful_set: Option<chronik_discovery::StatefulSetConfig>,
    /// The rate at which this node sends replicas that the cluster moves by itself.
    pub move_bytes_per_second: u64,
    /// `chronik.version` is raised when all nodes have supported a higher level for this long; none for never.
    pub finalize_after_ms: Option<u64>,
    /// The settings that a new node should share with this one, as TOML.
    pub shared_settings: String,
}

/// The compression of metadata snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotCompression {
    /// No compression.
    None,
    /// Zstandard.
    Zstd,
}

/// A node of the cluster, as others reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node id.
    pub id: i32,
    /// For Kafka clients.
    pub kafka: HostPort,
    /// For the records of leaders.
    pub wal: HostPort,
    /// For the metadata's Raft group and requests between nodes.
    pub raft: HostPort,
}

/// An address by name; resolved whenever it is connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an IP address; IPv6 without brackets.
    pub host: String,
    /// Never 0.
    pub port: u16,
}

impl std::fmt::Display for HostPort {
    /// Writes `host:port`, with an IPv6 address in brackets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let HostPort { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// The DNS name of a cluster's nodes, and the name servers that resolve it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dns {
    /// A fully qualified name, such as that of a headless service of Kubernetes.
    pub service: String,
    /// The name servers, in the order in which they are asked.
    pub servers: Vec<SocketAddr>,
    /// The ID of the node in pod 0 of a StatefulSet: 0 if the peers include a node 0, else 1.
    pub first_node_id: i32,
}

impl ClusterConfig {
    /// Creates the configuration with defaults for all other settings.
    pub fn new(peers: Vec<Peer>, wal_listen: SocketAddr, raft_listen: SocketAddr) -> Self {
        ClusterConfig {
            peers,
            discovery: None,
            wal_listen,
            has_default_wal_port: false,
            own_entry: discovery::OwnEntry::Configured,
            raft_listen,
            dns: None,
            rack: None,
            site: None,
            window_bytes: None,
            lanes_min: 1,
            election_timeout_ms: 1000,
            heartbeat_interval_ms: 100,
            session_timeout_ms: 3000,
            snapshot_max_log_bytes: 64 << 20,
            snapshot_min_interval_entries: 10_000,
            snapshot_compression: SnapshotCompression::Zstd,
            max_inflight_messages: 256,
            max_append_entries_bytes: 1 << 20,
            rpc_timeout_ms: 5000,
            replica_lag_max_ms: 10_000,
            replica_lag_max_entries: None,
            enable_leadership_transfer: true,
            leadership_transfer_timeout_ms: 5000,
            fetch_from_followers: true,
            discovery_interval_ms: 10_000,
            wal_heartbeat_interval_ms: 10_000,
            wal_silence_max_ms: 30_000,
            voters_max: 5,
            restore_copies_after_ms: Some(30 * 60_000),
            return_leaders_after_ms: Some(5 * 60_000),
            stateful_set: None,
            move_bytes_per_second: 64 << 20,
            finalize_after_ms: None,
            shared_settings: String::new(),
        }
    }
}

/// The source of the address that a node advertises to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advertise {
    /// The local address on which the client's own connection arrived: right for loopback, for every
    /// interface of a multi-homed host, and inside a container network.
    FollowConnection,
    /// This host and port, for all clients.
    Fixed { host: String, port: u16 },
}

/// The point at which a record is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPolicy {
    /// After it is synced. All waiting records share one sync.
    Commit,
    /// After it is written, as in Kafka. The sync follows within `sync_interval_ms`.
    Interval,
}

impl Config {
    /// Returns the space that a moving replica leaves free on its new disk.
    pub fn reserve_for_moves_bytes(&self) -> u64 {
        chronik_state::stores::reserve_for_catch_up_bytes(self.disk_reserve_bytes, self.wal_file_bytes)
    }

    /// Returns whether replicas can move between the disks. With read-only followers, no node could be told that one is closed.
    pub fn moves_between_disks(&self, image: &chronik_state::metadata::Image) -> bool {
        image.is_level_13() && !self.follows() && self.followers().is_empty()
    }

    /// Returns the levels of `chronik.version` that this node accepts, and reports to other nodes.
    pub fn levels(&self) -> LevelRange {
        LevelRange { max: LevelRange::OURS.max.min(self.max_level.unwrap_or(i16::MAX)), ..LevelRange::OURS }
    }

    /// Returns the number of threads that serve connections.
    pub fn reactor_count(&self) -> usize {
        match self.reactors {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            count => count,
        }
    }

    /// Returns whether this node is a read-only follower.
    pub fn follows(&self) -> bool {
        matches!(&self.one_leader, Some(OneLeader { part: Part::Follows { .. }, .. }))
    }

    /// Returns the configured `min.insync.replicas`, or 0 if it is unset.
    pub fn min_in_sync_replicas(&self) -> i32 {
        self.kafka.get("min.insync.replicas").and_then(|said| said.trim().parse().ok()).unwrap_or(0)
    }

    /// Returns the addresses of this node's followers, if it leads without elections.
    pub fn followers(&self) -> &[HostPort] {
        match &self.one_leader {
            Some(OneLeader { part: Part::Leads { followers }, .. }) => followers,
            _ => &[],
        }
    }

    /// Returns the absolute path of the data directory, as clients see it.
    pub fn absolute_data_dir(&self) -> PathBuf {
        absolute(&self.data_dir).unwrap_or_else(|_| self.data_dir.clone())
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            links: Vec::new(),
            unlinked_sites: Vec::new(),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            node_id: 1,
            node_id_is_chosen: true,
            new_cluster_id: None,
            is_disk_replaced: false,
            accepts_kafka_variables: false,
            data_dir: PathBuf::from("./data"),
            wal_dir: None,
            data_dirs: Vec::new(),
            disk_timeout_ms: 10_000,
            listen: vec![(Ipv6Addr::UNSPECIFIED, 9092).into()],
            advertise: Advertise::FollowConnection,
            security: SecurityConfig::default(),
            sync: SyncPolicy::Commit,
            sync_interval_ms: 200,
            wal_file_bytes: 64 << 20,
            checkpoint_distance_bytes: 64 << 20,
            checkpoint_distance_is_fixed: false,
            disk_reserve_bytes: 256 << 20,
            scrub_bytes_per_second: 4 << 20,
            connections_max: 20_000,
            connections_ceiling: usize::MAX,
            segment_descriptors_max: 1_536,
            memory: memory::MemoryConfig::default(),
            acl: AclSettings::default(),
            reactors: 0,
            max_level: None,
            cluster: None,
            stops_on_hangup: false,
            tier: TierConfig::default(),
            backup: None,
            backup_directory: None,
            tables: tables::TablesConfig::default(),
            metrics: MetricsConfig { detail: Detail::Partition, exporter_names: false, series_max: 50_000 },
            schema_registry: SchemaRegistryConfig { is_enabled: true, compatibility: "BACKWARD".to_owned() },
            one_leader: None,
            kafka: BTreeMap::new(),
        }
    }
}
